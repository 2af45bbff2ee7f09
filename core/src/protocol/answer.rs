//! The answers of the log to commands, and the events that it decides on its own.

use super::command::{Cause, CommandId, Lifetime, Mode};
use super::key::{Key, NameLint};
use super::lock_set::LockSet;
use super::schema::schema;
use super::tags::Tags;
use crate::base::ids::{Fence, ItemId, SessionId, TicketId, Version, ZoneId};
use crate::base::limits::TTL_MS_SHORT;
use crate::base::time::ClusterTime;
use crate::config::{ChangeConflict, ConfigVersion};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::Bytes;

mod exceeded_limits;

pub use exceeded_limits::{LimitFull, UserFull};

/// A claim that holds all of its locks.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Grant {
    /// The tenant.
    pub zone: ZoneId,
    /// The locks, each with its mode.
    pub parts: LockSet,
    /// Greater than every fence granted before in this zone.
    pub fence: Fence,
    /// What ends the grant.
    pub life: Lifetime,
    /// The session that the grant belongs to, if any. The token proves it too.
    pub session: Option<SessionId>,
    /// The holder's name, for people.
    pub holder: Bytes,
    /// What is left of the grant's life at this answer, in milliseconds of agreed time. `None` if
    /// it has no end of its own.
    pub remaining_ms: Option<u64>,
    /// Whether this answers a retry. It then states the present state and extends nothing (rule
    /// 15).
    pub replayed: bool,
    /// How often the session has entered the grant. Zero if the grant is not re-entrant.
    pub entered: u32,
    /// The lock delay in milliseconds, for which the locks stay closed if the grant is lost.
    pub delay_ms: u64,
}

impl Grant {
    /// The lock that stands for the claim: the first in canonical order. The token depends on it.
    pub const fn key(&self) -> &Key {
        &self.parts.first().key
    }

    /// Warnings for the holder, as text. Most grants have none.
    pub fn warnings(&self) -> impl Iterator<Item = &'static str> {
        self.warnings_for(false)
    }

    /// Like [`Self::warnings`], for a caller that knows whether the claim has named an owner.
    pub fn warnings_for(&self, has_owner: bool) -> impl Iterator<Item = &'static str> {
        grant_warnings(&self.parts, self.life, self.remaining_ms, has_owner)
    }
}

/// See [`Grant::warnings_for`].
pub fn grant_warnings(
    parts: &LockSet,
    life: Lifetime,
    remaining_ms: Option<u64>,
    has_owner: bool,
) -> impl Iterator<Item = &'static str> {
    let has_no_end = life == Lifetime::Static && remaining_ms.is_none();
    let is_short = matches!(life, Lifetime::Lease { ttl_ms } if ttl_ms < TTL_MS_SHORT);
    let warnings = [
        has_no_end.then_some(match has_owner {
            true => "this lock never expires: if its holder crashes, release it by its owner's name; set a deadline with `expires`",
            false => "this lock never expires: if its holder crashes, someone must force-unlock it; set a deadline with `expires`",
        }),
        is_short.then_some("the ttl is under 3 s: a short pause of the holder may lose the lock"),
        parts.iter().find_map(|part| part.key.doubt()).map(NameLint::text),
    ];
    warnings.into_iter().flatten()
}

