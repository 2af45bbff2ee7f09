//! Inputs of a node: everything that happens outside of it.

use super::Secrets;
use crate::base::feature_level::Level;
use crate::base::ids::{
    Ballot, Boot, Fence, ItemId, NodeId, RecordNo, RequestId, SessionId, Slot, SnapshotId, Tag,
    TicketId, TraceId, ZoneId,
};
use crate::base::time::{HostTime, TimeOfDay};
pub use crate::base::token::Token;
use crate::base::token::{Bound, SignedAction};
use crate::config::{Identity, Principal};
use crate::entry::Entry;
use crate::machine::Machine;
use crate::protocol::command::{
    Acquire, Command, Configure, Force, Kill, Operation, RetryIdentity, UndeliveredGrant, Write,
};
use crate::protocol::key::Key;
use crate::protocol::pool::Pool;
use crate::protocol::schema::schema;
use crate::protocol::tag_edit::TagEdit;
use crate::protocol::tags::Tags;
use crate::query::{
    EventQuery, Group, HeldBy, HistoryQuery, ItemQuery, ItemState, LimitQuery, Listing, LockSearch,
    Paging, PoolSearch, SessionQuery, TicketQuery,
};
pub use crate::replica::leader_fitness::DiskSpace;
use crate::replica::message::Message;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::Bytes;
use core::net::IpAddr;
pub use grant_proof_requests::{
    Convert, Proof, ProvableGrant, Verify, claim_signing_text, write_signing_text,
};
pub use request_timing::RequestTiming;

mod grant_proof_requests;
mod holder_exit;

pub use holder_exit::ExitTerms;
mod request_timing;
mod scheduling_cost;

