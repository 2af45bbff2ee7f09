//! Identifiers. Each has its own type, so that two kinds are never mixed up.

use alloc::format;
use alloc::string::String;
use core::cmp::Ordering;
use core::fmt;
use core::time::Duration;
use serde::{Deserialize, Serialize};

macro_rules! ids {
    ($($(#[$doc:meta])* $name:ident($repr:ty),)*) => {$(
        #[derive(
            Clone, Copy, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize,
        )]
        $(#[$doc])*
        pub struct $name($repr);

        impl $name {
            /// Wraps a number.
            pub const fn new(raw: $repr) -> Self {
                Self(raw)
            }

            /// The number.
            pub const fn get(self) -> $repr {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    )*};
}

/// Every counter that is read from outside must be below this. So there is always a next number,
/// for longer than any cluster lives. A higher value means that its sender is broken.
pub const COUNTED_BELOW: u64 = 1 << 62;

/// A counter from outside is too high.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("nothing is counted to {0}")]
pub struct CounterOutOfRange(u64);

/// Defines identifiers that count up, and are below [`COUNTED_BELOW`] when they are read.
macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident,)*) => {$(
        ids! { $(#[$doc])* #[serde(try_from = "u64")] $name(u64), }

        impl TryFrom<u64> for $name {
            type Error = CounterOutOfRange;

            fn try_from(raw: u64) -> Result<Self, CounterOutOfRange> {
                let is_countable = raw < COUNTED_BELOW;
                is_countable.then_some(Self(raw)).ok_or(CounterOutOfRange(raw))
            }
        }

        impl $name {
            /// The next number. Panics at 2^64, which cannot happen since numbers from outside are
            /// below [`COUNTED_BELOW`].
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0 + 1)
            }

            /// The number before this one. Zero stays zero.
            #[must_use]
            pub const fn before(self) -> Self {
                Self(self.0.saturating_sub(1))
            }
        }
    )*};
}

ids! {
    /// A member of the cluster. A number is never reused, not even for a replacement.
    NodeId(u64),
    /// A replication group. The only one is group 0.
    GroupId(u32),
    /// A change of the shared configuration, named by the slot of its entry. Zero is the founding
    /// configuration.
    ChangeId(u64),
    /// A byte position in this server's own write-ahead log, counted from the first byte of its
    /// first segment.
    Lsn(u64),
    /// A data directory, named by a random number that is drawn when the directory is made.
    Incarnation(u64),
    /// A tenant. Every key, session and fence belongs to one. Zero is the zone `default`.
    ZoneId(u32),
    /// A group of servers that owns some zones. Zero is the home group. The number of a group that has
    /// started is never reused.
    ServerGroupId(u32),
    /// A waiting claim, named by the slot of the command that made it and the command's place in
    /// that slot. It is never reused, in any zone.
    TicketId(u64),
    /// An item of a work queue, named like a ticket by the command that pushed it.
    ItemId(u64),
    /// The version of the data on a lock. It grows with each write, also after all data was
    /// removed. Zero means that there is no data.
    Version(u64),
    /// A session, named by the slot of the command that opened it and the command's place in that
    /// slot.
    SessionId(u128),
    /// The name that a client gives to a request, so that a retry is recognized
    /// (`Idempotency-Key`).
    RequestId(u128),
    /// The seed of all randomness in the core.
    Seed(u64),
}

counters! {
    /// The number of a membership. Ballots of a later epoch are higher.
    Epoch,
    /// An attempt to lead, within an epoch.
    Round,
    /// A position in the replicated log, from 1. Zero is the position before the first entry.
    Slot,
    /// A record of this server's own write-ahead log, from 1, without gaps within one start.
    RecordNo,
    /// A file of the write-ahead log, from 1, without gaps.
    SegmentNo,
    /// A start of a server. The superblock remembers it, and each start has a higher number than
    /// the one before.
    Boot,
    /// The fencing number of a grant. It grows with every grant of a zone, and a store behind the
    /// lock refuses a smaller one than it has seen.
    Fence,
    /// The number of a request within its session, from 1.
    RequestSeq,
}

impl Boot {
    /// The first start of a data directory.
    pub const FIRST: Self = Self(1);
    /// The low bits of the number are the second of the start. The high bits count the starts.
    const SECOND_BITS: u32 = 32;
    const SECONDS: u64 = 1 << Self::SECOND_BITS;

    /// The number of the next start, at this time of the machine's wall clock. The time is zero if
    /// the clock is not set.
    ///
    /// Two starts may follow the same one if an older copy of a data directory is restored. They
    /// must not share a number, or clients of the new start would get the log's answers to clients
    /// of the lost one (rule 51). The second of the start tells them apart. The count is in the
    /// higher bits, so the number grows with each start even if the clock is wrong or was set back.
    /// A copy that lacks several starts has a lower number than the latest of them, so its peers
    /// refuse it.
    #[must_use]
    pub const fn next_at(self, since_1970: Duration) -> Self {
        let second = since_1970.as_secs() % Self::SECONDS;
        if self.0 == 0 || second == 0 {
            return self.next();
        }
        Self((((self.0 >> Self::SECOND_BITS) + 1) << Self::SECOND_BITS) + second)
    }

    /// The first number for questions of this start to other servers. A late answer to an earlier
    /// start has another number. Each start has 2^40 numbers, and they repeat after 2^24 starts or
    /// seconds.
    pub const fn first_query_number(self) -> u64 {
        ((self.0 >> Self::SECOND_BITS) + self.0 % Self::SECONDS) << 40
    }
}

