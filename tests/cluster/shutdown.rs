//! A server that is asked to stop.

use rustix::process::Signal;
use std::time::{Duration, Instant};
use tenure_core::base::ids::RequestId;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Lifetime, Mode, RetryIdentity};
use tenure_core::wire::client::ServerMessage;
use tenure_tests::members::{Members, PATIENCE};
use tenure_tests::native::{Native, acquire};

/// The server answers forwarded requests before it stops, even if the leader answers late.
#[test]
fn a_server_that_is_asked_to_stop_answers_first() {
    let mut members = Members::new(3);
    members.start_all();
    let leader = members.leader(PATIENCE);
    let follower = 1 + leader % 3;
    let mut native = Native::connect(members.client(follower), PATIENCE).expect("it listens");
    // The leader is stopped, so forwarded requests wait.
    members.signal(leader, Signal::STOP);
    let (id, then) = (RequestId::new(7), RequestId::new(8));
    let claim = acquire(
        "stop",
        Mode::Exclusive,
        Lifetime::Static,
        Duration::ZERO,
        "",
    );
    native
        .send_request(id, &RetryIdentity::Key(id), &claim)
        .expect("it is connected");
    native
        .send_request(then, &RetryIdentity::None, &ClientRequest::Servers)
        .expect("it is connected");
    let until = Instant::now() + PATIENCE;
    let message = native.receive(until).expect("it answers");
    assert_eq!(
        message.id, then,
        "it took the claim before, and owes the answer"
    );
    members.signal(follower, Signal::TERM);
    members.signal(leader, Signal::CONT);
    let received = native.receive(until).expect("it answers before it goes");
    let is_granted = |answer: &Answer| matches!(answer, Answer::Granted(_));
    assert!(
        matches!(&received.message, ServerMessage::Decided { answer, .. } if is_granted(answer)),
        "{received:?}"
    );
    let status = members.process(follower).wait_for_exit(PATIENCE);
    assert!(status.success(), "{status}");
}
