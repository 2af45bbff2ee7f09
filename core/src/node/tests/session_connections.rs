//! Sessions that depend on a connection, and the connections that servers know.

use super::*;
use crate::base::ids::SessionId;
use crate::base::limits::GRACE_MS_MIN;
use crate::node::pending_commands::restart_cleanup::OPEN_MAX;

const TTL_MS: u64 = 60_000;

/// Three servers, and a session that connection 1 of the second server opened.
fn connected() -> (World, SessionId) {
    let mut world = World::new(3);
    world.run(MS * 100);
    let tag = world.submit(2, RetryIdentity::None, open());
    world.run(MS * 100);
    let Answer::SessionOpened { session, .. } = *world.answer(tag) else {
        panic!("it opens")
    };
    (world, session)
}

fn open() -> ClientRequest {
    ClientRequest::OpenSession {
        ttl_ms: TTL_MS,
        identifier: Bytes::new(),
        threads: true,
        grace_ms: Some(GRACE_MS_MIN),
    }
}

/// The connection broke before the log had the session, so no later event reports it.
#[test]
fn a_session_whose_client_hung_up_before_it_opened_ends_soon() {
    let mut world = World::new(3);
    world.run(MS * 100);
    let (tag, input) = world.request(RetryIdentity::None, open());
    world.step(2, input);
    world.step(2, caller_gone(tag));
    world.step(2, Input::Closed { conn: tag.conn });
    world.run(MS * 100);
    assert_eq!(world.nodes[&1].machine.sessions_len(), 1);
    world.run(MS * 2_500);
    assert_eq!(world.nodes[&1].machine.sessions_len(), 0);
}

/// Keeps the session alive by a connection to a server. Returns the input for the end of the
/// request.
fn keep_alive(world: &mut World, node: u64, conn: u64, session: SessionId) -> Input {
    let (tag, mut input) = world.request(RetryIdentity::None, ClientRequest::KeepAlive { session });
    if let Input::Request { tag, .. } = &mut input {
        tag.conn = conn;
    }
    let gone = Input::Gone {
        tag: Tag { conn, ..tag },
        returns: false,
    };
    world.step(node, input);
    gone
}

fn is_alive_later(world: &mut World, session: SessionId) -> bool {
    world.run(MS * 2_500);
    let machine = &world.nodes[&1].machine;
    machine.has_session(ZoneId::default(), session)
}

#[test]
fn a_session_ends_with_the_last_of_its_connections() {
    let (mut world, session) = connected();
    // One more connection to the same server, and one to another server.
    keep_alive(&mut world, 2, 2, session);
    keep_alive(&mut world, 3, 7, session);
    world.run(MS * 100);
    world.step(2, Input::Closed { conn: 1 });
    assert!(is_alive_later(&mut world, session));
    world.step(2, Input::Closed { conn: 2 });
    assert!(is_alive_later(&mut world, session));
    world.step(3, Input::Closed { conn: 7 });
    assert!(!is_alive_later(&mut world, session));
}

/// The keep-alive is on its way to the leader when its connection breaks.
#[test]
fn a_connection_that_is_gone_keeps_nothing_alive() {
    let (mut world, session) = connected();
    let gone = keep_alive(&mut world, 3, 7, session);
    world.step(3, gone);
    world.step(3, Input::Closed { conn: 7 });
    world.run(MS * 100);
    world.step(2, Input::Closed { conn: 1 });
    assert!(!is_alive_later(&mut world, session));
}

/// The client came back to the same server. The message that it was gone is decided after its first
/// keep-alive.
#[test]
fn a_reconnected_client_counts_as_connected_before_the_log_says_so() {
    let (mut world, session) = connected();
    keep_alive(&mut world, 2, 2, session);
    world.step(2, Input::Closed { conn: 1 });
    assert!(is_alive_later(&mut world, session));
    // The caller of the first keep-alive disconnects. The other connection is open by then.
    let gone = keep_alive(&mut world, 2, 3, session);
    world.step(2, gone);
    keep_alive(&mut world, 2, 4, session);
    world.step(2, Input::Closed { conn: 2 });
    world.step(2, Input::Closed { conn: 3 });
    assert!(is_alive_later(&mut world, session));
}

/// All clients of the HTTP API share one connection, which never closes.
#[test]
fn what_lives_by_no_connection_is_forgotten_while_it_stands() {
    let (mut world, session) = connected();
    world.submit(
        3,
        RetryIdentity::None,
        ClientRequest::CloseSession { session },
    );
    let strange = SessionId::new(7);
    for gone in [session, strange] {
        keep_alive(&mut world, 2, 1, gone);
    }
    world.run(MS * 100);
    assert!(world.nodes[&2].attached.is_empty());
}

/// For a session that has ended, the server proposes nothing and stores nothing.
#[test]
fn a_server_keeps_nothing_for_a_closed_session() {
    let (mut world, session) = connected();
    world.submit(
        2,
        RetryIdentity::None,
        ClientRequest::CloseSession { session },
    );
    world.run(MS * 100);
    let applied = world.nodes[&2].view().applied;
    world.step(2, Input::Closed { conn: 1 });
    world.run(MS * 100);
    assert_eq!(world.nodes[&2].view().applied, applied);
    assert!(world.nodes[&2].attached.is_empty());
}

/// Connection 1 of the second server has many of these requests, and ends. Returns the most commands that
/// the server has for the log at once.
fn peak_pending_reports(world: &mut World, request: &ClientRequest) -> usize {
    let (tags, inputs): (Vec<Tag>, Vec<Input>) = (0..3 * OPEN_MAX)
        .map(|_| world.request(RetryIdentity::None, request.clone()))
        .unzip();
    world.gathered.extend(inputs);
    world.step(2, Input::Flush);
    world.run(MS * 20);
    world.gathered.extend(tags.into_iter().map(caller_gone));
    world.step(2, Input::Closed { conn: 1 });
    (0..4).for_each(|_| world.step(2, Input::Tick));
    world.nodes[&2].pending.command_count()
}

#[test]
fn the_sessions_of_a_connection_are_reported_some_at_a_time() {
    let (mut world, _) = connected();
    assert_eq!(peak_pending_reports(&mut world, &open()), OPEN_MAX);
    world.run(MS * 2_500);
    assert_eq!(world.nodes[&1].machine.sessions_len(), 0);
    assert!(world.nodes[&2].attached.is_empty());
}

#[test]
fn the_waits_of_a_connection_are_reported_some_at_a_time() {
    let mut world = World::new(3);
    world.run(MS * 100);
    world.submit(1, RetryIdentity::None, acquire("a", 0));
    assert_eq!(
        peak_pending_reports(&mut world, &acquire("a", TTL_MS)),
        OPEN_MAX
    );
    world.run(MS * 20);
    assert_eq!(world.nodes[&1].machine.tickets_len(), 0);
}

#[test]
fn the_commands_of_other_callers_hold_back_no_report() {
    let mut world = World::new(3);
    world.run(MS * 100);
    world.submit(1, RetryIdentity::None, acquire("a", 0));
    let waits = world.submit(2, RetryIdentity::None, acquire("a", TTL_MS));
    world.run(MS * 20);
    for _ in 0..OPEN_MAX {
        let (_, input) = world.request(RetryIdentity::None, acquire("b", 0));
        world.gathered.push_back(input);
    }
    world.step(2, caller_gone(waits));
    assert_eq!(world.nodes[&2].pending.command_count(), OPEN_MAX + 1);
}
