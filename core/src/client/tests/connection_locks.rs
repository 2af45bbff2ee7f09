//! Locks that depend on a connection are relied on as long as its server answers (rule 17).

use super::*;

const GRACE_MS: u64 = 2_000;

/// A client that holds a lock which depends on its connection.
fn holder() -> World {
    let mut world = World::from_settings(Settings {
        endpoints: vec!["0".into(), "1".into()],
        discovery: Discovery::Full,
        cluster: None,
        session: Some(SessionSettings {
            ttl_ms: 10_000,
            identifier: Bytes::new(),
            threads: true,
            grace_ms: Some(GRACE_MS),
        }),
        patience: Duration::from_secs(30),
        key: None,
        api_key: Default::default(),
        on_behalf_of: Default::default(),
        zone: String::new(),
        trace: TraceId::default(),
    });
    world.answer(&opened());
    // This connection may not be the one that opened the session.
    world.answer(&kept_alive());
    world.call(acquire(Lifetime::Session, 0));
    world.answer(&granted_in_session(Lifetime::Session));
    world.take_outputs();
    world
}

#[test]
fn a_holder_keeps_its_lock_while_the_server_answers() {
    let mut world = holder();
    for _ in 0..15 {
        world.advance(200);
        let left = world.validity_ms().unwrap();
        assert!((GRACE_MS - 510..GRACE_MS).contains(&left), "{left}");
    }
    let jeopardy = Output::Grant {
        fence: FENCE,
        news: GrantEvent::Jeopardy,
    };
    assert!(!world.take_outputs().contains(&jeopardy));
    world.is_deaf = true;
    world.advance(GRACE_MS * 2 / 3);
    assert!(world.take_outputs().contains(&jeopardy));
}

#[test]
fn an_unanswered_holder_loses_its_lock_before_others_get_it() {
    let mut world = holder();
    world.is_deaf = true;
    world.advance(GRACE_MS - 3);
    assert!(world.validity_ms().is_some());
    world.advance(1);
    assert_eq!(world.validity_ms(), None);
    assert!(world.take_outputs().contains(&lost(Loss::Time)));
}

/// Another server answers, but does not support the session yet.
#[test]
fn a_connection_counts_once_it_has_kept_the_session_alive() {
    let mut world = holder();
    world.fail_over();
    let resumed = world.answer(&Reply::Resumed);
    assert!(matches!(resumed.body, ClientRequest::Resume { .. }));
    world.advance(1_000);
    assert!(world.validity_ms().unwrap() < 1_000);
    world.answer(&kept_alive());
    assert!(world.validity_ms().is_some());
    let mut other = holder();
    other.fail_over();
    other.answer(&Reply::Resumed);
    other.advance(GRACE_MS);
    assert_eq!(other.validity_ms(), None);
}
