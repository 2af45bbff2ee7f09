//! Copies a part of the history for a server that lacks it.

use crate::format::frame::{decode_frame, encode_frame};
use crate::format::summary::Summary;
use crate::view::{BlockVisitor, ScanPlan, ZoneView};
use serde::{Deserialize, Serialize};
use std::ops::ControlFlow;
use tenure_core::protocol::history_record::{LogSpan, RecordReader};

/// An extract ends with the block that brings its records to this size.
const EXTRACT_BYTES: usize = if cfg!(test) { 100 << 10 } else { 512 << 10 };

/// All records of one zone in some consecutive entries.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct Extract {
    span: LogSpan,
    records: Vec<u8>,
}

impl Extract {
    /// The bytes for another server.
    pub fn encode(&self) -> Vec<u8> {
        encode_frame(self)
    }

    /// Decodes the result of [`Self::encode`]. `None` unless it has whole records of its entries,
    /// in order.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let extract: Self = decode_frame(bytes)?;
        let mut reader = extract.records();
        let slots = Vec::from_iter(reader.by_ref().map(|record| record.slot));
        let is_valid = reader.rest().is_empty()
            && !extract.span.is_empty()
            && slots.is_sorted()
            && slots.iter().all(|slot| extract.span.contains(*slot));
        is_valid.then_some(extract)
    }

    /// The entries whose records it has.
    pub const fn span(&self) -> LogSpan {
        self.span
    }

    pub(crate) fn records(&self) -> RecordReader<'_> {
        RecordReader::new(&self.records)
    }
}

impl ZoneView {
    /// The first part of `wanted` that this server has. `None` if it has none, or finds damage in it.
    pub fn extract(&mut self, wanted: LogSpan) -> Option<Extract> {
        let mut extract = Extract {
            span: self.first_complete_span(wanted)?,
            records: Vec::new(),
        };
        self.scan(ScanPlan::default(), &mut extract);
        self.damaged_segments().is_empty().then_some(extract)
    }
}

impl BlockVisitor for Extract {
    fn wants(&self, summary: &Summary) -> bool {
        summary.slots.max > self.span.after.slot && summary.slots.min <= self.span.through.slot
    }

    fn visit(&mut self, summary: &Summary, records: Option<RecordReader<'_>>) -> ControlFlow<()> {
        for record in records.into_iter().flatten() {
            if self.span.contains(record.slot) {
                record.append_to(&mut self.records);
            }
        }
        if self.records.len() < EXTRACT_BYTES || summary.slots.max >= self.span.through.slot {
            return ControlFlow::Continue(());
        }
        self.span.through = summary.span().through;
        ControlFlow::Break(())
    }
}
