//! Commands: changes of the replicated state, as the log carries them.

use super::key::{Key, has_reserved_pairs};
use super::limit_group_pattern::Group;
use super::lock_set::LockSet;
use super::pool::Pool;
use super::schema::schema;
use super::tag_edit::TagEdit;
use super::tags::Tags;
use crate::base::feature_level::Level;
use crate::base::ids::{
    Boot, ChangeId, Fence, ItemId, NodeId, RequestId, RequestSeq, SessionId, TicketId, Version,
    ZoneId,
};
use crate::base::limits::{
    FIXED_MS_MAX, GRACE_MS_MIN, HOLDER_BYTES_MAX, IDENTIFIER_BYTES_MAX, LEASE_MS_MAX,
    LOCK_DELAY_MS_MAX, NOTICE_MS_MAX, PERMITS_MAX, PRINCIPAL_BYTES_MAX, PRIORITY_MAX,
    REASON_BYTES_MAX, SHORT_WAIT_MS_MAX, TTL_MS_MAX, TTL_MS_MIN, VALUE_BYTES_MAX, WAIT_MS_MAX,
};
use crate::base::time::ClusterTime;
use crate::config::Change;
use alloc::boxed::Box;
use alloc::string::String;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use value_validation::check_booking;
use value_validation::{
    check_item_push, check_min_hold_time, check_not_an_item, check_not_server_managed,
    check_prefix_key, check_queue_key, check_reason,
};

pub use claim::Acquire;
pub(crate) use claim::claim_options;
pub use retry_identity::RetryIdentity;
pub use value_validation::{check_limit_definition, check_owner_name, parse_limit_names};
pub(crate) use value_validation::{check_limit_name, check_rate_period};

mod claim;
mod retry_identity;
mod value_validation;

/// A command with its header.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Command {
    /// The tenant.
    pub zone: ZoneId,
    /// The authenticated user. Empty if there is none.
    pub principal: Bytes,
    /// How the log recognizes a retry of the request.
    pub client: RetryIdentity,
    /// The identifier of the command. Its server took the request and answers it.
    pub command_id: CommandId,
    /// When the command may take effect.
    pub validity: Validity,
    /// The requested change.
    pub operation: Operation,
}

/// When a command may take effect. A command that reaches the log too late is refused
/// ([`Refusal::Outdated`]) and changes nothing. If the same request has a final answer other than
/// a grant, it still gets that answer.
///
/// [`Refusal::Outdated`]: super::answer::Refusal::Outdated
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Validity {
    /// The agreed time until which the command may take effect. Its server tells the client by then
    /// that the outcome is unknown.
    pub until: ClusterTime,
    /// Below `Level::SENDER_TIME`, a renewal shortens a lease only if this is the lease's end, or
    /// `None`. Otherwise it changes nothing, and the answer states the requested ttl.
    pub follows: Option<ClusterTime>,
    /// From `Level::SENDER_TIME` on, a renewal shortens a lease only if this is the number of the
    /// lease's last renewal.
    pub renewal: Option<u32>,
    /// The configuration by which the server checked the rights of a user. The command is outdated
    /// if users or rights have changed since.
    pub checked_config: Option<ChangeId>,
    /// From `Level::SENDER_TIME` on, for the kill of a large session: the server has checked the
    /// user's rights for the grants up to this fence.
    pub checked_fence: Option<Fence>,
}

impl Validity {
    /// No limit in time.
    pub const ALWAYS: Self = Self {
        until: ClusterTime::MAX,
        follows: None,
        renewal: None,
        checked_config: None,
        checked_fence: None,
    };
}

impl Command {
    /// Checks every limit, and returns the problem if one is exceeded. The server checks a command
    /// before it proposes it, and the machine checks it again, because the log is not trusted.
    pub fn check(&self) -> Result<(), &'static str> {
        if self.principal.len() > PRINCIPAL_BYTES_MAX {
            return Err("the principal's name is too long");
        }
        if let RetryIdentity::Session {
            seq, done_through, ..
        } = self.client
        {
            if seq.get() == 0 {
                return Err("requests of a session are numbered from 1");
            }
            if RequestSeq::try_from(seq.get()).is_err() {
                return Err("the request's number is too high");
            }
            if done_through >= seq {
                return Err("a request can't confirm its own answer, or a later one");
            }
        }
        self.operation.check(self.client)
    }
}

/// The identifier of a forwarded command. Each (server, boot) numbers its own commands.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct CommandId {
    /// The server.
    pub node: NodeId,
    /// The server's start.
    pub boot: Boot,
    /// The number of the command, unique in that start.
    pub seq: u64,
}

