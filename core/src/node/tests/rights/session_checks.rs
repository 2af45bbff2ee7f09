//! Checks of rights that are spread over rounds, or remembered, refuse the same requests.

use super::*;
use crate::base::ids::RequestSeq;
use crate::base::limits::DISMISSALS_MAX;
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
    let wait = |_| world.submit(1, RetryIdentity::None, acquire("deploy/prod", 60_000));
    let tags: Vec<Tag> = (0..4 * DISMISSALS_MAX).map(wait).collect();
    disallow(&mut world, "deploy/*");
    for tag in tags {
        let reply = world.reply(tag).unwrap();
        let is_refused = is_forbidden(reply) || *reply == Reply::Failed(Failure::Unknown);
        assert!(is_refused, "{reply:?}");
    }
}

#[test]
fn a_large_session_is_kept_alive_only_with_the_right_for_each_of_its_locks() {
    let mut world = world();
    let open = ClientRequest::OpenSession {
        ttl_ms: 60_000,
        identifier: Bytes::new(),
        threads: true,
        grace_ms: None,
    };
    let tag = world.submit(1, RetryIdentity::None, open);
    let Answer::SessionOpened { session, .. } = *world.answer(tag) else {
        panic!("no session");
    };
    let mut seqs = 0..;
    let mut take = |world: &mut World, name: &str| {
        let done = seqs.next().unwrap();
        let client = RetryIdentity::Session {
            id: session,
            seq: RequestSeq::new(done + 1),
            done_through: RequestSeq::new(done),
        };
        let claim = Acquire::of(LockSet::one(path(name), Mode::Exclusive), Lifetime::Session);
        let tag = world.submit(1, client, ClientRequest::Acquire(claim));
        assert!(matches!(world.answer(tag), Answer::Granted(_)));
    };
    let is_kept_alive = |world: &mut World| {
        let reply = request_as(world, "lock", ClientRequest::KeepAlive { session });
        matches!(
            reply,
            Reply::Decided {
                answer: Answer::KeptAlive { .. },
                ..
            }
        )
    };
    (0..100).for_each(|n| take(&mut world, &format!("deploy/{n}")));
    assert!(is_kept_alive(&mut world));
    take(&mut world, "billing/7");
    take(&mut world, "deploy/last");
    assert!(!is_kept_alive(&mut world), "a new lock is checked");
    let (user, right) = ("lock".into(), right(Verb::Lock, "billing/*", Some(0)));
    configure(&mut world, Change::Allow(Rule { user, right }));
    assert!(is_kept_alive(&mut world));
    disallow(&mut world, "deploy/*");
    assert!(!is_kept_alive(&mut world), "old locks are checked again");
}

#[test]
fn further_changes_of_rights_do_not_keep_the_last_waiter_from_its_check() {
    let mut world = world();
    granted(&mut world, "", acquire("deploy/prod", 0));
    for _ in 0..8 * DISMISSALS_MAX {
        world.submit(1, RetryIdentity::None, acquire("deploy/prod", 60_000));
    }
    world.principal = key_of("lock");
    let last = world.submit(1, RetryIdentity::None, acquire("deploy/prod", 60_000));
    world.principal = Principal::Local;
    for _ in 0..10 {
        let seen = world.nodes[&1].machine.shared_config().version().change;
        let change = recheck::replace_api_keys("lock");
        world.submit(1, RetryIdentity::None, configure_request(seen, change));
    }
    assert!(matches!(world.reply(last), Some(Reply::Failed(_))));
}

/// The locks of the large session.
const LOCKS: u64 = 20_000;

fn claim_in(world: &mut World, id: SessionId, n: u64, name: &str) -> Input {
    let client = RetryIdentity::Session {
        id,
        seq: RequestSeq::new(n + 1),
        done_through: RequestSeq::new(n),
    };
    let claim = Acquire::of(LockSet::one(path(name), Mode::Exclusive), Lifetime::Session);
    world.request(client, ClientRequest::Acquire(claim)).1
}

/// A session that holds `oldest`, and then many locks of `deploy/*`.
fn large_session(oldest: &str) -> (World, SessionId) {
    let mut world = world();
    let session = recheck::open(&mut world, "", true);
    for n in 0..LOCKS {
        let name = format!("deploy/{n}");
        let input = claim_in(&mut world, session, n, if n == 0 { oldest } else { &name });
        world.gathered.push_back(input);
        if n % 100 == 99 {
            world.step(1, Input::Tick);
        }
    }
    assert_eq!(world.nodes[&1].machine.locks_len() as u64, LOCKS);
    (world, session)
}

/// The reply to a user's request. No round before it visits as many records as a check of all locks.
fn request_in_short_rounds(world: &mut World, user: &str, request: ClientRequest) -> Reply {
    world.principal = key_of(user);
    let (tag, mut input) = world.request(RetryIdentity::None, request);
    world.principal = Principal::Local;
    loop {
        let before = world.nodes[&1].total_work();
        world.step(1, core::mem::replace(&mut input, Input::Tick));
        let work = world.nodes[&1].total_work() - before;
        assert!(work < 3 * LOCKS, "{work}");
        if let Some(reply) = world.reply(tag) {
            return reply.clone();
        }
        assert!(world.nodes[&1].wake_at() <= Some(world.now));
    }
}

fn kill(session: SessionId) -> ClientRequest {
    let cause = cause();
    ClientRequest::Kill(Kill { session, cause })
}

#[test]
fn the_locks_of_a_large_session_are_checked_in_several_rounds() {
    for (oldest, is_allowed) in [("deploy/0", true), ("billing/7", false)] {
        let (mut world, session) = large_session(oldest);
        let reply =
            request_in_short_rounds(&mut world, "lock", ClientRequest::KeepAlive { session });
        assert_eq!(is_forbidden(&reply), !is_allowed);
        request_in_short_rounds(&mut world, "force", kill(session));
        let is_alive = world.nodes[&1]
            .machine
            .has_session(ZoneId::default(), session);
        assert_eq!(is_alive, !is_allowed);
    }
}

#[test]
fn a_large_session_is_not_killed_with_a_lock_that_it_got_after_the_check() {
    let (mut world, session) = large_session("deploy/0");
    let (request, is_stale) = (Box::new(kill(session)), true);
    request_in_short_rounds(
        &mut world,
        "force",
        ClientRequest::Explain {
            body: request,
            is_stale,
        },
    );
    let claim = claim_in(&mut world, session, LOCKS, "billing/7");
    world.gathered.push_back(claim);
    request_in_short_rounds(&mut world, "force", kill(session));
    assert_eq!(world.nodes[&1].machine.locks_len() as u64, LOCKS + 1);
}
