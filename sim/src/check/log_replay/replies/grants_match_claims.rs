//! What claims ask for, and what they get.

use crate::check::log_replay::PendingClaim;
use crate::check::work_items::is_channel_of_queue;
use crate::run::coverage::{Mark, Marks};
use tenure_core::protocol::answer::Grant;
use tenure_core::protocol::command::{Acquire, Lifetime, Mode, Operation};
use tenure_core::protocol::lock_set::{LockSet, Part};

/// The claim reduced to what it got: a claim for any of several locks becomes a claim for the chosen ones.
pub(in crate::check::log_replay) fn narrow_to_grant(acquire: &Acquire, grant: &Grant) -> Acquire {
    let acquire = acquire.clone();
    match acquire.any {
        None => acquire,
        Some(_) => Acquire {
            parts: grant.parts.clone(),
            ..acquire
        },
    }
}

/// How long a grant lives without renewal; none if it has no end of its own.
pub(in crate::check::log_replay) const fn grant_ttl_ms(grant: &Grant) -> Option<u64> {
    match grant.life {
        Lifetime::Lease { ttl_ms } | Lifetime::Fixed { ms: ttl_ms } => Some(ttl_ms),
        Lifetime::Static => grant.remaining_ms,
        Lifetime::Session => None,
    }
}

/// Whether a claim got what it waited for. The capacity of permits may have changed meanwhile.
pub(in crate::check::log_replay) fn is_granted_as_requested(
    claim: &PendingClaim,
    granted: &LockSet,
) -> bool {
    let requested = &claim.parts;
    if requested.is_for_item() {
        return is_channel_of_queue(requested, granted);
    }
    let is_any =
        matches!(&claim.command.operation, Operation::Acquire(acquire) if acquire.any.is_some());
    if is_any {
        let is_candidate = |part: &Part| match claim.selector() {
            Some(_) => part.mode == requested.first().mode,
            None => requested.iter().any(|it| it == part),
        };
        return granted.count() == claim.wanted_count() && granted.iter().all(is_candidate);
    }
    let same = |(requested, granted): (&Part, &Part)| match (requested.mode, granted.mode) {
        (Mode::Permits { n, .. }, Mode::Permits { n: got, .. }) => n == got,
        (requested, granted) => requested == granted,
    };
    let keys = |parts: &LockSet| {
        parts
            .iter()
            .map(|part| part.key.clone())
            .collect::<Vec<_>>()
    };
    keys(requested) == keys(granted) && requested.iter().zip(granted.iter()).all(same)
}

pub(in crate::check::log_replay) fn record_mode_coverage(parts: &LockSet, marks: &mut Marks) {
    for part in parts.iter() {
        match part.mode {
            Mode::Exclusive | Mode::Shared => {}
            Mode::Permits { .. } => marks.hit(Mark::PermitsGranted),
            Mode::Null | Mode::ConcurrentRead | Mode::ConcurrentWrite | Mode::ProtectedWrite => {
                marks.hit(Mark::ClassicalMode);
            }
        }
    }
}