/// Something that happened outside of the node.
///
/// `Input` and `Output` are not `non_exhaustive`: a new variant must stop every host from
/// compiling.
#[derive(Debug)]
pub enum Input {
    /// Time passed, and nothing else happened.
    Tick,
    /// The host has no more inputs at the moment. The node proposes the requests and sends the
    /// messages that it has gathered.
    ///
    /// Requests are gathered until this input, and while the leader syncs its last entry. A timer
    /// would delay an idle server, and a host that made batches would have to know what can be
    /// batched.
    Flush,
    /// A message of a peer arrived.
    Peer {
        /// The sender, as the transport proved it.
        from: NodeId,
        /// The sender's start. Messages of an earlier start are stale.
        boot: Boot,
        /// The message.
        message: Message,
    },
    /// The connection to a peer was made or lost. This is only a hint.
    Link {
        /// The peer.
        peer: NodeId,
        /// Whether the connection is up.
        up: bool,
    },
    /// Every record up to and including `through` is durable.
    Durable {
        /// The last durable record.
        through: RecordNo,
    },
    /// The superblock with this promise is durable.
    Promised {
        /// The promised ballot.
        ballot: Ballot,
    },
    /// The superblock with this level is durable.
    LevelStored {
        /// The stored level.
        level: Level,
    },
    /// Decided entries from the write-ahead log, as requested by `Output::Load`.
    Loaded {
        /// The slot of the first entry.
        first: Slot,
        /// Consecutive entries. Empty if the log does not have the first one.
        entries: Vec<Entry>,
    },
    /// The free space on the host's disk. The host reports it at the start if it is low, and then
    /// at each change. Records for which there is no space stay with the host until there is some.
    Space {
        /// How much space is left.
        space: DiskSpace,
    },
    /// A reading of the host's wall clock. The host gives one at the start, and whenever that clock
    /// has moved against its own.
    WallClock {
        /// When the clock was read.
        at: HostTime,
        /// What it showed.
        time: TimeOfDay,
    },
    /// A chunk of the snapshot under construction was written, or dropped together with the
    /// snapshot. There is room for another one. At most [`crate::base::limits::SNAPSHOT_CHUNKS_OPEN`]
    /// chunks of a node are on their way, so that a slow disk slows down the sweep and not the
    /// loop.
    ChunkStored {
        /// The slot of the snapshot.
        slot: Slot,
        /// The number of the chunk.
        index: u32,
    },
    /// The snapshot that `Output::SnapshotDone` completed is durable, and so is its name.
    SnapshotDurable {
        /// The snapshot.
        id: SnapshotId,
    },
    /// A snapshot that a peer sent is durable, as with `SnapshotDurable`, and was restored.
    SnapshotRestored {
        /// The snapshot.
        id: SnapshotId,
        /// The state that the snapshot holds.
        machine: Box<Machine>,
    },
    /// The snapshot that `Output::SnapshotDone` completed came from a peer and does not match `id`.
    /// The host deleted it.
    SnapshotBad {
        /// The snapshot.
        id: SnapshotId,
    },
    /// The snapshot that `Output::SnapshotDone` completed was not stored: there is no space for it,
    /// or the written data does not match `id`. The log is not truncated.
    SnapshotFailed {
        /// The snapshot.
        id: SnapshotId,
    },
    /// A chunk that `Output::LoadChunk` requested.
    ChunkLoaded {
        /// The snapshot.
        id: SnapshotId,
        /// The number of the chunk.
        index: u32,
        /// The content. None if the snapshot is gone or unreadable; then it is not requested again.
        bytes: Option<Bytes>,
    },
    /// An operator wants another server to lead. A server that does not lead passes this on to the
    /// leader.
    HandOver {
        /// The server that shall lead. None stands for the fittest.
        to: Option<NodeId>,
    },
    /// The token keys have changed, and with them the cluster's certificate authorities.
    Secrets {
        /// The new secrets.
        secrets: Secrets,
        /// The IDs of the authorities whose API keys are accepted.
        authorities: Vec<String>,
    },
    /// This server is about to stop. It takes no more clients and does not become leader. If it
    /// leads, it transfers that to another server. When `view().role` is no longer `leader`, the
    /// transfer is done. Without another fit server it never is.
    Stop,
    /// A request of a caller.
    Request {
        /// The caller's connection, and the number of the request.
        tag: Tag,
        /// The request. It is moved many times, and is several times as large as any other input.
        request: Box<Request>,
    },
    /// The caller of a request disconnected, and can get no answer.
    Gone {
        /// The request.
        tag: Tag,
        /// The caller was told that its claim waits, and may ask again at any time. The host gets
        /// one more answer, once the log knows this.
        returns: bool,
    },
    /// A caller's connection closed. `Gone` for each of its requests comes first.
    Closed {
        /// The connection, as in `Tag::conn` of its requests.
        conn: u64,
    },
    /// A connection has begun or ceased to lag behind with its answers. Its queries wait meanwhile.
    Congestion {
        /// The connection, as in [`Tag::conn`].
        conn: u64,
        /// Whether it lags behind.
        is_congested: bool,
    },
}

impl Input {
    /// The input for a request of a caller.
    pub fn request(tag: Tag, request: Request) -> Self {
        let request = Box::new(request);
        Self::Request { tag, request }
    }
}

/// A request of a client, or of the server itself.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Request {
    /// The zone of the request.
    pub zone: ZoneId,
    /// What the client proved about its identity.
    pub principal: Principal,
    /// The service's own user, for whom the service sends the request.
    pub on_behalf_of: Option<Box<str>>,
    /// How a retry is recognized. The client API has checked a session's secret already
    /// (`ClientRequest::Resume`).
    pub client: RetryIdentity,
    /// The ID of the request in the logs of all servers that handle it.
    pub trace: TraceId,
    /// The client's address, for the log. None for requests of the server itself.
    pub from: Option<IpAddr>,
    /// The key that a claim names, with its signature of the claim. None if the claim is not signed.
    pub claimant: Option<Box<Bound>>,
    /// When the request was sent and received.
    pub timing: RequestTiming,
    /// The operation.
    pub body: ClientRequest,
}

impl Request {
    /// The client that makes the request.
    pub(super) fn identity(&self) -> Identity {
        Identity {
            principal: self.principal,
            on_behalf_of: self.on_behalf_of.clone(),
        }
    }
}