/// The mode in which a lock is held. `machine/store/holders_by_mode.rs` has a table of the six modes that may be
/// held together. Permits are only compatible with permits. The log stores the variants by their
/// order.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Mode {
    /// EX: excludes all others except null.
    Exclusive,
    /// PR, protected read: excludes writers.
    Shared,
    /// NL: shows interest, and excludes no other holder.
    Null,
    /// CR: reads, and excludes only exclusive holders.
    ConcurrentRead,
    /// CW: writes together with other writers of this mode.
    ConcurrentWrite,
    /// PW: writes alone, together with concurrent readers.
    ProtectedWrite,
    /// A number of the lock's permits.
    Permits {
        /// The number of permits, from 1 to the capacity.
        n: u32,
        /// The capacity of the lock. The first claim sets it, and all others must name the same.
        capacity: u32,
    },
}

impl Mode {
    /// The mode's name in text. For permits the numbers are separate.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Exclusive => "exclusive",
            Self::Shared => "shared",
            Self::Null => "nl",
            Self::ConcurrentRead => "cr",
            Self::ConcurrentWrite => "cw",
            Self::ProtectedWrite => "pw",
            Self::Permits { .. } => "permits",
        }
    }

    /// The mode with this name. `ex` and `pr` are accepted as short names. `None` for permits,
    /// which are numbers.
    pub fn named(name: &str) -> Option<Self> {
        Some(
            match &*crate::base::value_parsers::normalize_keyword(name) {
                "exclusive" | "ex" | "write" => Self::Exclusive,
                "shared" | "pr" | "read" => Self::Shared,
                "nl" => Self::Null,
                "cr" => Self::ConcurrentRead,
                "cw" => Self::ConcurrentWrite,
                "pw" => Self::ProtectedWrite,
                _ => return None,
            },
        )
    }

    /// The mode's number in hashes, with its permits and capacity. Snapshots and digests count from 1.
    pub(crate) const fn to_hash_fields(self) -> (u8, u32, u32) {
        match self {
            Self::Exclusive => (0, 0, 0),
            Self::Shared => (1, 0, 0),
            Self::Null => (2, 0, 0),
            Self::ConcurrentRead => (3, 0, 0),
            Self::ConcurrentWrite => (4, 0, 0),
            Self::ProtectedWrite => (5, 0, 0),
            Self::Permits { n, capacity } => (6, n, capacity),
        }
    }

    fn check(self) -> Result<(), &'static str> {
        if let Self::Permits { n, capacity } = self {
            check_permit_capacity(capacity)?;
            if n == 0 || n > capacity {
                return Err("the number of permits must be from 1 to the capacity");
            }
        }
        Ok(())
    }
}

/// What ends a grant, other than its release. The log stores the variants by their order.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum Lifetime {
    /// A lease: the grant ends when its ttl passes without a renewal.
    Lease {
        /// The ttl in milliseconds of agreed time.
        ttl_ms: u64,
    },
    /// The grant ends only when it is released.
    Static,
    /// The grant ends with the session of the request. (A lease or static grant belongs to no
    /// session, even if a session claimed it. The session then only numbers the request.)
    Session,
    /// The grant ends after a fixed time, which cannot be renewed.
    Fixed {
        /// The time in milliseconds of agreed time, at most `FIXED_MS_MAX`.
        ms: u64,
    },
}

impl Lifetime {
    pub(crate) const fn to_hash_field(self) -> u64 {
        match self {
            Self::Lease { ttl_ms } => ttl_ms,
            Self::Static => u64::MAX,
            Self::Session => u64::MAX - 1,
            Self::Fixed { ms } => u64::MAX / 2 + ms,
        }
    }
}

