//! The server's identity and its promise, in four copies of which two must agree.
//!
//! ```text
//! copy k (0..4) at k x 64 KiB, 4096 bytes:
//!   0 check: XXH3 of bytes 8..4096 u64 |  8 "TNRSUPER"                      8 bytes
//!  16 copy number              u64 | 24 version u32 | 28 bytes of config        u32
//!  32 sequence                 u64 | 40 parent: hash of the one before          u64
//!  48 cluster             16 bytes | 64 node    u64 | 72 incarnation            u64
//!  80 boot                     u64 | 88 promised: epoch, round, node        3 x u64
//! 112 first segment of the log u64 | 120 slot of the snapshot that stands for what was before u64
//! 128 config | then u16 and so many bytes: the membership of the epoch, if it is not the first
//!     | in version 2: level u16
//! ```
//! A superblock has version 1 until it stores a level, so that older programs open it as long as they
//! may. They refuse version 2.
//!
//! The hash that names a version covers bytes 24..4096, so it is the same in every copy.
//!
//! A change writes the copies one at a time, each synced before the next, and is done when all four
//! are. So a crash leaves at least two copies of the old version or of the new one. Opening takes
//! the highest sequence that two copies agree on, which may not be the newest. It writes that
//! version to all copies before the server sends anything: after a 2:2 split the server would fall
//! back to the old version if one copy rots (rule 4).

use super::LogIdentity;
use super::shared_fields::{get_ballot, get_identity, put_ballot, put_checksum, put_identity};
use super::slices::{clamped_slice, to_u32, to_u64, to_usize};
use crate::base::feature_level::Level;
use crate::base::hash::hash64;
use crate::base::ids::{Ballot, Boot, SegmentNo, Slot};
use crate::config::Membership;
use alloc::vec::Vec;
use bytes::{Buf, BufMut, Bytes};
use core::time::Duration;

/// The number of copies.
pub const COPIES: usize = 4;
/// The length of one copy.
pub const COPY_BYTES: usize = 4096;
/// The distance between the starts of two copies.
pub const COPY_STRIDE: u64 = 64 << 10;
/// The length of the whole file.
pub const FILE_BYTES: u64 = COPY_STRIDE * 4;
/// The space for the configuration.
pub const CONFIG_BYTES_MAX: usize = COPY_BYTES - HEAD_BYTES - MEMBERSHIP_BYTES;
/// The space for the membership, with its length before it and the level after it.
const MEMBERSHIP_BYTES: usize = 128;

const HEAD_BYTES: usize = 128;
const NAMED_FROM: usize = 24;
const QUORUM: usize = 2;
const MAGIC: [u8; 8] = *b"TNRSUPER";
/// Counters must be below this. A promise may be one above what a peer reported, which is below
/// half of it.
const COUNTED_BELOW: u64 = 2 * crate::base::ids::COUNTED_BELOW;
const VERSION: u32 = 2;
const VERSION_WITHOUT_LEVEL: u32 = 1;

/// The content of the superblock.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Superblock {
    /// The number of this version. Each change adds one.
    pub sequence: u64,
    /// The hash of the previous version. Zero for the first.
    pub parent: u64,
    /// The server and the data directory that it belongs to.
    pub identity: LogIdentity,
    /// The number of the server's current start.
    pub boot: Boot,
    /// The highest ballot that the server promised.
    pub promised: Ballot,
    /// The first segment that the log still has.
    pub first_segment: SegmentNo,
    /// The slot of the snapshot that replaces the removed part of the log (rule 5). It was durable
    /// when the log was truncated, and it or a later one must exist. Zero if nothing was removed.
    pub snapshot: Slot,
    /// The founding configuration, opaque here. At most [`CONFIG_BYTES_MAX`] bytes.
    pub config: Bytes,
    /// The voters in the epoch of the promise. Everything up to the epoch's base is durable here
    /// and decided (rule 29). `None` in the first epoch, whose voters are in the founding
    /// configuration.
    pub membership: Option<Membership>,
    /// The level that a program must know to use this data directory, or to be a peer of its server.
    /// It is [`Level::FIRST`] until a level is stored.
    pub level: Level,
}

