//! The encoding of messages. A message has a head of plain numbers, followed by the raw bytes of
//! entries and commands, whose lengths the head lists.
//!
//! The head is postcard: the number of the message, then its fields in the order that [`Head`] has.
//! The order of the fields and variants of the types in it is part of the format, too. Slots,
//! rounds and epochs are below 2^62, or the frame is refused. [`Message`] tells what each message means.

use super::{FrameError, ends_at};
use crate::config::ConfigVersion;
use crate::entry::{Entry, Start};
use crate::ids::{Ballot, NodeId, Slot, SnapshotId, TraceId};
use crate::limits::PROPOSALS_MAX;
use crate::replica::fitness::Fitness;
use crate::replica::message::{Beat, Digest, Message, Proposal, Refused, Report, TimeHeard};
use crate::time::ClusterTime;
use alloc::vec::Vec;
use bytes::Bytes;
use core::fmt;
use core::marker::PhantomData;
use serde::de::{Deserializer, Error, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};

/// The most parts of one message. Every list below is checked against it while it is read.
const PARTS_MAX: usize = PROPOSALS_MAX;


/// The length of a part.
type Len = u32;
type ReportList = List<(Slot, Ballot, Len)>;

// The order of the variants is their number on the wire, from 0. New ones go to the end.
/// The head of a message. Each variant names its fields in their order; a length is that of a raw part.
#[derive(Serialize, Deserialize)]
pub(super) enum Head {
    /// Round, leader heard, last decided slot, mark of the configuration applied; last slot applied and the
    /// digest of the state there, if the sender keeps locks.
    Ping(u64, Beat, Slot, ConfigVersion, Option<Digest>),
    /// Round, promised ballot, leader heard, last decided slot, clock in ns, fitness.
    Pong(u64, Ballot, Beat, Slot, u64, Fitness),
    /// Ballot, last decided slot.
    PreVote(Ballot, Slot),
    /// Ballot, whether it is granted, promised ballot.
    PreVoteReply(Ballot, bool, Ballot),
    /// Ballot, first slot wanted, whether more promises may come.
    Prepare(Ballot, Option<Slot>, bool),
    /// Ballot, first slot of this part, first slot of the next part, last decided slot, time heard, latest start of a
    /// leader in the log; slot, ballot and length of each entry.
    Promise(
        Ballot,
        Slot,
        Option<Slot>,
        Slot,
        TimeHeard,
        Start,
        ReportList,
    ),
    /// Ballot, base, first slot, last slot to commit, length of each entry.
    Accept(Ballot, Slot, Slot, Slot, List<Len>),
    /// Ballot, last slot accepted.
    Accepted(Ballot, Slot),
    /// Ballot, promised ballot, first slot that is missing.
    Nack(Ballot, Ballot, Slot),
    /// First slot wanted.
    CatchUp(Slot),
    /// First slot, last decided slot, length of each entry.
    Decided(Slot, Slot, List<Len>),
    /// Number of the read.
    ReadIndex(u64),
    /// Number of the read, slot to apply first, agreed time.
    ReadAt(u64, Slot, ClusterTime),
    /// Of each command its number, its trace id or 0, and its length.
    Forward(List<(u64, TraceId, Len)>),
    /// Reason, numbers of the commands.
    Refuse(Refused, List<u64>),
    /// Slot and hash of the snapshot, number of its chunks.
    SnapshotOffer(SnapshotId, u32),
    /// Slot and hash of the snapshot, index of the chunk.
    SnapshotGet(SnapshotId, u32),
    /// Slot and hash of the snapshot, index of the chunk, length.
    SnapshotChunk(SnapshotId, u32, Len),
    /// The next leader, if one is named.
    HandOver(Option<NodeId>),
    /// Ballot of the leader.
    TakeOver(Ballot),
    /// Ballot of the leader, promised ballot.
    Outranked(Ballot, Ballot),
    /// The slot that the snapshot must cover.
    SnapshotWish(Slot),
}


