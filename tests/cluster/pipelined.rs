//! A client that sends many queries before it reads their answers.

use std::time::Instant;
use tenure_core::base::ids::RequestId;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::protocol::command::{RetryIdentity, Write};
use tenure_core::protocol::key::Key;
use tenure_core::query::Listing;
use tenure_core::wire::client::ServerMessage;
use tenure_tests::members::{Members, PATIENCE};
use tenure_tests::native::Native;

/// The locks of a page, each with 4 KiB of data.
const LOCKS: usize = 40;

fn assert_is_page(message: &ServerMessage) {
    let is_whole = matches!(message, ServerMessage::Locks(_, page) if page.locks.len() == LOCKS);
    assert!(is_whole, "{message:?}");
}

/// Connections take turns. So without backpressure the first client would have 400 unread pages when
/// the second is done, which is twice as much as a server keeps for a connection.
#[test]
fn a_thousand_lists_wait_for_their_client_and_are_all_answered() {
    let mut members = Members::bootstrap(1);
    members.leader(PATIENCE);
    let connect = || Native::connect(members.client(1), PATIENCE).expect("it listens");
    let (mut slow, mut other) = (connect(), connect());
    let mut request = |request: &ClientRequest| {
        let answered = other.request(
            RequestId::default(),
            &RetryIdentity::None,
            request,
            PATIENCE,
        );
        answered.expect("it answers").message
    };
    for number in 0..LOCKS {
        let write = Box::new(Write {
            value: Some(vec![b'v'; 4096].into()),
            ..Write::on(Key::from_path(&number.to_string()).expect("it is a name"))
        });
        request(&ClientRequest::Write { write, proof: None });
    }
    let list = ClientRequest::Read(Query::List(Listing {
        limit: LOCKS,
        ..Listing::default()
    }));
    for id in (1..=1000).map(RequestId::new) {
        slow.send_request(id, &RetryIdentity::None, &list)
            .expect("it reads");
    }
    (0..400).for_each(|_| assert_is_page(&request(&list)));
    for _ in 0..1000 {
        let received = slow.receive(Instant::now() + PATIENCE);
        assert_is_page(&received.expect("it answers").message);
    }
}
