//! Users do what rules allow, and see nothing else.

use super::*;
use crate::base::ids::{ChangeId, RequestId, SessionId, TicketId};
use crate::config::{Enforcement, KeyHash, Quota, Right, Role, Rule, UserQuota, Verb};
use crate::node::input::{Admin, Proof, Token, Verify, Watch, WatchTarget};
use crate::node::output::{AuditReason, QueryResult};
use crate::protocol::answer::Refusal;
use crate::protocol::command::{Cause, Configure, Force, Kill, Write};
use crate::protocol::key::parse_pattern;
use crate::protocol::lock_set::Part;
use crate::protocol::tag_edit::TagEdit;
use crate::protocol::tags::Tags;
use crate::query::{
    EventQuery, HistoryQuery, Listing, LockSearch, Scope, SessionQuery, TicketQuery,
};
use alloc::boxed::Box;

mod audit_log;
mod cut_off;
mod grant_hint;
mod guessed_ids;
mod history;
mod key_deadlines;
mod metadata_room;
mod outdated_refusals;
mod proposed_requests;
mod quota;
mod recheck;
mod reserved_names;
mod revoked_watches;
mod session_checks;
mod signed_keys;

const YEAR_MS: u64 = 365 * 24 * 3_600_000;

fn configure(world: &mut World, change: Change) {
    let seen = world.nodes[&1]
        .view()
        .machine
        .shared_config()
        .version()
        .change;
    let request = configure_request(seen, change);
    let before = core::mem::replace(&mut world.principal, Principal::Local);
    let tag = world.submit(1, RetryIdentity::None, request);
    world.run(MS * 20);
    assert!(matches!(world.answer(tag), Answer::Configured { .. }));
    world.principal = before;
}

fn configure_request(expect: ChangeId, change: Change) -> ClientRequest {
    ClientRequest::Admin(Admin::Configure(Configure {
        expect,
        by: String::new(),
        change,
    }))
}

fn right(verb: Verb, locks: &str, zone: Option<u32>) -> Right {
    let locks = parse_pattern(locks).unwrap();
    let zone = zone.map(ZoneId::new);
    let quota = UserQuota::NONE;
    Right {
        verb,
        locks,
        zone,
        quota,
    }
}

fn key_of(user: &str) -> Principal {
    Principal::Key(KeyHash::of(user))
}

/// Gives a user a right, and an API key that is the user's name.
fn add_user(world: &mut World, user: &str, right: Right) {
    let change = Change::ApiKey {
        user: user.into(),
        hash: KeyHash::of(user),
        ttl_ms: YEAR_MS,
        is_only: false,
        right: Some(right),
    };
    configure(world, change);
}

/// A single server with a second zone, `prod`, and a user for each verb on `deploy/*`.
fn world() -> World {
    let mut world = World::new(1);
    world.run(MS * 50);
    let (name, quota) = ("prod".into(), Quota::default());
    configure(&mut world, Change::Zone { name, quota });
    for verb in Verb::ALL {
        let granted_right = match verb {
            Verb::Admin | Verb::Backup => Right::unrestricted(verb),
            Verb::Read | Verb::Lock | Verb::Force => right(verb, "deploy/*", Some(0)),
        };
        add_user(&mut world, verb.name(), granted_right);
    }
    world
}

fn request_as(world: &mut World, user: &str, request: ClientRequest) -> Reply {
    world.principal = match user {
        "" => Principal::Local,
        user => key_of(user),
    };
    let tag = world.submit(1, RetryIdentity::None, request);
    world.run(MS * 20);
    world.principal = Principal::Local;
    world.reply(tag).expect("it is answered").clone()
}

fn path(name: &str) -> Key {
    Key::from_path(name).unwrap()
}

fn granted(world: &mut World, user: &str, request: ClientRequest) -> Proof {
    match request_as(world, user, request) {
        Reply::Decided {
            answer: Answer::Granted(grant),
            token: Some(token),
            ..
        } => Proof::of(&grant, token),
        other => panic!("{other:?}"),
    }
}

const fn is_forbidden(reply: &Reply) -> bool {
    matches!(reply, Reply::Failed(Failure::Forbidden(_)))
}

fn cause() -> Cause {
    let (by, reason) = (String::new(), "why not".into());
    Cause { by, reason }
}

fn event_query(lock: &str) -> EventQuery {
    EventQuery {
        of: Scope::Lock(path(lock)),
        after: None,
        limit: 10,
    }
}

