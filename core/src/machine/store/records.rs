//! The records of the tables. Their sizes matter: each held lock takes one `Lock`, one `Hold` and
//! one `Grant`.
//!
//! A claim is one record with a list of its keys: a `Grant` has `Hold`s, and a `Ticket` has
//! `QueueEntry`s. Each of these is also in the ring of its lock or in its wait queue. `store.rs` has
//! the tables.

use super::holders_by_mode::{ConversionCounts, HolderCounts, PackedMode};
use super::wait_queue_tree::TreeLinks;
use crate::base::collections::circular_list::RingLinks;
use crate::base::collections::record_table::Ref;
use crate::base::ids::{Fence, RequestId, RequestSeq, SessionId, TicketId, Version, ZoneId};
use crate::base::limits::{GRACE, GRACE_INTERVAL};
use crate::base::time::ClusterTime;
use crate::machine::delivery::booking::{BookingName, BookingState};
use crate::machine::delivery::session_connections::SessionConnections;
use crate::machine::delivery::waiter_presence::WaiterPresence;
use crate::machine::lock::owner::Owner;
use crate::machine::lock::pool::PoolTerms;
use crate::machine::lock::taint_review::TicketTaints;
use crate::machine::view::history::refusal_counts::RefusalRow;
use crate::machine::view::history::taint_origins::TaintOrigin;
use crate::protocol::answer::Answer;
use crate::protocol::closure::ClosureKind;
use crate::protocol::command::{Cause, CommandId, Lifetime};
use crate::protocol::lock_set::LockSet;
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// A key that is held or waited for. Other keys have no record.
#[derive(Clone, Debug)]
pub(in crate::machine) struct Lock {
    pub(in crate::machine) key: Box<[u8]>,
    pub(in crate::machine) zone: ZoneId,
    /// The first hold in the ring of the lock's holds, which is ordered by fence.
    pub(in crate::machine) holders: Option<Ref<Hold>>,
    /// The wait queue. `None` if no claim waits.
    pub(in crate::machine) queue: Option<Ref<WaitQueue>>,
    /// How the lock is shared. `None` if it is not shared.
    pub(in crate::machine) counts: Option<Ref<HolderCounts>>,
}

/// The data on a lock. It exists whether the lock has a record or not.
#[derive(Clone, Debug)]
pub(in crate::machine) struct LockMetadata {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) key: Box<[u8]>,
    pub(in crate::machine) version: Version,
    /// The fence with which the value was written. Zero means none.
    pub(in crate::machine) fence: Fence,
    /// The highest fence that passed the lock's gate. Zero means that it has no gate.
    pub(in crate::machine) gate: Fence,
    pub(in crate::machine) value: Box<[u8]>,
    pub(in crate::machine) labels: Box<[u8]>,
    pub(in crate::machine) taints: Box<[u8]>,
    /// Those of the taints that also refuse waiting claims for named locks.
    pub(in crate::machine) refusing_taints: Box<[u8]>,
    pub(in crate::machine) taint_origins: Box<[TaintOrigin]>,
}

/// A claim that holds its locks.
#[derive(Clone, Debug)]
pub(in crate::machine) struct Grant {
    pub(in crate::machine) fence: Fence,
    pub(in crate::machine) since: ClusterTime,
    pub(in crate::machine) state: GrantState,
    /// The holder's name, then the owner's name (`owner_len` bytes), then [`Self::arrival`] (8 bytes, if
    /// `has_arrival`). They share one allocation, so that the last two take no room in a grant without
    /// them.
    pub(in crate::machine) names: Box<[u8]>,
    pub(in crate::machine) owner_len: u8,
    pub(in crate::machine) has_arrival: bool,
    pub(in crate::machine) zone: ZoneId,
    /// The first in the list of its holds, by key. It is only `None` while a snapshot is being
    /// read.
    pub(in crate::machine) holds: Option<Ref<Hold>>,
    /// The client's request key. It is kept as long as the grant lives.
    pub(in crate::machine) request: Option<Ref<KeyedRequest>>,
    /// How many times its session has acquired it without releasing it. Zero means that it is not
    /// re-entrant.
    pub(in crate::machine) entered: u16,
    /// How many milliseconds its locks stay unavailable if it is lost.
    pub(in crate::machine) delay_ms: u16,
    /// The user who acquired it, if any.
    pub(in crate::machine) user: Option<Ref<User>>,
}

