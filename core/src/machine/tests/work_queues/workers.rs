//! The choice of a channel for a worker, and workers that wait.

use super::super::taints::taint;
use super::*;

#[test]
fn workers_choose_the_order_among_channels() {
    let drained = |order| {
        let mut world = World::new();
        world.push_all(&["a1", "a2", "a3", "b1", "b2", "b3"]);
        world.push(
            "c",
            "c1",
            PushOptions {
                priority: 5,
                ..PushOptions::default()
            },
        );
        world.drain(order)
    };
    assert_eq!(drained(ChannelOrder::Oldest).concat(), "a1a2a3b1b2b3c1");
    assert_eq!(drained(ChannelOrder::Priority).concat(), "c1a1a2a3b1b2b3");
    let rounds: String = drained(ChannelOrder::RoundRobin)
        .iter()
        .map(|it| &it[1..])
        .collect();
    assert_eq!(rounds, "1112233");
}

#[test]
fn workers_with_different_selectors_each_reach_all_of_their_channels() {
    let mut world = World::new();
    world.push_all(&["a", "b", "c", "d"]);
    let selectors = [r#"name < "c""#, r#"name = "c""#, r#"name > "a""#];
    let mut taken = selectors.map(|_| Vec::new());
    for _ in 0..6 {
        for (selector, taken) in selectors.iter().zip(&mut taken) {
            let next = Operation::Acquire(worker(selector, ChannelOrder::RoundRobin, 0));
            let grant = world.granted(RetryIdentity::None, next);
            taken.push(world.data_of(&grant));
            world.execute(RetryIdentity::None, release_grant(&grant));
            world.restart();
        }
    }
    taken.iter_mut().for_each(|names| names.sort());
    let all = taken.map(|names| names.concat());
    assert_eq!(all, ["aaabbb", "cccccc", "bbccdd"]);
}

#[test]
fn the_random_order_favours_no_channel() {
    let mut world = World::new();
    world.push_all(&["a", "b", "c"]);
    let mut taken = String::new();
    for _ in 0..300 {
        let random = Operation::Acquire(worker("", ChannelOrder::Random, 0));
        let grant = world.granted(RetryIdentity::None, random);
        taken += &world.data_of(&grant);
        world.execute(RetryIdentity::None, release_grant(&grant));
    }
    for name in ['a', 'b', 'c'] {
        assert!((70..130).contains(&taken.matches(name).count()), "{taken}");
    }
}

#[test]
fn the_first_waiting_worker_that_accepts_a_channel_gets_it() {
    let mut world = World::new();
    let selectors = [r#"name="z""#, r#"name>="a""#, "", ""];
    let tickets = selectors.map(|selector| world.queued(RetryIdentity::None, wait(selector)).0);
    world.restart();
    let (_, events) =
        world.execute_with_events(RetryIdentity::None, push("a", "a1", PushOptions::default()));
    assert_eq!(offers(&events), [tickets[1]]);
    world.push_all(&["a2"]);
    let grant = world.confirmed(tickets[1]);
    assert_eq!(
        offers(
            &world
                .execute_with_events(RetryIdentity::None, done(&grant))
                .1
        ),
        [tickets[2]]
    );
    world.push(
        "b",
        "b1",
        PushOptions {
            delay_ms: 10,
            ..PushOptions::default()
        },
    );
    assert_eq!(offers(&world.advance(10)), [tickets[3]]);
    let view = world
        .machine
        .work_queue_views(ClusterTime::ZERO)
        .next()
        .unwrap()
        .1;
    assert_eq!((view.depth, view.workers), (2, 1));
}

#[test]
fn an_item_that_was_offered_to_an_absent_worker_goes_to_the_next_one() {
    let mut world = World::new();
    let (absent, _) = world.queued(key(1), wait(""));
    world.node = 2;
    let (next, _) = world.queued(key(2), wait(""));
    let (answer, events) =
        world.execute_with_events(RetryIdentity::None, push("a", "a1", PushOptions::default()));
    assert_eq!(offers(&events), [absent]);
    let Answer::Pushed { item, .. } = answer else {
        panic!("{answer:?}");
    };
    let drop = Operation::DropItem {
        queue: queue(),
        item,
    };
    assert_eq!(world.refusal_of(drop.clone()), Refusal::ItemTaken);
    world.restart();
    assert_eq!(offers(&world.advance(OFFER_MS)), [next]);
    let grant = world.confirmed(next);
    assert_eq!(
        world
            .machine
            .item_view_by_fence(ZoneId::new(0), grant.fence)
            .unwrap()
            .attempts,
        1
    );
    assert_eq!(world.refusal_of(drop), Refusal::ItemTaken);
    world.node = 1;
    assert!(matches!(
        world.execute(key(1), wait("")),
        Answer::Queued { .. }
    ));
}

#[test]
fn a_wait_without_an_item_says_so() {
    let mut world = World::new();
    let (ticket, _) = world.queued(RetryIdentity::None, wait(""));
    let refused = Answer::Refused(Refusal::NoItem);
    assert_eq!(
        ended_tickets(&world.advance(3_600_000)),
        [(ticket, refused)]
    );
    assert!(world.machine.workers.is_empty());
}

#[test]
fn a_tainted_channel_waits_for_a_worker_that_tolerates_it_or_for_the_end_of_the_taint() {
    let mut world = World::new();
    let taints = Tags::from_text("{gpu=1u8}").unwrap();
    let taint = |name, taints: &Tags| {
        let taints = Some(taints.clone());
        Operation::Write(Write {
            taints,
            ..Write::on(channel(name))
        })
    };
    for name in ["a", "b"] {
        world.execute(RetryIdentity::None, taint(name, &taints));
    }
    let (plain, _) = world.queued(RetryIdentity::None, wait(""));
    let tolerant = Acquire {
        tolerates: taints,
        ..worker("", ChannelOrder::Oldest, 9000)
    };
    let (tolerant, _) = world.queued(RetryIdentity::None, Operation::Acquire(tolerant));
    world.restart();
    let (_, events) =
        world.execute_with_events(RetryIdentity::None, push("a", "a1", PushOptions::default()));
    assert_eq!(offers(&events), [tolerant]);
    world.push_all(&["b1"]);
    assert_eq!(
        offers(
            &world
                .execute_with_events(RetryIdentity::None, taint("b", &Tags::NONE))
                .1
        ),
        [plain]
    );
}

#[test]
fn limits_hold_for_the_items_of_a_queue() {
    let mut world = World::new();
    world.set_limit("pool", r#"_queue="q""#, 2);
    world.set_limit("not-b", r#"name="b""#, 0);
    world.push_all(&["a", "b", "c", "d"]);
    let (first, _) = (world.take("a"), world.take("c"));
    let [next, last] = [(); 2].map(|()| world.queued(RetryIdentity::None, wait("")).0);
    assert_eq!(
        offers(
            &world
                .execute_with_events(RetryIdentity::None, done(&first))
                .1
        ),
        [next]
    );
    let grant = world.confirmed(next);
    assert_eq!(world.data_of(&grant), "d");
    world.set_limit("not-b", r#"name="b""#, 1);
    let (_, events) =
        world.execute_with_events(RetryIdentity::None, set("pool/b", r#"name="b""#, Some(1)));
    assert_eq!(offers(&events), [last]);
}

#[test]
fn a_permit_that_another_claim_gives_back_wakes_a_worker() {
    let mut world = World::new();
    world.set_limit("per-name", "name", 1);
    let job = world.granted(RetryIdentity::None, job(r#"name="a""#, 0));
    world.push_all(&["a1"]);
    let (ticket, _) = world.queued(RetryIdentity::None, wait(""));
    assert_eq!(
        offers(
            &world
                .execute_with_events(RetryIdentity::None, release_grant(&job))
                .1
        ),
        [ticket]
    );
}

/// A claim for one permit of the limits of these pairs.
pub(super) fn job(text: &str, wait_ms: u64) -> Operation {
    let parts = LockSet::one(pairs(text).limited(1).unwrap(), Shared);
    Operation::Acquire(Acquire {
        wait_ms,
        ..Acquire::of(parts, LEASE)
    })
}

#[test]
fn workers_and_claims_get_the_permits_of_a_limit_in_the_order_of_their_arrival() {
    // With the second pairs, the claims wait for a limit that the workers do not use.
    for text in [r#"name="a""#, r#"host="h", name="a""#] {
        let mut world = World::new();
        world.set_limit("per-host", "host", 1);
        world.set_limit("per-name", "name", 1);
        let mut holder = world.granted(RetryIdentity::None, job(text, 0));
        world.push_all(&["a1"]);
        let claim = || job(text, 60_000);
        let waiting = [claim(), wait(""), claim(), wait("")];
        for ticket in waiting.map(|it| world.queued(RetryIdentity::None, it).0) {
            let (_, events) =
                world.execute_with_events(RetryIdentity::None, release_grant(&holder));
            assert_eq!(offers(&events), [ticket], "{text}");
            holder = world.confirmed(ticket);
        }
    }
}

#[test]
fn a_busy_channel_does_not_keep_a_limit_from_an_earlier_worker() {
    let mut world = World::new();
    world.set_limit("pool", r#"_queue="q""#, 1);
    // This name sorts before those of counters, so that a release wakes the channel first.
    let busy = Key::channel("q", Some(&pairs(r#"Name="busy""#))).unwrap();
    for _ in 0..2 {
        let mut item = push("", "busy", PushOptions::default());
        if let Operation::Push { channel, .. } = &mut item {
            channel.clone_from(&busy);
        }
        world.execute(RetryIdentity::None, item);
    }
    let grant = world.take("busy");
    world.push_all(&["a1"]);
    let (earlier, _) = world.queued(RetryIdentity::None, wait(r#"name="a""#));
    world.queued(RetryIdentity::None, wait(""));
    assert_eq!(
        offers(
            &world
                .execute_with_events(RetryIdentity::None, done(&grant))
                .1
        ),
        [earlier]
    );
}

#[test]
fn an_offered_item_is_not_begun_after_its_queue_was_paused_or_tainted() {
    let stops_and_starts = [
        (set("all", "_queue", Some(0)), set("all", "_queue", None)),
        (taint(channel("a"), "a=b"), taint(channel("a"), "")),
    ];
    for (stop, start) in stops_and_starts {
        let mut world = World::new();
        let ticket = world.queued(RetryIdentity::None, wait("")).0;
        let push = push("a", "a1", PushOptions::default());
        let pushed = world.execute_with_events(RetryIdentity::None, push);
        assert_eq!(offers(&pushed.1), [ticket]);
        world.execute_with_events(RetryIdentity::None, stop);
        world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket });
        assert_eq!(world.machine.grants_len(), 0);
        world.execute_with_events(RetryIdentity::None, start);
        world.confirmed(ticket);
        assert_eq!(world.items()[0].attempts, 1);
    }
}
