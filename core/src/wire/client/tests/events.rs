//! What a server reports of the past.

use super::*;
use crate::base::ids::Slot;
use crate::base::time::ClusterTime;
use crate::protocol::command::Cause;
use crate::query::{Claim, EventId, EventPage, LockEvent, LockEventKind};

/// One event of each kind, and a sign that more was forgotten.
pub(super) fn event_page() -> EventPage {
    let transition = |(number, kind)| {
        let is_of_a_ticket = matches!(kind, LockEventKind::Waits | LockEventKind::Left);
        let (fence, ticket) = (Fence::new(17), TicketId::new(12));
        let is_loss = matches!(
            kind,
            LockEventKind::Expired | LockEventKind::Forced | LockEventKind::Killed
        );
        let by_an_operator = matches!(
            kind,
            LockEventKind::Revoked | LockEventKind::Forced | LockEventKind::Killed
        );
        LockEvent {
            moment: EventId {
                slot: Slot::new(98),
                number,
            },
            stamp: ClusterTime::from_nanos(1 << 39),
            key: path("deploy/prod"),
            what: kind,
            claim: if is_of_a_ticket {
                Claim::Ticket(ticket)
            } else {
                Claim::Grant(fence)
            },
            mode: if is_of_a_ticket {
                PERMITS
            } else {
                Mode::Shared
            },
            delay_ms: if is_loss { 15_000 } else { 0 },
            holder: Bytes::from_static(b"alice"),
            cause: by_an_operator.then(|| Cause {
                by: "olga".into(),
                reason: "it hangs".into(),
            }),
        }
    };
    let kinds = [
        LockEventKind::Waits,
        LockEventKind::Left,
        LockEventKind::Granted,
        LockEventKind::Released,
        LockEventKind::Converted,
        LockEventKind::Replaced,
        LockEventKind::Revoked,
        LockEventKind::Expired,
        LockEventKind::Forced,
        LockEventKind::Killed,
        LockEventKind::Freed,
        LockEventKind::Written,
    ];
    EventPage {
        transitions: (1..).zip(kinds).map(transition).collect(),
        upto: EventId {
            slot: Slot::new(98),
            number: 12,
        },
        is_cut: true,
    }
}
