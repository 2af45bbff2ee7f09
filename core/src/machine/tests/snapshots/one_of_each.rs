//! A machine with records of every kind, for tests of snapshots.

use super::*;
use crate::base::time::TimeOfDay;
use crate::protocol::command::Write;
use crate::protocol::key::Value;

/// A machine with a record of every kind, in every state that a record can have between entries.
pub(super) fn one_of_each() -> Machine {
    one_of_each_at(Level::LATEST)
}

/// Leaves claims without a connected client: one whose client left, one whose client comes back by
/// itself, and one for any of two locks whose server did not answer an offer.
fn add_absent_waiters(world: &mut World) {
    let held = world.granted(RetryIdentity::None, acquire("any/1", Exclusive, LEASE, 0));
    world.granted(key(93), acquire("any/2", Exclusive, Lifetime::Static, 0));
    let both = claim(&[("any/1", Exclusive), ("any/2", Shared)], 60_000);
    let Operation::Acquire(both) = both else {
        panic!("a claim")
    };
    let any = Some(0);
    world.queued(key(94), Operation::Acquire(Acquire { any, ..both }));
    world.execute_with_events(RetryIdentity::None, release("any/1", held.fence));
    world.advance(limits::ANSWER_MS);
    world.granted(key(90), acquire("left", Exclusive, Lifetime::Static, 0));
    for (id, returns) in [(91, false), (92, true)] {
        let wait = acquire("left", Exclusive, LEASE, 60_000);
        let (ticket, _) = world.queued(key(id), wait);
        let last = world.seq;
        let left = Operation::CallerLeft {
            ticket,
            last,
            returns,
        };
        world.execute_with_events(RetryIdentity::None, left);
    }
}

/// Logs the time of day twice. The second clock is behind the first.
fn add_clock_steps(world: &mut World) {
    for millis in [1_800_000_000_000, 1_799_999_999_000] {
        world.ms += 1;
        let notice = log_codec::encode_time_notice(TimeOfDay::from_millis(millis));
        world.apply_entry(EntryKind::Batch, &[notice]);
    }
}

/// Does the same as [`one_of_each`] for a cluster at this level.
pub(in crate::machine::tests) fn one_of_each_at(level: Level) -> Machine {
    let limits = Limits {
        expiry_batch: 1,
        snapshot_chunk_bytes: CHUNK_BYTES,
        ..Limits::default()
    };
    let mut world = World::at_level(level, limits);
    if level >= Level::IN_TIME {
        add_absent_waiters(&mut world);
    }
    if level >= Level::SENDER_TIME {
        add_clock_steps(&mut world);
    }
    let session = world.session(60_000, "host-7");
    let mut seq = 0;
    let mut mine = || {
        seq += 1;
        numbered(session, seq, 0)
    };
    // Grants of every kind, with requests that are remembered by key and by number.
    let released = world.granted(key(1), lease("released"));
    world.execute(mine(), release("released", released.fence));
    world.granted(key(2), acquire("static", Exclusive, Lifetime::Static, 0));
    world.granted(mine(), acquire("session", Exclusive, Lifetime::Session, 0));
    world.granted(RetryIdentity::None, acquire("shared", Shared, LEASE, 0));
    world.granted(mine(), acquire("shared", Shared, Lifetime::Session, 0));
    // Queues with claims of a session, with a key, and with neither. A cancelled claim, and a
    // refusal that names holders.
    world.queued(mine(), acquire("static", Shared, Lifetime::Session, 60_000));
    world.queued(key(3), acquire("static", Exclusive, LEASE, 60_000));
    let (cancelled, _) = world.queued(key(4), acquire("static", Exclusive, LEASE, 60_000));
    world.execute_with_events(key(5), Operation::Cancel { ticket: cancelled });
    world.queued(
        RetryIdentity::None,
        acquire("static", Shared, Lifetime::Static, 60_000),
    );
    world.execute(key(6), acquire("shared", Exclusive, LEASE, 0));
    world.execute(mine(), lease("session"));
    add_multi_key_claims(&mut world, &mut mine);
    add_shared_locks(&mut world);
    add_reentrant_grants(&mut world, &mut mine);
    add_conversions(&mut world, &mut mine);
    add_forced_grants(&mut world, &mut mine);
    add_ended_sessions(&mut world);
    add_lock_delays(&mut world);
    add_revoked_grants(&mut world, &mut mine);
    add_transfer(&mut world);
    add_metadata(&mut world);
    add_connections_and_gates(&mut world);
    // A lock that is offered to a claim.
    let held = world.granted(RetryIdentity::None, lease("offered"));
    world.queued(
        RetryIdentity::None,
        acquire("offered", Exclusive, LEASE, 60_000),
    );
    world.execute_with_events(RetryIdentity::None, release("offered", held.fence));
    // A grant in another zone, and a new leader that extends all grants.
    world.zone = 3;
    world.granted(
        RetryIdentity::None,
        acquire("a", Exclusive, Lifetime::Lease { ttl_ms: 600_000 }, 0),
    );
    world.zone = 0;
    world.start(Fence::default());
    add_unfinished_work(&mut world);
    world.machine
}

