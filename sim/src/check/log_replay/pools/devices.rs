//! The promise of pools: a claim gets devices that match at that moment, no later claim gets one that it could
//! use, and it does not wait while enough are free.
//!
//! All claims are compared with all devices after each entry. The machine tells only what no event does: which
//! locks it has offered, and which clients have returned. Its candidates are not read.

use super::selectors::DeviceSelector;
use crate::check::Violations;
use crate::check::log_replay::{LogReplay, PendingClaim};
use crate::check::rights::may_lock;
use crate::check::waiter_order::QueuePosition;
use crate::run::coverage::{Mark, Marks};
use crate::workload::ZONE;
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::ids::TicketId;
use tenure_core::config::Access;
use tenure_core::protocol::answer::{Answer, Event, Grant, Loss};
use tenure_core::protocol::command::{Acquire, Command, CommandId, Mode, Operation};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;

/// What a claim waits for after an entry.
#[derive(Debug)]
struct Demand {
    turn: QueuePosition,
    /// The locks that it may keep from later claims.
    possible: BTreeSet<Key>,
    /// Those that it must keep from them.
    certain: BTreeSet<Key>,
    offer: Option<LockSet>,
}

type Demands = BTreeMap<TicketId, Demand>;

#[derive(Debug, Default)]
pub(in crate::check::log_replay) struct DeviceLedger {
    /// Whether a claim has had a selector.
    pub(in crate::check::log_replay) is_in_use: bool,
    demands: Demands,
    /// The claims that have gone behind all others, to avoid a deadlock.
    moved_back: BTreeSet<TicketId>,
    /// The devices that did not match before the command whose events are being read.
    unmatched: Vec<(Key, DeviceSelector)>,
}

impl PendingClaim {
    pub(in crate::check::log_replay) fn selector(&self) -> Option<DeviceSelector> {
        self.acquire()?.pool.as_deref().map(DeviceSelector::of)
    }
}

/// A transfer goes past all claims, and a device may be unusable only between two changes.
fn hides_order(events: &[Event]) -> bool {
    let mut changes = 0;
    for event in events {
        match event {
            Event::Answered {
                answer: Answer::Transferred { .. },
                ..
            } => return true,
            Event::Answered {
                answer:
                    Answer::Written { .. } | Answer::TagsEdited { .. } | Answer::Configured { .. },
                ..
            } => changes += 1,
            _ => {}
        }
    }
    changes > 1
}

impl LogReplay {
    fn has_labels_for(&self, key: &Key, selector: DeviceSelector) -> bool {
        self.pool.devices(selector).any(|it| it == key)
    }

    /// Whether waiting claims may have to be shown a device after this event. A claim that ends or is
    /// passed over frees the devices that it kept from later ones.
    pub(in crate::check::log_replay) fn may_free_device(&self, event: &Event) -> bool {
        match event {
            Event::Lost { keys, loss, .. } if !matches!(loss, Loss::Forced(_)) => {
                self.devices.is_in_use && self.pool.keys().any(|device| keys.contains(device))
            }
            Event::Ended { ticket, .. } | Event::PassedOver { ticket } => {
                let demand = self.devices.demands.get(ticket);
                demand.is_some_and(|demand| demand.offer.is_some() || !demand.possible.is_empty())
            }
            _ => false,
        }
    }

    pub(in crate::check::log_replay) fn on_devices_granted(
        &mut self,
        claim: &Acquire,
        grant: &Grant,
        marks: &mut Marks,
    ) {
        let Some(selector) = claim.pool.as_deref().map(DeviceSelector::of) else {
            return;
        };
        for part in grant.parts.iter() {
            marks.hit_if(
                claim.parts.of(&part.key).is_none(),
                Mark::UnnamedDeviceGranted,
            );
            if !self.has_labels_for(&part.key, selector) {
                self.devices.unmatched.push((part.key.clone(), selector));
            }
        }
    }

