//! Turns the state of a backup into the first state of a new cluster (docs/operate/restore.md).
//!
//! The old cluster went on after the backup, and its clients still have what it gave them: fences,
//! and numbers that are named after a slot (sessions, tickets, items, versions). A token and a
//! session's secret are computed from such a number, so one that was given twice would let an old
//! client release the lock of a new one. Fences and slots therefore continue above a bound that
//! grows with the time of day, faster than any cluster counts (rule 31). A fixed distance from the
//! backup would fail when one backup is restored twice.
//!
//! A cluster that is founded again without a backup has the same token key, and begins at the first
//! slot. Its fences follow the clock too, and its sessions are named after its first fence.

use crate::base::feature_level::Level;
use crate::base::hash::{hash64, hash64_seeded};
use crate::base::ids::{ClusterId, Fence, SessionId, Slot};
use crate::base::time::TimeOfDay;
use crate::config::SharedConfig;
use crate::machine::expiry::entry_work_budget::WorkBudget;
use crate::machine::store::records::{Expiry, SessionEnding};
use crate::machine::{LogPosition, Machine, SLOT_MAX, StateScope};
use crate::protocol::answer::Refusal;
use alloc::vec::Vec;
use core::time::Duration;

/// The bits of a floor of fences below its seconds.
const FRACTION_BITS: u32 = 20;
/// No zone grants more locks than this in a second, on average over its life.
const FENCES_A_SECOND: u128 = 1 << FRACTION_BITS;
/// No cluster decides more entries than this in a second, on average over its life.
const SLOTS_A_SECOND: u128 = 1 << 18;
/// Every JSON reader keeps the digits of numbers below this.
const FENCES_BELOW: u64 = 1 << 53;

/// The times of a restore.
#[derive(Clone, Copy, Debug)]
pub struct RestoreTimes {
    /// When the backup was made, since 1970.
    pub taken: Duration,
    /// The time of the restore, since 1970.
    pub now: Duration,
    /// How long the new cluster grants nothing. A longer freeze in the backup stays.
    pub freeze: Duration,
}

/// Why the clock does not allow a restore.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum RestoreClockError {
    /// The time of day is earlier than the backup.
    #[error(
        "this machine's clock is earlier than the backup, so fences could repeat: set the clock"
    )]
    Behind,
    /// The time of day is so late that fences or slots would leave their range.
    #[error("this machine's clock is centuries ahead: set the clock")]
    Ahead,
}

impl RestoreTimes {
    /// A number above all that a counter can have reached, which stood at `counted` in the backup.
    /// The first term covers every cluster that began by a correct clock. The second one covers the
    /// backup's own cluster, if that began by a clock that was ahead.
    fn counter_upper_bound(self, counted: u64, a_second: u128) -> Result<u64, RestoreClockError> {
        let age = self
            .now
            .checked_sub(self.taken)
            .ok_or(RestoreClockError::Behind)?;
        let during = |time: Duration| time.as_micros() * a_second / 1_000_000;
        let bound = during(self.now).max(u128::from(counted) + during(age) + 1);
        u64::try_from(bound).map_err(|_| RestoreClockError::Ahead)
    }
}

impl Fence {
    /// The floor of the fences of a cluster that is founded at this time since 1970 (rule 31): the
    /// seconds, and below them the microseconds, which are never zero.
    pub fn floor_at(time: Duration) -> Self {
        Self::new(time.as_secs() << FRACTION_BITS | u64::from(time.subsec_micros() + 1))
    }
}

impl ClusterId {
    /// The ID of a cluster that is restored from a backup of this one: `random`, and a hash of that
    /// with this ID. So the servers of both clusters recognize the relation from the IDs alone.
    #[must_use]
    pub fn successor(self, random: [u8; 8]) -> Self {
        let link = hash64_seeded(hash64(&self.0), &random);
        let id = u128::from(u64::from_be_bytes(random)) << u64::BITS | u128::from(link);
        Self(id.to_be_bytes())
    }

    /// Whether this cluster was restored from a backup of `earlier`.
    pub fn succeeds(self, earlier: Self) -> bool {
        let random = self.0.first_chunk();
        random.is_some_and(|random| earlier.successor(*random) == self)
    }
}

