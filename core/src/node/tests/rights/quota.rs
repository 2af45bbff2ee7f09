//! Limits of users, and services that act on behalf of theirs.

use super::guessed_ids::session_with;
use super::*;
use crate::base::ids::{RequestId, RequestSeq};
use crate::node::output::{CurrentUser, QueryResult};
use alloc::string::ToString;
use core::num::NonZeroU32;

/// Limits the right of a user to lock `deploy/*`. 0 stands for no limit.
fn limit(world: &mut World, user: &str, locks: u32, rate: u32) {
    let mut right = right(Verb::Lock, "deploy/*", Some(0));
    right.quota = UserQuota {
        locks: NonZeroU32::new(locks),
        rate: NonZeroU32::new(rate),
    };
    let user = user.into();
    configure(world, Change::Allow(Rule { user, right }));
}

/// The right to lock, limited to so many changes per second.
fn rate_limited_right(locks: &str, rate: u32) -> Right {
    let mut right = right(Verb::Lock, locks, Some(0));
    right.quota.rate = NonZeroU32::new(rate);
    right
}

/// A service sends a request on behalf of its user `other`.
fn request_on_behalf(
    world: &mut World,
    other: &str,
    service: &str,
    request: ClientRequest,
) -> Reply {
    world.on_behalf_of = Some(other.into());
    let reply = request_as(world, service, request);
    world.on_behalf_of = None;
    reply
}

