//! Sessions that depend on connections.

use super::*;

const TTL_MS: u64 = 60_000;

/// A session that depends on its connection to server 1, and holds a lock.
fn connected() -> (World, SessionId) {
    let mut world = World::new();
    let open = Operation::OpenSession {
        ttl_ms: TTL_MS,
        identifier: Bytes::new(),
        threads: true,
        grace_ms: Some(2_000),
    };
    let Answer::SessionOpened { session, .. } = world.execute(RetryIdentity::None, open) else {
        panic!("it opens")
    };
    let held = acquire("a", Exclusive, Lifetime::Session, 0);
    world.granted(numbered(session, 1, 0), held);
    (world, session)
}

/// Applies an operation that a server sends by itself. Returns the session's remaining time in
/// milliseconds.
fn apply_server_report(world: &mut World, node: u64, operation: Operation) -> u64 {
    world.node = node;
    match world.execute(RetryIdentity::None, operation) {
        Answer::KeptAlive { ttl_ms, .. } => ttl_ms,
        other => panic!("{other:?}"),
    }
}

fn is_held(world: &World) -> bool {
    !world.inspect("a").holders.is_empty()
}

#[test]
fn a_session_ends_soon_after_its_last_connection() {
    let (mut world, session) = connected();
    world.advance(1_000);
    assert_eq!(
        apply_server_report(&mut world, 1, Operation::Detach { session }),
        2_000
    );
    world.advance(1_999);
    assert!(is_held(&world));
    let ended = world.advance(1);
    assert!(ended.contains(&Event::SessionExpired { session }));
    assert!(!is_held(&world));
}

#[test]
fn it_is_enough_to_be_connected_to_one_server() {
    let (mut world, session) = connected();
    world.advance(1_000);
    apply_server_report(&mut world, 2, Operation::KeepAlive { session });
    apply_server_report(&mut world, 1, Operation::Detach { session });
    world.advance(30_000);
    assert!(is_held(&world));
    // Server 3 never had a connection of the session.
    apply_server_report(&mut world, 3, Operation::Detach { session });
    apply_server_report(&mut world, 2, Operation::Detach { session });
    world.advance(2_000);
    assert!(!is_held(&world));
}

/// The client reconnected to the same server before the log got the report of the lost connection.
#[test]
fn what_a_server_said_before_ends_nothing_later() {
    let (mut world, session) = connected();
    world.seq += 10;
    apply_server_report(&mut world, 1, Operation::KeepAlive { session });
    let now = core::mem::replace(&mut world.seq, 7);
    apply_server_report(&mut world, 1, Operation::Detach { session });
    world.seq = now;
    world.advance(30_000);
    assert!(is_held(&world));
    // A late keep-alive does not count either if the connection was lost after it.
    world.seq += 10;
    apply_server_report(&mut world, 1, Operation::Detach { session });
    world.seq -= 5;
    apply_server_report(&mut world, 1, Operation::KeepAlive { session });
    world.seq += 5;
    world.advance(2_000);
    assert!(!is_held(&world));
}

/// The connection was lost before its keep-alive was in the log, and the report of that overtook
/// the keep-alive.
#[test]
fn a_keep_alive_from_before_the_end_of_its_connection_does_not_count() {
    let (mut world, session) = connected();
    world.seq += 10;
    apply_server_report(&mut world, 2, Operation::Detach { session });
    let now = core::mem::replace(&mut world.seq, 7);
    apply_server_report(&mut world, 2, Operation::KeepAlive { session });
    world.seq = now;
    apply_server_report(&mut world, 1, Operation::Detach { session });
    world.advance(2_000);
    assert!(!is_held(&world));
}

/// A server that dies reports nothing. Then the ttl counts, as for any session.
#[test]
fn without_a_report_a_session_lives_for_its_ttl() {
    let (mut world, _) = connected();
    world.advance(TTL_MS - 1);
    assert!(is_held(&world));
    world.advance(1);
    assert!(!is_held(&world));
}

#[test]
fn only_servers_report_connections() {
    let (mut world, session) = connected();
    let answer = world.execute(key(1), Operation::Detach { session });
    assert!(matches!(answer, Answer::Refused(Refusal::Invalid { .. })));
    let other = world.session(TTL_MS, "");
    let left = apply_server_report(&mut world, 1, Operation::Detach { session: other });
    assert_eq!(left, TTL_MS, "the session does not depend on connections");
}
