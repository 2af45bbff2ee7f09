//! The tables of the state, in parts with private fields. The rules of locks read any record, and
//! change records only through a part. The part keeps its indexes, timers, rings and counts right.
//!
//! | part | records | derived from them |
//! |---|---|---|
//! | [`Locks`] | locks that are held or waited for, and how they are shared | |
//! | [`Grants`] | grants, and their holds of locks | the holders of a lock, the grants of a session, re-entrant holds |
//! | [`WaitQueues`] | wait queues, and their entries | the order of a queue |
//! | [`Tickets`] | waiting claims | the tickets of a session, the conversion of a grant, the classes of claims for pools |
//! | [`Sessions`] | sessions | their identifiers |
//! | [`RequestOutcomes`] | the outcomes of requests with keys | the bookings |
//! | [`Metadata`] | the data on locks | the devices, the tainted prefixes |
//! | [`Users`] | users that hold locks or wait for them | the number of their locks |
//! | [`LimitStore`] | limits and their overrides | the trie of their groups |
//! | [`Items`] | the items of work queues, the cursors of round robins, and what searches remember | channels, queues, and the order of ready channels |
//!
//! Each part dereferences to its main table, for reading only.

use super::Machine;
use crate::base::collections::record_table::Table;

/// Lets a part be read as its main table, and names the tables that snapshots contain. Its other
/// tables follow after a semicolon, so that their visits are counted.
macro_rules! tables {
    ($part:ident in $field:ident: $main:ty { $($record:ident in $table:ident),+ $(; $($derived:ident),+)? }) => {
        impl $part {
            pub(in crate::machine) fn visits(&self) -> u64 {
                [$(self.$table.visit_count()),+ $($(, self.$derived.visit_count())+)?].iter().sum()
            }
        }

        impl core::ops::Deref for $part {
            type Target = $main;

            fn deref(&self) -> &$main {
                &self.table
            }
        }

        $(impl super::TableRecord for $record {
            fn table(machine: &super::Machine) -> &super::Table<Self> {
                &machine.$field.$table
            }

            fn table_mut(machine: &mut super::Machine) -> &mut super::Table<Self> {
                &mut machine.$field.$table
            }
        })+
    };
}

mod grants;
pub(super) mod holders_by_mode;
mod items;
mod limits;
mod locks;
mod metadata;
mod owned_holds;
mod pool_classes;
pub(crate) mod record_indexing;
pub(super) mod record_visit_counts;
pub(super) mod records;
mod request_outcomes;
mod sessions;
mod tickets;
mod unqueued_claims;
mod users;
pub(super) mod wait_queue_order;
pub(super) mod wait_queue_tree;
mod wait_queues;
mod zone_quota_usage;

pub(super) use grants::Grants;
#[cfg(test)]
pub(super) use items::RELIST_VISITS;
pub(super) use items::{
    Channel, ChannelGroup, ChannelWalk, GroupReopening, Items, KindBits, LockAvailability,
    ReopenScope, RoundRobinCursor, RoundRobinTurn, SearchMarks, WalkPosition, WorkQueue,
    WorkerKind, WorkerKindId, WorkerKinds, WorkerVerdicts,
};
pub(super) use limits::LimitStore;
pub(super) use locks::Locks;
pub(crate) use metadata::Devices;
pub(super) use metadata::Metadata;
pub use metadata::PrefixUsage;
pub(super) use request_outcomes::RequestOutcomes;
pub(super) use sessions::Sessions;
pub(super) use tickets::Tickets;
pub(super) use users::Users;
pub(super) use wait_queues::WaitQueues;

/// A kind of record, with its bare table for snapshots.
pub(super) trait TableRecord: Clone {
    fn table(machine: &Machine) -> &Table<Self>;

    /// The table, to sweep it or to fill it from a snapshot. Nothing that is derived follows a
    /// change until the part is rebuilt.
    fn table_mut(machine: &mut Machine) -> &mut Table<Self>;
}