schema! { answers [
    /// The log's answer to a command. A refusal is an answer, not an error.
    #[derive(Clone, Debug, Eq, PartialEq)]
    pub enum Answer
] {
    /// The claim was granted.
    Granted(Grant),
    /// The claim waits. Its outcome follows as an [`Event`].
    Queued {
        /// The number of the waiting claim.
        ticket: TicketId,
        /// The position in the queue, from 1. With several locks, a claim that is ahead in two
        /// queues counts twice.
        position: u64,
    },
    /// Answers a retry of a claim whose locks are being offered. The client must confirm within
    /// `OFFER_MS` (rule 32).
    Offered {
        /// The ticket that is offered its locks.
        ticket: TicketId,
    },
    /// The grant was released, or one of its entries ended.
    Released {
        /// The fence of the grant.
        fence: Fence,
        /// Whether the grant had already ended, by an earlier attempt or by expiry.
        already: bool,
        /// How many entries are left. The grant ended if this is zero.
        entered: u32,
    },
    /// The grant was renewed.
    Renewed {
        /// The fence of the grant.
        fence: Fence,
        /// How long it lives at least from this answer on, in agreed time.
        ttl_ms: u64,
        /// The latest end of a revoked grant, in milliseconds. Renewals do not extend it.
        revoked_ms: Option<u64>,
        /// The number of this renewal, from 1. `None` below `Level::SENDER_TIME`.
        renewal: Option<u32>,
        /// The time until the end that was promised before, if that is later and stays.
        remaining_ms: Option<u64>,
    },
    /// The session was kept alive, with its grants.
    KeptAlive {
        /// The number of the session.
        session: SessionId,
        /// How long it lives from this answer on, in agreed time.
        ttl_ms: u64,
        /// Grants that operators took or revoked, so they are not extended. Each is listed until it
        /// is released, or as long as the session lives.
        taken: Vec<TakenGrant>,
    },
    /// An operator took the grant from its holder, who may not know it, or revoked it.
    Forced {
        /// The fence of the grant.
        fence: Fence,
        /// The name of its holder.
        holder: Bytes,
        /// A time in milliseconds of agreed time. If `hard`, it is what was left of the grant's
        /// life, for which the holder may still rely on it (`None`: without end). Otherwise it is
        /// the latest end of the grant.
        remaining_ms: Option<u64>,
        /// Whether the grant ended at once, although its holder may still rely on it.
        hard: bool,
    },
    /// An operator ended the session with all that it held. Its client may not know it.
    Killed {
        /// The number of the session.
        session: SessionId,
        /// The session's identifier. May be empty.
        identifier: Bytes,
        /// What was left of the session's life, in milliseconds of agreed time. Its client may rely
        /// on its locks for that long.
        remaining_ms: u64,
    },
    /// The shared configuration was changed.
    Configured {
        /// The new version of the configuration.
        config_version: ConfigVersion,
    },
    /// The command was refused and changed nothing.
    Refused(Refusal),
}}

/// A grant that an operator took or revoked.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct TakenGrant {
    /// The fence of the grant.
    pub fence: Fence,
    /// How long the session may still keep it, in milliseconds of agreed time. 0 if it was taken.
    pub remaining_ms: u64,
}

/// A claim that blocks another one.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Blocker {
    /// The name of the holder.
    pub holder: Bytes,
    /// The fence of its grant. See also [`Self::is_waiter`].
    pub fence: Fence,
    /// The mode in which it holds the lock.
    pub mode: Mode,
    /// The rest of the lock delay in milliseconds, if the grant was lost. `None` if it is held.
    pub delay_ms: Option<u64>,
}

impl Blocker {
    /// Whether this is a waiting claim for which a free device is kept. It follows the holders in a refusal, with the
    /// fence 0, because earlier clients read only that list.
    pub fn is_waiter(&self) -> bool {
        self.fence == Fence::default()
    }
}

