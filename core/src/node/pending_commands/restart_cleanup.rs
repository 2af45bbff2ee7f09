//! Cleans up after an earlier start of this server. Its callers lost their connections, so their
//! queue entries are given up.

use super::AbandonedTicket;
use crate::base::feature_level::Level;
use crate::base::ids::{Boot, TicketId, ZoneId};
use crate::machine::StateScope;
use crate::node::Node;
use crate::protocol::command::{CommandId, Operation, RetryIdentity};
use alloc::vec::Vec;

/// Commands of this server that may be on their way to the log before it gives up more queue
/// entries.
pub(in crate::node) const OPEN_MAX: usize = 256;

#[derive(Debug, Default)]
pub(in crate::node) enum RestartCleanup {
    /// No leader is known yet.
    #[default]
    AwaitingLeader,
    /// The first command of this start is on its way to the log. Once it is applied, every command
    /// of an earlier start is applied or void.
    StartupProposed,
    /// The queue entries that are still to be given up.
    Abandoning(Vec<(ZoneId, TicketId)>),
}

impl Node {
    /// Sends the first command of this start, once there is a leader.
    fn propose_startup_command(&mut self) {
        if self.boot <= Boot::FIRST {
            return; // there was no earlier start
        }
        // A server without locks has no callers, and would get no answer.
        let has_locks = self.machine.scope() == StateScope::Full;
        let can =
            has_locks && self.replica.leader().is_some() && self.machine.level() >= Level::IN_TIME;
        if can && matches!(self.restart_cleanup, RestartCleanup::AwaitingLeader) {
            self.restart_cleanup = RestartCleanup::StartupProposed;
            self.propose_callers_left(ZoneId::default(), TicketId::default(), 0, false);
        }
    }

    pub(in crate::node) fn on_local_command_applied(&mut self, command_id: CommandId) {
        let is_mine = (command_id.node, command_id.boot) == (self.config.me(), self.boot);
        if is_mine && matches!(self.restart_cleanup, RestartCleanup::StartupProposed) {
            let known = self
                .machine
                .tickets_with_caller_at(command_id.node)
                .into_iter();
            let earlier = known.filter(|(_, _, last)| last.boot < command_id.boot);
            self.restart_cleanup = RestartCleanup::Abandoning(
                earlier.map(|(zone, ticket, _)| (zone, ticket)).collect(),
            );
        }
    }

    /// Gives up queue entries of an earlier start's callers, a few at a time.
    pub(in crate::node) fn abandon_pre_restart_tickets(&mut self) {
        self.propose_startup_command();
        while self.pending.command_count() < OPEN_MAX
            && let RestartCleanup::Abandoning(tickets) = &mut self.restart_cleanup
            && let Some((zone, ticket)) = tickets.pop()
        {
            self.propose_callers_left(zone, ticket, 0, false);
        }
    }

    /// Gives up claims that have no caller, after a snapshot replaced entries that this server
    /// never read. Their callers disconnected, or were told that the outcome is unknown.
    pub(in crate::node) fn abandon_skipped_tickets(&mut self) {
        for (zone, ticket, command_id) in self.machine.tickets_with_caller_at(self.config.me()) {
            if command_id.boot == self.boot && self.pending.awaited_ticket_zone(ticket).is_none() {
                self.queue_abandoned_report(AbandonedTicket {
                    zone,
                    ticket,
                    last_request: command_id.seq,
                    client: RetryIdentity::None,
                });
            }
        }
    }

    /// Tells the log that the callers of a ticket have left this server, up to the request `last`.
    pub(in crate::node) fn propose_callers_left(
        &mut self,
        zone: ZoneId,
        ticket: TicketId,
        last: u64,
        returns: bool,
    ) {
        let left = Operation::CallerLeft {
            ticket,
            last,
            returns,
        };
        self.propose_internal(zone, left);
    }
}