/// One key of a grant.
#[derive(Clone, Debug)]
pub(in crate::machine) struct Hold {
    pub(in crate::machine) grant: Ref<Grant>,
    pub(in crate::machine) lock: Ref<Lock>,
    pub(in crate::machine) links: RingLinks<Hold>,
    /// The hold of the grant's next key.
    pub(in crate::machine) next: Option<Ref<Hold>>,
    pub(in crate::machine) packed_mode: PackedMode,
}

/// Whether a grant has a holder, and until when.
#[derive(Clone, Debug)]
pub(in crate::machine) enum GrantState {
    Held(Expiry),
    /// A held static grant that its client can ask for again. It tracks the answers that were sent, so that
    /// it can be given an end if none of them reached a client.
    Answered(Box<GrantDelivery>),
    /// An operator revoked it (rule 16).
    Revoked(Box<Revocation>),
    /// It was lost, or released before its minimum time, and has no holder. Up to the time `until`, it
    /// still excludes the claims that it excluded before (rule 41).
    Lost {
        until: ClusterTime,
        /// Why its locks are unavailable. Recorded from `Level::VERSION_0_4` on. If it is set, the grant's
        /// `since` is the start of this state.
        closure: Option<ClosureKind>,
    },
}

/// How long a grant lasts, as the client requested.
#[derive(Clone, Debug)]
pub(in crate::machine) enum Expiry {
    Lease(Lease),
    Session {
        session: Ref<Session>,
        links: RingLinks<Grant>,
    },
    /// Needs no renewal. `until` is usually `ClusterTime::MAX`, which means no end.
    Static {
        until: ClusterTime,
    },
}

/// The term of a lease.
#[derive(Clone, Copy, Debug)]
pub(in crate::machine) struct Lease {
    pub(in crate::machine) deadline: ClusterTime,
    pub(in crate::machine) ttl_ms: u32,
    /// The number of its last renewal, or 0. `None` below `Level::SENDER_TIME`, and until the first
    /// renewal from there on: uncounted renewals may have followed the grant.
    pub(in crate::machine) renewal: Option<u32>,
}

/// A static grant, and the requests that were answered with it (`delivery/undelivered_grants.rs`).
#[derive(Clone, Debug)]
pub(in crate::machine) struct GrantDelivery {
    pub(in crate::machine) expiry: Expiry,
    /// The requests whose clients may have received the answer. If the claim had to wait, each server that
    /// waited for it has one id with `seq` 0, which stands for all of that server's requests.
    pub(in crate::machine) requests: Vec<CommandId>,
}

/// A grant with an end that no renewal can extend.
#[derive(Clone, Debug)]
pub(in crate::machine) struct Revocation {
    pub(in crate::machine) until: ClusterTime,
    /// The term of a lease or a session.
    pub(in crate::machine) expiry: Expiry,
    /// Who set the end. Recorded from `Level::VERSION_0_3` on.
    pub(in crate::machine) operator: Option<OperatorCause>,
}

/// The operator who ended a grant or session, and the reason given. It is stored because the history
/// reports it when the grant ends, which may happen in a later log entry.
#[derive(Clone, Debug)]
pub(in crate::machine) struct OperatorCause {
    pub(in crate::machine) cause: Cause,
    /// Whether the operator's name is that of the user who authenticated the request.
    pub(in crate::machine) is_authenticated: bool,
}

