//! Samples of what answers show.

use super::requests::tags;
use super::*;
use crate::base::ids::Version;
use crate::protocol::answer::{Blocker, Grant, TakenGrant};
use crate::protocol::key::Value;
use crate::query::{
    HolderView, LockView, MetadataView, PositionView, SessionContents, Verdict, WaiterView,
    WaitingView,
};

pub(super) fn revoked_lock() -> LockView {
    let mut view = lock();
    view.holders[0].revoked_ms = Some(25_000);
    view
}

/// A lock whose holder has two more locks by the same grant.
pub(super) fn multi_key_lock() -> LockView {
    let mut view = lock();
    let pairs = [("env", Value::String("prod".into()))];
    let pairs = Key::from_pairs(&pairs).unwrap();
    view.holders[0].others = vec![path("deploy/test"), pairs];
    view
}

pub(super) const fn taken_grant(fence: Fence, remaining_ms: u64) -> TakenGrant {
    TakenGrant {
        fence,
        remaining_ms,
    }
}

pub(super) fn blockers() -> Vec<Blocker> {
    let blocker = |holder, fence| Blocker {
        holder: Bytes::from_static(holder),
        fence: Fence::new(fence),
        mode: Mode::Shared,
        delay_ms: None,
    };
    vec![blocker(b"bob", 3), blocker(b"", 4)]
}

pub(super) fn lock() -> LockView {
    LockView {
        key: path("deploy/prod"),
        holders: vec![HolderView {
            user: Bytes::new(),
            owner: Bytes::new(),
            revoked_ms: None,
            holder: Bytes::from_static(b"alice"),
            mode: Mode::Exclusive,
            fence: Fence::new(17),
            session: Some(SESSION),
            held_ms: 20_000,
            remaining_ms: Some(40_000),
            entered: 0,
            others: vec![],
        }],
        waiters: vec![WaiterView {
            holder: Bytes::from_static(b"bob"),
            mode: Mode::Shared,
            ticket: TicketId::new(12),
            waiting_ms: 6_000,
            priority: 0,
            is_tainted: false,
        }],
        waiting: 1,
        delays: vec![],
        card: None,
        tainted_prefix: None,
    }
}

/// A lock with a waiting claim that has a priority.
pub(super) fn lock_with_priority() -> LockView {
    let mut view = lock();
    view.waiters[0].priority = 9;
    view
}

/// A lock with a gate but no data.
pub(super) fn gated_lock() -> LockView {
    let metadata = lock_with_metadata().card.map(|metadata| MetadataView {
        version: Version::default(),
        value: Bytes::new(),
        fence: Fence::default(),
        gate: Fence::new(17),
        labels: Tags::NONE,
        ..metadata
    });
    LockView {
        card: metadata,
        ..lock_with_metadata()
    }
}

/// A lock with data.
pub(super) fn lock_with_metadata() -> LockView {
    let metadata = MetadataView {
        version: Version::new(4097),
        value: Bytes::from_static(b"10.0.0.7"),
        fence: Fence::new(17),
        gate: Fence::default(),
        labels: tags("team"),
        taints: Tags::NONE,
    };
    LockView {
        card: Some(metadata),
        ..free_lock()
    }
}

/// A lock that was lost a moment ago.
pub(super) fn lost_lock() -> LockView {
    let delays = vec![Blocker {
        delay_ms: Some(9_000),
        ..blockers().remove(0)
    }];
    LockView {
        delays,
        ..free_lock()
    }
}

pub(super) fn held() -> Verdict {
    Verdict {
        key: path("deploy/prod"),
        fence: Fence::new(17),
        held: lock().holders.pop(),
        highest: Some(Fence::new(18)),
    }
}

/// A lock that its session has entered three times.
pub(super) fn reentered_lock() -> LockView {
    let mut view = lock();
    view.holders[0].entered = 3;
    view
}

pub(super) fn position_view() -> PositionView {
    PositionView {
        ticket: TicketId::new(12),
        position: 2,
        ahead: lock_with_priority().waiters,
        eta_ms: Some(90_000),
        taints: Tags::NONE,
    }
}

/// The content of a session that holds these grants.
pub(super) fn session_contents(grants: Vec<Grant>) -> SessionContents {
    SessionContents {
        session: SESSION,
        identifier: Bytes::from_static(b"host-7"),
        ttl_ms: 10_000,
        remaining_ms: 8_000,
        grace_ms: Some(2_000),
        next: RequestSeq::new(8),
        grants,
        items: vec![],
        more: true,
        waiting: vec![WaitingView {
            waiter: lock_with_priority().waiters.remove(0),
            parts: LockSet::one(path("deploy/prod"), Mode::Shared),
            position: 3,
        }],
    }
}

pub(super) fn free_lock() -> LockView {
    LockView {
        key: path("a"),
        holders: vec![],
        waiters: vec![],
        waiting: 0,
        delays: vec![],
        card: None,
        tainted_prefix: None,
    }
}
