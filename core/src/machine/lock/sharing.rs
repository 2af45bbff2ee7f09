//! How a lock is shared: by modes, or by a number of permits that a command can change.

use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::store::records::Lock;
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::command::Mode;
use crate::protocol::key::Key;
use crate::protocol::lock_set::Part;

impl Machine {
    /// The lock of a part. The first claim for a lock decides how it is shared.
    pub(in crate::machine) fn ensure_lock_record(
        &mut self,
        zone: ZoneId,
        found: Option<Ref<Lock>>,
        part: &Part,
    ) -> Ref<Lock> {
        // While locks are woken, an unused one may still know how it was shared.
        if let Some(unused) = found.filter(|at| !self.queues.is_held_or_awaited(self.locks.at(*at)))
        {
            self.locks.remove_holder_counts(unused);
        }
        let at = found.unwrap_or_else(|| self.locks.insert(zone, part.key.as_bytes()));
        if let Mode::Permits { capacity, .. } = part.mode
            && self.locks.capacity(self.locks.at(at)).is_none()
        {
            self.locks.set_capacity(at, capacity);
        }
        at
    }

    /// Refuses a claim if the lock, as it is used at the moment, is shared in another way.
    pub(in crate::machine) fn check_sharing_kind(
        &self,
        lock: Ref<Lock>,
        mode: Mode,
    ) -> Result<(), Refusal> {
        let lock = self.locks.at(lock);
        if !self.queues.is_held_or_awaited(lock) {
            return Ok(());
        }
        match (self.locks.capacity(lock), mode) {
            (Some(now), Mode::Permits { capacity, .. }) if now == capacity => Ok(()),
            (Some(capacity), _) => Err(Refusal::HasCapacity { capacity }),
            (None, Mode::Permits { .. }) => Err(Refusal::NoPermits),
            (
                None,
                Mode::Exclusive
                | Mode::Shared
                | Mode::Null
                | Mode::ConcurrentRead
                | Mode::ConcurrentWrite
                | Mode::ProtectedWrite,
            ) => Ok(()),
        }
    }

    /// Changes the number of permits of a lock.
    pub(in crate::machine) fn set_permit_capacity(
        &mut self,
        zone: ZoneId,
        key: &Key,
        capacity: u32,
    ) -> Result<Answer, Refusal> {
        self.refresh_and_find_lock(zone, key);
        let at = self.require_permit_lock(zone, key)?;
        self.locks.set_capacity(at, capacity);
        self.budget.allow_at_least_one_lock();
        self.marked_locks.push_back(at);
        self.serve_marked_locks(false);
        Ok(Answer::Resized { capacity })
    }

    /// A lock that is in use and shared by permits.
    pub(in crate::machine) fn require_permit_lock(
        &self,
        zone: ZoneId,
        key: &Key,
    ) -> Result<Ref<Lock>, Refusal> {
        let found = self.locks.find(zone, key.as_bytes());
        let by_permits = found.filter(|at| self.locks.capacity(self.locks.at(*at)).is_some());
        by_permits.ok_or(Refusal::NoPermits)
    }
}
