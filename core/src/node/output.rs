//! Outputs of a node: everything that the host does for it.

use super::input::Token;
pub use super::rights::{AuditReason, AuditRecord, DeniedTarget, Forbidden, UserTooFast};
use crate::base::feature_level::Level;
use crate::base::ids::{
    Ballot, ChangeId, Epoch, Fence, NodeId, RecordNo, Seed, SessionId, Slot, SnapshotId, Tag,
    TraceId,
};
use crate::config::{Config, ConfigVersion, Membership};
use crate::machine::snapshot::SnapshotRestorer;
use crate::machine::{self, EndedGrant, Machine, StateScope};
use crate::protocol::answer::Answer;
use crate::protocol::command::{Cause, UndeliveredGrant};
use crate::protocol::history_record::HistoryBatch;
use crate::protocol::key::Key;
use crate::query::ItemView;
use crate::replica::durable_state::Record;
pub use crate::replica::leader::transfer::TransferReason;
use crate::replica::message::Message;
use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::Bytes;
use core::time::Duration;
pub use query_result::{
    ConfigView, CurrentUser, LogPoint, QueryResult, ServerList, SessionHoldings, Verification,
};
pub use request_failure::Failure;

mod query_result;
mod request_failure;

/// Something that the host does for the node. Outputs to one destination (a peer, a connection, the
/// log) must be done in their order. Those to different destinations may be done in any order, or
/// not at all if the process dies.
#[derive(Debug, PartialEq)]
pub enum Output {
    /// Send a message once, without waiting for an answer.
    Send {
        /// The peer.
        to: NodeId,
        /// The message.
        message: Message,
    },
    /// Answer a request.
    Reply {
        /// The request.
        tag: Tag,
        /// The answer.
        reply: Reply,
    },
    /// Append a record to the log, sync it, then give `Input::Durable`.
    Append {
        /// The number of the record, which is one more than the last.
        number: RecordNo,
        /// The record.
        record: Record,
    },
    /// Write the superblock with this promise, sync it, then give `Input::Promised`. At most one
    /// promise is being written at a time (rule 4).
    Promise {
        /// The promised ballot.
        ballot: Ballot,
        /// The voters from now on, if an epoch begins with this promise. The superblock must
        /// contain them too.
        membership: Option<Membership>,
    },
    /// Write the superblock with this level, sync it, then give `Input::LevelStored`. From then on,
    /// refuse peers that do not know the level.
    StoreLevel {
        /// The level, which is above the stored one.
        level: Level,
    },
    /// Read decided entries from the log, then give `Input::Loaded`.
    Load {
        /// The first slot wanted.
        from: Slot,
        /// The last slot wanted. The host may return fewer entries.
        upto: Slot,
    },
    /// Append a chunk to the snapshot under construction. The first chunk begins a new snapshot,
    /// and discards an unfinished one.
    ///
    /// A snapshot that a peer sent is also restored while it is written: see [`SnapshotRestorePlan`].
    SnapshotChunk {
        /// The slot of the snapshot. Its hash is known only at the end.
        slot: Slot,
        /// The number of the chunk. Chunks come in order, from 0.
        index: u32,
        /// The content of the chunk.
        bytes: Bytes,
        /// How to restore the snapshot. Set only with the first chunk of one that a peer sent.
        received: Option<SnapshotRestorePlan>,
    },
    /// Discard the snapshot under construction, because it will not be completed.
    SnapshotAbandoned,
    /// The snapshot under construction is complete. Sync it, give it its name, sync the name, then
    /// give `Input::SnapshotDurable`, or `Input::SnapshotFailed` if it cannot be stored. For a
    /// snapshot that a peer sent, give `Input::SnapshotRestored` instead. If it cannot be restored,
    /// do not give it its name, and give `Input::SnapshotBad`.
    SnapshotDone {
        /// The snapshot.
        id: SnapshotId,
        /// How many chunks it has.
        chunks: u32,
        /// Older snapshots that peers are fetching, at most one for each peer. The host deletes all
        /// but the two newest and these. If it needs the space, it deletes these too.
        keep: Vec<SnapshotId>,
    },
    /// Delete log files that have only records up to `upto`. Nothing waits for this, and the host
    /// may skip it.
    Truncate {
        /// The slot of one of this server's snapshots. It is the newest one only if that came from
        /// a peer, or while the disk is nearly full. Otherwise one or two snapshot intervals of log
        /// remain, for followers that lag, and for those that fetch a snapshot and then the log
        /// after it.
        upto: Slot,
        /// The durable snapshot that replaces the deleted log (rule 5).
        snapshot: SnapshotId,
    },
    /// Read a chunk of a durable snapshot, then give `Input::ChunkLoaded`.
    LoadChunk {
        /// The snapshot.
        id: SnapshotId,
        /// The number of the chunk, from 0.
        index: u32,
    },
    /// Append these records to the history on disk. Nothing waits for this, and the host may drop
    /// them. It should sync them before it reports the next snapshot as durable.
    History(Box<HistoryBatch>),
    /// Drop this machine, which is no longer used. This takes long, so it must not block the node.
    Retire(RetiredMachine),
    /// The shared configuration has changed. The transports send it to new peers and clients.
    Configured {
        /// The new configuration, as this server sees it.
        config: Box<Config>,
    },
    /// Report an event that may interest an operator.
    Event(OperatorEvent),
    /// Stop this server at once, because going on could break a promise.
    Halt {
        /// The reason.
        reason: HaltReason,
    },
}

