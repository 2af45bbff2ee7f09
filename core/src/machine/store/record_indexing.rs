//! The names of the records, their order in lists, and when they become due.

use crate::base::collections::hash_index::NameHasher;
use crate::base::collections::named_table::{NameOrder, NamedRecord};
use crate::base::ids::{Fence, ItemId, RequestId, SessionId, TicketId, ZoneId};
use crate::base::time::ClusterTime;
use crate::machine::limit::Limit;
use crate::machine::store::records::{
    Grant, KeyedRequest, Lock, LockMetadata, Session, Ticket, User,
};
use crate::machine::store::{Channel, RoundRobinCursor, WorkQueue};
use crate::machine::work_queue::Item;

/// Records that have a text as their name. They never become due.
macro_rules! named_by_text {
    ($($record:ident $it:ident by $type:ty: $name:expr, order: $order:expr;)+) => {$(
        impl NamedRecord for $record {
            type Name = $type;
            type Due = ();

            const ORDER: Option<NameOrder<$type>> = $order;

            fn hash(hasher: NameHasher, zone: ZoneId, name: &$type) -> u64 {
                hasher.hash(zone, name.as_ref())
            }

            fn name(&self) -> Option<(ZoneId, &$type)> {
                let $it = self;
                Some(($it.zone, $name))
            }

            fn due(&self) {}
        }
    )+};
}

named_by_text! {
    Lock record by [u8]: &record.key, order: Some(Ord::cmp);
    LockMetadata record by [u8]: &record.key, order: Some(Ord::cmp);
    User record by [u8]: &record.name, order: None;
    Channel record by [u8]: record.key.as_bytes(), order: None;
    Limit record by str: &record.name, order: Some(|a, b| Limit::name_sort_key(a).cmp(Limit::name_sort_key(b)));
    WorkQueue record by str: &record.name, order: Some(Ord::cmp);
    RoundRobinCursor record by str: &record.queue, order: None;
}

/// Records that have a number as their name while `found` is true, and that become `due`.
macro_rules! named_by_number {
    ($($record:ident $it:ident by $field:ident: $name:ty, found: $found:expr, due: $due:expr, order: $order:expr;)+) => {$(
        impl NamedRecord for $record {
            type Name = $name;
            // Two zones may use the same number.
            type Due = (ClusterTime, $name, ZoneId);

            const ORDER: Option<NameOrder<$name>> = $order;

            fn hash(hasher: NameHasher, zone: ZoneId, name: &$name) -> u64 {
                hasher.hash(zone, &name.get().to_le_bytes())
            }

            fn name(&self) -> Option<(ZoneId, &$name)> {
                let $it = self;
                $found.then_some(($it.zone, &$it.$field))
            }

            fn due(&self) -> Self::Due {
                let $it = self;
                ($due, $it.$field, $it.zone)
            }
        }
    )+};
}

named_by_number! {
    Grant record by fence: Fence, found: true, due: record.deadline(), order: None;
    Ticket record by id: TicketId, found: true, due: record.deadline, order: Some(Ord::cmp);
    Item record by id: ItemId, found: true, due: record.until, order: None;
    Session record by id: SessionId, found: record.ending.is_none(), due: record.deadline, order: Some(Ord::cmp);
}

impl NamedRecord for KeyedRequest {
    type Name = RequestId;
    type Due = (ClusterTime, ZoneId, RequestId);

    fn hash(hasher: NameHasher, zone: ZoneId, name: &RequestId) -> u64 {
        hasher.hash(zone, &name.get().to_le_bytes())
    }

    fn name(&self) -> Option<(ZoneId, &RequestId)> {
        Some((self.zone, &self.id))
    }

    fn due(&self) -> Self::Due {
        (self.forget_at, self.zone, self.id)
    }
}
