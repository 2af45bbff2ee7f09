//! Commands by which operators take locks, and what the holders learn of them.

use super::{client, in_session, path, test};
use crate::tests::server::Server;
use crate::{Cause, Fence, Force, GrantEvent, Kill, Loss, SessionId, codes};
use std::time::Duration;
use tenure_rt::clock;

pub(super) fn cause() -> Cause {
    Cause {
        by: "olga".to_owned(),
        reason: "host-7 burnt down".to_owned(),
    }
}

#[test]
fn a_holder_is_told_that_its_lock_was_taken() {
    test(async {
        let server = Server::start().await;
        let (holder, operator) = (in_session(&server, 1_000), client(&server));
        let guard = holder.lock("backup/db").holder("cron").acquire().await;
        let mut guard = guard.expect("it is free");
        let force = |fence| Force {
            key: path("backup/db"),
            fence,
            after_ms: None,
            cause: cause(),
        };
        let later = Fence::new(guard.fence().get() + 1);
        let refused = operator.force_unlock(force(later)).await;
        let refused = refused.expect_err("it is another one");
        assert!(refused.is(codes::FENCE_CHANGED), "{refused}");
        let no = refused.rejection().expect("by the service");
        assert_eq!(no.by[0].fence, guard.fence());

        let forced = operator.force_unlock(force(guard.fence())).await;
        let forced = forced.expect("it is this one");
        assert_eq!(&forced.holder[..], b"cron");
        assert!(forced.remaining <= Some(Duration::from_secs(1)));
        assert_eq!(guard.lost().await, Loss::Taken);
        // The same session can take it again.
        let again = holder.lock("backup/db").acquire().await;
        again
            .expect("it is free")
            .release()
            .await
            .expect("it is held");
    });
}

/// Revokes a session's lock and a lease. A holder that releases early lets the next client in.
#[test]
fn the_holder_of_a_revoked_lock_is_told_its_deadline() {
    test(async {
        let server = Server::start().await;
        let operator = client(&server);
        let (session, lease) = (in_session(&server, 1_000), client(&server));
        let ttl = Duration::from_secs(1);
        for request in [session.lock("backup/db"), lease.lock("backup/db").ttl(ttl)] {
            let mut guard = request.acquire().await.expect("it is free");
            let revoke = Force {
                key: path("backup/db"),
                fence: guard.fence(),
                after_ms: Some(20_000),
                cause: cause(),
            };
            let revoked = operator.force_unlock(revoke).await;
            let revoked = revoked.expect("it is this one");
            assert!(!revoked.hard && revoked.remaining > Some(Duration::from_secs(1)));
            let last = loop {
                if let GrantEvent::Revoked { until, last } = guard.changed().await {
                    assert!(until <= last);
                    break last;
                }
            };
            assert!(last > clock::now().plus(Duration::from_secs(10)));
            assert!(!guard.release().await.expect("it is held to the end"));
            let next = operator.lock("backup/db").acquire().await;
            next.expect("it is free")
                .release()
                .await
                .expect("it is held");
        }
    });
}

#[test]
fn a_client_is_told_which_operator_ended_its_session_and_opens_another() {
    test(async {
        let server = Server::start().await;
        let (holder, operator) = (in_session(&server, 1_000), in_session(&server, 1_000));
        let guard = holder.lock("backup/db").holder("cron").acquire().await;
        let mut guard = guard.expect("it is free");
        let own = operator.lock("report").acquire().await;
        let own = own.expect("it is free");
        let kill = |session| Kill {
            session,
            cause: cause(),
        };
        let refused = operator.kill_session(kill(SessionId::new(7))).await;
        let refused = refused.expect_err("it is free");
        assert!(refused.is(codes::NO_SUCH_SESSION), "{refused}");

        let session = guard.grant().session.expect("it lives with one");
        let killed = operator.kill_session(kill(session)).await;
        let killed = killed.expect("it lives");
        assert_eq!(killed.session, session);
        assert!(killed.remaining <= Duration::from_secs(1));
        assert_eq!(guard.lost().await, Loss::Killed);
        own.release().await.expect("its own session lives on");
        let again = holder.lock("backup/db").acquire().await;
        let again = again.expect("it is free, and there is another session");
        assert_ne!(again.grant().session, Some(session));
    });
}

/// A refused claim learns which client lost the lock, and when it is free.
#[test]
fn a_lost_lock_stays_out_of_reach_for_its_delay() {
    test(async {
        let server = Server::start().await;
        let (holder, operator) = (client(&server), client(&server));
        let delay = Duration::from_secs(20);
        let request = holder.lock("x").lock_delay(delay).holder("cron");
        let guard = request.acquire().await.expect("it is free");
        let force = Force {
            key: path("x"),
            fence: guard.fence(),
            after_ms: None,
            cause: cause(),
        };
        operator.force_unlock(force).await.expect("it is this one");
        let refused = operator.lock("x").acquire().await;
        let refused = refused.expect_err("it is not free yet");
        let by = &refused.rejection().expect("it was answered").by[0];
        assert_eq!((&by.holder[..], by.fence), (&b"cron"[..], guard.fence()));
        let left = by.delay_ms.map(Duration::from_millis);
        assert!(left.is_some_and(|left| left <= delay));
        let seen = operator.inspect(path("x")).await.expect("it is there");
        assert_eq!((seen.value.holders.len(), seen.value.delays.len()), (0, 1));
    });
}
