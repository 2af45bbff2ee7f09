//! One operation of a client, with all its attempts.

use super::convert::Conversion;
use super::{ClientContext, ZONE};
use crate::Nanos;
use tenure_core::base::ids::{Fence, Slot, TicketId};
use tenure_core::config::Principal;
use tenure_core::node::input::Request;
use tenure_core::protocol::command::{Acquire, Command};
use tenure_core::protocol::key::Key;
use tenure_core::query::EventQuery;

#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "most operations are claims")]
pub(super) enum OpKind {
    Open,
    KeepAlive,
    Close,
    Resume,
    Acquire(Acquire),
    Release {
        fence: Fence,
    },
    /// The release of a grant that the client has handed over, or has found by its owner.
    ReleaseWithoutBelief,
    Adopt,
    Transfer {
        fence: Fence,
    },
    Renew {
        fence: Fence,
    },
    Convert(Box<Conversion>),
    Cancel,
    /// A change of a lock's data or capacity, of a limit, or of a queue's items.
    Write,
    /// A write of the taints of a prefix. A user gives up if it lacks the right.
    TaintPrefix {
        as_operator: bool,
    },
    /// An edit of labels or taints. A user gives up if it lacks the right.
    EditTags {
        as_operator: bool,
    },
    /// A claim with the key of an earlier one, and another search or count.
    ReuseKey,
    /// A detached claim, or its cancellation. The client does not rely on the grant.
    Booking,
    Inspect,
    Verify {
        /// Until when the client believed in the grant when it asked; zero if it did not.
        until: u64,
    },
    Position,
    /// The query of the lock history.
    Watch(EventQuery),
    /// The command of the dry run.
    DryRun(Box<Command>),
    /// A conversion of this grant to the modes that it has already.
    ConvertToSame(Fence),
    Forge,
    Force,
    Kill,
    Configure,
}

#[derive(Clone, Debug)]
pub(super) struct Op {
    pub(super) kind: OpKind,
    pub(super) request: Request,
    /// True time of the first attempt, for the checkers.
    pub(super) began: Nanos,
    /// The highest position of the log in any answer before the first attempt.
    pub(super) min_slot: Slot,
    /// The client's clock at the first attempt, from which deadlines count.
    pub(super) first_sent: u64,
    pub(super) sent: usize,
    pub(super) ticket: Option<TicketId>,
    /// The position of the log at which the claim was queued.
    pub(super) queued: Slot,
    pub(super) cancelling: bool,
    /// Whether the client disconnected and sent the request again.
    pub(super) disconnected: bool,
}

/// One attempt, at one server.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    pub(super) op: u64,
    pub(super) server: usize,
    /// The highest position of the log in any answer before this attempt.
    pub(super) min_slot: Slot,
}

impl OpKind {
    /// Whether the operation changes nothing, so that a retry is safe.
    pub(super) const fn is_read(&self) -> bool {
        matches!(
            self,
            Self::Inspect | Self::Verify { .. } | Self::Position | Self::Watch(_) | Self::DryRun(_)
        )
    }

    /// Whether the operation claims or converts this lock.
    pub(super) fn is_claim_for_lock(&self, key: &Key) -> bool {
        match self {
            Self::Acquire(acquire) => acquire.parts.of(key).is_some(),
            Self::Convert(change) => change.locks().of(key).is_some(),
            _ => false,
        }
    }
}

impl Op {
    /// Whether a user tries this without knowing that it will have the right.
    pub(super) fn ends_if_forbidden(&self) -> bool {
        matches!(
            self.kind,
            OpKind::TaintPrefix { .. } | OpKind::EditTags { .. }
        ) && self.request.principal != Principal::Local
    }

    /// The client gives up the operation, and no longer believes in a grant that it was converting.
    pub(super) fn abandon_converting_grant(&self, scene: &mut ClientContext<'_>) {
        if let OpKind::Convert(change) = &self.kind {
            scene.checkers.validity.on_abandoned(ZONE, change.fence());
        }
    }
}
