//! The encoding of messages. A message has a head of plain numbers, followed by the raw bytes of
//! entries and commands, whose lengths the head lists.
//!
//! The head is postcard: the number of the message, then its fields in the order of its row in
//! `heads!`. The order of the fields and variants of their types is part of the format, too. Slots,
//! rounds and epochs are below 2^62, or the frame is refused. [`Message`] tells what each message
//! means.

use super::{FrameError, check_frame_end};
use crate::base::ids::{Ballot, NodeId, Slot, SnapshotId, TraceId};
use crate::base::limits::PROPOSALS_MAX;
use crate::base::time::ClusterTime;
use crate::config::ConfigVersion;
use crate::entry::{Entry, LeadershipStart};
use crate::replica::leader_fitness::Fitness;
use crate::replica::message::{
    AcceptedReport, LeaderBeat, Message, ObservedTime, Proposal, ProposalRefusal, StateDigest,
};
use alloc::vec::Vec;
use bytes::Bytes;
use core::fmt;
use core::marker::PhantomData;
use serde::de::{Deserializer, Error, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};

/// The most parts of one message. Every list below is checked against it while it is read.
const PARTS_MAX: usize = PROPOSALS_MAX;

/// The length of a part.
type PartLen = u32;
/// Of each entry its slot, its ballot, and its length.
type ReportList = BoundedVec<(Slot, Ballot, PartLen)>;
/// Of each command its number, its trace id or 0, and its length.
type ProposalList = BoundedVec<(u64, TraceId, PartLen)>;

/// Defines the head of each message, and both conversions. A row names the fields that the head has
/// as they are. After `+` follows a list or raw bytes, with the type that stands for them in the
/// head, and the methods of [`FrameWriter`] and [`FrameReader`] that convert them.
macro_rules! heads {
    ($($variant:ident($($field:ident: $type:ty),*) $(+ $last:ident: $listed:ty, $put:ident, $take:ident)?;)*) => {
        /// The head of a message.
        #[derive(Serialize, Deserialize)]
        pub(super) enum MessageHead {
            $($variant($($type,)* $($listed)?),)*
        }

        impl MessageHead {
            /// The head of `message`. Its raw bytes are added to `parts` without a copy.
            pub(super) fn of(message: &Message, parts: &mut FrameWriter) -> Self {
                match message {
                    $(Message::$variant { $($field,)* $($last)? } => {
                        Self::$variant($(*$field,)* $(parts.$put($last))?)
                    })*
                }
            }

            /// Decodes the message. Its raw bytes are slices of the frame.
            pub(super) fn message(self, parts: &mut FrameReader<'_>) -> Result<Message, FrameError> {
                Ok(match self {
                    $(Self::$variant($($field,)* $($last)?) => {
                        Message::$variant { $($field,)* $($last: parts.$take($last)?)? }
                    })*
                })
            }
        }
    };
}

// The order of the rows is their number on the wire, from 0. New ones go to the end.
heads! {
    Ping(round: u64, beat: LeaderBeat, decided: Slot, config_version: ConfigVersion, digest: Option<StateDigest>);
    Pong(round: u64, promised: Ballot, beat: LeaderBeat, decided: Slot, clock_ns: u64, fitness: Fitness);
    PreVote(ballot: Ballot, decided: Slot);
    PreVoteReply(ballot: Ballot, granted: bool, promised: Ballot);
    Prepare(ballot: Ballot, from: Option<Slot>, goes_on: bool);
    Promise(
        ballot: Ballot, first: Slot, next: Option<Slot>, decided: Slot, observed: ObservedTime,
        started: LeadershipStart
    ) + reports: ReportList, put_reports, take_reports;
    Accept(ballot: Ballot, base: Slot, first: Slot, commit: Slot) + entries: BoundedVec<PartLen>, put_entries, take_entries;
    Accepted(ballot: Ballot, upto: Slot);
    Nack(ballot: Ballot, promised: Ballot, first_missing: Slot);
    CatchUp(from: Slot);
    Decided(first: Slot, decided: Slot) + entries: BoundedVec<PartLen>, put_entries, take_entries;
    ReadIndex(nonce: u64);
    ReadAt(nonce: u64, slot: Slot, stamp: ClusterTime);
    Forward() + proposals: ProposalList, put_proposals, take_proposals;
    Refuse(reason: ProposalRefusal) + numbers: BoundedVec<u64>, put_numbers, take_numbers;
    SnapshotOffer(id: SnapshotId, chunks: u32);
    SnapshotGet(id: SnapshotId, index: u32);
    SnapshotChunk(id: SnapshotId, index: u32) + bytes: PartLen, put_bytes, take_bytes;
    HandOver(to: Option<NodeId>);
    TakeOver(ballot: Ballot);
    Outranked(ballot: Ballot, promised: Ballot);
    SnapshotNeeded(from: Slot);
}