/// How to restore a peer's snapshot while it is written: with a [`SnapshotRestorer`], which gets each
/// chunk. A million locks take a second of processor time, so this must not block the node.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct SnapshotRestorePlan {
    /// The ID of the snapshot, according to the peer.
    pub id: SnapshotId,
    /// The limits of the machine.
    pub limits: machine::Limits,
    /// The seed of the machine's indexes.
    pub seed: Seed,
    /// Which parts of the state the machine keeps.
    pub scope: StateScope,
}

impl SnapshotRestorePlan {
    /// Restores the machine from the chunks.
    pub fn restorer(&self) -> SnapshotRestorer {
        SnapshotRestorer::new(self.id, self.limits, self.seed).with_scope(self.scope)
    }
}

/// A machine that was replaced by another one.
#[derive(Debug)]
pub struct RetiredMachine(Box<Machine>);

impl RetiredMachine {
    pub(super) fn new(machine: Machine) -> Self {
        Self(Box::new(machine))
    }
}

/// Compares the last slot and the digest: equal logs give equal machines.
impl PartialEq for RetiredMachine {
    fn eq(&self, other: &Self) -> bool {
        let log = |machine: &Machine| (machine.applied(), machine.digest());
        log(&self.0) == log(&other.0)
    }
}

/// Why a server must stop.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum HaltReason {
    /// Two different values were accepted for one slot and ballot. This is a bug, or a peer sent
    /// wrong data.
    #[error("slot {slot} was accepted twice under ballot {ballot} with different values")]
    TwoValues {
        /// The slot.
        slot: Slot,
        /// The ballot.
        ballot: Ballot,
    },
    /// This server was removed from the cluster, and the cluster works without it.
    #[error("this server was removed from the cluster at change {change}")]
    Removed {
        /// The last change of the configuration that this server learned.
        change: ChangeId,
    },
    /// A new epoch has begun in which this server keeps the locks and did not before, or the other
    /// way round. The host must open it again from its disk at once.
    #[error("the role of this server changes with epoch {epoch}: it must be restarted")]
    Role {
        /// The new epoch.
        epoch: Epoch,
    },
    /// Most other servers, or the only one, have another state after the same log.
    #[error(
        "after slot {slot} the state of this server differs from that of the others: its memory is faulty, or there is a bug"
    )]
    StateDiverged {
        /// The last slot that this server applied.
        slot: Slot,
    },
    /// The log goes on by rules that this version does not have.
    #[error(
        "the cluster uses level {level}, and this program knows level {} at most: install a newer version of Tenure",
        Level::LATEST.get()
    )]
    UnknownLevel {
        /// The number of the level.
        level: u16,
    },
    /// This version cannot read a decided entry of the log.
    #[error("slot {slot} was decided, but can't be read from the log")]
    Unreadable {
        /// The slot of the entry.
        slot: Slot,
    },
}

/// What a client tried to prove with a wrong token or secret.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum BadProofTarget {
    /// That it has this grant.
    Grant {
        /// One of its locks.
        key: Key,
        /// The fence of the grant.
        fence: Fence,
    },
    /// That it has this session.
    Session(SessionId),
}

