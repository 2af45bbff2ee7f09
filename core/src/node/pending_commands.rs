//! Requests of this server's own callers: commands that wait for the log, and tickets for which
//! callers wait.

use super::output::Failure;
use super::{Node, QueueLimits};
use crate::base::collections::fair_queue::Lane;
use crate::base::collections::sequence_map::SequenceMap;
use crate::base::collections::visit_counting_map::CountedMap;
use crate::base::ids::{Boot, NodeId, Tag, TicketId, ZoneId};
use crate::base::limits::{COMMAND_ID_WINDOW, DISMISSALS_MAX, FORWARD_RETRY, REQUEST_TIMEOUT};
use crate::base::time::{ClusterTime, HostTime};
use crate::protocol::command::{Command, CommandId, Operation, RetryIdentity};
use crate::protocol::log_codec;
use crate::replica::message::{Proposal, ProposalRefusal};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use bytes::Bytes;
use caller_index::TagIndex;
use core::ops::Bound;
use core::time::Duration;
use disconnect_reports::DisconnectReports;
use lane_occupancy::LaneOccupancy;
use retry_index::RetryIndex;

pub(super) use proposed_command::{ProposedCommand, ReplyTo, needs_offer_for_retry};
pub(super) use ticket_waiters::{AbandonedTicket, TicketWaiters};

mod abandoned_commands;
mod caller_index;
mod disconnect_reports;
mod lane_occupancy;
mod offer_answers;
pub(super) mod offer_timers;
mod proposed_command;
pub(super) mod restart_cleanup;
mod retry_index;
pub(super) mod session_connections;
mod ticket_waiters;

/// How often this server drops commands without callers whose time is over.
const FORGET_EVERY: Duration = Duration::from_secs(1);

/// Which commands are proposed again.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum RetryScope {
    /// All commands, because the leader is new.
    All,
    /// Commands that have had no answer for a while.
    Due,
    /// Of the overdue commands, those that were refused or never sent, because no server led a
    /// majority.
    Lost,
}

#[derive(Debug, Default)]
pub(super) struct PendingCommands {
    me: NodeId,
    boot: Boot,
    seq: u64,
    encoder: log_codec::Encoder,
    commands: SequenceMap<ProposedCommand>,
    /// Commands that are not proposed again, because their callers left.
    parked: CountedMap<u64, ProposedCommand>,
    by_tag: TagIndex,
    clients: RetryIndex,
    departures: DisconnectReports,
    occupancy: LaneOccupancy,
    tickets: CountedMap<TicketId, TicketWaiters>,
    tickets_by_tag: BTreeMap<Tag, TicketId>,
    /// The rights of the waiting callers from here on must be checked again.
    unchecked: Option<Bound<Tag>>,
    /// Whether those of all must be checked once more after that.
    needs_recheck: bool,
    /// Tickets of callers that disconnected and hold nothing. The end of each ticket is on its way
    /// to the log, but a confirm of this server may come first. Each has the client, to recognize a
    /// retry of its request.
    abandoned: BTreeMap<TicketId, (ZoneId, RetryIdentity)>,
    /// When the latest answered command was sent. Messages mostly arrive in order, so an older
    /// command without an answer was probably lost.
    answered_sent_at: HostTime,
    check_at: Option<HostTime>,
}

impl PendingCommands {
    pub(super) fn new(me: NodeId, boot: Boot) -> Self {
        Self {
            me,
            boot,
            ..Self::default()
        }
    }

    pub(super) fn command_count(&self) -> usize {
        self.commands.len()
    }

    pub(super) fn oldest_arrival_time(&self) -> Option<HostTime> {
        let mut commands = self.commands.values();
        commands.next().map(|waiting| waiting.arrived_at)
    }

    pub(super) fn waiter_count(&self) -> usize {
        self.tickets_by_tag.len()
    }

    /// Whether a caller waits for the answer to a command.
    pub(super) fn has_command_callers(&self) -> bool {
        !self.by_tag.is_empty()
    }

