//! No lock stays held without a holder.

use super::*;
use crate::{Fence, Proof};
use tenure_core::client::ClientCall;
use tenure_core::protocol::command::Acquire;
use tenure_core::protocol::lock_set::LockSet;

/// A client with little patience for each call.
fn short_timeout_client(server: &Server) -> Client {
    let options = Options::new([server.address()]).patience(Duration::from_millis(100));
    Client::connect(options).expect("the options are good")
}

#[test]
fn a_background_release_reaches_a_server_that_is_back() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let guard = client.lock("x").forever().acquire().await.expect("free");
        server.stop();
        let timed_out = clock::timeout(Duration::from_millis(20), guard.release()).await;
        assert!(timed_out.is_none(), "no server is there");
        server.resume();
        wait_for_lock(&client, "x", |view| view.holders.is_empty()).await;
    });
}

#[test]
fn a_release_whose_patience_is_over_comes_to_a_server_that_is_back() {
    test(async {
        let server = Server::start().await;
        let client = short_timeout_client(&server);
        let guard = client.lock("x").forever().acquire().await.expect("free");
        server.stop();
        let failed = guard.release().await.expect_err("no server is there");
        assert!(failed.is_no_service() && !failed.is_without_effect());
        server.resume();
        let other = super::client(&server);
        wait_for_lock(&other, "x", |view| view.holders.is_empty()).await;
    });
}

#[test]
fn a_finishing_client_waits_for_a_server_that_comes_back() {
    test(async {
        let server = Server::start().await;
        let (client, other) = (client(&server), client(&server));
        let guard = client.lock("x").forever().acquire().await.expect("free");
        server.stop();
        drop(guard);
        let finish = spawn(client.finish());
        clock::sleep(Duration::from_millis(600)).await;
        server.resume();
        finish.await.expect("it ends");
        let seen = other.inspect(path("x")).await.expect("it answers");
        assert!(seen.value.holders.is_empty());
    });
}

#[test]
fn a_finishing_client_without_a_server_waits_no_longer_than_for_a_call() {
    test(async {
        let server = Server::start().await;
        let client = short_timeout_client(&server);
        let guard = client.lock("x").forever().acquire().await.expect("free");
        server.stop();
        drop(guard);
        client.finish().await;
    });
}

#[test]
fn any_number_of_guards_may_be_dropped_at_once() {
    test(async {
        let server = Server::start().await;
        let (client, other) = (client(&server), client(&server));
        let mut guards = Vec::new();
        for number in 0..1_500 {
            let lock = client.lock(&format!("k/{number}")).forever();
            guards.push(lock.acquire().await.expect("it is free"));
        }
        drop(guards);
        client.finish().await;
        let left = other.list(page("k/", None, 10)).await;
        assert!(left.expect("it answers").value.locks.is_empty());
    });
}

/// The answer has arrived, and its caller went away without reading it.
#[test]
fn a_grant_that_was_not_heard_of_is_given_back() {
    test(async {
        let server = Server::start().await;
        let (client, other) = (client(&server), client(&server));
        let parts = LockSet::one(path("x"), Mode::Exclusive);
        let acquire = Acquire::of(parts, Lifetime::Static);
        let renew = true;
        let pending = client
            .start_call(ClientCall::Acquire {
                acquire,
                renew,
                timeout: None,
            })
            .await;
        wait_for_lock(&other, "x", |view| !view.holders.is_empty()).await;
        // The same connection brings both answers, in order.
        client.inspect(path("x")).await.expect("it answers");
        drop(pending);
        wait_for_lock(&other, "x", |view| view.holders.is_empty()).await;
    });
}

#[test]
fn a_claim_in_a_session_whose_future_is_dropped_leaves_its_queue() {
    test(async {
        let server = Server::start().await;
        let (alice, bob) = (client(&server), in_session(&server, 60_000));
        let _guard = alice.lock("x").acquire().await.expect("it is free");
        let waits = bob.lock("x").wait(TIMEOUT);
        let waits = spawn(async move { waits.acquire().await });
        wait_for_lock(&alice, "x", |view| view.waiting == 1).await;
        waits.abort();
        wait_for_lock(&alice, "x", |view| view.waiting == 0).await;
    });
}

/// An election and the guard of a lost lock hold nothing.
#[test]
fn a_client_finishes_beside_what_is_not_used_any_more() {
    test(async {
        let server = Server::start().await;
        let (ours, other) = (client(&server), client(&server));
        let election = ours.election("seat").expect("a good path");
        let seat = election.campaign("here").await.expect("it is free");
        let mut lost = ours.lock("x").forever().acquire().await.expect("free");
        other.release(lost.proof()).await.expect("it answers");
        let finish = spawn(ours.finish());
        lost.lost().await;
        assert!(!finish.is_finished(), "the seat is held");
        seat.resign().await.expect("it answers");
        // The lost guard has a request for events under way, which a server may keep for 15 s.
        let ended = clock::timeout(TIMEOUT / 2, finish).await;
        ended.expect("it ends soon").expect("no panic");
        let closed = election.leader().await;
        assert!(matches!(closed, Err(Error::Closed)), "{closed:?}");
    });
}

fn unused_address() -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("it is bound");
    address.to_string()
}

/// A mistyped port fails early.
#[test]
fn a_call_fails_when_all_servers_refuse_connections() {
    test(async {
        let options = Options::new([unused_address(), unused_address()]);
        let options = options.refusals(Duration::from_millis(1));
        let client = Client::connect(options).expect("the options are good");
        let failed = client.lock("x").acquire().await.expect_err("no server");
        assert!(failed.is_no_service() && failed.is_without_effect());
        let proof = Proof {
            key: path("x"),
            fence: Fence::new(1),
            session: None,
            token: Token([0; 32]),
            bound: None,
        };
        let failed = client.release(proof).await.expect_err("no server");
        assert!(failed.is_without_effect(), "it is not tried later");
    });
}
