//! Values, labels and taints of locks, and static locks that end after a fixed time.

use super::*;
use crate::protocol::answer;
use crate::protocol::command::Write;
use crate::protocol::key::Value;
use alloc::vec;

fn write(name: &str, value: &'static [u8]) -> Write {
    Write {
        value: Some(Bytes::from_static(value)),
        ..Write::on(path(name))
    }
}

fn apply_write(world: &mut World, write: Write) -> Version {
    match world.execute(RetryIdentity::None, Operation::Write(write)) {
        Answer::Written { version } => version,
        answer => panic!("{answer:?}"),
    }
}

fn tags(name: &str) -> Tags {
    Tags::of(&[(name, Value::U8(1))]).unwrap()
}

fn value(world: &World, name: &str) -> Option<(Bytes, Fence)> {
    let metadata = world.inspect(name).card?;
    Some((metadata.value, metadata.fence))
}

#[test]
fn metadata_stays_when_the_holder_changes() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    let with_token = Write {
        fence: Some(fence),
        ..write("a", b"10 %")
    };
    apply_write(&mut world, with_token.clone());
    world.execute(RetryIdentity::None, release("a", fence));
    let expected = Some((Bytes::from_static(b"10 %"), fence));
    assert_eq!(value(&world, "a"), expected);
    assert_eq!(
        world.machine.locks_len(),
        0,
        "the lock has no holder and no waiter"
    );
    // A former holder can no longer write. The present one can.
    let refused = world.execute(RetryIdentity::None, Operation::Write(with_token));
    assert_eq!(refused, Answer::Refused(Refusal::NotHeld));
    let next = world.granted(RetryIdentity::None, lease("a")).fence;
    let second = Write {
        fence: Some(next),
        ..write("a", b"20 %")
    };
    apply_write(&mut world, second);
    assert_eq!(
        value(&world, "a"),
        Some((Bytes::from_static(b"20 %"), next))
    );
}

#[test]
fn two_writers_do_not_undo_each_other() {
    let mut world = World::new();
    let after = |expect| Write {
        expect: Some(expect),
        ..write("a", b"x")
    };
    let first = apply_write(&mut world, after(Version::default()));
    let refused = world.execute(
        RetryIdentity::None,
        Operation::Write(after(Version::default())),
    );
    assert_eq!(
        refused,
        Answer::Refused(Refusal::VersionMoved { now: first })
    );
    let second = apply_write(&mut world, after(first));
    assert!(second > first);
    // A write changes only the fields that it names. When all fields are empty, the record is
    // removed.
    let labels = Write {
        labels: Some(tags("gpu")),
        ..Write::on(path("a"))
    };
    apply_write(&mut world, labels);
    apply_write(&mut world, write("a", b""));
    assert_eq!(
        world.inspect("a").card.map(|card| card.labels),
        Some(tags("gpu"))
    );
    let blank = Write {
        labels: Some(Tags::NONE),
        ..Write::on(path("a"))
    };
    assert_eq!(apply_write(&mut world, blank), Version::default());
    assert_eq!(world.inspect("a").card, None);
    assert!(
        apply_write(&mut world, after(Version::default())) > second,
        "no version is used twice"
    );
}

#[test]
fn a_zone_has_room_for_so_much() {
    let limits = Limits {
        metadata_bytes: 300,
        ..Limits::default()
    };
    let mut world = World::with_limits(limits);
    apply_write(&mut world, write("a", b"0123456789"));
    apply_write(&mut world, write("b", b""));
    let long = Bytes::from(vec![7; 200]);
    let too_much = Write {
        value: Some(long),
        ..write("b", b"")
    };
    let refused = world.execute(RetryIdentity::None, Operation::Write(too_much));
    let table = answer::Table::Cards;
    assert_eq!(refused, Answer::Refused(Refusal::Quota { what: table }));
    apply_write(&mut world, write("b", b"1"));
    apply_write(&mut world, write("a", b"")); // a smaller value always has room
}