schema! { operations [
    /// The change that a command requests. `protocol/schema.rs` defines most variants.
    #[derive(Clone, Debug, Eq, PartialEq)]
    pub enum Operation
] {
    /// Take locks, or wait for them in their queues.
    Acquire(Acquire),
    /// Report that a server has no client of a waiting claim any more. Only servers send this.
    CallerLeft {
        /// The ticket of the claim.
        ticket: TicketId,
        /// The last request for the claim that the server took. A later one may have a client.
        last: u64,
        /// Whether the client was told that the claim waits, and to ask again at any time.
        returns: bool,
    },
    /// Report that no client got an answer. Only servers send this.
    Unheard(UndeliveredGrant),
    /// Confirm that the client of an offered ticket is still there, and grant the locks (rule 32).
    Confirm {
        /// The ticket that is offered its locks.
        ticket: TicketId,
    },
    /// Give the client of an offered ticket time to repeat its claim. Only servers send this.
    ExtendOffer {
        /// The ticket that is offered its locks.
        ticket: TicketId,
    },
    /// End an offer that was not confirmed in time. Only the leader sends this.
    ExpireOffer {
        /// The ticket that is offered its locks.
        ticket: TicketId,
        /// The deadline of the offer. One that ends later is another offer, and stays.
        until: ClusterTime,
    },
    /// Report that a server has no connection of the session's client any more.
    Detach {
        /// The session.
        session: SessionId,
    },
    /// Change the modes of a grant. If it gets less, or as much, it keeps its fence and changes at
    /// once. If it gets more, it waits before all claims that hold nothing, and is granted again
    /// with a new fence.
    Convert(Convert),
    /// Change the shared configuration.
    Configure(Configure),
    /// Take a grant from its holder for an operator, at once or after a time.
    Force(Force),
    /// End the session of a client for an operator at once, with all that it has.
    Kill(Kill),
    /// [`Self::FailAttempt`] with the cause of the failure, which the item keeps.
    ReportFailure {
        /// The key of the channel.
        key: Key,
        /// The fence of the worker's grant.
        fence: Fence,
        /// The exit status of the worker's command.
        exit_status: Option<i32>,
        /// The worker's explanation, at most `REASON_BYTES_MAX` bytes.
        reason: String,
    },
    /// Write data on a lock, held or free.
    Write(Write),
}}

/// An answer with a static grant, which its client can ask for again. If the client does not get it,
/// the grant may have to end.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct UndeliveredGrant {
    /// The fence of the grant.
    pub fence: Fence,
    /// The session that claimed the grant, if any.
    pub session: Option<SessionId>,
    /// The number of the request, or 0 for all that waited for the grant at this server.
    pub request: u64,
}

impl Operation {
    /// Whether the command asks for more than before. It is refused first when space is low.
    pub const fn is_new_work(&self) -> bool {
        matches!(
            self,
            Self::Acquire(_) | Self::Convert(_) | Self::OpenSession { .. } | Self::Push { .. }
        )
    }

    /// The level from which all servers know the command.
    pub fn required_level(&self) -> Level {
        let of_values = if self.has_long_wait() {
            Level::VERSION_0_5
        } else if self.has_long_ttl() {
            Level::VERSION_0_4
        } else if self.has_reserved_pairs() {
            Level::IN_TIME
        } else {
            Level::FIRST
        };
        of_values.max(schema!(since [match self] {
            Self::Acquire(claim) => claim.level_of_options().max(claim.parts.level_of_worker_selector()),
            Self::Configure(Configure { change: Change::Group(change), .. }) => change.required_level(),
            Self::Configure(configure) if configure.change.needs_level_7() => Level::VERSION_0_6,
            Self::Configure(configure) if configure.change.needs_level_6() => Level::VERSION_0_5,
            Self::Configure(configure) if configure.change.names_backup_right() => Level::VERSION_0_3,
            Self::Configure(configure) if configure.change.is_of_rights() => Level::IN_TIME,
            Self::Configure(Configure { change: Change::Retention(_), .. }) => Level::SENDER_TIME,
            Self::Configure(Configure { change: Change::RemoveZone(..) | Change::ElectionTimeout(_), .. }) => Level::VERSION_0_4,
            Self::CallerLeft { .. } | Self::Unheard(_) => Level::IN_TIME,
            Self::ReportFailure { .. } => Level::SENDER_TIME,
            Self::ExpireOffer { .. } => Level::VERSION_0_3,
            Self::ExtendOffer { .. } => Level::VERSION_0_4,
            Self::Convert(_) | Self::Write(_) | Self::Force(_) | Self::Kill(_)
            | Self::Configure(_) | Self::Confirm { .. } | Self::Detach { .. } => Level::FIRST,
        }))
    }

    const fn has_long_wait(&self) -> bool {
        matches!(
            self,
            Self::Acquire(Acquire { wait_ms, .. }) | Self::Convert(Convert { wait_ms, .. }) if *wait_ms > SHORT_WAIT_MS_MAX
        )
    }

    const fn has_long_ttl(&self) -> bool {
        matches!(
            self,
            Self::Acquire(Acquire { life: Lifetime::Lease { ttl_ms }, .. }) | Self::Renew { ttl_ms: Some(ttl_ms), .. }
                if *ttl_ms > TTL_MS_MAX
        )
    }

