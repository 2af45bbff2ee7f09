//! The messages between servers.
//!
//! Every statement in a message stays true: the sender has made durable what the message relies on.
//! `docs/internals/consensus.md` has a table of the messages, with sender and receiver. In the types that
//! derive `Serialize`, the order of fields and variants is their order on the wire.

use super::leader_fitness::Fitness;
use crate::base::ids::{Ballot, NodeId, Slot, SnapshotId, TraceId};
use crate::base::time::ClusterTime;
use crate::config::ConfigVersion;
use crate::entry::{Entry, LeadershipStart};
use alloc::vec::Vec;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Evidence that a leader lives, heard from the leader itself or relayed. Only a (ballot, beat)
/// above all known ones counts (rule 25). A leader makes a new beat only while a quorum answers it
/// and its proposals are decided (rule 26).
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Ord, PartialOrd, Serialize, Deserialize)]
pub struct LeaderBeat {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// The number of the beat. It is never used twice under one ballot.
    pub beat: u64,
    /// The leader's agreed time when it made the beat (rule 19).
    pub stamp: ClusterTime,
}

/// The agreed time that a server heard of, and the ballot of the leader that it heard it from. Time
/// belongs to the log: of two values the one with the higher ballot counts, even if it is earlier
/// (rule 19).
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Ord, PartialOrd, Serialize, Deserialize)]
pub struct ObservedTime {
    /// The ballot under which the server accepted last. After a restart it is the highest in the
    /// log, or the promised one if the log has no accepts.
    pub ballot: Ballot,
    /// The latest stamp from that leader, in entries or beats, or of a decided entry.
    pub stamp: ClusterTime,
}

/// A hash of a server's log and answers up to a slot. It is equal on all servers that keep locks.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct StateDigest {
    /// The last slot that the hash covers.
    pub slot: Slot,
    /// The hash of the log and the answers.
    pub hash: u64,
}

/// A command on its way to the leader.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Proposal {
    /// The number that the proposing server gave it. Unique within one start of that server.
    pub number: u64,
    /// The encoded command.
    pub command: Bytes,
    /// The trace identifier of its request, for logs.
    pub trace: TraceId,
}

/// Why a proposal was not appended. It changed nothing and may be proposed again.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum ProposalRefusal {
    /// The server that received the proposal does not lead.
    NotLeader,
    /// The leader's queue is full.
    Busy,
    /// The leader's disk is low on space, and the proposal is new work.
    DiskFull,
}

/// An accepted entry, as a promise reports it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct AcceptedReport {
    /// The slot of the entry.
    pub slot: Slot,
    /// The ballot under which it was accepted.
    pub ballot: Ballot,
    /// The accepted entry.
    pub entry: Entry,
}

