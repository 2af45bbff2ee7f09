//! The names of the records, and when they become due.

use super::NamedRecord;
use crate::ids::{Fence, RequestId, SessionId, TicketId, ZoneId};
use crate::machine::index::Hasher;
use crate::machine::state::{Grant, Lock, LockMetadata, Request, Session, Ticket, User};
use crate::time::ClusterTime;

/// Records that have a text as their name. They never become due.
macro_rules! named_by_text {
    ($($record:ident by $name:ident;)+) => {$(
        impl NamedRecord for $record {
            type Name = [u8];
            type Due = ();

            fn hash(hasher: Hasher, zone: ZoneId, name: &[u8]) -> u64 {
                hasher.hash(zone, name)
            }

            fn name(&self) -> Option<(ZoneId, &[u8])> {
                Some((self.zone, &self.$name))
            }

            fn due(&self) {}
        }
    )+};
}

named_by_text! {
    Lock by key;
    LockMetadata by key;
    User by name;
}

/// Records that have a number as their name while `found` is true, and that become `due`.
macro_rules! named_by_number {
    ($($record:ident $it:ident by $field:ident: $name:ty, found: $found:expr, due: $due:expr;)+) => {$(
        impl NamedRecord for $record {
            type Name = $name;
            // Two zones may use the same number.
            type Due = (ClusterTime, $name, ZoneId);

            fn hash(hasher: Hasher, zone: ZoneId, name: &$name) -> u64 {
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
    Grant it by fence: Fence, found: true, due: it.deadline();
    Ticket it by id: TicketId, found: true, due: it.deadline;
    Session it by id: SessionId, found: it.ending.is_none(), due: it.deadline;
}

impl NamedRecord for Request {
    type Name = RequestId;
    type Due = (ClusterTime, ZoneId, RequestId);

    fn hash(hasher: Hasher, zone: ZoneId, name: &RequestId) -> u64 {
        hasher.hash(zone, &name.get().to_le_bytes())
    }

    fn name(&self) -> Option<(ZoneId, &RequestId)> {
        Some((self.zone, &self.id))
    }

    fn due(&self) -> Self::Due {
        (self.forget_at, self.zone, self.id)
    }
}
