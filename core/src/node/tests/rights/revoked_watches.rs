//! Each kind of watch learns at once that its API key or its right has ended.

use super::recheck::{LOCK, replace_api_keys, rule};
use super::*;
use crate::config::Unauthenticated;

/// A cluster in which the user `brief` has an API key for two seconds, and the lock is held.
fn with_expiring_user() -> World {
    let mut world = world();
    let change = Change::ApiKey {
        user: "brief".into(),
        hash: KeyHash::of("brief"),
        ttl_ms: 2_000,
        is_only: false,
        right: Some(rule("brief").right),
    };
    configure(&mut world, change);
    granted(&mut world, "", acquire(LOCK, 0));
    world
}

/// The user watches one lock, many locks, and the position of a claim.
fn watch_all(world: &mut World) -> [Tag; 3] {
    let Reply::Decided {
        answer: Answer::Queued { ticket, position },
        ..
    } = request_as(world, "", acquire(LOCK, 60_000))
    else {
        panic!("the lock is held");
    };
    let (prefix, selector) = (Bytes::new(), None);
    let many = EventQuery {
        of: Scope::Locks { prefix, selector },
        ..event_query(LOCK)
    };
    let all = [
        WatchTarget::Locks(event_query(LOCK)),
        WatchTarget::Locks(many),
        WatchTarget::Position { ticket, position },
    ];
    world.principal = key_of("brief");
    let wait_ms = 10_000;
    let tags = all.map(|target| {
        world.submit(
            1,
            RetryIdentity::None,
            ClientRequest::Watch(Watch {
                what: target,
                wait_ms,
            }),
        )
    });
    world.run(MS * 20);
    world.principal = Principal::Local;
    assert_eq!(tags.map(|tag| world.reply(tag)), [None; 3]);
    tags
}

fn has_expired(reply: Option<&Reply>) -> bool {
    let Some(Reply::Failed(Failure::Unauthenticated(reason))) = reply else {
        return false;
    };
    matches!(reason, Unauthenticated::Expired { .. })
}

#[test]
fn a_watcher_is_refused_as_soon_as_it_may_see_nothing() {
    for change in [
        replace_api_keys("brief"),
        Change::RemoveUser("brief".into()),
        Change::Disallow(rule("brief")),
    ] {
        let mut world = with_expiring_user();
        let tags = watch_all(&mut world);
        configure(&mut world, change.clone());
        let unknown = Reply::Failed(Failure::Unauthenticated(Unauthenticated::UnknownKey));
        for reply in tags.map(|tag| world.reply(tag).expect("it is told")) {
            let is_refused = match change {
                Change::Disallow(_) => is_forbidden(reply),
                _ => *reply == unknown,
            };
            assert!(is_refused, "{change:?}: {reply:?}");
        }
    }
}

#[test]
fn a_watcher_is_refused_when_its_key_expires() {
    let mut world = with_expiring_user();
    let tags = watch_all(&mut world);
    world.run(MS * 2_500);
    for reply in tags.map(|tag| world.reply(tag)) {
        assert!(has_expired(reply), "{reply:?}");
    }
}