/// An event that may interest an operator.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum OperatorEvent {
    /// This server leads.
    Leading {
        /// The ballot under which it leads.
        ballot: Ballot,
    },
    /// This server follows a leader, or looks for one.
    Following {
        /// The leader. None if this server knows none.
        leader: Option<NodeId>,
    },
    /// A majority has accepted an entry that this leader proposed.
    Decided {
        /// The slot of the entry.
        slot: Slot,
        /// The time since the entry was proposed.
        took: Duration,
        /// The IDs of the requests in the entry, if they have any.
        traces: Vec<TraceId>,
    },
    /// A grant ended by an entry of this leader. Only the leader reports it, so it is reported
    /// once.
    Ended(EndedGrant),
    /// A new epoch begins at this server.
    Epoch {
        /// The voters of the epoch.
        membership: Membership,
    },
    /// This leader begins a leader transfer.
    HandingOver {
        /// The server that is to lead.
        to: NodeId,
        /// The reason for the transfer.
        why: TransferReason,
    },
    /// A leader transfer failed: no server is fit, or the chosen one did not take over in time.
    KeepsLeading {
        /// The server that was to lead, if one was named.
        to: Option<NodeId>,
    },
    /// This server lags so far behind that it fetches a snapshot.
    Fetching {
        /// The snapshot.
        id: SnapshotId,
        /// The first peer from which it fetches.
        from: NodeId,
    },
    /// This server has installed a snapshot that it fetched. It replaces the log up to the
    /// snapshot's slot.
    Installed {
        /// The snapshot.
        id: SnapshotId,
    },
    /// A fetched snapshot does not match its ID. This server fetches it again.
    BadSnapshot {
        /// The snapshot.
        id: SnapshotId,
        /// The peer that sent the last chunk.
        from: NodeId,
    },
    /// The disk did not store a snapshot. The log is not truncated.
    SnapshotFailed {
        /// The snapshot.
        id: SnapshotId,
    },
    /// A client showed a wrong token or secret, and was refused. Reported at most once per second
    /// and zone.
    WrongProof {
        /// What the client tried to prove. This is from the latest attempt.
        of: BadProofTarget,
        /// How many attempts there were since the last report.
        times: u64,
    },
    /// A request for the audit log.
    Audited(Box<AuditRecord>),
    /// An operator took a grant from its holder, which may not know it yet.
    Forced {
        /// Its locks.
        keys: Vec<Key>,
        /// The fence of the grant.
        fence: Fence,
        /// The operator, and the reason.
        cause: Cause,
    },
    /// An operator asked a holder to release its grant. The holder gets a message.
    Revoked {
        /// Its locks.
        keys: Vec<Key>,
        /// The fence of the grant.
        fence: Fence,
        /// The time until the holder loses the grant.
        left: Duration,
        /// The operator, and the reason.
        cause: Cause,
    },
    /// An operator ended a session. Its client may not know it yet.
    Killed {
        /// The session.
        session: SessionId,
        /// The operator, and the reason.
        cause: Cause,
    },
    /// A server's clock is wrong. The cluster ignores it and the server keeps running, but a second
    /// wrong clock would do harm.
    ClockOff {
        /// The server.
        node: NodeId,
        /// How many milliseconds the clock gained on the others in ten seconds. Negative if it lost
        /// time.
        ahead_ms: i64,
    },
    /// After a restart a peer has less than it acknowledged before: its disk lost data. The peer's
    /// votes do not count until there is another leader. Replace it.
    Reverted {
        /// The peer.
        peer: NodeId,
        /// The last slot that it had acknowledged.
        acked: Slot,
        /// The last slot that it has.
        upto: Slot,
    },
}

/// The answer to a request.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// The result of a command in the log. `Answer::Queued` is not final: another reply follows for
    /// the same request when the ticket ends.
    Decided {
        /// The result.
        answer: Answer,
        /// The grant's token or the session's secret, if the answer gives one.
        token: Option<Token>,
        /// The item of a grant that holds a channel of a work queue.
        item: Option<Box<ItemView>>,
        /// The slot of the command.
        slot: Slot,
        /// To be reported with [`Admin::Unheard`] if the client does not get this answer.
        ///
        /// [`Admin::Unheard`]: super::input::Admin::Unheard
        unheard: Option<UndeliveredGrant>,
    },
    /// The session's secret is correct.
    Resumed,
    /// The result of a query.
    Read(LogPoint, QueryResult),
    /// The log gave no answer.
    Failed(Failure),
}

/// Why a server takes no clients.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum NotReady {
    /// A peer has had a newer configuration for a while, and this server has not learned it yet.
    #[error("it has not learned configuration {newer} yet")]
    Behind {
        /// The configuration of the peer.
        newer: ConfigVersion,
    },
    /// A peer has another configuration with the same past, and no quorum agrees with this server.
    #[error("its configuration and the one at {other} have different histories")]
    Forked {
        /// The configuration of the peer.
        other: ConfigVersion,
    },
    /// It hears fewer members than the policy requires.
    #[error("it is connected to {members} members, itself included, and members_min is {wanted}")]
    Alone {
        /// How many members it hears, itself included.
        members: usize,
        /// How many members the policy requires.
        wanted: usize,
    },
    /// The server is about to stop.
    #[error("it is about to stop")]
    Draining,
    /// It only votes, and keeps no locks.
    #[error("it is a quorum-only server, without locks")]
    OnlyVotes,
    /// The zone of the request belongs to another group, or this group has not adopted it.
    #[error(
        "the request can't be forwarded to the group of its zone, which may be down or moving the zone: try a new connection, or see `tenure group ls`"
    )]
    OtherGroup,
    /// This server did not know the zone of the request when that arrived, and has learned of it since.
    #[error("it has only just learned of the zone: repeat the request")]
    NewZone,
    /// The zone of the request is paused for a move.
    #[error("the zone is being moved to another group: try again in a moment")]
    ZoneMoving,
    /// Its group is new or restored, and has not copied the users and zones of home.
    #[error("its group waits for the users and zones of home: try again, or see `tenure group ls`")]
    NoFirstCopy,
    /// Its operator wants to take it down, and sends its clients to other servers.
    #[error("it is draining: `tenure member undrain {node}` lets it serve again")]
    Drained {
        /// The number of this server.
        node: NodeId,
    },
}
