//! The requests that a program can ask a server to explain.

use super::{Acquire, LockSet};
use crate::{Bytes, Fence, Force, Group, ItemId, ItemState, Key, Kill, PrivateKey, Proof};
use crate::{SessionId, TagEdit, Tags, TicketId, Token, Write};
use tenure_core::base::ids::RequestId;
use tenure_core::node::input::{ClientRequest as Core, Convert, Query, Watch};

/// Defines the enum. The arguments are the variants that have the same fields in `tenure_core`.
macro_rules! define_request {
    ($($name:ident $(($value:ident: $value_type:ty))? $({ $($field:ident: $type:ty),* })?,)*) => {
        /// A request, for [`Client::explain`](crate::Client::explain). Times are in milliseconds.
        #[derive(Clone, Debug, Eq, PartialEq)]
        #[expect(missing_docs, reason = "the methods of `Client` describe the requests")]
        pub enum ClientRequest {
            Acquire(Acquire),
            /// See [`Proof::convert`].
            Convert(Convert<LockSet>),
            /// See [`Self::edit_tags`].
            Admin(TagEdit),
            Explain { ask: Box<Self>, is_stale: bool },
            Elsewhere { zone: String, ask: Box<Self> },
            $($name $(($value_type))? $({ $($field: $type),* })?,)*
        }

        impl ClientRequest {
            pub(crate) fn into_core(self) -> Core {
                match self {
                    Self::Acquire(claim) => Core::Acquire(claim.into_core()),
                    Self::Convert(convert) => Core::Convert(convert.proof().convert(convert.parts.locks, convert.wait_ms)),
                    Self::Admin(edit) => Core::EditTags { edit },
                    Self::Explain { ask, is_stale } => Core::Explain { body: ask.into_core().into(), is_stale },
                    Self::Elsewhere { zone, ask } => Core::Elsewhere { zone, body: ask.into_core().into() },
                    $(Self::$name $(($value))? $({ $($field),* })? => Core::$name $(($value))? $({ $($field),* })?,)*
                }
            }

            /// The request with a signature by this private key. None if it carries no proof, or one that
            /// is bound to another key.
            pub fn signed(&self, by: &PrivateKey) -> Option<Self> {
                Some(match (self, self.clone().into_core().signed(by)?) {
                    (Self::Convert(old), Core::Convert(new)) => Self::Convert(Convert { bound: new.bound, ..old.clone() }),
                    (Self::Explain { ask, is_stale }, _) => Self::Explain { ask: ask.signed(by)?.into(), is_stale: *is_stale },
                    $((_, Core::$name $(($value))? $({ $($field),* })?) => Self::$name $(($value))? $({ $($field),* })?,)*
                    _ => return None,
                })
            }
        }
    };
}

define_request! {
    Release { proof: Proof, all: bool },
    ReleaseAtLeast { proof: Proof, at_least_ms: u64 },
    Adopt { proof: Proof },
    Transfer { proof: Proof, to: TicketId },
    Renew { proof: Proof, ttl_ms: Option<u64> },
    Complete { proof: Proof },
    FailAttempt { proof: Proof },
    ReportFailure { proof: Proof, exit_status: Option<i32>, reason: String },
    Cancel { ticket: TicketId },
    Withdraw { claim: RequestId },
    OpenSession { ttl_ms: u64, identifier: Bytes, threads: bool, grace_ms: Option<u64> },
    KeepAlive { session: SessionId },
    CloseSession { session: SessionId },
    Resume { session: SessionId, secret: Token },
    Resize { key: Key, capacity: u32 },
    Pass { key: Key, fence: Option<Fence> },
    Write { write: Box<Write>, proof: Option<Proof> },
    TaintPrefix { prefix: Key, taints: Tags },
    SetLimit { name: String, group: Group, max: Option<u32> },
    SetRateLimit { name: String, group: Group, max: Option<u32>, period_ms: u64 },
    RemoveLimit { name: String },
    Push { channel: Key, data: Bytes, replace: bool, delay_ms: u64, priority: u8, attempts: u32, retries_last: bool },
    RetryItem { queue: Key, item: ItemId },
    DropItem { queue: Key, item: ItemId },
    DropFailedItem { queue: Key, item: ItemId },
    Force(force: Force),
    Kill(kill: Kill),
    Read(query: Query),
    Stale(query: Query),
    Watch(watch: Watch),
    Servers,
    Me,
}

impl ClientRequest {
    /// The request that sets and removes labels or taints by name.
    pub const fn edit_tags(edit: TagEdit) -> Self {
        Self::Admin(edit)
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

    /// Makes the requests that remove the items of a list of this state.
    pub fn drop_item_in(state: Option<ItemState>) -> fn(Key, ItemId) -> Self {
        match state == Some(ItemState::Failed) {
            true => |queue, item| Self::DropFailedItem { queue, item },
            false => |queue, item| Self::DropItem { queue, item },
        }
    }
}

/// How servers classified requests when the type was released. The client does not use these.
#[doc(hidden)]
impl ClientRequest {
    pub fn inner(&self) -> &Self {
        match self {
            Self::Explain { ask, .. } | Self::Elsewhere { ask, .. } => ask.inner(),
            _ => self,
        }
    }

    pub const fn gives_back(&self) -> Option<&Proof> {
        match self {
            Self::Release { proof, .. }
            | Self::ReleaseAtLeast { proof, .. }
            | Self::Complete { proof }
            | Self::FailAttempt { proof }
            | Self::ReportFailure { proof, .. } => Some(proof),
            _ => None,
        }
    }

    pub const fn session(&self) -> Option<SessionId> {
        match self {
            Self::Resume { session, .. }
            | Self::KeepAlive { session }
            | Self::CloseSession { session } => Some(*session),
            _ => None,
        }
    }

    pub fn proved_in(&self) -> Option<Option<SessionId>> {
        self.clone().into_core().proved_in()
    }

    pub const fn is_clients(&self) -> bool {
        !matches!(self, Self::Servers | Self::Me)
    }

    pub const fn is_of_zone(&self) -> bool {
        match self {
            Self::Explain { ask, .. } => ask.is_of_zone(),
            _ => !matches!(self, Self::Servers | Self::Me | Self::Elsewhere { .. }),
        }
    }

    // A program cannot build `Read`, `Stale` or `Watch`.
    pub const fn is_query(&self) -> bool {
        matches!(self, Self::Explain { .. } | Self::Servers | Self::Me)
    }

    pub const fn is_new_work(&self) -> bool {
        matches!(
            self,
            Self::Acquire(_) | Self::Convert(_) | Self::OpenSession { .. } | Self::Push { .. }
        )
    }

    pub const fn is_answered_here(&self) -> bool {
        !self.is_clients() || matches!(self, Self::Resume { .. } | Self::Elsewhere { .. })
    }

    pub const fn is_read(&self) -> bool {
        self.is_answered_here() || self.is_query()
    }
}