    pub(super) fn has_capacity(
        &self,
        lane: Lane,
        operation: &Operation,
        queues: &QueueLimits,
    ) -> bool {
        self.occupancy.has_capacity(lane, operation, queues)
    }

    /// How many commands and callers its loops have visited.
    pub(super) fn visits(&self) -> u64 {
        self.commands.visit_count() + self.parked.visit_count() + self.tickets.visit_count()
    }

    /// The number of the next command.
    pub(super) const fn next_command_id(&mut self) -> CommandId {
        self.seq += 1;
        self.last_command_id()
    }

    /// The number of the latest command.
    pub(super) const fn last_command_id(&self) -> CommandId {
        CommandId {
            node: self.me,
            boot: self.boot,
            seq: self.seq,
        }
    }

    /// Adds a command whose request arrived at `born`, and returns its first proposal.
    pub(super) fn add(
        &mut self,
        command: &Command,
        caller: ReplyTo,
        born: HostTime,
        now: HostTime,
    ) -> Proposal {
        let number = command.command_id.seq;
        if let Some(tag) = caller.tag {
            self.by_tag.insert(tag, number);
        }
        self.occupancy.add_command(&caller);
        let waiting = ProposedCommand {
            caller,
            command: self.encoder.encode(command),
            until: command.validity.until,
            arrived_at: born,
            sent_at: now,
            sends: 1,
            refused: None,
        };
        self.check_at = Some(
            self.check_at
                .unwrap_or(waiting.retry_at(self.answered_sent_at)),
        );
        let proposal = waiting.proposal(number);
        self.commands.insert(number, waiting);
        proposal
    }

    fn remove(&mut self, number: u64) -> Option<ProposedCommand> {
        let waiting = self.commands.remove(number)?;
        self.occupancy.remove_command(&waiting.caller);
        Some(waiting)
    }

    /// The log answered a command. Returns the command if this start of this server proposed it.
    pub(super) fn take_answered(&mut self, command_id: CommandId) -> Option<ProposedCommand> {
        if command_id.node != self.me || command_id.boot != self.boot {
            return None;
        }
        let active = self.remove(command_id.seq);
        let waiting = active.or_else(|| self.parked.remove(&command_id.seq))?;
        if let Some(tag) = waiting.caller.tag {
            self.by_tag.remove(tag);
        }
        // For a command that was sent twice, it is unknown which copy was answered (RFC 6298, §3:
        // Karn's algorithm).
        if waiting.sends == 1 {
            self.answered_sent_at = self.answered_sent_at.max(waiting.sent_at);
            let soon = waiting.sent_at.plus(FORWARD_RETRY * 2);
            self.check_at = self.check_at.map(|at| at.min(soon));
        }
        Some(waiting)
    }

    /// A caller waits for a ticket, with the request of this number.
    pub(super) fn add_ticket_waiter(
        &mut self,
        ticket: TicketId,
        tag: Tag,
        caller: &ReplyTo,
        number: u64,
        queued_at: Option<HostTime>,
    ) {
        let waiters = self.tickets.entry(ticket).or_default();
        waiters.zone = caller.zone;
        waiters.converts = caller.converts;
        // One caller that would not repeat its claim is enough to confirm each offer.
        waiters.all_ask_again =
            caller.asks_again && (waiters.tags.is_empty() || waiters.all_ask_again);
        waiters.queued_at = waiters.queued_at.or(queued_at);
        waiters.last_request = waiters.last_request.max(number);
        waiters
            .tags
            .insert(tag, (caller.client, caller.identity.clone()));
        if self.tickets_by_tag.insert(tag, ticket).is_none() {
            self.occupancy.add_waiter(caller.zone);
        }
    }

    /// A later request for a ticket has lost its caller, but other callers wait for the ticket
    /// here. When they disconnect, this request must count as left too.
    pub(super) fn record_last_ticket_request(&mut self, ticket: TicketId, number: u64) {
        if let Some(waiters) = self.tickets.get_mut(&ticket) {
            waiters.last_request = waiters.last_request.max(number);
        }
    }