/// Why a superblock cannot be used. The server must not start, because it does not know what it
/// promised.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum SuperblockError {
    /// No two copies agree.
    #[error("{readable} of 4 copies of the superblock are readable, and no two of them agree")]
    QuorumLost {
        /// The number of undamaged copies.
        readable: usize,
    },
    /// Two versions have the same sequence number.
    #[error("two different superblocks have the number {sequence}")]
    Fork {
        /// The sequence number with two versions.
        sequence: u64,
    },
    /// A copy is two or more versions ahead of the one that two copies agree on, so a completed
    /// change was lost.
    #[error("a copy of the superblock has number {found}, and two copies agree only on {agreed}")]
    Skipped {
        /// The sequence number that two copies agree on.
        agreed: u64,
        /// The sequence number of the copy that is ahead.
        found: u64,
    },
    /// A version does not follow the one before it.
    #[error("superblock {sequence} contradicts the previous one")]
    ParentUnknown {
        /// The sequence number of that version.
        sequence: u64,
    },
    /// The voters cannot be decoded.
    #[error("the superblock's membership cannot be read")]
    Membership,
    /// A later version of Tenure wrote the superblock.
    #[error(
        "superblock version {found}; this server supports 1 and 2: install a newer version of Tenure"
    )]
    Version {
        /// The version that the superblock names.
        found: u32,
    },
    /// The cluster was upgraded to a later version of Tenure.
    #[error(
        "the data needs level {found}, and this program knows level {} at most: install a newer version of Tenure",
        Level::LATEST.get()
    )]
    Level {
        /// The level that the superblock names.
        found: u16,
    },
}

/// Bytes to write to the superblock's file, and to sync before the next write.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct CopyWrite {
    /// The offset in the file.
    pub offset: u64,
    /// The bytes to write.
    pub bytes: Bytes,
}

/// A superblock that is durable in all four copies. It can only change into a [`PendingSuperblock`],
/// so at most one change is in progress (rule 4).
#[derive(Debug)]
pub struct DurableSuperblock {
    current: Superblock,
}

/// A change of the superblock that is not durable.
#[derive(Debug)]
#[must_use = "the superblock is what it was until all copies are written and synced"]
pub struct PendingSuperblock {
    next: Superblock,
    writes: Vec<CopyWrite>,
}

impl PendingSuperblock {
    /// The writes to do in order, each synced before the next.
    pub fn writes(&self) -> &[CopyWrite] {
        &self.writes
    }

    /// The content of the superblock after the change.
    pub const fn superblock(&self) -> &Superblock {
        &self.next
    }

    /// Confirms that all writes were done and synced.
    pub fn confirm_durable(self) -> DurableSuperblock {
        DurableSuperblock { current: self.next }
    }

    /// The change to `next`, preceded by `writes`.
    fn with_prior_writes(mut writes: Vec<CopyWrite>, next: Superblock) -> Self {
        writes.extend((0..COPIES).map(|copy| next.write_for_copy(copy)));
        Self { next, writes }
    }
}

impl DurableSuperblock {
    /// The content of the superblock.
    pub const fn superblock(&self) -> &Superblock {
        &self.current
    }

    /// Promises `ballot`. A `membership` begins its epoch, so every slot up to the epoch's base, or
    /// a snapshot that covers it, must be durable here (rule 29).
    pub fn begin_promise(
        self,
        ballot: Ballot,
        membership: Option<Membership>,
    ) -> PendingSuperblock {
        assert!(ballot >= self.current.promised, "a promise never goes back");
        if let Some(next) = &membership {
            assert!(
                ballot == Ballot::epoch_floor(next.epoch()) && ballot > self.current.promised,
                "an epoch begins below all of its ballots, and above those of before"
            );
        }
        let next = Superblock {
            promised: ballot,
            membership: membership.or_else(|| self.current.membership.clone()),
            ..self.current.next_version()
        };
        PendingSuperblock::with_prior_writes(Vec::new(), next)
    }

    /// Stores `level`. Programs that do not know it refuse the superblock from then on.
    pub fn begin_storing_level(self, level: Level) -> PendingSuperblock {
        assert!(
            level.needs_storing() && level >= self.current.level,
            "a stored level never goes back"
        );
        let next = Superblock {
            level,
            ..self.current.next_version()
        };
        PendingSuperblock::with_prior_writes(Vec::new(), next)
    }

