//! Knows which servers have the clients of a waiting claim. This covers claims without a session,
//! and claims for static locks.
//!
//! The log records which start of which server took each request. So it alone decides that a
//! waiting claim has no client any more: its servers reported it, restarted, or left the cluster.
//! Such a claim is *passed over*. It stands behind all others, and returns to its old position when
//! a client of it is there again. So a free lock is never kept for an absent client, and a client
//! that comes back soon loses nothing.
//!
//! A server that does not answer an offer in time may hang, or be cut off together with clients
//! that still wait. Its claims are passed over too, and stay for the whole time that they were to
//! wait.

use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{NodeId, RequestId, TicketId, ZoneId};
use crate::base::limits::{DEADLOCK_VISITS_MAX, MEMBERS_MAX, OFFER_MS, POSITION_RETENTION};
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::lock::deadlock::NewClaim;
use crate::machine::lock::grant::ClaimedLock;
use crate::machine::store::records::{
    KeyedRequest, RequestOutcome, Requester, Ticket, TicketAction,
};
use crate::protocol::answer::{Answer, Event, Refusal};
use crate::protocol::command::CommandId;
use crate::protocol::lock_set::Part;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

/// The most servers that may have clients of one claim. It is more than a cluster has members,
/// since some may leave meanwhile.
pub(in crate::machine) const SERVERS_MAX: usize = 2 * MEMBERS_MAX;

/// The clients of a waiting claim that has no session or wants a static lock.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(in crate::machine) struct WaiterPresence {
    /// The last request for the claim that each server with a client took, ordered by server
    /// number.
    pub(in crate::machine) servers: Vec<CommandId>,
    /// When the wait ends, as its client requested. The ticket's own deadline is earlier while the
    /// claim is offered its locks or has no client.
    pub(in crate::machine) until: ClusterTime,
    pub(in crate::machine) state: PresenceState,
    /// Whether a client was told that the claim waits and to ask again at any time. The claim then
    /// needs no connected client.
    pub(in crate::machine) is_polling: bool,
    /// The other locks of a claim for any of several, ordered by key. The claim left their queues
    /// when one lock was offered to it.
    pub(in crate::machine) other_locks: Vec<Part>,
}

/// Whether a waiting claim is served at its turn.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::machine) enum PresenceState {
    /// The claim is served at its turn.
    Present,
    /// The claim's server did not answer in time. Others go first until it does.
    Unresponsive,
    /// No server has a client of the claim. Others go first, and it ends after [`POSITION_RETENTION`].
    Absent,
}

impl PresenceState {
    pub(in crate::machine) const ALL: [Self; 3] = [Self::Present, Self::Unresponsive, Self::Absent];

    pub(in crate::machine) const fn snapshot_code(self) -> u8 {
        match self {
            Self::Present => 0,
            Self::Unresponsive => 1,
            Self::Absent => 2,
        }
    }
}

impl WaiterPresence {
    /// Whether a client may still wait, as far as the log knows.
    pub(super) const fn is_possibly_present(&self) -> bool {
        self.is_polling || !self.servers.is_empty()
    }

    fn search_server_index(&self, node: NodeId) -> Result<usize, usize> {
        self.servers
            .binary_search_by_key(&node, |command_id| command_id.node)
    }

    /// Notes a request for the claim that a server took. An older one that arrives late changes
    /// nothing.
    fn record_request(&mut self, command_id: CommandId) {
        match self.search_server_index(command_id.node) {
            Ok(at) => {
                if let Some(known) = self.servers.get_mut(at) {
                    *known = command_id.max(*known);
                }
            }
            Err(at) if self.servers.len() < SERVERS_MAX => self.servers.insert(at, command_id),
            Err(_) => {}
        }
    }
}

impl Ticket {
    /// Snapshots of the earlier levels have only one time.
    fn move_to_back(&mut self, now: ClusterTime, level: Level) {
        self.queued_at = now;
        if level < Level::VERSION_0_3 {
            self.since = now;
        }
        if let TicketAction::Acquire(options) = &mut self.action {
            options.priority = 0;
        }
    }

    pub(in crate::machine) fn mark_offered(&mut self, until: ClusterTime) {
        (self.offered, self.deadline) = (true, until);
        if let Some(callers) = &mut self.presence {
            callers.state = PresenceState::Present;
        }
    }

