//! Promises about grants that are converted, and about those that operators take.

use super::{Checked, Ledger, LiveGrant, Step, Violation, WaitingClaim, ensure};
use crate::model::{compatible, covers};
use tenure_core::base::ids::{Fence, ZoneId};
use tenure_core::protocol::answer::Grant;
use tenure_core::protocol::command::{Command, Convert, Mode, Operation};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};

impl Ledger {
    /// Records a change to less, or to as much. It keeps the fence.
    pub(super) fn on_downgrade(&mut self, command: &Command, fence: Fence) -> Checked {
        let details = || format!("{command:?}");
        let Operation::Convert(convert) = &command.operation else {
            return ensure(false, "a conversion needs a request", details);
        };
        let held = self.held_mut(command.zone, fence);
        let Some(held) = held.filter(|_| fence == convert.fence) else {
            return ensure(false, "only what is held is converted", details);
        };
        let less = is_covered(&held.parts, &convert.parts);
        held.parts = after_conversion(&held.parts, &convert.parts);
        ensure(less, "more has another fence", details)
    }

    /// Records what a conversion waits for: the locks whose mode it changes.
    pub(super) fn conversion_wait_set(
        &mut self,
        zone: ZoneId,
        convert: &Convert,
    ) -> Result<LockSet, Violation> {
        let details = || format!("{convert:?}");
        let once = self.waiting_conversion(zone, convert.fence).is_none();
        ensure(once, "a grant is converted once at a time", details)?;
        let held = self.held_mut(zone, convert.fence);
        let Some(held) = held.filter(|held| !is_covered(&held.parts, &convert.parts)) else {
            return Err(Violation("a downgrade never waits", details()));
        };
        Ok(changed_locks(&held.parts, &convert.parts))
    }

    /// Records a change to more. It is a new grant with a higher fence than all before. It replaces
    /// the old one for the rest of its time.
    pub(super) fn on_upgrade(&mut self, old: Fence, requested: &LockSet, grant: &Grant) -> Checked {
        let details = || format!("{old} is now {grant:?}");
        let zone = grant.zone;
        let at = self
            .held
            .iter()
            .position(|held| (held.zone, held.fence) == (zone, old));
        let Some(at) = at else {
            return ensure(false, "only what is held is converted", details);
        };
        let mut held = self.held.remove(at);
        self.check_new_fence(grant)?;
        ensure(
            held.revocation.is_none(),
            "a revoked grant is not upgraded",
            details,
        )?;
        ensure(
            !is_covered(&held.parts, requested),
            "less keeps the fence",
            details,
        )?;
        self.anew
            .push((zone, grant.fence, changed_locks(&held.parts, requested)));
        self.check_grant_respects_delays(grant)?;
        held.fence = grant.fence;
        held.renewals = self.renewals_of_new_fence();
        held.since = self.now;
        held.parts = after_conversion(&held.parts, requested);
        let left = held
            .ends
            .map(|ends| ends.saturating_sub(self.now) / 1_000_000);
        let same = grant.session == held.session
            && grant.entered == held.entered
            && modes(&grant.parts) == modes(&held.parts)
            && (held.session.is_some() || grant.remaining_ms == left);
        ensure(same, "more lasts no longer, and is all the rest", details)?;
        self.held.push(held);
        Ok(())
    }

    /// Checks that an operator took exactly the grant that it named. The session of the holder will
    /// learn of it.
    pub(super) fn on_force(&mut self, step: &Step<'_>, held: &LiveGrant) -> Checked {
        let mut commands = step.input.commands.iter();
        let is_requested = commands.any(|command| {
            let Operation::Force(force) = &command.operation else {
                return false;
            };
            let here = command.zone == held.zone && held.parts.of(&force.key).is_some();
            here && force.fence == held.fence && force.after_ms.is_none()
        });
        self.record_taken(held.session, held.fence);
        ensure(is_requested, "only what was looked at is taken", || {
            format!("{}", held.fence)
        })
    }