/// An ended session that still has locks, and a queue that can be served.
fn add_unfinished_work(world: &mut World) {
    let dying = world.session(500, "");
    let claims: Vec<_> = (1..4)
        .map(|seq| {
            let name = ["x", "y", "z"][seq as usize - 1];
            (
                numbered(dying, seq, 0),
                acquire(name, Exclusive, Lifetime::Session, 0),
            )
        })
        .collect();
    world.batch(&claims);
    let crowd = world.granted(RetryIdentity::None, lease("crowd")).fence;
    for _ in 0..3 {
        world.queued(RetryIdentity::None, acquire("crowd", Shared, LEASE, 60_000));
    }
    world.advance(1000);
    world.batch(&[(RetryIdentity::None, release("crowd", crowd))]);
}

/// Sessions that were opened and ended by requests with a key.
fn add_ended_sessions(world: &mut World) {
    let open = Operation::OpenSession {
        ttl_ms: 900,
        identifier: Bytes::new(),
        threads: false,
        grace_ms: None,
    };
    let Answer::SessionOpened { session, .. } = world.execute(key(7), open) else {
        panic!("a session opens")
    };
    world.execute(key(8), Operation::CloseSession { session });
    let session = world.session(900, "killed");
    world.execute_with_events(key(24), kill(session));
    world.execute(key(25), Operation::CloseSession { session });
}

/// A lock in its lock delay, a waiting claim for it, a refusal because of it, and a held lock that
/// has a lock delay.
fn add_lock_delays(world: &mut World) {
    let fence = world
        .granted(RetryIdentity::None, with_lock_delay(60_000, lease("lost")))
        .fence;
    world.execute_with_events(key(26), force("lost", fence));
    world.granted(RetryIdentity::None, with_lock_delay(9_000, lease("kept")));
    world.execute(key(27), lease("lost"));
    let waits = acquire("lost", Exclusive, LEASE, 60_000);
    world.queued(key(28), with_lock_delay(700, waits));
}

/// A grant that was entered three times and released once, a refusal because of it, and a
/// re-entrant claim that waits.
fn add_reentrant_grants(world: &mut World, mut mine: impl FnMut() -> RetryIdentity) {
    let again = |name, mode, wait_ms| reentrant(acquire(name, mode, Lifetime::Session, wait_ms));
    let fence = world.granted(mine(), again("entered", Shared, 0)).fence;
    world.granted(mine(), again("entered", Shared, 0));
    world.granted(mine(), again("entered", Shared, 0));
    world.execute(mine(), release("entered", fence));
    world.execute(mine(), again("entered", Exclusive, 0));
    world.execute(mine(), conversion("entered", fence, Exclusive));
    world.queued(mine(), again("static", Shared, 60_000));
}

