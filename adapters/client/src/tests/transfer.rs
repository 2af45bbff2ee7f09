//! Transfer of a lock to a waiting client.

use super::*;
use crate::{Guard, TicketId};

/// The tickets of the two clients that wait for `x`, in order.
async fn waiting_tickets(by: &Client) -> Vec<TicketId> {
    wait_for_lock(by, "x", |view| view.waiters.len() == 2).await;
    let seen = by.inspect(path("x")).await.expect("the server answers");
    let waiters = seen.value.waiters.iter();
    waiters.map(|waiter| waiter.ticket).collect()
}

#[test]
fn the_second_waiter_is_next_if_the_holder_says_so() {
    test(async {
        let server = Server::start().await;
        let (alice, bob) = (in_session(&server, 10_000), in_session(&server, 10_000));
        let guard = alice.lock("x").acquire().await.expect("it is free");
        let fence = guard.fence();
        let wait = Duration::from_secs(60);
        let first = spawn(bob.lock("x").wait(wait).acquire());
        wait_for_lock(&alice, "x", |view| view.waiters.len() == 1).await;
        let second = spawn(client(&server).lock("x").wait(wait).acquire());
        let tickets = waiting_tickets(&alice).await;
        // The ticket does not wait for this lock. The guard stays valid.
        let refused = guard.transfer(TicketId::new(7)).await;
        let refused = refused.expect_err("there is no such ticket");
        assert!(refused.error.is(codes::NO_SUCH_TICKET), "{refused}");
        let guard = refused.guard.expect("it is still held");
        assert!(matches!(guard.news(), GrantEvent::Until(Some(_))));
        guard
            .transfer(tickets[1])
            .await
            .expect("the claim waits for it");
        let second: Guard = second.await.expect("it ends").expect("it is granted");
        assert!(second.fence() > fence);
        second.release().await.expect("the server answers");
        let first = first.await.expect("it ends").expect("it is granted");
        first.release().await.expect("the server answers");
    });
}

/// A client does not remember each lock that it released.
#[test]
fn a_client_forgets_the_locks_that_it_released() {
    test(async {
        let server = Server::start().await;
        let alice = client(&server);
        let guard = alice.lock("x").acquire().await.expect("it is free");
        let mut news = guard.event_receiver();
        guard.release().await.expect("the server answers");
        // The channel closes when the client has forgotten the grant.
        while news.changed().await.is_ok() {}
    });
}
