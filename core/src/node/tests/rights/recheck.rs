//! Rights change while users wait for a lock.

use super::guessed_ids::{claim_in_session, session_with};
use super::*;
use crate::base::ids::{RequestId, RequestSeq, SessionId};
use crate::config::Unauthenticated;
use crate::node::output::QueryResult;
use crate::protocol::pool::Pool;
use crate::protocol::selector::Selector;
use alloc::format;

const WAIT_MS: u64 = 60_000;
pub(super) const LOCK: &str = "deploy/prod";

pub(super) fn open(world: &mut World, user: &str, threads: bool) -> SessionId {
    let open = ClientRequest::OpenSession {
        ttl_ms: WAIT_MS,
        identifier: Bytes::new(),
        threads,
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
    session
}

/// The ways in which a waiting claim can identify its client.
fn clients(world: &mut World, user: &str) -> [RetryIdentity; 3] {
    let id = open(world, user, false);
    let (seq, done_through) = (RequestSeq::new(1), RequestSeq::default());
    let numbered = RetryIdentity::Session {
        id,
        seq,
        done_through,
    };
    [
        RetryIdentity::None,
        RetryIdentity::Key(RequestId::new(7)),
        numbered,
    ]
}

/// A user requests the lock in each of these ways, while a client without a user holds it.
fn wait(world: &mut World, user: &str, clients: &[RetryIdentity]) -> Vec<Tag> {
    world.principal = key_of(user);
    let requests = clients.iter();
    let tags: Vec<Tag> = requests
        .map(|client| world.submit(1, *client, acquire(LOCK, WAIT_MS)))
        .collect();
    world.run(MS * 20);
    world.principal = Principal::Local;
    for tag in &tags {
        assert!(matches!(world.answer(*tag), Answer::Queued { .. }));
    }
    tags
}

pub(super) fn is_free(world: &World) -> bool {
    let machine = world.nodes[&1].view().machine;
    let view = crate::query::inspect_lock(machine, ZoneId::default(), &path(LOCK), machine.stamp());
    view.holders.is_empty()
}

pub(super) fn rule(user: &str) -> Rule {
    Rule {
        user: user.into(),
        right: right(Verb::Lock, "deploy/*", Some(0)),
    }
}

/// Replaces all API keys of a user.
pub(super) fn replace_api_keys(user: &str) -> Change {
    Change::ApiKey {
        user: user.into(),
        hash: KeyHash::of("another key"),
        ttl_ms: YEAR_MS,
        is_only: true,
        right: None,
    }
}

#[test]
fn a_user_that_loses_its_right_waits_no_more() {
    let removals = [
        Change::Disallow(rule("lock")),
        Change::RemoveUser("lock".into()),
    ];
    for removal in removals {
        let mut world = world();
        add_user(&mut world, "other", rule("other").right);
        let held = granted(&mut world, "", acquire(LOCK, 0));
        let clients = clients(&mut world, "lock");
        let barred = wait(&mut world, "lock", &clients);
        let stays = wait(&mut world, "other", &[RetryIdentity::None]);
        configure(&mut world, removal.clone());
        for tag in barred {
            let is_refused = match world.reply(tag) {
                Some(Reply::Failed(Failure::Forbidden(_))) => {
                    matches!(removal, Change::Disallow(_))
                }
                Some(Reply::Failed(Failure::Unauthenticated(_))) => {
                    matches!(removal, Change::RemoveUser(_))
                }
                _ => false,
            };
            assert!(is_refused, "{:?}", world.reply(tag));
        }
        request_as(&mut world, "", ClientRequest::release(held));
        world.run(MS * 100);
        let granted = world.reply(stays[0]);
        let Some(Reply::Decided {
            answer: Answer::Granted(grant),
            token: Some(token),
            ..
        }) = granted
        else {
            panic!("{granted:?}");
        };
        let held = Proof::of(grant, *token);
        request_as(&mut world, "", ClientRequest::release(held));
        world.run(MS * 100);
        assert!(is_free(&world));
    }
}

#[test]
fn a_session_that_may_not_enter_its_lock_again_keeps_it() {
    let mut world = world();
    let held = granted(&mut world, "", acquire(LOCK, 0));
    let id = open(&mut world, "lock", true);
    let enter = |world: &mut World, seq| {
        let client = RetryIdentity::Session {
            id,
            seq: RequestSeq::new(seq),
            done_through: RequestSeq::default(),
        };
        let claim = Acquire {
            wait_ms: WAIT_MS,
            reentrant: true,
            ..Acquire::of(LockSet::one(path(LOCK), Mode::Exclusive), Lifetime::Session)
        };
        world.principal = key_of("lock");
        let tag = world.submit(1, client, ClientRequest::Acquire(claim));
        world.run(MS * 20);
        world.principal = Principal::Local;
        tag
    };
    let first = enter(&mut world, 1);
    let between = request_as(&mut world, "", acquire(LOCK, WAIT_MS));
    let again = enter(&mut world, 2);
    request_as(&mut world, "", ClientRequest::release(held));
    assert!(matches!(world.answer(first), Answer::Granted(_)));
    configure(&mut world, Change::Disallow(rule("lock")));
    let barred = world.reply(again);
    assert!(barred.is_some_and(is_forbidden), "{barred:?}");
    let Reply::Decided {
        answer: Answer::Queued { ticket, .. },
        ..
    } = between
    else {
        panic!("{between:?}");
    };
    request_as(&mut world, "", ClientRequest::Cancel { ticket });
    world.run(MS * 100);
    assert!(!is_free(&world));
}

#[test]
fn only_force_ends_the_wait_of_another_user() {
    let newer = Fence::new(7);
    assert_only_force_ends_other_waits(|ticket| ClientRequest::Cancel { ticket });
    assert_only_force_ends_other_waits(|ticket| ClientRequest::SkipWait { ticket, newer });
}

fn assert_only_force_ends_other_waits(end: impl Fn(TicketId) -> ClientRequest) {
    let mut world = world();
    add_user(&mut world, "other", rule("other").right);
    granted(&mut world, "", acquire(LOCK, 0));
    let cancelled = |world: &mut World, by: &str, ticket| {
        let reply = request_as(world, by, end(ticket));
        let is_done = matches!(
            reply,
            Reply::Decided {
                answer: Answer::Cancelled { .. },
                ..
            }
        );
        assert!(is_done || is_forbidden(&reply), "{reply:?}");
        is_done
    };
    for (of, by, may) in [
        ("other", "lock", false),
        ("", "lock", false),
        ("lock", "lock", true),
        ("other", "force", true),
    ] {
        let waits = request_as(&mut world, of, acquire(LOCK, WAIT_MS));
        let Reply::Decided {
            answer: Answer::Queued { ticket, .. },
            ..
        } = waits
        else {
            panic!("{waits:?}");
        };
        assert_eq!(cancelled(&mut world, by, ticket), may, "{by} of {of}");
    }
}

/// Two clients without a user share the lock. A user gets the token of one, and waits to hold the
/// lock alone. Returns the other token, and the conversion.
fn convert(world: &mut World, user: &str) -> (Proof, Tag) {
    let life = Lifetime::Lease { ttl_ms: 10_000 };
    let shared =
        || ClientRequest::Acquire(Acquire::of(LockSet::one(path(LOCK), Mode::Shared), life));
    let other = granted(world, "", shared());
    let alone = LockSet::one(path(LOCK), Mode::Exclusive);
    let convert = granted(world, "", shared()).convert(alone, WAIT_MS);
    world.principal = key_of(user);
    let tag = world.submit(1, RetryIdentity::None, ClientRequest::Convert(convert));
    world.run(MS * 20);
    world.principal = Principal::Local;
    (other, tag)
}

#[test]
fn a_user_may_cancel_its_conversion_of_a_grant_that_was_handed_to_it() {
    let mut world = world();
    let (_, waits) = convert(&mut world, "lock");
    let Answer::Queued { ticket, .. } = *world.answer(waits) else {
        panic!("{:?}", world.answer(waits));
    };
    add_user(&mut world, "other", rule("other").right);
    assert!(is_forbidden(&request_as(
        &mut world,
        "other",
        ClientRequest::Cancel { ticket }
    )));
    let cancelled = request_as(&mut world, "lock", ClientRequest::Cancel { ticket });
    let answer = Answer::Cancelled { ticket };
    assert!(matches!(cancelled, Reply::Decided { answer: actual, .. } if actual == answer));
}

#[test]
fn a_session_keeps_what_it_holds_when_it_may_not_have_what_it_waits_for() {
    let mut world = world();
    add_user(&mut world, "ci", right(Verb::Lock, "jobs/*", Some(0)));
    configure(&mut world, Change::Allow(rule("ci")));
    let held = granted(&mut world, "", acquire(LOCK, 0));
    let waits = session_with(&mut world, "ci", "jobs/1");
    let holds = session_with(&mut world, "ci", "deploy/1");
    let queued = claim_in_session(&mut world, "ci", waits, 2, LOCK);
    assert!(matches!(queued, Answer::Queued { .. }), "{queued:?}");
    configure(&mut world, Change::Disallow(rule("ci")));
    let keep =
        |world: &mut World, session| request_as(world, "ci", ClientRequest::KeepAlive { session });
    assert!(is_forbidden(&keep(&mut world, holds)));
    request_as(&mut world, "", ClientRequest::release(held));
    world.run(MS * 100);
    assert!(is_free(&world));
    let reply = keep(&mut world, waits);
    let is_kept_alive = matches!(
        reply,
        Reply::Decided {
            answer: Answer::KeptAlive { .. },
            ..
        }
    );
    assert!(is_kept_alive, "{reply:?}");
}

/// Adds a user with an API key for three seconds.
fn add_expiring_user(world: &mut World) {
    let change = Change::ApiKey {
        user: "brief".into(),
        hash: KeyHash::of("brief"),
        ttl_ms: 3_000,
        is_only: false,
        right: Some(rule("brief").right),
    };
    configure(world, change);
}

/// The conversion replaces the token that the holder needs to release the lock.
#[test]
fn a_user_whose_api_key_expires_hears_of_its_conversion() {
    let mut world = world();
    add_expiring_user(&mut world);
    let (other, waits) = convert(&mut world, "brief");
    world.run(MS * 4_000);
    request_as(&mut world, "", ClientRequest::release(other));
    world.run(MS * 100);
    let Some(Reply::Decided {
        answer: Answer::Granted(grant),
        token: Some(token),
        ..
    }) = world.reply(waits)
    else {
        panic!("{:?}", world.reply(waits));
    };
    let held = Proof::of(grant, *token);
    request_as(&mut world, "", ClientRequest::release(held));
    assert!(is_free(&world));
}

#[test]
fn a_user_whose_api_key_expires_while_it_waits_gets_no_lock() {
    for which in 0..3 {
        let mut world = world();
        add_expiring_user(&mut world);
        let held = granted(&mut world, "", acquire(LOCK, 0));
        let client = clients(&mut world, "brief")[which];
        let waiting = wait(&mut world, "brief", &[client]);
        world.run(MS * 4_000);
        request_as(&mut world, "", ClientRequest::release(held));
        world.run(MS * 1_000);
        let reply = world.reply(waiting[0]);
        if client.session().is_none() {
            let is_refused = matches!(reply, Some(Reply::Failed(Failure::Unauthenticated(_))));
            assert!(is_refused && is_free(&world), "{reply:?}");
        } else {
            // The claim of a session stays, and its lock ends with the session.
            assert_eq!(reply, Some(&Reply::Failed(Failure::Unknown)));
        }
        world.run(MS * 120_000);
        assert!(is_free(&world));
    }
}

#[test]
fn a_user_whose_api_key_is_replaced_during_an_offer_is_not_told_that_its_booking_has_failed() {
    let mut world = world();
    let held = granted(&mut world, "", acquire(LOCK, 0));
    let parts = LockSet::one(path(LOCK), Mode::Exclusive);
    let booking = ClientRequest::Acquire(Acquire {
        owner: Some("qa".into()),
        wait_ms: WAIT_MS,
        ..Acquire::of(parts, Lifetime::Static)
    });
    world.principal = key_of("lock");
    let tag = world.submit(1, RetryIdentity::None, booking);
    world.run(MS * 20);
    world.principal = Principal::Local;
    let release = world.request(RetryIdentity::None, ClientRequest::release(held));
    world.gathered.extend([release.1, Input::Flush]);
    // The change follows the release, and precedes the confirmation of the offer.
    configure_with_next(&mut world, replace_api_keys("lock"));
    world.step(1, Input::Tick);
    world.run(MS * 1_000);
    assert!(!is_free(&world));
    assert_eq!(world.reply(tag), Some(&Reply::Failed(Failure::Unknown)));
}

/// After a start the configuration is that of the last snapshot. The server would refuse a new
/// user, and accept a removed one.
#[test]
fn a_server_that_has_just_started_judges_no_user() {
    let mut world = world();
    world.start(1);
    world.principal = key_of("lock");
    let claim = world.submit(1, RetryIdentity::None, acquire(LOCK, 0));
    // The server cannot tell either whether an API key is unknown, because the key may be newer
    // than the server's configuration.
    let key = path(LOCK);
    let inspect = ClientRequest::Stale(Query::Inspect { key });
    world.principal = key_of("stranger");
    let inspect = world.submit(1, RetryIdentity::None, inspect);
    assert_eq!([claim, inspect].map(|tag| world.reply(tag)), [None, None]);
    world.run(MS * 2_000);
    let unknown = Failure::Unauthenticated(Unauthenticated::UnknownKey);
    assert_eq!(world.reply(inspect), Some(&Reply::Failed(unknown)));
    assert!(matches!(world.answer(claim), Answer::Granted { .. }));
}

/// A user has a new API key beside the old one, which is never removed.
#[test]
fn an_api_key_ends_with_its_authority_also_for_waiters() {
    let mut world = world();
    let [old, new] = ["5f0c5f0c", "20cd20cd"];
    let key = |authority| format!("tnr_0_{authority}");
    for authority in [old, new] {
        add_user(&mut world, &key(authority), rule("ci").right);
    }
    granted(&mut world, "", acquire(LOCK, 0));
    let [barred, stays] =
        [old, new].map(|one| wait(&mut world, &key(one), &[RetryIdentity::None])[0]);
    let me =
        |world: &mut World| [old, new].map(|one| request_as(world, &key(one), ClientRequest::Me));
    let refused = Reply::Failed(Failure::Unauthenticated(Unauthenticated::UnknownKey));
    for (authorities, is_good) in [(&[new, old][..], true), (&[new][..], false)] {
        let authorities = authorities.iter().copied().map(String::from).collect();
        let secrets = Secrets::new([7; 32]);
        world.step(
            1,
            Input::Secrets {
                secrets,
                authorities,
            },
        );
        let [with_old, with_new] = me(&mut world);
        assert_eq!(world.reply(barred) != Some(&refused), is_good);
        assert_eq!(with_old != refused, is_good);
        assert!(matches!(with_new, Reply::Read(_, QueryResult::Me(_))));
    }
    assert!(matches!(world.answer(stays), Answer::Queued { .. }));
}

/// The session may go on with the new key, and then gets the lock.
#[test]
fn a_session_whose_api_key_is_replaced_is_not_told_that_its_claim_has_ended() {
    let mut world = world();
    granted(&mut world, "", acquire(LOCK, 0));
    let session = clients(&mut world, "lock")[2];
    let tag = wait(&mut world, "lock", &[session])[0];
    configure(&mut world, replace_api_keys("lock"));
    assert_eq!(world.reply(tag), Some(&Reply::Failed(Failure::Unknown)));
}

#[test]
fn a_conversion_that_is_forbidden_leaves_its_grant_as_it_was() {
    let mut world = world();
    let life = Lifetime::Lease { ttl_ms: 10_000 };
    let shared =
        || ClientRequest::Acquire(Acquire::of(LockSet::one(path(LOCK), Mode::Shared), life));
    let other = granted(&mut world, "", shared());
    let own = granted(&mut world, "lock", shared());
    let fence = own.fence;
    let session = clients(&mut world, "lock")[2];
    let convert = own.convert(LockSet::one(path(LOCK), Mode::Exclusive), WAIT_MS);
    world.principal = key_of("lock");
    let tag = world.submit(1, session, ClientRequest::Convert(convert));
    world.run(MS * 20);
    world.principal = Principal::Local;
    configure(&mut world, Change::Disallow(rule("lock")));
    assert!(world.reply(tag).is_some_and(is_forbidden));
    request_as(&mut world, "", ClientRequest::release(other));
    let machine = world.nodes[&1].view().machine;
    let view = crate::query::inspect_lock(machine, ZoneId::default(), &path(LOCK), machine.stamp());
    assert_eq!(view.holders[0].fence, fence);
}

/// Proposes a change in one entry with the next request.
fn configure_with_next(world: &mut World, change: Change) {
    let seen = world.nodes[&1]
        .view()
        .machine
        .shared_config()
        .version()
        .change;
    let (_, change) = world.request(RetryIdentity::None, configure_request(seen, change));
    world.gathered.push_back(change);
}

#[test]
fn a_forbidden_wait_does_not_time_out() {
    let mut world = world();
    let held = granted(&mut world, "", acquire(LOCK, 0));
    let tag = wait(&mut world, "lock", &[RetryIdentity::None])[0];
    configure_with_next(&mut world, Change::Disallow(rule("lock")));
    request_as(&mut world, "", ClientRequest::release(held));
    assert_eq!(world.reply(tag), Some(&Reply::Failed(Failure::Unknown)));
}

#[test]
fn a_request_that_a_change_of_other_rights_overtakes_is_done() {
    let mut world = world();
    configure_with_next(&mut world, Change::Allow(rule("other")));
    granted(&mut world, "lock", acquire(LOCK, 0));
    assert!(!is_free(&world));
}

#[test]
fn a_waiter_whose_turn_comes_as_its_api_key_is_replaced_is_not_refused() {
    for which in [1, 2] {
        let mut world = world();
        let held = granted(&mut world, "", acquire(LOCK, 0));
        let client = clients(&mut world, "lock")[which];
        let tag = wait(&mut world, "lock", &[client])[0];
        configure_with_next(&mut world, replace_api_keys("lock"));
        request_as(&mut world, "", ClientRequest::release(held));
        world.run(MS * 100);
        assert_eq!(world.reply(tag), Some(&Reply::Failed(Failure::Unknown)));
    }
}

#[test]
fn a_server_that_stops_checks_all_locks_of_a_grant_again() {
    let mut world = world();
    let billing = || Rule {
        user: "force".into(),
        right: right(Verb::Force, "billing/*", Some(0)),
    };
    configure(&mut world, Change::Allow(billing()));
    let both = LockSet::alike([path(LOCK), path("billing/7")], Mode::Exclusive).unwrap();
    let claim = Acquire::of(both, Lifetime::Lease { ttl_ms: 10_000 });
    let fence = granted(&mut world, "", ClientRequest::Acquire(claim)).fence;
    configure_with_next(&mut world, Change::Disallow(billing()));
    world.principal = key_of("force");
    let force = Force {
        key: path(LOCK),
        fence,
        after_ms: None,
        cause: cause(),
    };
    let (tag, input) = world.request(RetryIdentity::None, ClientRequest::Force(force));
    world.gathered.push_back(input);
    world.step(1, Input::Stop);
    world.run(MS * 100);
    assert!(matches!(world.reply(tag), Some(Reply::Failed(_))));
    assert!(!is_free(&world));
}

#[test]
fn a_request_that_is_checked_again_is_logged_once() {
    let mut world = world();
    configure(&mut world, Change::Enforce(Enforcement::Warn));
    configure_with_next(&mut world, Change::Allow(rule("other")));
    world.notes.clear();
    granted(&mut world, "read", acquire(LOCK, 0));
    let notes = world.notes.iter();
    let lines = notes.filter(|(_, note)| {
        matches!(note, OperatorEvent::Audited(audited)
            if matches!(&audited.finding, AuditReason::Waived(waived) if waived.user == "read"))
    });
    assert_eq!(lines.count(), 1);
}

#[test]
fn a_claim_for_a_pool_can_be_repeated_with_devices_that_its_user_has_lost() {
    let mut world = world();
    let rack = Rule {
        user: "lock".into(),
        right: right(Verb::Lock, "rack/*", Some(0)),
    };
    configure(&mut world, Change::Allow(rack.clone()));
    for name in [LOCK, "rack/1"] {
        let edit = TagEdit::labels(path(name), Tags::from_text("kind=phone").unwrap());
        request_as(&mut world, "", ClientRequest::EditTags { edit });
        granted(&mut world, "", acquire(name, 0));
    }
    let ClientRequest::Acquire(mut claim) = acquire("rack/1", WAIT_MS) else {
        panic!("a claim");
    };
    claim.any = Some(0);
    claim.pool = Pool::with_labels(Selector::parse("kind=phone").unwrap()).map(Box::new);
    let send = |world: &mut World, id| {
        world.principal = key_of("lock");
        let client = RetryIdentity::Key(RequestId::new(id));
        let tag = world.submit(1, client, ClientRequest::Acquire(claim.clone()));
        world.run(MS * 20);
        world.reply(tag).is_some_and(is_forbidden)
    };
    assert!(!send(&mut world, 1));
    configure(&mut world, Change::Disallow(rack));
    assert!(!send(&mut world, 1));
    assert!(send(&mut world, 2));
}