    /// The zone of a ticket for which a caller of this server waits.
    pub(super) fn awaited_ticket_zone(&self, ticket: TicketId) -> Option<ZoneId> {
        self.tickets.get(&ticket).map(|waiters| waiters.zone)
    }

    /// Removes a ticket that ended, and returns its callers.
    pub(super) fn take_ticket_waiters(&mut self, ticket: TicketId) -> TicketWaiters {
        let waiters = self.tickets.remove(&ticket).unwrap_or_default();
        for tag in waiters.tags.keys() {
            self.tickets_by_tag.remove(tag);
            self.occupancy.remove_waiter(waiters.zone);
            // A caller that leaves hears of this end instead.
            let report = self.by_tag.remove(*tag);
            if let Some(waiting) = report.and_then(|seq| self.commands.get_mut(seq)) {
                waiting.caller.tag = None;
            }
        }
        waiters
    }

    /// A caller waits for the answer to the latest command, which reports that it leaves.
    pub(super) fn set_last_command_caller(&mut self, tag: Tag) {
        if let Some(waiting) = self.commands.get_mut(self.seq) {
            waiting.caller.tag = Some(tag);
            self.by_tag.insert(tag, self.seq);
        }
    }

    /// Remembers that a ticket has no caller here that could get a grant.
    pub(super) fn mark_ticket_abandoned(
        &mut self,
        zone: ZoneId,
        ticket: TicketId,
        client: RetryIdentity,
    ) {
        self.abandoned.insert(ticket, (zone, client));
    }

    /// The client of an ended ticket, if its callers disconnected and hold nothing. Returns it
    /// once.
    pub(super) fn take_abandoned_ticket(&mut self, ticket: TicketId) -> Option<RetryIdentity> {
        self.abandoned.remove(&ticket).map(|(_, client)| client)
    }

    /// A caller waits for no ticket any more. The end of the ticket may still come with a grant.
    pub(super) fn remove_ticket_waiter(&mut self, tag: Tag) {
        let ticket = self.tickets_by_tag.remove(&tag);
        let Some((ticket, waiters)) = ticket.and_then(|at| Some((at, self.tickets.get_mut(&at)?)))
        else {
            return;
        };
        let caller = waiters.tags.remove(&tag);
        let zone = waiters.zone;
        let converts = waiters.converts;
        self.occupancy.remove_waiter(zone);
        if !waiters.tags.is_empty() {
            return;
        }
        self.tickets.remove(&ticket);
        if let Some((client, _)) = caller.filter(|_| !converts) {
            self.mark_ticket_abandoned(zone, ticket, client);
        }
    }

    /// A caller disconnected. Returns its ticket if no other caller waits for it here, or if this
    /// one `returns`: it then waits until [`Self::remove_ticket_waiter`]. A command that was never proposed is
    /// dropped.
    pub(super) fn on_caller_disconnected(
        &mut self,
        tag: Tag,
        returns: bool,
    ) -> Option<AbandonedTicket> {
        if let Some(seq) = self.by_tag.remove(tag)
            && let Some(waiting) = self.commands.get_mut(seq)
        {
            waiting.caller.tag = None;
            waiting.caller.returns = returns;
            if waiting.was_never_appended() && !returns && waiting.caller.is_request {
                self.remove(seq);
            } else if !waiting.needs_retry() {
                self.park_abandoned_command(seq);
            }
        }
        let ticket = *self.tickets_by_tag.get(&tag)?;
        let waiters = self.tickets.get(&ticket)?;
        let (client, _) = *waiters.tags.get(&tag)?;
        let is_only = waiters.tags.len() == 1;
        let abandoned = AbandonedTicket {
            zone: waiters.zone,
            ticket,
            last_request: if is_only { waiters.last_request } else { 0 },
            client,
        };
        if !returns {
            self.remove_ticket_waiter(tag);
        }
        (is_only || returns).then_some(abandoned)
    }

