//! A guard decides how its grant ends, even if news of the grant overtakes the guard's last command.

use super::{Server, TIMEOUT, client, path, test, wait_for_lock};
use crate::client_handle::PendingCall;
use crate::connection_task::{BATCH_MAX, DriverMessage};
use crate::{Client, Fence, Guard, Lifetime, Mode};
use std::time::Duration;
use tenure_core::client::ClientCall;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::command::Acquire;
use tenure_core::protocol::lock_set::LockSet;

const TTL: Duration = Duration::from_hours(2);

/// Shortens the lease, and fills the batch. The client's task therefore publishes the new deadline
/// before it reads any later command.
async fn queue_news(client: &Client, guard: &Guard) -> PendingCall {
    let renew = ClientRequest::Renew {
        proof: guard.proof(),
        ttl_ms: Some(3_600_000),
    };
    let call = client.start_call(ClientCall::Request(renew)).await;
    for _ in 0..BATCH_MAX {
        client.notify_driver(DriverMessage::Check(Fence::default()));
    }
    call.expect("the client runs")
}

#[test]
fn a_lock_that_is_left_stays_held() {
    test(async {
        let server = Server::start().await;
        let holder = client(&server);
        let guard = holder.lock("x").ttl(TTL).acquire().await.expect("free");
        let _renewal = queue_news(&holder, &guard).await;
        guard.leave();
        holder.finish().await;
        let seen = client(&server).inspect(path("x")).await;
        assert_eq!(seen.expect("it answers").value.holders.len(), 1);
    });
}

#[test]
fn a_dropped_guard_keeps_its_minimum_time() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let request = client.lock("x").ttl(TTL).at_least(Duration::from_mins(30));
        let guard = request.acquire().await.expect("it is free");
        let _renewal = queue_news(&client, &guard).await;
        drop(guard);
        wait_for_lock(&client, "x", |view| view.holders.is_empty()).await;
        let again = client.lock("x").try_acquire().await;
        assert!(again.expect_err("it is closed").is_held());
    });
}

#[test]
fn a_dropped_item_counts_as_a_failed_attempt() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        client.push("q", "data").send().await.expect("it is pushed");
        let take = async || {
            let taken = client.take("q").ttl(TTL).wait(TIMEOUT).acquire().await;
            taken.expect("the item is ready in time")
        };
        let taken = take().await;
        let _renewal = queue_news(&client, &taken).await;
        drop(taken);
        assert_eq!(take().await.item().attempts, 2);
    });
}

#[test]
fn a_grant_without_a_guard_or_a_command_is_released() {
    test(async {
        let server = Server::start().await;
        let client = client(&server);
        let parts = LockSet::one(path("x"), Mode::Exclusive);
        let claim = ClientCall::Acquire {
            acquire: Acquire::of(parts, Lifetime::Lease { ttl_ms: 3_000 }),
            renew: true,
            timeout: None,
        };
        drop(client.call(claim).await.expect("it is free"));
        wait_for_lock(&client, "x", |view| view.holders.is_empty()).await;
    });
}