/// A message between servers.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Message {
    /// Checks that a peer is alive and still follows. Its number tells its answer from an older
    /// one.
    Ping {
        /// The number of the sender's ping round. Never used twice in one start.
        round: u64,
        /// The newest beat that the sender knows. A leader sends its own.
        beat: LeaderBeat,
        /// The slot up to which everything is decided.
        decided: Slot,
        /// The version of the shared configuration that the sender has applied.
        config_version: ConfigVersion,
        /// The digest of the sender's state. `None` if it keeps no locks.
        digest: Option<StateDigest>,
    },
    /// Answers a ping.
    Pong {
        /// The round of the ping.
        round: u64,
        /// The highest ballot that the sender promised. It may still be on its way to the disk.
        promised: Ballot,
        /// The newest beat that the sender knows.
        beat: LeaderBeat,
        /// The slot up to which everything is decided and durable at the sender.
        decided: Slot,
        /// The sender's clock when it read the ping. Only differences between two pongs have a
        /// meaning (rule 20).
        clock_ns: u64,
        /// How fit the sender is to lead.
        fitness: Fitness,
    },
    /// Asks whether the receiver would promise this ballot. It changes nothing.
    PreVote {
        /// The ballot that the candidate would prepare.
        ballot: Ballot,
        /// The slot up to which the candidate's log is decided.
        decided: Slot,
    },
    /// Answers a pre-vote.
    PreVoteReply {
        /// The ballot of the pre-vote.
        ballot: Ballot,
        /// Whether the voter would promise it.
        granted: bool,
        /// The highest ballot that the voter promised.
        promised: Ballot,
    },
    /// Asks a voter to promise a ballot and to report what it accepted (phase 1a).
    Prepare {
        /// The candidate's ballot. It is durable at the candidate before this is sent.
        ballot: Ballot,
        /// The first slot to report. `None` if the candidate asks for no report now.
        from: Option<Slot>,
        /// Whether promises may still come. The voters then wait longer for this candidate.
        goes_on: bool,
    },
    /// One part of a promise (phase 1b). The promise counts once its parts cover every slot.
    Promise {
        /// The promised ballot. The promise is durable before this is sent.
        ballot: Ballot,
        /// The first slot that this part covers.
        first: Slot,
        /// The first slot that the next part covers. `None` if this is the last part.
        next: Option<Slot>,
        /// The slot up to which everything is decided. These slots are not reported.
        decided: Slot,
        /// The agreed time that the voter heard of (rule 19).
        observed: ObservedTime,
        /// The latest leader whose `LeaderStart` is in the voter's log, decided or not.
        started: LeadershipStart,
        /// The entries that the voter accepted in the slots that this part covers.
        reports: Vec<AcceptedReport>,
    },
    /// Asks a follower to accept consecutive entries (phase 2a).
    Accept {
        /// The leader's ballot.
        ballot: Ballot,
        /// The leader proposes nothing at or below this slot under this ballot (rule 1).
        base: Slot,
        /// The slot of the first entry.
        first: Slot,
        /// The entries. Empty if only `commit` changed.
        entries: Vec<Entry>,
        /// The slot up to which everything is decided, for slots that the follower accepted under
        /// this ballot.
        commit: Slot,
    },
    /// Acknowledges every slot in (base, upto]: accepted under this ballot or decided, and durable
    /// (phase 2b).
    Accepted {
        /// The leader's ballot.
        ballot: Ballot,
        /// The last acknowledged slot.
        upto: Slot,
    },
    /// Refuses an accept or a prepare.
    Nack {
        /// The refused ballot.
        ballot: Ballot,
        /// The highest ballot that the sender promised. If it is not above `ballot`, the sender
        /// only lacks earlier slots.
        promised: Ballot,
        /// The first slot that the sender lacks.
        first_missing: Slot,
    },
    /// Asks for decided entries.
    CatchUp {
        /// The first slot that the sender lacks.
        from: Slot,
    },
    /// Decided entries, for a server that catches up.
    Decided {
        /// The slot of the first entry.
        first: Slot,
        /// Consecutive entries.
        entries: Vec<Entry>,
        /// The slot up to which everything is decided at the sender.
        decided: Slot,
    },
    /// Offers a durable snapshot that covers the requested slots, because no log of the sender has
    /// them.
    SnapshotOffer {
        /// The offered snapshot.
        id: SnapshotId,
        /// The number of its chunks.
        chunks: u32,
    },
    /// Asks for a chunk of a snapshot.
    SnapshotGet {
        /// The snapshot that is fetched.
        id: SnapshotId,
        /// The index of the chunk, from 0.
        index: u32,
    },
    /// A chunk of a snapshot.
    SnapshotChunk {
        /// The snapshot that the chunk belongs to.
        id: SnapshotId,
        /// The index of the chunk.
        index: u32,
        /// The content of the chunk, at most
        /// [`SNAPSHOT_CHUNK_BYTES`](crate::base::limits::SNAPSHOT_CHUNK_BYTES).
        bytes: Bytes,
    },
    /// Asks for a snapshot of this slot or of a later one. The sender does not need it to go on. It
    /// cannot make snapshots, and keeps this one for other servers.
    SnapshotNeeded {
        /// The lowest slot that the snapshot may have.
        from: Slot,
    },
    /// Asks the leader which slot to apply before a read that begins at this time can be answered.
    ReadIndex {
        /// The number of the attempt. A retry has another one.
        nonce: u64,
    },
    /// Answers `ReadIndex`.
    ReadAt {
        /// The number of the attempt.
        nonce: u64,
        /// The slot to apply. Every write that was answered before the question is at or below it.
        slot: Slot,
        /// The leader's agreed time.
        stamp: ClusterTime,
    },
    /// Commands for the leader to propose.
    Forward {
        /// The proposals, in order.
        proposals: Vec<Proposal>,
    },
    /// Refuses proposals, which were not appended.
    Refuse {
        /// The numbers of the proposals.
        numbers: Vec<u64>,
        /// The reason.
        reason: ProposalRefusal,
    },
    /// Asks the leader to transfer its lead.
    HandOver {
        /// The intended successor. `None` for the fittest server.
        to: Option<NodeId>,
    },
    /// Tells the successor in a leader transfer to stand at once. It has the whole log.
    TakeOver {
        /// The ballot of the leader that sends this.
        ballot: Ballot,
    },
    /// Tells a leader to stand again, because a voter promised a higher ballot and therefore has no
    /// leader.
    Outranked {
        /// The ballot of the leader that receives this.
        ballot: Ballot,
        /// The higher ballot that the voter promised.
        promised: Ballot,
    },
}
