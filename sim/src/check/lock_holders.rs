//! The holders of each lock, computed from the log alone: a second, simple record of grants, in agreed time.

mod convert;
mod min_hold_time;
mod renewals;
mod sessions;

pub use convert::with_converted_part;

use super::Violations;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Fence, SessionId, ZoneId};
use tenure_core::base::limits::{GRACE, GRACE_INTERVAL};
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::answer::{Answer, Grant};
use tenure_core::protocol::command::{Command, Lifetime, Mode};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};

/// An active grant.
#[derive(Clone, Debug)]
pub struct LiveGrant {
    /// The locks and their modes.
    pub parts: LockSet,
    /// The session that owns the grant, if any.
    pub session: Option<SessionId>,
    /// When the grant was made.
    since: ClusterTime,
    /// The same, but for a long lease from level 7 on, when its claim arrived.
    arrived: ClusterTime,
    /// When the grant ends, if it has an end of its own.
    deadline: Option<ClusterTime>,
    /// How often the lease was renewed under this fence.
    renewals: u32,
    /// How often the session entered the grant; zero if it is not re-entrant.
    pub entered: u32,
    /// The lock delay of the grant.
    delay_ms: u64,
    /// When the grant ends at the latest, whatever is renewed, because an operator revoked it.
    revoked_end: Option<ClusterTime>,
}

/// A lost or released grant, which keeps other clients out until its minimum time and lock delay are over.
#[derive(Clone, Debug)]
struct LostGrant {
    parts: LockSet,
    until: ClusterTime,
    /// When the lock delay begins, if the grant was released with a minimum time.
    min_hold_end: Option<ClusterTime>,
}

/// After a change of leader everything that was alive lives a little longer, at most once in ten seconds.
#[derive(Clone, Copy, Debug, Default)]
struct GracePeriod {
    alive_after: ClusterTime,
    until: ClusterTime,
    began_at: Option<ClusterTime>,
}

impl GracePeriod {
    fn extend_deadline(self, deadline: ClusterTime) -> ClusterTime {
        if deadline > self.alive_after {
            deadline.max(self.until)
        } else {
            deadline
        }
    }
}

#[derive(Debug)]
struct Session {
    deadline: ClusterTime,
}

impl Session {
    /// The latest end. The remaining life of a session whose client is disconnected is told in whole milliseconds.
    fn latest_end(&self) -> ClusterTime {
        after_ms(self.deadline, 1)
    }
}

/// The record of all grants and sessions.
#[derive(Debug, Default)]
pub struct LockChecker {
    live: BTreeMap<(ZoneId, Fence), LiveGrant>,
    lost: BTreeMap<(ZoneId, Fence), LostGrant>,
    /// Until when a minimum time or a lock delay has kept each lock closed, as far as time has passed.
    closed_until: BTreeMap<(ZoneId, Key), ClusterTime>,
    highest: BTreeMap<(ZoneId, Key), Fence>,
    /// Grants that overlap with an earlier one. That is right only if the earlier grant ended or was weakened in the same
    /// entry: the events report a grant before the release that made it possible.
    overlaps: Vec<((ZoneId, Fence), Fence, Part)>,
    sessions: BTreeMap<SessionId, Session>,
    /// The grants that operators took or revoked, by session.
    forced: BTreeMap<SessionId, BTreeSet<Fence>>,
    opened: BTreeSet<SessionId>,
    grace: GracePeriod,
    changed: BTreeSet<(ZoneId, Key)>,
    /// The last known capacity of each lock that is shared by permits.
    capacities: BTreeMap<(ZoneId, Key), u32>,
    /// The permits that were granted at once in this entry. They must fit at its end, with the largest capacity that the lock
    /// had during the entry.
    permitted: BTreeMap<(ZoneId, Key), u32>,
    /// Keys that may still have to be cleaned up: those of closed sessions, and of expired lock delays. No event reports
    /// their end, but each uses room in an entry.
    pending_cleanup: usize,
    /// Agreed time at the previous entry.
    last_stamp: ClusterTime,
    /// The number of grants.
    pub granted: u64,
    /// The number of leases that expired.
    pub expired: u64,
    /// The number of renewals that moved the end of a lease earlier.
    pub shortened: u64,
    /// The number of renewals that asked for an earlier end, but came too late for that.
    pub not_shortened: u64,
    /// How often two clients held a lock at once.
    pub shared: u64,
}

