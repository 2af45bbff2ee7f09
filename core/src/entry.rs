//! The format of a log entry, the same on the wire, in the write-ahead log and in catch-up. An
//! entry is encoded once, written as it is, and decoded without a copy.
//!
//! ```text
//!  0        1        2        3        4                 8                               16
//! | version| kind   | reserved = 0    | count      (u32)| stamp, nanoseconds       (u64) | commands
//! ```
//! Each command is a little-endian `u32` length followed by that many bytes, which only `machine`
//! decodes. Two kinds of entries are an exception. The first command of a
//! [`EntryKind::LeaderStart`] is the ballot (epoch, round, server: `u64` each), and that of a
//! [`EntryKind::Stop`] is the next membership. `entry/tests.rs` holds golden bytes.

use crate::base::hash::hash64;
use crate::base::ids::{Ballot, Epoch, NodeId, Round, Slot};
use crate::base::limits::{COMMAND_BYTES_MAX, ENTRY_BYTES_MAX, ENTRY_COMMANDS_MAX};
use crate::base::time::ClusterTime;
use crate::config::Membership;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

/// The length of the header.
pub const HEADER_BYTES: usize = 16;
const VERSION: u8 = 1;
/// The code of a `LeaderStart` entry.
const LEADER_START: u8 = 1;
/// The code of a stop-sign.
const STOP: u8 = 3;

/// The kinds of log entries.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum EntryKind {
    /// Fills a slot and changes nothing.
    Noop,
    /// The first entry that a leader makes itself. It names the leader's ballot, because a later
    /// leader may propose the entry again under its own.
    LeaderStart,
    /// Commands for the machine.
    Batch,
    /// The stop-sign: the last entry of an epoch. Its only command names the voters of the next
    /// epoch ([`Membership`]). Everything above it in its epoch is void.
    Stop,
}

/// Why bytes are not a valid entry.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum EntryError {
    /// The entry ends within its header or within a command.
    #[error("the entry ends at byte {len}, within a value")]
    Truncated {
        /// The number of bytes.
        len: usize,
    },
    /// A later version of Tenure wrote the entry.
    #[error("entry version {found}; this server supports 1")]
    Version {
        /// The version that the entry names.
        found: u8,
    },
    /// The entry is of an unknown kind.
    #[error("entry kind {found} does not exist")]
    Kind {
        /// The code of the unknown kind.
        found: u8,
    },
    /// The entry exceeds a limit.
    #[error("an entry of {len} bytes with {count} commands is over the limit")]
    TooLarge {
        /// The number of bytes.
        len: usize,
        /// The number of commands that the header states.
        count: usize,
    },
    /// A stop-sign does not name the next voters.
    #[error("a stop-sign has {count} commands, and the first names no voters")]
    StopSign {
        /// The number of commands.
        count: usize,
    },
    /// A `LeaderStart` entry does not name its ballot.
    #[error("a leader's start has {count} commands, and the first is no ballot")]
    Start {
        /// The number of commands.
        count: usize,
    },
    /// Bytes follow the last command, or reserved bytes are not zero.
    #[error("the entry is not canonical at byte {offset}")]
    NotCanonical {
        /// The offset of the problem.
        offset: usize,
    },
}

// The order of the fields is their order on the wire.
/// The beginning of a leadership. Everything that was chosen earlier under a lower ballot is below
/// its slot, because the leader's quorum would have reported it otherwise.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Ord, PartialOrd, Serialize, Deserialize)]
pub struct LeadershipStart {
    /// The leader's ballot. Zero if no leader is known.
    pub ballot: Ballot,
    /// The slot of the leader's first own entry.
    pub slot: Slot,
}

/// The length of the ballot in a `LeaderStart` entry.
const BALLOT_BYTES: usize = 24;

/// A log entry. Clones share the bytes.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Entry {
    bytes: Bytes,
    kind: EntryKind,
    stamp: ClusterTime,
    hash: u64,
}

