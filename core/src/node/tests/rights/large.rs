//! Checks of rights that are spread over rounds, or remembered, refuse the same requests.

use super::*;
use crate::ids::RequestSeq;
use crate::limits::DISMISSALS_MAX;
use alloc::format;

fn disallow(world: &mut World, locks: &str) {
    let (user, right) = ("lock".into(), right(Verb::Lock, locks, Some(0)));
    configure(world, Change::Disallow(Rule { user, right }));
}

#[test]
fn none_of_many_waiters_that_lose_their_right_is_told_that_its_time_is_over() {
    let mut world = world();
    granted(&mut world, "", acquire("deploy/prod", 0));
    world.principal = key_of("lock");
    let wait = |_| world.ask(1, Client::None, acquire("deploy/prod", 60_000));
    let tags: Vec<Tag> = (0..4 * DISMISSALS_MAX).map(wait).collect();
    disallow(&mut world, "deploy/*");
    for tag in tags {
        let reply = world.reply(tag).unwrap();
        let is_told = is_forbidden(reply) || *reply == Reply::Failed(Failure::Unknown);
        assert!(is_told, "{reply:?}");
    }
}

#[test]
fn a_large_session_is_kept_alive_only_with_the_right_for_each_of_its_locks() {
    let mut world = world();
    let open = Ask::OpenSession {
        ttl_ms: 60_000,
        identifier: Bytes::new(),
        threads: true,
        grace_ms: None,
    };
    let tag = world.ask(1, Client::None, open);
    let Answer::SessionOpened { session, .. } = *world.answer(tag) else {
        panic!("no session");
    };
    let mut seqs = 0..;
    let mut take = |world: &mut World, name: &str| {
        let done = seqs.next().unwrap();
        let client = Client::Session {
            id: session,
            seq: RequestSeq::new(done + 1),
            done_through: RequestSeq::new(done),
        };
        let claim = Acquire::of(Parts::one(path(name), Mode::Exclusive), Life::Session);
        let tag = world.ask(1, client, Ask::Acquire(claim));
        assert!(matches!(world.answer(tag), Answer::Granted(_)));
    };
    let is_kept = |world: &mut World| {
        let reply = ask_as(world, "lock", Ask::KeepAlive { session });
        matches!(
            reply,
            Reply::Decided {
                answer: Answer::KeptAlive { .. },
                ..
            }
        )
    };
    (0..100).for_each(|n| take(&mut world, &format!("deploy/{n}")));
    assert!(is_kept(&mut world));
    take(&mut world, "billing/7");
    take(&mut world, "deploy/last");
    assert!(!is_kept(&mut world), "a new lock is checked");
    let (user, right) = ("lock".into(), right(Verb::Lock, "billing/*", Some(0)));
    configure(&mut world, Change::Allow(Rule { user, right }));
    assert!(is_kept(&mut world));
    disallow(&mut world, "deploy/*");
    assert!(!is_kept(&mut world), "old locks are checked again");
}

#[test]
fn further_changes_of_rights_do_not_keep_the_last_waiter_from_its_check() {
    let mut world = world();
    granted(&mut world, "", acquire("deploy/prod", 0));
    for _ in 0..8 * DISMISSALS_MAX {
        world.ask(1, Client::None, acquire("deploy/prod", 60_000));
    }
    world.principal = key_of("lock");
    let last = world.ask(1, Client::None, acquire("deploy/prod", 60_000));
    world.principal = Principal::Local;
    for _ in 0..10 {
        let seen = world.nodes[&1].machine.shared().mark().change;
        let change = waiting::only_another_key("lock");
        world.ask(1, Client::None, configured(seen, change));
    }
    assert!(matches!(world.reply(last), Some(Reply::Failed(_))));
}