fn after_ms(stamp: ClusterTime, ms: u64) -> ClusterTime {
    stamp.plus(Duration::from_millis(ms))
}

/// Whether a lock may be held in two modes at once.
pub fn are_modes_compatible(a: Mode, b: Mode) -> bool {
    /// Each mode with the compatible ones that follow it in this table, itself included.
    const BESIDE: [(Mode, &[Mode]); 6] = [
        (
            Mode::Null,
            &[
                Mode::Null,
                Mode::ConcurrentRead,
                Mode::ConcurrentWrite,
                Mode::Shared,
                Mode::ProtectedWrite,
                Mode::Exclusive,
            ],
        ),
        (
            Mode::ConcurrentRead,
            &[
                Mode::ConcurrentRead,
                Mode::ConcurrentWrite,
                Mode::Shared,
                Mode::ProtectedWrite,
            ],
        ),
        (Mode::ConcurrentWrite, &[Mode::ConcurrentWrite]),
        (Mode::Shared, &[Mode::Shared]),
        (Mode::ProtectedWrite, &[]),
        (Mode::Exclusive, &[]),
    ];
    let beside = |one: Mode, other: Mode| {
        let mut rows = BESIDE.iter();
        rows.any(|(mode, beside)| *mode == one && beside.contains(&other))
    };
    // The number of permits is checked elsewhere.
    let permits = |mode| matches!(mode, Mode::Permits { .. });
    permits(a) && permits(b) || beside(a, b) || beside(b, a)
}

impl LockChecker {
    /// An active grant.
    pub fn live_grant(&self, zone: ZoneId, fence: Fence) -> Option<&LiveGrant> {
        self.live.get(&(zone, fence))
    }

    /// The fences of a lock's holders.
    pub fn holders(&self, zone: ZoneId, key: &Key) -> Vec<Fence> {
        let mine = self
            .live
            .iter()
            .filter(|((z, _), live)| *z == zone && live.parts.of(key).is_some());
        mine.map(|((_, fence), _)| *fence).collect()
    }

    /// Whether a grant holds this lock, or was lost and keeps other clients out.
    pub fn is_blocking(&self, zone: ZoneId, fence: Fence, key: &Key) -> bool {
        let grant_id = (zone, fence);
        let lost = self.lost.get(&grant_id).map(|lost| &lost.parts);
        let parts = self.live.get(&grant_id).map(|live| &live.parts).or(lost);
        parts.is_some_and(|parts| parts.of(key).is_some())
    }

    /// Whether no grant holds this lock or keeps clients out of it.
    pub fn is_free(&self, zone: ZoneId, key: &Key) -> bool {
        let mut all = self.live.keys().chain(self.lost.keys());
        !all.any(|(_, fence)| self.is_blocking(zone, *fence, key))
    }

    /// Whether a grant is active, and its time is not over. An expired one may not be swept yet.
    pub fn is_unexpired(&self, zone: ZoneId, fence: Fence, stamp: ClusterTime) -> bool {
        let is_ahead = |deadline| self.grace.extend_deadline(deadline) > stamp;
        self.live_grant(zone, fence).is_some_and(|live| {
            live.deadline.is_none_or(is_ahead) && live.revoked_end.is_none_or(is_ahead)
        })
    }

    /// Notes when the claim of a new grant arrived.
    pub fn on_granted_after_wait(&mut self, grant: &Grant, arrived: ClusterTime) {
        if let Some(live) = self.live.get_mut(&(grant.zone, grant.fence))
            && grant.life != Lifetime::Session
        {
            live.arrived = arrived;
        }
    }

    /// Whether an exclusive grant from before `arrived` holds this lock until more than six hours after it.
    pub fn has_long_lease(&self, zone: ZoneId, key: &Key, arrived: ClusterTime) -> bool {
        let horizon = arrived.plus(Duration::from_hours(6));
        self.live.iter().any(|((of, _), live)| {
            *of == zone
                && live.arrived < arrived
                && live.deadline > Some(horizon)
                && live
                    .parts
                    .of(key)
                    .is_some_and(|it| it.mode == Mode::Exclusive)
        })
    }

    /// Whether a session has an active grant.
    pub fn has_session_grant(&self, session: SessionId) -> bool {
        self.live.values().any(|live| live.session == Some(session))
    }

