//! Checks that a server keeps no request open once it has had no contact with a leader for
//! `CUT_OFF_NOTICE`. It may finish a search of its own state, such as a stale read.
//!
//! The time is that of the server's own clock. A gap between two rounds counts as one ping interval
//! at most, since a paused server can answer nothing.

use super::Violations;
use crate::server::Process;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_core::base::ids::{NodeId, Tag};
use tenure_core::base::limits::{CUT_OFF_NOTICE, PING_INTERVAL};
use tenure_core::base::time::HostTime;
use tenure_core::config::ElectionTimeout;
use tenure_core::node::output::{Output, Reply};
use tenure_core::protocol::answer::Answer;

/// What one start of a server has open, and when it heard of others.
#[derive(Debug, Default)]
struct BootState {
    open: BTreeSet<Tag>,
    round_at: Option<HostTime>,
    /// For how long it has run. The times below count in this.
    uptime: Duration,
    /// Peers with an answer to a ping that may still be in the inbox.
    unread_pongs: BTreeSet<NodeId>,
    pongs: BTreeMap<NodeId, Duration>,
    /// When it last led a majority, or got a pong of its leader.
    contact_at: Duration,
}

/// The open requests of all servers.
#[derive(Debug, Default)]
pub struct OpenRequests {
    servers: BTreeMap<NodeId, BootState>,
    /// What a higher election timeout adds to `CUT_OFF_NOTICE`.
    extension: Duration,
}

impl OpenRequests {
    /// A server notices the silence after 2 T_e, and then waits for an election, which includes another T_e.
    pub fn set_election_timeout_max(&mut self, timeout: ElectionTimeout) {
        self.extension = 3 * timeout.extend(Duration::ZERO);
    }

    fn boot_state(&mut self, process: &Process) -> &mut BootState {
        self.servers
            .entry(process.node.id_and_boot().0)
            .or_default()
    }

    /// A server has started. Its boot number does not tell that: it repeats after the loss of a disk.
    pub fn on_server_started(&mut self, server: NodeId) {
        self.servers.remove(&server);
    }

    /// A request arrived at a server.
    pub fn on_request(&mut self, process: &Process, tag: Tag) {
        self.boot_state(process).open.insert(tag);
    }

    /// A server learns that the client of a request has disconnected.
    pub fn on_disconnected(&mut self, process: &Process, tag: Tag) {
        self.boot_state(process).open.remove(&tag);
    }

    /// The answer to a ping arrived at a server.
    pub fn on_pong(&mut self, process: &Process, from: NodeId) {
        self.boot_state(process).unread_pongs.insert(from);
    }

    /// A server has run a round at `local`.
    pub fn on_round(
        &mut self,
        process: &Process,
        local: HostTime,
        outputs: &[Output],
        errors: &mut Violations,
    ) {
        let (me, _) = process.node.id_and_boot();
        let notice = CUT_OFF_NOTICE + self.extension;
        let start = self.boot_state(process);
        for tag in outputs.iter().filter_map(ended_request) {
            start.open.remove(&tag);
        }
        let before = start.round_at.replace(local).unwrap_or(local);
        start.uptime += local.since(before).min(PING_INTERVAL);
        for peer in start.unread_pongs.iter().chain([&me]) {
            start.pongs.insert(*peer, start.uptime);
        }
        let leader = process.node.view().leader;
        if let Some(at) = leader.and_then(|leader| start.pongs.get(&leader)) {
            start.contact_at = start.contact_at.max(*at);
        }
        if !process.inbox.is_empty() {
            return;
        }
        start.unread_pongs.clear();
        let alone = start.uptime - start.contact_at;
        let is_answering = |tag: &Tag| process.node.is_answering_locally(*tag);
        let is_notified = alone < notice || start.open.iter().all(is_answering);
        errors.check(is_notified, "a server that is cut off says so", || {
            format!("server {me} keeps {:?} after {alone:?}", start.open)
        });
    }
}

/// The request to which this is the last reply.
const fn ended_request(output: &Output) -> Option<Tag> {
    match output {
        Output::Reply {
            reply:
                Reply::Decided {
                    answer: Answer::Queued { .. } | Answer::Offered { .. },
                    ..
                },
            ..
        } => None,
        Output::Reply { tag, .. } => Some(*tag),
        _ => None,
    }
}