    /// Whether the claim ends, or others go before it, once no server has a client of it.
    fn needs_connected_client(&self) -> bool {
        let stays = match self.requester {
            Requester::Anonymous => false,
            Requester::Key(_) => self.converted_grant().is_some(),
            Requester::Session { .. } => !self.is_passed_over(),
        };
        let state = self.presence.as_ref().map(|callers| callers.state);
        !stays
            && matches!(
                state,
                Some(PresenceState::Present | PresenceState::Unresponsive)
            )
    }

    /// Whether this server has a client of the claim, as far as the log knows.
    pub(in crate::machine) fn has_caller_at(&self, node: NodeId) -> bool {
        let callers = self.presence.as_ref();
        callers.is_none_or(|callers| callers.search_server_index(node).is_ok())
    }

    /// Whether a client that needs no connection has missed an offer, and must repeat the claim.
    pub(in crate::machine) fn awaits_polling_client(&self) -> bool {
        self.is_passed_over()
            && self
                .presence
                .as_ref()
                .is_some_and(|presence| presence.is_polling)
    }

    /// Whether others go before this claim until a client of it is there again.
    pub(in crate::machine) fn is_passed_over(&self) -> bool {
        let callers = self.presence.as_ref();
        callers.is_some_and(|callers| callers.state != PresenceState::Present)
    }
}

impl Machine {
    /// Notes that a server has a client of this claim, because it took a request for it. The claim
    /// returns to its position.
    pub(in crate::machine) fn on_waiter_request(
        &mut self,
        at: Ref<Ticket>,
        command_id: CommandId,
        is_retry: bool,
    ) {
        let ticket = self.tickets.at(at);
        let counts =
            ticket.session().is_none() && !ticket.is_detached() || ticket.wants_static_grant();
        if self.level < Level::IN_TIME || !self.refresh_and_check_waiting(at) || !counts {
            return;
        }
        let until = self.tickets.at(at).deadline;
        let callers = self.tickets.presence_mut(at).get_or_insert_with(|| {
            Box::new(WaiterPresence {
                servers: Vec::new(),
                until,
                state: PresenceState::Present,
                // A claim from before the log recorded clients may have some that the log does not
                // know.
                is_polling: is_retry,
                other_locks: Vec::new(),
            })
        });
        callers.record_request(command_id);
        if callers.state != PresenceState::Present {
            self.on_waiter_returned(at, command_id.node);
        }
    }

    pub(in crate::machine) fn confirm_offer(
        &mut self,
        zone: ZoneId,
        id: TicketId,
        command_id: CommandId,
    ) -> Result<Answer, Refusal> {
        let waiting = self.on_waiter_confirmed(zone, id, command_id);
        let at = waiting.ok_or(Refusal::NoSuchTicket)?;
        let ticket = self.tickets.at(at);
        if ticket.offered && !ticket.has_caller_at(command_id.node) {
            return Ok(Answer::Offered { ticket: id }); // its client left since
        }
        if ticket.offered
            && (self.awaits_taint_review(ticket) || self.is_offer_beyond_limits(ticket))
        {
            self.withdraw_offer(at);
            self.budget.allow_at_least_one_lock();
            self.serve_marked_locks(false);
            let ticket = self.tickets.get(zone, &id).ok_or(Refusal::NoSuchTicket)?;
            return Ok(match ticket.offered {
                true => Answer::Offered { ticket: id },
                false => self.queued_answer(ticket),
            });
        }
        if ticket.offered {
            let answer = match self.ticket_owned_refusal(ticket, None) {
                None => self.grant_ticket(at),
                Some(owned) => {
                    self.refuse_ticket(at, owned.clone());
                    Answer::Refused(owned)
                }
            };
            self.serve_marked_locks(false);
            return Ok(answer);
        }
        Ok(self.queued_answer(ticket))
    }