fn remove_taint(key: Key) -> ClientRequest {
    ClientRequest::EditTags {
        edit: TagEdit::taints(key, Tags::NONE).removing(&["a"]).unwrap(),
    }
}

/// All queries.
fn queries(lock: &str) -> [Query; 19] {
    let key = || path(lock);
    let (fence, session, ticket) = (Fence::new(7), SessionId::new(7), TicketId::new(7));
    [
        Query::Config,
        Query::Snapshot,
        Query::PausedZones,
        Query::Inspect { key: key() },
        Query::Verify(Verify::fence(key(), fence)),
        Query::OwnedGrant {
            key: key(),
            owner: "ann".into(),
        },
        Query::Pool(Box::default()),
        Query::Holder { fence },
        Query::List(Listing::default()),
        Query::Search(Box::new(LockSearch::new(Listing::default(), "a"))),
        Query::Events(event_query(lock)),
        Query::History(Box::new(HistoryQuery {
            of: Scope::Lock(key()),
            live: None,
        })),
        Query::Position { ticket },
        Query::BarePosition { ticket },
        Query::WaiterNames { key: key() },
        Query::RequestState(RetryIdentity::None),
        Query::Sessions(SessionQuery::default()),
        Query::SessionContents {
            session,
            after: fence,
        },
        Query::Waiting(TicketQuery::default()),
    ]
}

/// Operations for which the client proves a grant.
fn grant_requests(proof: impl Fn() -> Proof, ticket: TicketId) -> [ClientRequest; 6] {
    [
        ClientRequest::release(proof()),
        ClientRequest::ReleaseAtLeast {
            proof: proof(),
            at_least_ms: 1,
        },
        ClientRequest::Adopt { proof: proof() },
        ClientRequest::Transfer {
            proof: proof(),
            to: ticket,
        },
        ClientRequest::Renew {
            proof: proof(),
            ttl_ms: None,
        },
        ClientRequest::Convert(proof().convert(LockSet::one(proof().key, Mode::Shared), 0)),
    ]
}

/// Operations on locks for which the client needs no grant.
fn grantless_requests(lock: &str) -> [ClientRequest; 11] {
    let key = || path(lock);
    let (fence, session, after_ms) = (Fence::new(7), SessionId::new(7), None);
    [
        ClientRequest::Resize {
            key: key(),
            capacity: 2,
        },
        ClientRequest::Force(Force {
            key: key(),
            fence,
            after_ms,
            cause: cause(),
        }),
        ClientRequest::Kill(Kill {
            session,
            cause: cause(),
        }),
        ClientRequest::Write {
            write: Box::new(Write {
                value: Some(Bytes::new()),
                ..Write::on(key())
            }),
            proof: None,
        },
        ClientRequest::Pass {
            key: key(),
            fence: None,
        },
        ClientRequest::TaintPrefix {
            prefix: Key::for_path_prefix(lock).unwrap(),
            taints: Tags::NONE,
        },
        ClientRequest::EditTags {
            edit: TagEdit::labels(key(), Tags::NONE).removing(&["a"]).unwrap(),
        },
        remove_taint(key()),
        remove_taint(Key::for_path_prefix(lock).unwrap()),
        ClientRequest::Admin(Admin::HandOver { to: None }),
        configure_request(ChangeId::new(0), Change::Policy(Policy::default())),
    ]
}

/// All requests. Those about a lock are about this one.
pub(super) fn samples(lock: &str) -> Vec<ClientRequest> {
    let forged = Proof {
        key: path(lock),
        fence: Fence::new(7),
        session: None,
        token: Token([7; 32]),
        bound: None,
    };
    samples_with(lock, &forged, TicketId::new(7))
}

