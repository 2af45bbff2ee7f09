//! Events of locks reach the clients that watch them.

use super::*;
use crate::{EventId, EventPage, EventQuery, LockEventKind, Scope};

fn kinds(past: &EventPage) -> Vec<LockEventKind> {
    past.transitions.iter().map(|one| one.what).collect()
}

#[test]
fn a_watcher_gets_each_event_once_and_another_resumes_from_there() {
    test(async {
        let server = Server::start().await;
        let (alice, bob) = (client(&server), client(&server));
        let held = alice.lock("x").forever().acquire().await.expect("free");
        let lock = Scope::Lock(path("x"));
        let mut watching = bob.watch(lock.clone(), None).await.expect("it answers");
        let began = watching.after();
        let proof = {
            let held = alice.lock("y").no_renewal().acquire().await;
            held.expect("it is another one").leave()
        };
        let next = spawn(async move {
            let past = watching.next().await.expect("the server answers").value;
            (past, watching)
        });
        let waits = alice.lock("x").wait(Duration::from_secs(60)).acquire();
        let waits = spawn(waits);
        let (past, mut watching) = next.await.expect("it ends");
        assert_eq!(kinds(&past), [LockEventKind::Waits]);
        waits.abort();
        let past = watching.next().await.expect("the server answers").value;
        assert_eq!(kinds(&past), [LockEventKind::Left]);
        // Given a position, a new watch gets all events after it, whatever an earlier one received.
        drop(watching);
        let mut again = alice.watch(lock, Some(began)).await.expect("it answers");
        let past = again.next().await.expect("the server answers").value;
        assert_eq!(kinds(&past), [LockEventKind::Waits, LockEventKind::Left]);
        alice.release(proof).await.expect("the server answers");
        held.release().await.expect("the server answers");
        let all = EventQuery {
            of: Scope::Locks {
                prefix: encode_path_prefix("y"),
                selector: None,
            },
            after: Some(EventId::default()),
            limit: 10,
        };
        let past = bob.history(all.clone()).await.expect("it answers").value;
        assert_eq!(
            kinds(&past),
            [LockEventKind::Granted, LockEventKind::Released]
        );
        let seen = bob.history_stale(all).await.expect("it answers");
        assert!(seen.is_stale);
        assert_eq!(seen.value.transitions, past.transitions);
    });
}

/// As in a loop that waits for several things at once.
#[test]
fn a_dropped_wait_continues_and_sends_no_second_query() {
    test(async {
        let server = Server::start().await;
        let alice = client(&server);
        let lock = Scope::Lock(path("x"));
        let mut watching = alice.watch(lock, None).await.expect("it answers");
        for _ in 0..5_000 {
            let waited = clock::timeout(Duration::ZERO, watching.next()).await;
            assert!(waited.is_none(), "{waited:?}");
        }
        let held = alice.lock("x").acquire().await.expect("it is free");
        let past = watching.next().await.expect("the server answers").value;
        assert_eq!(kinds(&past), [LockEventKind::Granted]);
        held.release().await.expect("the server answers");
    });
}