/// Who ended a session.
#[derive(Clone, Debug)]
pub(in crate::machine) struct SessionKill {
    pub(in crate::machine) operator: OperatorCause,
    /// Whether this record is part of the agreed state, and so is written to snapshots. It is from
    /// `Level::VERSION_0_3` on.
    pub(in crate::machine) is_agreed: bool,
}

/// The wait queue of a lock.
#[derive(Clone, Debug)]
pub(in crate::machine) struct WaitQueue {
    pub(in crate::machine) lock: Ref<Lock>,
    /// The root of the tree of its entries, which are ordered by their turn.
    pub(in crate::machine) entries: Option<Ref<QueueEntry>>,
    /// The number of entries at the front that were offered the lock.
    pub(in crate::machine) offered: u32,
    /// The modes of the waiting conversions, without those that were offered the lock.
    pub(in crate::machine) conversions: ConversionCounts,
    /// Whether the queue is in the work list: its first claim can be served, but the entry's budget
    /// was used up.
    pub(in crate::machine) is_deferred: bool,
}

/// A claim that waits.
#[derive(Clone, Debug)]
pub(in crate::machine) struct Ticket {
    pub(in crate::machine) id: TicketId,
    pub(in crate::machine) zone: ZoneId,
    /// The first in the list of its queue entries, by key. It is only `None` while a snapshot is
    /// being read.
    pub(in crate::machine) entries: Option<Ref<QueueEntry>>,
    pub(in crate::machine) action: TicketAction,
    /// When the wait began.
    pub(in crate::machine) since: ClusterTime,
    /// The time by which its queues order it. It is later than `since` if the claim was moved back to
    /// avoid a deadlock.
    pub(in crate::machine) queued_at: ClusterTime,
    /// When the wait ends, or the offer if the claim was offered its locks.
    pub(in crate::machine) deadline: ClusterTime,
    pub(in crate::machine) offered: bool,
    /// The servers to which its waiting clients are connected. Tracked only if the claim has no session or
    /// wants a static lock. `None` for claims from before the log recorded this.
    pub(in crate::machine) presence: Option<Box<WaiterPresence>>,
    /// `None` for conversions and for claims from before the log kept tolerations. No taint stops these.
    pub(in crate::machine) taints: Option<Box<TicketTaints>>,
    pub(in crate::machine) requester: Requester,
}

/// What a ticket waits for.
#[derive(Clone, Debug)]
pub(in crate::machine) enum TicketAction {
    /// A new grant.
    Acquire(GrantOptions),
    /// A conversion: another mode or number of permits for the locks that this grant holds. The grant stays
    /// unchanged while the ticket waits.
    Convert(Ref<Grant>),
}

/// What a claim asks for, except its locks.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(in crate::machine) struct GrantOptions {
    pub(in crate::machine) lifetime: Lifetime,
    pub(in crate::machine) holder: Box<[u8]>,
    /// Empty if the claim has no owner.
    pub(in crate::machine) owner: Box<[u8]>,
    pub(in crate::machine) reentrant: bool,
    pub(in crate::machine) delay_ms: u16,
    pub(in crate::machine) priority: u8,
    /// Whether this is a claim for any of several locks. It is cleared once its locks are chosen.
    pub(in crate::machine) any: bool,
    /// How many locks a claim for any takes, from `Level::VERSION_0_4` on. It stays after they are chosen.
    pub(in crate::machine) any_count: Option<u8>,
    /// The locks that an indirect claim named. Its queue entries are for those that the server found.
    pub(in crate::machine) requested: Option<Box<LockSet>>,
    /// The value that the grant writes on its first lock.
    pub(in crate::machine) value: Option<Box<[u8]>>,
    pub(in crate::machine) user: Option<Ref<User>>,
    pub(in crate::machine) pool: Option<Box<PoolTerms>>,
    /// Set if the claim is detached: a booking that waits without a client.
    pub(in crate::machine) booking: Option<BookingState>,
}