/// All requests, about this lock, grant and waiting claim.
pub(super) fn samples_with(lock: &str, proof: &Proof, ticket: TicketId) -> Vec<ClientRequest> {
    let key = || path(lock);
    let session = SessionId::new(7);
    let proof = || proof.clone();
    let watch = |target| {
        ClientRequest::Watch(Watch {
            what: target,
            wait_ms: 1,
        })
    };
    let position = 1;
    let requests = [
        acquire(lock, 0),
        ClientRequest::Cancel { ticket },
        ClientRequest::CancelBooking {
            owner: "ann".into(),
            key: None,
            pool: crate::protocol::pool::Pool::with_labels(
                crate::query::Selector::parse("kind=phone").unwrap(),
            )
            .map(Box::new),
        },
        ClientRequest::SkipWait {
            ticket,
            newer: Fence::new(1),
        },
        ClientRequest::Withdraw {
            claim: RequestId::new(1),
        },
        ClientRequest::OpenSession {
            ttl_ms: 10_000,
            identifier: Bytes::new(),
            threads: false,
            grace_ms: None,
        },
        ClientRequest::Resume {
            session,
            secret: Token([7; 32]),
        },
        ClientRequest::KeepAlive { session },
        ClientRequest::CloseSession { session },
        watch(WatchTarget::Locks(event_query(lock))),
        watch(WatchTarget::Position { ticket, position }),
        ClientRequest::Servers,
        ClientRequest::Me,
        ClientRequest::Elsewhere {
            zone: "nowhere".into(),
            body: Box::new(acquire(lock, 0)),
        },
        ClientRequest::Explain {
            body: Box::new(acquire(lock, 0)),
            is_stale: true,
        },
    ];
    let reads = queries(lock).into_iter();
    let reads =
        reads.flat_map(|query| [true, false].map(|stale| query.clone().into_request(stale)));
    let requests = requests
        .into_iter()
        .chain(grant_requests(proof, ticket))
        .chain(grantless_requests(lock))
        .chain(reads);
    requests
        .chain(reserved_names::samples(&key(), &proof()))
        .collect()
}

/// The verbs that allow a request about a lock under `deploy/`, and whether a rule must name that
/// lock.
fn allowing_verbs(request: &ClientRequest) -> (&'static [Verb], bool) {
    const ANY: &[Verb] = &Verb::ALL;
    const READ: &[Verb] = &[Verb::Read, Verb::Lock, Verb::Force, Verb::Admin];
    const LOCK: &[Verb] = &[Verb::Lock, Verb::Admin];
    const FORCE: &[Verb] = &[Verb::Force, Verb::Admin];
    const ADMIN: &[Verb] = &[Verb::Admin];
    match request {
        ClientRequest::Acquire(_)
        | ClientRequest::Adopt { .. }
        | ClientRequest::Transfer { .. }
        | ClientRequest::Renew { .. }
        | ClientRequest::Convert(_)
        | ClientRequest::Resize { .. }
        | ClientRequest::Write { .. }
        | ClientRequest::Push { .. }
        | ClientRequest::Pass { .. } => (LOCK, true),
        ClientRequest::Complete { .. }
        | ClientRequest::FailAttempt { .. }
        | ClientRequest::ReportFailure { .. } => (ANY, false),
        ClientRequest::SetLimit { .. }
        | ClientRequest::SetRateLimit { .. }
        | ClientRequest::RemoveLimit { .. } => (ADMIN, false),
        ClientRequest::Cancel { .. }
        | ClientRequest::SkipWait { .. }
        | ClientRequest::Withdraw { .. }
        | ClientRequest::CancelBooking { .. }
        | ClientRequest::OpenSession { .. }
        | ClientRequest::KeepAlive { .. } => (LOCK, false),
        ClientRequest::Release { .. }
        | ClientRequest::ReleaseAtLeast { .. }
        | ClientRequest::Resume { .. }
        | ClientRequest::CloseSession { .. } => (ANY, false),
        ClientRequest::Servers | ClientRequest::Me => (ANY, false),
        ClientRequest::Force(_)
        | ClientRequest::TaintPrefix { .. }
        | ClientRequest::RetryItem { .. }
        | ClientRequest::DropItem { .. }
        | ClientRequest::DropFailedItem { .. } => (FORCE, true),
        ClientRequest::Kill(_) => (FORCE, false),
        ClientRequest::EditTags { edit } => match edit.key().path_prefix() {
            Some(_) => (FORCE, true),
            None if edit.is_of_taints() => (&READ[1..], true),
            None => (LOCK, true),
        },
        ClientRequest::Admin(_) | ClientRequest::Elsewhere { .. } => (ADMIN, false),
        ClientRequest::Explain { body: request, .. } => allowing_verbs(request),
        ClientRequest::Watch(watch) => (READ, matches!(watch.what, WatchTarget::Locks(_))),
        ClientRequest::Read(query) | ClientRequest::Stale(query) => match query {
            Query::Config | Query::PausedZones | Query::Explain(_) => (ADMIN, false),
            Query::Snapshot => (&[Verb::Backup, Verb::Admin], false),
            Query::SessionContents { .. } => (ANY, false),
            Query::OwnedGrant { .. } => (LOCK, true),
            Query::Pool(_) | Query::RequestState(_) => (LOCK, false),
            Query::Inspect { .. }
            | Query::WaiterNames { .. }
            | Query::Verify(_)
            | Query::Events(_)
            | Query::History(_) => (READ, true),
            Query::List(_)
            | Query::Search(_)
            | Query::Holder { .. }
            | Query::Limits(_)
            | Query::Items(_)
            | Query::Queues(_)
            | Query::Position { .. }
            | Query::BarePosition { .. }
            | Query::Sessions(_)
            | Query::Waiting(_) => (READ, false),
        },
    }
}

