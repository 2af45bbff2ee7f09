//! What a query has read, and at which point of the log.

use crate::base::ids::{NodeId, Slot, SnapshotId};
use crate::base::time::ClusterTime;
use crate::config::{Right, SharedConfig};
use crate::machine::ZoneUsage;
use crate::machine::snapshot::ZoneExtract;
use crate::node::input::{Proof, Token};
use crate::protocol::answer::Refusal;
use crate::query::{
    BlockedView, DetailedEventPage, DryRun, HistoryAccess, ItemView, LimitView, LockView, Page,
    PositionView, QueueView, RequestState, RowPage, SessionContents, SessionView, Verdict,
    WaiterNames,
};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

/// The point of the log at which a result is true.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct LogPoint {
    /// The last slot that the server has applied.
    pub slot: Slot,
    /// The agreed time from which remaining times and ages count. For a linearizable read, it is the
    /// leader's time when it was asked.
    pub stamp: ClusterTime,
}

/// The result of a query.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum QueryResult {
    /// The state of one lock.
    Lock(LockView),
    /// A page of a list of locks.
    Locks(Page),
    /// Whether a grant holds.
    Verdict(Verification),
    /// The grant of an owner. `None` if the owner does not hold the lock.
    OwnedGrant(Option<Proof>),
    /// The position of a claim. `None` if it no longer waits.
    Position(Option<PositionView>),
    /// A page of waiting claims, the oldest first.
    Waiting(RowPage<BlockedView>),
    /// The users and owners of a lock's waiters.
    WaiterNames(Vec<WaiterNames>),
    /// What has become of a request.
    RequestState(RequestState),
    /// What would happen to a request.
    DryRun(DryRun),
    /// A page of sessions, in the order of their numbers.
    Sessions(RowPage<SessionView>),
    /// The grants and claims of one session.
    SessionContents(SessionHoldings),
    /// A page of limits and overrides, or the refusal if the named limit does not exist or too many apply.
    Limits(Result<RowPage<LimitView>, Refusal>),
    /// A page of work queues.
    Queues(RowPage<QueueView>),
    /// A page of the items of a work queue.
    Items(RowPage<ItemView>),
    /// Past events of some locks.
    Events(DetailedEventPage),
    /// What a search of the history on disk needs.
    History(Box<HistoryAccess>),
    /// The configuration that all servers share.
    Config(ConfigView),
    /// The servers of the cluster.
    Servers(ServerList),
    /// The user that the client is.
    Me(CurrentUser),
    /// A durable snapshot for a backup.
    Snapshot(SnapshotId),
    /// The zones that are paused for a move.
    Extract(Box<ZoneExtract>),
}

/// The check of a grant.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Verification {
    /// Whether the grant holds.
    pub verdict: Verdict,
    /// The lock delay of the grant, if it holds.
    pub lock_delay_ms: u64,
}

/// What a session has, with the tokens that prove it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct SessionHoldings {
    /// The grants and claims, or the refusal if there is no such session.
    pub contents: Result<SessionContents, Refusal>,
    /// The tokens of the grants, in the same order.
    pub tokens: Vec<Token>,
}

/// The shared configuration, with the state that its readers need.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ConfigView {
    /// Without the box, it would be the largest part of every reply.
    pub shared: Box<SharedConfig>,
    /// How much of its quota each zone uses, ordered by the zones' IDs.
    pub used: Vec<ZoneUsage>,
    /// For [`SharedConfig::allows_tunnel`].
    pub was_founded_with_tunnel: bool,
}

/// The servers of the cluster, as the answering one knows them.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ServerList {
    /// All servers, ordered by number.
    pub nodes: Vec<NodeId>,
    /// The leader.
    pub leader: Option<NodeId>,
    /// The rolling digest of the answering server's state. Zero if it keeps no locks.
    pub digest: u64,
}

/// The user that a client is.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct CurrentUser {
    /// The user's name. Empty for a client that need not authenticate.
    pub user: String,
    /// The permissions that rules give this user.
    pub rights: Vec<Right>,
}

impl QueryResult {
    /// The refusal that takes the place of the result.
    pub const fn refusal(&self) -> Option<&Refusal> {
        if let Self::Limits(Err(refusal))
        | Self::SessionContents(SessionHoldings {
            contents: Err(refusal),
            ..
        }) = self
        {
            Some(refusal)
        } else {
            None
        }
    }
}
