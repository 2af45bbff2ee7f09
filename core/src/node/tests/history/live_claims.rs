//! A query of the history finds the grants and waits that have not ended.

use super::*;
use crate::base::ids::TicketId;
use crate::node::output::QueryResult;
use crate::protocol::key::encode_path_prefix;
use crate::protocol::lock_set::Part;
use crate::query::GrantPage;

fn lock(path: &str) -> Scope {
    Scope::Lock(Key::from_path(path).unwrap())
}

/// The locks of each grant.
fn locks_of(page: &GrantPage) -> Vec<String> {
    let grants = page.claims().values();
    let names = grants.map(|it| Vec::from_iter(it.locks.keys().map(|key| format!("{key}"))));
    names.map(|names| names.join(" ")).collect()
}

#[test]
fn grants_are_selected_by_lock_prefix_and_start() {
    let mut world = World::new(1).with_history();
    let part = |path| Part {
        key: Key::from_path(path).unwrap(),
        mode: Mode::Shared,
    };
    let both = LockSet::new(["a/1", "b/1"].map(part).into()).unwrap();
    world.decide(
        1,
        ClientRequest::Acquire(Acquire::of(both, Lifetime::Static)),
    );
    let early = world.time_of_day().minus(MS * 10);
    world.decide(1, acquire("a/12", 0));
    world.decide(1, acquire("a/12", 60_000));
    let (prefix, selector) = (encode_path_prefix("a/"), None);
    let cases: [(Scope, TimeOfDay, &[&str]); 5] = [
        (all_locks(), TimeOfDay::MAX, &["a/1 b/1", "a/12"]),
        (all_locks(), early, &["a/1 b/1"]),
        (
            Scope::Locks { prefix, selector },
            TimeOfDay::MAX,
            &["a/1", "a/12"],
        ),
        (lock("a/1"), TimeOfDay::MAX, &["a/1"]),
        (lock("a/0"), TimeOfDay::MAX, &[]),
    ];
    for (of, began_by, expected) in cases {
        let live = LiveClaimQuery {
            began: TimeOfDay::ZERO..=began_by,
            ..all_grants(10)
        };
        let access = world.history_access(1, select_grants(of, live));
        assert_eq!(locks_of(&access.live.grants), expected);
    }
}

#[test]
fn a_lost_grant_is_not_live_during_its_lock_delay() {
    let mut world = World::new(1).with_history();
    let parts = LockSet::one(Key::from_path("a").unwrap(), Mode::Exclusive);
    let claim = Acquire {
        delay_ms: 10_000,
        ..Acquire::of(parts, Lifetime::Lease { ttl_ms: 1000 })
    };
    world.decide(1, ClientRequest::Acquire(claim));
    world.run(MS * 5000);
    assert_eq!(describe(&world.records(1)), ["granted a", "expired a"]);
    let access = world.history_access(1, live_grants(lock("a"), 10));
    assert!(access.live.grants.claims().is_empty());
}

#[test]
fn pages_that_are_read_in_slices_have_each_grant_once() {
    let mut world = World::new(1).with_history();
    let mut granted = Vec::new();
    // The order of the locks is not that of the fences, and one lock has more holders than a slice.
    for number in 0..120 {
        let path = match number % 3 {
            0 => format!("lock/{}", 1000 - number),
            _ => "lock/950".into(),
        };
        let tag = world.submit(1, RetryIdentity::None, static_claim(&path, Mode::Shared));
        let Answer::Granted(grant) = world.answer(tag) else {
            panic!("no grant");
        };
        granted.push(grant.fence);
    }
    world.nodes.get_mut(&1).unwrap().limits.queues.read_work = 32;
    let (mut found, mut cursor, mut pages) = (Vec::<Fence>::new(), Some(Fence::default()), 0);
    while let Some(after) = cursor {
        let query = select_grants(
            all_locks(),
            LiveClaimQuery {
                part: LivePart::Grants(after),
                ..all_grants(50)
            },
        );
        let tag = world.submit(1, RetryIdentity::None, ClientRequest::Stale(query));
        assert_eq!(world.reply(tag), None, "it takes several rounds");
        world.run(A_WHILE);
        let Some(Reply::Read(_, QueryResult::History(access))) = world.reply(tag) else {
            panic!("no answer");
        };
        found.extend(access.live.grants.claims().keys());
        (cursor, pages) = (access.live.grants.next_cursor(), pages + 1);
    }
    assert_eq!((found, pages), (granted, 3));
}

#[test]
fn pages_that_are_read_in_slices_have_each_wait_of_the_selected_locks_once() {
    let mut world = World::new(1).with_history();
    for path in ["a", "b"].repeat(61) {
        world.submit(1, RetryIdentity::None, acquire(path, 60_000));
    }
    world.nodes.get_mut(&1).unwrap().limits.queues.read_work = 32;
    let mut found = Vec::<TicketId>::new();
    let mut cursor = Some(TicketId::default());
    while let Some(after) = cursor {
        let live = LiveClaimQuery {
            part: LivePart::Waits(after),
            ..all_grants(25)
        };
        let tag = world.submit(
            1,
            RetryIdentity::None,
            ClientRequest::Stale(select_grants(lock("a"), live)),
        );
        assert_eq!(world.reply(tag), None, "it takes several rounds");
        world.run(MS * 500);
        let Some(Reply::Read(_, QueryResult::History(access))) = world.reply(tag) else {
            panic!("no answer");
        };
        found.extend(access.live.waits.claims().keys());
        cursor = access.live.waits.next_cursor();
    }
    assert!(found.is_sorted_by(|one, next| one < next));
    assert_eq!(found.len(), 60);
}

#[test]
fn the_records_up_to_the_slot_of_an_answer_leave_before_it() {
    let mut world = World::new(1).with_history();
    world.decide(1, acquire("a", 0));
    let request = ClientRequest::Stale(live_grants(lock("a"), 1));
    let (_, input) = world.request(RetryIdentity::None, request);
    let (node, mut out) = (world.nodes.get_mut(&1).unwrap(), Vec::new());
    for input in [input, Input::Flush] {
        node.step(world.now, input, &mut out);
    }
    let [
        Output::History(batch),
        Output::Reply {
            reply: Reply::Read(_, QueryResult::History(access)),
            ..
        },
    ] = &out[..]
    else {
        panic!("{out:?}");
    };
    let through = batch.span.through;
    assert_eq!(
        (through.slot, Some(through.time)),
        (access.slot, access.time)
    );
}
