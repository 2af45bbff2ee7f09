//! Promises to clients that wait without a session, and to those behind them: a connected client
//! waits until its timeout, and no free lock is kept for a client that is gone.

use super::{Checked, Ledger, Step, WaitingClaim, ensure, nanos};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Boot, NodeId, TicketId, ZoneId};
use tenure_core::base::limits::{ANSWER_MS, OFFER_MS, OFFER_RESERVE_MS, POSITION_RETENTION};
use tenure_core::protocol::answer::{Answer, Event, Grant};
use tenure_core::protocol::command::{Command, CommandId, Lifetime, Operation, RetryIdentity};

const MS: u64 = 1_000_000;

/// The servers that have the client of a claim.
pub(super) struct ClientPresence {
    /// The last request that each server took for the claim, except servers that lost the client
    /// since.
    requests: Vec<CommandId>,
    /// Whether the client was told to ask again.
    returns: bool,
    pub(super) are_away: bool,
    /// Whether the claim was passed over in this entry.
    is_gone_now: bool,
    /// Level 1 records no clients. Such a claim ends with an unanswered offer, also after an upgrade.
    is_recorded: bool,
}

impl ClientPresence {
    pub(super) fn from_command(command: &Command, level: Level) -> Self {
        Self {
            requests: vec![command.command_id],
            returns: false,
            are_away: false,
            is_gone_now: false,
            is_recorded: level >= Level::IN_TIME,
        }
    }

    /// Whether a server may still have the client, in the same start as then, or the client asks
    /// again by itself.
    fn is_present(&self, boots: &[(NodeId, Boot)]) -> bool {
        let runs = |command_id: &CommandId| boots.contains(&(command_id.node, command_id.boot));
        self.returns || self.requests.iter().any(runs)
    }
}

impl WaitingClaim {
    /// When an offer ends. A conversion gets only one, which lasts longer while a client is there.
    pub(super) fn offer_ends(&self, now: u64, level: Level, boots: &[(NodeId, Boot)]) -> u64 {
        let is_recorded = self.callers.is_recorded;
        if is_recorded && self.converts.is_some() && self.callers.is_present(boots) {
            return self.waits_until.min(now + nanos(POSITION_RETENTION));
        }
        let comes_back = self.callers.returns || self.converts.is_some();
        let is_probed = is_recorded && !comes_back;
        let is_measured = level >= Level::VERSION_0_3 && self.converts.is_none();
        let reserve = if is_measured { OFFER_RESERVE_MS } else { 0 };
        now + (reserve + if is_probed { ANSWER_MS } else { OFFER_MS }) * MS
    }
}

impl WaitingClaim {
    /// A session's claim for a static lock is offered the lock, and may return to the queue
    /// without an event.
    pub(super) fn needs_offer_in_session(&self) -> bool {
        self.session.is_some() && self.life == Lifetime::Static && self.owner.is_none()
    }

    /// A session's claim has lost its client, and keeps its position without one.
    fn requeue_without_client(&mut self, step: &Step<'_>, now: u64) {
        (self.offered, self.callers.are_away) = (false, false);
        self.ends = self.waits_until;
        self.rejoin_all_queues();
        self.allow_last_position(step, now);
    }

    /// A claim returns. If a session would deadlock otherwise, it is the last one from then on.
    pub(super) fn allow_last_position(&mut self, step: &Step<'_>, now: u64) {
        if step.after.moved_last.contains(&self.id) {
            self.arrival.at = now + 1;
            self.arrival.priority = 0;
        }
    }
}

