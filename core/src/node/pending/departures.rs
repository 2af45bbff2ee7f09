//! Tells the log of callers and connections that have gone, some at a time.
//!
//! All reports at once would fill the queues of this server and of the leader, often just when the
//! clients return. A late report is harmless: it names the last request that it covers, and a session
//! only lasts longer.

use super::{AbandonedTicket, PendingCommands};
use crate::base::ids::{SessionId, ZoneId};
use crate::collections::fair_queue::{FairQueue, Lane};
use crate::node::Node;
use crate::node::pending::restart_cleanup::OPEN_MAX;
use crate::protocol::command::Operation;
use alloc::collections::{BTreeSet, VecDeque};

/// The reports that are not proposed yet. Zones take turns.
#[derive(Debug, Default)]
pub(super) struct DepartureReports {
    callers: FairQueue<AbandonedTicket>,
    /// Sessions that have lost their last connection to this server. They wait for a leader.
    sessions: FairQueue<(ZoneId, SessionId)>,
    /// The same sessions, so that each waits once.
    queued: BTreeSet<(ZoneId, SessionId)>,
    /// The numbers of the latest reports. Other commands do not count, or load would hold all back.
    proposed: VecDeque<u64>,
}

impl PendingCommands {
    fn can_propose_report(&self) -> bool {
        let proposed = &self.departures.proposed;
        let is_answered = |number: &u64| self.commands.get(*number).is_none();
        proposed.len() < OPEN_MAX || proposed.front().is_some_and(is_answered)
    }

    /// Notes that the latest command is a report.
    fn count_report(&mut self) {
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
        self.report_departures(1);
    }

    /// Reports that a session has no connection to this server any more.
    pub(in crate::node) fn queue_detached_report(&mut self, zone: ZoneId, session: SessionId) {
        let DepartureReports {
            sessions, queued, ..
        } = &mut self.pending.departures;
        if self.machine.is_connection_bound(zone, session) && queued.insert((zone, session)) {
            sessions.push(Lane::new(zone, false), (zone, session));
            self.report_departures(1);
        }
    }

    pub(in crate::node) fn can_report_departure(&self) -> bool {
        let has_callers = !self.pending.departures.callers.is_empty();
        (has_callers || self.can_detach()) && self.pending.can_propose_report()
    }

    fn can_detach(&self) -> bool {
        !self.pending.departures.sessions.is_empty() && self.replica.leader().is_some()
    }

    /// Handles at most so many of the reports that wait.
    pub(in crate::node) fn report_departures(&mut self, most: usize) {
        for _ in 0..most {
            if !self.can_report_departure() {
                break;
            }
            if self.propose_departure_report() {
                self.pending.count_report();
            }
        }
    }

    /// Proposes the next report. Returns false if the log does not need it.
    fn propose_departure_report(&mut self) -> bool {
        if self.can_detach()
            && let Some((zone, session)) = self.pending.departures.sessions.pop()
        {
            self.pending.departures.queued.remove(&(zone, session));
            let is_needed =
                !self.is_attached(zone, session) && self.machine.is_connection_bound(zone, session);
            if is_needed {
                self.propose_internal(zone, Operation::Detach { session });
            }
            return is_needed;
        }
        let abandoned = self.pending.departures.callers.pop();
        abandoned.is_some_and(|abandoned| self.report_abandoned_ticket(abandoned, false))
    }
}
