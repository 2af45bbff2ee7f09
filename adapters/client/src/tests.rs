//! Tests of the client with a real node over real sockets. Its disk writes at once.

use crate::{
    Client, Error, GrantEvent, Key, Lifetime, Listing, Loss, Mode, Options, Order, Selector,
    SessionOptions, Token, Verify, codes,
};
use server::Server;
use std::future::Future;
use std::time::Duration;
use tenure_core::base::time::ClusterTime;
use tenure_core::config::{Change, Config, Policy};
use tenure_core::protocol::key::encode_path_prefix;
use tenure_rt::{block_on, clock, spawn};

mod api_key;
mod bookings;
mod claims;
mod convert;
mod discovery;
mod guard_end;
mod guard_events;
mod handover;
mod items;
mod metadata;
mod nearest;
mod no_orphans;
mod operators;
mod ports;
mod readme;
mod resume;
mod server;
mod transfer;
mod watch;

const TIMEOUT: Duration = Duration::from_secs(20);
/// When a test counts as hung. Some compute for seconds, and a busy machine gives them a tenth of a core.
const HUNG_AFTER: Duration = Duration::from_secs(120);

/// Runs a test with a time limit.
fn test<F: Future<Output = ()>>(body: F) {
    let body = with_time_limit(body);
    block_on(body).expect("the runtime starts");
}

async fn with_time_limit<F: Future<Output = ()>>(body: F) {
    let done = clock::timeout(HUNG_AFTER, body).await;
    assert!(done.is_some(), "the test hangs");
}

fn client(server: &Server) -> Client {
    Client::connect(Options::new([server.address()])).expect("the options are good")
}

fn session_of(ttl_ms: u64) -> SessionOptions {
    SessionOptions {
        ttl: Duration::from_millis(ttl_ms),
        identifier: String::new(),
        one_thread: false,
        grace: None,
    }
}

fn in_session(server: &Server, ttl_ms: u64) -> Client {
    let options = Options::new([server.address()]).session(session_of(ttl_ms));
    Client::connect(options).expect("the options are good")
}

fn path(name: &str) -> Key {
    Key::from_path(name).expect("a good path")
}

#[test]
fn a_lock_is_taken_seen_and_given_back() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let guard = client.lock("a/b").holder("alice").acquire().await;
        let guard = guard.expect("it is free");
        assert_eq!(guard.grant().life, Lifetime::Lease { ttl_ms: 30_000 });
        assert!(matches!(guard.news(), GrantEvent::Until(Some(until)) if until > clock::now()));

        let seen = client
            .inspect(path("a/b"))
            .await
            .expect("the server answers");
        assert_eq!(seen.value.holders.len(), 1);
        assert_eq!(seen.value.holders[0].holder, "alice");
        assert_eq!(seen.value.holders[0].fence, guard.fence());

        let again = client.lock("a/b").try_acquire().await;
        let refused = again.expect_err("it is held");
        assert!(refused.is_held(), "{refused}");
        let no = refused.rejection().expect("by the service");
        assert_eq!(no.by[0].holder, "alice");

        let fence = guard.fence();
        assert!(!guard.release().await.expect("the server answers"));
        let guard = client.lock("a/b").shared().acquire().await.expect("free");
        assert!(guard.fence() > fence);
        assert_eq!(guard.grant().parts.first().mode, Mode::Shared);
    });
}

fn page(prefix: &str, after: Option<Key>, limit: usize) -> Listing {
    Listing {
        prefix: encode_path_prefix(prefix),
        after,
        limit,
        ..Listing::default()
    }
}

#[test]
fn the_locks_are_listed_and_the_servers_named() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let mut guards = Vec::new();
        for name in ["a/1", "a/2", "a/3", "b/1"] {
            guards.push(client.lock(name).acquire().await.expect("it is free"));
        }
        let first = client.list(page("a/", None, 2)).await;
        let first = first.expect("the server answers").value;
        assert!(first.more);
        let last = first.locks.last().expect("two of them").key.clone();
        assert_eq!(last, path("a/2"));
        let rest = client.list(page("a/", Some(last), 2)).await;
        let rest = rest.expect("the server answers").value;
        assert!(!rest.more);
        assert_eq!(rest.locks.len(), 1);
        let chosen = Listing {
            selector: Some(Selector::parse(r#"_path > "a/1""#).expect("it is one")),
            order: Order::parse("-_path").expect("it is one"),
            limit: 2,
            ..Listing::default()
        };
        let chosen = client.list(chosen).await.expect("the server answers").value;
        let names = chosen.locks.iter().filter_map(|lock| lock.key.path());
        assert_eq!(names.collect::<Vec<_>>(), ["b/1", "a/3"]);
        assert!(chosen.more);

        let servers = client.servers().await.expect("the server answers");
        assert_eq!(servers.servers.len(), 1);
        assert!(servers.servers[0].leader);
        assert_eq!(servers.servers[0].client, server.address());
    });
}