fn failure(reply: Reply) -> Failure {
    match reply {
        Reply::Failed(failure) => failure,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_user_begins_so_much_in_a_second_and_keeps_what_there_is() {
    let mut world = world();
    limit(&mut world, "lock", 0, 2);
    let proof = granted(&mut world, "lock", acquire("deploy/a", 0));
    granted(&mut world, "lock", acquire("deploy/b", 0));
    let refused = failure(request_as(&mut world, "lock", acquire("deploy/c", 0)));
    let text = "user lock may start 2 changes a second in zone default; an admin can allow more: \
                tenure user allow 'lock' 'lock LOCKS' --zone 'default' --rate N";
    assert_eq!(refused.to_string(), text);
    granted(&mut world, "admin", acquire("deploy/c", 0));
    let renew = ClientRequest::Renew {
        proof: proof.clone(),
        ttl_ms: None,
    };
    for request in [renew, ClientRequest::Release { proof, all: false }] {
        let reply = request_as(&mut world, "lock", request);
        assert!(matches!(reply, Reply::Decided { .. }), "{reply:?}");
    }
    world.run(MS * 500);
    granted(&mut world, "lock", acquire("deploy/a", 0));
}

fn session_of(world: &mut World, user: &str) -> SessionId {
    let open = ClientRequest::OpenSession {
        ttl_ms: 60_000,
        identifier: Bytes::new(),
        threads: true,
        grace_ms: None,
    };
    match request_as(world, user, open) {
        Reply::Decided {
            answer: Answer::SessionOpened { session, .. },
            ..
        } => session,
        other => panic!("{other:?}"),
    }
}

/// The answer to a claim of the user `lock`, by which a retry is recognized.
fn claimed(world: &mut World, client: RetryIdentity, lock: &str) -> Reply {
    world.principal = key_of("lock");
    let tag = world.submit(1, client, acquire(lock, 60_000));
    world.run(MS * 20);
    world.principal = Principal::Local;
    world.reply(tag).expect("it is answered").clone()
}

fn decided(reply: Reply) -> Answer {
    match reply {
        Reply::Decided { answer, .. } => answer,
        other => panic!("{other:?}"),
    }
}

/// So a client that lost its connection keeps its position, and one that lost its answer gets it.
#[test]
fn a_request_that_is_sent_again_does_not_count() {
    let mut world = world();
    let session = session_of(&mut world, "lock");
    granted(&mut world, "admin", acquire("deploy/held", 0));
    limit(&mut world, "lock", 0, 1);
    let key = |number| RetryIdentity::Key(RequestId::new(number));
    let numbered = |seq| RetryIdentity::Session {
        id: session,
        seq: RequestSeq::new(seq),
        done_through: RequestSeq::default(),
    };
    for (waits, takes, lock) in [
        (key(1), key(2), "deploy/a"),
        (numbered(1), numbered(2), "deploy/b"),
        (key(3), key(4), "deploy/c"),
    ] {
        if lock == "deploy/c" {
            // The last round has the limit of the zone alone.
            limit(&mut world, "lock", 0, 0);
            let (name, rate) = ("default".into(), NonZeroU32::new(1));
            configure(&mut world, Change::Rate { name, rate });
        }
        world.run(MS * 1_000);
        for _ in 0..3 {
            let answer = decided(claimed(&mut world, waits, "deploy/held"));
            assert!(matches!(answer, Answer::Queued { .. }), "{answer:?}");
        }
        let refused = failure(claimed(&mut world, takes, lock));
        let is_too_fast = matches!(refused, Failure::UserTooFast(_) | Failure::TooFast);
        assert!(is_too_fast, "{refused:?}");
        world.run(MS * 1_000);
        for _ in 0..3 {
            let answer = decided(claimed(&mut world, takes, lock));
            assert!(matches!(answer, Answer::Granted(_)), "{answer:?}");
        }
    }
}

#[test]
fn a_service_has_its_rights_and_each_of_its_users_a_quota() {
    let mut world = world();
    limit(&mut world, "lock", 1, 0);
    let take =
        |world: &mut World, other, lock| request_on_behalf(world, other, "lock", acquire(lock, 0));
    // Otherwise a user could get around its limits by inventing names.
    let Failure::Forbidden(no) = failure(take(&mut world, "alice", "deploy/a")) else {
        panic!("the right is limited")
    };
    let message = no.to_string();
    assert!(
        message.contains("allow 'lock+*' 'lock deploy/a' --zone 'default' --max-locks N"),
        "{message}"
    );
    limit(&mut world, "lock+*", 1, 0);
    let held = decided(take(&mut world, "alice", "deploy/a"));
    assert!(matches!(&held, Answer::Granted(_)));
    let full = decided(take(&mut world, "alice", "deploy/b"));
    let Answer::Refused(refusal @ Refusal::UserFull(_)) = full else {
        panic!("{full:?}")
    };
    let message = refusal.to_string();
    assert!(message.starts_with("user lock+alice may hold"), "{message}");
    assert!(message.contains("allow 'lock+*' 'lock LOCKS'"), "{message}");
    let bobs = decided(take(&mut world, "bob", "deploy/b"));
    assert!(matches!(bobs, Answer::Granted(_)));

    let Failure::Forbidden(no) = failure(take(&mut world, "bob", "billing")) else {
        panic!("bob may not")
    };
    assert_eq!(no.user, "lock+bob");
    let me = request_on_behalf(&mut world, "bob", "lock", ClientRequest::Me);
    assert!(
        matches!(me, Reply::Read(_, QueryResult::Me(CurrentUser { user, rights })) if user == "lock+bob" && rights.len() == 1)
    );
    for (other, user) in [("bob", ""), ("", "lock"), ("a+b", "lock")] {
        let refused = failure(request_on_behalf(
            &mut world,
            other,
            user,
            ClientRequest::Me,
        ));
        assert!(matches!(refused, Failure::Invalid(_)), "{refused:?}");
    }
}

#[test]
fn a_service_that_gets_a_limit_keeps_the_locks_of_its_users() {
    let mut world = world();
    let taken = request_on_behalf(&mut world, "alice", "lock", acquire("deploy/a", 0));
    let Reply::Decided {
        answer: Answer::Granted(grant),
        token: Some(token),
        ..
    } = taken
    else {
        panic!("{taken:?}");
    };
    world.on_behalf_of = Some("alice".into());
    let session = session_with(&mut world, "lock", "deploy/s");
    world.on_behalf_of = None;
    limit(&mut world, "lock", 5, 0);
    let renew = ClientRequest::Renew {
        proof: Proof::of(&grant, token),
        ttl_ms: None,
    };
    let renewed = decided(request_on_behalf(&mut world, "alice", "lock", renew));
    assert!(matches!(renewed, Answer::Renewed { .. }), "{renewed:?}");
    let reply = request_on_behalf(
        &mut world,
        "alice",
        "lock",
        ClientRequest::KeepAlive { session },
    );
    assert!(matches!(decided(reply), Answer::KeptAlive { .. }));
    let more = request_on_behalf(&mut world, "alice", "lock", acquire("deploy/b", 0));
    assert!(is_forbidden(&more), "{more:?}");
}

/// The service itself has more rights than its users.
#[test]
fn a_user_of_a_service_sees_waits_and_cancels_by_its_own_rights() {
    let mut world = world();
    limit(&mut world, "lock", 5, 0);
    let of_users = Rule {
        user: "lock+*".into(),
        right: right(Verb::Lock, "deploy/b*", Some(0)),
    };
    configure(&mut world, Change::Allow(of_users.clone()));
    for lock in ["deploy/a", "deploy/b"] {
        granted(&mut world, "", acquire(lock, 0));
    }
    let list = || {
        ClientRequest::Read(Query::List(Listing {
            limit: 10,
            ..Listing::default()
        }))
    };
    let count = |reply| match reply {
        Reply::Read(_, QueryResult::Locks(page)) => page.locks.len(),
        other => panic!("{other:?}"),
    };
    assert_eq!(count(request_as(&mut world, "lock", list())), 2);
    assert_eq!(
        count(request_on_behalf(&mut world, "alice", "lock", list())),
        1
    );

    world.on_behalf_of = Some("alice".into());
    world.principal = key_of("lock");
    let waits = world.submit(1, RetryIdentity::None, acquire("deploy/b", 60_000));
    world.run(MS * 20);
    let Answer::Queued { ticket, .. } = *world.answer(waits) else {
        panic!("{:?}", world.answer(waits));
    };
    let cancelled = request_on_behalf(&mut world, "bob", "lock", ClientRequest::Cancel { ticket });
    assert!(is_forbidden(&cancelled), "{cancelled:?}");
    configure(&mut world, Change::Disallow(of_users));
    let Some(Reply::Failed(Failure::Forbidden(no))) = world.reply(waits) else {
        panic!("{:?}", world.reply(waits));
    };
    assert_eq!(no.user, "lock+alice");
}

#[test]
fn what_never_began_counts_for_no_rate() {
    let mut world = world();
    limit(&mut world, "lock", 0, 2);
    let (name, rate) = ("default".into(), NonZeroU32::new(1));
    configure(&mut world, Change::Rate { name, rate });
    let held = granted(&mut world, "admin", acquire("deploy/a", 0));
    let write = |proof| ClientRequest::Write {
        write: Box::new(Write {
            value: Some(Bytes::from_static(b"x")),
            ..Write::on(path("deploy/a"))
        }),
        proof,
    };
    let wrong = Proof {
        token: Token([7; 32]),
        ..held
    };
    for _ in 0..2 {
        let claimed = request_as(&mut world, "lock", acquire("deploy/b", 0));
        assert_eq!(claimed, Reply::Failed(Failure::TooFast));
        let written = request_as(&mut world, "lock", write(Some(wrong.clone())));
        assert_eq!(written, Reply::Failed(Failure::BadProof));
    }
    for _ in 0..2 {
        decided(request_as(&mut world, "lock", write(None)));
    }
    let refused = failure(request_as(&mut world, "lock", write(None)));
    assert!(matches!(refused, Failure::UserTooFast(_)), "{refused:?}");
}

#[test]
fn rights_with_different_rates_count_separately() {
    let mut world = world();
    add_user(&mut world, "ci", rate_limited_right("a/*", 1));
    let (user, right) = ("ci".into(), rate_limited_right("b/*", 10));
    configure(&mut world, Change::Allow(Rule { user, right }));
    for lock in ["a/1", "b/1", "b/2"] {
        granted(&mut world, "ci", acquire(lock, 0));
    }
    let refused = failure(request_as(&mut world, "ci", acquire("a/2", 0)));
    let Failure::UserTooFast(refused) = refused else {
        panic!("{refused:?}");
    };
    assert_eq!(refused.rate, 1);
}

/// The log does not know the first ones yet, because no other server has stored them.
#[test]
fn copies_of_a_request_count_as_one_also_after_their_callers_left() {
    let mut world = World::new(3);
    world.run(MS * 5_000);
    add_user(&mut world, "ci", rate_limited_right("a/*", 1));
    world.principal = key_of("ci");
    let client = RetryIdentity::Key(RequestId::new(7));
    let send = |world: &mut World| {
        let (tag, input) = world.request(client, acquire("a/1", 0));
        world.step(1, input);
        tag
    };
    for tag in [0; 2].map(|_| send(&mut world)) {
        assert_eq!(world.reply(tag), None, "it is not refused");
        world.step(1, caller_gone(tag));
    }
    let last = send(&mut world);
    world.deliver();
    world.run(MS * 100);
    assert!(matches!(world.answer(last), Answer::Granted(_)));
}
