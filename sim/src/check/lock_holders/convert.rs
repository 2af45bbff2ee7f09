//! Conversions: to a weaker mode under the same fence, or to a stronger one under a new fence.

use super::{LockChecker, Violations};
use tenure_core::base::ids::{Fence, ZoneId};
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::answer::Grant;
use tenure_core::protocol::command::Mode;
use tenure_core::protocol::lock_set::{LockSet, Part};

/// These locks, with the mode of one replaced by that of `part`.
pub fn with_converted_part(parts: &LockSet, part: &Part) -> LockSet {
    let change = |old: &Part| if old.key == part.key { part } else { old }.clone();
    LockSet::new(parts.iter().map(change).collect()).unwrap_or_else(|_| parts.clone())
}

impl LockChecker {
    /// A grant was converted to weaker modes.
    pub fn on_downgraded(&mut self, zone: ZoneId, fence: Fence, to: &LockSet) {
        if let Some(live) = self.live.get_mut(&(zone, fence)) {
            live.parts = to.iter().fold(live.parts.clone(), |all, part| {
                with_converted_part(&all, part)
            });
        }
    }

    /// A grant was replaced by one with stronger modes, which lives as long as the old one would
    /// have.
    pub fn on_upgraded(
        &mut self,
        zone: ZoneId,
        old: Fence,
        grant: &Grant,
        at_once: bool,
        stamp: ClusterTime,
        errors: &mut Violations,
    ) {
        let Some(was) = self.live.remove(&(zone, old)) else {
            errors.record("only what stands is converted", format!("fence {old}"));
            return;
        };
        self.on_grant(grant, stamp, false, errors);
        // The permits that the holder had stay, even if the capacity was lowered since.
        for part in grant.parts.iter().filter(|_| at_once) {
            let before = was.parts.of(&part.key).map(|it| it.mode);
            if let Mode::Permits { n, capacity } = part.mode
                && !matches!(before, Some(Mode::Permits { n: had, .. }) if n <= had)
            {
                self.on_permits_taken(zone, &part.key, capacity);
            }
        }
        let Some(live) = self.live.get_mut(&(zone, grant.fence)) else {
            return;
        };
        let is_same = (live.session, live.entered, live.delay_ms, was.revoked_end)
            == (was.session, was.entered, was.delay_ms, None);
        errors.check(is_same, "what is converted stays what it was", || {
            format!("{was:?} became {grant:?}")
        });
        live.deadline = was.deadline;
    }
}
