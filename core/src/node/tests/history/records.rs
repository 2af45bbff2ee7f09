//! What the records say: users, waits, items and changes.

use super::*;
use crate::base::ids::ItemId;
use crate::config::{KeyHash, Quota, Right};
use crate::node::input::Proof;
use crate::protocol::command::{Cause, Force};
use crate::protocol::history_record::HistoryEvent;
use crate::query::{ChannelOrder, Group};

/// Adds a user with all rights, and returns its identity.
pub(super) fn add_admin(world: &mut World, user: &str) -> Principal {
    let change = Change::ApiKey {
        user: user.into(),
        hash: KeyHash::of(user),
        ttl_ms: 3_600_000,
        is_only: false,
        right: Some(Right::ADMIN),
    };
    apply_change(world, 1, change);
    Principal::Key(KeyHash::of(user))
}

fn text(bytes: &[u8]) -> &str {
    str::from_utf8(bytes).unwrap()
}

fn proof_of(world: &World, tag: Tag) -> Proof {
    release_of(world, tag).gives_back().unwrap().clone()
}

#[test]
fn events_of_locks_have_the_user_of_their_claim_and_the_time_that_it_waited_or_held() {
    let mut world = World::new(1).with_history();
    let [ci, bob, olga] = ["ci", "bob", "olga"].map(|user| add_admin(&mut world, user));
    world.principal = ci;
    let held = world.decide(1, acquire("a", 0));
    world.principal = bob;
    world.decide(1, acquire("a", 60_000));
    world.run(MS * 900);
    world.principal = olga;
    let (proof, by) = (proof_of(&world, held), String::new());
    let reason = "stuck".into();
    let force = Force {
        key: proof.key,
        fence: proof.fence,
        after_ms: None,
        cause: Cause { by, reason },
    };
    world.decide(1, ClientRequest::Force(force));
    let records = world.records(1);
    let events = decode(&records).into_iter().filter_map(|it| {
        let texts = [it.user, it.by, it.reason].map(text);
        Some((it.event.name(), texts, it.lock_event()?.elapsed_ms))
    });
    let expected = [
        ("granted", ["ci", "", ""], 0),
        ("waits", ["bob", "", ""], 0),
        ("forced", ["ci", "olga", "stuck"], 1000),
        ("left", ["bob", "", ""], 950),
        ("granted", ["bob", "", ""], 950),
    ];
    assert_eq!(Vec::from_iter(events), expected);
}

#[test]
fn events_of_items_have_their_user_and_the_length_of_the_queue() {
    let mut world = World::new(1).with_history();
    let [ci, worker] = ["ci", "worker"].map(|user| add_admin(&mut world, user));
    let queue = Key::channel("jobs", None).unwrap();
    let push = ClientRequest::Push {
        channel: queue.clone(),
        data: Bytes::new(),
        replace: false,
        delay_ms: 0,
        priority: 0,
        attempts: 1,
        retries_last: false,
    };
    world.principal = ci;
    let items: [ItemId; 3] = core::array::from_fn(|_| {
        let tag = world.decide(1, push.clone());
        let Answer::Pushed { item, .. } = *world.answer(tag) else {
            panic!("no item");
        };
        item
    });
    world.principal = worker;
    for is_done in [true, false, false] {
        let next = LockSet::next_item("jobs", None, ChannelOrder::Oldest).unwrap();
        let claim = Acquire::of(next, Lifetime::Lease { ttl_ms: 10_000 });
        let taken = world.decide(1, ClientRequest::Acquire(claim));
        let proof = proof_of(&world, taken);
        match is_done {
            true => world.decide(1, ClientRequest::Complete { proof }),
            false => world.decide(1, ClientRequest::FailAttempt { proof }),
        };
    }
    world.principal = ci;
    let (retried, item) = (queue.clone(), items[1]);
    world.decide(
        1,
        ClientRequest::RetryItem {
            queue: retried,
            item,
        },
    );
    for (queue, item) in [(queue.clone(), items[2]), (queue, items[1])] {
        world.decide(1, ClientRequest::DropItem { queue, item });
    }
    let records = world.records(1);
    let events = decode(&records).into_iter().filter_map(|it| {
        let HistoryEvent::Item {
            item, queue_len, ..
        } = it.event
        else {
            return None;
        };
        Some((it.event.name(), item, text(it.user), queue_len))
    });
    let expected = [
        ("pushed", items[0], "ci", 1),
        ("pushed", items[1], "ci", 2),
        ("pushed", items[2], "ci", 3),
        ("done", items[0], "worker", 2),
        ("failed", items[1], "worker", 1),
        ("failed", items[2], "worker", 0),
        ("retried", items[1], "ci", 1),
        ("dropped", items[2], "ci", 1),
        ("dropped", items[1], "ci", 0),
    ];
    assert_eq!(Vec::from_iter(events), expected);
}

#[test]
fn changes_are_recorded_with_their_user_and_refused_ones_are_not() {
    let mut world = World::new(1).with_history();
    world.principal = add_admin(&mut world, "olga");
    let (name, group) = (String::from("builds"), Group::from_text("repo").unwrap());
    let remove = ClientRequest::RemoveLimit { name: name.clone() };
    let max = Some(2);
    world.decide(1, ClientRequest::SetLimit { name, group, max });
    world.decide(1, remove.clone());
    let (name, quota) = ("prod".into(), Quota::default());
    apply_change(&mut world, 1, Change::Zone { name, quota });
    let unknown = members::change(&world, Change::RemoveUser("absent".into()));
    for request in [remove, unknown] {
        let tag = world.submit(1, RetryIdentity::None, request);
        assert!(matches!(world.answer(tag), Answer::Refused(_)));
    }
    let records = world.records(1);
    let changes = decode(&records).into_iter();
    let changes = changes.map(|it| (it.event.name(), text(it.user), text(it.reason)));
    let expected = [
        ("configured", "", "add an API key of user olga"),
        ("limit_changed", "olga", "set builds on {repo}: max 2"),
        ("limit_changed", "olga", "remove builds"),
        ("configured", "olga", "set zone prod"),
    ];
    assert_eq!(Vec::from_iter(changes), expected);
}

#[test]
fn records_are_kept_apart_by_zone() {
    let mut world = World::new(1).with_history();
    let (name, quota) = ("prod".into(), Quota::default());
    apply_change(&mut world, 1, Change::Zone { name, quota });
    let (_, mut input) = world.request(RetryIdentity::None, acquire("a", 0));
    if let Input::Request { request, .. } = &mut input {
        request.zone = ZoneId::new(1);
    }
    world.step(1, input);
    let access = world.history_access(1, live_grants(all_locks(), 10));
    assert!(access.live.grants.claims().is_empty());
    let zones = world.batches(1).iter().flat_map(|batch| &batch.records);
    let zones = zones.map(|(zone, records)| (zone.get(), describe(records).concat()));
    let expected = [(0, "configured".into()), (1, "granted a".into())];
    assert_eq!(Vec::from_iter(zones), expected);
}