impl GrantOptions {
    /// A static grant without any option.
    pub(in crate::machine) fn plain() -> Self {
        Self {
            lifetime: Lifetime::Static,
            holder: Box::default(),
            owner: Box::default(),
            reentrant: false,
            delay_ms: 0,
            priority: 0,
            any: false,
            any_count: None,
            requested: None,
            value: None,
            user: None,
            pool: None,
            booking: None,
        }
    }
}

/// One key of a waiting claim: its entry in that key's wait queue.
#[derive(Clone, Debug)]
pub(in crate::machine) struct QueueEntry {
    pub(in crate::machine) ticket: Ref<Ticket>,
    pub(in crate::machine) queue: Ref<WaitQueue>,
    pub(in crate::machine) node: TreeLinks,
    /// The entry of the claim's next key.
    pub(in crate::machine) next: Option<Ref<QueueEntry>>,
    pub(in crate::machine) packed_mode: PackedMode,
    /// For a conversion: the share of the lock that its grant holds now.
    pub(in crate::machine) held_mode: Option<PackedMode>,
}

/// The client that made the claim.
#[derive(Clone, Debug)]
pub(in crate::machine) enum Requester {
    Anonymous,
    Key(Ref<KeyedRequest>),
    Session {
        session: Ref<Session>,
        seq: RequestSeq,
        links: RingLinks<Ticket>,
    },
}

/// A client's identity.
#[derive(Clone, Debug)]
pub(in crate::machine) struct Session {
    pub(in crate::machine) id: SessionId,
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) ttl_ms: u32,
    pub(in crate::machine) deadline: ClusterTime,
    /// The client has received the answers to all requests up to this number.
    pub(in crate::machine) done_through: RequestSeq,
    /// The stored answers by number, all above `done_through`.
    pub(in crate::machine) answers: Vec<NumberedOutcome>,
    /// Unique among the live sessions of its owner in the zone, or empty.
    pub(in crate::machine) identifier: Box<[u8]>,
    /// A hash of the user that opened the session. Zero if its client did not authenticate.
    pub(in crate::machine) owner: u64,
    pub(in crate::machine) grants: Option<Ref<Grant>>,
    pub(in crate::machine) tickets: Option<Ref<Ticket>>,
    /// The fences of grants that operators took from the session or revoked, in order. Each
    /// keep-alive reports them (rule 16).
    pub(in crate::machine) taken: Vec<Fence>,
    /// The servers that support the session, if it depends on its client's connections.
    pub(in crate::machine) connections: Option<Box<SessionConnections>>,
    /// Whether its client has several threads. While one of them waits, another can release locks.
    pub(in crate::machine) multithreaded: bool,
    /// Set when the session has ended and what it had is being removed.
    pub(in crate::machine) ending: Option<SessionEnding>,
    pub(in crate::machine) kill: Option<Box<SessionKill>>,
    /// How many existing grants were attached to it. This is not part of the agreed state.
    pub(in crate::machine) late_joins: u64,
    /// When it was opened or last kept alive. This is no part of the agreed state, and unknown after a
    /// snapshot was read.
    pub(in crate::machine) kept_alive: Option<ClusterTime>,
}

/// How a session ended.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::machine) enum SessionEnding {
    Expired,
    Closed,
    Killed,
}

/// What was decided about a numbered request of a session.
#[derive(Clone, Debug)]
pub(in crate::machine) struct NumberedOutcome {
    pub(in crate::machine) seq: RequestSeq,
    pub(in crate::machine) hash: u64,
    pub(in crate::machine) outcome: RequestOutcome,
}

/// A user with locks in a zone, held or waited for. Other users have no record.
#[derive(Clone, Debug)]
pub(in crate::machine) struct User {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) name: Box<[u8]>,
    /// The number of locks that the user holds or waits for, or lost and whose lock delay lasts. A
    /// claim for any of several locks counts as one.
    pub(in crate::machine) locks: usize,
}