    pub(super) const fn wake_at(&self) -> Option<HostTime> {
        self.check_at
    }

    /// Removes the commands that are done according to `is_done`, and for which no answer will
    /// come. Returns the callers to tell, and the server's own commands.
    fn take_skipped_commands(
        &mut self,
        is_done: impl Fn(CommandId) -> bool,
    ) -> (Vec<Tag>, Vec<Bytes>) {
        let node = self.me;
        let boot = self.boot;
        let mut tags = Vec::new();
        let mut orders = Vec::new();
        self.parked
            .retain(|&seq, _| !is_done(CommandId { node, boot, seq }));
        self.commands.retain(|seq, waiting| {
            let is_skipped = is_done(CommandId { node, boot, seq });
            if is_skipped {
                self.occupancy.remove_command(&waiting.caller);
                tags.extend(waiting.caller.tag);
                let is_order = !waiting.caller.is_request;
                orders.extend(is_order.then(|| waiting.command.clone()));
            }
            !is_skipped
        });
        for tag in &tags {
            self.by_tag.remove(*tag);
            self.remove_ticket_waiter(*tag);
        }
        (tags, orders)
    }

    /// Whether a command has waited so long that the log may have forgotten its number. The log
    /// remembers the last [`COMMAND_ID_WINDOW`] numbers of each server, and treats older ones as done.
    fn has_command_beyond_window(&self) -> bool {
        let first_active = self.commands.iter().next().map(|(number, _)| number);
        let oldest = self
            .parked
            .keys()
            .take(1)
            .copied()
            .chain(first_active)
            .min();
        let behind = self.seq - oldest.unwrap_or(self.seq);
        usize::try_from(behind).is_ok_and(|behind| behind >= COMMAND_ID_WINDOW)
    }

    /// Forgets abandoned tickets that no longer exist, because a snapshot skipped their end.
    fn prune_abandoned_tickets(&mut self, is_alive: impl Fn(ZoneId, TicketId) -> bool) {
        self.abandoned
            .retain(|ticket, (zone, _)| is_alive(*zone, *ticket));
    }

    /// Every ticket for which a caller of this server waits.
    fn awaited_tickets(&self) -> Vec<(ZoneId, TicketId)> {
        let tickets = self.tickets.iter();
        tickets
            .map(|(ticket, waiters)| (waiters.zone, *ticket))
            .collect()
    }