fn conversion(name: &str, fence: Fence, mode: Mode) -> Operation {
    Operation::Convert(Convert {
        fence,
        parts: parts(&[(name, mode)]),
        wait_ms: 60_000,
    })
}

/// A conversion that waits, one that is offered its locks, and refusals because of them.
fn add_conversions(world: &mut World, mut mine: impl FnMut() -> RetryIdentity) {
    let mut read = |name| {
        let grant = world.granted(RetryIdentity::None, acquire(name, Shared, LEASE, 0));
        grant.fence
    };
    let [one, two] = [read("converted"), read("converted")];
    let [upgrading, goes] = [read("upgraded"), read("upgraded")];
    world.queued(key(13), conversion("converted", one, Exclusive));
    world.execute(key(14), conversion("converted", one, Mode::Null));
    world.execute(key(15), conversion("converted", two, Exclusive));
    world.execute(mine(), conversion("upgraded", upgrading, Shared));
    world.queued(
        RetryIdentity::None,
        conversion("upgraded", upgrading, Exclusive),
    );
    world.execute_with_events(RetryIdentity::None, release("upgraded", goes));
    add_self_deadlock(world);
}

/// Claims for several keys.
fn add_multi_key_claims(world: &mut World, mine: &mut impl FnMut() -> RetryIdentity) {
    world.granted(mine(), claim(&[("b/1", Exclusive), ("b/2", Shared)], 0));
    let waits = claim(&[("static", Shared), ("b/2", Exclusive)], 9000);
    world.queued(mine(), waits);
}

/// Locks that are shared in other ways: one in two modes, and one by permits, whose capacity was
/// changed.
fn add_shared_locks(world: &mut World) {
    let permits = |n, capacity| Mode::Permits { n, capacity };
    for mode in [Mode::ProtectedWrite, Mode::ConcurrentRead] {
        world.granted(RetryIdentity::None, acquire("modes", mode, LEASE, 0));
    }
    world.granted(
        RetryIdentity::None,
        acquire("permits", permits(3, 4), LEASE, 0),
    );
    let resize = Operation::Resize {
        key: path("permits"),
        capacity: 2,
    };
    world.execute(key(9), resize);
    world.queued(key(10), acquire("permits", permits(2, 2), LEASE, 60_000));
    world.execute(key(11), acquire("permits", permits(1, 3), LEASE, 0));
    world.execute(key(12), acquire("modes", permits(1, 3), LEASE, 0));
}

/// Grants that an operator took by force, and an attempt with a wrong fence.
fn add_forced_grants(world: &mut World, mut mine: impl FnMut() -> RetryIdentity) {
    for (number, name) in [(20, "taken/1"), (21, "taken/2")] {
        let held = acquire(name, Exclusive, Lifetime::Session, 0);
        let fence = world.granted(mine(), held).fence;
        world.execute_with_events(key(number), force(name, fence));
    }
    let fence = world.granted(RetryIdentity::None, lease("looked at")).fence;
    world.execute(key(22), force("looked at", fence.next()));
    let forever = acquire("taken/3", Exclusive, Lifetime::Static, 0);
    let fence = world.granted(RetryIdentity::None, forever).fence;
    world.execute_with_events(key(23), force("taken/3", fence));
}

/// Revoked grants: a lease, and one of a session, whose conversion to more is refused.
fn add_revoked_grants(world: &mut World, mut mine: impl FnMut() -> RetryIdentity) {
    let fence = world.granted(RetryIdentity::None, lease("back/1")).fence;
    world.execute_with_events(key(40), revoke("back/1", fence, 60_000));
    let held = reentrant(acquire("back/2", Shared, Lifetime::Session, 0));
    let fence = world.granted(mine(), held).fence;
    world.execute_with_events(RetryIdentity::None, revoke("back/2", fence, 0));
    let more = Operation::Convert(Convert {
        fence,
        parts: parts(&[("back/2", Exclusive)]),
        wait_ms: 0,
    });
    world.execute(key(41), more);
}