/// What was decided about a request with a key from its client.
#[derive(Clone, Debug)]
pub(in crate::machine) struct KeyedRequest {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) id: RequestId,
    pub(in crate::machine) hash: u64,
    pub(in crate::machine) outcome: RequestOutcome,
    /// When the record is removed; never while its grant or ticket lives.
    pub(in crate::machine) forget_at: ClusterTime,
    /// The name by which a cancellation finds the booking. Set only on the owner's latest booking of a lock
    /// or pool.
    pub(in crate::machine) booking: Option<Box<BookingName>>,
    /// Whether its booking was granted while no client waited, and no retry has fetched the lock token
    /// since.
    pub(in crate::machine) is_token_unissued: bool,
}

/// What a retry is answered from.
#[derive(Clone, Debug)]
pub(in crate::machine) enum RequestOutcome {
    Undecided,
    /// A grant, which may have ended since.
    Granted {
        fence: Fence,
    },
    /// A ticket that still waits.
    Waiting(Ref<Ticket>),
    /// The most common final answer, stored without a box.
    Released {
        fence: Fence,
        already: bool,
        entered: u32,
    },
    /// Any other final answer.
    Final(Box<Answer>),
}

/// A zone, which separates the locks of one tenant from all others.
#[derive(Clone, Debug, Default)]
pub(in crate::machine) struct Zone {
    /// The highest fence that was assigned.
    pub(in crate::machine) fence: Fence,
    /// The last sessions that operators ended, newest last. Their clients are told so.
    pub(in crate::machine) killed: VecDeque<SessionId>,
    pub(in crate::machine) refusals: Vec<RefusalRow>,
}

/// Work that one entry's budget did not cover (rule 42).
#[derive(Clone, Copy, Debug)]
pub(in crate::machine) enum DeferredTask {
    /// The first claim of the queue can be served.
    Queue(Ref<WaitQueue>),
    /// A session that has ended still has grants or tickets.
    Session(Ref<Session>),
    /// A limit has changed, and has claims that were not reviewed yet.
    Review(ZoneId, u64),
    /// Taints have changed, and the zone has claims that were not reviewed yet.
    TaintReview(ZoneId),
    /// The zone has devices that were not shown to the claims for pools.
    DeviceSweep(ZoneId),
}

/// The grace period after a change of leader. A lease or session that was valid when the new leader started
/// stays valid at least until `until`. One that had expired stays expired.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(in crate::machine) struct FailoverGrace {
    /// Deadlines up to this time had passed.
    pub(in crate::machine) from: ClusterTime,
    pub(in crate::machine) until: ClusterTime,
    pub(in crate::machine) started_at: Option<ClusterTime>,
}

impl FailoverGrace {
    /// Returns when a ttl with this deadline ends. A later deadline never ends earlier, so timers
    /// keep their order.
    pub(in crate::machine) fn effective_deadline(&self, deadline: ClusterTime) -> ClusterTime {
        if deadline > self.from {
            deadline.max(self.until)
        } else {
            deadline
        }
    }

    /// Called when a leader started: agreed time went from `before` to `now`.
    pub(in crate::machine) fn on_leader_started(&mut self, before: ClusterTime, now: ClusterTime) {
        if self
            .started_at
            .is_some_and(|started_at| now.since(started_at) < GRACE_INTERVAL)
        {
            return;
        }
        // What an earlier grace still protects is valid, even if its own deadline has passed.
        let from = if before < self.until {
            self.from
        } else {
            before
        };
        *self = Self {
            from,
            until: now.plus(GRACE),
            started_at: Some(now),
        };
    }
}

impl Expiry {
    /// The deadline of a lease, or of a static lock that has one. Otherwise `ClusterTime::MAX`.
    const fn deadline(&self) -> ClusterTime {
        match self {
            Self::Lease(lease) => lease.deadline,
            Self::Static { until } => *until,
            Self::Session { .. } => ClusterTime::MAX,
        }
    }
}