    /// Whether a command of the first level names a lock that servers of the first release cannot read.
    /// A command with a proof cannot, since no such lock was granted.
    fn has_reserved_pairs(&self) -> bool {
        if let Self::Acquire(Acquire { parts, .. }) | Self::Convert(Convert { parts, .. }) = self {
            parts
                .iter()
                .any(|part| has_reserved_pairs(part.key.as_bytes()))
        } else if let Self::Write(Write { key, .. })
        | Self::Force(Force { key, .. })
        | Self::Resize { key, .. }
        | Self::Pass { key, .. } = self
        {
            has_reserved_pairs(key.as_bytes())
        } else {
            false
        }
    }

    fn check(&self, client: RetryIdentity) -> Result<(), &'static str> {
        schema!(check [match self] {
            Self::Acquire(acquire) => acquire.check(client),
            Self::Convert(convert) => convert.check(),
            Self::Configure(configure) => configure.change.check_from(&configure.by),
            Self::Force(force) if force.after_ms > Some(NOTICE_MS_MAX) => Err("the wait is too long"),
            Self::Force(force) => force.cause.check(),
            Self::Kill(kill) => kill.cause.check(),
            Self::Write(write) => write.check(),
            Self::ReportFailure { reason, .. } => check_reason(reason),
            Self::Detach { .. } | Self::CallerLeft { .. } | Self::Unheard { .. } | Self::ExpireOffer { .. }
            | Self::ExtendOffer { .. } => {
                let is_own = (client == RetryIdentity::None).then_some(());
                is_own.ok_or("only servers can send this command")
            }
            Self::Confirm { .. } => Ok(()),
        })
    }
}

impl Acquire {
    pub(crate) fn check(&self, client: RetryIdentity) -> Result<(), &'static str> {
        if self.holder.len() > HOLDER_BYTES_MAX {
            return Err("the holder's name is too long");
        }
        check_wait_timeout(self.wait_ms)?;
        if self.delay_ms > LOCK_DELAY_MS_MAX {
            return Err("the lock delay is too long");
        }
        if self.priority > PRIORITY_MAX {
            return Err("the priority must be from 0 to 9");
        }
        self.parts.iter().try_for_each(|part| part.mode.check())?;
        self.check_limit_and_queue_keys().and(self.check_value())?;
        self.check_owner().and(self.check_count())?;
        self.check_required_limits()?;
        self.check_pool().and(self.check_detached(client))?;
        let mut modes = self.parts.iter().map(|part| part.mode);
        let by_permits = modes.any(|mode| matches!(mode, Mode::Permits { .. }));
        if self.reentrant && by_permits {
            return Err("a claim for permits can't be re-entrant");
        }
        if self.any.is_some() && (self.reentrant || by_permits) {
            return Err("a claim for any of several locks can't be re-entrant or take permits");
        }
        if self.reentrant && self.life != Lifetime::Session {
            return Err("only a session lock can be re-entrant");
        }
        match (self.life, client) {
            (Lifetime::Lease { ttl_ms }, _) => check_ttl(ttl_ms),
            (Lifetime::Fixed { ms }, _) if (TTL_MS_MIN..=FIXED_MS_MAX).contains(&ms) => Ok(()),
            (Lifetime::Fixed { .. }, _) => Err("a static lock must expire after 0.5 s to 10 years"),
            (Lifetime::Session, RetryIdentity::None | RetryIdentity::Key(_)) => {
                Err("only a request of a session can take a session lock")
            }
            (Lifetime::Session, RetryIdentity::Session { .. }) | (Lifetime::Static, _) => Ok(()),
        }
    }
}

impl Convert {
    fn check(&self) -> Result<(), &'static str> {
        check_wait_timeout(self.wait_ms)?;
        let mut parts = self.parts.iter();
        parts.try_for_each(|part| {
            part.mode
                .check()
                .and(check_not_server_managed(&part.key, part.mode))
        })
    }
}

fn check_session_settings(
    ttl_ms: u64,
    identifier: &[u8],
    grace_ms: Option<u64>,
) -> Result<(), &'static str> {
    if grace_ms.is_some_and(|grace_ms| grace_ms < GRACE_MS_MIN) {
        return Err("the grace of a session must be at least 2 s");
    }
    if identifier.len() > IDENTIFIER_BYTES_MAX {
        return Err("the session's identifier is too long");
    }
    if ttl_ms > TTL_MS_MAX {
        return Err("the ttl of a session is at most 24 h");
    }
    check_ttl(ttl_ms)
}

