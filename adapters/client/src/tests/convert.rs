//! Conversion of a held lock.

use super::*;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

const AT_ONCE: Duration = Duration::ZERO;

fn mode(guard: &crate::Guard) -> Mode {
    guard.grant().parts.first().mode
}

/// Requests another mode, and drops the call before the answer.
async fn abandon_convert(guard: &mut crate::Guard, mode: Mode) {
    let mut converting = pin!(guard.convert(mode, AT_ONCE));
    poll_fn(|context| {
        let now = converting.as_mut().poll(context);
        assert!(now.is_pending(), "the answer is not here yet");
        Poll::Ready(())
    })
    .await;
}

#[test]
fn a_lock_is_shared_otherwise() {
    test(async {
        let server = Server::start().await;
        let (alice, bob) = (in_session(&server, 10_000), client(&server));
        let mut guard = alice.lock("x").acquire().await.expect("it is free");
        let fence = guard.fence();
        let less = guard.convert(Mode::Shared, AT_ONCE).await;
        less.expect("less is had at once");
        assert_eq!((guard.fence(), mode(&guard)), (fence, Mode::Shared));

        let other = bob
            .lock("x")
            .shared()
            .acquire()
            .await
            .expect("it is shared");
        let refused = guard.convert(Mode::Exclusive, AT_ONCE).await;
        assert!(refused.expect_err("bob has it too").is_held());
        assert_eq!((guard.fence(), mode(&guard)), (fence, Mode::Shared));

        other.release().await.expect("the server answers");
        let more = guard.convert(Mode::Exclusive, AT_ONCE).await;
        more.expect("no other client has it");
        assert_eq!(mode(&guard), Mode::Exclusive);
        assert!(guard.fence() > fence);
        assert!(matches!(guard.news(), GrantEvent::Until(Some(_))));
        assert!(!guard.release().await.expect("the server answers"));
    });
}

/// The service may let in other clients long before the answer arrives.
#[test]
fn less_is_relied_on_from_the_call_on() {
    test(async {
        let server = Server::start().await;
        let alice = in_session(&server, 10_000);
        let mut guard = alice.lock("x").acquire().await.expect("it is free");
        abandon_convert(&mut guard, Mode::Shared).await;
        assert_eq!(mode(&guard), Mode::Shared);
    });
}

#[test]
fn a_holder_that_abandons_an_upgrade_loses_the_lock_if_it_is_granted() {
    test(async {
        let server = Server::start().await;
        let (alice, bob) = (in_session(&server, 60_000), client(&server));
        let mut guard = alice.lock("x").shared().acquire().await.expect("free");
        abandon_convert(&mut guard, Mode::Exclusive).await;
        assert_eq!(mode(&guard), Mode::Shared);
        assert_eq!(guard.lost().await, Loss::Converted);
        wait_for_lock(&bob, "x", |view| view.holders.is_empty()).await;
    });
}

#[test]
fn a_conversion_keeps_the_other_locks_of_the_grant() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let mut guard = client
            .lock("a")
            .and("b")
            .acquire()
            .await
            .expect("they are free");
        let modes =
            |guard: &crate::Guard| Vec::from_iter(guard.grant().parts.iter().map(|it| it.mode));
        guard
            .convert(Mode::Shared, AT_ONCE)
            .await
            .expect("it is less");
        assert_eq!(modes(&guard), [Mode::Shared, Mode::Exclusive]);
        let _other = client
            .lock("a")
            .shared()
            .acquire()
            .await
            .expect("it is shared");
        guard
            .convert(Mode::Exclusive, AT_ONCE)
            .await
            .expect_err("it is shared");
        assert_eq!(modes(&guard), [Mode::Shared, Mode::Exclusive]);
    });
}