/// Gathers the parts of a frame in order.
#[derive(Default)]
pub(super) struct FrameWriter(pub(super) Vec<Bytes>);

impl FrameWriter {
    fn put_bytes(&mut self, bytes: &Bytes) -> PartLen {
        self.0.push(bytes.clone());
        PartLen::try_from(bytes.len()).expect("a part is smaller than a frame")
    }

    fn put_entries(&mut self, entries: &[Entry]) -> BoundedVec<PartLen> {
        BoundedVec::from_items(entries.iter().map(|entry| self.put_bytes(entry.bytes())))
    }

    fn put_reports(&mut self, reports: &[AcceptedReport]) -> ReportList {
        let report =
            |one: &AcceptedReport| (one.slot, one.ballot, self.put_bytes(one.entry.bytes()));
        BoundedVec::from_items(reports.iter().map(report))
    }

    fn put_proposals(&mut self, proposals: &[Proposal]) -> ProposalList {
        let proposal = |one: &Proposal| (one.number, one.trace, self.put_bytes(&one.command));
        BoundedVec::from_items(proposals.iter().map(proposal))
    }

    fn put_numbers(&self, numbers: &[u64]) -> BoundedVec<u64> {
        BoundedVec::from_items(numbers.iter().copied())
    }
}

/// Takes the parts of a frame in order.
pub(super) struct FrameReader<'a> {
    frame: &'a Bytes,
    at: usize,
}

impl<'a> FrameReader<'a> {
    pub(super) const fn new(frame: &'a Bytes, at: usize) -> Self {
        Self { frame, at }
    }

    fn take_bytes(&mut self, len: PartLen) -> Result<Bytes, FrameError> {
        let found = self.frame.len();
        let expected = usize::try_from(len).map_or(usize::MAX, |len| self.at.saturating_add(len));
        if expected > found {
            return Err(FrameError::Parts { expected, found });
        }
        let part = self.frame.slice(self.at..expected);
        self.at = expected;
        Ok(part)
    }

    fn take_entry(&mut self, len: PartLen) -> Result<Entry, FrameError> {
        let offset = self.at;
        Entry::parse(self.take_bytes(len)?).map_err(|error| FrameError::Entry { offset, error })
    }

    fn take_entries(&mut self, list: BoundedVec<PartLen>) -> Result<Vec<Entry>, FrameError> {
        list.0.into_iter().map(|len| self.take_entry(len)).collect()
    }

    fn take_reports(&mut self, list: ReportList) -> Result<Vec<AcceptedReport>, FrameError> {
        let report = |(slot, ballot, len)| {
            Ok(AcceptedReport {
                slot,
                ballot,
                entry: self.take_entry(len)?,
            })
        };
        list.0.into_iter().map(report).collect()
    }

    fn take_proposals(&mut self, list: ProposalList) -> Result<Vec<Proposal>, FrameError> {
        let proposal = |(number, trace, len)| {
            let command = self.take_bytes(len)?;
            Ok(Proposal {
                number,
                command,
                trace,
            })
        };
        list.0.into_iter().map(proposal).collect()
    }

    fn take_numbers(&self, list: BoundedVec<u64>) -> Result<Vec<u64>, FrameError> {
        Ok(list.0)
    }

    /// Checks that nothing follows the last part.
    pub(super) fn finish(self) -> Result<(), FrameError> {
        check_frame_end(self.at, self.frame.len())
    }
}

/// A list with at most [`PARTS_MAX`] items. Reading stops at a longer one, whatever its length
/// field states.
#[derive(Serialize)]
#[serde(transparent)]
pub(super) struct BoundedVec<T>(Vec<T>);

impl<T> BoundedVec<T> {
    fn from_items(items: impl Iterator<Item = T>) -> Self {
        let list: Vec<T> = items.collect();
        assert!(
            list.len() <= PARTS_MAX,
            "the sender of a message limits its size"
        );
        Self(list)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for BoundedVec<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(ListVisitor(PhantomData))
    }
}

struct ListVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for ListVisitor<T> {
    type Value = BoundedVec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a list of at most {PARTS_MAX}")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<BoundedVec<T>, A::Error> {
        let declared_len = items.size_hint().unwrap_or(0);
        if declared_len > PARTS_MAX {
            return Err(A::Error::invalid_length(declared_len, &self));
        }
        let mut list = Vec::with_capacity(declared_len.min(256));
        while let Some(item) = items.next_element()? {
            if list.len() == PARTS_MAX {
                return Err(A::Error::invalid_length(list.len(), &self));
            }
            list.push(item);
        }
        Ok(BoundedVec(list))
    }
}