    /// Notes that a server confirms its client of a claim. Returns the claim if it still waits.
    fn on_waiter_confirmed(
        &mut self,
        zone: ZoneId,
        id: TicketId,
        command_id: CommandId,
    ) -> Option<Ref<Ticket>> {
        let at = self.tickets.find(zone, &id)?;
        if !self.refresh_and_check_waiting(at) {
            return None;
        }
        // A message of a server that has since reported that it has no client arrives late and
        // changes nothing.
        let callers = self.tickets.at(at).presence.as_ref();
        let is_away = callers.is_some_and(|callers| callers.state != PresenceState::Present);
        if is_away
            && callers.is_some_and(|callers| callers.search_server_index(command_id.node).is_ok())
        {
            self.on_waiter_returned(at, command_id.node);
        }
        let found = self.tickets.find(zone, &id); // it may have ended
        found.filter(|at| self.is_ticket_alive(self.tickets.at(*at)))
    }

    /// Whether a claim still waits. If its offer has just ended, or its server has left the cluster,
    /// it is first passed over. A worker's wait is first ended or extended, so that no wait is extended
    /// after an answer has told of its end.
    pub(in crate::machine) fn refresh_and_check_waiting(&mut self, at: Ref<Ticket>) -> bool {
        self.recheck_claim_rights(at);
        let ticket = self.tickets.at(at);
        if self.is_ticket_alive(ticket) {
            return true;
        }
        if !self.waits_past_deadline(ticket) && !self.can_extend_worker_wait(ticket) {
            return false;
        }
        let zone = ticket.zone;
        let id = ticket.id;
        self.expire_ticket(at);
        self.budget.allow_at_least_one_lock();
        self.serve_marked_locks(false);
        self.tickets.find(zone, &id) == Some(at)
    }

    /// Returns a claim that was passed over to its position, because this server has a client of it.
    fn on_waiter_returned(&mut self, at: Ref<Ticket>, by: NodeId) {
        if let Some(seen) = self.applied_commands.get_mut(&by) {
            seen.unresponsive = false; // set if an offer expired earlier in this entry
        }
        self.restore_queue_position(at);
        self.budget.allow_at_least_one_lock();
        self.serve_marked_locks(false);
    }

    /// Takes an offer back, and ends the claim if its wait has ended meanwhile. The caller must then call
    /// [`Self::serve_marked_locks`].
    pub(in crate::machine) fn withdraw_offer(&mut self, at: Ref<Ticket>) {
        self.restore_queue_position(at);
        let kept = self.tickets.try_at(at); // it may have been refused as a deadlock
        if kept.is_some_and(|ticket| !self.is_ticket_alive(ticket)) {
            self.expire_ticket(at);
        }
    }

    /// Returns a claim that was offered its locks or passed over to its position. If that would
    /// make a session wait for itself, the claim goes behind all others, and is refused if that does
    /// not help. The caller must then call [`Self::serve_marked_locks`].
    fn restore_queue_position(&mut self, at: Ref<Ticket>) {
        self.rejoin_other_queues(at);
        if self.tickets.at(at).offered {
            self.requeue_with_presence(at, PresenceState::Unresponsive); // at the front, the search would find the claim itself
        }
        // A claim that a taint sets aside is searched when the taint is removed.
        let is_tainted = self.taints_against_ticket(self.tickets.at(at)).is_some();
        if is_tainted || self.avoid_deadlock_at_old_turn(at) {
            self.requeue_with_presence(at, PresenceState::Present);
            self.apply_taints_to_ticket(at);
        }
    }

    /// Moves the turn of a claim that is set aside behind all others if a session would otherwise wait for
    /// itself, and refuses the claim if that does not help. Returns whether it still waits.
    pub(in crate::machine) fn avoid_deadlock_at_old_turn(&mut self, at: Ref<Ticket>) -> bool {
        if self.deadlock_at_restored_position(at).is_none() {
            return true;
        }
        // Also behind claims with the same time.
        let last = self.stamp.plus(Duration::from_nanos(1));
        let level = self.level;
        self.update_and_requeue_ticket(at, |ticket| ticket.move_to_back(last, level));
        let Some(deadlock) = self.deadlock_at_restored_position(at) else {
            return true;
        };
        self.refuse_ticket(at, deadlock);
        false
    }