    /// Whether a lock was ever shared by permits.
    pub fn has_had_permits(&self, zone: ZoneId, key: &Key) -> bool {
        self.capacities.contains_key(&(zone, key.clone()))
    }

    /// The active grants of a zone.
    pub fn live_grants(&self, zone: ZoneId) -> impl Iterator<Item = (Fence, &LockSet)> {
        let all = self.live.iter().filter(move |((of, _), _)| *of == zone);
        all.map(|((_, fence), live)| (*fence, &live.parts))
    }

    /// The grants of a zone that are in their minimum time or lock delay.
    pub fn lost_grants(&self, zone: ZoneId) -> impl Iterator<Item = (Fence, &LockSet)> {
        let all = self.lost.iter().filter(move |((of, _), _)| *of == zone);
        all.map(|((_, fence), lost)| (*fence, &lost.parts))
    }

    /// The keys that are held, or blocked by a lock delay, once for each grant.
    pub fn occupied_locks(&self) -> impl Iterator<Item = &Part> {
        let live = self.live.values().map(|live| &live.parts);
        let lost = self.lost.values().map(|lost| &lost.parts);
        live.chain(lost).flat_map(LockSet::iter)
    }

    /// The number of keys that are held, or blocked by a lock delay.
    pub fn occupied_lock_count(&self) -> usize {
        self.occupied_locks().count()
    }

    /// The number of keys that may still have to be cleaned up without an event.
    pub const fn pending_cleanup_count(&self) -> usize {
        self.pending_cleanup
    }

    /// The locks whose holders changed since the last call.
    pub fn take_changed_locks(&mut self) -> BTreeSet<(ZoneId, Key)> {
        std::mem::take(&mut self.changed)
    }

    fn record_changed_locks(&mut self, zone: ZoneId, parts: &LockSet) {
        let keys = parts.iter().map(|part| (zone, part.key.clone()));
        self.changed.extend(keys);
    }

    /// The number of open sessions.
    pub fn session_count(&self) -> usize {
        self.sessions.len()
    }

    /// A leader started. Agreed time was `before`, and is `now`.
    pub fn on_new_leader(&mut self, before: ClusterTime, now: ClusterTime) {
        let grace = &mut self.grace;
        if grace
            .began_at
            .is_none_or(|began_at| now.since(began_at) >= GRACE_INTERVAL)
        {
            if before >= grace.until {
                grace.alive_after = before;
            }
            grace.until = now.plus(GRACE);
            grace.began_at = Some(now);
        }
    }

    /// A claim was queued. It may be the first to state the capacity of a lock.
    pub fn on_queued(&mut self, zone: ZoneId, parts: &LockSet) {
        for part in parts.iter() {
            if let Mode::Permits { capacity, .. } = part.mode {
                self.on_resized(zone, &part.key, capacity);
            }
        }
    }

    /// The capacity of a lock changed.
    pub fn on_resized(&mut self, zone: ZoneId, key: &Key, capacity: u32) {
        self.capacities.insert((zone, key.clone()), capacity);
    }

    /// Whether the last stated capacity of a lock of this claim is `capacity`.
    pub fn has_capacity(&self, zone: ZoneId, parts: &LockSet, capacity: u32) -> bool {
        let of = |part: &Part| self.capacities.get(&(zone, part.key.clone()));
        parts.iter().any(|part| of(part) == Some(&capacity))
    }

    fn permits_in_use(&self, zone: ZoneId, key: &Key) -> u64 {
        let of = |parts: &LockSet| match parts.of(key)?.mode {
            Mode::Permits { n, .. } => Some(u64::from(n)),
            _ => None,
        };
        let live = self
            .live
            .iter()
            .map(|(grant_id, live)| (grant_id, &live.parts));
        let lost = self
            .lost
            .iter()
            .map(|(grant_id, lost)| (grant_id, &lost.parts));
        let mine = live.chain(lost).filter(|((z, _), _)| *z == zone);
        mine.filter_map(|(_, parts)| of(parts)).sum()
    }

    /// Permits were granted without an offer, so they must fit at the end of the entry.
    fn on_permits_taken(&mut self, zone: ZoneId, key: &Key, capacity: u32) {
        let most = self.permitted.entry((zone, key.clone())).or_default();
        *most = capacity.max(*most);
    }

