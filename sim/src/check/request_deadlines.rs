//! A request takes effect within `REQUEST_TIMEOUT` of agreed time, or never. The time counts from
//! its sending if its client dated it, and otherwise from its arrival at a server. Level 1, at which
//! every cluster begins, has no such deadline.

use super::Violations;
use super::not_applied_replies::{ReceivedRequest, RequestIdentity};
use crate::Nanos;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Boot, NodeId};
use tenure_core::base::limits::REQUEST_TIMEOUT;
use tenure_core::base::time::ClusterTime;
use tenure_core::node::input::{ClientRequest, Request};
use tenure_core::protocol::command::{Command, CommandId};

/// A server may have heard a time from a leader whose successor goes on from an earlier one.
const SLACK: Duration = Duration::from_secs(1);

/// Whether the time of a request counts from its sending.
pub fn is_timed_from_sending(request: &Request) -> bool {
    let is_harmless = matches!(
        request.body,
        ClientRequest::Renew { .. }
            | ClientRequest::KeepAlive { .. }
            | ClientRequest::CloseSession { .. }
    );
    request.timing.sent_after.is_some() && !is_harmless
}

/// The moments from which the time of requests counts, and what agreed time was then.
#[derive(Debug, Default)]
pub struct DeadlineChecker {
    /// For each request at each server, the true time from which its latest copy counts.
    begins: BTreeMap<ReceivedRequest, Nanos>,
    /// The true time at which each stamp was first proposed, until a later one is chosen.
    proposed: BTreeMap<ClusterTime, Nanos>,
    /// The stamps of the chosen entries, with the true time by which each was proposed.
    chosen: Vec<(Nanos, ClusterTime)>,
    applied: BTreeSet<RequestIdentity>,
    received_at_level_1: BTreeSet<ReceivedRequest>,
}

impl DeadlineChecker {
    /// A server that is at `level` received a request.
    pub fn on_request(
        &mut self,
        node: NodeId,
        boot: Boot,
        level: Level,
        request: &Request,
        sent: Nanos,
        arrived: Nanos,
    ) {
        let is_dated = is_timed_from_sending(request);
        let begin = if is_dated { sent } else { arrived };
        if let Some(name) = RequestIdentity::of_request(request) {
            let received = (node, boot, name);
            if level < Level::IN_TIME {
                self.received_at_level_1.insert(received.clone());
            }
            let latest = self.begins.entry(received).or_default();
            *latest = begin.max(*latest);
        }
    }

    /// A leader proposes an entry at the true time `now`.
    pub fn on_proposed(&mut self, stamp: ClusterTime, now: Nanos) {
        self.proposed.entry(stamp).or_insert(now);
    }

    /// An entry was chosen, and agreed time is `stamp`.
    pub fn on_entry_chosen(&mut self, stamp: ClusterTime) {
        self.proposed = self.proposed.split_off(&stamp);
        if let Some(at) = self.proposed.get(&stamp) {
            let last = self.chosen.last().map_or(0, |(at, _)| *at);
            self.chosen.push((last.max(*at), stamp));
        }
    }

    /// A command took effect at `stamp`, or its answer was repeated.
    pub fn on_command_applied(
        &mut self,
        command: &Command,
        stamp: ClusterTime,
        errors: &mut Violations,
    ) {
        let Some(name) = RequestIdentity::of_command(command) else {
            return;
        };
        let CommandId { node, boot, .. } = command.command_id;
        let received = (node, boot, name.clone());
        let begin = self.begins.get(&received);
        let is_of_level_1 = command.validity.until == ClusterTime::MAX
            && self.received_at_level_1.contains(&received);
        // A server with a wrong clock cannot tell for how long it has had a request.
        let is_checked = self.applied.insert(name) && errors.clock_slack == 0 && !is_of_level_1;
        let Some(begin) = begin.filter(|_| is_checked) else {
            return;
        };
        // When the request began, agreed time was at most that of the next entry.
        let next = self.chosen.partition_point(|(at, _)| at < begin);
        let began = self.chosen.get(next).map_or(stamp, |(_, stamp)| *stamp);
        let age = stamp.since(began);
        errors.check(
            age <= REQUEST_TIMEOUT + SLACK,
            "a request that was held back has no late effect",
            || format!("{command:?} took effect after {age:?}"),
        );
    }
}
