//! A claim gets a lock only if it tolerates the taints of that lock and of its prefixes. A waiting claim
//! that a taint holds back has its turn again when the taint is removed.

mod edits;

use super::super::Violations;
use super::convert::converted_fence;
use super::{LogReplay, PendingClaim};
use crate::run::coverage::{Mark, Marks};
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::ids::{Slot, TicketId, ZoneId};
use tenure_core::machine::{Limits, UnfinishedWork};
use tenure_core::protocol::answer::{Answer, Event, Grant};
use tenure_core::protocol::command::{Acquire, Command, CommandId, Operation, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::Part;
use tenure_core::protocol::tags::Tags;

/// The locks and prefixes that have taints.
#[derive(Clone, Debug, Default)]
struct Taints(BTreeMap<(ZoneId, Key), Tags>);

impl Taints {
    fn of(&self, zone: ZoneId, key: &Key) -> Tags {
        self.0
            .get(&(zone, key.clone()))
            .cloned()
            .unwrap_or_default()
    }

    fn set(&mut self, zone: ZoneId, key: &Key, taints: Tags) {
        self.0.insert((zone, key.clone()), taints);
        self.0.retain(|_, taints| !taints.is_empty());
    }

    /// The lock or prefix whose taints keep a claim out of `lock`, if any.
    fn obstacle(&self, zone: ZoneId, lock: &Key, tolerated: &Tags) -> Option<&Key> {
        let found = self.0.iter().find(|((of_zone, key), taints)| {
            let is_tolerated = |taint| tolerated.pairs().contains(taint);
            *of_zone == zone && applies_to(key, lock) && !taints.pairs().iter().all(is_tolerated)
        });
        found.map(|((_, key), _)| key)
    }

    fn admit(&self, zone: ZoneId, part: &Part, claim: &Acquire) -> bool {
        self.obstacle(zone, &part.key, &claim.tolerates).is_none()
    }

    fn admit_to_all_locks(&self, zone: ZoneId, claim: &Acquire) -> bool {
        claim.parts.iter().all(|part| self.admit(zone, part, claim))
    }
}

/// Whether `tainted` is this lock, or one of its prefixes.
pub(super) fn applies_to(tainted: &Key, lock: &Key) -> bool {
    match tainted.path_prefix() {
        Some(prefix) => lock.path().is_some_and(|path| path.starts_with(&prefix)),
        None => tainted == lock,
    }
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum ClaimState {
    /// One of its locks has a taint that it does not tolerate.
    HeldBack,
    /// The taints are removed, and the review may not have reached the claim yet.
    Returning,
    Returned,
}

/// A waiting claim that has met a taint.
#[derive(Clone, Copy, Debug)]
struct AffectedClaim {
    state: ClaimState,
    /// False if it may have gone behind all others, to avoid a deadlock. No event tells that.
    keeps_turn: bool,
    /// The last entry after which it had not returned.
    absent_at: Slot,
}

/// The taints, and the claims that have met them.
#[derive(Debug, Default)]
pub(super) struct TaintLedger {
    current: Taints,
    /// The taints before the write whose events are being read. An event does not tell whether it
    /// precedes the write.
    previous: Option<Taints>,
    /// The current taints that were set by name.
    refusing: Taints,
    /// Those of `previous`.
    previous_refusing: Taints,
    /// The last entry that wrote taints.
    pub(super) changed_at: Slot,
    claims: BTreeMap<TicketId, AffectedClaim>,
}

impl TaintLedger {
    pub(super) fn admit(&self, zone: ZoneId, lock: &Key, tolerated: &Tags) -> bool {
        self.current.obstacle(zone, lock, tolerated).is_none()
    }

    /// The locks and prefixes of a zone that have taints.
    pub(super) fn in_zone(&self, zone: ZoneId) -> impl Iterator<Item = (&Key, &Tags)> {
        let all = self.current.0.iter();
        all.filter_map(move |((of, key), taints)| (*of == zone).then_some((key, taints)))
    }

    fn hold_back(&mut self, ticket: TicketId, slot: Slot) {
        let known = self.claims.get(&ticket);
        let claim = AffectedClaim {
            state: ClaimState::HeldBack,
            keeps_turn: known.is_none_or(|it| it.keeps_turn),
            absent_at: slot,
        };
        self.claims.insert(ticket, claim);
    }
}

impl PendingClaim {
    /// `None` for a conversion, which taints do not concern.
    pub(super) const fn acquire(&self) -> Option<&Acquire> {
        match &self.command.operation {
            Operation::Acquire(acquire) => Some(acquire),
            _ => None,
        }
    }
}

impl LogReplay {
    /// Call this before the events of a command are read. Its answer is the last of them, and the others
    /// may already follow from the taints that it writes.
    pub(super) fn read_ahead_for_taints(
        &mut self,
        events: &[Event],
        commands: &BTreeMap<CommandId, Command>,
        marks: &mut Marks,
    ) {
        self.taints.previous = None;
        if let Some(Event::Answered { command_id, answer }) = events.last()
            && matches!(answer, Answer::Written { .. } | Answer::TagsEdited { .. })
            && let Some(command) = commands.get(command_id)
            && !self.dedup.has_final_answer(command)
        {
            self.taints.apply(command);
            self.record_past_taints(&command.principal);
            self.taints.changed_at = self.applied_slot().next();
            let waiting: Vec<TicketId> = self.tickets.keys().copied().collect();
            for ticket in waiting {
                self.apply_taints_to_claim(ticket, marks);
            }
        }
        self.note_possible_deadlocks();
    }

    /// Notes whether the present taints hold back a waiting claim.
    pub(super) fn apply_taints_to_claim(&mut self, ticket: TicketId, marks: &mut Marks) {
        if self.is_ticket_tainted(ticket) {
            marks.hit(match self.queue_order.is_served(ticket) {
                true => Mark::OfferTainted,
                false => Mark::WaiterTainted,
            });
            self.taints.hold_back(ticket, self.applied_slot().next());
            self.queue_order.leave_queues(ticket);
            let claim = &self.tickets[&ticket];
            let is_set_aside = claim
                .acquire()
                .is_some_and(|it| !self.are_taints_tolerated(claim.command.zone, it));
            marks.hit_if(
                is_set_aside && claim.wanted_count() > 1,
                Mark::CountSetAside,
            );
        } else if let Some(claim) = self.taints.claims.get_mut(&ticket)
            && claim.state == ClaimState::HeldBack
        {
            claim.state = ClaimState::Returning;
        }
    }

    /// Whether a lock of a waiting claim has a taint that the claim does not tolerate.
    pub(super) fn is_ticket_tainted(&self, ticket: TicketId) -> bool {
        self.tickets.get(&ticket).is_some_and(|claim| {
            let is_admitted = |it| {
                self.taints
                    .current
                    .admit_to_all_locks(claim.command.zone, it)
            };
            !claim.acquire().is_none_or(is_admitted)
        })
    }

    /// A claim that returns, or loses its offer, goes behind all others if it would close a deadlock.
    fn note_possible_deadlocks(&mut self) {
        if self.taints.claims.is_empty() || !self.is_deadlock_possible() {
            return;
        }
        for (ticket, claim) in &mut self.taints.claims {
            let moves = match claim.state {
                ClaimState::HeldBack => self.queue_order.is_served(*ticket),
                ClaimState::Returning => true,
                ClaimState::Returned => false,
            };
            claim.keeps_turn &= !moves;
        }
    }

    /// A deadlock needs a conversion, or a session that waits and has a grant or another claim.
    fn is_deadlock_possible(&self) -> bool {
        let mut sessions = BTreeSet::new();
        self.tickets.values().any(|claim| {
            converted_fence(&claim.command).is_some()
                || matches!(claim.command.client, RetryIdentity::Session { id, .. }
                    if !sessions.insert(id) || self.locks.has_session_grant(id))
        })
    }

    /// An entry was read. If no review is running, the claims are where the taints put them.
    pub(super) fn finish_taint_review(&mut self, slot: Slot) {
        self.taints.previous = None;
        self.note_possible_deadlocks();
        let is_running = self.is_taint_review_running();
        let mut returned = Vec::new();
        let claims = &mut self.taints.claims;
        claims.retain(|ticket, _| self.tickets.contains_key(ticket));
        for (ticket, claim) in claims {
            match claim.state {
                ClaimState::Returned => continue,
                _ if is_running => {}
                ClaimState::HeldBack => self.queue_order.on_offer_withdrawn(*ticket),
                ClaimState::Returning => {
                    claim.state = ClaimState::Returned;
                    returned.extend(claim.keeps_turn.then_some(*ticket));
                }
            }
            claim.absent_at = slot;
        }
        for ticket in returned {
            self.queue_order.rejoin_queues(ticket);
            let kept = self.candidates_certain_to_be_queued(&self.tickets[&ticket]);
            self.queue_order.join_queues(ticket, kept);
        }
    }

    pub(super) fn is_taint_review_running(&self) -> bool {
        let mut work = self.machine.unfinished_work();
        work.any(|it| it == UnfinishedWork::TaintReview)
    }

    /// The last entry after which a taint held back a waiting claim. Zero if none did.
    pub fn last_held_back_slot(&self, ticket: TicketId) -> Slot {
        let claim = self.taints.claims.get(&ticket);
        claim.map_or(Slot::new(0), |it| it.absent_at)
    }

    /// Checks that no claim that has returned waits for free locks, unless the machine has work left.
    pub(super) fn check_returned_claims_are_served(&self, errors: &mut Violations) {
        if !self.is_at_rest() {
            return;
        }
        for ticket in self.taints.claims.keys() {
            let is_booking = self.tickets[ticket]
                .acquire()
                .is_some_and(|claim| claim.detached);
            if is_booking && self.is_ticket_zone_frozen(*ticket) {
                continue; // it waits until the zone opens
            }
            errors.check(
                !self.is_returned_and_waiting(*ticket) || !self.has_free_locks(*ticket),
                "a claim is served after its taint is removed",
                || format!("ticket {ticket}: {:?}", self.tickets[ticket]),
            );
        }
    }

    fn is_returned_and_waiting(&self, ticket: TicketId) -> bool {
        let claim = self.taints.claims.get(&ticket);
        claim.is_some_and(|it| it.state == ClaimState::Returned)
            && self.queue_order.awaits_offer(ticket)
            && self.tickets[&ticket].parts.indirect().is_none()
    }

    /// Whether nothing is in the way of a claim. Of several that have returned for one lock, the first
    /// would get it.
    fn has_free_locks(&self, ticket: TicketId) -> bool {
        let claim = &self.tickets[&ticket];
        let zone = claim.command.zone;
        let is_free = |part: &Part| {
            let mut rivals = self.tickets.iter().filter(|(other, rival)| {
                **other != ticket
                    && (rival.selector().is_some() || rival.parts.of(&part.key).is_some())
            });
            self.locks.is_free(zone, &part.key)
                && rivals.all(|(other, rival)| {
                    rival.parts.count() == 1
                        && rival.selector().is_none()
                        && self.is_returned_and_waiting(*other)
                })
        };
        if claim.acquire().is_none_or(|it| it.any.is_none()) {
            return claim.parts.iter().all(is_free);
        }
        let free = self
            .candidates_certain_to_be_queued(claim)
            .into_iter()
            .filter(is_free);
        free.count() >= claim.wanted_count()
    }

    /// A claim for any drops a lock that is shared by permits when it returns, or has no room.
    fn candidates_certain_to_be_queued(&self, claim: &PendingClaim) -> Vec<Part> {
        let zone = claim.command.zone;
        let defaults = Limits::default();
        let has_room =
            self.limits.locks == defaults.locks && self.limits.tickets == defaults.tickets;
        let is_kept = |part: &&Part| has_room && !self.locks.has_had_permits(zone, &part.key);
        claim.candidates.iter().filter(is_kept).cloned().collect()
    }

    /// Whether a taint has held back a waiting claim.
    pub(super) fn has_met_taint(&self, ticket: TicketId) -> bool {
        self.taints.claims.contains_key(&ticket)
    }

    /// A claim was granted, at once or after a wait. Checks that no taint keeps it out.
    pub(super) fn check_grant_tolerates_taints(
        &self,
        acquire: &Acquire,
        grant: &Grant,
        errors: &mut Violations,
    ) {
        let admit = |taints: &Taints| {
            let mut parts = grant.parts.iter();
            parts.all(|part| taints.admit(grant.zone, part, acquire))
        };
        errors.check(
            admit(&self.taints.current) || self.taints.previous.as_ref().is_some_and(admit),
            "no claim gets a lock that is tainted for it",
            || format!("{acquire:?} got {grant:?} under {:?}", self.taints.current),
        );
    }

    /// Whether a new claim tolerates the taints of its locks: of all, or of its count if it is for
    /// any of them.
    pub(super) fn are_taints_tolerated(&self, zone: ZoneId, acquire: &Acquire) -> bool {
        let taints = &self.taints.current;
        match acquire.any {
            Some(_) => {
                let open = acquire
                    .parts
                    .iter()
                    .filter(|part| taints.admit(zone, part, acquire));
                open.count() >= acquire.wanted_count()
            }
            None => taints.admit_to_all_locks(zone, acquire),
        }
    }

    pub(super) fn has_tainted_lock(&self, zone: ZoneId, acquire: &Acquire) -> bool {
        !self.taints.current.admit_to_all_locks(zone, acquire)
    }

    /// Whether the taints of a prefix keep a claim out of its first lock.
    pub(super) fn is_stopped_by_prefix(&self, zone: ZoneId, acquire: &Acquire) -> bool {
        let lock = &acquire.parts.first().key;
        let obstacle = self.taints.current.obstacle(zone, lock, &acquire.tolerates);
        obstacle.is_some_and(|key| key != lock)
    }
}
