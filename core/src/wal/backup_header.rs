//! The format of a backup: this header, then the file of a snapshot. It is frozen by golden bytes.
//!
//! ```text
//! header   0 "TNRBACK" and a zero  8 bytes |  8 version u32 | 12 crc of bytes 16..72  u32
//!         16 cluster 16 bytes | 32 slot u64 | 40 hash u64 | 48 milliseconds since 1970 u64
//!         56 token key u64 | 64 undecided entries u64
//! ```
//! All numbers are little-endian.

use crate::base::hash::hash64;
use crate::base::ids::{ClusterId, Slot, SnapshotId};
use alloc::vec::Vec;
use bytes::{Buf, BufMut};
use core::num::NonZeroU64;
use core::time::Duration;

/// The length of the header.
pub const HEADER_BYTES: usize = 72;

const MAGIC: [u8; 8] = *b"TNRBACK\0";
const VERSION: u32 = 1;

/// What a backup says about its snapshot.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct BackupHeader {
    /// The cluster that had the state.
    pub cluster: ClusterId,
    /// The snapshot.
    pub id: SnapshotId,
    /// When the backup was made, since 1970. It is stored in whole milliseconds.
    pub created_at: Duration,
    /// The cluster's token key, if it was known.
    pub token_key: Option<TokenKeyFingerprint>,
    /// How many of the last entries their server had accepted without knowing that they were decided.
    pub undecided: u64,
}

/// Recognizes a token key, and reveals nothing of it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct TokenKeyFingerprint(NonZeroU64);

impl TokenKeyFingerprint {
    /// The mark of the token key with this public ID.
    pub fn from_key_id(key_id: &str) -> Self {
        Self(NonZeroU64::new(hash64(key_id.as_bytes())).unwrap_or(NonZeroU64::MIN))
    }
}

/// Why bytes are not the header of a backup.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum HeaderError {
    /// The file is something else.
    #[error("it is not a backup that `tenure snapshot save` made")]
    NotABackup,
    /// A later version of Tenure wrote the file.
    #[error("backup version {0}; this program supports 1")]
    Version(u32),
    /// The header is cut off, or its checksum is wrong.
    #[error("its header is damaged")]
    Damaged,
}

impl BackupHeader {
    /// The first bytes of the backup.
    pub fn encode(&self) -> Vec<u8> {
        let mut body = Vec::with_capacity(HEADER_BYTES);
        body.put_slice(&self.cluster.0);
        body.put_u64_le(self.id.slot.get());
        body.put_u64_le(self.id.hash);
        body.put_u64_le(u64::try_from(self.created_at.as_millis()).unwrap_or(u64::MAX));
        body.put_u64_le(self.token_key.map_or(0, |mark| mark.0.get()));
        body.put_u64_le(self.undecided);
        let crc = crc32fast::hash(&body);
        [
            &MAGIC[..],
            &VERSION.to_le_bytes(),
            &crc.to_le_bytes(),
            &body,
        ]
        .concat()
    }

    /// Reads the header from the first bytes of a file.
    pub fn decode(bytes: &[u8]) -> Result<Self, HeaderError> {
        if !bytes.starts_with(&MAGIC) {
            return Err(HeaderError::NotABackup);
        }
        let rest = bytes.get(MAGIC.len()..HEADER_BYTES);
        let mut from = rest.ok_or(HeaderError::Damaged)?;
        let version = from.get_u32_le();
        let crc = from.get_u32_le();
        if version != VERSION {
            return Err(HeaderError::Version(version));
        }
        if crc != crc32fast::hash(from) {
            return Err(HeaderError::Damaged);
        }
        let mut cluster = ClusterId::default();
        from.copy_to_slice(&mut cluster.0);
        Ok(Self {
            cluster,
            id: SnapshotId {
                slot: Slot::new(from.get_u64_le()),
                hash: from.get_u64_le(),
            },
            created_at: Duration::from_millis(from.get_u64_le()),
            token_key: NonZeroU64::new(from.get_u64_le()).map(TokenKeyFingerprint),
            undecided: from.get_u64_le(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::token::from_hex;

    const GOLDEN: &str = "544e524241434b00010000006a370fabc1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1\
        671200000000000088776655443322117b505c18a301000009000000000000000200000000000000";

    fn header() -> BackupHeader {
        BackupHeader {
            cluster: ClusterId([0xc1; 16]),
            id: SnapshotId {
                slot: Slot::new(4711),
                hash: 0x1122_3344_5566_7788,
            },
            created_at: Duration::from_millis(1_800_000_000_123),
            token_key: NonZeroU64::new(9).map(TokenKeyFingerprint),
            undecided: 2,
        }
    }

    #[test]
    fn the_header_has_its_golden_bytes() {
        let golden = from_hex::<HEADER_BYTES>(GOLDEN).unwrap();
        assert_eq!(header().encode(), golden);
        assert_eq!(BackupHeader::decode(&golden), Ok(header()));
    }

    #[test]
    fn every_changed_bit_and_every_cut_is_found() {
        let bytes = header().encode();
        for bit in 0..8 * HEADER_BYTES {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(BackupHeader::decode(&changed).is_err(), "{bit}");
            assert!(BackupHeader::decode(&bytes[..bit / 8]).is_err(), "{bit}");
        }
    }
}