    pub(super) fn audit(&self) -> Result<(), &'static str> {
        let tags = self.commands.values().filter_map(|of| of.caller.tag);
        if tags.count() != self.by_tag.len() {
            return Err("a command's caller is not in the index");
        }
        let waiters: usize = self.tickets.values().map(|of| of.tags.len()).sum();
        if waiters != self.tickets_by_tag.len() {
            return Err("a ticket's waiter is not in the index");
        }
        let mut counted = LaneOccupancy::default();
        for waiting in self.commands.values() {
            counted.add_command(&waiting.caller);
        }
        for waiters in (*self.tickets).values() {
            waiters
                .tags
                .keys()
                .for_each(|_| counted.add_waiter(waiters.zone));
        }
        if counted != self.occupancy {
            return Err("the commands or waiters of a lane are miscounted");
        }
        Ok(())
    }

    /// The commands to be proposed again.
    fn take_retries(&mut self, now: HostTime, which: RetryScope) -> Vec<Proposal> {
        let mut proposals = Vec::new();
        let answered = self.answered_sent_at;
        for (seq, waiting) in self.commands.iter_mut() {
            let is_due = which == RetryScope::All || now >= waiting.retry_at(answered);
            if !is_due {
                continue;
            }
            waiting.sent_at = now;
            let is_with_the_leader = waiting.sends > 0 && waiting.refused.is_none();
            if which == RetryScope::Lost && is_with_the_leader {
                continue;
            }
            waiting.sends = waiting.sends.saturating_add(1);
            waiting.refused = None;
            proposals.push(waiting.proposal(seq));
        }
        self.schedule_wake(now);
        proposals
    }

    fn schedule_wake(&mut self, now: HostTime) {
        let due = |waiting: &ProposedCommand| match waiting.caller.tag {
            Some(_) => waiting
                .retry_at(self.answered_sent_at)
                .min(waiting.arrived_at.plus(REQUEST_TIMEOUT)),
            None => waiting.retry_at(self.answered_sent_at),
        };
        let soonest = self.commands.values().map(due).min();
        let forgets = (!self.parked.is_empty()).then(|| now.plus(FORGET_EVERY));
        self.check_at = soonest.into_iter().chain(forgets).min();
    }

    /// Removes the callers that have waited too long, and returns their answers. Without a leader
    /// that holds for all.
    ///
    /// A command that may still be decided stays without a caller, so that its result can be
    /// undone. This server's own commands stay, too.
    fn take_expired_callers(&mut self, now: HostTime, lacks_leader: bool) -> Vec<(Tag, Failure)> {
        let mut failed = Vec::new();
        let by_tag = &mut self.by_tag;
        self.commands.retain(|_, waiting| {
            let Some(tag) = waiting.caller.tag else {
                return true;
            };
            let is_over = waiting.was_never_appended();
            if now.since(waiting.arrived_at) < REQUEST_TIMEOUT && !lacks_leader {
                return true;
            }
            by_tag.remove(tag);
            waiting.caller.tag = None;
            // A caller that leaves has a claim that waits.
            failed.push(match is_over && waiting.caller.is_request {
                true => (tag, Failure::NoQuorum),
                false if lacks_leader => (tag, Failure::CutOff),
                false => (tag, Failure::Unknown),
            });
            // At the first level the result of a session's command is not undone, since there is no
            // time after which the command is over.
            let is_of_session = waiting.caller.client.session().is_some();
            let is_done = is_over || is_of_session && waiting.until == ClusterTime::MAX;
            let is_removed = is_done && waiting.caller.is_request;
            if is_removed {
                self.occupancy.remove_command(&waiting.caller);
            }
            !is_removed
        });
        self.park_all_abandoned();
        failed
            .iter()
            .for_each(|(tag, _)| self.remove_ticket_waiter(*tag));
        failed
    }

    /// These commands never left this server.
    pub(super) fn mark_unsent(&mut self, numbers: &[u64]) {
        for number in numbers {
            if let Some(waiting) = self.commands.get_mut(*number) {
                waiting.sends = waiting.sends.saturating_sub(1);
            }
            self.on_abandoned_proposal_lost(*number, None);
        }
    }

    /// The leader refused these commands before it appended them. Returns the callers to answer.
    fn on_proposals_refused(
        &mut self,
        numbers: &[u64],
        reason: ProposalRefusal,
        now: HostTime,
    ) -> Vec<(Tag, Failure)> {
        let failure = match reason {
            ProposalRefusal::Busy => Some(Failure::Busy),
            ProposalRefusal::DiskFull => Some(Failure::DiskFull),
            ProposalRefusal::NotLeader => None,
        };
        let mut failed = Vec::new();
        for number in numbers {
            let Some(waiting) = self.commands.get_mut(*number) else {
                self.on_abandoned_proposal_lost(*number, Some(reason));
                continue;
            };
            waiting.refused = Some(reason);
            if let Some(failure) = &failure
                && waiting.was_never_appended()
                && waiting.caller.is_request
            {
                let tag = waiting.caller.tag;
                self.remove(*number);
                if let Some(tag) = tag {
                    self.by_tag.remove(tag);
                    failed.push((tag, failure.clone()));
                }
            }
        }
        if reason == ProposalRefusal::NotLeader {
            self.schedule_wake(now);
        }
        failed
    }
}

impl Node {
    pub(super) fn on_proposals_refused(&mut self, numbers: &[u64], reason: ProposalRefusal) {
        for (tag, failure) in self.pending.on_proposals_refused(numbers, reason, self.now) {
            self.reply_failure(tag, failure);
        }
    }