    /// The deadlock that a passed-over claim would close at its own position.
    fn deadlock_at_restored_position(&mut self, at: Ref<Ticket>) -> Option<Refusal> {
        let ticket = self.tickets.at(at);
        let claimed: Vec<ClaimedLock> = self.claimed_locks(ticket).collect();
        let new_claim = NewClaim {
            queue_key: ticket.queue_key_when_connected(),
            session: ticket.session(),
            name: self.waiter_name(ticket),
            claimed: &claimed,
            reentrant: false,
            converts: None,
        };
        // The claim gets the longest search. If that ends early, the claim keeps its position:
        // otherwise a long queue would lose its order when a server restarts.
        let mut visits = DEADLOCK_VISITS_MAX;
        let refusal = self.check_deadlock(new_claim, &mut visits).err();
        let refusal = refusal.filter(|refusal| {
            matches!(refusal, Refusal::Deadlock { .. }) && !ticket.can_switch_locks()
        });
        self.spend_deadlock_visits(visits);
        refusal
    }

    /// Handles the report that a server has no client of this claim any more. It covers requests up
    /// to the number of `last`.
    pub(in crate::machine) fn on_caller_left(
        &mut self,
        zone: ZoneId,
        id: TicketId,
        last: CommandId,
        returns: bool,
    ) -> Result<Answer, Refusal> {
        let found = self.tickets.find(zone, &id);
        let known = found.filter(|at| {
            let ticket = self.tickets.at(*at);
            ticket.session().is_none() || ticket.presence.is_some()
        });
        let waiting = known.filter(|at| self.refresh_and_check_waiting(*at));
        let at = waiting.ok_or(Refusal::NoSuchTicket)?;
        if let Some(callers) = self.tickets.presence_mut(at) {
            callers.is_polling |= returns;
            callers
                .servers
                .retain(|command_id| command_id.node != last.node || *command_id > last);
        }
        self.budget.allow_at_least_one_lock();
        let ticket = self.tickets.at(at);
        // Before the log recorded clients, a claim without a key had a single client.
        let was_only =
            ticket.presence.is_none() && matches!(ticket.requester, Requester::Anonymous);
        if returns && ticket.is_passed_over() {
            self.on_waiter_returned(at, last.node); // an earlier report had passed it over
        } else if was_only || !self.prune_and_check_callers(at) {
            self.on_ticket_abandoned(at);
            self.serve_marked_locks(false);
        }
        // Its wait may have ended during an offer.
        let found = self.tickets.find(zone, &id);
        if let Some(at) = found.filter(|at| !self.is_ticket_alive(self.tickets.at(*at))) {
            self.expire_ticket(at);
            self.serve_marked_locks(false);
        }
        // The claim may have been served, or have ended.
        Ok(match self.tickets.get(zone, &id) {
            Some(ticket) => Answer::Queued {
                ticket: id,
                position: self.reported_position(ticket),
            },
            None => Answer::Cancelled { ticket: id },
        })
    }

    /// Whether the log records the clients of this waiting claim.
    pub(crate) fn is_presence_tracked(&self, zone: ZoneId, id: TicketId) -> bool {
        let ticket = self.tickets.get(zone, &id);
        ticket.is_some_and(|ticket| ticket.presence.is_some())
    }

    /// Whether this claim waits, and has no client at this server as far as the log knows.
    pub(crate) fn lacks_caller_at(&self, zone: ZoneId, id: TicketId, node: NodeId) -> bool {
        let ticket = self.tickets.get(zone, &id);
        ticket.is_some_and(|ticket| !ticket.has_caller_at(node))
    }

    /// The claims that have a client at this server, each with the last request for it that the
    /// server took. Walks all waiting claims.
    pub(crate) fn tickets_with_caller_at(
        &self,
        node: NodeId,
    ) -> Vec<(ZoneId, TicketId, CommandId)> {
        let mut all = Vec::new();
        for (_, ticket) in self.tickets.iter() {
            let callers = ticket.presence.iter();
            let mut servers = callers.flat_map(|callers| &callers.servers);
            let command_id = servers.find(|command_id| command_id.node == node);
            all.extend(command_id.map(|command_id| (ticket.zone, ticket.id, *command_id)));
        }
        all
    }

