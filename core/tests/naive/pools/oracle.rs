//! The promise of pools, by comparing all claims with all devices. It knows of no candidates.

use super::access::Settings;
use std::collections::BTreeSet;
use tenure_core::base::ids::{Fence, TicketId};
use tenure_core::config::Access;

pub(super) const DEVICE_COUNT: usize = 6;
/// They overlap. `Device::matches` has their meanings.
pub(super) const SELECTORS: [&str; 3] = ["os = any", "os=old", "os=old or os=new"];
pub(super) const LABELS: [&str; 4] = ["", "os=old", "os=new", "os=beta"];

#[derive(Clone, Copy, Debug)]
pub(super) struct Lease {
    pub(super) fence: Fence,
    pub(super) user: &'static str,
    /// When its claim arrived. Below level 7, when it was granted.
    pub(super) since: u64,
    pub(super) is_long: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Device {
    pub(super) label: usize,
    pub(super) is_tainted: bool,
    pub(super) lease: Option<Lease>,
}

impl Device {
    fn matches(&self, selector: usize) -> bool {
        [1..=3, 1..=1, 1..=2][selector].contains(&self.label)
    }
}

#[derive(Clone, Debug)]
pub(super) enum Wanted {
    Pool {
        selector: usize,
        count: usize,
    },
    /// Such a claim tolerates the taint.
    Named(Vec<usize>),
}

#[derive(Clone, Debug)]
pub(super) struct Claim {
    pub(super) ticket: TicketId,
    pub(super) user: &'static str,
    pub(super) wanted: Wanted,
    pub(super) since: u64,
    /// The lowest is served first.
    pub(super) turn: u64,
    pub(super) is_long: bool,
    pub(super) is_booking: bool,
    /// Whether the machine's unfinished work may end it.
    pub(super) may_end: bool,
    /// Whether that work must end it.
    pub(super) must_end: bool,
    pub(super) is_away: bool,
    pub(super) offer: Vec<usize>,
}

impl Claim {
    pub(super) fn count(&self) -> usize {
        match &self.wanted {
            Wanted::Pool { count, .. } => *count,
            Wanted::Named(names) => names.len(),
        }
    }

    /// A claim for a pool may end if one of its candidates is forbidden, and any device can be one.
    pub(super) fn is_surely_permitted(&self, settings: &Settings) -> bool {
        match &self.wanted {
            Wanted::Pool { .. } => settings.permits_all(self.user),
            Wanted::Named(names) => names
                .iter()
                .all(|device| settings.permits(self.user, *device)),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Lab {
    pub(super) devices: [Device; DEVICE_COUNT],
    /// In order of arrival.
    pub(super) claims: Vec<Claim>,
    pub(super) settings: Settings,
    /// The users whose claims are still being ended, by the rule of level 6: a further change may end their new
    /// claims too.
    pub(super) removed_at_level_6: BTreeSet<&'static str>,
    /// The bookings by name that are still being resumed after a freeze. Level 6 does not keep their order meanwhile:
    /// see "During an upgrade" in docs/use/guarantees.md.
    pub(super) resuming_at_level_6: BTreeSet<TicketId>,
}

impl Lab {
    pub(super) fn claim(&self, ticket: TicketId) -> &Claim {
        self.claims
            .iter()
            .find(|claim| claim.ticket == ticket)
            .unwrap()
    }

    pub(super) fn can_use(&self, claim: &Claim, device: usize) -> bool {
        match &claim.wanted {
            Wanted::Pool { selector, .. } => {
                self.devices[device].matches(*selector)
                    && !self.devices[device].is_tainted
                    && self.settings.permits(claim.user, device)
            }
            Wanted::Named(names) => {
                names.contains(&device) && claim.is_surely_permitted(&self.settings)
            }
        }
    }

    /// The locks that a user holds and waits for.
    pub(super) fn lock_count(&self, user: &str) -> usize {
        let leases = self.devices.iter().filter_map(|device| device.lease);
        let claims = self.claims.iter().filter(|claim| claim.user == user);
        leases.filter(|lease| lease.user == user).count() + claims.map(Claim::count).sum::<usize>()
    }

    /// Whether the user's quota for each device allows so many further locks.
    pub(super) fn has_room(&self, user: &str, added: usize) -> bool {
        (0..DEVICE_COUNT)
            .all(|device| self.lock_count(user) + added <= self.settings.max_locks(user, device))
    }

    /// Whether the claim keeps its position for certain. Beyond a quota, a pool offers only the present candidates.
    pub(super) fn is_entitled(&self, claim: &Claim) -> bool {
        !claim.may_end
            && self.settings.access != Access::Frozen
            && (matches!(claim.wanted, Wanted::Named(_)) || self.has_room(claim.user, 0))
    }

    pub(super) fn is_set_aside(&self, claim: &Claim) -> bool {
        let is_booked = |device: usize| {
            self.devices[device]
                .lease
                .is_some_and(|it| it.is_long && it.since < claim.since)
        };
        let expected = (0..DEVICE_COUNT).filter(|it| self.can_use(claim, *it) && !is_booked(*it));
        matches!(claim.wanted, Wanted::Pool { count: 2.., .. }) && expected.count() < claim.count()
    }

    /// The claims before this one that need a device.
    pub(super) fn needed_before(&self, claim: &Claim, device: usize) -> Vec<&Claim> {
        let earlier = self
            .claims
            .iter()
            .filter(|it| it.turn < claim.turn && !it.is_away && it.offer.is_empty());
        earlier
            .filter(|it| self.can_use(it, device) && !self.is_set_aside(it))
            .collect()
    }

    /// Those of them that it must not overtake.
    pub(super) fn entitled_before(&self, claim: &Claim, device: usize) -> Vec<TicketId> {
        let earlier = self.needed_before(claim, device).into_iter();
        earlier
            .filter(|other| self.is_entitled(other))
            .map(|other| other.ticket)
            .filter(|ticket| !self.resuming_at_level_6.contains(ticket))
            .collect()
    }

    pub(super) fn can_serve(&self, claim: &Claim) -> bool {
        let free = (0..DEVICE_COUNT).filter(|&device| {
            self.devices[device].lease.is_none()
                && self.claims.iter().all(|it| !it.offer.contains(&device))
                && self.can_use(claim, device)
                && self.needed_before(claim, device).is_empty()
        });
        self.is_entitled(claim)
            && !claim.is_away
            && claim.offer.is_empty()
            && free.count() >= claim.count()
    }

    pub(super) fn end_lease(&mut self, fence: Fence) {
        for device in &mut self.devices {
            device.lease.take_if(|it| it.fence == fence);
        }
    }
}