    /// Proposes again what an earlier leader may have lost. The machine recognizes a command by its
    /// `command_id`, and does it only once.
    pub(super) fn on_new_leader(&mut self) {
        let again = self.pending.take_retries(self.now, RetryScope::All);
        self.propose_again(again);
        self.report_disconnects(DISMISSALS_MAX);
        self.reads.requeue_for_new_leader();
    }

    /// Handles commands and tickets after a snapshot replaced entries that this server never read.
    /// It tells the callers that the outcome is unknown, and they ask again under the same key. The
    /// state cannot tell the outcome: a grant in it may be a later one of the same caller. Callers
    /// without a key or session have lost their grant, as after a restart.
    pub(super) fn resolve_skipped_requests(&mut self) {
        let mut unknown = self.remove_skipped_commands();
        let machine = &self.machine;
        let is_alive = |zone, ticket| machine.ticket_view(zone, ticket).is_some();
        self.pending.prune_abandoned_tickets(is_alive);
        for (zone, ticket) in self.pending.awaited_tickets() {
            match self.machine.ticket_view(zone, ticket) {
                None => unknown.extend(self.pending.take_ticket_waiters(ticket).tags.into_keys()),
                // The entry that required a confirm was among the skipped ones.
                Some(waiting) if waiting.offered || waiting.passed_over => {
                    self.confirm_caller_is_alive(self.machine.applied(), ticket);
                }
                Some(_) => {}
            }
        }
        self.abandon_skipped_tickets();
        self.reply_outcome_unknown(unknown);
        self.checked_sessions.clear_checks();
        self.reauthorize_waiters();
    }

    /// Removes commands that the log treats as done, though no answer came or will come. Returns
    /// their callers. This server's own commands are proposed again, since repeating them changes
    /// nothing.
    fn remove_skipped_commands(&mut self) -> Vec<Tag> {
        let machine = &self.machine;
        let (unknown, orders) = self
            .pending
            .take_skipped_commands(|command_id| machine.is_command_applied(command_id));
        for command in orders.iter().flat_map(log_codec::decode) {
            // A session that has connected again since must not be detached.
            let is_back = matches!(command.operation, Operation::Detach { session } if self.is_session_attached(command.zone, session));
            if !is_back {
                self.propose_internal(command.zone, command.operation);
            }
        }
        unknown
    }

    pub(super) fn tick_pending_commands(&mut self) {
        if self.pending.check_at.is_none_or(|at| self.now < at) {
            return;
        }
        self.expire_commands();
        self.pending.drop_expired_commands(self.machine.stamp());
        if self.pending.has_command_beyond_window() {
            // These commands were lost on their way for so long that the log treats their numbers
            // as old.
            let unknown = self.remove_skipped_commands();
            self.reply_outcome_unknown(unknown);
        }
        if self.lacks_leader() {
            // No command would get anywhere.
            self.pending.check_at = Some(self.now.plus(FORGET_EVERY));
            return;
        }
        // A leader already has its own proposals in its queue or in its log. The exceptions are
        // those for which its queue had no room, and those that came while it heard no majority.
        let which = if self.replica.is_leader() {
            RetryScope::Lost
        } else {
            RetryScope::Due
        };
        let again = self.pending.take_retries(self.now, which);
        self.propose_again(again);
    }

    /// Answers the callers of commands for which the log will have no answer in time.
    pub(super) fn expire_commands(&mut self) {
        for (tag, failure) in self
            .pending
            .take_expired_callers(self.now, self.lacks_leader())
        {
            self.reply_failure(tag, failure);
        }
    }

    pub(super) fn reply_outcome_unknown(&mut self, tags: impl IntoIterator<Item = Tag>) {
        for tag in tags {
            self.reply_failure(tag, Failure::Unknown);
        }
    }

    fn propose_again(&mut self, mut again: Vec<Proposal>) {
        self.refuse_new_work_if_disk_low(self.config.me(), &mut again);
        if !again.is_empty() {
            self.replica.propose(again);
        }
    }
}