    /// Moves the beginning of the log to `first_segment`. The snapshot of slot `snapshot` must be
    /// durable here and cover every record that goes (rule 5). The segments may be removed only
    /// when this change is done.
    pub fn begin_log_truncation(
        self,
        first_segment: SegmentNo,
        snapshot: Slot,
    ) -> PendingSuperblock {
        assert!(
            first_segment >= self.current.first_segment && snapshot >= self.current.snapshot,
            "what was removed from the log does not come back"
        );
        let next = Superblock {
            first_segment,
            snapshot,
            ..self.current.next_version()
        };
        PendingSuperblock::with_prior_writes(Vec::new(), next)
    }
}

/// Like [`format_with_level`], without a stored level.
pub fn format(identity: LogIdentity, config: Bytes) -> PendingSuperblock {
    format_with_level(Level::FIRST, identity, config)
}

/// Creates the first superblock of a new data directory. Its file must hold [`FILE_BYTES`] zeros.
pub fn format_with_level(level: Level, identity: LogIdentity, config: Bytes) -> PendingSuperblock {
    assert!(
        level == Level::FIRST || level.needs_storing(),
        "a superblock has no level, or one that is stored"
    );
    let first = Superblock {
        sequence: 1,
        parent: 0,
        identity,
        boot: Boot::new(0),
        promised: Ballot::ZERO,
        first_segment: SegmentNo::new(1),
        snapshot: Slot::new(0),
        config,
        membership: None,
        level,
    };
    PendingSuperblock::with_prior_writes(Vec::new(), first)
}

/// Opens the superblock from its four copies and starts a new boot at this time of the wall clock
/// (see [`Boot::next_at`]). A copy that could not be read is an empty slice.
pub fn open(
    copies: [&[u8]; COPIES],
    since_1970: Duration,
) -> Result<PendingSuperblock, SuperblockError> {
    let mut read = Vec::with_capacity(COPIES);
    for (index, copy) in copies.into_iter().enumerate() {
        read.push(Superblock::decode(copy, index)?);
    }
    let whole: Vec<&Superblock> = read.iter().flatten().collect();
    let agreed = choose_agreed_version(&whole)?;
    // Copies that differ are repaired first, so that the agreed version never stands in fewer
    // copies than before.
    let strays = read.iter().enumerate();
    let strays = strays.filter(|(_, copy)| copy.as_ref() != Some(agreed));
    let repairs = strays
        .map(|(index, _)| agreed.write_for_copy(index))
        .collect();
    let next = Superblock {
        boot: agreed.boot.next_at(since_1970),
        ..agreed.next_version()
    };
    Ok(PendingSuperblock::with_prior_writes(repairs, next))
}

/// The version that the server continues from.
fn choose_agreed_version<'s>(whole: &[&'s Superblock]) -> Result<&'s Superblock, SuperblockError> {
    let agree = |one: &Superblock| whole.iter().filter(|other| **other == one).count();
    let quorums = whole.iter().filter(|one| agree(one) >= QUORUM);
    let agreed = quorums
        .max_by_key(|one| one.sequence)
        .ok_or(SuperblockError::QuorumLost {
            readable: whole.len(),
        })?;
    for other in whole {
        let sequence = other.sequence;
        if sequence == agreed.sequence && other != agreed {
            return Err(SuperblockError::Fork { sequence });
        }
        if sequence > agreed.sequence + 1 {
            return Err(SuperblockError::Skipped {
                agreed: agreed.sequence,
                found: sequence,
            });
        }
        let (older, newer) = if sequence < agreed.sequence {
            (other, agreed)
        } else {
            (agreed, other)
        };
        if newer.sequence == older.sequence + 1 && newer.parent != older.version_hash() {
            return Err(SuperblockError::ParentUnknown {
                sequence: newer.sequence,
            });
        }
    }
    Ok(agreed)
}

impl Superblock {
    fn next_version(&self) -> Self {
        Self {
            sequence: self.sequence + 1,
            parent: self.version_hash(),
            ..self.clone()
        }
    }

    /// The hash that names this version. It is the same in all copies.
    fn version_hash(&self) -> u64 {
        hash64(clamped_slice(&self.encode(0), NAMED_FROM, COPY_BYTES))
    }

    fn write_for_copy(&self, copy: usize) -> CopyWrite {
        CopyWrite {
            offset: to_u64(copy) * COPY_STRIDE,
            bytes: Bytes::from(self.encode(copy)),
        }
    }

