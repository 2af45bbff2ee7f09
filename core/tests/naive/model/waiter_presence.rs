//! The servers that have the client of a claim which waits without a session, or for a static lock,
//! as far as the log tells. If its client is gone, others go ahead of the claim at its turn. In the
//! first level of the rules every claim has its client.

use super::machine_choices::MachineChoices;
use super::{MS, Model, Nanos, Ticket, Zone, nanos};
use core::mem::take;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Boot, NodeId, TicketId};
use tenure_core::base::limits::{ANSWER_MS, OFFER_MS, OFFER_RESERVE_MS, POSITION_RETENTION};
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{Answer, Event, Refusal};
use tenure_core::protocol::command::{Command, CommandId, RetryIdentity};
use tenure_core::protocol::lock_set::{LockSet, Part};

#[derive(Clone)]
pub(super) struct ClientPresence {
    /// The last request for the claim that each server took, except servers that lost the client.
    servers: Vec<CommandId>,
    /// Whether the client can retry the claim.
    pub(super) keyed: bool,
    /// Whether the client was told to ask again, so that it needs no connection.
    returns: bool,
    /// Whether others go ahead of the claim until its client is back.
    pub(super) are_away: bool,
    /// For a claim for any lock: the locks whose queues it left when one was offered.
    pub(super) others: Vec<Part>,
    /// Whether the claim has returned, and makes a session wait for itself.
    closes_cycle: bool,
}

/// A server's report that the client of a waiting claim has left.
#[derive(Clone, Copy)]
pub(super) struct Departure {
    pub(super) ticket: TicketId,
    /// The last request that the server took for the claim.
    pub(super) last: CommandId,
    /// Whether the client may ask again.
    pub(super) returns: bool,
}

/// A server, as the log knows it.
#[derive(Clone)]
pub(super) struct Server {
    node: NodeId,
    boot: Boot,
    /// Since when the server has not answered an offer.
    silent: Option<Nanos>,
}

impl ClientPresence {
    pub(super) fn from_command(command: &Command) -> Self {
        Self {
            servers: vec![command.command_id],
            keyed: command.client != RetryIdentity::None,
            returns: false,
            are_away: false,
            others: Vec::new(),
            closes_cycle: false,
        }
    }

    /// Whether this server has the client.
    pub(super) fn is_at(&self, node: NodeId) -> bool {
        self.servers
            .iter()
            .any(|command_id| command_id.node == node)
    }

    /// Records a request. An earlier one that arrives late changes nothing.
    fn record_request(&mut self, command_id: CommandId) {
        let here = self
            .servers
            .iter_mut()
            .find(|one| one.node == command_id.node);
        match here {
            Some(known) => *known = command_id.max(*known),
            None => self.servers.push(command_id),
        }
    }
}

impl Model {
    /// Records that a server runs, since it sent this command.
    pub(super) fn record_server_running(&mut self, command_id: CommandId) {
        for zone in &mut self.zones {
            match zone
                .servers
                .iter_mut()
                .find(|one| one.node == command_id.node)
            {
                Some(known) if known.boot > command_id.boot => {}
                Some(known) => (known.boot, known.silent) = (command_id.boot, None),
                None => zone.servers.push(Server {
                    node: command_id.node,
                    boot: command_id.boot,
                    silent: None,
                }),
            }
        }
    }

    /// Whether several offers end at this time. Their order is not promised, and decides which
    /// claims are passed over.
    pub(crate) fn ends_several_offers(&self, now: Nanos) -> bool {
        let zones = self
            .zones
            .iter()
            .filter(|zone| zone.level >= Level::IN_TIME);
        let tickets = zones.flat_map(|zone| &zone.tickets);
        tickets
            .filter(|one| one.offered && one.until <= now)
            .count()
            > 1
    }

    /// Whether an offer ends at this time whose claim lacks room in the queues of its other locks, while something
    /// else ends too. Their order is not promised, and decides which queues the claim joins.
    pub(crate) fn ends_offer_in_full_zone(&self, now: Nanos) -> bool {
        self.zones.iter().any(|zone| {
            let lacks_room = |ticket: &Ticket| {
                let others = ticket.callers.others.iter().chain(&ticket.skipped);
                LockSet::new(others.cloned().collect())
                    .is_ok_and(|others| !zone.full_refusals(&others, true, &self.limits).is_empty())
            };
            let mut tickets = zone.tickets.iter();
            tickets.any(|ticket| ticket.offered && ticket.until <= now && lacks_room(ticket))
                && zone.has_several_ends(now)
        })
    }