// One message per line reads best as a table.
#[rustfmt::skip]
impl Head {
    /// The head of `message`. Its raw bytes are added to `parts` without a copy.
    pub(super) fn of(message: &Message, parts: &mut Vec<Bytes>) -> Self {
        use Message as M;
        match message {
            M::Ping { round, beat, decided, mark, digest } => Self::Ping(*round, *beat, *decided, *mark, *digest),
            M::Pong { round, promised, beat, decided, clock_ns, fitness } => {
                Self::Pong(*round, *promised, *beat, *decided, *clock_ns, *fitness)
            }
            M::PreVote { ballot, decided } => Self::PreVote(*ballot, *decided),
            M::PreVoteReply { ballot, granted, promised } => Self::PreVoteReply(*ballot, *granted, *promised),
            M::Prepare { ballot, from, goes_on } => Self::Prepare(*ballot, *from, *goes_on),
            M::Promise { ballot, first, next, decided, heard, started, reports } => {
                let report = |report: &Report| (report.slot, report.ballot, push(parts, report.entry.bytes()));
                Self::Promise(*ballot, *first, *next, *decided, *heard, *started, List::of(reports.iter().map(report)))
            }
            M::Accept { ballot, base, first, entries, commit } => {
                Self::Accept(*ballot, *base, *first, *commit, entry_list(entries, parts))
            }
            M::Accepted { ballot, upto } => Self::Accepted(*ballot, *upto),
            M::Nack { ballot, promised, want } => Self::Nack(*ballot, *promised, *want),
            M::CatchUp { from } => Self::CatchUp(*from),
            M::Decided { first, entries, decided } => Self::Decided(*first, *decided, entry_list(entries, parts)),
            M::ReadIndex { nonce } => Self::ReadIndex(*nonce),
            M::ReadAt { nonce, slot, stamp } => Self::ReadAt(*nonce, *slot, *stamp),
            M::Forward { proposals } => {
                let proposal = |one: &Proposal| (one.number, one.trace, push(parts, &one.command));
                Self::Forward(List::of(proposals.iter().map(proposal)))
            }
            M::SnapshotOffer { id, chunks } => Self::SnapshotOffer(*id, *chunks),
            M::HandOver { to } => Self::HandOver(*to),
            M::TakeOver { ballot } => Self::TakeOver(*ballot),
            M::Outranked { ballot, promised } => Self::Outranked(*ballot, *promised),
            M::SnapshotWish { from } => Self::SnapshotWish(*from),
            M::SnapshotGet { id, index } => Self::SnapshotGet(*id, *index),
            M::SnapshotChunk { id, index, bytes } => Self::SnapshotChunk(*id, *index, push(parts, bytes)),
            M::Refuse { numbers, reason } => Self::Refuse(*reason, List::of(numbers.iter().copied())),
        }
    }

    /// Decodes the message. Its raw bytes are slices of the frame.
    pub(super) fn message(self, parts: &mut Parts<'_>) -> Result<Message, FrameError> {
        use Message as M;
        Ok(match self {
            Self::Ping(round, beat, decided, mark, digest) => M::Ping { round, beat, decided, mark, digest },
            Self::Pong(round, promised, beat, decided, clock_ns, fitness) => {
                M::Pong { round, promised, beat, decided, clock_ns, fitness }
            }
            Self::PreVote(ballot, decided) => M::PreVote { ballot, decided },
            Self::PreVoteReply(ballot, granted, promised) => M::PreVoteReply { ballot, granted, promised },
            Self::Prepare(ballot, from, goes_on) => M::Prepare { ballot, from, goes_on },
            Self::Promise(ballot, first, next, decided, heard, started, list) => {
                M::Promise { ballot, first, next, decided, heard, started, reports: parts.reports(list)? }
            }
            Self::Accept(ballot, base, first, commit, list) => {
                M::Accept { ballot, base, first, entries: parts.entries(list)?, commit }
            }
            Self::Accepted(ballot, upto) => M::Accepted { ballot, upto },
            Self::Nack(ballot, promised, want) => M::Nack { ballot, promised, want },
            Self::CatchUp(from) => M::CatchUp { from },
            Self::Decided(first, decided, list) => M::Decided { first, entries: parts.entries(list)?, decided },
            Self::ReadIndex(nonce) => M::ReadIndex { nonce },
            Self::ReadAt(nonce, slot, stamp) => M::ReadAt { nonce, slot, stamp },
            Self::Forward(list) => M::Forward { proposals: parts.proposals(list)? },
            Self::SnapshotOffer(id, chunks) => M::SnapshotOffer { id, chunks },
            Self::HandOver(to) => M::HandOver { to },
            Self::TakeOver(ballot) => M::TakeOver { ballot },
            Self::Outranked(ballot, promised) => M::Outranked { ballot, promised },
            Self::SnapshotWish(from) => M::SnapshotWish { from },
            Self::SnapshotGet(id, index) => M::SnapshotGet { id, index },
            Self::SnapshotChunk(id, index, len) => M::SnapshotChunk { id, index, bytes: parts.take(len)? },
            Self::Refuse(reason, list) => M::Refuse { numbers: list.0, reason },
        })
    }
}

