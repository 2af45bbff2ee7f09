//! A restarted program resumes its session.

use super::{client, in_session, path, session_of, test};
use crate::tests::server::Server;
use crate::{Client, Error, Failed, Loss, Options, SessionText, Token};
use std::time::Duration;
use tenure_rt::spawn;

const LONG: Duration = Duration::from_secs(3_600);

async fn resumed(server: &Server, session: SessionText) -> Result<crate::Resumed, Error> {
    let options = Options::new([server.address()]).session(session_of(3_600_000));
    Client::resume(options, session).await
}

#[test]
fn a_resumed_worker_has_its_item_and_can_complete_it() {
    test(async {
        let server = Server::start().await;
        let first = in_session(&server, 3_600_000);
        first
            .push("mails", "hello")
            .send()
            .await
            .expect("it is pushed");
        let _lock = first.lock("x").acquire().await.expect("it is free");
        let _item = first.take("mails").acquire().await.expect("it is ready");
        let session = first.leave().await.expect("it has one");
        let mut resumed = resumed(&server, session).await.expect("it lives");
        let item = resumed
            .guards
            .remove(1)
            .into_item()
            .expect("it holds the item");
        assert_eq!(item.item().data, "hello");
        item.done().await.expect("it is the worker");
        assert!(resumed.guards.remove(0).into_item().is_err());
    });
}

#[test]
fn a_resumed_session_has_its_locks_and_its_queue_position() {
    test(async {
        let server = Server::start().await;
        let (first, other) = (in_session(&server, 3_600_000), client(&server));
        let mut held = first.lock("x").acquire().await.expect("it is free");
        let entered = first.lock("y").reentrant();
        let twice = [entered.clone().acquire().await, entered.acquire().await];
        let theirs = other.lock("z").acquire().await.expect("it is free");
        let waits = first.lock("z").wait(LONG);
        let waits = spawn(async move { waits.acquire().await });
        let watch = other.watch(crate::Scope::Lock(path("z")), None).await;
        if other
            .inspect(path("z"))
            .await
            .expect("it answers")
            .value
            .waiting
            == 0
        {
            watch.expect("it answers").next().await.expect("it answers");
        }
        let session = first.leave().await.expect("it has one");
        let known = twice[0].as_ref().expect("free").news();
        assert_eq!(
            known,
            crate::GrantEvent::Lost(Loss::Time),
            "it is another's to say"
        );
        assert_eq!(held.lost().await, Loss::Time);
        assert!(waits.await.expect("it ends").is_err());
        let fences = [held.fence(), twice[0].as_ref().expect("free").fence()];
        drop((held, twice));

        let back = resumed(&server, session).await.expect("it lives");
        let found: Vec<_> = back.guards.iter().map(crate::Guard::fence).collect();
        assert_eq!(found, [fences[0], fences[1], fences[1]]);
        let standing = &back.waiting[0];
        assert_eq!(standing.parts.first().key, path("z"));
        assert_eq!((standing.position, back.waiting.len()), (1, 1));
        // It numbers its claims by itself, and releases the locks of the earlier client.
        let more = back.client.lock("more").acquire().await;
        assert_eq!(
            more.expect("it is free").grant().session,
            Some(session.session)
        );
        for guard in back.guards {
            assert!(!guard.release().await.expect("it is held"));
        }
        for name in ["x", "y"] {
            let next = other.lock(name).acquire().await;
            drop(next.expect("it is free"));
        }
        theirs.release().await.expect("it is held");
    });
}

#[test]
fn a_client_cannot_resume_an_ended_or_foreign_session() {
    test(async {
        let server = Server::start().await;
        let first = in_session(&server, 3_600_000);
        let session = first.session().await.expect("it has one");
        let guard = first.lock("x").acquire().await.expect("it is free");
        let secret = Token([7; 32]);
        let strange = resumed(&server, SessionText { secret, ..session }).await;
        let is_lost = |error| matches!(error, Some(Error::Failed(Failed::SessionLost)));
        assert!(is_lost(strange.err()));
        assert!(!guard.release().await.expect("it is held all the same"));
        first.close_session().await.expect("it is open");
        assert!(is_lost(resumed(&server, session).await.err()));
    });
}