    /// Copies the state of the servers to all zones.
    pub(super) fn copy_servers_from(&mut self, nth: usize) {
        let servers = self.zones[nth].servers.clone();
        for zone in &mut self.zones {
            zone.servers.clone_from(&servers);
        }
    }
}

impl Zone {
    /// When an offer ends. A server with the client answers at once. A conversion gets only one
    /// offer, which lasts longer.
    pub(super) fn offer_ends(&self, ticket: &Ticket, now: Nanos) -> Nanos {
        let callers = &ticket.callers;
        let has_client = callers.returns || !callers.servers.is_empty();
        let reserve = if self.level >= Level::VERSION_0_3 {
            OFFER_RESERVE_MS
        } else {
            0
        };
        match ticket.converts {
            _ if self.level < Level::IN_TIME => now + OFFER_MS * MS,
            Some(_) if has_client => ticket.waits_until.min(now + nanos(POSITION_RETENTION)),
            Some(_) => now + OFFER_MS * MS,
            None if callers.returns => now + (OFFER_MS + reserve) * MS,
            None => now + (ANSWER_MS + reserve) * MS,
        }
    }

    /// The leader lets an offer end with the next entry.
    pub(super) fn expire_offer(&mut self, id: TicketId, until: Nanos, now: Nanos) -> Answer {
        self.set_offer_end(id, until, now + 1)
    }

    /// The client of an offer gets the time to come back.
    pub(super) fn extend_offer(&mut self, id: TicketId, now: Nanos) -> Answer {
        self.set_offer_end(id, Nanos::MAX, now + (OFFER_MS + OFFER_RESERVE_MS) * MS)
    }

    fn set_offer_end(&mut self, id: TicketId, until: Nanos, end: Nanos) -> Answer {
        let mut offers = self
            .tickets
            .iter_mut()
            .filter(|one| one.offered && one.converts.is_none());
        let Some(ticket) = offers.find(|one| one.id == id && one.until <= until) else {
            return Answer::Refused(Refusal::NoSuchTicket);
        };
        ticket.until = end;
        Answer::Offered { ticket: id }
    }

    /// Ends offers that no server has answered.
    pub(super) fn expire_offers(&mut self, now: Nanos, limits: &Limits, emitted: &mut Vec<Event>) {
        if self.level < Level::IN_TIME {
            return;
        }
        let is_over = |one: &&Ticket| one.offered && one.converts.is_none() && one.until <= now;
        let over: Vec<Ticket> = self.tickets.iter().filter(is_over).cloned().collect();
        for ticket in over {
            for server in &mut self.servers {
                let is_from_server = |command_id: &CommandId| {
                    (command_id.node, command_id.boot) == (server.node, server.boot)
                };
                if ticket.callers.servers.iter().any(is_from_server) {
                    server.silent = Some(now);
                }
            }
            let session = ticket.session.map(|id| self.session(id));
            let lives = session.is_none_or(|one| one.is_some_and(|one| one.until > now));
            if ticket.waits_until > now && lives {
                self.pass_over(ticket.id, now, limits, emitted);
            }
        }
    }

    /// Lets others go ahead of a claim. If no server has its client, the claim stays for a while if
    /// the client can retry. A session keeps its position without a client.
    fn pass_over(&mut self, id: TicketId, now: Nanos, limits: &Limits, emitted: &mut Vec<Event>) {
        let has_none = !self.has_client(id);
        let mut all = self.tickets.iter();
        if has_none && all.any(|one| one.id == id && one.session.is_some()) {
            return self.requeue(id, now, limits);
        }
        let mut all = self.tickets.iter_mut();
        let ticket = all.find(|one| one.id == id).expect("it waits");
        if has_none && !ticket.callers.keyed {
            return self.end_ticket(id, Answer::Refused(Refusal::Cancelled), now, emitted);
        }
        ticket.offered = false;
        ticket.callers.are_away = true;
        ticket.until = ticket.waits_until;
        if has_none {
            ticket.until = ticket.until.min(now + nanos(POSITION_RETENTION));
        }
        emitted.push(Event::PassedOver { ticket: id });
    }