#[test]
fn a_waiter_gets_the_lock_when_its_holder_drops_it() {
    test(async {
        let server = Server::start().await;
        let (alice, bob) = (client(&server), client(&server));
        let guard = alice.lock("x").acquire().await.expect("it is free");
        let fence = guard.fence();
        let waits = bob.lock("x").wait(TIMEOUT);
        let waits = spawn(async move { waits.acquire().await });
        wait_for_lock(&alice, "x", |view| view.waiting == 1).await;
        drop(guard);
        let guard = waits.await.expect("the task lives").expect("it is granted");
        assert!(guard.fence() > fence);
    });
}

/// Reads the lock until it is as expected.
async fn wait_for_lock(client: &Client, name: &str, good: impl Fn(&crate::LockView) -> bool) {
    loop {
        let seen = client
            .inspect(path(name))
            .await
            .expect("the server answers");
        if good(&seen.value) {
            return;
        }
        clock::sleep(Duration::from_millis(1)).await;
    }
}

#[test]
fn a_claim_whose_future_is_dropped_leaves_its_queue() {
    test(async {
        let server = Server::start().await;
        let (alice, bob) = (client(&server), client(&server));
        let _guard = alice.lock("x").acquire().await.expect("it is free");
        let waits = bob.lock("x").wait(TIMEOUT);
        let waits = spawn(async move { waits.acquire().await });
        wait_for_lock(&alice, "x", |view| view.waiting == 1).await;
        waits.abort();
        wait_for_lock(&alice, "x", |view| view.waiting == 0).await;
        // Bob's connection still works.
        assert!(bob.lock("y").acquire().await.is_ok());
    });
}

#[test]
fn a_client_that_finishes_leaves_nothing_behind() {
    test(async {
        let server = Server::start().await;
        let (alice, bob) = (client(&server), client(&server));
        let _guard = alice.lock("x").acquire().await.expect("it is free");
        let waits = bob.lock("x").wait(TIMEOUT);
        let waits = spawn(async move { waits.acquire().await });
        wait_for_lock(&alice, "x", |view| view.waiting == 1).await;
        let other = bob.lock("y").acquire().await.expect("it is free");
        waits.abort();
        drop(other);
        bob.finish().await;
        let x = alice.inspect(path("x")).await.expect("the server answers");
        assert_eq!(x.value.waiting, 0);
        let y = alice.inspect(path("y")).await.expect("the server answers");
        assert!(y.value.holders.is_empty());
    });
}

#[test]
fn a_wait_that_ends_is_a_refusal_that_names_the_holder() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let _guard = client.lock("x").holder("alice").acquire().await;
        let wait = Duration::from_millis(20);
        let refused = client.lock("x").wait(wait).acquire().await;
        let refused = refused.expect_err("it is held");
        assert!(refused.is(codes::WAIT_TIMEOUT), "{refused}");
        let no = refused.rejection().expect("by the service");
        assert_eq!(no.by[0].holder, "alice");
    });
}

#[test]
fn a_lease_is_renewed_as_long_as_its_guard_lives() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let ttl = Duration::from_millis(500);
        let mut guard = client.lock("x").ttl(ttl).acquire().await.expect("free");
        let first = guard.until();
        for _ in 0..3 {
            let GrantEvent::Until(_) = guard.changed().await else {
                panic!("a renewal is answered");
            };
        }
        assert!(guard.until() > first);
    });
}

