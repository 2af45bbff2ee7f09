//! An independent check of grants that runs none of the machine's code. It reads the commands of
//! the log and the answers to clients, and checks what a client could check: was each grant asked
//! for, are grants that exclude each other given one after the other, and is a lease given on only
//! after its promised end?
//!
//! Where the evidence is incomplete the servers get the benefit of the doubt: a grant may have
//! ended with the first command that could end it.

use super::Violations;
use super::lock_holders::are_modes_compatible;
use super::work_items::is_channel_of_queue;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;
use tenure_core::base::ids::{Fence, SessionId, Slot};
use tenure_core::base::limits::GRACE_MS_MIN;
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::answer::{Answer, Grant};
use tenure_core::protocol::command::{Acquire, Command, Lifetime, Mode, Operation, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};

/// How many grants of a lock before and after a new one are compared with it.
const NEIGHBOURS: usize = 16;

/// The claim that used a holder's name.
#[derive(Debug)]
struct Claim {
    slot: Slot,
    acquire: Acquire,
    session: Option<SessionId>,
}

/// A grant that a client was told of.
#[derive(Debug)]
struct DeliveredGrant {
    slot: Slot,
    parts: LockSet,
    life: Lifetime,
    session: Option<SessionId>,
    /// What was left of the grant's life then; none if it has no end of its own.
    remaining_ms: Option<u64>,
}

/// The earliest end of a grant or session, from a position of the log on.
#[derive(Clone, Copy, Debug)]
enum EndBound {
    /// A client was told this end.
    Promised(ClusterTime),
    /// A command may have limited the end to this time.
    Possible(ClusterTime),
}

/// What is known of the end of a grant or session, in the order of the log.
type EndBounds = BTreeMap<Slot, EndBound>;

/// What clients claimed and were told, to check grants against each other.
#[derive(Debug, Default)]
pub struct GrantChecker {
    /// Agreed time at each entry.
    stamps: Vec<ClusterTime>,
    claims: BTreeMap<Bytes, Vec<Claim>>,
    holders: BTreeMap<Fence, Bytes>,
    /// Holders that asked to convert a grant.
    converted: BTreeSet<Bytes>,
    delivered: BTreeMap<Fence, DeliveredGrant>,
    /// The grants of each lock.
    by_key: BTreeMap<Key, BTreeSet<Fence>>,
    /// The first command that may have ended a grant or a session.
    ends: BTreeMap<Fence, Slot>,
    session_ends: BTreeMap<SessionId, Slot>,
    /// The commands that may have ended the bookings of each owner.
    cancellations: BTreeMap<Bytes, Vec<Slot>>,
    leases: BTreeMap<Fence, EndBounds>,
    sessions: BTreeMap<SessionId, EndBounds>,
}