    /// Whether a server may still have the client, or the client asks again by itself. A restarted
    /// server has lost all its clients.
    pub(super) fn has_client(&mut self, id: TicketId) -> bool {
        let mut all = self.tickets.iter();
        let ticket = all.find(|one| one.id == id).expect("it waits");
        let servers = self.present_servers(&ticket.callers);
        let mut all = self.tickets.iter_mut();
        let ticket = all.find(|one| one.id == id).expect("it waits");
        ticket.callers.servers = servers;
        ticket.callers.returns || !ticket.callers.servers.is_empty()
    }

    /// The last requests of the servers that may still have the client.
    pub(super) fn present_servers(&self, callers: &ClientPresence) -> Vec<CommandId> {
        let restarted = |command_id: &CommandId| {
            let mut all = self.servers.iter();
            all.any(|one| one.node == command_id.node && one.boot > command_id.boot)
        };
        let all = callers.servers.iter().copied();
        all.filter(|command_id| !restarted(command_id)).collect()
    }

    /// Whether a claim whose turn has come can get an offer. If not, it is passed over, or ends.
    pub(super) fn keep_turn_if_present(
        &mut self,
        ticket: &Ticket,
        now: Nanos,
        limits: &Limits,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) -> bool {
        if self.level < Level::IN_TIME {
            return true;
        }
        let has_client = self.has_client(ticket.id);
        // A conversion holds a lock for which others may wait.
        if ticket.converts.is_some() {
            return true;
        }
        let is_there = has_client && {
            // It is not promised in which order the ends of one entry are handled.
            let was_offered = seen.was_offered_next(ticket.id, emitted);
            let answers = |command_id: &CommandId| {
                let mut all = self.servers.iter();
                let server = all.find(|one| one.node == command_id.node);
                let silent = server.and_then(|server| server.silent);
                silent.is_none_or(|since| since == now && was_offered)
            };
            ticket.callers.returns || self.present_servers(&ticket.callers).iter().any(answers)
        };
        if !is_there {
            self.pass_over(ticket.id, now, limits, emitted);
        }
        is_there
    }

    /// Records that a server took a request for this claim.
    pub(super) fn on_client_request(
        &mut self,
        id: TicketId,
        command_id: CommandId,
        now: Nanos,
        limits: &Limits,
    ) {
        let mut all = self.tickets.iter_mut();
        if let Some(ticket) = all.find(|one| one.id == id && one.tracks_presence()) {
            ticket.callers.record_request(command_id);
            self.on_client_returned(id, command_id, now, limits);
        }
    }

    /// Records a server's report that it has the client of a claim.
    pub(super) fn on_client_returned(
        &mut self,
        id: TicketId,
        by: CommandId,
        now: Nanos,
        limits: &Limits,
    ) {
        let mut all = self.tickets.iter();
        let Some(ticket) = all.find(|one| one.id == id && one.callers.are_away) else {
            return;
        };
        if ticket
            .callers
            .servers
            .iter()
            .all(|command_id| command_id.node != by.node)
        {
            return;
        }
        self.restore_position(id, by.node, now, limits);
    }

    /// Returns a claim that was passed over to its position, on the report of this server.
    fn restore_position(&mut self, id: TicketId, by: NodeId, now: Nanos, limits: &Limits) {
        for server in self.servers.iter_mut().filter(|one| one.node == by) {
            server.silent = None;
        }
        self.requeue(id, now, limits);
    }

    /// Puts a claim back to its position after it was passed over, or offered in vain.
    pub(super) fn requeue(&mut self, id: TicketId, now: Nanos, limits: &Limits) {
        let others = take(&mut self.ticket_mut(id).callers.others);
        self.join_queues(id, others, limits);
        let ticket = self.ticket_mut(id);
        if !ticket.skipped.is_empty() {
            ticket.wait_for_any();
        }
        ticket.callers.are_away = false;
        ticket.offered = false;
        ticket.is_blocked = false;
        ticket.until = ticket.waits_until;
        // A claim that a taint blocks is searched when the taint is removed.
        if self.taint_refusals_of(self.ticket(id)).is_empty() {
            self.avoid_deadlock(id, now, limits);
        }
        if !self.ticket(id).callers.closes_cycle {
            self.apply_taints(id, now, limits);
        }
    }

