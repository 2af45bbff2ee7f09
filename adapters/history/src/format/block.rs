//! Compresses records into a block, and reads them again.

use super::frame::{decode_extended_frame, encode_frame};
use super::lock_filter::LockFilter;
use super::summary::{EndedWaits, Summary};
use serde::{Deserialize, Serialize};
use tenure_core::base::hash::hash64;
use tenure_core::protocol::history_record::RecordReader;

/// A block ends with the entry that brings its records to this size.
pub(crate) const BLOCK_BYTES: usize = 64 << 10;
/// Stands in the filter of a block that has closures or refusals, like the key of a lock.
pub(crate) const CLOSURE_MARK: &[u8] = &[0];
/// LZ4 never compresses by a higher factor.
const COMPRESSION_MAX: u64 = 255;

/// What stands before the compressed records.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BlockHead {
    pub(crate) summary: Summary,
    pub(crate) locks: LockFilter,
    pub(crate) body_len: u32,
    body_crc: u32,
    /// The waits that the records end, if any.
    #[serde(skip)]
    pub(crate) waits: Option<EndedWaits>,
}

/// Records that are not written yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct OpenBlock {
    summary: Option<Summary>,
    waits: Option<EndedWaits>,
    lock_hashes: Vec<u64>,
    records: Vec<u8>,
}

impl BlockHead {
    /// `None` if the frame is damaged.
    pub(crate) fn decode(frame: &[u8]) -> Option<Self> {
        let (head, waits) = decode_extended_frame::<Self, _>(frame)?;
        let waits = waits.unwrap_or(Some(EndedWaits::ANY));
        Some(Self { waits, ..head })
    }

    /// The records in the block's `body`. `None` if it is damaged.
    pub(crate) fn decompress(&self, body: &[u8]) -> Option<Vec<u8>> {
        let len = self.summary.record_bytes;
        if crc32fast::hash(body) != self.body_crc || len > body.len() as u64 * COMPRESSION_MAX {
            return None;
        }
        lz4_flex::block::decompress(body, usize::try_from(len).ok()?).ok()
    }
}

impl OpenBlock {
    /// `None` if it has no records.
    pub(crate) const fn summary(&self) -> Option<Summary> {
        self.summary
    }

    pub(crate) fn records(&self) -> &[u8] {
        &self.records
    }

    /// Takes records from `reader` until the block is full. Returns whether some are left.
    pub(crate) fn fill_from(&mut self, reader: &mut RecordReader<'_>) -> bool {
        loop {
            let mut ahead = reader.clone();
            let Some(record) = ahead.next() else {
                return false;
            };
            let is_new_entry = self
                .summary
                .is_some_and(|summary| summary.slots.max < record.slot);
            if is_new_entry && self.records.len() >= BLOCK_BYTES {
                return true;
            }
            let bytes = &reader.rest()[..reader.rest().len() - ahead.rest().len()];
            let own = Summary::of_record(&record, bytes.len());
            self.summary = Some(self.summary.map_or(own, |summary| summary.union(own)));
            if let Some(own) = EndedWaits::of_record(&record) {
                self.waits = Some(self.waits.map_or(own, |waits| waits.union(own)));
            }
            let is_marked = record.closure_or_refusal_start().is_some();
            self.lock_hashes
                .push(hash64(if is_marked { CLOSURE_MARK } else { record.lock }));
            self.records.extend_from_slice(bytes);
            *reader = ahead;
        }
    }

    /// The summary and the bytes of the block, if it has records.
    pub(crate) fn seal(self) -> Option<(Summary, Vec<u8>)> {
        let summary = self.summary?;
        let body = lz4_flex::block::compress(&self.records);
        let head = BlockHead {
            summary,
            locks: LockFilter::new(self.lock_hashes),
            body_len: u32::try_from(body.len()).expect("the work of an entry is bounded"),
            body_crc: crc32fast::hash(&body),
            waits: self.waits,
        };
        let mut bytes = encode_frame(&(&head, head.waits));
        bytes.extend(body);
        Some((summary, bytes))
    }
}