/// Takes the parts of a frame in order.
pub(super) struct Parts<'a> {
    frame: &'a Bytes,
    at: usize,
}

impl<'a> Parts<'a> {
    pub(super) const fn new(frame: &'a Bytes, at: usize) -> Self {
        Self { frame, at }
    }

    fn take(&mut self, len: Len) -> Result<Bytes, FrameError> {
        let found = self.frame.len();
        let expected = usize::try_from(len).map_or(usize::MAX, |len| self.at.saturating_add(len));
        if expected > found {
            return Err(FrameError::Parts { expected, found });
        }
        let part = self.frame.slice(self.at..expected);
        self.at = expected;
        Ok(part)
    }

    fn entry(&mut self, len: Len) -> Result<Entry, FrameError> {
        let offset = self.at;
        Entry::parse(self.take(len)?).map_err(|error| FrameError::Entry { offset, error })
    }

    fn entries(&mut self, list: List<Len>) -> Result<Vec<Entry>, FrameError> {
        list.0.into_iter().map(|len| self.entry(len)).collect()
    }

    fn reports(&mut self, list: ReportList) -> Result<Vec<Report>, FrameError> {
        let report = |(slot, ballot, len)| {
            Ok(Report {
                slot,
                ballot,
                entry: self.entry(len)?,
            })
        };
        list.0.into_iter().map(report).collect()
    }

    fn proposals(&mut self, list: List<(u64, TraceId, Len)>) -> Result<Vec<Proposal>, FrameError> {
        let proposal = |(number, trace, len)| {
            let command = self.take(len)?;
            Ok(Proposal {
                number,
                command,
                trace,
            })
        };
        list.0.into_iter().map(proposal).collect()
    }

    /// Checks that nothing follows the last part.
    pub(super) fn finish(self) -> Result<(), FrameError> {
        ends_at(self.at, self.frame.len())
    }
}

fn push(parts: &mut Vec<Bytes>, bytes: &Bytes) -> Len {
parts.push(bytes.clone());
Len::try_from(bytes.len()).expect("a part is smaller than a frame")
}

fn entry_list(entries: &[Entry], parts: &mut Vec<Bytes>) -> List<Len> {
    List::of(entries.iter().map(|entry| push(parts, entry.bytes())))
}





/// A list with at most [`PARTS_MAX`] items. Reading stops at a longer one, whatever its length
/// field states.
pub(super) struct List<T>(Vec<T>);

impl<T> List<T> {
    fn of(items: impl Iterator<Item = T>) -> Self {
        let list: Vec<T> = items.collect();
        assert!(
            list.len() <= PARTS_MAX,
            "the sender of a message limits its size"
        );
        Self(list)
    }
}

impl<T: Serialize> Serialize for List<T> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for List<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(ListVisitor(PhantomData))
    }
}

struct ListVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for ListVisitor<T> {
    type Value = List<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a list of at most {PARTS_MAX}")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<List<T>, A::Error> {
        let said = items.size_hint().unwrap_or(0);
        if said > PARTS_MAX {
            return Err(A::Error::invalid_length(said, &self));
        }
        let mut list = Vec::with_capacity(said.min(256));
        while let Some(item) = items.next_element()? {
            if list.len() == PARTS_MAX {
                return Err(A::Error::invalid_length(list.len(), &self));
            }
            list.push(item);
        }
        Ok(List(list))
    }
}
