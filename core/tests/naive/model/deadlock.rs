//! Detects deadlocks.
//!
//! A claim waits for everything ahead of it, and for every holder with an incompatible mode. The
//! service need not check all of them, but this model does. A session with one thread sends no
//! request while it waits (`clients` ensures that), so it has at most one waiting claim.

use super::{Ticket, Zone, compatible};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Fence, SessionId, TicketId};
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{Answer, Blocker, Refusal};
use tenure_core::protocol::command::Mode;
use tenure_core::protocol::key::Key;

/// A holder that releases its lock sooner or later, unless it waits for ever.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum WaitTarget {
    /// The session of the new claim itself.
    Own,
    /// A session that does nothing before this claim is served.
    Claim(TicketId),
}

impl Zone {
    /// The refusal of a new claim that would deadlock, with the reported circle if that is right.
    /// If there is too much to search, the service may have stopped early.
    pub(super) fn deadlock_refusal(
        &self,
        new_claim: &Ticket,
        limits: &Limits,
        reported: Option<&Answer>,
    ) -> Option<Answer> {
        if self.level >= Level::VERSION_0_6 && !self.delays_active_claim(new_claim) {
            return None;
        }
        let gave_up = Answer::Refused(Refusal::SearchLimit);
        if reported == Some(&gave_up) && self.search_size(new_claim) > limits.deadlock_visits {
            return Some(gave_up);
        }
        let mut paths = vec![(new_claim, Vec::new())];
        let mut at = 0;
        while let Some((ticket, path)) = paths.get(at).cloned() {
            at += 1;
            for (blocker, next) in self.waits_for(ticket, new_claim) {
                let mut path: Vec<Blocker> = path.clone();
                path.push(blocker);
                match next {
                    WaitTarget::Own => {
                        let reported =
                            reported.filter(|reported| self.is_cycle(new_claim, reported));
                        let refusal = Answer::Refused(Refusal::Deadlock { by: path });
                        return Some(reported.cloned().unwrap_or(refusal));
                    }
                    WaitTarget::Claim(id) if paths.iter().all(|(known, _)| known.id != id) => {
                        let mut all = self.tickets.iter();
                        paths.push((all.find(|one| one.id == id).expect("it waits"), path));
                    }
                    WaitTarget::Claim(_) => {}
                }
            }
        }
        None
    }

    /// Whether a claim that is not set aside could come to wait for the new one, or for its session.
    fn delays_active_claim(&self, new_claim: &Ticket) -> bool {
        let session = new_claim.session.filter(|id| self.has_one_thread(*id));
        let holds = session.is_some() && self.grants.iter().any(|grant| grant.session == session);
        let is_overtaken = |other: &Ticket| {
            !other.is_blocked
                && !other.callers.are_away
                && new_claim.queue_key() < other.queue_key()
                && other
                    .parts
                    .iter()
                    .any(|part| new_claim.parts.of(&part.key).is_some())
        };
        holds || self.tickets.iter().any(is_overtaken)
    }

    /// How many holders and queue entries each waiting claim could check, together with the claims
    /// of their sessions.
    fn search_size(&self, new_claim: &Ticket) -> usize {
        let waiting = || self.tickets.iter().chain([new_claim]);
        let about = |key: &Key| {
            let held = self.held_and_delayed().map(|grant| &grant.parts);
            let parts = held.chain(waiting().map(|ticket| &ticket.parts));
            parts.filter(|parts| parts.of(key).is_some()).count()
        };
        let requested = waiting().flat_map(|ticket| ticket.parts.iter());
        let each = if self.level < Level::IN_TIME { 1 } else { 2 };
        requested.map(|part| each * about(&part.key)).sum()
    }

    /// Whether each reported claim waits for the next, and the last belongs to the session of the
    /// new claim.
    fn is_cycle(&self, new_claim: &Ticket, reported: &Answer) -> bool {
        let Answer::Refused(Refusal::Deadlock { by }) = reported else {
            return false;
        };
        let mut here = vec![WaitTarget::Claim(new_claim.id)];
        for blocker in by {
            let tickets = self.tickets.iter().chain([new_claim]);
            let these = tickets.filter(|one| here.contains(&WaitTarget::Claim(one.id)));
            let next = these.flat_map(|one| self.waits_for(one, new_claim));
            let next = next.filter(|(one, _)| one == blocker);
            here = next.map(|(_, next)| next).collect();
        }
        here.contains(&WaitTarget::Own)
    }

    /// What a claim waits for after the new claim was queued.
    fn waits_for(&self, ticket: &Ticket, new_claim: &Ticket) -> Vec<(Blocker, WaitTarget)> {
        let mut all = Vec::new();
        // A claim for any lock waits for no particular holder.
        if ticket.any.is_some() {
            return all;
        }
        // A claim that a taint blocks will have its old turn again.
        let turn = match ticket.is_blocked {
            true => ticket.own_turn(),
            false => ticket.queue_key(),
        };
        for part in ticket.parts.iter() {
            // Any holder of permits may release what is waited for.
            if matches!(part.mode, Mode::Permits { .. }) {
                continue;
            }
            let holders = self.grants.iter();
            for grant in holders.filter(|one| Some(one.fence) != ticket.converts) {
                let keeps_out = |mode| !compatible(mode, part.mode);
                let held = grant.parts.of(&part.key).map(|held| held.mode);
                let next = grant
                    .session
                    .and_then(|id| self.blocking_claim_of(id, new_claim));
                if let (Some(mode), Some(next)) = (held.filter(|mode| keeps_out(*mode)), next) {
                    all.push((blocker(&grant.holder, grant.fence, mode), next));
                }
            }
            let line = self.tickets.iter().chain([new_claim]);
            let before = line.filter(|one| one.queue_key() < turn);
            for one in before.filter(|one| !one.offered) {
                let next = if one.id == new_claim.id {
                    WaitTarget::Own
                } else {
                    WaitTarget::Claim(one.id)
                };
                if let Some(here) = one.parts.of(&part.key) {
                    all.push((blocker(&one.holder, Fence::new(0), here.mode), next));
                }
            }
        }
        all
    }

    /// The claim for which a session with locks waits, if it can do nothing else meanwhile.
    fn blocking_claim_of(&self, session: SessionId, new_claim: &Ticket) -> Option<WaitTarget> {
        if !self.has_one_thread(session) {
            return None;
        }
        if new_claim.session == Some(session) {
            return Some(WaitTarget::Own);
        }
        let mut all = self.tickets.iter();
        let claim = all.find(|ticket| ticket.session == Some(session))?;
        Some(WaitTarget::Claim(claim.id))
    }

    fn has_one_thread(&self, id: SessionId) -> bool {
        self.session(id).is_some_and(|session| !session.threads)
    }
}

fn blocker(holder: &bytes::Bytes, fence: Fence, mode: Mode) -> Blocker {
    Blocker {
        holder: holder.clone(),
        fence,
        mode,
        delay_ms: None,
    }
}
