//! How far a log has reached. The log cannot tell that itself: a lost end reads as zeros, like space
//! that was never written.
//!
//! ```text
//! copy k (0..2) at k x 512:
//!   0 check: XXH3 of bytes 8..48 u64 |  8 "TNREND01"  8 bytes | 16 incarnation          u64
//!  24 segment                    u64 | 32 offset          u64 | 40 slot of the snapshot u64
//! ```
//! A copy names only what was durable before it was written. So it need not be synced, and an old
//! one is still true. The copies are written in turn, since the disk may read one while it changes.

use super::ATOM_BYTES;
use super::shared_fields::put_checksum;
use super::slices::clamped_slice;
use crate::base::hash::hash64;
use crate::base::ids::{Incarnation, SegmentNo, Slot};
use alloc::vec::Vec;
use bytes::{Buf, BufMut};

/// The length of the whole file.
pub const FILE_BYTES: usize = 2 * ATOM_BYTES;
const COPY_BYTES: usize = 48;
const MAGIC: [u8; 8] = *b"TNREND01";

/// The place behind a group of the log. A later place is greater.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct LogEnd {
    /// The segment of the group.
    pub segment: SegmentNo,
    /// The first byte behind the group.
    pub offset: u64,
}

impl core::fmt::Display for LogEnd {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "segment {}, byte {}", self.segment, self.offset)
    }
}

/// What was durable in a data directory at some time. A start must find at least this.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct EndMarker {
    /// The data directory.
    pub incarnation: Incarnation,
    /// The end of its log.
    pub end: LogEnd,
    /// The slot of its newest snapshot. Zero if there was none.
    pub snapshot: Slot,
}

impl EndMarker {
    /// One copy, which fills half of the file.
    pub fn encode(&self) -> Vec<u8> {
        let mut to = Vec::with_capacity(ATOM_BYTES);
        to.put_u64_le(0);
        to.put_slice(&MAGIC);
        to.put_u64_le(self.incarnation.get());
        to.put_u64_le(self.end.segment.get());
        to.put_u64_le(self.end.offset);
        to.put_u64_le(self.snapshot.get());
        put_checksum(&mut to);
        to.resize(ATOM_BYTES, 0);
        to
    }

    /// The later one of the whole copies in `file`. `None` if there is none, or if the file has
    /// another length.
    pub fn decode(file: &[u8]) -> Option<Self> {
        let copies = file.chunks(ATOM_BYTES).filter(|_| file.len() == FILE_BYTES);
        let whole = copies.filter_map(Self::decode_copy);
        whole.max_by_key(|copy| (copy.end, copy.snapshot))
    }

    fn decode_copy(copy: &[u8]) -> Option<Self> {
        let (check, checked) = clamped_slice(copy, 0, COPY_BYTES).split_first_chunk()?;
        let mut from = checked.strip_prefix(&MAGIC)?;
        (u64::from_le_bytes(*check) == hash64(checked)).then(|| Self {
            incarnation: Incarnation::new(from.get_u64_le()),
            end: LogEnd {
                segment: SegmentNo::new(from.get_u64_le()),
                offset: from.get_u64_le(),
            },
            snapshot: Slot::new(from.get_u64_le()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::{ATOM_BYTES, COPY_BYTES, EndMarker, LogEnd};
    use crate::base::ids::{Incarnation, SegmentNo, Slot};

    fn end_marker(segment: u64, offset: u64) -> EndMarker {
        let segment = SegmentNo::new(segment);
        EndMarker {
            incarnation: Incarnation::new(7),
            end: LogEnd { segment, offset },
            snapshot: Slot::new(9),
        }
    }

    #[test]
    fn the_bytes_are_frozen() {
        let bytes = end_marker(2, 4096).encode();
        let fields = [7_u64, 2, 4096, 9].map(u64::to_le_bytes).concat();
        assert_eq!(bytes[8..COPY_BYTES], [b"TNREND01", &fields[..]].concat());
        assert_eq!(bytes[..8], 0xbe78_0ae0_3579_94f2_u64.to_le_bytes());
    }

    #[test]
    fn the_later_whole_copy_counts() {
        let (earlier, later) = (end_marker(1, 8192), end_marker(2, 4096));
        for (copies, at) in [([earlier, later], ATOM_BYTES), ([later, earlier], 0)] {
            let file = copies.map(|copy| copy.encode()).concat();
            assert_eq!(EndMarker::decode(&file), Some(later));
            assert_eq!(EndMarker::decode(&file[..ATOM_BYTES]), None);
            for byte in 0..COPY_BYTES {
                let mut file = file.clone();
                file[at + byte] ^= 1;
                assert_eq!(EndMarker::decode(&file), Some(earlier));
                file[ATOM_BYTES - at + byte] ^= 1;
                assert_eq!(EndMarker::decode(&file), None);
            }
        }
    }
}
