//! Pools: claims for any devices whose labels match a selector.
//!
//! For a pool of any size, a claim gets devices that match at that moment, no matching device is free
//! while it waits unless an earlier claim needs it, and claims are served in the order of their turns.
//!
//! Such a claim is one for any of several locks (`lock/pool/any_of.rs`). The locks that it names are only a cache
//! of its pool, the *candidates*. A queue for each selector would be cleaner, but would repeat all rules
//! of queues, which claims by name need for the same devices.
//!
//! Claims that can use the same devices form a [`PoolClass`], of which only the first can be served next.
//!
//! | file | rule |
//! |---|---|
//! | `eligibility` | a candidate that has left the pool is skipped, like a tainted one |
//! | `dispatch` | a free device is kept for the earliest first claim that can use it, and replaces one of its candidates |
//! | `device_change` | a change of one device is followed like a release |
//! | `sweep` | if a first claim may have missed a device, it is shown the others, in bounded steps |
//! | `long_lease` | a claim for several devices keeps none idle behind a booking |
//! | `lost_devices` | a claim outlasts the loss of a permission, if enough devices are left |
//! | `arrival` | a claim that does not wait searches again before it is refused |
//! | `position` | a claim stands behind the earlier ones that can use its devices |

use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::store::records::{Ticket, TicketAction};
use crate::protocol::command::{Acquire, Command, Mode};
use crate::protocol::pool::Pool;
use crate::protocol::tags::Tags;
use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::Bytes;
use core::cmp::Ordering;

mod any_of;
mod arrival;
mod audit;
mod device_change;
mod dispatch;
mod eligibility;
mod long_lease;
mod lost_devices;
mod position;
mod sweep;

pub(in crate::machine) use sweep::{DeviceSweep, SWEPT_CLASSES_MAX, SweepScope};

/// What claims have in common that can use the same devices, and are served in order of arrival.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(in crate::machine) struct PoolClass {
    pub(in crate::machine) pool: Pool,
    pub(in crate::machine) user: Box<[u8]>,
    /// The owner, if the mode would let it get a device that it holds already. Otherwise empty.
    pub(in crate::machine) owner: Box<[u8]>,
    pub(in crate::machine) tolerated: Tags,
    pub(in crate::machine) mode: Mode,
    pub(in crate::machine) count: u8,
    pub(in crate::machine) priority: u8,
}

/// What a waiting claim keeps of its pool.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(in crate::machine) struct PoolTerms {
    pub(in crate::machine) class: PoolClass,
    /// The index of the candidate that it prefers if several are free.
    pub(in crate::machine) first_choice: u8,
    /// False until the zone has room for its class. Meanwhile it gets only those of its candidates that match.
    pub(in crate::machine) is_dispatched: bool,
}

impl PoolClass {
    /// The class of a new claim, if that is for a pool. It shares no bytes with the command.
    pub(in crate::machine) fn of(user: &[u8], claim: &Acquire) -> Option<Self> {
        let mode = claim.parts.first().mode;
        let mut pool = claim.pool.as_deref()?.clone();
        pool.prefix = Bytes::copy_from_slice(&pool.prefix);
        Some(Self {
            pool,
            user: user.into(),
            owner: claim
                .owner
                .as_deref()
                .filter(|_| mode != Mode::Exclusive)
                .unwrap_or_default()
                .into(),
            tolerated: Tags::from_canonical(claim.tolerates.as_bytes()),
            mode,
            count: claim.count.unwrap_or(1),
            priority: claim.priority,
        })
    }

    fn sort_key(&self) -> impl Ord {
        let numbers = [self.mode.to_hash_fields().0, self.count, self.priority];
        (
            numbers,
            &self.user,
            &self.owner,
            self.pool.texts(),
            self.tolerated.as_bytes(),
        )
    }
}

impl Ord for PoolClass {
    fn cmp(&self, other: &Self) -> Ordering {
        self.sort_key().cmp(&other.sort_key())
    }
}

impl PartialOrd for PoolClass {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ticket {
    pub(in crate::machine) fn pool_terms(&self) -> Option<&PoolTerms> {
        self.options()?.pool.as_deref()
    }

    pub(in crate::machine) fn pool_class(&self) -> Option<&PoolClass> {
        self.pool_terms().map(|terms| &terms.class)
    }

    pub(in crate::machine) fn dispatched_class(&self) -> Option<&PoolClass> {
        self.pool_terms()
            .filter(|terms| terms.is_dispatched)
            .map(|terms| &terms.class)
    }
}

impl Machine {
    pub(in crate::machine) fn has_pool_claims(&self, zone: ZoneId) -> bool {
        let classes = self.tickets.classes();
        classes.count_in(zone) > 0 || classes.has_undispatched_in(zone)
    }

    /// Each class adds to the cost of a release, so their number is bounded.
    fn has_room_for_class(&self, zone: ZoneId, class: &PoolClass) -> bool {
        let classes = self.tickets.classes();
        classes.count_in(zone) < self.limits.selectors || classes.members(zone, class).is_some()
    }

    /// Gives the room that classes have left to the oldest claims that found none, a few in each entry.
    pub(super) fn dispatch_overflowed_claims(&mut self) {
        for zone in Vec::from_iter(self.tickets.classes().zones_with_undispatched()) {
            for _ in 0..self.terms_a_key() {
                let Some(at) = self.next_claim_with_room(zone) else {
                    break;
                };
                self.tickets.update(at, |ticket| {
                    if let TicketAction::Acquire(options) = &mut ticket.action
                        && let Some(terms) = &mut options.pool
                    {
                        terms.is_dispatched = true;
                    }
                });
            }
        }
    }

    fn next_claim_with_room(&self, zone: ZoneId) -> Option<Ref<Ticket>> {
        let id = self.tickets.classes().first_undispatched(zone)?;
        let at = self.tickets.find(zone, &id)?;
        self.has_room_for_class(zone, self.tickets.at(at).pool_class()?)
            .then_some(at)
    }

    pub(in crate::machine) fn pool_terms_for(
        &self,
        command: &Command,
        claim: &Acquire,
    ) -> Option<Box<PoolTerms>> {
        let class = PoolClass::of(&command.principal, claim)?;
        Some(Box::new(PoolTerms {
            is_dispatched: self.level < Level::VERSION_0_6
                || self.has_room_for_class(command.zone, &class),
            class,
            first_choice: claim.any?,
        }))
    }

    /// The terms with which a free device of this zone is compared.
    pub(in crate::machine) fn pool_term_count(&self, zone: ZoneId) -> usize {
        self.tickets
            .classes()
            .in_zone(zone)
            .map(|(class, _)| class.pool.term_count())
            .sum()
    }
}
