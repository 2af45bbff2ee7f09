//! Tells the log of callers and connections that have gone, some at a time.
//!
//! All reports at once would fill the queues of this server and of the leader, often just when the
//! clients return. A late report is harmless: it names the last request that it covers, and a session
//! only lasts longer.

use super::{AbandonedTicket, PendingCommands};
use crate::base::collections::fair_queue::{FairQueue, Lane};
use crate::base::ids::{SessionId, ZoneId};
use crate::node::Node;
use crate::node::pending_commands::restart_cleanup::OPEN_MAX;
use crate::protocol::command::Operation;
use alloc::collections::{BTreeSet, VecDeque};

/// The reports that are not proposed yet. Zones take turns.
#[derive(Debug, Default)]
pub(super) struct DisconnectReports {
    callers: FairQueue<AbandonedTicket>,
    /// Sessions that have lost their last connection to this server. They wait for a leader.
    sessions: FairQueue<(ZoneId, SessionId)>,
    /// The same sessions, so that each waits once.
    queued: BTreeSet<(ZoneId, SessionId)>,
    /// The numbers of the latest reports. Other commands do not count, or load would hold all back.
    proposed: VecDeque<u64>,
}

impl PendingCommands {
    fn can_propose_disconnect(&self) -> bool {
        let proposed = &self.departures.proposed;
        let is_answered = |number: &u64| self.commands.get(*number).is_none();
        proposed.len() < OPEN_MAX || proposed.front().is_some_and(is_answered)
    }

    /// Notes that the latest command is a report.
    fn record_disconnect_report(&mut self) {
        let proposed = &mut self.departures.proposed;
        if proposed.len() >= OPEN_MAX {
            proposed.pop_front();
        }
        proposed.push_back(self.seq);
    }
}

impl Node {
    /// Reports that no caller of this server waits for a ticket any more.
    pub(in crate::node) fn queue_abandoned_report(&mut self, abandoned: AbandonedTicket) {
        let lane = Lane::new(abandoned.zone, false);
        self.pending.departures.callers.push(lane, abandoned);
        self.report_disconnects(1);
    }

    /// Reports that a session has no connection to this server any more.
    pub(in crate::node) fn queue_detached_report(&mut self, zone: ZoneId, session: SessionId) {
        let DisconnectReports {
            sessions, queued, ..
        } = &mut self.pending.departures;
        if self.machine.is_connection_bound(zone, session) && queued.insert((zone, session)) {
            sessions.push(Lane::new(zone, false), (zone, session));
            self.report_disconnects(1);
        }
    }

    pub(in crate::node) fn can_report_disconnect(&self) -> bool {
        let has_callers = !self.pending.departures.callers.is_empty();
        (has_callers || self.has_detach_report_ready()) && self.pending.can_propose_disconnect()
    }

    fn has_detach_report_ready(&self) -> bool {
        !self.pending.departures.sessions.is_empty() && self.replica.leader().is_some()
    }

    /// Handles at most so many of the reports that wait.
    pub(in crate::node) fn report_disconnects(&mut self, most: usize) {
        for _ in 0..most {
            if !self.can_report_disconnect() {
                break;
            }
            if self.propose_disconnect_report() {
                self.pending.record_disconnect_report();
            }
        }
    }

    /// Proposes the next report. Returns false if the log does not need it.
    fn propose_disconnect_report(&mut self) -> bool {
        if self.has_detach_report_ready()
            && let Some((zone, session)) = self.pending.departures.sessions.pop()
        {
            self.pending.departures.queued.remove(&(zone, session));
            let is_needed = !self.is_session_attached(zone, session)
                && self.machine.is_connection_bound(zone, session);
            if is_needed {
                self.propose_internal(zone, Operation::Detach { session });
            }
            return is_needed;
        }
        let abandoned = self.pending.departures.callers.pop();
        abandoned.is_some_and(|abandoned| self.report_abandoned_ticket(abandoned, false))
    }
}
