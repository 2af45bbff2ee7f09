//! When something seems to have happened to a grant, the client asks the service at once. Only its
//! answer counts.

use super::*;
use crate::node::input::Query;
use crate::node::output::{LogPoint, QueryResult, Verification};
use crate::query::{HolderView, Verdict};

fn holder_of(life: Lifetime, renew: bool) -> World {
    let mut world = World::without_session();
    let ClientCall::Acquire { acquire, .. } = acquire(life, 0) else {
        panic!("it is one")
    };
    world.call(ClientCall::Acquire {
        acquire,
        renew,
        timeout: None,
    });
    world.answer(&granted(life));
    world.take_outputs();
    world.step(Input::Check { fence: FENCE });
    world
}

fn held_for(remaining_ms: Option<u64>) -> Reply {
    let held = HolderView {
        user: Bytes::new(),
        owner: Bytes::new(),
        holder: Bytes::new(),
        mode: Mode::Exclusive,
        fence: FENCE,
        session: None,
        held_ms: 0,
        remaining_ms,
        revoked_ms: None,
        entered: 0,
        others: vec![],
    };
    verdict(Some(held))
}

fn verdict(held: Option<HolderView>) -> Reply {
    Reply::Read(
        LogPoint {
            slot: Slot::new(9),
            stamp: ClusterTime::ZERO,
        },
        QueryResult::Verdict(Verification {
            lock_delay_ms: 0,
            verdict: Verdict {
                key: path(),
                fence: FENCE,
                highest: held.as_ref().map(|held| held.fence),
                held,
            },
        }),
    )
}

#[test]
fn a_lease_is_renewed_at_once() {
    let mut world = holder_of(LEASE, true);
    assert!(matches!(
        world.requests[0].request.body,
        ClientRequest::Renew { .. }
    ));
    assert_eq!(world.take_outputs(), [], "what is said is not believed");
    world.answer(&refused(Refusal::NotHeld));
    assert_eq!(world.take_outputs(), [lost(Loss::Refused)]);
}

#[test]
fn a_renewal_that_was_on_its_way_does_not_count() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 0));
    world.answer(&granted(LEASE));
    world.advance(4_000);
    world.step(Input::Check { fence: FENCE });
    assert_eq!(world.requests.len(), 2);
    let before = world.validity_ms();
    world.answer(&renewed(12_000));
    assert_eq!(world.validity_ms(), before);
    world.take_outputs();
    world.answer(&refused(Refusal::NotHeld));
    assert_eq!(world.take_outputs(), [lost(Loss::Refused)]);
}

/// A renewal would give them a ttl that the user did not request, or would fail.
#[test]
fn what_nothing_renews_is_looked_at() {
    for (life, renew, ms) in [(LEASE, false, Some(3_000)), (Lifetime::Static, true, None)] {
        let mut world = holder_of(life, renew);
        let request = world.answer(&held_for(ms)).body;
        assert!(
            matches!(request, ClientRequest::Read(Query::Verify(_))),
            "{request:?}"
        );
        assert_eq!(world.validity_ms(), ms.map(|ms| ms - 3));
        assert!(world.requests.is_empty(), "once is enough");
        world.take_outputs();
        world.step(Input::Check { fence: FENCE });
        world.answer(&verdict(None));
        assert_eq!(world.take_outputs(), [lost(Loss::Refused)]);
    }
}

/// It may have become another grant, and the answer that says so is still to come.
#[test]
fn a_grant_that_is_converted_meanwhile_is_not_lost() {
    let mut world = holder_of(Lifetime::Static, true);
    let incoming = world.requests.remove(0);
    let parts = LockSet::one(path(), Mode::Exclusive);
    let (fence, wait_ms) = (FENCE, 0);
    world.call(ClientCall::Convert {
        fence,
        parts,
        wait_ms,
    });
    world.requests.insert(0, incoming);
    world.answer(&verdict(None));
    assert_eq!(world.take_outputs(), []);
    assert!(world.client.valid_until(FENCE).is_some());
}

#[test]
fn a_session_is_kept_alive_at_once() {
    let mut world = World::with_session();
    world.call(acquire(Lifetime::Session, 0));
    world.answer(&granted_in_session(Lifetime::Session));
    world.take_outputs();
    world.step(Input::Check { fence: FENCE });
    let request = world.answer(&refused(Refusal::SessionKilled)).body;
    assert_eq!(request, ClientRequest::KeepAlive { session: SESSION });
    let expected = [Output::SessionLost(Loss::Killed), lost(Loss::Killed)];
    assert_eq!(world.take_outputs(), expected);
}

/// The caller of a question has left, so the client may end.
#[test]
fn a_dropped_query_is_over() {
    let mut world = World::without_session();
    let call = world.call(ClientCall::Request(ClientRequest::Servers));
    assert_eq!(world.client.calls.len(), 1);
    world.step(Input::Abandon { call });
    assert!(world.client.is_idle());
}
