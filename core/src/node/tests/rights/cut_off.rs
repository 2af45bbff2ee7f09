//! Servers that cannot reach the leader, or each other, while users ask them for locks.

use super::guessed_ids::{claim_in_session, session_with};
use super::recheck::{LOCK, is_free, replace_api_keys, rule};
use super::*;
use crate::base::ids::RequestId;
use crate::base::limits::CONFIG_HISTORY_MAX;
use crate::config::Policy;

/// Three servers, and the user `ci`, who may lock `deploy/*`. Returns a server besides the first one
/// that does not lead.
fn cluster_with_user() -> (World, u64) {
    let mut world = World::new(3);
    world.run(MS * 2_000);
    add_user(&mut world, "ci", rule("ci").right);
    let leader = world.leader();
    (world, if leader == 3 { 2 } else { 3 })
}

fn claim_at(world: &mut World, node: u64, lock: &str) -> Tag {
    world.principal = key_of("ci");
    let tag = world.submit(node, RetryIdentity::None, acquire(lock, 0));
    world.principal = Principal::Local;
    tag
}

#[test]
fn a_user_waits_for_the_next_leader_like_a_client_without_a_key() {
    let (mut world, receiver) = cluster_with_user();
    world.isolate(world.leader());
    let without_leader = world.cut.len();
    world.isolate(receiver);
    while world.nodes[&receiver].view().leader.is_some() {
        world.run(MS * 10);
    }
    let allowed = claim_at(&mut world, receiver, LOCK);
    // An operator may have allowed this one lately.
    let other = claim_at(&mut world, receiver, "billing/7");
    assert_eq!(world.reply(other), None);
    world.cut.truncate(without_leader);
    world.run(MS * 2_000);
    assert!(world.reply(other).is_some_and(is_forbidden));
    assert!(matches!(world.answer(allowed), Answer::Granted(_)));
}

#[test]
fn a_server_that_was_cut_off_gets_no_lock_for_a_user_that_lost_its_right() {
    let changes = [
        Change::Disallow(rule("ci")),
        Change::RemoveUser("ci".into()),
        replace_api_keys("ci"),
    ];
    for change in changes {
        let (mut world, far) = cluster_with_user();
        world.isolate(far);
        let tag = claim_at(&mut world, far, LOCK);
        configure(&mut world, change.clone());
        world.run(MS * 2_000);
        assert_eq!(world.reply(tag), None);
        world.cut.clear();
        world.run(MS * 2_000);
        let reply = world.reply(tag);
        let is_refused = match change {
            Change::Disallow(_) => reply.is_some_and(is_forbidden),
            _ => matches!(reply, Some(Reply::Failed(Failure::Unauthenticated(_)))),
        };
        assert!(is_refused, "{reply:?}");
        assert!(is_free(&world));
    }
}

#[test]
fn a_restart_without_a_leader_does_not_bring_back_removed_rights() {
    for change in [
        Change::Disallow(rule("ci")),
        Change::RemoveUser("ci".into()),
        replace_api_keys("ci"),
    ] {
        let (mut world, _) = cluster_with_user();
        configure(&mut world, change);
        world.run(MS * 200);
        let rights = world.nodes[&1].machine.shared_config().rights().clone();
        (1..=3).for_each(|node| world.isolate(node));
        (1..=3).for_each(|node| world.start(node));
        world.run(MS * 200);
        for node in world.nodes.values() {
            assert_eq!(*node.machine.shared_config().rights(), rights);
        }
    }
}

fn heal(world: &mut World) {
    world.run(MS * 2_000);
    world.cut.clear();
    world.run(MS * 2_000);
}

#[test]
fn a_replaced_api_key_gets_no_lock_by_asking_twice() {
    let (mut world, far) = cluster_with_user();
    world.isolate(far);
    world.principal = key_of("ci");
    let client = RetryIdentity::Key(RequestId::new(7));
    let tags = [(); 2].map(|()| world.submit(far, client, acquire(LOCK, 0)));
    world.principal = Principal::Local;
    configure(&mut world, replace_api_keys("ci"));
    heal(&mut world);
    for tag in tags {
        let reply = world.reply(tag);
        let is_refused = matches!(reply, Some(Reply::Failed(Failure::Unauthenticated(_))));
        assert!(is_refused, "{reply:?}");
    }
    assert!(is_free(&world));
}

#[test]
fn other_changes_do_not_hide_that_a_right_was_removed() {
    let (mut world, far) = cluster_with_user();
    world.is_lost = |_, message| matches!(message, Message::Forward { .. });
    let tag = claim_at(&mut world, far, LOCK);
    configure(&mut world, Change::Disallow(rule("ci")));
    for _ in 0..CONFIG_HISTORY_MAX {
        configure(&mut world, Change::Policy(Policy::default()));
    }
    assert_eq!(world.reply(tag), None);
    world.is_lost = |_, _| false;
    world.run(MS * 4_100);
    assert!(world.reply(tag).is_some_and(is_forbidden));
    assert!(is_free(&world));
}

/// The user is removed meanwhile, or the session takes a lock beyond the user's rights.
#[test]
fn a_server_that_was_cut_off_ends_no_session_without_the_right() {
    for is_removed in [true, false] {
        let (mut world, far) = cluster_with_user();
        add_user(&mut world, "olga", right(Verb::Force, "deploy/*", Some(0)));
        let session = session_with(&mut world, "", LOCK);
        world.run(MS * 200);
        world.isolate(far);
        world.principal = key_of("olga");
        let cause = cause();
        let tag = world.submit(
            far,
            RetryIdentity::None,
            ClientRequest::Kill(Kill { session, cause }),
        );
        world.principal = Principal::Local;
        assert_eq!(world.reply(tag), None);
        if is_removed {
            configure(&mut world, Change::RemoveUser("olga".into()));
        } else {
            claim_in_session(&mut world, "", session, 2, "secret/x");
        }
        heal(&mut world);
        assert!(world.reply(tag).is_some(), "{is_removed}");
        assert!(!is_free(&world), "{is_removed}");
    }
}

#[test]
fn a_replaced_api_key_makes_no_lease_longer() {
    let (mut world, far) = cluster_with_user();
    let proof = granted(&mut world, "ci", acquire(LOCK, 0));
    world.run(MS * 200);
    world.isolate(far);
    world.principal = key_of("ci");
    let ttl_ms = Some(3_600_000);
    world.submit(
        far,
        RetryIdentity::None,
        ClientRequest::Renew { proof, ttl_ms },
    );
    world.principal = Principal::Local;
    configure(&mut world, replace_api_keys("ci"));
    heal(&mut world);
    world.run(MS * 30_000);
    assert!(is_free(&world));
}

#[test]
fn a_request_whose_caller_left_is_not_kept() {
    let (mut world, far) = cluster_with_user();
    world.isolate(far);
    let tag = claim_at(&mut world, far, LOCK);
    let is_pending =
        |world: &World| alloc::format!("{:?}", world.nodes[&far].pending).contains("recheck: Some");
    assert!(is_pending(&world));
    world.step(far, caller_gone(tag));
    assert!(!is_pending(&world));
}
