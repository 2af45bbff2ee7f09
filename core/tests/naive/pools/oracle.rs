//! The promise of pools, by comparing all claims with all devices. It knows of no candidates.

use tenure_core::base::ids::{Fence, TicketId};

pub(super) const DEVICE_COUNT: usize = 6;
/// They overlap. `Device::matches` has their meanings.
pub(super) const SELECTORS: [&str; 3] = ["os = any", "os=old", "os=old or os=new"];
pub(super) const LABELS: [&str; 4] = ["", "os=old", "os=new", "os=beta"];

#[derive(Clone, Copy, Debug)]
pub(super) struct Lease {
    pub(super) fence: Fence,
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
    pub(super) wanted: Wanted,
    pub(super) since: u64,
    pub(super) is_long: bool,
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
}

#[derive(Clone, Debug, Default)]
pub(super) struct Lab {
    pub(super) devices: [Device; DEVICE_COUNT],
    /// In order of arrival.
    pub(super) claims: Vec<Claim>,
}

impl Lab {
    pub(super) fn can_use(&self, claim: &Claim, device: usize) -> bool {
        match &claim.wanted {
            Wanted::Pool { selector, .. } => {
                self.devices[device].matches(*selector) && !self.devices[device].is_tainted
            }
            Wanted::Named(names) => names.contains(&device),
        }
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
    pub(super) fn needed_before(&self, claim: &Claim, device: usize) -> Vec<TicketId> {
        let earlier = self
            .claims
            .iter()
            .filter(|it| it.since < claim.since && !it.is_away && it.offer.is_empty());
        earlier
            .filter(|it| self.can_use(it, device) && !self.is_set_aside(it))
            .map(|it| it.ticket)
            .collect()
    }

    pub(super) fn can_serve(&self, claim: &Claim) -> bool {
        let free = (0..DEVICE_COUNT).filter(|&device| {
            self.devices[device].lease.is_none()
                && self.claims.iter().all(|it| !it.offer.contains(&device))
                && self.can_use(claim, device)
                && self.needed_before(claim, device).is_empty()
        });
        !claim.is_away && claim.offer.is_empty() && free.count() >= claim.count()
    }

    pub(super) fn end_lease(&mut self, fence: Fence) {
        for device in &mut self.devices {
            device.lease.take_if(|it| it.fence == fence);
        }
    }
}