impl Grant {
    /// Builds the values of the fields `names` and `owner_len`.
    pub(in crate::machine) fn pack_names(holder: Box<[u8]>, owner: &[u8]) -> (Box<[u8]>, u8) {
        match u8::try_from(owner.len()) {
            Ok(0) => (holder, 0),
            Ok(len) => ([&*holder, owner].concat().into(), len),
            Err(_) => panic!("the length of an owner's name is checked"),
        }
    }

    fn split_names(&self) -> (&[u8], &[u8]) {
        let names = self
            .split_arrival()
            .map_or(&*self.names, |(names, _)| names);
        names.split_at(names.len() - usize::from(self.owner_len))
    }

    fn split_arrival(&self) -> Option<(&[u8], &[u8; 8])> {
        self.names.split_last_chunk().filter(|_| self.has_arrival)
    }

    /// When its claim began to wait. Grants of sessions do not keep that (`lock/pool/long_lease.rs`).
    pub(in crate::machine) fn arrival(&self) -> Option<ClusterTime> {
        let (_, nanos) = self.split_arrival()?;
        Some(ClusterTime::from_nanos(u64::from_le_bytes(*nanos)))
    }

    /// Records when its claim began to wait. The grant must not have an arrival time yet.
    pub(in crate::machine) fn set_arrival(&mut self, arrival: ClusterTime) {
        self.names = [&*self.names, &arrival.as_nanos().to_le_bytes()]
            .concat()
            .into();
        self.has_arrival = true;
    }

    /// The holder's name. Empty if the holder is named by its session's identifier.
    pub(in crate::machine) fn holder(&self) -> &[u8] {
        self.split_names().0
    }

    /// The owner's name. Empty if there is none.
    pub(in crate::machine) fn owner_name(&self) -> &[u8] {
        self.split_names().1
    }

    pub(in crate::machine) fn owner(&self) -> Option<Owner<'_>> {
        (self.owner_len > 0).then(|| Owner {
            zone: self.zone,
            user: self.user,
            name: self.owner_name(),
        })
    }

    /// How long it lasts, apart from a revocation. `None` if it has no holder.
    pub(in crate::machine) fn expiry(&self) -> Option<&Expiry> {
        match &self.state {
            GrantState::Held(expiry) => Some(expiry),
            GrantState::Answered(delivery) => Some(&delivery.expiry),
            GrantState::Revoked(revoked) => Some(&revoked.expiry),
            GrantState::Lost { .. } => None,
        }
    }

    pub(in crate::machine) fn expiry_mut(&mut self) -> Option<&mut Expiry> {
        match &mut self.state {
            GrantState::Held(expiry) => Some(expiry),
            GrantState::Answered(delivery) => Some(&mut delivery.expiry),
            GrantState::Revoked(revoked) => Some(&mut revoked.expiry),
            GrantState::Lost { .. } => None,
        }
    }

    /// The end that no renewal can extend, if the grant was revoked.
    pub(in crate::machine) fn revoked_until(&self) -> Option<ClusterTime> {
        match &self.state {
            GrantState::Revoked(revoked) => Some(revoked.until),
            GrantState::Held(_) | GrantState::Answered(_) | GrantState::Lost { .. } => None,
        }
    }

    /// How long it lasts, as the client requested.
    pub(in crate::machine) fn lifetime(&self) -> Lifetime {
        match self.expiry() {
            Some(Expiry::Lease(Lease { ttl_ms, .. })) => Lifetime::Lease {
                ttl_ms: u64::from(*ttl_ms),
            },
            Some(Expiry::Session { .. }) => Lifetime::Session,
            Some(Expiry::Static { .. }) => Lifetime::Static,
            None => panic!("a lost grant has no holder"),
        }
    }

    /// Its own deadline: that of a lease, of a revoked grant, or of the lock delay. Otherwise
    /// `ClusterTime::MAX`.
    pub(in crate::machine) fn deadline(&self) -> ClusterTime {
        match &self.state {
            GrantState::Held(expiry) => expiry.deadline(),
            GrantState::Answered(delivery) => delivery.expiry.deadline(),
            GrantState::Revoked(revoked) => revoked.until.min(revoked.expiry.deadline()),
            GrantState::Lost { until, .. } => *until,
        }
    }

    /// The session on which it depends.
    pub(in crate::machine) fn session(&self) -> Option<Ref<Session>> {
        match self.expiry()? {
            Expiry::Session { session, .. } => Some(*session),
            Expiry::Lease(_) | Expiry::Static { .. } => None,
        }
    }

    /// Whether it has no holder any more, and only its lock delay lasts.
    pub(in crate::machine) const fn is_lost(&self) -> bool {
        matches!(self.state, GrantState::Lost { .. })
    }
}

