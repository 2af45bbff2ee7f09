//! The promises of docs/use/locks.md and docs/use/guarantees.md, each as a check after each entry. The
//! checks use only what clients can see: the commands, the events and the results of reads.
//! `Ledger` records them.

mod claims;
mod closed_zones;
mod connections;
mod conversions;
mod deadlocks;
mod dedup;
mod events;
mod handover;
mod lock_delay;
mod metadata;
mod min_fence;
mod queue_order;
mod revoked;
mod taints;
mod transfers;
mod views;
mod waiter_presence;

use crate::clients::Lease;
use crate::input::{Input, Kind};
use crate::observe::Observation;
use bytes::Bytes;
use connections::Report;
use dedup::Request;
use lock_delay::DelayedGrant;
use metadata::LockMetadata;
use min_fence::Gate;
use queue_order::Arrival;
use revoked::Revocation;
use taints::TaintReview;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Boot, ChangeId, Fence, NodeId, SessionId, TicketId, Version, ZoneId};
use tenure_core::base::limits::{GRACE, GRACE_INTERVAL};
use tenure_core::config::Access;
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{Answer, Event};
use tenure_core::protocol::command::{Command, CommandId, Lifetime};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::tags::Tags;
use waiter_presence::ClientPresence;

/// A broken promise, and the evidence.
#[derive(Debug)]
pub(crate) struct Violation(pub(crate) &'static str, pub(crate) String);

pub(crate) type Checked = Result<(), Violation>;

/// Returns the promise as an error if it does not hold.
pub(crate) fn ensure(
    holds: bool,
    promise: &'static str,
    details: impl FnOnce() -> String,
) -> Checked {
    if holds {
        Ok(())
    } else {
        Err(Violation(promise, details()))
    }
}

/// An entry, and what was visible before and after it.
pub(crate) struct Step<'a> {
    pub(crate) input: &'a Input,
    pub(crate) events: &'a [Event],
    pub(crate) before: &'a Observation,
    pub(crate) after: &'a Observation,
    /// Whether no work is left for the next entry (rule 42).
    pub(crate) settled: bool,
}

impl Step<'_> {
    /// Compares the reported events with the visible state. If an entry had no room for all ends,
    /// some events may be missing.
    fn events_match_state<T: Ord>(&self, mut reported: Vec<T>, mut seen: Vec<T>) -> bool {
        if !self.settled {
            return reported.iter().all(|one| seen.contains(one));
        }
        reported.sort_unstable();
        seen.sort_unstable();
        reported == seen
    }
}

pub(crate) struct Ledger {
    level: Level,
    limits: Limits,
    now: u64,
    graced: Option<u64>,
    /// The highest fence of each zone before this entry.
    highest: Vec<(ZoneId, Fence)>,
    /// The fences of this entry.
    granted: Vec<(ZoneId, Fence)>,
    held: Vec<LiveGrant>,
    delayed: Vec<DelayedGrant>,
    written: Vec<LockMetadata>,
    gates: Vec<Gate>,
    /// The highest version that was reported.
    newest: Version,
    waiting: Vec<WaitingClaim>,
    sessions: Vec<LiveSession>,
    /// The access to the first zone, and the last change of the configuration.
    access: Access,
    configured: ChangeId,
    /// All sessions that ever existed.
    opened: Vec<(ZoneId, SessionId)>,
    answered: Vec<CommandId>,
    requests: Vec<Request>,
    /// Grants that replaced others in this entry by a conversion, and the requested change.
    anew: Vec<(ZoneId, Fence, LockSet)>,
    /// The grants that waiting conversions have replaced since the last answer of this entry.
    replaced: Vec<ReplacedGrant>,
    boots: Vec<(NodeId, Boot)>,
    /// The clients to which a holder handed a lock in this entry, and the locks.
    chosen: Vec<(ZoneId, TicketId, LockSet)>,
    review: TaintReview,
}

struct LiveGrant {
    zone: ZoneId,
    fence: Fence,
    owner: Option<Bytes>,
    parts: LockSet,
    session: Option<SessionId>,
    life: Lifetime,
    /// Whether it was requested without an end. It may still live with its session.
    is_static: bool,
    since: u64,
    /// The end of the grant itself.
    ends: Option<u64>,
    /// The last reported end of a lease.
    leased_until: Option<u64>,
    /// The number of the last renewal under this fence. `None` if it has none, since the level did not count them.
    renewals: Option<u32>,
    revocation: Option<Revocation>,
    entered: u32,
    delay_ms: u64,
}