schema! { requests [
    /// The operation that a caller requests.
    #[derive(Clone, Debug, Eq, PartialEq)]
    pub enum ClientRequest
] {
    /// Take a lock, or wait in its queue.
    Acquire(Acquire),
    /// Change the modes in which a grant holds its locks.
    Convert(Convert),
    /// Prove a session on a new connection.
    Resume {
        /// The session.
        session: SessionId,
        /// Its secret.
        secret: Token,
    },
    /// Take a grant from its holder, at once or after a delay.
    Force(Force),
    /// End the session of another client at once.
    Kill(Kill),
    /// Write data on a lock.
    Write {
        /// What to write. Its fence is that of the proof.
        write: Box<Write>,
        /// The grant on whose behalf the client writes, if any.
        proof: Option<Proof>,
    },
    /// [`Self::FailAttempt`] with the cause of the failure. Below the third level the cause is dropped.
    ReportFailure {
        /// The grant, with its proof.
        proof: Proof,
        /// The exit status of the worker's command.
        exit_status: Option<i32>,
        /// The worker's explanation, at most `REASON_BYTES_MAX` bytes.
        reason: String,
    },
    /// An operator's request. Only the HTTP API offers these.
    Admin(Admin),
    /// A linearizable query: the answer includes everything that was decided before the query.
    Read(Query),
    /// A query that any server answers at once from its own state, with or without a quorum. The
    /// answer was true at the slot that it names, and may be outdated.
    Stale(Query),
    /// Forecast the result of a request. The request is checked as usual, but not done.
    Explain {
        /// The request, which must be one that changes the state.
        body: Box<ClientRequest>,
        /// Whether this server answers alone, as with `Stale`.
        is_stale: bool,
    },
    /// Wait until something happens to some locks, or in a queue. Only this server answers, as it
    /// applies the log. The answer says from where to continue, at any server.
    Watch(Watch),
    /// List the servers.
    Servers,
    /// Ask which user the client is, and which rights it has.
    Me,
    /// A request for a zone that the adapter does not know. A user who may not see all zones gets the same
    /// answer as for an existing zone.
    Elsewhere {
        /// The name of the zone.
        zone: String,
        /// The request.
        body: Box<ClientRequest>,
    },
}}

/// A request to wait for an event.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Watch {
    /// The event.
    pub what: WatchTarget,
    /// How long to wait, in milliseconds. The maximum is `WATCH_MS_MAX`.
    pub wait_ms: u64,
}

/// An event for which a caller can wait.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum WatchTarget {
    /// Anything that happens to some locks after a given event, or from now on if there is none.
    Locks(EventQuery),
    /// A waiting claim moves in its queue, or no longer waits.
    Position {
        /// The ticket of the claim.
        ticket: TicketId,
        /// The position that the client knows.
        position: u64,
    },
}

/// A query, which changes nothing.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Query {
    /// The shared configuration.
    Config,
    /// A snapshot of the whole state, for a backup.
    Snapshot,
    /// A snapshot of the zones that are paused for a move.
    PausedZones,
    /// The state of one lock.
    Inspect {
        /// The lock.
        key: Key,
    },
    /// Whether a grant holds.
    Verify(Verify),
    /// The proof of the grant by which an owner of the caller's user holds a lock.
    OwnedGrant {
        /// Any lock of the grant.
        key: Key,
        /// The owner.
        owner: Bytes,
    },
    /// A list of locks.
    List(Listing),
    /// A list of the locks that have some words.
    Search(Box<LockSearch>),
    /// The locks of a pool that a claim for any of them should name.
    Pool(Box<PoolSearch>),
    /// A list with the first lock of a grant, whose only holder is that grant. It is empty if the grant
    /// has ended, or if the reader may see none of its locks.
    Holder {
        /// The fence of the grant.
        fence: Fence,
    },
    /// Past events of some locks, as far as the answering server remembers them.
    Events(EventQuery),
    /// What a search of this server's history on disk needs from the state.
    History(Box<HistoryQuery>),
    /// The position of a waiting claim.
    Position {
        /// The ticket of the claim.
        ticket: TicketId,
    },
    /// The same without the estimate, the claims ahead and the taints, which cost far more.
    BarePosition {
        /// The ticket of the claim.
        ticket: TicketId,
    },
    /// The users and owners of the waiters that `Inspect` shows.
    WaiterNames {
        /// The lock.
        key: Key,
    },
    /// What has become of a request of the caller's user. The client API has checked a session's secret.
    RequestState(RetryIdentity),
    /// The result that this command would have.
    Explain(Box<Command>),
    /// A list of sessions.
    Sessions(SessionQuery),
    /// The grants and claims of one session. The answer proves the grants, so the client API has
    /// checked the session's secret already (`ClientRequest::Resume`).
    SessionContents {
        /// The session.
        session: SessionId,
        /// Only grants with a higher fence are listed.
        after: Fence,
    },
    /// A list of waiting claims.
    Waiting(TicketQuery),
    /// A list of limits and overrides.
    Limits(LimitQuery),
    /// A list of the items of a work queue.
    Items(ItemQuery),
    /// A list of work queues.
    Queues(Paging),
}