    /// The session of a returning claim may have come to wait for clients that the claim would be ahead
    /// of. Then it goes to the end, and is refused if the cycle remains.
    pub(super) fn avoid_deadlock(&mut self, id: TicketId, now: Nanos, limits: &Limits) {
        let at = self.tickets.iter().position(|one| one.id == id);
        let mut ticket = self.tickets.remove(at.expect("it waits"));
        let is_cycle = |ticket: &Ticket| {
            let cycle = self.deadlock_refusal(ticket, limits, None);
            matches!(cycle, Some(Answer::Refused(Refusal::Deadlock { .. })))
        };
        if is_cycle(&ticket) {
            ticket.queued_at = now + 1;
            ticket.priority = 0;
            if self.level < Level::VERSION_0_3 {
                ticket.since = now + 1;
            }
            ticket.callers.closes_cycle = is_cycle(&ticket);
        }
        self.tickets.push(ticket);
    }

    /// Refuses the claims that returned into a cycle.
    pub(super) fn refuse_deadlocked(
        &mut self,
        now: Nanos,
        limits: &Limits,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) {
        while let Some(at) = self.tickets.iter().position(|one| one.callers.closes_cycle) {
            let ticket = self.tickets.remove(at);
            let (id, refusal) = (
                ticket.id,
                self.deadlock_refusal(&ticket, limits, seen.end_of(ticket.id)),
            );
            self.tickets.push(ticket);
            self.end_ticket(id, refusal.expect("it closes one"), now, emitted);
        }
    }

    /// Lets a claim for any lock wait for more of them, unless they are used in another way or there is
    /// no room.
    pub(super) fn join_queues(&mut self, id: TicketId, parts: Vec<Part>, limits: &Limits) {
        for part in parts {
            let one = LockSet::one(part.key.clone(), part.mode);
            if self.usage_conflict(&part).is_some()
                || !self.full_refusals(&one, true, limits).is_empty()
            {
                continue;
            }
            let ticket = self.ticket_mut(id);
            let parts = ticket.parts.iter().cloned().chain([part]).collect();
            ticket.parts = LockSet::new(parts).expect("each of them once");
            ticket.wait_for_any();
        }
    }

    /// Records that a server lost the client of this request, and of all earlier ones.
    pub(super) fn on_client_left(
        &mut self,
        departure: Departure,
        now: Nanos,
        limits: &Limits,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) {
        let Departure {
            ticket: id,
            last,
            returns,
        } = departure;
        let mut all = self.tickets.iter_mut();
        let ticket = all.find(|one| one.id == id).expect("it waits");
        let is_converted = ticket.converts.is_some() && ticket.callers.keyed;
        let stays = ticket.session.is_some() && !ticket.offered && !ticket.callers.are_away;
        let callers = &mut ticket.callers;
        callers.returns |= returns;
        let later = |command_id: &CommandId| command_id.node != last.node || *command_id > last;
        callers.servers.retain(later);
        if returns && callers.are_away {
            self.restore_position(id, last.node, now, limits);
        } else if !self.has_client(id) && !stays {
            match is_converted {
                true => self.shorten_offer(id, now),
                false => self.pass_over(id, now, limits, emitted),
            }
        }
        self.end_wait_if_over(id, now, seen, emitted);
    }

    /// Ends a claim that has lost its offer, if its wait has ended meanwhile.
    pub(super) fn end_wait_if_over(
        &mut self,
        id: TicketId,
        now: Nanos,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) {
        let mut all = self.tickets.iter();
        let over = all.find(|one| one.id == id && !one.offered && one.until <= now);
        if let Some(ticket) = over.cloned() {
            let answer = Answer::Refused(self.timeout_refusal(&ticket, now, seen));
            self.end_ticket(id, answer, now, emitted);
        }
    }

    /// Shortens the offer to a conversion to the time that its client has to come back.
    fn shorten_offer(&mut self, id: TicketId, now: Nanos) {
        let mut all = self.tickets.iter_mut();
        if let Some(ticket) = all.find(|one| one.id == id && one.offered) {
            ticket.until = ticket.until.min(now + OFFER_MS * MS);
        }
    }

    /// The answer to a server's report. Only the server gets it.
    pub(super) fn answer_report(&self, id: TicketId, reported: Option<&Answer>) -> Answer {
        match reported {
            _ if self.tickets.iter().all(|one| one.id != id) => Answer::Cancelled { ticket: id },
            Some(Answer::Queued { position, .. }) => Answer::Queued {
                ticket: id,
                position: *position,
            },
            _ => self.ticket_answer(id),
        }
    }

    pub(super) fn tracks_presence_of(&self, id: TicketId) -> bool {
        let mut all = self.tickets.iter();
        all.any(|one| one.id == id && one.tracks_presence())
    }
}
