//! Users name locks and claims of others, by numbers, tokens and names that can be guessed.

use super::*;
use crate::base::ids::{RequestId, RequestSeq};
use crate::node::output::QueryResult;
use crate::query::Order;
use core::mem::discriminant;

const HIDDEN: &str = "billing/7";

/// Numbers that the next entries may give to claims and sessions.
fn upcoming_ids(world: &World) -> impl Iterator<Item = u64> + use<> {
    let applied = world.nodes[&1].view().applied.get();
    (1..=6).map(move |later| (applied + later) << 12)
}

#[test]
fn a_user_learns_nothing_of_a_claim_that_comes_after_the_query() {
    let mut world = world();
    granted(&mut world, "", acquire(HIDDEN, 0));
    world.principal = key_of("read");
    let watch = |number| {
        let target = WatchTarget::Position {
            ticket: TicketId::new(number),
            position: 1,
        };
        ClientRequest::Watch(Watch {
            what: target,
            wait_ms: 1_000,
        })
    };
    let tags: Vec<Tag> = upcoming_ids(&world)
        .map(|number| world.submit(1, RetryIdentity::None, watch(number)))
        .collect();
    let waits = request_as(&mut world, "", acquire(HIDDEN, 10_000));
    let Reply::Decided {
        answer: Answer::Queued { ticket, .. },
        ..
    } = waits
    else {
        panic!("{waits:?}");
    };
    world.run(MS * 500);
    let replies = tags.iter().filter_map(|tag| world.reply(*tag));
    let replies: Vec<&Reply> = replies.collect();
    let is_none = |reply: &&Reply| matches!(reply, Reply::Read(_, QueryResult::Position(None)));
    assert!(
        !replies.is_empty() && replies.iter().all(is_none),
        "{replies:?}"
    );
    let known = request_as(
        &mut world,
        "",
        ClientRequest::Stale(Query::Position { ticket }),
    );
    assert!(matches!(
        known,
        Reply::Read(_, QueryResult::Position(Some(_)))
    ));
}

fn refusal(reply: Reply) -> Refusal {
    match reply {
        Reply::Decided {
            answer: Answer::Refused(refusal),
            ..
        } => refusal,
        other => panic!("{other:?}"),
    }
}

#[test]
fn only_a_right_for_all_locks_ends_a_session_without_locks() {
    let mut world = world();
    let session = recheck::open(&mut world, "lock", false);
    let kill = || {
        let cause = cause();
        ClientRequest::Kill(Kill { session, cause })
    };
    let hidden = refusal(request_as(&mut world, "force", kill()));
    assert_eq!(hidden, Refusal::NoSuchSession);
    add_user(&mut world, "force", right(Verb::Read, "*", Some(0)));
    assert!(is_forbidden(&request_as(&mut world, "force", kill())));
    add_user(&mut world, "force", right(Verb::Force, "*", Some(0)));
    let Reply::Decided { answer, .. } = request_as(&mut world, "force", kill()) else {
        panic!("the log answers");
    };
    assert!(matches!(answer, Answer::Killed { .. }), "{answer:?}");
}

#[test]
fn what_is_not_there_yet_is_not_taken_from_others() {
    let mut world = world();
    let fence = granted(&mut world, "", acquire("deploy/prod", 0)).fence;
    let cancel = |number| ClientRequest::Cancel {
        ticket: TicketId::new(number),
    };
    let kill = |number: u64| {
        ClientRequest::Kill(Kill {
            session: SessionId::new(number.into()),
            cause: cause(),
        })
    };
    let force = |_| {
        ClientRequest::Force(Force {
            key: path("deploy/prod"),
            fence: Fence::new(fence.get() + 1),
            after_ms: None,
            cause: cause(),
        })
    };
    let requests: [(&str, &dyn Fn(u64) -> ClientRequest); 3] =
        [("lock", &cancel), ("force", &kill), ("force", &force)];
    for (user, request) in requests {
        let request = request(upcoming_ids(&world).next().unwrap());
        let applied = world.nodes[&1].view().applied;
        let refused = refusal(request_as(&mut world, user, request.clone()));
        assert_eq!(
            world.nodes[&1].view().applied,
            applied,
            "it is not proposed"
        );
        // Users who may see all locks get the same answer from the log.
        for user in ["admin", ""] {
            let usual = refusal(request_as(&mut world, user, request.clone()));
            assert_eq!(discriminant(&refused), discriminant(&usual), "{request:?}");
        }
    }
}

#[test]
fn a_made_up_token_and_a_guessed_fence_tell_nothing_of_hidden_grants() {
    let mut world = world();
    let hidden = granted(&mut world, "", acquire(HIDDEN, 0));
    let never = Fence::new(7);
    let made_up = |fence| Proof {
        key: path("deploy/prod"),
        fence,
        session: None,
        token: Token([7; 32]),
        bound: None,
    };
    let requests = |fence| {
        let proof = || made_up(fence);
        [
            ClientRequest::Renew {
                proof: proof(),
                ttl_ms: None,
            },
            ClientRequest::Convert(
                proof().convert(LockSet::one(path("deploy/prod"), Mode::Shared), 0),
            ),
            ClientRequest::Force(Force {
                key: path("deploy/prod"),
                fence,
                after_ms: None,
                cause: cause(),
            }),
        ]
    };
    for (request, of_none) in requests(hidden.fence).into_iter().zip(requests(never)) {
        let user = match request {
            ClientRequest::Force(_) => "force",
            _ => "lock",
        };
        let reply_text = |reply| match reply {
            Reply::Decided { answer, .. } => alloc::format!("{answer:?}"),
            other => alloc::format!("{other:?}"),
        };
        let (of_hidden, of_none) = (
            reply_text(request_as(&mut world, user, request.clone())),
            reply_text(request_as(&mut world, user, of_none)),
        );
        assert_eq!(of_hidden, of_none, "{request:?}");
    }
}