/// Counts the variants of requests and queries.
fn count_variants(requests: &[ClientRequest]) -> usize {
    let inner = |request: &ClientRequest| match request {
        ClientRequest::Read(query) | ClientRequest::Stale(query) => core::mem::discriminant(query),
        _ => core::mem::discriminant(&Query::Config),
    };
    let mut kinds: Vec<_> = requests
        .iter()
        .map(|request| (core::mem::discriminant(request), inner(request)))
        .collect();
    kinds.dedup();
    kinds.len()
}

#[test]
fn every_command_is_allowed_exactly_to_users_with_the_right() {
    let mut world = world();
    assert_eq!(
        count_variants(&samples("deploy/prod")),
        79,
        "each command is tried"
    );
    for lock in ["deploy/prod", "billing/7"] {
        for request in samples(lock) {
            let (verbs, names_lock) = allowing_verbs(&request);
            for user in Verb::ALL {
                let is_allowed = verbs.contains(&user)
                    && (user == Verb::Admin || !names_lock || lock == "deploy/prod");
                let reply = request_as(&mut world, user.name(), request.clone());
                assert_eq!(
                    is_forbidden(&reply),
                    !is_allowed,
                    "{user:?} {request:?}: {reply:?}"
                );
            }
            // A client of a plain port has all rights.
            assert!(!is_forbidden(&request_as(&mut world, "", request)));
        }
    }
}

#[test]
fn only_the_clusters_secret_lets_servers_in() {
    let mut world = world();
    let seen = world.nodes[&1]
        .view()
        .machine
        .shared_config()
        .version()
        .change;
    let invite = configure_request(
        seen,
        Change::Invite {
            secret_hash: [7; 32],
            role: Role::Voter,
            approve: false,
            ttl_ms: 1000,
        },
    );
    assert!(is_forbidden(&request_as(
        &mut world,
        "admin",
        invite.clone()
    )));
    world.principal = Principal::Root;
    let tag = world.submit(1, RetryIdentity::None, invite);
    world.run(MS * 20);
    assert!(matches!(world.answer(tag), Answer::Configured { .. }));
    let shared = world.nodes[&1].view().machine.shared_config();
    let by = shared.history().next_back().map(|change| &*change.by);
    assert_eq!(by, Some("root"), "the history names the user");
}

#[test]
fn a_refusal_names_the_user_the_operation_and_how_to_allow_it() {
    let mut world = world();
    let failure_text = |reply: Reply| match reply {
        Reply::Failed(failure) => alloc::format!("{failure}"),
        other => panic!("{other:?}"),
    };
    let refused = failure_text(request_as(&mut world, "lock", acquire("billing/7", 0)));
    let expected = "user lock may not lock billing/7 in zone default; an admin can allow it: \
                tenure user allow 'lock' 'lock billing/7' --zone 'default'";
    assert_eq!(refused, expected);
    let unknown = failure_text(request_as(&mut world, "unknown", acquire("a", 0)));
    assert!(unknown.starts_with("unknown API key"), "{unknown}");
    world.principal = Principal::Anonymous;
    let tag = world.submit(1, RetryIdentity::None, ClientRequest::Servers);
    let anonymous = failure_text(world.reply(tag).unwrap().clone());
    assert!(anonymous.starts_with("not authenticated"), "{anonymous}");
}

/// A claim on a lock that users may see, and on one that they may not see.
fn half_hidden_claim(world: &mut World) -> Proof {
    let parts = ["deploy/prod", "secret/x"].map(|name| Part {
        key: path(name),
        mode: Mode::Exclusive,
    });
    let both = Acquire::of(
        LockSet::new(parts.into()).unwrap(),
        Lifetime::Lease { ttl_ms: 60_000 },
    );
    granted(world, "", ClientRequest::Acquire(both))
}