struct ReplacedGrant {
    zone: ZoneId,
    fence: Fence,
    parts: LockSet,
}

struct WaitingClaim {
    zone: ZoneId,
    id: TicketId,
    parts: LockSet,
    /// Whether any of the locks is enough.
    any: bool,
    /// How many locks it takes, if it began as a claim for any.
    count: usize,
    owner: Option<Bytes>,
    /// All alternatives that the claim named, with the tainted ones, but without those of its owner.
    any_of: Option<LockSet>,
    life: Lifetime,
    session: Option<SessionId>,
    arrival: Arrival,
    /// The end of the wait, of the time for which its position is kept, or of the offer.
    ends: u64,
    waits_until: u64,
    callers: ClientPresence,
    offered: bool,
    /// The grant that it converts.
    converts: Option<Fence>,
    /// `None` if no taint stops it: a conversion, or a claim by the rules before 0.3.
    tolerates: Option<Tags>,
    /// Whether all others go first until a taint is removed.
    is_blocked: bool,
    /// Whether one of its locks has had a taint that it does not tolerate.
    has_met_taint: bool,
}

struct LiveSession {
    zone: ZoneId,
    id: SessionId,
    ttl_ms: u64,
    grace_ms: Option<u64>,
    ends: u64,
    /// The end of its ttl after the last keep-alive.
    ttl_ends: u64,
    /// The last report of each server. Without a grace only the last one.
    reports: Vec<Report>,
    threads: bool,
    /// Grants that an operator took or revoked.
    taken: Vec<Fence>,
}

impl Ledger {
    pub(crate) fn new(level: Level, limits: Limits, zones: &[ZoneId]) -> Self {
        let floor = crate::input::FENCE_FLOOR;
        Self {
            level,
            boots: Vec::new(),
            limits,
            now: 0,
            graced: None,
            highest: zones.iter().map(|zone| (*zone, floor)).collect(),
            held: Vec::new(),
            delayed: Vec::new(),
            written: Vec::new(),
            gates: Vec::new(),
            newest: Version::new(0),
            waiting: Vec::new(),
            sessions: Vec::new(),
            access: Access::Open,
            configured: ChangeId::new(0),
            opened: Vec::new(),
            answered: Vec::new(),
            requests: Vec::new(),
            anew: Vec::new(),
            replaced: Vec::new(),
            chosen: Vec::new(),
            review: TaintReview::default(),
            granted: Vec::new(),
        }
    }

    pub(crate) const fn set_level(&mut self, level: Level) {
        self.level = level;
    }

    fn renewals_of_new_fence(&self) -> Option<u32> {
        (self.level >= Level::SENDER_TIME).then_some(0)
    }

    /// The leases, as their holders know them.
    pub(crate) fn leases(&self) -> Vec<Lease> {
        let lease = |held: &LiveGrant| {
            Some(Lease {
                grant: (held.zone, held.fence),
                ends: held.leased_until?,
                renewals: held.renewals.unwrap_or(0),
            })
        };
        self.held.iter().filter_map(lease).collect()
    }

    /// Records an entry, and checks all promises.
    pub(crate) fn check(&mut self, step: &Step<'_>) -> Checked {
        let before = self.now;
        ensure(
            step.after.now >= before,
            "agreed time never goes back",
            || format!("{before} and then {}", step.after.now),
        )?;
        self.now = step.after.now;
        if step.input.kind == Kind::Lead {
            self.extend_by_grace(before);
        }
        self.expire_requests();
        self.anew.clear();
        self.replaced.clear();
        self.chosen.clear();
        for (zone, fence) in self.granted.drain(..) {
            let mut all = self.highest.iter_mut();
            let (_, highest) = all.find(|(of, _)| *of == zone).expect("a zone");
            *highest = fence.max(*highest);
        }
        self.begin_taint_review(step);
        self.on_events(step)?;
        self.check_limits()?;
        self.check_views(step)?;
        self.end_taint_review_if_settled(step);
        self.check_no_deadlock(step)
    }