impl Entry {
    /// Creates an entry with these commands. Panics if they exceed a limit, which [`EntryBuilder`]
    /// checks.
    pub fn new(kind: EntryKind, stamp: ClusterTime, commands: &[Bytes]) -> Self {
        let mut builder = EntryBuilder::default();
        for command in commands {
            let fits = builder.push(command);
            assert!(fits, "the caller keeps the limits of an entry");
        }
        builder.finish(kind, stamp)
    }

    /// The first own entry of the leader of `ballot`. Only the machine understands `note`.
    pub fn leader_start(ballot: Ballot, stamp: ClusterTime, note: &Bytes) -> Self {
        let mut by = BytesMut::with_capacity(BALLOT_BYTES);
        by.put_u64_le(ballot.epoch.get());
        by.put_u64_le(ballot.round.get());
        by.put_u64_le(ballot.node.get());
        let commands = [by.freeze(), note.clone()];
        Self::new(EntryKind::LeaderStart, stamp, &commands)
    }

    /// Decodes an entry, and checks all of it.
    pub fn parse(bytes: Bytes) -> Result<Self, EntryError> {
        let len = bytes.len();
        let mut head = bytes
            .get(..HEADER_BYTES)
            .ok_or(EntryError::Truncated { len })?;
        let version = head.get_u8();
        let kind_byte = head.get_u8();
        let reserved = head.get_u16_le();
        let count = head.get_u32_le();
        let stamp = ClusterTime::from_nanos(head.get_u64_le());
        if version != VERSION {
            return Err(EntryError::Version { found: version });
        }
        let kind = match kind_byte {
            0 => EntryKind::Noop,
            LEADER_START => EntryKind::LeaderStart,
            2 => EntryKind::Batch,
            STOP => EntryKind::Stop,
            found => return Err(EntryError::Kind { found }),
        };
        if reserved != 0 {
            return Err(EntryError::NotCanonical { offset: 2 });
        }
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        if len > ENTRY_BYTES_MAX || count > ENTRY_COMMANDS_MAX {
            return Err(EntryError::TooLarge { len, count });
        }
        let hash = hash64(&bytes);
        let entry = Self {
            bytes,
            kind,
            stamp,
            hash,
        };
        let mut commands = entry.commands();
        let found = commands.by_ref().count();
        if found < count {
            return Err(EntryError::Truncated { len });
        }
        if found > count || !commands.rest.is_empty() {
            return Err(EntryError::NotCanonical {
                offset: len - commands.rest.len(),
            });
        }
        if kind == EntryKind::Stop && (count != 1 || entry.next_membership().is_none()) {
            return Err(EntryError::StopSign { count });
        }
        if kind == EntryKind::LeaderStart && entry.leader_start_at(Slot::new(0)).is_none() {
            return Err(EntryError::Start { count });
        }
        Ok(entry)
    }

    /// The kind of the entry.
    pub const fn kind(&self) -> EntryKind {
        self.kind
    }

    /// The leader's agreed time when it proposed the entry.
    pub const fn stamp(&self) -> ClusterTime {
        self.stamp
    }

    /// The hash of the entry's bytes. Two entries with different hashes for one slot and ballot are
    /// a bug.
    pub const fn hash(&self) -> u64 {
        self.hash
    }

    /// The encoded entry, as it is written and sent.
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The voters of the next epoch, if the entry is a stop-sign.
    pub fn next_membership(&self) -> Option<Membership> {
        let is_stop = self.kind == EntryKind::Stop;
        let command = self.commands().next().filter(|_| is_stop)?;
        Membership::parse(command).ok()
    }

    /// The leadership that begins with this entry at `slot`, if it is a `LeaderStart`.
    pub fn leader_start_at(&self, slot: Slot) -> Option<LeadershipStart> {
        peek_leader_start(&self.bytes, slot)
    }

