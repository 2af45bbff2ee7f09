//! Promises about owners and adoption.

use super::{Checked, Ledger, Step, ensure};
use tenure_core::base::ids::{Fence, ZoneId};
use tenure_core::machine::LockView;
use tenure_core::protocol::answer::{Answer, Event, Grant};
use tenure_core::protocol::command::{Lifetime, Operation};

/// Checks that an owner has at most one grant of a lock.
pub(super) fn check_one_grant_for_each_owner(lock: &LockView) -> Checked {
    let owners = lock.holders.iter().map(|holder| &holder.owner);
    let mut owners = Vec::from_iter(owners.filter(|owner| !owner.is_empty()));
    owners.sort();
    let is_once = owners.is_sorted_by(|one, next| one < next);
    ensure(is_once, "one grant for each owner and lock", || {
        format!("{lock:?}")
    })
}

/// Whether an adoption of this step has made the grant. It has exactly the locks of the one that it replaces.
pub(super) fn is_adopted(step: &Step<'_>, zone: ZoneId, fence: Fence) -> bool {
    let commands = step.input.commands.iter();
    let mut adoptions = commands.filter(|it| matches!(it.operation, Operation::Adopt { .. }));
    adoptions.any(|adoption| {
        step.events.iter().any(|event| {
            matches!(event, Event::Answered { command_id, answer: Answer::Granted(grant) }
                if *command_id == adoption.command_id && grant.zone == zone && grant.fence == fence)
        })
    })
}

impl Ledger {
    /// Records an adoption. The old fence ends with it, so it has only one adopter.
    pub(super) fn on_adoption(&mut self, old: Fence, grant: &Grant) -> Checked {
        let details = || format!("{old} is now {grant:?}");
        self.check_zone_not_frozen(grant.zone)?;
        self.check_new_fence(grant)?;
        let now = self.now;
        let renewals = self.renewals_of_new_fence();
        let held = self.held_mut(grant.zone, old);
        let Some(held) = held.filter(|it| it.revocation.is_none() && it.session.is_none()) else {
            return ensure(false, "a grant has one adopter", details);
        };
        held.fence = grant.fence;
        held.owner = None;
        held.renewals = renewals;
        held.since = now;
        if let Lifetime::Lease { ttl_ms } = grant.life {
            held.ends = held.ends.max(Some(now + ttl_ms * 1_000_000));
            held.leased_until = held.leased_until.max(Some(now + ttl_ms * 1_000_000));
        }
        let left = held.ends.map(|ends| (ends - now) / 1_000_000);
        let is_same = grant.remaining_ms == left && grant.parts.count() == held.parts.count();
        self.anew
            .push((grant.zone, grant.fence, grant.parts.clone()));
        ensure(is_same, "an adoption takes over the whole grant", details)
    }
}