impl Ticket {
    /// The grant that the ticket converts.
    pub(in crate::machine) const fn converted_grant(&self) -> Option<Ref<Grant>> {
        match self.action {
            TicketAction::Acquire(_) => None,
            TicketAction::Convert(grant) => Some(grant),
        }
    }

    /// What the claim asks for. `None` for a conversion.
    pub(in crate::machine) const fn options(&self) -> Option<&GrantOptions> {
        match &self.action {
            TicketAction::Acquire(options) => Some(options),
            TicketAction::Convert(_) => None,
        }
    }

    /// The key of the claim's request, if it has one.
    pub(in crate::machine) const fn keyed_request(&self) -> Option<Ref<KeyedRequest>> {
        match self.requester {
            Requester::Key(request) => Some(request),
            Requester::Anonymous | Requester::Session { .. } => None,
        }
    }

    /// The user who made the claim, if any. The user of a conversion is that of its grant.
    pub(in crate::machine) fn user(&self) -> Option<Ref<User>> {
        self.options()?.user
    }

    /// The owner's name. Empty if there is none.
    pub(in crate::machine) fn owner_name(&self) -> &[u8] {
        self.options().map_or(&[], |options| &options.owner)
    }

    /// Its priority over other claims. A conversion goes before all claims without a grant.
    pub(in crate::machine) fn priority(&self) -> u8 {
        self.options().map_or(0, |options| options.priority)
    }

    /// The lock delay of the claim. A conversion uses that of its grant.
    pub(in crate::machine) fn lock_delay_ms(&self) -> u16 {
        self.options().map_or(0, |options| options.delay_ms)
    }

    /// Whether it may enter a grant that its session got in the meantime.
    pub(in crate::machine) fn is_reentrant(&self) -> bool {
        self.options().is_some_and(|options| options.reentrant)
    }

    /// Whether one of its locks is enough.
    pub(in crate::machine) fn is_any_of_claim(&self) -> bool {
        self.options().is_some_and(|options| options.any)
    }

    /// The locks that the claim named, if it is an indirect one.
    pub(in crate::machine) fn requested_locks(&self) -> Option<&LockSet> {
        self.options()?.requested.as_deref()
    }

    /// Whether the claim may come to wait for other locks than its present ones.
    pub(in crate::machine) fn can_switch_locks(&self) -> bool {
        self.is_any_of_claim() || self.requested_locks().is_some()
    }

    /// The next ticket in the ring of its session.
    pub(in crate::machine) const fn next_in_session(&self) -> Option<Ref<Self>> {
        match &self.requester {
            Requester::Session { links, .. } => Some(links.next),
            Requester::Anonymous | Requester::Key(_) => None,
        }
    }

    /// The session that waits.
    pub(in crate::machine) const fn session(&self) -> Option<Ref<Session>> {
        match self.requester {
            Requester::Session { session, .. } => Some(session),
            Requester::Anonymous | Requester::Key(_) => None,
        }
    }
}

const _: () = {
    assert!(size_of::<Option<Lock>>() == 32);
    assert!(size_of::<Option<Grant>>() == 80);
    assert!(size_of::<Option<Hold>>() == 24);
};