#[test]
fn a_session_keeps_its_locks_and_takes_them_along_at_its_end() {
    test(async {
        let server = Server::start().await;
        let other = client(&server);
        let client = in_session(&server, 500);
        let mut guard = client.lock("x").acquire().await.expect("it is free");
        assert_eq!(guard.grant().life, Lifetime::Session);
        for _ in 0..3 {
            assert!(matches!(guard.changed().await, GrantEvent::Until(Some(_))));
        }
        client.close_session().await.expect("the server answers");
        assert_eq!(guard.lost().await, Loss::Session);
        assert!(other.lock("x").try_acquire().await.is_ok());
    });
}

#[test]
fn the_last_handle_closes_the_session() {
    test(async {
        let server = Server::start().await;
        let other = client(&server);
        let client = in_session(&server, 60_000);
        let guard = client.lock("x").acquire().await.expect("it is free");
        guard.leave();
        drop(client);
        wait_for_lock(&other, "x", |view| view.holders.is_empty()).await;
    });
}

#[test]
fn a_guard_is_lost_when_its_time_is_over_and_no_server_answers() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let ttl = Duration::from_millis(500);
        let begin = clock::now();
        let mut guard = client.lock("x").ttl(ttl).acquire().await.expect("free");
        server.stop();
        assert_eq!(guard.lost().await, Loss::Time);
        let end = clock::now();
        // Renewed once or twice before the stop.
        assert!(end.since(begin) < ttl * 2, "{:?}", end.since(begin));
    });
}

#[test]
fn a_broken_connection_is_made_again_and_nothing_is_lost() {
    test(async {
        let server = Server::start().await;
        let client = in_session(&server, 10_000);
        let guard = client.lock("x").acquire().await.expect("it is free");
        let call = {
            let client = client.clone();
            spawn(async move { client.lock("x").wait(TIMEOUT).acquire().await })
        };
        wait_for_lock(&client, "x", |view| view.waiting == 1).await;
        server.disconnect_all();
        let seen = client
            .inspect(path("x"))
            .await
            .expect("it is connected again");
        assert_eq!(seen.value.holders[0].fence, guard.fence());
        assert_eq!(seen.value.waiting, 1, "the claim kept its place, once");
        assert!(matches!(guard.news(), GrantEvent::Until(Some(_))));
        guard.release().await.expect("the server answers");
        let next = call.await.expect("the task lives");
        assert!(next.is_ok());
    });
}

#[test]
fn a_waiter_is_told_that_the_queue_moves() {
    test(async {
        let server = Server::start().await;
        let session = in_session(&server, 10_000);
        let guard = session.lock("x").acquire().await.expect("it is free");
        let mut waiting = Vec::new();
        for already in 1..=2 {
            let session = session.clone();
            let call = async move { session.lock("x").wait(TIMEOUT).acquire().await };
            waiting.push(spawn(call));
            wait_for_lock(&client(&server), "x", |view| view.waiting == already).await;
        }
        let seen = session.inspect(path("x")).await.expect("it answers");
        let last = seen.value.waiters[1].ticket;
        let moved = spawn({
            let session = session.clone();
            async move { session.place_after(last, 2).await }
        });
        guard.release().await.expect("it answers");
        let moved = moved.await.expect("the task lives").expect("it answers");
        assert_eq!(moved.value.map(|place| place.position), Some(1));
    });
}

#[test]
fn a_server_that_is_not_there_does_no_harm_beside_one_that_is() {
    test(async {
        let server = Server::start().await;
        for _ in 0..4 {
            // Whichever server the client tries first.
            let options = Options::new(["127.0.0.1:1".to_owned(), server.address()]);
            let client = Client::connect(options).expect("the options are good");
            assert!(client.servers().await.is_ok());
        }
    });
}

#[test]
fn without_a_server_a_call_ends_when_its_patience_does() {
    test(async {
        let options = Options::new(["127.0.0.1:1"]).patience(Duration::from_millis(100));
        let client = Client::connect(options).expect("the options are good");
        let failed = client.lock("x").acquire().await.expect_err("no service");
        assert!(failed.is_no_service(), "{failed}");
    });
}

#[test]
fn a_thousand_calls_at_once_go_through_one_connection() {
    test(async {
        let server = Server::start().await;
        let client = in_session(&server, 60_000);
        let mut tasks = Vec::new();
        for number in 0..1_000 {
            let client = client.clone();
            tasks.push(spawn(async move {
                let guard = client.lock(&format!("k/{number}")).acquire().await?;
                guard.release().await
            }));
        }
        for task in tasks {
            let already = task.await.expect("the task lives").expect("it works");
            assert!(!already);
        }
        assert_eq!(server.connections(), 1);
    });
}