impl GrantChecker {
    /// An entry with these commands was chosen.
    pub fn on_entry<'a>(
        &mut self,
        slot: Slot,
        stamp: ClusterTime,
        commands: impl Iterator<Item = &'a Command>,
    ) {
        let before = self.stamps.last().copied().unwrap_or_default();
        let stamp = stamp.max(before);
        self.stamps.push(stamp);
        for command in commands {
            self.on_command(slot, stamp, command);
        }
    }

    fn on_command(&mut self, slot: Slot, stamp: ClusterTime, command: &Command) {
        match &command.operation {
            Operation::Acquire(acquire) => {
                let session = match command.client {
                    RetryIdentity::Session { id, .. } => Some(id),
                    RetryIdentity::None | RetryIdentity::Key(_) => None,
                };
                let claims = self.claims.entry(acquire.holder.clone()).or_default();
                let is_known = |claim: &Claim| claim.acquire == *acquire;
                if !claims.iter().any(is_known) {
                    let acquire = acquire.clone();
                    claims.push(Claim {
                        slot,
                        acquire,
                        session,
                    });
                }
            }
            Operation::Release { fence, .. }
            | Operation::ReleaseAtLeast { fence, .. }
            | Operation::Adopt { fence, .. }
            | Operation::Transfer { fence, .. }
            | Operation::Complete { fence, .. }
            | Operation::FailAttempt { fence, .. }
            | Operation::ReportFailure { fence, .. } => {
                self.ends.entry(*fence).or_insert(slot);
            }
            Operation::CancelBooking { owner, .. } => {
                self.cancellations
                    .entry(owner.clone())
                    .or_default()
                    .push(slot);
            }
            Operation::Force(force) => {
                self.ends.entry(force.fence).or_insert(slot);
            }
            Operation::Convert(convert) => {
                let holder = self.holders.get(&convert.fence);
                self.converted.extend(holder.cloned());
                self.ends.entry(convert.fence).or_insert(slot);
            }
            Operation::CloseSession { session } => {
                self.session_ends.entry(*session).or_insert(slot);
            }
            Operation::Kill(kill) => {
                self.session_ends.entry(kill.session).or_insert(slot);
            }
            Operation::Renew {
                fence,
                ttl_ms: Some(ttl_ms),
                ..
            } => record_possible_end(&mut self.leases, *fence, slot, after_ms(stamp, *ttl_ms)),
            Operation::Detach { session } => {
                record_possible_end(
                    &mut self.sessions,
                    *session,
                    slot,
                    after_ms(stamp, GRACE_MS_MIN),
                );
            }
            _ => {}
        }
    }

    /// A client got this answer, decided at `slot`.
    pub fn on_reply(&mut self, slot: Slot, answer: &Answer, errors: &mut Violations) {
        match answer {
            Answer::Granted(grant) => self.on_granted(slot, grant, errors),
            Answer::Renewed { fence, ttl_ms, .. } => {
                let until = after_ms(self.stamp_at(slot), *ttl_ms);
                record_promised_end(&mut self.leases, *fence, slot, until);
                self.check_no_overlap(*fence, errors);
            }
            Answer::SessionOpened { session, ttl_ms } => {
                // A retry gets the same answer, and does not prolong the session. The session's
                // number contains the slot in which it began.
                let began = Slot::new(u64::try_from(session.get() >> 12).unwrap_or(u64::MAX));
                let until = after_ms(self.stamp_at(began), *ttl_ms);
                record_promised_end(&mut self.sessions, *session, began, until);
            }
            Answer::KeptAlive {
                session, ttl_ms, ..
            } => {
                let until = after_ms(self.stamp_at(slot), *ttl_ms);
                record_promised_end(&mut self.sessions, *session, slot, until);
            }
            _ => {}
        }
    }

    fn on_granted(&mut self, slot: Slot, grant: &Grant, errors: &mut Violations) {
        self.holders.insert(grant.fence, grant.holder.clone());
        // The answer to a retry, or to a further entry, comes later in the log than the grant
        // itself.
        if grant.replayed || grant.entered > 1 || self.delivered.contains_key(&grant.fence) {
            return;
        }
        let claims = self.claims.get(&grant.holder);
        let is_claimed = claims.is_some_and(|claims| {
            let mut claims = claims.iter().filter(|claim| claim.slot <= slot);
            claims.any(|claim| self.is_grant_for_claim(claim, grant))
        });
        errors.check(is_claimed, "what is granted was asked for", || {
            format!("{grant:?} at {slot}, asked for were {claims:?}")
        });
        let delivered = DeliveredGrant {
            slot,
            parts: grant.parts.clone(),
            life: grant.life,
            session: grant.session,
            remaining_ms: grant.remaining_ms,
        };
        for part in delivered.parts.iter() {
            let fences = self.by_key.entry(part.key.clone()).or_default();
            fences.insert(grant.fence);
        }
        self.delivered.insert(grant.fence, delivered);
        self.check_fence_order(grant.fence, slot, errors);
        self.check_no_overlap(grant.fence, errors);
    }

    /// Whether a grant is what this claim asked for. If the holder converted it meanwhile, only the
    /// locks are compared.
    fn is_grant_for_claim(&self, claim: &Claim, grant: &Grant) -> bool {
        let Acquire { parts, any, .. } = &claim.acquire;
        let same_mode = |requested: Mode, got: Mode| match (requested, got) {
            (Mode::Permits { n, .. }, Mode::Permits { n: got, .. }) => n == got,
            (requested, got) => requested == got,
        };
        let is_converted = self.converted.contains(&grant.holder);
        let requested = |part: &Part| {
            let requested = match claim.acquire.pool {
                Some(_) => Some(parts.first()),
                None => parts.of(&part.key),
            };
            requested.is_some_and(|requested| is_converted || same_mode(requested.mode, part.mode))
        };
        let count = if any.is_some() {
            claim.acquire.wanted_count()
        } else {
            parts.count()
        };
        let is_session_right =
            claim.acquire.life != Lifetime::Session || grant.session == claim.session;
        let are_named = grant.parts.count() == count && grant.parts.iter().all(requested);
        (are_named || is_channel_of_queue(parts, &grant.parts)) && is_session_right
    }

    /// Checks that fences rise in the order of the log.
    fn check_fence_order(&self, fence: Fence, slot: Slot, errors: &mut Violations) {
        let before = self.delivered.range(..fence).next_back();
        let behind = self.delivered.range((Excluded(fence), Unbounded)).next();
        let is_valid = before.is_none_or(|(_, delivered)| delivered.slot <= slot)
            && behind.is_none_or(|(_, delivered)| slot <= delivered.slot);
        errors.check(is_valid, "fences are granted in their order", || {
            format!("{fence} at {slot}, between {before:?} and {behind:?}")
        });
    }

    /// Checks that of two grants that exclude each other the first has ended when the second
    /// begins.
    fn check_no_overlap(&self, fence: Fence, errors: &mut Violations) {
        let Some(delivered) = self.delivered.get(&fence) else {
            return;
        };
        for part in delivered.parts.iter() {
            let Some(fences) = self.by_key.get(&part.key) else {
                continue;
            };
            let before = fences.range(..fence).rev().take(NEIGHBOURS);
            let behind = fences.range((Excluded(fence), Unbounded)).take(NEIGHBOURS);
            let pairs = before.map(|other| (*other, fence));
            for (first, second) in pairs.chain(behind.map(|other| (fence, *other))) {
                let is_apart = self.are_compatible(first, second, &part.key)
                    || self.may_have_ended(first, self.delivered[&second].slot);
                errors.check(is_apart, "no lock is handed on before its time", || {
                    let of = |fence| self.delivered.get(&fence);
                    format!("{first}: {:?}, and {second}: {:?}", of(first), of(second))
                });
            }
        }
    }

    fn are_compatible(&self, first: Fence, second: Fence, key: &Key) -> bool {
        let mode = |fence| Some(self.delivered.get(&fence)?.parts.of(key)?.mode);
        let both = mode(first).zip(mode(second));
        both.is_none_or(|(first, second)| are_modes_compatible(first, second))
    }

    /// Whether a grant may have ended when the entry at `slot` was applied.
    fn may_have_ended(&self, fence: Fence, slot: Slot) -> bool {
        let delivered = &self.delivered[&fence];
        let is_ended = |at: Option<&Slot>| at.is_some_and(|at| *at <= slot);
        if is_ended(self.ends.get(&fence)) || self.may_be_cancelled(fence, slot) {
            return true;
        }
        let now = self.stamp_at(slot);
        match (delivered.life, delivered.session) {
            (Lifetime::Session, Some(session)) => {
                let words = self.sessions.get(&session);
                let until = words.and_then(|words| earliest_end(words, None, slot));
                is_ended(self.session_ends.get(&session)) || until.is_none_or(|until| until <= now)
            }
            (Lifetime::Session, None) => true,
            (Lifetime::Lease { .. } | Lifetime::Static | Lifetime::Fixed { .. }, _) => {
                let first = delivered
                    .remaining_ms
                    .map(|ms| after_ms(self.stamp_at(delivered.slot), ms));
                let words = self.leases.get(&fence);
                let until = words.map_or(first, |words| earliest_end(words, first, slot));
                until.is_some_and(|until| until <= now)
            }
        }
    }

    fn may_be_cancelled(&self, fence: Fence, slot: Slot) -> bool {
        let claims = self.claims.get(&self.holders[&fence]).into_iter().flatten();
        let bookings = claims.filter(|it| it.acquire.detached);
        let slots = bookings.filter_map(|it| self.cancellations.get(it.acquire.owner.as_ref()?));
        slots
            .flatten()
            .any(|it| (self.delivered[&fence].slot..=slot).contains(it))
    }

    fn stamp_at(&self, slot: Slot) -> ClusterTime {
        let index = slot.get().saturating_sub(1) as usize;
        self.stamps.get(index).copied().unwrap_or_default()
    }
}