/// Why a command was refused. Each reason has a code in the protocol.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum Refusal {
    /// The lock is held, and the claim does not wait.
    #[error("the lock is held")]
    Held {
        /// The holders, a few at most.
        by: Vec<Blocker>,
    },
    /// The wait ended before the lock was free.
    #[error("the wait ended before the lock was free")]
    WaitTimeout {
        /// The holders, a few at most.
        by: Vec<Blocker>,
    },
    /// The claim was cancelled, by its client or because its client went away.
    #[error("the wait was cancelled, or its turn came and nobody asked for 5 s")]
    Cancelled,
    /// There is no such grant. It was released, has expired, or never existed.
    #[error("the lock is not held under this fence")]
    NotHeld,
    /// The claim is a retry of one that was granted, and that grant has ended since.
    #[error("the claim was granted, and that has ended since")]
    Over,
    /// The command reached the log after its deadline, or after its user had lost the right to its
    /// locks, or its entry had no room to update its locks first. Its server checks the rights and
    /// proposes it again while the client waits, and otherwise answers that no quorum served in
    /// time.
    #[error("the request came too late, and nothing was changed")]
    Outdated,
    /// The grant has no ttl of its own.
    #[error("this grant has no ttl to renew")]
    NotLeased,
    /// No claim waits under this ticket.
    #[error("there is no such ticket")]
    NoSuchTicket,
    /// The claim to which a lock was to be transferred also waits for limits.
    #[error(
        "a lock can't be transferred to a claim with limits: release it, or choose another claim"
    )]
    TicketHasLimits,
    /// The session has expired, was closed, or never existed.
    #[error("the session is gone")]
    SessionGone,
    /// An operator ended the session. The zone remembers this for its last few such sessions. For
    /// older ones the refusal is `SessionGone`.
    #[error("an operator ended the session")]
    SessionKilled,
    /// The session that an operator wants to end does not exist or has ended.
    #[error("there is no such session")]
    NoSuchSession,
    /// Another live session has this identifier.
    #[error("another live session has this identifier")]
    IdentifierInUse,
    /// The request's number is outside the window of unconfirmed answers (rule 38).
    #[error("too many requests of this session are unconfirmed")]
    SessionBusy,
    /// The client confirmed this answer earlier and repeats the request.
    #[error("the answer to this request was confirmed and forgotten")]
    Forgotten,
    /// The request id was already used for a different request.
    #[error("this request id was used for another request")]
    RequestIdReused,
    /// A table of the zone is full.
    #[error("the zone has too many {what}")]
    Quota {
        /// The table that is full.
        what: Table,
    },
    /// What a server tells its client in place of the [`Self::Quota`] of the data on locks.
    #[error("the zone has too many {}: {advice}", Table::Cards)]
    MetadataFull {
        /// Where to make room.
        advice: String,
    },
    /// The user already holds and waits for as many locks as allowed.
    #[error("{0}")]
    UserFull(Box<UserFull>),
    /// The lock is shared by permits, and the claim names another capacity or a mode.
    #[error("the lock is in use by permits, of a capacity of {capacity}")]
    HasCapacity {
        /// The lock's capacity.
        capacity: u32,
    },
    /// The lock is not shared by permits. It is held in modes, or not used.
    #[error("the lock is not in use by permits")]
    NoPermits,
    /// The session holds the lock by a re-entrant grant that lacks some of the keys or has a weaker
    /// mode. So the claim would wait for its own session.
    #[error("the session holds the lock by a grant that does not cover the claim")]
    NotCovered {
        /// The session's grant.
        by: Vec<Blocker>,
    },
    /// A re-entrant grant can only be converted while it is entered once, because its other users
    /// know it by its present token.
    #[error("the session has entered the grant {entered} times")]
    Entered {
        /// How often it is entered.
        entered: u32,
    },
    /// A conversion of the grant waits. Until then it cannot be converted or entered.
    #[error("the grant is being converted")]
    Converting,
    /// An operator has closed the zone, for new work or for everything.
    #[error("an operator has closed the zone: it begins nothing new")]
    ZoneClosed,
    /// The zone is closed by the freeze of a restore.
    #[error("the cluster was restored, and begins nothing new until older leases have expired: retry in {} s", .left_ms.div_ceil(1_000))]
    RestoreFreeze {
        /// How long the freeze lasted at the refusal, in milliseconds of agreed time.
        left_ms: u64,
    },
    /// The lock has taints that the claim does not tolerate.
    #[error("the lock is tainted: {taints}")]
    Tainted {
        /// The taints of the lock.
        taints: Tags,
    },
    /// The claim's owner holds one of its locks already.
    #[error("this owner holds the lock already")]
    Owned {
        /// The owner's grant.
        by: Vec<Blocker>,
    },
    /// The version of the data on the lock is not the one that the writer expected.
    #[error("another version is written on the lock: {now}")]
    VersionMoved {
        /// The present version. Zero if there is no data.
        now: Version,
    },
    /// A higher fence has passed the lock's gate, so this request is late.
    #[error("fence {gate} has passed the gate: this one is late")]
    FenceBehind {
        /// The highest fence that has passed.
        gate: Fence,
    },
    /// An operator has revoked the grant, so it cannot get more than it has.
    #[error("an operator wants the grant back")]
    Revoked,
    /// Another conversion that waits earlier needs what this grant holds. Both would wait forever.
    #[error("one who converts already waits for this grant")]
    UpgradeDeadlock {
        /// The holder whose conversion waits.
        by: Vec<Blocker>,
    },
    /// The lock is not held under the fence that the request names.
    #[error("the lock is not held under this fence any more, or never was")]
    FenceChanged {
        /// The present holders, a few at most.
        by: Vec<Blocker>,
    },
    /// The session would wait for itself: the claim waits for a session that waits for this one,
    /// directly or through others.
    #[error("the session would wait for itself")]
    Deadlock {
        /// A part of the cycle, from the first claim that this one waits for to one of the
        /// session's own. A fence of zero stands for a waiting claim.
        by: Vec<Blocker>,
    },
    /// The search for a deadlock reached its limit, because too many claims hold and wait.
    #[error("too many hold and wait to say that this is no deadlock")]
    SearchLimit,
    /// A limit has no room for the claim, and the claim does not wait, or asks for more than the maximum.
    #[error("{}", limit.describe(by))]
    Limited {
        /// The limit.
        limit: Box<LimitFull>,
        /// The holders of its permits, a few at most.
        by: Vec<Blocker>,
    },
    /// There is no limit or override with this name.
    #[error("there is no such limit")]
    NoSuchLimit,
    /// A limit that the claim requires does not exist, or does not apply to its pairs.
    #[error(
        "no limit named {name} applies to the claim: compare the name and the pairs with the list of limits"
    )]
    LimitNotApplicable {
        /// The name of that limit.
        name: String,
    },
    /// Another limit, or another override of the same limit, has this group and period.
    #[error("the limit {by} has this group")]
    GroupInUse {
        /// The name of that limit or override.
        by: String,
    },
    /// The limit exists with another group or period, or no claim can have the pairs of an override together
    /// with those of its limit.
    #[error(
        "the limit has another group or period: remove it first, or choose pairs that fit its group"
    )]
    OtherGroup,
    /// No channel that the worker accepts was ready in time.
    #[error("no item is ready")]
    NoItem,
    /// The queue has no such item, or the grant has none.
    #[error("there is no such item")]
    NoSuchItem,
    /// A worker has the item, so it can be neither retried nor dropped.
    #[error("a worker has the item")]
    ItemTaken,
    /// The shared configuration changed since the client read it.
    #[error("the configuration has changed: it is at change {now}")]
    ConfigMoved {
        /// The present version of the configuration.
        now: ConfigVersion,
    },
    /// The shared configuration would be invalid.
    #[error("{why}")]
    ConfigUnfit {
        /// The reason why it is invalid.
        why: ChangeConflict,
    },
    /// This version does not know the command, or a value is out of bounds.
    #[error("the command is not valid: {what}")]
    Invalid {
        /// The problem with the command.
        what: &'static str,
    },
}

