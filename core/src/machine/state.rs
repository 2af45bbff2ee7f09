//! The records of the tables. Their sizes matter: each held lock takes one `Lock`, one `Hold` and
//! one `Grant`.
//!
//! A claim is one record with a list of its keys: a `Grant` has `Hold`s, and a `Ticket` has
//! `QueueEntry`s. Each of these is also in the ring of its lock or in its wait queue. `store.rs` has
//! the tables.

use super::answer::Answer;
use super::callers::Callers;
use super::command::{CommandId, Life};
use super::connections::SessionConnections;
use super::holder_counts::{Conversions, HolderCounts, PackedMode};
use super::list::RingLinks;
use super::order::TreeLinks;
use super::parts::Parts;
use super::table::Ref;
use crate::ids::{Fence, RequestId, RequestSeq, SessionId, TicketId, Version, ZoneId};
use crate::limits::GRACE;
use crate::limits::GRACE_INTERVAL;
use crate::time::ClusterTime;
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// A key that is held or waited for. Other keys have no record.
#[derive(Clone, Debug)]
pub(super) struct Lock {
    pub(super) key: Box<[u8]>,
    pub(super) zone: ZoneId,
    /// The first hold in the ring of the lock's holds, which is ordered by fence.
    pub(super) holders: Option<Ref<Hold>>,
    /// The wait queue. `None` if no claim waits.
    pub(super) queue: Option<Ref<WaitQueue>>,
    /// How the lock is shared. `None` if it is not shared.
    pub(super) counts: Option<Ref<HolderCounts>>,
}

/// The data on a lock. It exists whether the lock has a record or not.
#[derive(Clone, Debug)]
pub(super) struct LockMetadata {
    pub(super) zone: ZoneId,
    pub(super) key: Box<[u8]>,
    pub(super) version: Version,
    /// The fence with which the value was written. Zero means none.
    pub(super) fence: Fence,
    /// The highest fence that passed the lock's gate. Zero means that it has no gate.
    pub(super) gate: Fence,
    pub(super) value: Box<[u8]>,
    pub(super) labels: Box<[u8]>,
    pub(super) taints: Box<[u8]>,
}

/// A claim that holds its locks.
#[derive(Clone, Debug)]
pub(super) struct Grant {
    pub(super) fence: Fence,
    pub(super) since: ClusterTime,
    pub(super) state: GrantState,
    /// Empty if the holder is named by its session's identifier.
    pub(super) holder: Box<[u8]>,
    pub(super) zone: ZoneId,
    /// The first in the list of its holds, by key. It is only `None` while a snapshot is being
    /// read.
    pub(super) holds: Option<Ref<Hold>>,
    /// The client's request key. It is kept as long as the grant lives.
    pub(super) request: Option<Ref<Request>>,
    /// How often its session has entered it and not left it again. Zero means that it is not
    /// re-entrant.
    pub(super) entered: u16,
    /// How many milliseconds its locks stay unavailable if it is lost.
    pub(super) delay_ms: u16,
    /// The user who acquired it, if any. A lost grant has none.
    pub(super) user: Option<Ref<User>>,
}

/// One key of a grant.
#[derive(Clone, Debug)]
pub(super) struct Hold {
    pub(super) grant: Ref<Grant>,
    pub(super) lock: Ref<Lock>,
    pub(super) beside: RingLinks<Hold>,
    /// The hold of the grant's next key.
    pub(super) next: Option<Ref<Hold>>,
    pub(super) packed_mode: PackedMode,
}

/// Whether a grant has a holder, and until when.
#[derive(Clone, Debug)]
pub(super) enum GrantState {
    Held(Expiry),
    /// A static grant that its client can ask for again, with the answers that its client may have.
    Told(Box<Told>),
    /// An operator revoked it (rule 16).
    Revoked(Box<Revoked>),
    /// It was lost and has no holder. Until then it still excludes the claims that it excluded
    /// before (rule 41).
    Lost {
        until: ClusterTime,
    },
}

/// How long a grant lasts, as the client requested.
#[derive(Clone, Debug)]
pub(super) enum Expiry {
    Lease(Lease),
    Session {
        session: Ref<Session>,
        beside: RingLinks<Grant>,
    },
    /// Usually without an end.
    Static {
        until: ClusterTime,
    },
}

/// The term of a lease.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lease {
    pub(super) deadline: ClusterTime,
    pub(super) ttl_ms: u32,
    /// The number of its last renewal, or 0. `None` below `Level::SENDER_TIME`, and until the first
    /// renewal from there on: uncounted renewals may have followed the grant.
    pub(super) renewal: Option<u32>,
}

