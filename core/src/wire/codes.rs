//! The number and name of every refusal and failure, the same for all protocols.
//!
//! Numbers and names never change and are never reused, because scripts and clients rely on them.
//! The hundreds tell what refused: 1 the log, 2 the server without the log, 3 the protocol.

use crate::node::output::Failure;
use crate::protocol::answer::Refusal;

/// Whether a refused or failed request was applied.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Outcome {
    /// Nothing changed.
    NotApplied,
    /// The request may have been applied, or may still be.
    Unknown,
    /// The request was applied.
    Applied,
}

impl Outcome {
    /// The outcome's name in problem documents.
    pub const fn name(self) -> &'static str {
        match self {
            Self::NotApplied => "not_applied",
            Self::Unknown => "unknown",
            Self::Applied => "applied",
        }
    }

    /// The outcome's number in the native protocol.
    pub const fn number(self) -> u8 {
        match self {
            Self::NotApplied => 0,
            Self::Unknown => 1,
            Self::Applied => 2,
        }
    }

    /// The outcome with this number. An unknown number gives [`Outcome::Unknown`], which promises
    /// least.
    pub const fn from_number(number: u64) -> Self {
        match number {
            0 => Self::NotApplied,
            2 => Self::Applied,
            _ => Self::Unknown,
        }
    }
}

/// One kind of refusal or failure.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Code {
    /// The number in the native protocol.
    pub number: u16,
    /// The name in HTTP, on the command line and in logs.
    pub name: &'static str,
    /// Whether the same request, unchanged, may succeed later.
    pub retryable: bool,
    /// Whether the request was applied.
    pub outcome: Outcome,
}