/// The answer to a user. Asserts that it never mentions a hidden lock.
fn query_as_user(world: &mut World, query: Query) -> Reply {
    let reply = request_as(world, "read", ClientRequest::Read(query));
    let text = alloc::format!("{reply:?}");
    assert!(!text.contains("secret"), "{text}");
    reply
}

#[test]
fn answers_leave_out_the_locks_that_a_user_may_not_see() {
    let mut world = world();
    let proof = half_hidden_claim(&mut world);
    request_as(&mut world, "", acquire("secret/y", 0));
    let key = path("deploy/prod");
    let lock = query_as_user(&mut world, Query::Inspect { key: key.clone() });
    assert!(
        matches!(lock, Reply::Read(_, QueryResult::Lock(view)) if view.holders[0].others.is_empty())
    );
    let verify = Verify::fence(key, proof.fence);
    query_as_user(&mut world, Query::Verify(verify));
    let limit = 1;
    let listing = Listing {
        limit,
        ..Listing::default()
    };
    let listed = query_as_user(&mut world, Query::List(listing));
    assert!(
        matches!(listed, Reply::Read(_, QueryResult::Locks(page)) if page.locks.len() == 1 && !page.more)
    );
    let (prefix, selector) = (Bytes::new(), None);
    let query = EventQuery {
        of: Scope::Locks { prefix, selector },
        ..event_query("a")
    };
    let page = query_as_user(&mut world, Query::Events(query));
    assert!(
        matches!(page, Reply::Read(_, QueryResult::Events(page)) if page.transitions.len() == 1)
    );
    // The user may not take the claim either, because it has another lock that the request does not
    // name.
    let force = Force {
        key: path("deploy/prod"),
        fence: proof.fence,
        after_ms: None,
        cause: cause(),
    };
    let refused = request_as(&mut world, "force", ClientRequest::Force(force));
    assert!(is_forbidden(&refused) && !alloc::format!("{refused:?}").contains("secret"));
}

/// A claim on hidden locks looks like one that never existed.
#[test]
fn a_claim_that_a_user_may_not_see_is_not_there() {
    let mut world = world();
    half_hidden_claim(&mut world);
    let waits = request_as(&mut world, "", acquire("secret/x", 10_000));
    let Reply::Decided {
        answer: Answer::Queued { ticket, .. },
        ..
    } = waits
    else {
        panic!("{waits:?}");
    };
    let limit = 10;
    let crowd = TicketQuery {
        limit,
        ..TicketQuery::default()
    };
    let all = query_as_user(&mut world, Query::Waiting(crowd));
    assert!(matches!(all, Reply::Read(_, QueryResult::Waiting(page)) if page.rows.is_empty()));
    for ticket in [ticket, TicketId::new(3)] {
        let reply = request_as(
            &mut world,
            "read",
            ClientRequest::Read(Query::Position { ticket }),
        );
        assert!(matches!(reply, Reply::Read(_, QueryResult::Position(None))));
        let cancelled = request_as(&mut world, "lock", ClientRequest::Cancel { ticket });
        let refused = Answer::Refused(Refusal::NoSuchTicket);
        assert!(matches!(cancelled, Reply::Decided { answer, .. } if answer == refused));
    }
    let machine = world.nodes[&1].view().machine;
    assert!(machine.ticket_view(ZoneId::new(0), ticket).is_some());
}

#[test]
fn a_zone_that_a_user_may_not_see_is_like_one_that_there_is_not() {
    let mut world = world();
    for body in samples("deploy/prod") {
        // These first check that the session belongs to the client, and fail for an unknown one as
        // well.
        let is_proved = matches!(
            body,
            ClientRequest::CloseSession { .. }
                | ClientRequest::Read(Query::SessionContents { .. })
                | ClientRequest::Stale(Query::SessionContents { .. })
        );
        if is_proved
            || matches!(
                body,
                ClientRequest::Elsewhere { .. } | ClientRequest::Admin(_)
            )
        {
            continue;
        }
        let zone = String::from("nowhere");
        let elsewhere = ClientRequest::Elsewhere {
            zone,
            body: Box::new(body.clone()),
        };
        let none = request_as(&mut world, "lock", elsewhere);
        let (tag, mut input) = world.request(RetryIdentity::None, body.clone());
        if let Input::Request { request, .. } = &mut input {
            (request.zone, request.principal) = (ZoneId::new(1), key_of("lock"));
        }
        world.step(1, input);
        world.run(MS * 20);
        let hidden = world.reply(tag).expect("it is answered").clone();
        // The log advances meanwhile, so slots and times differ.
        let text = |reply: &Reply| match reply {
            Reply::Read(_, QueryResult::Servers(_)) | Reply::Read(_, QueryResult::Me(_)) => {
                "who".into()
            }
            Reply::Decided { answer, .. } => alloc::format!("{answer:?}"),
            other => alloc::format!("{other:?}").replace("nowhere", "prod"),
        };
        assert_eq!(text(&none), text(&hidden), "{body:?}");
    }
    let body = Box::new(acquire("a", 0));
    let zone = "nowhere".into();
    let admin = request_as(&mut world, "admin", ClientRequest::Elsewhere { zone, body });
    assert_eq!(admin, Reply::Failed(Failure::NoSuchZone));
}

