//! The tolerations of waiting claims and unfinished reviews of taints, as bytes. They exist from the fourth
//! level on.

use super::lock_records::{read_lock_parts, read_tags, write_lock_parts};
use super::primitives::{ReadResult, StateReader, StateWriter};
use super::versions::{VERSION_WITH_ARRIVALS, VERSION_WITH_OWNERS};
use crate::base::ids::{TicketId, ZoneId};
use crate::machine::Machine;
use crate::machine::lock::taint_review::{SELECTED_CLAIMS_MAX, TaintReview, TicketTaints};
use crate::machine::store::records::DeferredTask;
use crate::protocol::tags::Tags;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;

/// Stands before the kind of a ticket whose tolerations are known.
const WITH_TOLERATIONS: u8 = 13;
/// Stands before each claim that a review has selected.
const SELECTED_CLAIM: u8 = 2;

pub(super) fn write_ticket_taints(to: &mut StateWriter<'_>, taints: Option<&TicketTaints>) {
    if let Some(taints) = taints {
        to.u8(WITH_TOLERATIONS);
        to.string(taints.tolerated.as_bytes());
        to.bool(taints.is_blocked);
        write_lock_parts(to, taints.skipped_locks.len(), taints.skipped_locks.iter());
    }
}

pub(super) fn read_ticket_taints(
    from: &mut StateReader<'_>,
) -> ReadResult<Option<Box<TicketTaints>>> {
    from.optional(WITH_TOLERATIONS, VERSION_WITH_OWNERS, |from| {
        Ok(Box::new(TicketTaints {
            tolerated: Tags::from_canonical(read_tags(from)?),
            is_blocked: from.bool()?,
            skipped_locks: read_lock_parts(from)?,
        }))
    })
}

pub(super) fn write_taint_review(to: &mut StateWriter<'_>, machine: &Machine, zone: ZoneId) {
    let Some(review) = machine.taint_reviews.get(&zone) else {
        panic!("a review in the work list is unfinished");
    };
    to.u32(zone.get());
    to.u64(review.last_checked.get());
    for id in &review.selected {
        to.u8(SELECTED_CLAIM);
        to.u64(id.get());
    }
    to.bool(review.needs_rerun);
}

/// Reads a review into the machine, and returns the work for it.
pub(super) fn read_taint_review(
    from: &mut StateReader<'_>,
    machine: &mut Machine,
) -> ReadResult<DeferredTask> {
    let zone = ZoneId::new(from.u32()?);
    let last_checked = TicketId::new(from.u64()?);
    let mut selected = BTreeSet::new();
    while selected.len() < SELECTED_CLAIMS_MAX
        && from.skip_marker(SELECTED_CLAIM, VERSION_WITH_ARRIVALS)?
    {
        selected.insert(TicketId::new(from.u64()?));
    }
    let review = TaintReview {
        selected,
        last_checked,
        needs_rerun: from.bool()?,
    };
    match machine.taint_reviews.insert(zone, review) {
        None => Ok(DeferredTask::TaintReview(zone)),
        Some(_) => from.invalid_value_error(0, "one review of the taints of a zone", 0),
    }
}