impl Machine {
    /// The ID of the session that the command at `origin` opens. Its upper half is the floor of the
    /// fences, which no earlier cluster had, so that neither the ID nor its secret repeats. The
    /// programs of levels 1 and 2 founded clusters at whole seconds, and those keep their short IDs.
    pub(in crate::machine) fn session_id_for_position(&self, origin: LogPosition) -> SessionId {
        let floor = self.fence_floor.get();
        let has_fraction = floor.trailing_zeros() < FRACTION_BITS;
        let is_named = self.level >= Level::SENDER_TIME && has_fraction;
        origin.session_id(if is_named { floor } else { 0 })
    }

    /// The highest fence that any zone has granted.
    pub fn highest_granted_fence(&self) -> Fence {
        let of_zones = self.zones.values().map(|zone| zone.fence);
        of_zones.fold(self.fence_floor, Fence::max)
    }

    /// The longest ttl of a lease or session, with its lock delay. It visits all of them.
    pub fn longest_ttl_ms(&self) -> Option<u64> {
        let of_grants = self.grants.iter().filter_map(|(_, grant)| {
            let ttl_ms = match grant.expiry()? {
                Expiry::Lease(lease) => lease.ttl_ms,
                Expiry::Session { session, .. } => self.sessions.at(*session).ttl_ms,
                Expiry::Static { .. } => return None,
            };
            Some(u64::from(ttl_ms) + u64::from(grant.delay_ms))
        });
        let of_sessions = self
            .sessions
            .iter()
            .map(|(_, session)| u64::from(session.ttl_ms));
        of_grants.chain(of_sessions).max()
    }

    /// The first state of the new cluster with the configuration `genesis`. It has the zones, users,
    /// leases, static locks, limits, items and data of this state, and neither its sessions nor its
    /// waiting claims. It has no groups: the zones of other groups become its own, and are empty.
    pub fn into_restored_cluster(
        self,
        genesis: &SharedConfig,
        times: RestoreTimes,
    ) -> Result<Self, RestoreClockError> {
        let shared = self.shared.without_groups();
        self.into_restored_group(&shared, genesis, times)
    }

    /// Like [`Self::into_restored_cluster`], with the users, zones and groups of `shared` instead of
    /// those of the backup.
    pub fn into_restored_group(
        mut self,
        shared: &SharedConfig,
        genesis: &SharedConfig,
        times: RestoreTimes,
    ) -> Result<Self, RestoreClockError> {
        assert!(
            self.scope == StateScope::Full,
            "a backup has the whole state"
        );
        let highest_fence = self.highest_granted_fence();
        self.remove_all_departed_zones();
        let frozen_until = (!times.freeze.is_zero()).then(|| self.stamp.plus(times.freeze));
        let mut shared = shared.with_freeze(frozen_until.max(self.shared.frozen_until()));
        shared.record_withdrawn_keys(&self.shared, self.level);
        self.shared = shared;
        self.remove_all_departed_zones();
        self.end_waits_and_sessions();
        let fence = times.counter_upper_bound(highest_fence.get(), FENCES_A_SECOND)?;
        let slot = Slot::new(times.counter_upper_bound(self.applied.get(), SLOTS_A_SECOND)?);
        if fence >= FENCES_BELOW || slot >= SLOT_MAX {
            return Err(RestoreClockError::Ahead);
        }
        self.fence_floor = Fence::new(fence);
        for zone in self.zones.values_mut() {
            zone.fence = self.fence_floor;
        }
        self.applied = slot;
        self.shared = self.shared.inherited_by(genesis, slot, self.stamp);
        self.forget_servers();
        self.resume_wall_clock_at(TimeOfDay::ZERO.plus(times.now));
        Ok(self)
    }

    /// A session that stayed would be kept alive by its client, which would go on relying on locks
    /// that it got after the backup. A waiting claim may have been served since.
    fn end_waits_and_sessions(&mut self) {
        self.budget = WorkBudget::new(usize::MAX, usize::MAX, usize::MAX);
        // All of them before any queue is served, so that none is granted.
        let tickets: Vec<_> = self.tickets.iter().map(|(at, _)| at).collect();
        for at in tickets {
            self.refuse_ticket(at, Refusal::Cancelled);
        }
        self.serve_marked_locks(false);
        self.schedule_requested_sweeps();
        self.run_deferred_work();
        let sessions: Vec<_> = self.sessions.iter().map(|(at, _)| at).collect();
        for at in sessions {
            self.end_session(at, SessionEnding::Expired);
        }
        self.users.remove_idle();
        self.events.clear(); // their clients wait at the old cluster
    }
}
