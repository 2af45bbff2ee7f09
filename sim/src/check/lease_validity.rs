//! What clients believe to hold, in true time. No lock may be granted while another client, whose
//! clock keeps its specification, still believes to hold it.

use super::Violations;
use super::lock_holders::{are_modes_compatible, with_converted_part};
use crate::Nanos;
use std::collections::BTreeMap;
use tenure_core::base::ids::{Fence, Slot, ZoneId};
use tenure_core::protocol::answer::Grant;
use tenure_core::protocol::lock_set::{LockSet, Part};

/// A grant, as its client believes in it.
#[derive(Clone, Copy, Debug)]
pub struct ReceivedGrant<'a> {
    /// Its zone and fence.
    pub id: (ZoneId, Fence),
    /// Its locks.
    pub parts: &'a LockSet,
    /// The true time until which the client relies on it.
    pub until: Nanos,
}

/// Whether two claims ask for the same key in modes that exclude each other.
fn is_conflicting(one: &LockSet, other: &LockSet) -> bool {
    let meets = |part: &Part| {
        let same = other.of(&part.key);
        same.is_some_and(|other| !are_modes_compatible(part.mode, other.mode))
    };
    one.iter().any(meets)
}

/// A client's belief that it holds these locks, until `until`.
#[derive(Clone, Debug)]
struct ValidityWindow {
    client: usize,
    parts: LockSet,
    until: Nanos,
}

/// The beliefs of all clients.
#[derive(Debug, Default)]
pub struct LeaseValidityChecker {
    held: BTreeMap<(ZoneId, Fence), ValidityWindow>,
    /// The grants that operators took, and their positions in the log. The old holder may believe
    /// in its grant for a while, and the next holder does not wait for that (rule 16).
    forced: BTreeMap<(ZoneId, Fence), Slot>,
    /// Grants that a conversion replaced, with the fence of the new grant.
    replaced: BTreeMap<(ZoneId, Fence), Fence>,
}

impl LeaseValidityChecker {
    /// A client was told that it holds a grant.
    pub fn on_grant_received(
        &mut self,
        now: Nanos,
        client: usize,
        grant: ReceivedGrant<'_>,
        errors: &mut Violations,
    ) {
        let ReceivedGrant {
            id: grant_id,
            parts,
            until,
        } = grant;
        self.held.retain(|_, window| window.until > now);
        if self.is_forced(grant_id.0, grant_id.1) {
            return; // only the fence protects the storage from the old holder
        }
        for ((zone, fence), other) in &self.held {
            let same = *fence == grant_id.1 || *zone != grant_id.0;
            errors.check(
                same || until <= now || !is_conflicting(&other.parts, parts),
                "mutual exclusion in real time",
                || {
                    format!(
                        "clients {} (fence {fence}) and {client} (fence {}) both hold {parts:?}",
                        other.client, grant_id.1
                    )
                },
            );
        }
        let window = ValidityWindow {
            client,
            parts: parts.clone(),
            until,
        };
        self.held.insert(grant_id, window);
    }

    /// The holder asked for a weaker mode, and relies on no more from then on.
    pub fn on_downgraded(&mut self, zone: ZoneId, fence: Fence, part: &Part) {
        if let Some(window) = self.held.get_mut(&(zone, fence)) {
            window.parts = with_converted_part(&window.parts, part);
        }
    }

    /// The holder has a stronger mode under a new fence. It relies on what it had before without a
    /// break.
    pub fn on_upgraded(&mut self, zone: ZoneId, old: Fence, new: Fence) {
        self.replaced.insert((zone, old), new);
        if let Some(window) = self.held.remove(&(zone, old)) {
            self.held.insert((zone, new), window);
        }
    }

    /// The latest grant that replaced this one by conversions, or the grant itself.
    fn latest_replacement(&self, zone: ZoneId, mut fence: Fence) -> (ZoneId, Fence) {
        while let Some(next) = self.replaced.get(&(zone, fence)) {
            fence = *next;
        }
        (zone, fence)
    }

    /// An operator took a grant at this position of the log.
    pub fn on_forced(&mut self, zone: ZoneId, fence: Fence, slot: Slot) {
        self.held.remove(&(zone, fence));
        self.forced.insert((zone, fence), slot);
    }

    /// Whether an operator took a grant.
    pub fn is_forced(&self, zone: ZoneId, fence: Fence) -> bool {
        self.forced
            .contains_key(&self.latest_replacement(zone, fence))
    }

    /// The client believes in its grant until `until`, because of an answer decided at `slot`.
    pub fn on_extended(
        &mut self,
        zone: ZoneId,
        fence: Fence,
        until: Nanos,
        slot: Slot,
        errors: &mut Violations,
    ) {
        let is_late = self
            .forced
            .get(&(zone, fence))
            .is_some_and(|taken| *taken < slot);
        errors.check(
            !is_late,
            "no client relies longer on a lock that was taken",
            || format!("{zone:?} {fence:?} was taken before {slot}, which lets it be believed in"),
        );
        if let Some(window) = self.held.get_mut(&(zone, fence)) {
            window.until = window.until.max(until);
        }
    }

    /// The client asked for a shorter time to live, which may count at once.
    pub fn on_shortened(&mut self, zone: ZoneId, fence: Fence, until: Nanos) {
        if let Some(window) = self.held.get_mut(&(zone, fence)) {
            window.until = window.until.min(until);
        }
    }

    /// The client no longer believes in a grant: it asked to release the lock, or died.
    pub fn on_abandoned(&mut self, zone: ZoneId, fence: Fence) {
        self.held.remove(&self.latest_replacement(zone, fence));
    }

    /// Whether a client believes to hold a grant.
    pub fn is_relied_on(&self, now: Nanos, zone: ZoneId, fence: Fence) -> bool {
        let window = self.held.get(&(zone, fence));
        window.is_some_and(|window| window.until > now)
    }

    /// A grant was made in the log. Checks that no other client still believes to hold one of its
    /// locks.
    pub fn on_granted(&self, now: Nanos, grant: &Grant, errors: &mut Violations) {
        for ((zone, fence), other) in &self.held {
            let same = *fence == grant.fence || *zone != grant.zone;
            let stands = !same && other.until > now && is_conflicting(&other.parts, &grant.parts);
            errors.check(
                !stands,
                "no grant while another client relies on the lock",
                || {
                    format!(
                        "{:?} granted under {}, client {} believes in {fence} for {} ms more",
                        grant.parts,
                        grant.fence,
                        other.client,
                        (other.until - now) / 1_000_000
                    )
                },
            );
        }
    }
}