/// A static grant, and the requests that were answered with it (`undelivered.rs`).
#[derive(Clone, Debug)]
pub(super) struct Told {
    pub(super) expiry: Expiry,
    /// The requests whose clients may have got the answer. The number 0 stands for all those of a
    /// server that waited for the grant.
    pub(super) requests: Vec<CommandId>,
}

/// A grant with an end that no renewal can extend.
#[derive(Clone, Debug)]
pub(super) struct Revoked {
    pub(super) until: ClusterTime,
    /// The term of a lease or a session.
    pub(super) expiry: Expiry,
}

/// The wait queue of a lock.
#[derive(Clone, Debug)]
pub(super) struct WaitQueue {
    pub(super) lock: Ref<Lock>,
    /// The root of the tree of its entries, which are ordered by their turn.
    pub(super) entries: Option<Ref<QueueEntry>>,
    /// The number of entries at the front that were offered the lock.
    pub(super) offered: u32,
    /// The modes of the waiting conversions, without those that were offered the lock.
    pub(super) conversions: Conversions,
    /// Whether the queue is in the work list: its first claim can be served, but the entry's budget
    /// was used up.
    pub(super) in_work: bool,
}

/// A claim that waits.
#[derive(Clone, Debug)]
pub(super) struct Ticket {
    pub(super) id: TicketId,
    pub(super) zone: ZoneId,
    /// The first in the list of its queue entries, by key. It is only `None` while a snapshot is
    /// being read.
    pub(super) entries: Option<Ref<QueueEntry>>,
    pub(super) action: TicketAction,
    pub(super) since: ClusterTime,
    /// When the wait ends, or the offer if the claim was offered its locks.
    pub(super) deadline: ClusterTime,
    pub(super) offered: bool,
    /// Which servers have its clients, if it has no session or wants a static lock. `None` for
    /// claims from before the log recorded this.
    pub(super) callers: Option<Box<Callers>>,
    pub(super) requester: Requester,
}

/// What a ticket waits for.
#[derive(Clone, Debug)]
pub(super) enum TicketAction {
    /// A new grant.
    Take(GrantOptions),
    /// Another share of what this grant holds. The grant stays unchanged until then.
    Convert(Ref<Grant>),
}

/// What a claim asks for, except its locks.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) struct GrantOptions {
    pub(super) life: Life,
    pub(super) holder: Box<[u8]>,
    pub(super) reentrant: bool,
    pub(super) delay_ms: u16,
    pub(super) priority: u8,
    /// One of its locks is enough. After one was chosen, it no longer waits for the others.
    pub(super) any: bool,
    /// The locks that an indirect claim named. Its queue entries are for those that the server found.
    pub(super) asked: Option<Box<Parts>>,
    /// The value that the grant writes on its first lock.
    pub(super) value: Option<Box<[u8]>>,
    pub(super) user: Option<Ref<User>>,
}

impl GrantOptions {
    /// A static grant without any option.
    pub(super) fn plain() -> Self {
        Self {
            life: Life::Static,
            holder: Box::default(),
            reentrant: false,
            delay_ms: 0,
            priority: 0,
            any: false,
            asked: None,
            value: None,
            user: None,
        }
    }
}

/// One key of a waiting claim: its entry in that key's wait queue.
#[derive(Clone, Debug)]
pub(super) struct QueueEntry {
    pub(super) ticket: Ref<Ticket>,
    pub(super) queue: Ref<WaitQueue>,
    pub(super) node: TreeLinks,
    /// The entry of the claim's next key.
    pub(super) next: Option<Ref<QueueEntry>>,
    pub(super) packed_mode: PackedMode,
    /// For a conversion: the share of the lock that its grant holds now.
    pub(super) old: Option<PackedMode>,
}

/// The client that made the claim.
#[derive(Clone, Debug)]
pub(super) enum Requester {
    Anonymous,
    Key(Ref<Request>),
    Session {
        session: Ref<Session>,
        seq: RequestSeq,
        beside: RingLinks<Ticket>,
    },
}