macro_rules! codes {
    ($($(#[$doc:meta])* $code:ident = $number:literal $name:literal $retryable:ident $outcome:ident,)*) => {
        $(
            $(#[$doc])*
            pub const $code: Code = Code {
                number: $number,
                name: $name,
                retryable: codes!(@ $retryable),
                outcome: Outcome::$outcome,
            };
        )*

        /// All codes.
        pub const ALL: &[Code] = &[$($code),*];
    };
    (@ retryable) => { true };
    (@ lasting) => { false };
}

codes! {
    /// Another client has the lock.
    HELD = 101 "held" retryable NotApplied,
    /// The wait ended before the lock was free.
    WAIT_TIMEOUT = 102 "wait-timeout" retryable NotApplied,
    /// The claim was cancelled while it waited.
    CANCELLED = 103 "cancelled" lasting NotApplied,
    /// The grant was released, has expired, or never existed.
    NOT_HELD = 104 "not-held" lasting NotApplied,
    /// The grant has no ttl of its own.
    NOT_LEASED = 105 "not-leased" lasting NotApplied,
    /// No claim waits under this ticket.
    NO_SUCH_TICKET = 106 "no-such-ticket" lasting NotApplied,
    /// The session has expired, was closed, or never existed. What became of an earlier attempt of this request is
    /// forgotten.
    SESSION_GONE = 107 "session-gone" lasting Unknown,
    /// Another live session has this identifier.
    IDENTIFIER_IN_USE = 108 "identifier-in-use" retryable NotApplied,
    /// Too many answers of the session are unconfirmed.
    SESSION_BUSY = 109 "session-busy" retryable NotApplied,
    /// The client has confirmed this answer, or that to a later request, and repeats the request.
    FORGOTTEN = 110 "forgotten" lasting Unknown,
    /// Another request had this id.
    REQUEST_ID_REUSED = 111 "request-id-reused" lasting NotApplied,
    /// A table of the zone is full, or the user has as many locks as allowed.
    QUOTA = 112 "quota" retryable NotApplied,
    /// The shared configuration has changed since the client read it.
    CONFIG_MOVED = 114 "config-moved" lasting NotApplied,
    /// The shared configuration cannot be like this.
    CONFIG_UNFIT = 115 "config-unfit" lasting NotApplied,
    /// No invitation has this secret.
    NOT_INVITED = 116 "not-invited" lasting NotApplied,
    /// Another server has used the invitation.
    INVITATION_USED = 117 "invitation-used" lasting NotApplied,
    /// The invitation has expired.
    INVITATION_OVER = 118 "invitation-over" lasting NotApplied,
    /// The lock is a semaphore, and the claim has another capacity or asks for a mode.
    HAS_CAPACITY = 119 "has-capacity" lasting NotApplied,
    /// The lock is not in use as a semaphore.
    NO_PERMITS = 120 "no-permits" lasting NotApplied,
    /// The session holds the lock by a re-entrant grant that does not cover the claim.
    NOT_COVERED = 121 "not-covered" lasting NotApplied,
    /// The session has entered the lock more than once.
    ENTERED = 122 "entered" retryable NotApplied,
    /// A conversion of the grant waits.
    CONVERTING = 123 "converting" retryable NotApplied,
    /// Another conversion already waits for this grant.
    UPGRADE_DEADLOCK = 124 "upgrade-deadlock" retryable NotApplied,
    /// The session would wait for itself; the rows show the cycle.
    DEADLOCK = 128 "deadlock" lasting NotApplied,
    /// Too many clients hold and wait to exclude a deadlock.
    SEARCH_LIMIT = 129 "search-limit" retryable NotApplied,
    /// The lock is not held under the given fence.
    FENCE_CHANGED = 130 "fence-changed" lasting NotApplied,
    /// The session to end has ended, or never existed.
    NO_SUCH_SESSION = 131 "no-such-session" lasting NotApplied,
    /// An operator has revoked the grant, so it gets no more than it has.
    REVOKED = 132 "revoked" lasting NotApplied,
    /// The lock has taints that the claim does not tolerate.
    TAINTED = 133 "tainted" lasting NotApplied,
    /// Another version is written on the lock.
    VERSION_MOVED = 134 "version-moved" lasting NotApplied,
    /// A higher fence has passed the lock's gate.
    FENCE_BEHIND = 135 "fence-behind" lasting NotApplied,
    /// An operator, or the freeze of a restore, has closed the zone.
    ZONE_CLOSED = 136 "zone-closed" retryable NotApplied,
    /// The claim was granted, and the grant has ended since.
    OVER = 137 "over" lasting Applied,
    /// A limit has no room for the claim.
    LIMITED = 138 "limited" retryable NotApplied,
    /// There is no limit or override with this name.
    NO_SUCH_LIMIT = 139 "no-such-limit" lasting NotApplied,
    /// Another limit has this group, or this limit has another one.
    LIMIT_CONFLICT = 140 "limit-conflict" lasting NotApplied,
    /// No channel that the worker accepts was ready in time.
    NO_ITEM = 141 "no-item" retryable NotApplied,
    /// The queue has no such item, or the grant has none.
    NO_SUCH_ITEM = 142 "no-such-item" lasting NotApplied,
    /// A worker has the item.
    ITEM_TAKEN = 143 "item-taken" retryable NotApplied,
    /// The claim's owner holds one of its locks already.
    OWNED = 144 "owned" retryable NotApplied,
    /// A value is out of bounds, found by the log.
    INVALID_COMMAND_BODY = 113 "invalid-command-body" lasting NotApplied,

    /// A queue of the server is full.
    BUSY = 201 "busy" retryable NotApplied,
    /// No leader or no majority was there in time.
    NO_QUORUM = 202 "no-quorum" retryable NotApplied,
    /// The request was proposed, and not answered in time, or its server was cut off while it waited. A retry with the same id tells the outcome.
    OUTCOME_UNKNOWN = 203 "outcome-unknown" retryable Unknown,
    /// The token, secret or signature is wrong.
    BAD_PROOF = 204 "bad-proof" lasting NotApplied,
    /// A value is out of bounds, found by the server.
    INVALID = 205 "invalid" lasting NotApplied,
    /// The server's disk is full. Another server may have space.
    DISK_FULL = 206 "disk-full" retryable NotApplied,

    /// The server takes no clients. Another one may.
    NOT_READY = 207 "not-ready" retryable NotApplied,
    /// The limit of the zone, or of the user, for this second is used up.
    TOO_FAST = 208 "too-fast" retryable NotApplied,
    /// The API key is unknown or expired, or the client sent none where one is needed.
    UNAUTHENTICATED = 209 "unauthenticated" lasting NotApplied,
    /// The user has no right to this.
    FORBIDDEN = 210 "forbidden" lasting NotApplied,
    /// The log index that the request was sent after is too old. Repeat it with that of this answer.
    LATE = 211 "late" retryable NotApplied,

    /// The server does not know this execute command.
    INVALID_COMMAND = 301 "invalid-command" lasting NotApplied,
    /// A string is over its limit. The connection is closed.
    TOO_LONG = 302 "too-long" lasting NotApplied,
    /// The stream number is above 63. The connection is closed.
    BAD_STREAM = 303 "bad-stream" lasting NotApplied,
    /// A register that the command needs is not set.
    MISSING = 304 "missing" lasting NotApplied,
    /// The command cannot use the value of a register.
    BAD_VALUE = 305 "bad-value" lasting NotApplied,
    /// There is no such zone.
    UNKNOWN_ZONE = 306 "unknown-zone" lasting NotApplied,
    /// The server is of another cluster.
    WRONG_CLUSTER = 307 "wrong-cluster" lasting NotApplied,
    /// The session was neither opened nor resumed on this connection.
    UNPROVED_SESSION = 308 "unproved-session" retryable NotApplied,
    /// The command or register has a number, but this version does not serve it.
    UNSUPPORTED = 309 "unsupported" lasting NotApplied,
    /// There is no such resource, or it has no such verb.
    NOT_FOUND = 310 "not-found" lasting NotApplied,
    /// The resource does not support this method.
    METHOD_NOT_ALLOWED = 311 "method-not-allowed" lasting NotApplied,
    /// The request has no such parameter or field.
    UNKNOWN_FIELD = 312 "unknown-field" lasting NotApplied,
    /// The body is neither a form nor JSON.
    UNSUPPORTED_MEDIA_TYPE = 313 "unsupported-media-type" lasting NotApplied,
    /// The condition names another fence than the token or the request.
    FENCE_MISMATCH = 314 "fence-mismatch" lasting NotApplied,
}

/// The code of a refusal.
pub const fn of_refusal(refusal: &Refusal) -> Code {
    match refusal {
        Refusal::Held { .. } => HELD,
        Refusal::WaitTimeout { .. } => WAIT_TIMEOUT,
        Refusal::Cancelled => CANCELLED,
        Refusal::NotHeld => NOT_HELD,
        Refusal::Over => OVER,
        Refusal::Outdated => NO_QUORUM,
        Refusal::NotLeased => NOT_LEASED,
        Refusal::NoSuchTicket | Refusal::TicketHasLimits => NO_SUCH_TICKET,
        Refusal::SessionGone | Refusal::SessionKilled => SESSION_GONE,
        Refusal::NoSuchSession => NO_SUCH_SESSION,
        Refusal::IdentifierInUse => IDENTIFIER_IN_USE,
        Refusal::SessionBusy => SESSION_BUSY,
        Refusal::Forgotten => FORGOTTEN,
        Refusal::RequestIdReused => REQUEST_ID_REUSED,
        Refusal::Quota { .. } | Refusal::MetadataFull { .. } | Refusal::UserFull(_) => QUOTA,
        Refusal::HasCapacity { .. } => HAS_CAPACITY,
        Refusal::NoPermits => NO_PERMITS,
        Refusal::NotCovered { .. } => NOT_COVERED,
        Refusal::Entered { .. } => ENTERED,
        Refusal::Converting => CONVERTING,
        Refusal::Revoked => REVOKED,
        Refusal::Owned { .. } => OWNED,
        Refusal::Tainted { .. } => TAINTED,
        Refusal::VersionMoved { .. } => VERSION_MOVED,
        Refusal::FenceBehind { .. } => FENCE_BEHIND,
        Refusal::ZoneClosed | Refusal::RestoreFreeze { .. } => ZONE_CLOSED,
        Refusal::UpgradeDeadlock { .. } => UPGRADE_DEADLOCK,
        Refusal::Deadlock { .. } => DEADLOCK,
        Refusal::SearchLimit => SEARCH_LIMIT,
        Refusal::FenceChanged { .. } => FENCE_CHANGED,
        Refusal::Limited { .. } => LIMITED,
        Refusal::NoSuchLimit | Refusal::LimitNotApplicable { .. } => NO_SUCH_LIMIT,
        Refusal::GroupInUse { .. } | Refusal::OtherGroup => LIMIT_CONFLICT,
        Refusal::NoItem => NO_ITEM,
        Refusal::NoSuchItem => NO_SUCH_ITEM,
        Refusal::ItemTaken => ITEM_TAKEN,
        Refusal::ConfigMoved { .. } => CONFIG_MOVED,
        Refusal::ConfigUnfit { .. } => CONFIG_UNFIT,
        Refusal::Invalid { .. } => INVALID_COMMAND_BODY,
    }
}

/// The code of a failure.
pub const fn of_failure(failure: &Failure) -> Code {
    match failure {
        Failure::Busy => BUSY,
        Failure::DiskFull => DISK_FULL,
        Failure::TooFast | Failure::UserTooFast(_) => TOO_FAST,
        Failure::NotReady(_) => NOT_READY,
        Failure::NoQuorum | Failure::Stalled => NO_QUORUM,
        Failure::Unknown | Failure::CutOff => OUTCOME_UNKNOWN,
        Failure::BadProof => BAD_PROOF,
        Failure::Invalid(_) => INVALID,
        Failure::Unauthenticated(_) => UNAUTHENTICATED,
        Failure::Forbidden(_) => FORBIDDEN,
        Failure::Late { .. } => LATE,
        Failure::NoSuchZone => UNKNOWN_ZONE,
    }
}

/// Whether the code means that the server serves no requests for the moment: it is not ready, has
/// no space, or has too much to do. A missing majority is not among these, since it says no more
/// than silence does.
pub const fn is_no_service(number: u16) -> bool {
    number == NOT_READY.number
        || number == DISK_FULL.number
        || number == BUSY.number
        || number == TOO_FAST.number
}

/// The code with this number, if this version has it.
pub fn by_number(number: u16) -> Option<Code> {
    ALL.iter().find(|code| code.number == number).copied()
}

#[cfg(test)]
mod tests;