fn after_ms(stamp: ClusterTime, ms: u64) -> ClusterTime {
    stamp.plus(Duration::from_millis(ms))
}

/// A client was told the end of a grant or session. Of two answers at one position the earlier end
/// counts.
fn record_promised_end<K: Ord>(
    words: &mut BTreeMap<K, EndBounds>,
    of: K,
    slot: Slot,
    until: ClusterTime,
) {
    let word = words.entry(of).or_default().entry(slot);
    let word = word.or_insert(EndBound::Promised(until));
    *word = match *word {
        EndBound::Promised(known) => EndBound::Promised(known.min(until)),
        EndBound::Possible(_) => EndBound::Promised(until),
    };
}

fn record_possible_end<K: Ord>(
    words: &mut BTreeMap<K, EndBounds>,
    of: K,
    slot: Slot,
    until: ClusterTime,
) {
    let word = words.entry(of).or_default().entry(slot);
    let word = word.or_insert(EndBound::Possible(until));
    if let EndBound::Possible(known) = word {
        *known = until.min(*known);
    }
}

/// The earliest end of a grant or session, by all that was known up to `slot`.
fn earliest_end(words: &EndBounds, first: Option<ClusterTime>, slot: Slot) -> Option<ClusterTime> {
    let known = words.range(..=slot);
    known.fold(first, |until, (_, word)| match *word {
        EndBound::Promised(word) => Some(word),
        EndBound::Possible(word) => until.map(|until| until.min(word)),
    })
}