/// A number as 32 hex digits in ASCII.
fn hex_digits(number: u128) -> [u8; 32] {
    let digit = |value: u8| value + if value < 10 { b'0' } else { b'a' - 10 };
    let mut digits = [0; 32];
    for (pair, byte) in digits
        .as_chunks_mut()
        .0
        .iter_mut()
        .zip(number.to_be_bytes())
    {
        *pair = [digit(byte >> 4), digit(byte & 15)];
    }
    digits
}

impl SessionId {
    /// The text form: 32 hex digits.
    pub fn to_hex(self) -> String {
        self.hex_digits().into_iter().map(char::from).collect()
    }

    /// The text form, in ASCII.
    pub fn hex_digits(self) -> [u8; 32] {
        hex_digits(self.0)
    }

    /// Parses the text form. Zero is not a valid session.
    pub fn from_hex(text: &str) -> Option<Self> {
        let is_hex = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let id = u128::from_str_radix(text, 16).ok();
        id.filter(|id| is_hex && *id != 0).map(Self)
    }
}

/// The identifier of a cluster. A server of another cluster is refused at the first message.
#[derive(
    Clone, Copy, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize,
)]
pub struct ClusterId(pub [u8; 16]);

impl ClusterId {
    /// Reads an ID as documents have it.
    pub fn from_hex(digits: &str) -> Option<Self> {
        Some(Self(u128::from_str_radix(digits, 16).ok()?.to_be_bytes()))
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// The identifier of a request in the logs of all servers that handle it: the trace-id of W3C Trace
/// Context. Zero means that the request has none.
#[derive(
    Clone, Copy, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize,
)]
pub struct TraceId(pub u128);

impl fmt::Display for TraceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl TraceId {
    /// The text form, in ASCII.
    pub fn hex_digits(self) -> [u8; 32] {
        hex_digits(self.0)
    }

    /// The trace-id in a `traceparent` header (W3C Trace Context, 3.2). `None` if the header is
    /// invalid.
    pub fn of_traceparent(text: &str) -> Option<Self> {
        let mut parts = text.split('-');
        let mut hex = |digits: usize| {
            let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
            let part = parts.next()?;
            let is_hex = part.len() == digits && part.bytes().all(is_digit);
            u128::from_str_radix(part, 16).ok().filter(|_| is_hex)
        };
        let version = hex(2)?;
        let trace = hex(32)?;
        let parent = hex(16)?;
        let _flags = hex(2)?;
        // A later version may have more fields, after another dash.
        let has_end = version > 0 || parts.next().is_none();
        let is_one = version < 0xff && parent != 0 && has_end;
        Self(trace).named().filter(|_| is_one)
    }

    /// The `traceparent` header for a request that is made on behalf of this one. No parents are
    /// recorded here, so it names an unknown parent.
    pub fn to_traceparent(self) -> String {
        format!("00-{self}-{:016x}-00", self.0 >> 64 | 1)
    }

    /// This identifier, or `None` if it is zero.
    pub fn named(self) -> Option<Self> {
        Some(self).filter(|trace| *trace != Self::default())
    }
}

/// The identifier of a snapshot. Snapshots with equal identifiers have equal bytes on every server.
#[derive(
    Clone, Copy, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize,
)]
pub struct SnapshotId {
    // Snapshots are ordered by the order of the fields, so by slot.
    /// The last slot whose effect the snapshot includes.
    pub slot: Slot,
    /// The XXH3-64 hash of the snapshot's chunks, as `machine` computes it.
    pub hash: u64,
}

impl fmt::Display for SnapshotId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:016x}", self.slot, self.hash)
    }
}

/// The number of an attempt to lead: an epoch, a round in it, and the server that owns the round.
///
/// (Paxos Made Simple, §2.2: "different proposers choose their numbers from disjoint sets".)
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq, Serialize, Deserialize)]
pub struct Ballot {
    /// The membership this ballot belongs to.
    pub epoch: Epoch,
    /// The number of the attempt.
    pub round: Round,
    /// The server that makes the attempt. It breaks the tie between two servers in the same round.
    pub node: NodeId,
}

impl Ord for Ballot {
    /// The epoch comes first, so ballots of two memberships are not compared by their rounds.
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        (self.epoch, self.round, self.node).cmp(&(other.epoch, other.round, other.node))
    }
}

impl PartialOrd for Ballot {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ballot {
    /// Below every ballot that a server can own.
    pub const ZERO: Self = Self::epoch_floor(Epoch::new(0));

    /// Below every ballot that a server can own in `epoch`, and above those of all earlier epochs.
    pub const fn epoch_floor(epoch: Epoch) -> Self {
        Self {
            epoch,
            round: Round::new(0),
            node: NodeId::new(0),
        }
    }

    /// The first ballot of `node` above `self`, in the same epoch.
    #[must_use]
    pub const fn next_for(self, node: NodeId) -> Self {
        Self {
            epoch: self.epoch,
            round: self.round.next(),
            node,
        }
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.epoch, self.round, self.node)
    }
}

/// The name of a client's request at its adapter. The core returns it with the answer and does not
/// interpret it.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct Tag {
    /// The connection, numbered by the host.
    pub conn: u64,
    /// The request on the connection, numbered by the adapter.
    pub request: u64,
}
