//! Reads the end of a grant or a wait from its record.

use tenure_core::protocol::command::Cause;
use tenure_core::protocol::history_record::HistoryRecord;
use tenure_core::query::ClaimEnd;

/// `None` if the record ends neither.
pub(super) fn claim_end(record: &HistoryRecord<'_>) -> Option<ClaimEnd> {
    let event = record.lock_event()?;
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    let has_cause = !record.by.is_empty() || !record.reason.is_empty();
    Some(ClaimEnd {
        time: record.time,
        event: event.kind,
        outcome: event.outcome()?,
        cause: has_cause.then(|| Cause {
            by: text(record.by),
            reason: text(record.reason),
        }),
    })
}