    /// A lock was granted; `at_once` if the client got no offer before.
    pub fn on_grant(
        &mut self,
        grant: &Grant,
        stamp: ClusterTime,
        at_once: bool,
        errors: &mut Violations,
    ) {
        self.granted += 1;
        self.record_changed_locks(grant.zone, &grant.parts);
        for part in grant.parts.iter() {
            let lock = (grant.zone, part.key.clone());
            let highest = self.highest.entry(lock).or_default();
            errors.check(grant.fence > *highest, "fences rise", || {
                format!(
                    "{:?} granted under {} after {highest}",
                    part.key, grant.fence
                )
            });
            *highest = grant.fence;
            if let Mode::Permits { capacity, .. } = part.mode {
                self.on_resized(grant.zone, &part.key, capacity);
                if at_once {
                    self.on_permits_taken(grant.zone, &part.key, capacity);
                }
            }
            for ((zone, fence), live) in &self.live {
                let other = live.parts.of(&part.key).filter(|_| *zone == grant.zone);
                match other.map(|other| are_modes_compatible(other.mode, part.mode)) {
                    None => {}
                    Some(true) => self.shared += 1,
                    Some(false) => {
                        let overlap = ((*zone, *fence), grant.fence, part.clone());
                        self.overlaps.push(overlap);
                    }
                }
            }
            for ((zone, fence), lost) in &self.lost {
                let other = lost.parts.of(&part.key).filter(|_| *zone == grant.zone);
                if other.is_some_and(|other| !are_modes_compatible(other.mode, part.mode)) {
                    let overlap = ((*zone, *fence), grant.fence, part.clone());
                    self.overlaps.push(overlap);
                }
            }
        }
        let deadline = match grant.life {
            Lifetime::Lease { ttl_ms } => Some(after_ms(stamp, ttl_ms)),
            Lifetime::Static | Lifetime::Fixed { .. } => {
                grant.remaining_ms.map(|ms| after_ms(stamp, ms))
            }
            Lifetime::Session => None,
        };
        let live = LiveGrant {
            parts: grant.parts.clone(),
            session: grant.session,
            since: stamp,
            arrived: stamp,
            deadline,
            renewals: 0,
            entered: grant.entered,
            delay_ms: grant.delay_ms,
            revoked_end: None,
        };
        self.live.insert((grant.zone, grant.fence), live);
    }

    /// A session entered its grant again, perhaps by a claim with a longer lock delay.
    pub fn on_reentered(&mut self, grant: &Grant) {
        if let Some(live) = self.live.get_mut(&(grant.zone, grant.fence)) {
            (live.entered, live.delay_ms) = (grant.entered, grant.delay_ms);
        }
    }

    /// A grant was reported to a retry. From then on a static grant has no end, even if its server had told no client before.
    pub fn on_grant_replayed(&mut self, grant: &Grant) {
        let live = self.live.get_mut(&(grant.zone, grant.fence));
        if let Some(live) =
            live.filter(|_| grant.life == Lifetime::Static && grant.remaining_ms.is_none())
        {
            live.deadline = None;
        }
    }

    /// The first answer to a command, if it is not a grant.
    pub fn on_answer(
        &mut self,
        command: &Command,
        answer: &Answer,
        stamp: ClusterTime,
        level: Level,
        errors: &mut Violations,
    ) {
        match answer {
            Answer::Renewed { fence, ttl_ms, .. } => {
                self.on_renewed(command, *fence, *ttl_ms, stamp, level, errors);
            }
            Answer::SessionOpened { session, ttl_ms } => {
                // A repeated answer prolongs nothing.
                let deadline = after_ms(stamp, *ttl_ms);
                if self.opened.insert(*session) {
                    self.sessions.insert(*session, Session { deadline });
                }
            }
            Answer::KeptAlive {
                session, ttl_ms, ..
            } => {
                let deadline = after_ms(stamp, *ttl_ms);
                let grace = self.grace;
                let before = self.last_stamp;
                let known = self.sessions.get(session);
                let is_alive =
                    known.is_none_or(|known| grace.extend_deadline(known.latest_end()) > before);
                errors.check(is_alive, "the dead are not renewed", || {
                    format!("session {session}, {known:?}, kept alive after {before:?}")
                });
                self.sessions.insert(*session, Session { deadline });
            }
            Answer::SessionClosed { session } => {
                self.sessions.remove(session);
                let of_it = |_: &_, live: &mut LiveGrant| live.session == Some(*session);
                let ended: Vec<_> = self.live.extract_if(.., of_it).collect();
                for ((zone, _), live) in ended {
                    self.record_changed_locks(zone, &live.parts);
                    self.pending_cleanup += live.parts.count();
                }
            }
            _ => {}
        }
    }