    /// Whether a client may still wait for this claim, as far as the log knows. Removes servers
    /// that have none for certain: they restarted, left the cluster, or take no clients.
    pub(in crate::machine) fn prune_and_check_callers(&mut self, at: Ref<Ticket>) -> bool {
        let command_ids = &self.applied_commands;
        let shared = &self.shared;
        let is_over = |command_id: &CommandId| {
            let newer = command_ids
                .get(&command_id.node)
                .is_some_and(|seen| seen.boot > command_id.boot);
            newer || !shared.takes_clients(command_id.node)
        };
        let Some(callers) = self.tickets.presence_mut(at) else {
            return true; // from before the log recorded clients
        };
        callers.servers.retain(|command_id| !is_over(command_id));
        callers.is_possibly_present()
    }

    /// Handles claims of servers that may have left the cluster. The deadline of a claim without a
    /// client passes at once. So the next entries end it or pass it over, in pieces.
    pub(in crate::machine) fn on_servers_removed(
        &mut self,
        claims: &[Ref<Ticket>],
        now: ClusterTime,
    ) {
        for &at in claims {
            let ticket = self.tickets.at(at);
            if !ticket.offered
                && ticket.needs_connected_client()
                && !self.prune_and_check_callers(at)
            {
                self.tickets
                    .update(at, |ticket| ticket.deadline = ticket.deadline.min(now));
            }
        }
    }

    /// Handles all claims as if their servers had restarted.
    pub(in crate::machine) fn forget_waiting_callers(&mut self) {
        let claims = Vec::from_iter(self.tickets.iter().map(|(at, _)| at));
        for at in &claims {
            if let Some(callers) = self.tickets.presence_mut(*at) {
                callers.servers.clear();
            }
        }
        self.on_servers_removed(&claims, self.stamp);
    }

    /// Whether one of the servers with a client of the claim answered the last time that it was
    /// asked.
    fn has_responsive_server(&self, at: Ref<Ticket>) -> bool {
        let Some(callers) = &self.tickets.at(at).presence else {
            return true;
        };
        let answers = |command_id: &CommandId| {
            self.applied_commands
                .get(&command_id.node)
                .is_none_or(|seen| !seen.unresponsive)
        };
        callers.is_polling || callers.servers.iter().any(answers)
    }

    /// Whether a claim whose turn has come is granted without an offer. What lives with a session
    /// ends with it, so it does not matter whether the client is there. A static lock outlives the
    /// session. If its client is gone, it is granted for as long as the session lives.
    pub(in crate::machine) fn can_skip_offer(&mut self, at: Ref<Ticket>) -> bool {
        let ticket = self.tickets.at(at);
        let in_session = ticket.session().is_some();
        let is_static = ticket.presence.is_some();
        ticket.is_detached() || in_session && !(is_static && self.prune_and_check_callers(at))
    }

    /// Handles a claim without clients. One that a retry can find again keeps its position for a
    /// while, and one of a session for as long as that lives. A conversion continues, because its
    /// holder has a lock already. The caller must then call [`Self::serve_marked_locks`].
    fn on_ticket_abandoned(&mut self, at: Ref<Ticket>) {
        let ticket = self.tickets.at(at);
        match &ticket.requester {
            Requester::Anonymous => self.refuse_ticket(at, Refusal::Cancelled),
            Requester::Key(_) if ticket.converted_grant().is_none() => {
                self.pass_over_ticket(at, PresenceState::Absent);
            }
            Requester::Key(_) if ticket.offered => {
                let soon = self.stamp.plus(Duration::from_millis(OFFER_MS));
                self.update_and_requeue_ticket(at, |ticket| {
                    ticket.deadline = ticket.deadline.min(soon)
                });
            }
            Requester::Session { .. } if ticket.offered || ticket.is_passed_over() => {
                self.restore_queue_position(at);
            }
            Requester::Key(_) | Requester::Session { .. } => {}
        }
    }

    /// Whether a claim whose turn has come can be offered its locks. If not, it is passed over. The
    /// caller must then call [`Self::serve_marked_locks`].
    pub(in crate::machine) fn pass_over_unless_present(&mut self, at: Ref<Ticket>) -> bool {
        let has_callers = self.prune_and_check_callers(at);
        if self.tickets.at(at).converted_grant().is_some() {
            return true; // others may wait for what its holder has, so it goes before all of them
        }
        if !has_callers {
            self.on_ticket_abandoned(at);
            return false;
        }
        if self.has_responsive_server(at) {
            return true;
        }
        self.pass_over_ticket(at, PresenceState::Unresponsive);
        false
    }

