//! Unfinished reviews of limits, as bytes. They exist from the third level on.

use super::answer_codec::read_text;
use super::limits_and_items::FULL_NAME_BYTES_MAX;
use super::lock_records::{read_queue_key, write_queue_key};
use super::primitives::{ReadResult, StateReader, StateWriter};
use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::limit::LimitReview;
use crate::machine::store::records::DeferredTask;

pub(super) fn write_limit_review(
    to: &mut StateWriter<'_>,
    machine: &Machine,
    zone: ZoneId,
    limit_id: u64,
) {
    let Some(review) = machine.reviews.get(zone, limit_id) else {
        panic!("a review in the work list is unfinished");
    };
    to.u32(zone.get());
    to.short_string(review.name.as_bytes());
    write_queue_key(to, review.after);
}

/// Reads a review into the machine, and returns the work for it.
pub(super) fn read_limit_review(
    from: &mut StateReader<'_>,
    machine: &mut Machine,
) -> ReadResult<DeferredTask> {
    let zone = ZoneId::new(from.u32()?);
    let name = read_text(from, FULL_NAME_BYTES_MAX)?.into();
    let after = read_queue_key(from)?;
    let work = machine.reviews.insert(zone, LimitReview { name, after });
    work.map_or_else(
        || from.invalid_value_error(0, "one review of a limit", 0),
        Ok,
    )
}