    /// A grant was released, or left once. `all` if the client released all entries.
    pub fn on_released(
        &mut self,
        zone: ZoneId,
        fence: Fence,
        already: bool,
        entered: u32,
        all: bool,
        errors: &mut Violations,
    ) {
        let was = self.live.get(&(zone, fence)).map(|live| live.entered);
        let known = was.is_some();
        errors.check(known != already, "a release ends what stands", || {
            format!("fence {fence}: standing {known}, answered already {already}")
        });
        let stays = match was {
            Some(was) if !all => was.saturating_sub(1),
            Some(_) | None => 0,
        };
        errors.check(entered == stays, "each release leaves once", || {
            format!("fence {fence}: entered {was:?}, all {all}, then {entered}")
        });
        let grant_id = (zone, fence);
        if entered > 0
            && let Some(live) = self.live.get_mut(&grant_id)
        {
            live.entered = entered;
        } else if let Some(live) = self.live.remove(&grant_id) {
            self.record_changed_locks(zone, &live.parts);
            let session = live.session.filter(|_| live.revoked_end.is_some());
            if let Some(taken) = session.and_then(|session| self.forced.get_mut(&session)) {
                taken.remove(&fence);
            }
        }
    }

    /// An operator revoked a grant: it ends at `last` at the latest.
    pub fn on_revoked(
        &mut self,
        zone: ZoneId,
        fence: Fence,
        last: ClusterTime,
        errors: &mut Violations,
    ) {
        let Some(live) = self.live.get_mut(&(zone, fence)) else {
            errors.record("only a current grant is revoked", format!("fence {fence}"));
            return;
        };
        let is_earlier = live.revoked_end.is_none_or(|before| last <= before);
        errors.check(is_earlier, "no revocation is put off", || {
            format!("fence {fence}, {live:?}, then {last:?}")
        });
        live.revoked_end = Some(last);
        if let Some(session) = live.session {
            self.forced.entry(session).or_default().insert(fence);
        }
    }

    /// Whether the time of a revoked grant is over, though it may not be swept yet.
    pub fn is_past_revocation(&self, live: &LiveGrant, stamp: ClusterTime) -> bool {
        live.revoked_end
            .is_some_and(|last| self.grace.extend_deadline(last) <= stamp)
    }

    /// Whether an operator revoked an active grant.
    pub fn is_revoked(&self, zone: ZoneId, fence: Fence) -> bool {
        let live = self.live.get(&(zone, fence));
        live.is_some_and(|live| live.revoked_end.is_some())
    }

    /// A grant ended without a request of its holder.
    pub fn on_grant_lost(
        &mut self,
        zone: ZoneId,
        fence: Fence,
        stamp: ClusterTime,
        errors: &mut Violations,
    ) {
        let Some(live) = self.live.remove(&(zone, fence)) else {
            errors.record("only what stands is lost", format!("fence {fence}"));
            return;
        };
        self.record_changed_locks(zone, &live.parts);
        self.begin_lock_delay(zone, fence, &live, stamp);
        // An expired grant holds nothing, though its end may be reported later.
        let session = live.session.and_then(|id| self.sessions.get(&id));
        let is_session_over =
            session.is_none_or(|session| self.grace.extend_deadline(session.deadline) <= stamp);
        errors.check(
            is_session_over || live.revoked_end.is_some_and(|last| stamp >= last),
            "a living session keeps its locks unless they are revoked",
            || format!("fence {fence} at {stamp:?}, {live:?}"),
        );
        if let Some(deadline) = live.deadline {
            self.expired += 1;
            errors.check(
                stamp >= deadline,
                "no lease ends early in agreed time",
                || format!("fence {fence} at {stamp:?}, its deadline is {deadline:?}"),
            );
        }
    }

    /// Keeps other clients out of a lost grant for as long as its lock delay.
    fn begin_lock_delay(
        &mut self,
        zone: ZoneId,
        fence: Fence,
        live: &LiveGrant,
        stamp: ClusterTime,
    ) {
        if live.delay_ms > 0 {
            let lost = LostGrant {
                parts: live.parts.clone(),
                until: after_ms(stamp, live.delay_ms),
                min_hold_end: None,
            };
            self.lost.insert((zone, fence), lost);
        }
    }