impl Blocker {
    /// When the first of these permits returns, in milliseconds. `None` if that depends on a holder.
    pub fn first_return_ms(all: &[Self]) -> Option<u64> {
        // `None` sorts first. The times are rounded down.
        Some(all.iter().map(|blocker| blocker.delay_ms).min()?? + 1)
    }
}

impl Refusal {
    /// The earliest time for a retry, after a refusal by a rate limit or by the freeze of a restore.
    pub fn retry_after_ms(&self) -> Option<u64> {
        if let Self::RestoreFreeze { left_ms } = self {
            return Some(*left_ms);
        }
        let Self::Limited { limit, by } = self else {
            return None;
        };
        Blocker::first_return_ms(by).filter(|_| limit.max > 0)
    }

    /// The holders that a refusal names, if any.
    pub fn into_holders(self) -> Vec<Blocker> {
        let (Self::Held { by }
        | Self::WaitTimeout { by }
        | Self::NotCovered { by }
        | Self::Owned { by }
        | Self::UpgradeDeadlock { by }
        | Self::FenceChanged { by }
        | Self::Limited { by, .. }
        | Self::Deadlock { by }) = self
        else {
            return Vec::new();
        };
        by
    }
}

/// A table of limited size.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Table {
    /// Locks.
    Locks,
    /// Tickets.
    Tickets,
    /// Sessions.
    Sessions,
    /// Remembered answers of requests.
    Answers,
    /// Zones of the whole cluster.
    Zones,
    /// Entries of a session into one grant.
    Entries,
    /// Grants of one session that operators took or revoked.
    Taken,
    /// Bytes of data written on locks.
    Cards,
    /// Limits and overrides.
    Rules,
    /// Limits and overrides that apply to one claim.
    Applying,
    /// Items of one work queue.
    QueueItems,
    /// Bytes of the items of one work queue.
    QueueBytes,
    /// Bytes of the items of all work queues.
    ItemBytes,
    /// Different requests with which workers, or claims for pools, wait.
    Selectors,
    /// Prefixes with taints.
    TaintedPrefixes,
    /// The labels, or the taints, of one lock.
    Tags,
}