    /// After a change of leader no ttl ends for a while, unless it had ended `before`.
    fn extend_by_grace(&mut self, before: u64) {
        let since = |last: u64| self.now - last;
        if self
            .graced
            .is_some_and(|last| since(last) < nanos(GRACE_INTERVAL))
        {
            return;
        }
        self.graced = Some(self.now);
        let floor = self.grace_floor();
        let longer = |ends: &mut u64| {
            if *ends > before {
                *ends = floor.max(*ends);
            }
        };
        let living = self.sessions.iter_mut();
        let living = living.filter(|one| one.ends > before);
        living.for_each(|one| one.extend_to(floor));
        let leased = self.held.iter_mut().filter_map(|held| held.ends.as_mut());
        leased.for_each(longer);
        self.delayed
            .iter_mut()
            .for_each(|delayed| longer(&mut delayed.ends));
    }

    /// Since the last change of leader no ttl ends before this.
    fn grace_floor(&self) -> u64 {
        self.graced.map_or(0, |at| at + nanos(GRACE))
    }

    /// Checks that no limit is exceeded.
    fn check_limits(&self) -> Checked {
        for (zone, _) in &self.highest {
            let held = self.held.iter().filter(|held| held.zone == *zone);
            let held: usize = held.map(|held| held.parts.count()).sum();
            // A claim that has ended may have waited for fewer locks than it requested.
            let waiting = self.waiting.iter().filter(|one| one.zone == *zone);
            let waiting = waiting.filter(|one| !self.is_wait_over(one));
            let waiting: usize = waiting.map(|one| one.parts.count()).sum();
            let sessions = self.sessions.iter().filter(|one| one.zone == *zone).count();
            let within = held + waiting <= self.limits.locks
                && waiting <= self.limits.tickets
                && sessions <= self.limits.sessions
                && self.metadata_bytes(*zone) <= self.limits.metadata_bytes;
            ensure(within, "limits hold", || {
                format!("{held} held, {waiting} waited for, {sessions} sessions")
            })?;
        }
        let entered = self.held.iter().map(|held| held.entered).max();
        let within = entered.unwrap_or(0) <= self.limits.entries;
        ensure(within, "limits hold", || {
            format!("entered {entered:?} times")
        })?;
        let taken = self.sessions.iter().map(|one| one.taken.len()).max();
        let within = taken.unwrap_or(0) <= self.limits.taken;
        ensure(within, "limits hold", || format!("{taken:?} taken"))
    }

    fn session_ends(&self, session: Option<SessionId>) -> Option<u64> {
        let mut all = self.sessions.iter();
        let found = all.find(|one| Some(one.id) == session)?;
        Some(found.ends)
    }

    /// Whether something has ended, by itself or with its session.
    fn is_over(&self, session: Option<SessionId>, ends: Option<u64>) -> bool {
        let over = |ends: u64| ends <= self.now;
        ends.is_some_and(over) || (session.is_some() && self.session_ends(session).is_none_or(over))
    }

    /// Whether a wait has ended. A conversion also ends with its grant.
    fn is_wait_over(&self, waiting: &WaitingClaim) -> bool {
        let changes =
            |held: &&LiveGrant| held.zone == waiting.zone && Some(held.fence) == waiting.converts;
        let is_lost = waiting.converts.is_some()
            && !self
                .held
                .iter()
                .filter(changes)
                .any(|held| !self.is_over(held.session, held.ends));
        is_lost || self.is_over(waiting.session, Some(waiting.ends))
    }
}

const fn nanos(time: core::time::Duration) -> u64 {
    time.as_nanos() as u64
}

/// The command to which an answer belongs.
fn command_of<'a>(step: &Step<'a>, command_id: CommandId) -> Option<&'a Command> {
    step.input
        .commands
        .iter()
        .find(|command| command.command_id == command_id)
}

/// The ticket of a grant, if it was made in this entry for a waiting claim.
fn ticket_of(step: &Step<'_>, zone: ZoneId, fence: Fence) -> Option<TicketId> {
    step.events.iter().find_map(|event| match event {
        Event::Ended {
            ticket,
            answer: Answer::Granted(grant),
        } if (grant.zone, grant.fence) == (zone, fence) => Some(*ticket),
        _ => None,
    })
}