/// A client's identity.
#[derive(Clone, Debug)]
pub(super) struct Session {
    pub(super) id: SessionId,
    pub(super) zone: ZoneId,
    pub(super) ttl_ms: u32,
    pub(super) deadline: ClusterTime,
    pub(super) done_through: RequestSeq,
    /// The stored answers by number, all above `done_through`.
    pub(super) answers: Vec<Numbered>,
    /// Unique among the live sessions of its owner in the zone, or empty.
    pub(super) identifier: Box<[u8]>,
    /// A hash of the user that opened the session. Zero if its client did not authenticate.
    pub(super) owner: u64,
    pub(super) grants: Option<Ref<Grant>>,
    pub(super) tickets: Option<Ref<Ticket>>,
    /// The fences of grants that operators took from the session or revoked, in order. Each
    /// keep-alive reports them (rule 16).
    pub(super) taken: Vec<Fence>,
    /// The servers that support the session, if it depends on its client's connections.
    pub(super) connections: Option<Box<SessionConnections>>,
    /// Whether its client has several threads. While one of them waits, another can release locks.
    pub(super) threads: bool,
    /// Set when the session has ended and what it had is being removed.
    pub(super) ending: Option<Ending>,
    /// How many grants have joined it after they were made. This is no part of the agreed state.
    pub(super) late_joins: u64,
    /// When it was opened or last kept alive. This is no part of the agreed state, and unknown after a
    /// snapshot was read.
    pub(super) kept_alive: Option<ClusterTime>,
}

/// How a session ended.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Ending {
    Expired,
    Closed,
    Killed,
}

/// What was decided about a numbered request of a session.
#[derive(Clone, Debug)]
pub(super) struct Numbered {
    pub(super) seq: RequestSeq,
    pub(super) hash: u64,
    pub(super) outcome: Outcome,
}

/// A user with locks in a zone, held or waited for. Other users have no record.
#[derive(Clone, Debug)]
pub(super) struct User {
    pub(super) zone: ZoneId,
    pub(super) name: Box<[u8]>,
    /// The number of locks that the user holds or waits for, or lost and whose lock delay lasts. A
    /// claim for any of several locks counts as one.
    pub(super) locks: usize,
}

/// What was decided about a request with a key from its client.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) zone: ZoneId,
    pub(super) id: RequestId,
    pub(super) hash: u64,
    pub(super) outcome: Outcome,
    /// When the record is removed; never while its grant or ticket lives.
    pub(super) forget_at: ClusterTime,
}

/// What a retry is answered from.
#[derive(Clone, Debug)]
pub(super) enum Outcome {
    /// The request is being decided.
    Open,
    /// A grant, which may have ended since.
    Granted { fence: Fence },
    /// A ticket that still waits.
    Waits(Ref<Ticket>),
    /// The most common final answer, stored without a box.
    Released {
        fence: Fence,
        already: bool,
        entered: u32,
    },
    /// Any other final answer.
    Said(Box<Answer>),
}

/// A zone, which separates the locks of one tenant from all others.
#[derive(Clone, Debug, Default)]
pub(super) struct Zone {
    /// The highest fence that was assigned.
    pub(super) fence: Fence,
    /// The last sessions that operators ended, newest last. Their clients are told so.
    pub(super) killed: VecDeque<SessionId>,
}

/// Work that one entry's budget did not cover (rule 42).
#[derive(Clone, Copy, Debug)]
pub(super) enum Work {
    /// The first claim of the queue can be served.
    Queue(Ref<WaitQueue>),
    /// A session that has ended still has grants or tickets.
    Session(Ref<Session>),
    /// A limit has changed, and has claims that were not reviewed yet.
    Review((ZoneId, u64)),
}

/// The minimum for all ttls after a change of leader. What was valid when the new leader started
/// stays valid at least until `until`. What had expired stays expired.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(super) struct Grace {
    /// Deadlines up to this time had passed.
    pub(super) from: ClusterTime,
    pub(super) until: ClusterTime,
    pub(super) given: Option<ClusterTime>,
}

impl Grace {
    /// Returns when a ttl with this deadline ends. A later deadline never ends earlier, so timers
    /// keep their order.
    pub(super) fn effective(&self, deadline: ClusterTime) -> ClusterTime {
        if deadline > self.from {
            deadline.max(self.until)
        } else {
            deadline
        }
    }