impl Table {
    pub(crate) const ALL: [Self; 16] = [
        Self::Locks,
        Self::Tickets,
        Self::Sessions,
        Self::Answers,
        Self::Zones,
        Self::Entries,
        Self::Taken,
        Self::Cards,
        Self::Rules,
        Self::Applying,
        Self::QueueItems,
        Self::QueueBytes,
        Self::ItemBytes,
        Self::Selectors,
        Self::TaintedPrefixes,
        Self::Tags,
    ];

    /// The table's number in snapshots and digests.
    pub(crate) const fn stored_code(self) -> u8 {
        match self {
            Self::Locks => 1,
            Self::Tickets => 2,
            Self::Sessions => 3,
            Self::Answers => 4,
            Self::Zones => 5,
            Self::Entries => 6,
            Self::Taken => 7,
            Self::Cards => 8,
            Self::Rules => 9,
            Self::Applying => 10,
            Self::QueueItems => 11,
            Self::QueueBytes => 12,
            Self::ItemBytes => 13,
            Self::Selectors => 14,
            Self::TaintedPrefixes => 15,
            Self::Tags => 16,
        }
    }
}

impl core::fmt::Display for Table {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(match self {
            Self::Locks => "locks",
            Self::Tickets => "tickets",
            Self::Sessions => "sessions",
            Self::Answers => "remembered answers",
            Self::Zones => "zones beside it",
            Self::Entries => "entries of one grant",
            Self::Taken => "grants taken from one session",
            Self::Cards => "bytes written on its locks",
            Self::Rules => "limits",
            Self::Applying => "limits that apply to these pairs",
            Self::QueueItems => "items in this queue",
            Self::QueueBytes => "bytes in this queue",
            Self::ItemBytes => "bytes in its queues",
            Self::Selectors => {
                "different selectors of waiting workers or of waiting claims for pools"
            }
            Self::TaintedPrefixes => "prefixes with taints",
            Self::Tags => "labels or taints on this lock",
        })
    }
}

/// An effect of a log entry. Every server gets the same events, and informs its own clients.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Event {
    /// A command was applied for the first time. The server that forwarded it answers its client.
    Answered {
        /// The identifier of the command.
        command_id: CommandId,
        /// The log's answer.
        answer: Answer,
    },
    /// A waiting claim without a session reached the front of its queues. The server that has its
    /// client must propose `Confirm` within `OFFER_MS`, or the next claim is served (rule 32).
    Offered {
        /// The ticket of the claim.
        ticket: TicketId,
    },
    /// A waiting claim is passed over, because no server confirmed that its client is there. When
    /// the server with the client proposes `Confirm`, the claim returns to its position.
    PassedOver {
        /// The ticket of the claim.
        ticket: TicketId,
    },
    /// A waiting claim ended, with or without a grant. This also happens when a command ends it,
    /// such as a confirmation or a cancellation, whose own answer follows.
    Ended {
        /// The ticket of the claim.
        ticket: TicketId,
        /// The outcome of the claim.
        answer: Answer,
    },
    /// A grant ended without a request of its holder.
    Lost {
        /// The tenant.
        zone: ZoneId,
        /// Its locks, in canonical order.
        keys: Vec<Key>,
        /// The fence of the grant.
        fence: Fence,
        /// The session that held it, if any.
        session: Option<SessionId>,
        /// The reason.
        loss: Loss,
    },
    /// An operator revoked a grant. Its holder learns it from the next renewal or keep-alive (rule
    /// 16).
    Revoked {
        /// The tenant.
        zone: ZoneId,
        /// Its locks, in canonical order.
        keys: Vec<Key>,
        /// The fence of the grant.
        fence: Fence,
        /// The latest end of the grant.
        until: ClusterTime,
        /// The operator's name and reason.
        cause: Cause,
    },
    /// A session expired.
    SessionExpired {
        /// The number of the session.
        session: SessionId,
    },
    /// An operator ended a session. Its client may still rely on what it held (rule 16).
    SessionKilled {
        /// The number of the session.
        session: SessionId,
        /// The operator's name and reason.
        cause: Cause,
    },
}

/// Why a grant was lost.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Loss {
    /// Its time ended, or that of its session.
    Expired,
    /// An operator took it at once. Its holder may still rely on it (rule 16).
    Forced(Cause),
    /// An operator ended its session at once. Its client may still rely on it.
    Killed,
}