    pub(super) fn waiting_conversion(&self, zone: ZoneId, fence: Fence) -> Option<&WaitingClaim> {
        let mut all = self.waiting.iter().filter(|one| one.zone == zone);
        all.find(|one| one.converts == Some(fence))
    }

    /// Checks that no conversion waits for another one that is behind it.
    pub(super) fn check_no_upgrade_deadlock(
        &self,
        step: &Step<'_>,
        zone: ZoneId,
        key: &Key,
    ) -> Checked {
        let line = step.after.wait_queue(zone, key);
        let converts = self.waiting.iter().filter(|one| line.contains(&one.id));
        let both = converts.filter_map(|one| {
            let mut held = self.held.iter();
            let held = held.find(|held| held.zone == zone && Some(held.fence) == one.converts)?;
            Some((one.parts.of(key)?.mode, held.parts.of(key)?.mode))
        });
        let both: Vec<(Mode, Mode)> = both.collect();
        let fine = both.iter().enumerate().all(|(at, (requested, _))| {
            let behind = both[at + 1..].iter();
            match requested {
                // Others may be served before a conversion that is not the first, and release
                // permits.
                Mode::Permits { .. } if at > 0 => true,
                Mode::Permits { n, .. } => {
                    let held_permits = behind.map(|(_, held)| permits(*held)).sum::<u32>();
                    n + held_permits <= capacity(step, zone, key)
                }
                _ => behind
                    .into_iter()
                    .all(|(_, held)| compatible(*held, *requested)),
            }
        });
        ensure(fine || !step.settled, "no two convert for ever", || {
            format!("{key}: {both:?}")
        })
    }
}

/// The capacity of a lock after this entry.
fn capacity(step: &Step<'_>, zone: ZoneId, key: &Key) -> u32 {
    let lock = step.after.lock(zone, key).into_iter();
    let mut modes = lock.flat_map(|lock| lock.holders.iter().map(|holder| holder.mode));
    modes
        .find_map(|mode| match mode {
            Mode::Permits { capacity, .. } => Some(capacity),
            _ => None,
        })
        .expect("a converting client holds the lock")
}

const fn permits(mode: Mode) -> u32 {
    match mode {
        Mode::Permits { n, .. } => n,
        _ => 0,
    }
}

fn is_covered(held: &LockSet, requested: &LockSet) -> bool {
    requested.iter().all(|requested| {
        let held = held.of(&requested.key).map(|part| part.mode);
        held.is_some_and(|held| match (held, requested.mode) {
            (Mode::Permits { n: held, .. }, Mode::Permits { n: requested, .. }) => {
                requested <= held
            }
            _ => covers(held, requested.mode),
        })
    })
}

/// The requested changes. The other locks are not waited for.
fn changed_locks(held: &LockSet, requested: &LockSet) -> LockSet {
    let held = modes(held);
    let same = |part: &&Part| held.contains(&(&part.key, without_capacity(part.mode)));
    let changed = requested.iter().filter(|part| !same(part)).cloned();
    LockSet::new(changed.collect()).expect("it asks for more")
}

fn after_conversion(held: &LockSet, requested: &LockSet) -> LockSet {
    let parts = held
        .iter()
        .map(|part| requested.of(&part.key).unwrap_or(part));
    LockSet::new(parts.cloned().collect()).expect("a claim stays one")
}

/// The mode of each lock, without its capacity, which may change meanwhile.
pub(super) fn modes(parts: &LockSet) -> Vec<(&Key, Mode)> {
    parts
        .iter()
        .map(|Part { key, mode }| (key, without_capacity(*mode)))
        .collect()
}

pub(super) const fn without_capacity(mode: Mode) -> Mode {
    match mode {
        Mode::Permits { n, .. } => Mode::Permits { n, capacity: 0 },
        _ => mode,
    }
}
