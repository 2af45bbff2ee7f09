//! A task that waits for news of its lock learns at once of a change.

use super::operators::cause;
use super::{client, in_session, test};
use crate::tests::server::Server;
use crate::{Force, GrantEvent, Guard, Key, LockRequest, Loss, Mode, Value};
use std::time::Duration;
use tenure_rt::{clock, spawn};

/// No renewal happens while a test runs.
const LONG: Duration = Duration::from_secs(3_600);

fn force(guard: &Guard, after_ms: Option<u64>) -> Force {
    Force {
        key: guard.grant().key().clone(),
        fence: guard.fence(),
        after_ms,
        cause: cause(),
    }
}

#[test]
fn a_holder_learns_of_a_loss_before_its_next_renewal() {
    test(async {
        let server = Server::start().await;
        let (holder, operator) = (client(&server), client(&server));
        let session = in_session(&server, 3_600_000);
        let cases: [(LockRequest, Loss); 4] = [
            (holder.lock("x").ttl(LONG), Loss::Refused),
            (holder.lock("x").ttl(LONG).no_renewal(), Loss::Refused),
            (holder.lock("x").forever(), Loss::Refused),
            (session.lock("x"), Loss::Taken),
        ];
        for (request, loss) in cases {
            let mut guard = request.acquire().await.expect("it is free");
            let force = force(&guard, None);
            let lost = spawn(async move { guard.lost().await });
            operator.force_unlock(force).await.expect("it is this one");
            assert_eq!(lost.await.expect("it ends"), loss);
        }
    });
}

#[test]
fn a_holder_learns_of_a_revocation_before_its_next_renewal() {
    test(async {
        let server = Server::start().await;
        let (holder, operator) = (client(&server), client(&server));
        let request = holder.lock("x").ttl(LONG);
        let mut guard = request.acquire().await.expect("it is free");
        let revoke = force(&guard, Some(0));
        operator.force_unlock(revoke).await.expect("it is this one");
        while !matches!(guard.changed().await, GrantEvent::Revoked { .. }) {}
    });
}

/// Neither another mode of the same lock is a loss, nor an event under another fence.
#[test]
fn a_holder_that_converts_its_lock_has_not_lost_it() {
    test(async {
        let server = Server::start().await;
        let (holder, operator) = (client(&server), client(&server));
        let request = holder.lock("x").ttl(LONG).shared();
        let mut guard = request.acquire().await.expect("it is free");
        let waited = clock::timeout(Duration::ZERO, guard.lost()).await;
        assert_eq!(waited, None);
        let (mode, at_once) = (Mode::Exclusive, Duration::ZERO);
        guard
            .convert(mode, at_once)
            .await
            .expect("there is no other holder");
        let force = force(&guard, None);
        let lost = spawn(async move { guard.lost().await });
        operator.force_unlock(force).await.expect("it is this one");
        assert_eq!(lost.await.expect("it ends"), Loss::Refused);
    });
}

#[test]
fn a_holder_is_notified_of_a_waiter() {
    test(async {
        let server = Server::start().await;
        let (alice, bob) = (client(&server), client(&server));
        let pairs = [("env", Value::U8(1)), ("shard", Value::U8(2))];
        let key = |pairs: &[(&str, Value)]| Key::from_pairs(pairs).expect("a good key");
        let request = alice.lock_key(key(&pairs)).overlapping();
        let guard = request.acquire().await.expect("it is free");
        assert_eq!(guard.grant().parts.iter().count(), 2);
        let contended = spawn(guard.contended());
        // Waits for the second lock of the claim.
        let waits = bob.lock_key(key(&pairs[1..])).overlapping().wait(LONG);
        let waits = spawn(async move { waits.acquire().await });
        let notified = contended.await.expect("it ends");
        notified.expect("the server answers");
        // A later request returns at once.
        guard.contended().await.expect("the server answers");
        guard.release().await.expect("it is held");
        let next = waits.await.expect("it ends").expect("it is its turn");
        let contended = spawn(next.contended());
        next.release().await.expect("it is held");
        let notified = contended.await.expect("it ends with the grant");
        notified.expect("the server answers");
    });
}