impl Query {
    /// The list of the locks with such a holder.
    pub fn list_held_by(listing: Listing, held_by: HeldBy) -> Self {
        match held_by == HeldBy::default() {
            true => Self::List(listing),
            false => Self::Search(Box::new(LockSearch::new(listing, "").with_holder(held_by))),
        }
    }

    /// Whether this reads the state of a zone.
    pub(super) const fn is_of_zone(&self) -> bool {
        if let Self::Explain(command) = self {
            return !matches!(command.operation, Operation::Configure(_));
        }
        !matches!(self, Self::Config | Self::Snapshot | Self::PausedZones)
    }

    /// Whether the answer is a page, which may be large.
    pub const fn is_list(&self) -> bool {
        match self {
            Self::Config
            | Self::Snapshot
            | Self::PausedZones
            | Self::Inspect { .. }
            | Self::Verify(_)
            | Self::OwnedGrant { .. }
            | Self::Holder { .. }
            | Self::Position { .. }
            | Self::BarePosition { .. }
            | Self::WaiterNames { .. }
            | Self::RequestState(_)
            | Self::Explain(_) => false,
            Self::List(_)
            | Self::Search(_)
            | Self::Pool(_)
            | Self::Events(_)
            | Self::History(_)
            | Self::Sessions(_)
            | Self::SessionContents { .. }
            | Self::Waiting(_)
            | Self::Limits(_)
            | Self::Items(_)
            | Self::Queues(_) => true,
        }
    }

    /// Makes this a linearizable query, or one that a single server answers if `is_stale`.
    pub fn into_request(self, is_stale: bool) -> ClientRequest {
        if is_stale {
            ClientRequest::Stale(self)
        } else {
            ClientRequest::Read(self)
        }
    }
}

/// A request of an operator, or of a server itself.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Admin {
    /// Change the configuration that all servers share.
    Configure(Configure),
    /// Ask another server to lead. The answer lists the servers with the current leader. The new
    /// leader follows shortly afterwards, if one is fit.
    HandOver {
        /// The server that shall lead. None stands for the fittest.
        to: Option<NodeId>,
    },
    /// Report that a client did not get an answer. Only the server itself does so.
    Unheard(UndeliveredGrant),
}

impl ClientRequest {
    /// The request itself, without [`Self::Explain`] and [`Self::Elsewhere`] around it.
    pub fn inner(&self) -> &Self {
        if let Self::Explain { body: inner, .. } | Self::Elsewhere { body: inner, .. } = self {
            inner.inner()
        } else {
            self
        }
    }

    /// Releases one entry of a grant. If the grant is not re-entrant, this releases all of it.
    pub const fn release(proof: Proof) -> Self {
        Self::Release { proof, all: false }
    }

    /// Reports a failed attempt at an item, with what is known of its cause.
    pub fn fail_attempt(proof: Proof, exit_status: Option<i32>, reason: String) -> Self {
        match exit_status.is_none() && reason.is_empty() {
            true => Self::FailAttempt { proof },
            false => Self::ReportFailure {
                proof,
                exit_status,
                reason,
            },
        }
    }

    /// Makes the requests that remove the items of a list of this state. An item that is listed as
    /// failed stays if another client retries it first.
    pub fn drop_item_in(state: Option<ItemState>) -> fn(Key, ItemId) -> Self {
        match state == Some(ItemState::Failed) {
            true => |queue, item| Self::DropFailedItem { queue, item },
            false => |queue, item| Self::DropItem { queue, item },
        }
    }