    /// Called when a leader started: agreed time went from `before` to `now`.
    pub(super) fn leader_started(&mut self, before: ClusterTime, now: ClusterTime) {
        if self
            .given
            .is_some_and(|given| now.since(given) < GRACE_INTERVAL)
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
            given: Some(now),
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
    /// How long it lasts, apart from a revocation. `None` if it has no holder.
    pub(super) fn expiry(&self) -> Option<&Expiry> {
        match &self.state {
            GrantState::Held(expiry) => Some(expiry),
            GrantState::Told(told) => Some(&told.expiry),
            GrantState::Revoked(revoked) => Some(&revoked.expiry),
            GrantState::Lost { .. } => None,
        }
    }

    pub(super) fn expiry_mut(&mut self) -> Option<&mut Expiry> {
        match &mut self.state {
            GrantState::Held(expiry) => Some(expiry),
            GrantState::Told(told) => Some(&mut told.expiry),
            GrantState::Revoked(revoked) => Some(&mut revoked.expiry),
            GrantState::Lost { .. } => None,
        }
    }

    /// The end that no renewal can extend, if the grant was revoked.
    pub(super) fn revoked_until(&self) -> Option<ClusterTime> {
        match &self.state {
            GrantState::Revoked(revoked) => Some(revoked.until),
            GrantState::Held(_) | GrantState::Told(_) | GrantState::Lost { .. } => None,
        }
    }

    /// How long it lasts, as the client requested.
    pub(super) fn life(&self) -> Life {
        match self.expiry() {
            Some(Expiry::Lease(Lease { ttl_ms, .. })) => Life::Lease {
                ttl_ms: u64::from(*ttl_ms),
            },
            Some(Expiry::Session { .. }) => Life::Session,
            Some(Expiry::Static { .. }) => Life::Static,
            None => panic!("a lost grant has no holder"),
        }
    }

    /// Its own deadline: that of a lease, of a revoked grant, or of the lock delay. Otherwise
    /// `ClusterTime::MAX`.
    pub(super) fn deadline(&self) -> ClusterTime {
        match &self.state {
            GrantState::Held(expiry) => expiry.deadline(),
            GrantState::Told(told) => told.expiry.deadline(),
            GrantState::Revoked(revoked) => revoked.until.min(revoked.expiry.deadline()),
            GrantState::Lost { until } => *until,
        }
    }

    /// The session on which it depends.
    pub(super) fn session(&self) -> Option<Ref<Session>> {
        match self.expiry()? {
            Expiry::Session { session, .. } => Some(*session),
            Expiry::Lease(_) | Expiry::Static { .. } => None,
        }
    }

    /// Whether it has no holder any more, and only its lock delay lasts.
    pub(super) const fn is_lost(&self) -> bool {
        matches!(self.state, GrantState::Lost { .. })
    }
}

impl Ticket {
    /// The grant that the ticket converts.
    pub(super) const fn converts(&self) -> Option<Ref<Grant>> {
        match self.action {
            TicketAction::Take(_) => None,
            TicketAction::Convert(grant) => Some(grant),
        }
    }

    /// What the claim asks for. `None` for a conversion.
    pub(super) const fn options(&self) -> Option<&GrantOptions> {
        match &self.action {
            TicketAction::Take(options) => Some(options),
            TicketAction::Convert(_) => None,
        }
    }

    /// The key of the claim's request, if it has one.
    pub(super) const fn request(&self) -> Option<Ref<Request>> {
        match self.requester {
            Requester::Key(request) => Some(request),
            Requester::Anonymous | Requester::Session { .. } => None,
        }
    }

    /// The user who made the claim, if any. The user of a conversion is that of its grant.
    pub(super) fn user(&self) -> Option<Ref<User>> {
        self.options()?.user
    }

    /// Its priority over other claims. A conversion goes before all claims without a grant.
    pub(super) fn priority(&self) -> u8 {
        self.options().map_or(0, |options| options.priority)
    }

    /// The lock delay of the claim. A conversion uses that of its grant.
    pub(super) fn delay_ms(&self) -> u16 {
        self.options().map_or(0, |options| options.delay_ms)
    }

    /// Whether it may enter a grant that its session got in the meantime.
    pub(super) fn is_reentrant(&self) -> bool {
        self.options().is_some_and(|options| options.reentrant)
    }

    /// Whether one of its locks is enough.
    pub(super) fn wants_any(&self) -> bool {
        self.options().is_some_and(|options| options.any)
    }

    /// The locks that the claim named, if it is an indirect one.
    pub(super) fn asked(&self) -> Option<&Parts> {
        self.options()?.asked.as_deref()
    }

    /// Whether the claim may come to wait for other locks than its present ones.
    pub(super) fn has_choice(&self) -> bool {
        self.wants_any() || self.asked().is_some()
    }

    /// The next ticket in the ring of its session.
    pub(super) const fn asked_after(&self) -> Option<Ref<Self>> {
        match &self.requester {
            Requester::Session { beside, .. } => Some(beside.next),
            Requester::Anonymous | Requester::Key(_) => None,
        }
    }

    /// The session that waits.
    pub(super) const fn session(&self) -> Option<Ref<Session>> {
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
