//! Tells which records belong to some zones.

use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::machine::limit::Limit;
use crate::machine::store::holders_by_mode::HolderCounts;
use crate::machine::store::records::{
    Grant, Hold, KeyedRequest, Lock, LockMetadata, QueueEntry, Session, Ticket, User, WaitQueue,
};
use crate::machine::store::{ChannelGroup, GroupReopening, RoundRobinCursor, WorkerKinds};
use crate::machine::work_queue::Item;
use alloc::collections::BTreeSet;

/// Some zones, and the slots of their records that others belong to. A record without a zone cannot ask
/// its owner, since that may have changed after the start of the sweep.
#[derive(Debug, Default)]
pub(super) struct Selection {
    zones: BTreeSet<ZoneId>,
    locks: BTreeSet<u32>,
    holder_counts: BTreeSet<u32>,
    queues: BTreeSet<u32>,
}

impl Selection {
    pub(super) fn new(zones: BTreeSet<ZoneId>) -> Self {
        Self {
            zones,
            ..Self::default()
        }
    }
}

/// A record of a table. Locks must be selected before all other records.
pub(super) trait Selectable: Sized {
    /// Whether the record in the slot `at` belongs to the zones.
    fn select(&self, at: Ref<Self>, selection: &mut Selection) -> bool;
}

impl Selectable for Lock {
    fn select(&self, at: Ref<Self>, selection: &mut Selection) -> bool {
        let is_selected = selection.zones.contains(&self.zone);
        if is_selected {
            selection.locks.insert(at.raw());
            selection.holder_counts.extend(self.counts.map(Ref::raw));
            selection.queues.extend(self.queue.map(Ref::raw));
        }
        is_selected
    }
}

impl Selectable for HolderCounts {
    fn select(&self, at: Ref<Self>, selection: &mut Selection) -> bool {
        selection.holder_counts.contains(&at.raw())
    }
}

impl Selectable for WaitQueue {
    fn select(&self, _: Ref<Self>, selection: &mut Selection) -> bool {
        selection.locks.contains(&self.lock.raw())
    }
}

impl Selectable for Hold {
    fn select(&self, _: Ref<Self>, selection: &mut Selection) -> bool {
        selection.locks.contains(&self.lock.raw())
    }
}

impl Selectable for QueueEntry {
    fn select(&self, _: Ref<Self>, selection: &mut Selection) -> bool {
        selection.queues.contains(&self.queue.raw())
    }
}

macro_rules! selectable_by_zone {
    ($($record:ty),+) => {
        $(impl Selectable for $record {
            fn select(&self, _: Ref<Self>, selection: &mut Selection) -> bool {
                selection.zones.contains(&self.zone)
            }
        })+
    };
}

selectable_by_zone!(
    Session,
    KeyedRequest,
    User,
    Grant,
    Ticket,
    LockMetadata,
    Limit,
    Item
);
selectable_by_zone!(RoundRobinCursor, ChannelGroup, GroupReopening, WorkerKinds);