#[test]
fn what_can_not_work_is_said_before_anything_is_sent() {
    test(async {
        let no_servers: [&str; 0] = [];
        assert!(matches!(
            Client::connect(Options::new(no_servers)),
            Err(Error::Options(_))
        ));
        let session = SessionOptions {
            ttl: Duration::from_secs(10),
            identifier: "x".repeat(1025),
            one_thread: false,
            grace: None,
        };
        let options = Options::new(["127.0.0.1:1"]).session(session);
        assert!(matches!(Client::connect(options), Err(Error::Options(_))));
        let client = Client::connect(Options::new(["127.0.0.1:1"])).expect("good");
        let long = client.lock(&"n".repeat(2048)).acquire().await;
        assert!(matches!(long, Err(Error::Key(_))));
        let holder = "h".repeat(129);
        let long = client.lock("x").holder(&holder).acquire().await;
        assert!(matches!(
            long,
            Err(Error::Failed(crate::Failed::Invalid(_)))
        ));
    });
}

#[test]
fn what_one_server_says_by_itself_has_a_label() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let guard = client.lock("a/b").holder("alice").acquire().await;
        let guard = guard.expect("it is free");
        let fresh = client.inspect(path("a/b")).await.expect("it answers");
        let stale = client.inspect_stale(path("a/b")).await;
        let stale = stale.expect("it answers");
        assert_eq!((fresh.is_stale, stale.is_stale), (false, true));
        assert_eq!(stale.value.holders[0].fence, guard.fence());
        let all = client.list_stale(page("", None, 10)).await;
        let all = all.expect("it answers");
        assert!(all.is_stale && all.slot >= fresh.slot);
        assert_eq!(all.value.locks.len(), 1);
        let fresh = client.list(page("", None, 10)).await;
        assert!(!fresh.expect("it answers").is_stale);
    });
}

#[test]
fn another_configuration_is_noticed_with_the_next_keep_alive() {
    test(async {
        let server = Server::start().await;
        let client = in_session(&server, 1_000);
        let known = client.config_moved(None).await;
        let known = known.expect("a server says hello");
        assert_eq!(known, server.config().shared().version());
        let (before, change) = (server.config(), Change::Policy(Policy::default()));
        let at = tenure_core::base::ids::Slot::new(5);
        let shared = before.shared();
        let shared = shared.apply(at, ClusterTime::ZERO, "ann", known.change, &change);
        let shared = shared.expect("no other client changes anything");
        let after = shared.version();
        server.set_config(Config::from_shared(before.me(), shared).expect("it is a member"));
        let moved = client.config_moved(Some(known)).await;
        assert_eq!(moved.expect("the client lives"), after);
        assert_eq!(client.config(), Some(after));
    });
}

#[test]
fn a_third_party_learns_whether_a_grant_holds() {
    test(async {
        let server = Server::start().await;
        let (holder, store) = (in_session(&server, 10_000), in_session(&server, 10_000));
        let guard = holder.lock("files/7").holder("ann").acquire().await;
        let guard = guard.expect("it is free");
        let (fence, proof) = (guard.fence(), guard.proof());
        let by_fence = Verify::fence(path("files/7"), fence);
        for verify in [by_fence.clone(), proof.clone().into()] {
            let seen = store.verify(verify).await.expect("the server answers");
            let held = seen.value.held.expect("it holds");
            assert_eq!(
                (&held.holder[..], held.fence, seen.value.highest),
                (&b"ann"[..], fence, Some(fence))
            );
        }
        let wrong = Verify {
            token: Some(Token([0; 32])),
            ..by_fence.clone()
        };
        let refused = store.verify(wrong).await.expect_err("the token is wrong");
        assert!(refused.is(codes::BAD_PROOF), "{refused}");
        guard.release().await.expect("the server answers");
        for verify in [by_fence, proof.into()] {
            let seen = store.verify(verify).await.expect("the server answers");
            assert_eq!((seen.value.held, seen.value.highest), (None, None));
        }
    });
}