    /// An operator took a grant.
    pub fn on_forced(
        &mut self,
        zone: ZoneId,
        fence: Fence,
        stamp: ClusterTime,
        errors: &mut Violations,
    ) {
        let live = self.live.remove(&(zone, fence));
        errors.check(live.is_some(), "only what stands is lost", || {
            format!("fence {fence}")
        });
        if let Some(live) = live {
            self.record_changed_locks(zone, &live.parts);
            self.begin_lock_delay(zone, fence, &live, stamp);
            if let Some(session) = live.session {
                self.forced.entry(session).or_default().insert(fence);
            }
        }
    }

    /// The number of grants that operators took or revoked in the session of an active grant.
    pub fn forced_count_in_session(&self, zone: ZoneId, fence: Fence) -> Option<usize> {
        let session = self.live_grant(zone, fence)?.session?;
        Some(self.forced.get(&session).map_or(0, BTreeSet::len))
    }

    /// An entry was applied, with room for `budget` further ends. Whatever is overdue by more than the grace period must be
    /// gone, unless that room was used up too (rule 42).
    pub fn on_entry_applied(&mut self, stamp: ClusterTime, budget: usize, errors: &mut Violations) {
        self.record_closed_locks(stamp);
        let grace = self.grace;
        let over = |_: &_, lost: &mut LostGrant| grace.extend_deadline(lost.until) <= stamp;
        for (_, lost) in self.lost.extract_if(.., over) {
            self.pending_cleanup += lost.parts.count();
        }
        for (old, new, part) in self.overlaps.drain(..) {
            let lost = self.lost.get(&old);
            let property = match lost.and_then(|it| it.min_hold_end) {
                Some(_) => "a minimum time keeps others out",
                None => "a lock delay keeps others out",
            };
            errors.check(lost.is_none(), property, || {
                format!("granted under {new} while {} was lost: {lost:?}", old.1)
            });
            let live = self.live.get(&old);
            let other = live.and_then(|live| live.parts.of(&part.key));
            errors.check(
                other.is_none_or(|other| are_modes_compatible(other.mode, part.mode)),
                "mutual exclusion in the log",
                || format!("granted under {new} while {} stands: {live:?}", old.1),
            );
        }
        for ((zone, key), capacity) in std::mem::take(&mut self.permitted) {
            let taken = self.permits_in_use(zone, &key);
            errors.check(
                taken <= u64::from(capacity),
                "no more permits than the capacity",
                || format!("{key:?}: {taken} of {capacity}"),
            );
        }
        self.last_stamp = stamp;
        let unsaid = self.pending_cleanup.min(budget);
        self.pending_cleanup -= unsaid;
        if unsaid == budget {
            return;
        }
        let first = self.overdue_grant(stamp);
        errors.check(first.is_none(), "leases end in time", || {
            format!("{first:?} is overdue at {stamp:?}")
        });
        let first = self.overdue_session(stamp);
        errors.check(first.is_none(), "sessions end in time", || {
            format!("{first:?} is overdue at {stamp:?}")
        });
    }

    /// Whether a grant or a session should have ended before `stamp`.
    pub fn is_anything_overdue(&self, stamp: ClusterTime) -> bool {
        self.overdue_grant(stamp).is_some() || self.overdue_session(stamp).is_some()
    }

    fn overdue_grant(&self, stamp: ClusterTime) -> Option<(&(ZoneId, Fence), &LiveGrant)> {
        let late = |deadline: ClusterTime| self.grace.extend_deadline(deadline) < stamp;
        self.live.iter().find(|(_, live)| match live.revoked_end {
            // The end of a renewed grant is told in whole milliseconds.
            Some(last) => {
                let reported = live.deadline.map_or(last, |deadline| after_ms(deadline, 1));
                late(last.min(reported))
            }
            None => live.deadline.is_some_and(late),
        })
    }

    fn overdue_session(&self, stamp: ClusterTime) -> Option<(&SessionId, &Session)> {
        let mut sessions = self.sessions.iter();
        sessions.find(|(_, session)| self.grace.extend_deadline(session.latest_end()) < stamp)
    }
}
