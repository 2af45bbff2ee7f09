//! The lock delay: a lost lock stays closed for a while, as if it were still held.

use super::{Grant, MS, Model, Nanos, Zone};
use tenure_core::base::ids::Fence;
use tenure_core::protocol::answer::{Blocker, Event, Loss};
use tenure_core::protocol::key::Key;

/// A grant that was lost, or released before its minimum time.
#[derive(Clone)]
pub(super) struct DelayedGrant {
    pub(super) grant: Grant,
    /// The end without the grace after a change of leader.
    pub(super) promised: Nanos,
    pub(super) until: Nanos,
}

impl Zone {
    /// Ends a grant that its holder did not release.
    pub(super) fn lose_grant(&mut self, fence: Fence, now: Nanos, loss: Loss) -> Event {
        let grant = self.remove_grant(fence, now);
        let event = Event::Lost {
            zone: self.id,
            keys: grant.parts.iter().map(|part| part.key.clone()).collect(),
            fence,
            session: grant.session,
            loss,
        };
        if grant.delay_ms > 0 {
            let until = now + grant.delay_ms * MS;
            self.lost.push(DelayedGrant {
                grant,
                promised: until,
                until,
            });
        }
        event
    }

    /// The lost grants, as refusals name them. Includes those that are over, until their end is
    /// reported.
    pub(super) fn delay_blockers(&self, now: Nanos) -> Vec<(Key, Blocker)> {
        let mut all = Vec::new();
        let is_over =
            |grant: &&Grant| grant.delay_ms > 0 && self.end_of(grant).is_some_and(|end| end <= now);
        let over = self.grants.iter().filter(is_over);
        let over = over.map(|grant| (grant, now + grant.delay_ms * MS));
        let lost = self.lost.iter().map(|lost| (&lost.grant, lost.until));
        for (grant, until) in lost.chain(over) {
            for part in self.with_capacities(&grant.parts).iter() {
                let blocker = Blocker {
                    holder: grant.holder.clone(),
                    fence: grant.fence,
                    mode: part.mode,
                    delay_ms: Some((until - now) / MS),
                };
                all.push((part.key.clone(), blocker));
            }
        }
        all
    }
}

impl Model {
    /// After a change of leader a lock delay lasts at least as long as a lease would.
    pub(super) fn extend_delays_by_grace(&mut self, floor: Nanos) {
        let lost = self.zones.iter_mut().flat_map(|zone| &mut zone.lost);
        lost.for_each(|one| one.until = one.until.max(floor));
    }
}