#[test]
fn a_claim_that_is_explained_is_as_unknown_as_one_that_never_was() {
    let mut world = world();
    granted(&mut world, "", acquire(HIDDEN, 0));
    let waits = request_as(&mut world, "", acquire(HIDDEN, 10_000));
    let Reply::Decided {
        answer: Answer::Queued { ticket, .. },
        ..
    } = waits
    else {
        panic!("{waits:?}");
    };
    let mut explain = |ticket| {
        let request = Box::new(ClientRequest::Cancel { ticket });
        let is_stale = true;
        match request_as(
            &mut world,
            "lock",
            ClientRequest::Explain {
                body: request,
                is_stale,
            },
        ) {
            Reply::Read(_, QueryResult::DryRun(outcome)) => outcome,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(explain(ticket), explain(TicketId::new(7)));
}

/// Users choose the keys of their requests independently of each other.
#[test]
fn users_name_their_requests_without_regard_to_each_other() {
    let mut world = world();
    add_user(&mut world, "other", right(Verb::Lock, "deploy/*", Some(0)));
    let client = RetryIdentity::Key(RequestId::new(17));
    let mut submit_as = |user, lock: &str| {
        world.principal = key_of(user);
        let tag = world.submit(1, client, acquire(lock, 0));
        world.run(MS * 20);
        match world.answer(tag) {
            Answer::Granted(grant) => Ok(grant.fence),
            other => Err(Box::new(other.clone())),
        }
    };
    let first = submit_as("lock", "deploy/1");
    assert!(first.is_ok(), "{first:?}");
    assert!(submit_as("other", "deploy/2").is_ok());
    assert_eq!(submit_as("lock", "deploy/1"), first, "a retry is one");
    let reused = submit_as("lock", "deploy/3");
    assert_eq!(
        reused,
        Err(Box::new(Answer::Refused(Refusal::RequestIdReused)))
    );
}

/// Opens a session that holds a lock, for a user or for a client without one.
pub(super) fn session_with(world: &mut World, user: &str, lock: &str) -> SessionId {
    let open = ClientRequest::OpenSession {
        ttl_ms: 60_000,
        identifier: Bytes::copy_from_slice(lock.as_bytes()),
        threads: false,
        grace_ms: None,
    };
    let opened = request_as(world, user, open);
    let Reply::Decided {
        answer: Answer::SessionOpened { session, .. },
        ..
    } = opened
    else {
        panic!("{opened:?}");
    };
    let held = claim_in_session(world, user, session, 1, lock);
    assert!(matches!(held, Answer::Granted(_)), "{held:?}");
    session
}

/// A session requests a lock, and waits for it if necessary.
pub(super) fn claim_in_session(
    world: &mut World,
    user: &str,
    id: SessionId,
    seq: u64,
    lock: &str,
) -> Answer {
    let (seq, done_through) = (RequestSeq::new(seq), RequestSeq::default());
    let client = RetryIdentity::Session {
        id,
        seq,
        done_through,
    };
    if !user.is_empty() {
        world.principal = key_of(user);
    }
    let part = LockSet::one(path(lock), Mode::Exclusive);
    let claim = ClientRequest::Acquire(Acquire {
        wait_ms: 10_000,
        ..Acquire::of(part, Lifetime::Session)
    });
    let tag = world.submit(1, client, claim);
    world.run(MS * 20);
    world.principal = Principal::Local;
    world.answer(tag).clone()
}

#[test]
fn a_deadlock_names_no_holders_of_hidden_locks() {
    for (user, visible) in [("lock", 1), ("", 3)] {
        let mut world = world();
        let own = session_with(&mut world, user, "deploy/a");
        let near = session_with(&mut world, "", "deploy/b");
        let far = session_with(&mut world, "", "secret/x");
        claim_in_session(&mut world, "", near, 2, "secret/x");
        claim_in_session(&mut world, "", far, 2, "deploy/a");
        let refused = claim_in_session(&mut world, user, own, 2, "deploy/b");
        let Answer::Refused(Refusal::Deadlock { by }) = refused else {
            panic!("{refused:?}");
        };
        assert_eq!(by.len(), visible, "{by:?}");
    }
}

/// How many locks a user finds behind a hidden one, if the longest queue comes first.
fn listed_behind_hidden(world: &mut World) -> usize {
    let listing = Listing {
        order: Order::parse("waiting()").unwrap(),
        after: Some(path(HIDDEN)),
        limit: 10,
        ..Listing::default()
    };
    match request_as(world, "read", ClientRequest::Read(Query::List(listing))) {
        Reply::Read(_, QueryResult::Locks(page)) => page.locks.len(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_page_does_not_tell_how_many_wait_for_a_hidden_lock() {
    let mut world = world();
    for lock in ["deploy/a", HIDDEN] {
        granted(&mut world, "", acquire(lock, 0));
    }
    request_as(&mut world, "", acquire("deploy/a", 60_000));
    let before = listed_behind_hidden(&mut world);
    for _ in 0..2 {
        request_as(&mut world, "", acquire(HIDDEN, 60_000));
    }
    assert_eq!(listed_behind_hidden(&mut world), before);
}
