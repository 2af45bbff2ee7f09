//! The actions that a replica asks its host for.

use super::durable_state::Record;
use super::leader::transfer::TransferReason;
use super::message::{Message, ProposalRefusal};
use crate::base::ids::{Ballot, NodeId, RecordNo, Slot, SnapshotId, TraceId};
use crate::base::time::ClusterTime;
use crate::config::Membership;
use alloc::vec::Vec;
use bytes::Bytes;
use core::time::Duration;

/// What must be durable before a message may be sent.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum DurabilityBarrier {
    /// Nothing: the message states nothing that a crash could undo.
    Now,
    /// This record of the log.
    Record(RecordNo),
    /// This promise, in the superblock.
    Promise(Ballot),
}

/// A chunk of a snapshot that came from a peer.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct FetchedChunk {
    /// The peer that sent it.
    pub from: NodeId,
    /// The snapshot.
    pub id: SnapshotId,
    /// The index of the chunk. Chunks come in order.
    pub index: u32,
    /// The number of chunks in the snapshot.
    pub chunks: u32,
    /// The content of the chunk.
    pub bytes: Bytes,
}

/// An action that the replica asks its host for.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Effect {
    /// Send a message once `until` is durable.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: Message,
        /// What must be durable first.
        until: DurabilityBarrier,
    },
    /// Write a record to the log.
    Append {
        /// The number of the record.
        number: RecordNo,
        /// The record.
        record: Record,
    },
    /// Write the promise to the superblock.
    Promise {
        /// The promised ballot.
        ballot: Ballot,
        /// The voters from now on, if the promise begins an epoch.
        membership: Option<Membership>,
    },
    /// Read decided entries for a peer that catches up. The host then calls
    /// [`Replica::send_decided`](super::Replica::send_decided) or, if they are gone,
    /// [`Replica::offer_snapshot`](super::Replica::offer_snapshot).
    Load {
        /// The peer that asked.
        peer: NodeId,
        /// The first slot wanted.
        from: Slot,
    },
    /// Read a chunk of a durable snapshot for a peer. The host then calls
    /// [`Replica::send_chunk`](super::Replica::send_chunk).
    LoadChunk {
        /// The peer that asked.
        peer: NodeId,
        /// The snapshot.
        id: SnapshotId,
        /// The index of the chunk.
        index: u32,
    },
    /// Store the next chunk of a snapshot that this server fetches. Index 0 begins a new one. Once
    /// the whole snapshot is checked and durable, the host calls
    /// [`Replica::install_snapshot`](super::Replica::install_snapshot), or
    /// [`Replica::reject_snapshot`](super::Replica::reject_snapshot) if that fails.
    Receive(FetchedChunk),
    /// Delete a partly received snapshot that is no longer needed.
    Abandon {
        /// The snapshot.
        id: SnapshotId,
    },
    /// These proposals of this server were refused and are not in the log.
    Refused {
        /// The numbers of the proposals.
        numbers: Vec<u64>,
        /// The reason.
        reason: ProposalRefusal,
    },
    /// These proposals of this server were never sent, because there is no leader.
    Unsent {
        /// The numbers of the proposals.
        numbers: Vec<u64>,
    },
    /// A read that began as `nonce` may be answered once `slot` is applied.
    ReadAt {
        /// The number of the read.
        nonce: u64,
        /// The slot to apply before the read is answered.
        slot: Slot,
        /// The leader's agreed time.
        stamp: ClusterTime,
    },
    /// An entry that this leader proposed is decided.
    Decided {
        /// The slot of the entry.
        slot: Slot,
        /// The time from the proposal to the decision.
        took: Duration,
        /// The trace identifiers of the requests in it, as far as they have any.
        traces: Vec<TraceId>,
    },
    /// This server began to lead.
    Leading {
        /// The ballot that it leads under.
        ballot: Ballot,
    },
    /// This server follows another leader, or looks for one.
    Following {
        /// The leader, if one is known.
        leader: Option<NodeId>,
    },
    /// This leader began a leader transfer.
    HandingOver {
        /// The successor.
        to: NodeId,
        /// The reason for the transfer.
        reason: TransferReason,
    },
    /// A leader transfer failed, and this server goes on leading. No server is fit, or the
    /// successor did not take over in time.
    TransferFailed {
        /// The intended successor, if one was named.
        to: Option<NodeId>,
    },
    /// The clock of a server is wrong.
    ClockSkew {
        /// The server with the wrong clock.
        node: NodeId,
        /// The milliseconds that it gained on the others in ten seconds. Negative if it lost.
        ahead_ms: i64,
    },
    /// A peer has less than it acknowledged before its restart. Its disk lost data, and the leader
    /// no longer counts its acknowledgements (rule 7).
    Reverted {
        /// The peer that lost data.
        peer: NodeId,
        /// The slot up to which it had acknowledged.
        acked: Slot,
        /// The slot up to which it has entries.
        upto: Slot,
    },
    /// The leader sent two values for one slot and ballot. The host must stop.
    ConflictingValues {
        /// The slot with two values.
        slot: Slot,
        /// The ballot with two values.
        ballot: Ballot,
    },
}

impl Effect {
    /// Sends a message at once, because it states nothing that a crash could undo.
    pub(super) const fn send(to: NodeId, message: Message) -> Self {
        let until = DurabilityBarrier::Now;
        Self::Send { to, message, until }
    }
}