/// A lock on which a user loses the right ends with its timeout, and the user can still release it.
#[test]
fn a_right_that_is_taken_back_counts_at_once() {
    let mut world = world();
    let proof = granted(&mut world, "lock", acquire("deploy/prod", 0));
    let watch = ClientRequest::Watch(Watch {
        what: WatchTarget::Locks(EventQuery {
            of: Scope::Lock(path("deploy/prod")),
            after: None,
            limit: 10,
        }),
        wait_ms: 1_000,
    });
    world.principal = key_of("lock");
    let watched = world.submit(1, RetryIdentity::None, watch);
    let user = String::from("lock");
    let rule = Rule {
        user: user.clone(),
        right: right(Verb::Lock, "deploy/*", Some(0)),
    };
    configure(&mut world, Change::Disallow(rule));
    let renew = ClientRequest::Renew {
        proof: proof.clone(),
        ttl_ms: None,
    };
    assert!(is_forbidden(&request_as(&mut world, "lock", renew)));
    let released = request_as(&mut world, "lock", ClientRequest::release(proof));
    assert!(matches!(
        released,
        Reply::Decided {
            answer: Answer::Released { .. },
            ..
        }
    ));
    world.run(MS * 1_100);
    assert!(world.reply(watched).is_some_and(is_forbidden));
    configure(&mut world, Change::RemoveUser(user));
    let gone = request_as(&mut world, "lock", ClientRequest::Servers);
    assert!(matches!(gone, Reply::Failed(Failure::Unauthenticated(_))));
}

#[test]
fn rights_that_warn_refuse_nothing_and_say_what_they_would() {
    let mut world = world();
    configure(&mut world, Change::Enforce(Enforcement::Warn));
    let waived_count = |world: &World| {
        let is_waived = |(_, note): &&(u64, OperatorEvent)| matches!(note, OperatorEvent::Audited(audited) if matches!(audited.finding, AuditReason::Waived(_)));
        world.notes.iter().filter(is_waived).count()
    };
    granted(&mut world, "lock", acquire("deploy/prod", 0));
    assert_eq!(waived_count(&world), 0);
    granted(&mut world, "lock", acquire("billing/7", 0));
    assert_eq!(waived_count(&world), 1);
    world.run(MS * 1_000);
    granted(&mut world, "", acquire("billing/8", 0));
    assert_eq!(
        waived_count(&world),
        2,
        "clients without an API key would be refused, too"
    );
    // Rights that are given during a trial without enforcement would outlast it.
    let seen = world.nodes[&1]
        .view()
        .machine
        .shared_config()
        .version()
        .change;
    let admin = Change::Allow(Rule {
        user: "lock".into(),
        right: Right::ADMIN,
    });
    let reply = request_as(&mut world, "lock", configure_request(seen, admin));
    assert!(is_forbidden(&reply), "{reply:?}");
    world.principal = Principal::Anonymous;
    let tag = world.submit(1, RetryIdentity::None, ClientRequest::Servers);
    assert!(matches!(
        world.reply(tag),
        Some(Reply::Failed(Failure::Unauthenticated(_)))
    ));
}

#[test]
fn a_holder_is_found_by_its_fence_only_for_readers_of_its_lock() {
    let mut world = world();
    for (lock, row_count) in [("deploy/prod", 1), ("billing/7", 0)] {
        let fence = granted(&mut world, "admin", acquire(lock, 0)).fence;
        let reply = request_as(
            &mut world,
            "read",
            ClientRequest::Read(Query::Holder { fence }),
        );
        assert!(
            matches!(&reply, Reply::Read(_, QueryResult::Locks(page)) if page.locks.len() == row_count),
            "{reply:?}"
        );
    }
}