/// The longest wait stands for "as long as possible", so it is shortened below level 6 instead of refused.
pub(crate) fn wait_at_level(wait_ms: u64, level: Level) -> u64 {
    match wait_ms == WAIT_MS_MAX && level < Level::VERSION_0_5 {
        true => SHORT_WAIT_MS_MAX,
        false => wait_ms,
    }
}

const fn check_wait_timeout(wait_ms: u64) -> Result<(), &'static str> {
    if wait_ms > WAIT_MS_MAX {
        return Err("the wait is too long");
    }
    Ok(())
}

const fn check_permit_capacity(capacity: u32) -> Result<(), &'static str> {
    if capacity == 0 || capacity > PERMITS_MAX {
        return Err("the capacity must be from 1 to 2^30");
    }
    Ok(())
}

const fn check_ttl(ttl_ms: u64) -> Result<(), &'static str> {
    if ttl_ms < TTL_MS_MIN {
        return Err("the ttl is too short");
    }
    if ttl_ms > LEASE_MS_MAX {
        return Err("the ttl is too long");
    }
    Ok(())
}

/// A change of the shared configuration. It applies only if the configuration is the expected one.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Configure {
    /// The last change that the client has seen.
    pub expect: ChangeId,
    /// The author's name, at most `HOLDER_BYTES_MAX` bytes. The name of an authenticated user takes
    /// precedence.
    pub by: String,
    /// The requested change.
    pub change: Change,
}

/// Takes a grant from its holder (rule 16), or revokes it so that the holder can release it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Force {
    /// The key of any lock of the grant.
    pub key: Key,
    /// The grant that the operator has seen. The command is refused if the lock is not held under
    /// this fence.
    pub fence: Fence,
    /// How long the holder may keep the grant, in milliseconds of agreed time, or longer if it may
    /// rely on it for longer. `None` ends the grant at once, although the holder may still rely on
    /// it. From then on only the fence protects the data that the holder writes.
    pub after_ms: Option<u64>,
    /// The operator's name and reason.
    pub cause: Cause,
}

/// Ends a session at once, although its client may still rely on it (rule 16).
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Kill {
    /// The number of the session.
    pub session: SessionId,
    /// The operator's name and reason.
    pub cause: Cause,
}

/// Writes a value, labels or taints on a lock. Fields that are `None` stay as they are. If all data
/// is gone, the lock has no version any more.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Write {
    /// The key of the lock: held, waited for, or free.
    pub key: Key,
    /// The fence of a grant that must hold the lock. The server that took the request has checked
    /// the proof (rule 24).
    pub fence: Option<Fence>,
    /// The version that the data must have. Zero means that there must be none.
    pub expect: Option<Version>,
    /// The new value, at most `VALUE_BYTES_MAX` bytes.
    pub value: Option<Bytes>,
    /// The new labels, by which clients find the lock.
    pub labels: Option<Tags>,
    /// The new taints, which a claim must tolerate to be granted. Present holders stay.
    pub taints: Option<Tags>,
}

impl Write {
    /// An empty write on this lock, which accepts any version.
    pub const fn on(key: Key) -> Self {
        Self {
            key,
            fence: None,
            expect: None,
            value: None,
            labels: None,
            taints: None,
        }
    }

    fn check(&self) -> Result<(), &'static str> {
        let value = self.value.as_ref().map_or(0, Bytes::len);
        if value > VALUE_BYTES_MAX {
            return Err("the value is too long");
        }
        let is_empty = self.value.is_none() && self.labels.is_none() && self.taints.is_none();
        if is_empty {
            return Err("the request has no value, labels or taints to write");
        }
        Ok(())
    }
}

/// Why an operator takes something from a holder. It is stored in the log and shown to people.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Cause {
    /// The operator's name, at most `HOLDER_BYTES_MAX` bytes. The name of an authenticated user
    /// takes precedence.
    pub by: String,
    /// The reason, 1 to `REASON_BYTES_MAX` bytes.
    pub reason: String,
}

impl Cause {
    fn check(&self) -> Result<(), &'static str> {
        if self.by.len() > HOLDER_BYTES_MAX {
            return Err("the operator's name is too long");
        }
        if self.reason.is_empty() {
            return Err("a reason is required");
        }
        if self.reason.len() > REASON_BYTES_MAX {
            return Err("the reason is too long");
        }
        Ok(())
    }
}

/// A conversion of a grant: changes the modes of its locks all at once, or waits for that.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Convert {
    /// The fence of the grant.
    pub fence: Fence,
    /// Keys of the grant with their new modes. Locks that are not named stay as they are.
    pub parts: LockSet,
    /// How long the conversion may wait, in milliseconds of agreed time. With 0 it does not wait.
    pub wait_ms: u64,
}
