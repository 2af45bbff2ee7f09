//! The origins of taints and the counts of refusals, as bytes. They exist from the fifth level on.

use super::lock_records::{read_lock_key, read_tags};
use super::primitives::{ReadResult, StateReader, StateWriter};
use super::versions::VERSION_WITH_COUNTS;
use crate::base::limits::{HOLDER_BYTES_MAX, PRINCIPAL_BYTES_MAX, REASON_BYTES_MAX};
use crate::base::time::TimeOfDay;
use crate::machine::len_to_u64;
use crate::machine::view::history::refusal_counts::{REFUSAL_ROWS_MAX, RefusalRow};
use crate::machine::view::history::taint_origins::{TAINT_ORIGINS_MAX, TaintOrigin};
use crate::protocol::closure::{RecordedRefusals, RefusalKind};
use alloc::boxed::Box;
use alloc::vec::Vec;

const REFUSAL_KINDS: [RefusalKind; 3] = [
    RefusalKind::Tainted,
    RefusalKind::Limited,
    RefusalKind::FenceBehind,
];

const fn refusal_number(kind: RefusalKind) -> u8 {
    match kind {
        RefusalKind::Tainted => 1,
        RefusalKind::Limited => 2,
        RefusalKind::FenceBehind => 3,
    }
}

pub(super) fn write_taint_origins(to: &mut StateWriter<'_>, origins: &[TaintOrigin]) {
    to.list_len(origins.len());
    for origin in origins {
        to.string(&origin.taints);
        to.short_string(&origin.user);
        to.stamp(origin.since);
    }
}

pub(super) fn read_taint_origins(from: &mut StateReader<'_>) -> ReadResult<Box<[TaintOrigin]>> {
    let count = from.list_len(len_to_u64(TAINT_ORIGINS_MAX), "as many as are remembered")?;
    let read_origin = |_| {
        Ok(TaintOrigin {
            taints: read_tags(from)?.into(),
            user: from.short_string(PRINCIPAL_BYTES_MAX)?.into(),
            since: from.stamp()?,
        })
    };
    (0..count).map(read_origin).collect()
}

pub(super) fn write_refusal_rows(to: &mut StateWriter<'_>, rows: &[RefusalRow]) {
    to.list_len(rows.len());
    for row in rows {
        to.u8(refusal_number(row.counts.kind));
        to.u64(row.counts.count);
        to.u64(row.counts.first.as_millis());
        to.u64(row.counts.last.as_millis());
        let texts = [&row.lock, &row.user, &row.holder, &row.reason];
        texts.iter().for_each(|text| to.string(text));
    }
}

pub(super) fn read_refusal_rows(from: &mut StateReader<'_>) -> ReadResult<Vec<RefusalRow>> {
    if from.version < VERSION_WITH_COUNTS {
        return Ok(Vec::new());
    }
    let count = from.list_len(
        len_to_u64(REFUSAL_ROWS_MAX + 1),
        "as many as are remembered",
    )?;
    let read_row = |_| {
        Ok(RefusalRow {
            counts: RecordedRefusals {
                kind: from.enum_variant(&REFUSAL_KINDS, refusal_number, "a refusal, 1 to 3")?,
                count: from.counter()?,
                first: TimeOfDay::from_millis(from.u64()?),
                last: TimeOfDay::from_millis(from.u64()?),
            },
            lock: match from.skip_empty_string() {
                true => Box::default(),
                false => read_lock_key(from)?.into(),
            },
            user: from.string(PRINCIPAL_BYTES_MAX)?.into(),
            holder: from.string(HOLDER_BYTES_MAX)?.into(),
            reason: from.string(REASON_BYTES_MAX)?.into(),
        })
    };
    (0..count).map(read_row).collect()
}