    /// The commands of the entry, in order.
    pub fn commands(&self) -> Commands<'_> {
        Commands::new(&self.bytes)
    }
}

/// The leadership that begins with the encoded entry `bytes` at `slot`, if it is a `LeaderStart`.
/// Reads only a few bytes of the entry.
pub fn peek_leader_start(bytes: &[u8], slot: Slot) -> Option<LeadershipStart> {
    let is_start = bytes.get(1) == Some(&LEADER_START);
    let command = Commands::new(bytes).next().filter(|_| is_start)?;
    let mut command = (command.len() == BALLOT_BYTES).then_some(command)?;
    let ballot = Ballot {
        epoch: Epoch::try_from(command.get_u64_le()).ok()?,
        round: Round::try_from(command.get_u64_le()).ok()?,
        node: NodeId::new(command.get_u64_le()),
    };
    Some(LeadershipStart { ballot, slot })
}

/// Whether the encoded entry `bytes` is a stop-sign. Reads only one byte of the entry.
pub(crate) fn is_stop_sign(bytes: &[u8]) -> bool {
    bytes.get(1) == Some(&STOP)
}

/// Iterates over the commands of an entry.
#[derive(Clone, Debug)]
pub struct Commands<'a> {
    rest: &'a [u8],
}

impl<'a> Commands<'a> {
    fn new(entry: &'a [u8]) -> Self {
        Self {
            rest: entry.get(HEADER_BYTES..).unwrap_or_default(),
        }
    }
}

impl<'a> Iterator for Commands<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let (head, rest) = self.rest.split_at_checked(4)?;
        let len = u32::from_le_bytes(head.try_into().ok()?);
        let len = usize::try_from(len).ok()?;
        if len > COMMAND_BYTES_MAX {
            return None;
        }
        let (command, rest) = rest.split_at_checked(len)?;
        self.rest = rest;
        Some(command)
    }
}

/// Collects commands until an entry is full.
#[derive(Debug)]
pub struct EntryBuilder {
    bytes: BytesMut,
    count: u32,
}

impl Default for EntryBuilder {
    fn default() -> Self {
        Self {
            bytes: BytesMut::zeroed(HEADER_BYTES),
            count: 0,
        }
    }
}

impl EntryBuilder {
    /// Adds `command`. Returns false, and adds nothing, if it does not fit.
    #[must_use]
    pub fn push(&mut self, command: &[u8]) -> bool {
        let available = ENTRY_BYTES_MAX - self.bytes.len();
        let Ok(len) = u32::try_from(command.len()) else {
            return false;
        };
        if command.len() > COMMAND_BYTES_MAX
            || command.len() + 4 > available
            || self.len() >= ENTRY_COMMANDS_MAX
        {
            return false;
        }
        self.bytes.put_u32_le(len);
        self.bytes.put_slice(command);
        self.count += 1;
        true
    }

    /// The number of commands.
    pub fn len(&self) -> usize {
        usize::try_from(self.count).unwrap_or(usize::MAX)
    }

    /// Whether there are no commands.
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Encodes the entry.
    pub fn finish(mut self, kind: EntryKind, stamp: ClusterTime) -> Entry {
        let kind_byte = match kind {
            EntryKind::Noop => 0,
            EntryKind::LeaderStart => LEADER_START,
            EntryKind::Batch => 2,
            EntryKind::Stop => STOP,
        };
        let mut head = self.bytes.get_mut(..HEADER_BYTES).unwrap_or_default();
        assert!(
            head.len() == HEADER_BYTES,
            "the builder began with a header"
        );
        head.put_u8(VERSION);
        head.put_u8(kind_byte);
        head.put_u16_le(0);
        head.put_u32_le(self.count);
        head.put_u64_le(stamp.as_nanos());
        let bytes = self.bytes.freeze();
        let hash = hash64(&bytes);
        Entry {
            bytes,
            kind,
            stamp,
            hash,
        }
    }
}

#[cfg(test)]
mod tests;
