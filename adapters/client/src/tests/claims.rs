//! Claims for several locks, and commands on the locks of other clients.

use super::*;
use crate::{Failed, LockSet, Part};

fn capacity(capacity: u32, n: u32) -> Mode {
    Mode::Permits { n, capacity }
}

#[test]
fn many_locks_are_taken_together_each_in_its_mode() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let held = client.lock("b").acquire().await.expect("it is free");
        let both = || client.lock("a").and("b").and_key(path("c"), Mode::Shared);
        let refused = both().acquire().await.expect_err("`b` is held");
        assert!(refused.is_held(), "{refused}");
        held.release().await.expect("the server answers");
        let guard = both().acquire().await.expect("all are free");
        let modes: Vec<Mode> = guard.grant().parts.iter().map(|part| part.mode).collect();
        assert_eq!(modes, [Mode::Exclusive, Mode::Exclusive, Mode::Shared]);
        let reader = client.lock("c").shared().acquire().await;
        let _reader = reader.expect("others may read");
        for wrong in [both().or("d"), client.lock("a").and("a")] {
            let refused = wrong.acquire().await.expect_err("it is no claim");
            assert!(refused.is_without_effect(), "{refused}");
        }
    });
}

/// The other process has only the token.
#[test]
fn a_grant_is_converted_by_its_proof() {
    test(async {
        let server = Server::start().await;
        let (holder, other) = (client(&server), client(&server));
        let guard = holder.lock("x").no_renewal().acquire().await;
        let proof = guard.expect("it is free").leave();
        let parts = |mode| LockSet::one(path("x"), mode);
        let wait = Duration::ZERO;
        let less = other.convert(proof.clone(), parts(Mode::Shared), wait);
        assert_eq!(less.await.expect("less is had at once"), None);
        let more = other.convert(proof.clone(), parts(Mode::Exclusive), wait);
        let (grant, next) = more
            .await
            .expect("no reader is left")
            .expect("it is another");
        assert!(grant.fence > proof.fence);
        let old = other.renew(proof, None).await.expect_err("it has ended");
        assert!(old.is(codes::NOT_HELD), "{old}");
        assert!(!other.release(next).await.expect("it is held"));
    });
}

#[test]
fn a_pool_grows_and_a_waiter_for_too_many_permits_is_refused() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let taken = client.lock("pool").permits(2, 2).acquire().await;
        let _taken = taken.expect("there are two");
        let waits = client.lock("pool").permits(2, 2);
        let waits = spawn(waits.wait(Duration::from_secs(60)).acquire());
        wait_for_lock(&client, "pool", |view| view.waiters.len() == 1).await;
        let seen = client.inspect(path("pool")).await.expect("it answers");
        let ticket = seen.value.waiters[0].ticket;
        client.cancel(ticket).await.expect("it waits");
        let ended = waits.await.expect("it ends").expect_err("it was cancelled");
        assert!(ended.is(codes::CANCELLED), "{ended}");
        client.resize(path("pool"), 3).await.expect("it is in use");
        let third = client.lock_key(path("pool")).mode(capacity(3, 1));
        let third = third.acquire().await.expect("there is one more");
        let Part { mode, .. } = third.grant().parts.first();
        assert_eq!(*mode, capacity(3, 1));
    });
}

#[test]
fn a_timeout_ends_a_wait_and_tells_a_held_lock_from_an_outage() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let _guard = client.lock("x").acquire().await.expect("it is free");
        let claim = client
            .lock("x")
            .wait(Duration::MAX)
            .timeout(Duration::from_secs(2));
        let held = claim.clone().acquire().await.expect_err("it is held");
        assert!(held.is(codes::WAIT_TIMEOUT), "{held}");
        server.stop();
        let outage = clock::timeout(TIMEOUT, claim.acquire()).await;
        let outage = outage.expect("it ends before the patience");
        assert!(outage.expect_err("no server runs").is_no_service());
    });
}

#[test]
fn a_lock_is_held_in_jeopardy_but_not_after_its_time_even_if_the_client_has_not_run() {
    test(async {
        let server = Server::start().await;
        let claim = client(&server).lock("x").ttl(Duration::from_secs(6));
        let mut guard = claim.acquire().await.expect("it is free");
        server.stop();
        let mut until = guard.until().expect("it is a lease");
        while let GrantEvent::Until(later) = guard.changed().await {
            until = later.expect("it is a lease");
        }
        assert!(guard.is_held() || crate::now() >= until);
        std::thread::sleep(until.since(crate::now()) + Duration::from_millis(10));
        assert!(!guard.is_held());
    });
}

#[test]
fn a_guard_is_renewed_by_hand_until_it_is_lost() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let mut guard = client
            .lock("x")
            .no_renewal()
            .acquire()
            .await
            .expect("it is free");
        let first = guard.until();
        guard
            .renew(Some(Duration::from_secs(600)))
            .await
            .expect("it is held");
        guard.renew(None).await.expect("it is held");
        assert!(guard.until() > first.map(|it| it.plus(Duration::from_secs(500))));
        drop(guard.renew(Some(Duration::from_millis(500))).await); // it may end before its answer
        guard.lost().await;
        let refused = guard.renew(None).await;
        assert!(matches!(refused, Err(Error::Failed(Failed::NotMine(_)))));
    });
}