#[test]
fn taints_exclude_claims_that_do_not_tolerate_them() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    let taints = tags("broken");
    let tainted = Write {
        taints: Some(taints.clone()),
        ..Write::on(path("a"))
    };
    apply_write(&mut world, tainted);
    let tainted = Refusal::Tainted {
        taints: taints.clone(),
    };
    for wait_ms in [0, 60_000] {
        let claim = claim(&[("a", Exclusive), ("b", Shared)], wait_ms);
        assert_eq!(
            world.execute(RetryIdentity::None, claim),
            Answer::Refused(tainted.clone())
        );
    }
    world.execute(RetryIdentity::None, release("a", fence));
    let Operation::Acquire(mut tolerant) = lease("a") else {
        panic!("a claim")
    };
    tolerant.tolerates = taints;
    world.granted(RetryIdentity::None, Operation::Acquire(tolerant));
}

#[test]
fn of_any_lock_the_tainted_ones_are_left_out() {
    let mut world = World::new();
    let taint = |name| Write {
        taints: Some(tags("broken")),
        ..Write::on(path(name))
    };
    let any = |names: &[&str], from| {
        let parts: Vec<_> = names.iter().map(|name| (*name, Exclusive)).collect();
        let Operation::Acquire(claim) = claim(&parts, 0) else {
            panic!("a claim")
        };
        Operation::Acquire(Acquire {
            any: Some(from),
            ..claim
        })
    };
    apply_write(&mut world, taint("a"));
    let last = world.granted(RetryIdentity::None, any(&["a", "b", "c"], 2));
    assert_eq!(last.key(), &path("c"), "the start counts tainted locks too");
    let grant = world.granted(RetryIdentity::None, any(&["a", "b"], 0));
    assert_eq!(grant.key(), &path("b"));
    apply_write(&mut world, taint("b"));
    let refused = world.execute(RetryIdentity::None, any(&["a", "b"], 0));
    assert!(matches!(refused, Answer::Refused(Refusal::Tainted { .. })));
}

#[test]
fn a_static_lock_may_have_an_end() {
    let mut world = World::new();
    let fixed = acquire("a", Exclusive, Lifetime::Fixed { ms: 90_000 }, 0);
    let grant = world.granted(RetryIdentity::None, fixed);
    assert_eq!(
        (grant.life, grant.remaining_ms),
        (Lifetime::Static, Some(90_000))
    );
    let fence = grant.fence;
    for operation in [renew("a", fence, None), revoke("a", fence, 0)] {
        let refused = world.execute(RetryIdentity::None, operation);
        assert_eq!(refused, Answer::Refused(Refusal::NotLeased));
    }
    world.advance(89_000);
    assert_eq!(world.inspect("a").holders.len(), 1);
    let events = world.advance(1_001);
    assert!(matches!(&*events, [Event::Lost { fence: lost, .. }] if *lost == fence));
    world.granted(RetryIdentity::None, lease("a"));
}

#[test]
fn a_grant_writes_the_value_of_its_claim_in_the_same_entry() {
    let (zone, key) = (ZoneId::new(0), Key::from_path("leader").unwrap());
    let campaign = |value: &'static str| {
        let parts = LockSet::one(key.clone(), Exclusive);
        let claim = Acquire::of(parts, LEASE);
        Operation::Acquire(Acquire {
            value: Some(value.into()),
            wait_ms: 60_000,
            ..claim
        })
    };
    let announced = |world: &World| {
        let view = world.machine.lock_view(zone, &key, world.machine.stamp());
        let metadata = view.card.unwrap();
        assert_eq!(metadata.fence, view.holders[0].fence);
        (metadata.version, metadata.value)
    };
    let mut world = World::new();
    let first = world.granted(RetryIdentity::None, campaign("ann"));
    let session = world.session(60_000, "bob");
    world.execute(numbered(session, 1, 0), campaign("bob"));
    world.restart();
    let before = announced(&world);
    let (key, fence, all) = (key.clone(), first.fence, false);
    world.execute_with_events(RetryIdentity::None, Operation::Release { key, fence, all });
    let after = announced(&world);
    assert_eq!((before.1, after.1), ("ann".into(), "bob".into()));
    assert!(before.0 < after.0);
    assert_eq!(campaign("ann").required_level(), Level::SENDER_TIME);
}