/// A lock that was transferred past other claims to one without a session, and a waiting claim with
/// a priority.
fn add_transfer(world: &mut World) {
    let fence = world.granted(RetryIdentity::None, lease("handed")).fence;
    let waits = || acquire("handed", Exclusive, LEASE, 60_000);
    world.queued(key(42), waits());
    let (to, _) = world.queued(key(43), waits());
    world.queued(key(44), with_priority(3, waits()));
    world.execute_with_events(key(45), transfer("handed", fence, to));
}

/// Locks with metadata: a free one, one whose holder wrote it, and a tainted one, with refusals
/// because of them. Also a claim for any of two locks, and a static lock that ends after a fixed
/// time.
fn add_metadata(world: &mut World) {
    let pairs = |name| Tags::of(&[(name, Value::U8(1))]).unwrap();
    let write = |name, value: &'static [u8]| Write {
        key: path(name),
        fence: None,
        expect: None,
        value: Some(Bytes::from_static(value)),
        labels: None,
        taints: None,
    };
    let labels = Some(pairs("team"));
    let labelled = Write {
        labels,
        ..write("written/1", b"")
    };
    world.execute(key(50), Operation::Write(labelled));
    let ends = Lifetime::Fixed { ms: 900_000 };
    let fence = world
        .granted(
            RetryIdentity::None,
            acquire("written/2", Exclusive, ends, 0),
        )
        .fence;
    let with_token = Write {
        fence: Some(fence),
        ..write("written/2", b"10.0.0.7")
    };
    world.execute(RetryIdentity::None, Operation::Write(with_token));
    let moved = Write {
        expect: Some(Version::new(7)),
        ..write("written/2", b"")
    };
    world.execute(key(51), Operation::Write(moved));
    let tainted = Write {
        taints: Some(pairs("broken")),
        ..write("written/3", b"")
    };
    world.execute(RetryIdentity::None, Operation::Write(tainted));
    world.execute(key(52), lease("written/3"));
    let both = claim(&[("written/2", Exclusive), ("offered/not", Shared)], 60_000);
    world.granted(RetryIdentity::None, lease("offered/not"));
    let Operation::Acquire(both) = both else {
        panic!("a claim")
    };
    world.queued(
        key(53),
        Operation::Acquire(Acquire {
            any: Some(1),
            ..both
        }),
    );
}

/// A session that depends on connections, and has lost its connection to one of two servers. Also
/// gates of locks with and without metadata, and the refusal of a lower fence.
fn add_connections_and_gates(world: &mut World) {
    let open = Operation::OpenSession {
        ttl_ms: 60_000,
        identifier: Bytes::from_static(b"host-8"),
        threads: true,
        grace_ms: Some(2_000),
    };
    let Answer::SessionOpened { session, .. } = world.execute(RetryIdentity::None, open) else {
        panic!("a session opens")
    };
    world.node = 2;
    world.execute_with_events(RetryIdentity::None, Operation::KeepAlive { session });
    world.execute_with_events(RetryIdentity::None, Operation::Detach { session });
    world.node = 1;
    let [low, high] =
        ["low", "high"].map(|name| world.granted(RetryIdentity::None, lease(name)).fence);
    let pass = |name, fence| Operation::Pass {
        key: path(name),
        fence: Some(fence),
    };
    world.execute_with_events(key(60), pass("gate", high));
    world.execute(key(61), pass("gate", low));
    world.execute_with_events(RetryIdentity::None, pass("written/1", low));
}

/// A session with a single thread, and the refusal of a claim that would make it wait for itself.
fn add_self_deadlock(world: &mut World) {
    let single = world.session_with_threads(60_000, "", false);
    world.granted(
        numbered(single, 1, 0),
        acquire("own", Exclusive, Lifetime::Session, 0),
    );
    world.execute(
        numbered(single, 2, 0),
        acquire("own", Exclusive, Lifetime::Session, 60_000),
    );
}