    /// Call this after the events of a command. An edit is answered after the grants that it allows.
    pub(in crate::check::log_replay) fn check_granted_devices_match(
        &mut self,
        errors: &mut Violations,
    ) {
        for (key, selector) in std::mem::take(&mut self.devices.unmatched) {
            errors.check(
                self.has_labels_for(&key, selector),
                "a claim gets only devices of its pool",
                || format!("{key} for {selector:?}"),
            );
        }
    }

    /// Call this after an entry.
    pub(in crate::check::log_replay) fn check_devices(
        &mut self,
        events: &[Event],
        commands: &BTreeMap<CommandId, Command>,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let moved = self
            .tickets
            .keys()
            .filter(|it| self.machine.is_just_moved_back(ZONE, **it));
        self.devices.moved_back.extend(moved);
        if !self.devices.is_in_use {
            return;
        }
        let tickets = self.tickets.keys();
        let demands: Demands = tickets
            .filter_map(|it| Some((*it, self.demand_of(*it, marks)?)))
            .collect();
        if !hides_order(events) {
            self.check_device_order(&demands, events, commands, errors);
        }
        if self.is_at_rest() {
            self.check_no_idle_devices(&demands, errors);
        }
        self.devices.demands = demands;
    }

    fn demand_of(&self, ticket: TicketId, marks: &mut Marks) -> Option<Demand> {
        let claim = &self.tickets[&ticket];
        let view = self.machine.ticket_view(ZONE, ticket)?;
        let mut demand = Demand {
            turn: self.queue_order.turn_of(ticket)?,
            possible: BTreeSet::new(),
            certain: BTreeSet::new(),
            offer: view.offered.then_some(view.parts),
        };
        if let Some(selector) = claim.selector()
            && let Some(before) = self.devices.demands.get(&ticket)
        {
            let mut offered = before.offer.iter().flat_map(LockSet::iter);
            marks.hit_if(
                offered.any(|it| !self.has_labels_for(&it.key, selector)),
                Mark::OfferedDeviceRelabelled,
            );
        }
        if view.offered || view.passed_over {
            return Some(demand);
        }
        let is_plain = |key: &&Key| !self.locks.has_had_permits(ZONE, key);
        if let Some(usable) = self.usable_devices(claim) {
            let wanted = claim.wanted_count();
            // A reader does not count on a device that its owner holds.
            let is_reader = claim.parts.first().mode != Mode::Exclusive;
            let is_plain = |key: &&Key| {
                is_plain(key) && !(is_reader && self.is_held_by_owner(&claim.command, key))
            };
            let is_short =
                |key: &&Key| wanted == 1 || !self.locks.has_long_lease(ZONE, key, claim.arrived);
            let is_set_aside = usable.iter().filter(is_short).count() < wanted;
            marks.hit_if(
                is_set_aside && usable.len() >= wanted,
                Mark::CountBehindLongLease,
            );
            if usable.iter().filter(is_short).filter(is_plain).count() >= wanted {
                demand
                    .certain
                    .extend(usable.iter().filter(is_plain).cloned());
            }
            if !is_set_aside {
                demand.possible = usable;
            }
        } else {
            demand
                .possible
                .extend(claim.parts.iter().map(|it| it.key.clone()));
            let is_for_one_lock = claim.parts.count() == 1 && claim.parts.indirect().is_none();
            if is_for_one_lock && claim.acquire().is_some() && !self.has_met_taint(ticket) {
                demand
                    .certain
                    .extend(demand.possible.iter().filter(is_plain).cloned());
            }
        }
        if self.devices.moved_back.contains(&ticket)
            || self.shared_config().access(ZONE) == Access::Frozen
        {
            demand.certain.clear();
        }
        Some(demand)
    }

    /// A claim with a selector also waits for devices that it did not name.
    pub(in crate::check::log_replay) fn may_have_joined_tainted_device(
        &self,
        ticket: TicketId,
    ) -> bool {
        let claim = self.tickets.get(&ticket).and_then(PendingClaim::acquire);
        claim.is_some_and(|it| {
            it.pool.is_some()
                && self
                    .pool
                    .keys()
                    .any(|key| !self.taints.admit(ZONE, key, &it.tolerates))
        })
    }

