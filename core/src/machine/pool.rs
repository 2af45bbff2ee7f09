//! Pools: claims for any devices whose labels match a selector.
//!
//! For a pool of any size, a claim gets devices that match at that moment, no matching device is free
//! while it waits unless an earlier claim needs it, and claims are served in the order of their turns.
//!
//! Such a claim is one for any of several locks (`lock/any_of.rs`). The locks that it names are only a cache
//! of its pool, the *candidates*. A queue for each selector would be cleaner, but would repeat all rules
//! of queues, which claims by name need for the same devices.
//!
//! Claims that can use the same devices form a [`PoolClass`], of which only the first can be served next.
//!
//! | file | rule |
//! |---|---|
//! | `eligibility` | a candidate that has left the pool is skipped, like a tainted one |
//! | `dispatch` | a free device is kept for the earliest first claim that can use it, and replaces one of its candidates |
//! | `sweep` | if a first claim may have missed a device, all devices are dispatched again, in bounded steps |
//! | `long_lease` | a claim for several devices keeps none idle behind a booking |
//! | `arrival` | a claim that does not wait searches again before it is refused |

use super::store::records::Ticket;
use super::store::wait_queue_order::QueueKey;
use super::{Machine, len_to_u64};
use crate::base::ids::ZoneId;
use crate::protocol::command::{Acquire, Mode};
use crate::protocol::pool::Pool;
use crate::protocol::tags::Tags;
use alloc::boxed::Box;
use bytes::Bytes;
use core::cmp::Ordering;

mod arrival;
mod audit;
mod dispatch;
mod eligibility;
mod long_lease;
mod sweep;

pub(super) use sweep::DeviceSweep;

/// What claims have in common that can use the same devices, and are served in order of arrival.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) struct PoolClass {
    pub(super) pool: Pool,
    pub(super) user: Box<[u8]>,
    pub(super) tolerated: Tags,
    pub(super) mode: Mode,
    pub(super) count: u8,
    pub(super) priority: u8,
}

/// What a waiting claim keeps of its pool.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) struct PoolTerms {
    pub(super) class: PoolClass,
    /// The index of the candidate that it prefers if several are free.
    pub(super) first_choice: u8,
}

impl PoolClass {
    /// The class of a new claim, if that is for a pool. It shares no bytes with the command.
    pub(super) fn of(user: &[u8], claim: &Acquire) -> Option<Self> {
        let mut pool = claim.pool.as_deref()?.clone();
        pool.prefix = Bytes::copy_from_slice(&pool.prefix);
        Some(Self {
            pool,
            user: user.into(),
            tolerated: Tags::from_canonical(claim.tolerates.as_bytes()),
            mode: claim.parts.first().mode,
            count: claim.count.unwrap_or(1),
            priority: claim.priority,
        })
    }

    fn sort_key(&self) -> impl Ord {
        let numbers = [self.mode.to_hash_fields().0, self.count, self.priority];
        (
            numbers,
            &self.user,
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

impl PoolTerms {
    pub(super) fn of(user: &[u8], claim: &Acquire) -> Option<Box<Self>> {
        Some(Box::new(Self {
            class: PoolClass::of(user, claim)?,
            first_choice: claim.any?,
        }))
    }
}

impl Ticket {
    pub(super) fn pool_terms(&self) -> Option<&PoolTerms> {
        self.options()?.pool.as_deref()
    }

    pub(super) fn pool_class(&self) -> Option<&PoolClass> {
        self.pool_terms().map(|it| &it.class)
    }
}

impl Machine {
    pub(super) fn has_pool_claims(&self, zone: ZoneId) -> bool {
        self.tickets.classes().count_in(zone) > 0
    }

    /// In a large pool, the queues of a claim's candidates have only some of the claims before it.
    pub(super) fn position_in_class(&self, zone: ZoneId, class: &PoolClass, turn: QueueKey) -> u64 {
        let members = self.tickets.classes().members(zone, class);
        1 + len_to_u64(members.map_or(0, |it| it.count_before(turn, &self.tickets)))
    }

    /// The terms with which a free device of this zone is compared.
    pub(super) fn pool_term_count(&self, zone: ZoneId) -> usize {
        self.tickets
            .classes()
            .in_zone(zone)
            .map(|(class, _)| class.pool.term_count())
            .sum()
    }
}