    fn encode(&self, copy: usize) -> Vec<u8> {
        assert!(
            self.config.len() <= CONFIG_BYTES_MAX,
            "the configuration fits its room"
        );
        let mut to = Vec::with_capacity(COPY_BYTES);
        to.put_u64_le(0);
        to.put_slice(&MAGIC);
        to.put_u64_le(to_u64(copy));
        to.put_u32_le(match self.level.needs_storing() {
            true => VERSION,
            false => VERSION_WITHOUT_LEVEL,
        });
        to.put_u32_le(to_u32(self.config.len()));
        to.put_u64_le(self.sequence);
        to.put_u64_le(self.parent);
        put_identity(&mut to, &self.identity);
        to.put_u64_le(self.boot.get());
        put_ballot(&mut to, self.promised);
        to.put_u64_le(self.first_segment.get());
        to.put_u64_le(self.snapshot.get());
        assert!(to.len() == HEAD_BYTES, "a superblock's head has 128 bytes");
        to.put_slice(&self.config);
        let membership = self.membership.as_ref().map(Membership::encode);
        let membership = membership.unwrap_or_default();
        assert!(
            membership.len() + 2 * size_of::<u16>() <= MEMBERSHIP_BYTES,
            "the limit of members bounds a membership"
        );
        to.put_u16_le(u16::try_from(membership.len()).unwrap_or(u16::MAX));
        to.put_slice(&membership);
        if self.level.needs_storing() {
            to.put_u16_le(self.level.get());
        }
        to.resize(COPY_BYTES, 0);
        put_checksum(&mut to);
        to
    }

    /// Reads one copy. `None` if it is damaged, missing, or a copy with another number.
    fn decode(bytes: &[u8], copy: usize) -> Result<Option<Self>, SuperblockError> {
        let Some((mut head, rest)) = bytes
            .split_at_checked(HEAD_BYTES)
            .filter(|_| bytes.len() == COPY_BYTES)
        else {
            return Ok(None);
        };
        let whole = head.get_u64_le() == hash64(clamped_slice(bytes, 8, COPY_BYTES));
        let ours = head.starts_with(&MAGIC);
        head.advance(MAGIC.len());
        if !whole || !ours || head.get_u64_le() != to_u64(copy) {
            return Ok(None);
        }
        let version = head.get_u32_le();
        if !(VERSION_WITHOUT_LEVEL..=VERSION).contains(&version) {
            return Err(SuperblockError::Version { found: version });
        }
        let config_bytes = to_usize(head.get_u32_le());
        if config_bytes > CONFIG_BYTES_MAX {
            return Ok(None); // Tenure did not write this, and could not write it again
        }
        let (config, mut rest) = rest.split_at(config_bytes.min(rest.len()));
        let membership = decode_membership(&mut rest)?;
        let level = match version {
            VERSION => decode_feature_level(&mut rest)?,
            _ => Level::FIRST,
        };
        let read = Self {
            sequence: head.get_u64_le(),
            parent: head.get_u64_le(),
            identity: get_identity(&mut head),
            boot: Boot::new(head.get_u64_le()),
            promised: get_ballot(&mut head),
            first_segment: SegmentNo::new(head.get_u64_le()),
            snapshot: Slot::new(head.get_u64_le()),
            config: Bytes::copy_from_slice(config),
            membership,
            level,
        };
        Ok(Some(read).filter(Self::has_valid_counters))
    }

    /// Whether each counter has a next number. No server ever counts that far, so a copy with such
    /// a counter was not written by Tenure, whatever its checksum says.
    fn has_valid_counters(&self) -> bool {
        let counters = [
            self.sequence,
            self.boot.get(),
            self.promised.round.get(),
            self.first_segment.get(),
            self.snapshot.get(),
        ];
        counters.iter().all(|counter| *counter < COUNTED_BELOW)
    }
}

/// Decodes the voters. The checksum covers them, so an error means that another version wrote them.
fn decode_membership(rest: &mut &[u8]) -> Result<Option<Membership>, SuperblockError> {
    let len = rest.try_get_u16_le().map(usize::from).unwrap_or_default();
    if len == 0 {
        return Ok(None);
    }
    let bytes = rest.split_off(..len).ok_or(SuperblockError::Membership)?;
    let found = Membership::parse(bytes).map_err(|_| SuperblockError::Membership)?;
    Ok(Some(found))
}

fn decode_feature_level(rest: &mut &[u8]) -> Result<Level, SuperblockError> {
    let found = rest.try_get_u16_le().unwrap_or_default();
    let level = Level::new(found).filter(|level| level.needs_storing());
    level.ok_or(SuperblockError::Level { found })
}

#[cfg(test)]
mod tests;