impl Ledger {
    /// Records a request for a waiting claim, or a server's report that it has or lost the client.
    pub(super) fn on_presence_report(&mut self, step: &Step<'_>, command: &Command, id: TicketId) {
        let (zone, command_id) = (command.zone, command.command_id);
        let view = step.after.ticket(zone, id);
        let is_back = view.is_some_and(|view| !view.passed_over);
        let mut all = self.waiting.iter_mut();
        let Some(waiting) = all.find(|one| (one.zone, one.id) == (zone, id)) else {
            return;
        };
        // Its offer has ended without a client, before this command gives it one.
        let is_withdrawn = waiting.offered && view.is_some_and(|view| !view.offered);
        let is_over = waiting.ends <= self.now && !waiting.callers.is_present(&self.boots);
        if is_withdrawn && is_over && waiting.needs_offer_in_session() {
            waiting.requeue_without_client(step, self.now);
        }
        match command.operation {
            Operation::CallerLeft { last, returns, .. } => {
                let last = CommandId {
                    seq: last,
                    ..command_id
                };
                let later = |one: &CommandId| one.node != last.node || *one > last;
                waiting.callers.requests.retain(later);
                waiting.callers.returns |= returns;
                // This command may put the claim back into the queue. Then the offer came before
                // it. An offer by an earlier transfer keeps its end.
                let is_back = was_passed_over(step, zone, id)
                    && waiting.offered
                    && !was_transferred_before(step, command_id, id);
                if returns && is_back && waiting.converts.is_none() {
                    waiting.ends = waiting.offer_ends(self.now, self.level, &self.boots);
                }
                let is_converted = waiting.offered && waiting.converts.is_some();
                if is_converted && !waiting.callers.is_present(&self.boots) {
                    waiting.ends = waiting.ends.min(self.now + OFFER_MS * MS);
                }
                if waiting.session.is_some() && !waiting.callers.is_present(&self.boots) {
                    waiting.requeue_without_client(step, self.now);
                }
                if !returns {
                    return;
                }
            }
            Operation::ExpireOffer { .. } => return waiting.ends = self.now + 1,
            Operation::ExtendOffer { .. } => {
                return waiting.ends = self.now + (OFFER_MS + OFFER_RESERVE_MS) * MS;
            }
            Operation::Confirm { .. } => {}
            _ => {
                waiting
                    .callers
                    .requests
                    .retain(|one| one.node != command_id.node);
                waiting.callers.requests.push(command_id);
                if self.level >= Level::IN_TIME && !waiting.callers.is_recorded {
                    // A claim from level 1 may have further clients, which the log does not know.
                    waiting.callers.is_recorded = true;
                    waiting.callers.returns = true;
                }
            }
        }
        if waiting.callers.are_away && is_back {
            waiting.callers.are_away = false;
            if !waiting.offered {
                waiting.ends = waiting.waits_until;
            }
            waiting.allow_last_position(step, self.now);
        }
    }

    /// Records that a claim was passed over. Others go ahead of it until its client is back, or its
    /// time is over.
    pub(super) fn on_passed_over(&mut self, id: TicketId) -> Checked {
        let mut all = self.waiting.iter_mut();
        let known = all.find(|one| one.id == id).map(|waiting| {
            waiting.callers.is_gone_now = true;
            waiting.offered = false;
            waiting.callers.are_away = true;
            waiting.ends = waiting.waits_until;
            waiting.rejoin_all_queues();
        });
        ensure(
            known.is_some(),
            "only claims that wait are passed over",
            || format!("{id}"),
        )
    }

    /// Records claims that were passed over because no server has their client. They keep their
    /// position for a while. A claim for any of several locks may then wait for other ones of them.
    pub(super) fn record_absent_callers(&mut self, step: &Step<'_>) -> Checked {
        let (now, boots) = (self.now, &self.boots);
        for waiting in &mut self.waiting {
            let is_gone_now = core::mem::take(&mut waiting.callers.is_gone_now);
            if waiting.callers.are_away && is_gone_now && !waiting.callers.is_present(boots) {
                waiting.ends = waiting.waits_until.min(now + nanos(POSITION_RETENTION));
            }
            let was = step.before.ticket(waiting.zone, waiting.id);
            let is_probed = waiting.needs_offer_in_session();
            let is_moved = is_probed
                || is_gone_now
                || self.review.concerns(waiting.id)
                || was.is_some_and(|view| view.passed_over);
            let view = step.after.ticket(waiting.zone, waiting.id);
            let is_back = waiting.offered && view.is_some_and(|view| !view.offered);
            if is_back && is_probed && !waiting.callers.is_present(boots) {
                waiting.requeue_without_client(step, now);
            }
            if let (Some(all), Some(view), true) = (&waiting.any_of, view, is_moved) {
                let named = view.parts.iter().all(|part| all.of(&part.key).is_some());
                ensure(named, "a claim waits for what it asked for", || {
                    format!("{}: {view:?} of {all:?}", waiting.id)
                })?;
                waiting.parts.clone_from(&view.parts);
                // It stays a claim for any while it skips tainted locks.
                waiting.any =
                    view.parts.count() > waiting.count || waiting.has_met_taint && !view.offered;
            }
        }
        Ok(())
    }

    /// Checks that a static lock lives with the session that waited for it only if no server could
    /// tell the client. A server may have lost the client in the same entry.
    pub(super) fn check_static_lifetime(
        &self,
        step: &Step<'_>,
        waiting: &WaitingClaim,
        grant: &Grant,
    ) -> Checked {
        let is_bound = waiting.life == Lifetime::Static && grant.life == Lifetime::Session;
        let is_reachable = waiting.callers.is_present(&self.boots)
            && Self::was_present(step, waiting.zone, waiting.id);
        ensure(
            !(is_bound && is_reachable),
            "a client that waits for a static lock gets one",
            || format!("{grant:?}"),
        )
    }