    /// The proof of the grant that the request gives back, with or without a report on its item.
    pub const fn gives_back(&self) -> Option<&Proof> {
        if let Self::Release { proof, .. }
        | Self::ReleaseAtLeast { proof, .. }
        | Self::Complete { proof }
        | Self::FailAttempt { proof }
        | Self::ReportFailure { proof, .. } = self
        {
            Some(proof)
        } else {
            None
        }
    }

    /// Whether a server that takes no clients refuses this request. It still answers operators.
    pub const fn is_clients(&self) -> bool {
        !matches!(
            self,
            Self::Admin(_)
                | Self::Servers
                | Self::Me
                | Self::Read(Query::Config | Query::Sessions(_) | Query::Waiting(_))
                // Other servers copy the history of one that is drained before it is removed.
                | Self::Stale(Query::History(_))
                // It checks the permission for the status and the metrics, which answer in every state.
                | Self::Stale(Query::Config)
        )
    }

    /// Whether this is a list for operators that contains present claims or sessions.
    pub(in crate::node) const fn lists_live_claims(&self) -> bool {
        if let Self::Stale(Query::History(query)) = self {
            return query.live.is_some();
        }
        matches!(self, Self::Read(Query::Sessions(_) | Query::Waiting(_)))
    }

    /// Whether only the group that owns the request's zone can answer it.
    pub const fn is_of_zone(&self) -> bool {
        if let Self::Read(query) | Self::Stale(query) = self {
            return query.is_of_zone();
        }
        if let Self::Explain { body, .. } = self {
            return body.is_of_zone();
        }
        !matches!(
            self,
            Self::Admin(_) | Self::Servers | Self::Me | Self::Elsewhere { .. }
        )
    }

    /// Whether this changes nothing, so that it can be dropped when its caller disconnects.
    pub const fn is_query(&self) -> bool {
        matches!(
            self,
            Self::Read(_)
                | Self::Stale(_)
                | Self::Watch(_)
                | Self::Explain { .. }
                | Self::Servers
                | Self::Me
        )
    }

    /// The session that the request is about.
    pub const fn session(&self) -> Option<SessionId> {
        if let Self::Resume { session, .. }
        | Self::KeepAlive { session }
        | Self::CloseSession { session }
        | Self::Read(Query::SessionContents { session, .. }) = self
        {
            Some(*session)
        } else {
            None
        }
    }

    /// The proof of a request that is about one grant, and what its client signs.
    pub(super) const fn proof(&self) -> Option<(&Proof, SignedAction<'static>)> {
        schema!(signs [match self] {
            Self::ReportFailure { proof, .. } => Some((proof, SignedAction::Fail)),
            _ => None,
        })
    }

    const fn proof_mut(&mut self) -> Option<(&mut Proof, SignedAction<'static>)> {
        schema!(signs [match self] {
            Self::ReportFailure { proof, .. } => Some((proof, SignedAction::Fail)),
            _ => None,
        })
    }

    /// If the request is done in the name of a grant, the session that it belongs to. A write
    /// without a proof is done in the name of none.
    pub fn proved_in(&self) -> Option<Option<SessionId>> {
        if let Some((proof, _)) = self.proof() {
            Some(proof.session)
        } else if let Self::Convert(convert) = self {
            Some(convert.session)
        } else if let Self::Write { proof, .. } = self {
            Some(proof.as_ref().and_then(|proof| proof.session))
        } else {
            None
        }
    }

    /// Whether this asks for more than was granted before. A server that is short of disk space, or
    /// hears too few members, refuses that. It still serves what has begun, such as renewals and
    /// releases.
    pub const fn is_new_work(&self) -> bool {
        matches!(
            self,
            Self::Acquire(_) | Self::Convert(_) | Self::OpenSession { .. } | Self::Push { .. }
        )
    }

    /// Whether the answer needs no space in the log of this server.
    pub const fn is_answered_here(&self) -> bool {
        matches!(
            self,
            Self::Resume { .. }
                | Self::Stale(_)
                | Self::Servers
                | Self::Me
                | Self::Elsewhere { .. }
                | Self::Admin(Admin::HandOver { .. })
        )
    }

    /// Whether this needs no new entry in the log.
    pub const fn is_read(&self) -> bool {
        self.is_answered_here()
            || matches!(self, Self::Read(_) | Self::Explain { .. } | Self::Watch(_))
    }
}