    /// `None` if the claim has no selector.
    fn usable_devices(&self, claim: &PendingClaim) -> Option<BTreeSet<Key>> {
        let tolerated = &claim.acquire()?.tolerates;
        let user = String::from_utf8_lossy(&claim.command.principal);
        let usable = self.pool.devices(claim.selector()?).filter(|key| {
            self.taints.admit(ZONE, key, tolerated)
                && (user.is_empty() || may_lock(self.shared_config().rights(), &user, key))
        });
        Some(usable.cloned().collect())
    }

    /// The turn and the locks of the claim that an event serves. A confirmation serves none.
    fn served_claim<'a>(
        &self,
        event: &'a Event,
        demands: &'a Demands,
        commands: &BTreeMap<CommandId, Command>,
    ) -> Option<(QueuePosition, &'a LockSet)> {
        match event {
            Event::Offered { ticket } => {
                let demand = demands.get(ticket)?;
                Some((demand.turn, demand.offer.as_ref()?))
            }
            Event::Ended {
                ticket,
                answer: Answer::Granted(grant),
            } if grant.entered <= 1 => {
                let before = self.devices.demands.get(ticket)?;
                before
                    .offer
                    .is_none()
                    .then_some((before.turn, &grant.parts))
            }
            Event::Answered {
                command_id,
                answer: Answer::Granted(grant),
            } if !grant.replayed && grant.entered <= 1 => {
                let Operation::Acquire(claim) = &commands.get(command_id)?.operation else {
                    return None;
                };
                Some((
                    QueuePosition::of_claim(claim, self.stamp, TicketId::new(u64::MAX)),
                    &grant.parts,
                ))
            }
            _ => None,
        }
    }

    /// Only exclusive locks are checked: readers may join a device that is not free for an earlier writer.
    fn check_device_order(
        &self,
        demands: &Demands,
        events: &[Event],
        commands: &BTreeMap<CommandId, Command>,
        errors: &mut Violations,
    ) {
        let has_waited_for = |ticket: TicketId, key: &Key| {
            [demands, &self.devices.demands]
                .iter()
                .all(|all| all.get(&ticket).is_some_and(|it| it.certain.contains(key)))
                && !events.contains(&Event::PassedOver { ticket })
                && !events.contains(&Event::Offered { ticket })
        };
        for event in events {
            let Some((turn, parts)) = self.served_claim(event, demands, commands) else {
                continue;
            };
            for part in parts.iter().filter(|it| it.mode == Mode::Exclusive) {
                let passed = demands
                    .iter()
                    .find(|(ticket, it)| it.turn < turn && has_waited_for(**ticket, &part.key));
                errors.check(
                    passed.is_none(),
                    "a device goes to the earliest claim that can use it",
                    || {
                        let claim = passed.map(|(ticket, _)| &self.tickets[ticket]);
                        format!("{event:?} took {} from {passed:?}, {claim:?}", part.key)
                    },
                );
            }
        }
    }

    fn check_no_idle_devices(&self, demands: &Demands, errors: &mut Violations) {
        for (ticket, demand) in demands {
            let is_kept = |key: &Key| {
                demands.values().any(|other| match &other.offer {
                    Some(offered) => offered.of(key).is_some(),
                    None => other.turn < demand.turn && other.possible.contains(key),
                })
            };
            let idle = Vec::from_iter(
                demand
                    .certain
                    .iter()
                    .filter(|key| self.locks.is_free(ZONE, key) && !is_kept(key)),
            );
            let claim = &self.tickets[ticket];
            errors.check(
                idle.len() < claim.wanted_count(),
                "no claim waits while its devices are free",
                || format!("ticket {ticket} could have {idle:?}: {claim:?}"),
            );
        }
    }
}