    /// Records whether the client knows of its static grant. If not, the grant ends after a while
    /// or with its session, until the client asks again.
    pub(super) fn record_grant_delivery(&mut self, command: &Command, answer: &Answer) -> Checked {
        let (fence, ends, session) = match (&command.operation, command.client, answer) {
            (Operation::Unheard(undelivered), _, Answer::Renewed { fence, ttl_ms, .. }) => {
                let soon = self.now + nanos(POSITION_RETENTION);
                let session = undelivered
                    .session
                    .filter(|id| !self.is_over(Some(*id), None));
                let ends = self.session_ends(session).unwrap_or(soon);
                let whole = *ttl_ms == (ends - self.now) / MS;
                ensure(whole, "a client has a while to ask again", || {
                    format!("{fence}: {ttl_ms}")
                })?;
                (*fence, session.is_none().then_some(ends), session)
            }
            // A conversion changes no end.
            (
                Operation::Acquire(_),
                RetryIdentity::Key(_) | RetryIdentity::Session { .. },
                Answer::Granted(grant),
            ) if grant.life == Lifetime::Static => (grant.fence, None, None),
            _ => return Ok(()),
        };
        let held = self.held_mut(command.zone, fence);
        let endless = held.filter(|held| held.is_static && held.leased_until.is_none());
        let is_known = endless.is_some();
        if let Some(held) = endless {
            (held.ends, held.session) = (ends, session);
            held.life = session.map_or(Lifetime::Static, |_| Lifetime::Session);
        }
        ensure(
            is_known || ends.is_none(),
            "only a static grant is unheard of",
            || format!("{fence}"),
        )
    }

    /// Records the latest start of each server.
    pub(super) fn record_server_boots(&mut self, step: &Step<'_>) {
        for command_id in step.input.commands.iter().map(|command| command.command_id) {
            match self
                .boots
                .iter_mut()
                .find(|(node, _)| *node == command_id.node)
            {
                Some((_, boot)) => *boot = command_id.boot.max(*boot),
                None => self.boots.push((command_id.node, command_id.boot)),
            }
        }
    }

    /// Checks that a waiting client keeps its claim, unless a client or an operator ends it.
    pub(super) fn check_waiter_keeps_claim(
        &self,
        step: &Step<'_>,
        waiting: &WaitingClaim,
    ) -> Checked {
        let ends_it = |command: &Command| match &command.operation {
            Operation::Cancel { ticket } => *ticket == waiting.id,
            Operation::Withdraw { .. } => true, // the model knows whose key it is
            Operation::CloseSession { session } => Some(*session) == waiting.session,
            Operation::CallerLeft { ticket, .. } => *ticket == waiting.id,
            _ => false,
        };
        let is_requested = step.input.commands.iter().any(ends_it);
        let runs =
            |command_id: &CommandId| self.boots.contains(&(command_id.node, command_id.boot));
        let is_connected = waiting.converts.is_none()
            && waiting.session.is_none()
            && waiting.callers.requests.iter().any(runs);
        ensure(
            is_requested || !is_connected || !waiting.callers.is_recorded,
            "a client that waits is not cancelled",
            || format!("{}", waiting.id),
        )
    }

    /// Whether the client of a claim was there before and after this entry, and no server lost it
    /// in between.
    pub(super) fn was_present(step: &Step<'_>, zone: ZoneId, id: TicketId) -> bool {
        let views = [step.before, step.after].map(|seen| seen.ticket(zone, id));
        let passed_over = views.into_iter().flatten().any(|view| view.passed_over);
        let mut events = step.events.iter();
        let passed_over = passed_over
            || events.any(|event| matches!(event, Event::PassedOver { ticket } if *ticket == id));
        let mut commands = step.input.commands.iter();
        !passed_over
            && !commands.any(
                |one| matches!(one.operation, Operation::CallerLeft { ticket, .. } if ticket == id),
            )
    }
}

/// Whether others went ahead of a claim before this entry, or in it.
fn was_passed_over(step: &Step<'_>, zone: ZoneId, id: TicketId) -> bool {
    let before = step.before.ticket(zone, id);
    let now = |event: &Event| matches!(event, Event::PassedOver { ticket } if *ticket == id);
    before.is_some_and(|view| view.passed_over) || step.events.iter().any(now)
}

/// Whether an earlier command of this entry transferred a lock to the claim.
fn was_transferred_before(step: &Step<'_>, command: CommandId, id: TicketId) -> bool {
    let mut answers = step.events.iter().filter_map(|event| match event {
        Event::Answered { command_id, answer } => Some((*command_id, answer)),
        _ => None,
    });
    let first = answers.find(|(command_id, answer)| {
        *command_id == command || matches!(answer, Answer::Transferred { to, .. } if *to == id)
    });
    first.is_some_and(|(command_id, _)| command_id != command)
}