    /// Whether an expired ticket would still wait if its client were there.
    pub(in crate::machine) fn is_expired_by_client_absence(&self, ticket: &Ticket) -> bool {
        let callers = ticket.presence.as_ref();
        callers.map_or(ticket.offered, |callers| callers.until > self.stamp)
    }

    /// The key of a claim that has lost its position only because its client stayed away. It is forgotten
    /// with the claim, so that a client that was merely paused joins the queue again.
    pub(in crate::machine) fn abandoned_request(
        &self,
        ticket: &Ticket,
    ) -> Option<Ref<KeyedRequest>> {
        let is_abandoned = self.level >= Level::VERSION_0_5
            && ticket.presence.as_ref()?.state == PresenceState::Absent
            && ticket.deadline <= self.stamp
            && self.is_expired_by_client_absence(ticket);
        ticket.keyed_request().filter(|_| is_abandoned)
    }

    /// Ends the claim with this key if it is abandoned, and no entry has had room for that.
    pub(in crate::machine) fn end_abandoned_claim(&mut self, zone: ZoneId, id: RequestId) {
        if let Some(&RequestOutcome::Waiting(at)) = self.remembered_outcome(zone, id)
            && self.abandoned_request(self.tickets.at(at)).is_some()
        {
            self.expire_ticket(at);
            self.budget.allow_at_least_one_lock();
            self.serve_marked_locks(false);
        }
    }

    /// Whether a claim whose deadline has passed continues to wait, because that was only the end of
    /// an offer, or the time to check whether it still has a client.
    pub(in crate::machine) fn waits_past_deadline(&self, ticket: &Ticket) -> bool {
        let callers = ticket.presence.as_ref();
        let waits = |callers: &WaiterPresence| {
            callers.state != PresenceState::Absent && callers.until > self.stamp
        };
        let session = ticket.session();
        callers.is_some_and(|callers| waits(callers))
            && session.is_none_or(|session| self.is_session_alive(session))
            && ticket.converted_grant().is_none()
    }

    /// If the ticket's offer has expired, notes that its servers did not answer in time. None of
    /// their claims gets an offer until they send something.
    pub(in crate::machine) fn mark_servers_unresponsive(&mut self, at: Ref<Ticket>) {
        let ticket = self.tickets.at(at);
        let is_late =
            ticket.offered && ticket.converted_grant().is_none() && ticket.deadline <= self.stamp;
        let callers = ticket.presence.iter().filter(|_| is_late);
        for command_id in callers.flat_map(|callers| &callers.servers) {
            let seen = self.applied_commands.get_mut(&command_id.node);
            if let Some(seen) = seen.filter(|seen| seen.boot == command_id.boot) {
                seen.unresponsive = true;
            }
        }
    }

    /// Handles a claim whose client did not answer an offer in time, or may be gone.
    pub(in crate::machine) fn on_caller_missing(&mut self, at: Ref<Ticket>) {
        if self.prune_and_check_callers(at) {
            self.pass_over_ticket(at, PresenceState::Unresponsive);
        } else {
            self.on_ticket_abandoned(at);
        }
    }

    fn pass_over_ticket(&mut self, at: Ref<Ticket>, state: PresenceState) {
        self.requeue_with_presence(at, state);
        let ticket = self.tickets.at(at).id;
        self.events.push(Event::PassedOver { ticket });
    }

    /// Moves a claim to the position that it has in this state, and marks its locks for
    /// [`Self::serve_marked_locks`].
    fn requeue_with_presence(&mut self, at: Ref<Ticket>, state: PresenceState) {
        let now = self.stamp;
        let was_offered = self.tickets.at(at).offered;
        self.update_and_requeue_ticket(at, |ticket| {
            ticket.offered = false;
            if let Some(callers) = &mut ticket.presence {
                callers.state = state;
                ticket.deadline = match state {
                    PresenceState::Present | PresenceState::Unresponsive => callers.until,
                    PresenceState::Absent => callers.until.min(now.plus(POSITION_RETENTION)),
                };
            }
        });
        if was_offered {
            self.requeue_at_requested_pairs(at);
        }
    }
}
