//! A request is repeated until a server answers, and never sent as another one by mistake.

use super::*;
use crate::base::limits::SESSION_WINDOW;
use crate::wire::codes;

#[test]
fn a_call_before_there_is_a_connection_is_sent_when_there_is_one() {
    let mut world = World::without_session();
    world.unreachable = true;
    world.fail_over();
    world.call(ClientCall::Request(ClientRequest::Servers));
    assert!(world.requests.is_empty());
    world.unreachable = false;
    world.advance(3_000);
    assert_eq!(world.requests[0].request.body, ClientRequest::Servers);
}

#[test]
fn when_a_server_dies_the_next_is_asked_at_once_and_then_they_get_a_rest() {
    let mut world = World::new(3, None);
    world.unreachable = true;
    world.fail_over();
    world.advance(0);
    let mut servers = world.servers.clone();
    assert_eq!(servers.len(), 3, "each once, without waiting");
    servers.sort_unstable();
    assert_eq!(servers, [0, 1, 2]);
    world.advance(60_000);
    let rounds = world.servers.len() / 3;
    assert!((30..60).contains(&rounds), "{rounds} rounds in a minute");
}

#[test]
fn a_silent_server_is_pinged_and_given_up() {
    let mut world = World::without_session();
    world.call(ClientCall::Request(ClientRequest::Servers));
    let link = world.connection.take().unwrap(); // it neither receives nor sends anything
    world.advance(1_900);
    assert_eq!(world.servers.len(), 1);
    world.advance(200);
    assert_eq!(world.servers.len(), 2);
    assert_eq!(world.requests[0].request.body, ClientRequest::Servers);
    // Bytes from the old connection are ignored.
    let bytes = Bytes::from_static(b"\xff\xff");
    let link = link.0;
    world.step(Input::Received { link, bytes });
    assert_eq!(world.servers.len(), 2);
}

#[test]
fn a_server_that_has_queued_the_claim_and_answers_pings_is_kept() {
    let mut world = World::without_session();
    world.call(acquire(LEASE, 20_000));
    let number = world.requests.remove(0).number;
    world.reply(number, &queued());
    world.advance(20_000);
    assert_eq!(world.servers.len(), 1);
}

#[test]
fn a_server_of_another_cluster_is_left() {
    let mut world = World::without_session();
    world.client.settings.cluster = Some(ClusterId([8; 16]));
    world.call(ClientCall::Request(ClientRequest::Servers));
    world.fail_over();
    world.advance(1_000);
    assert!(world.servers.len() > 2);
    assert!(world.requests.is_empty(), "nothing is asked of it");
}

#[test]
fn bytes_of_no_sense_end_the_connection() {
    let mut world = World::without_session();
    let link = world.client.link.id();
    let bytes = Bytes::from_static(b"\x90\x05\xff\xff");
    world.step(Input::Received { link, bytes });
    assert_eq!(world.servers.len(), 2);
}

#[test]
fn the_session_is_opened_once_however_often_it_is_asked_for() {
    let mut world = World::new(2, Some(10_000));
    let first = world.requests[0].request.client;
    assert!(matches!(first, command::RetryIdentity::Key(_)));
    world.advance(1_000);
    world.fail_over();
    assert_eq!(world.requests[0].request.client, first);
    let mut away = World::new(2, Some(10_000));
    let first = away.requests[0].request.client;
    away.advance(50_000);
    assert!(
        away.servers.len() > 2,
        "none of them gets all of the patience"
    );
    assert_eq!(away.requests[0].request.client, first);
    world.answer(&opened());
    let until = world
        .client
        .session
        .open
        .as_ref()
        .map(|open| open.valid_until());
    let expected = world.now.plus(Duration::from_millis(8_990));
    assert_eq!(until, Some(expected), "from the first send");
}

#[test]
fn a_claim_keeps_its_number_over_servers_and_confirms_what_was_answered() {
    let mut world = World::with_session();
    let number = |world: &World, at: usize| match world.requests[at].request.client {
        command::RetryIdentity::Session {
            seq, done_through, ..
        } => (seq.get(), done_through.get()),
        other => panic!("{other:?}"),
    };
    for _ in 0..3 {
        world.call(acquire(Lifetime::Session, 0));
    }
    let numbers: Vec<_> = (0..3).map(|at| number(&world, at)).collect();
    assert_eq!(numbers, [(1, 0), (2, 0), (3, 0)]);
    // The second one is answered first. The server must keep the answers below it.
    let second = world.requests.remove(1).number;
    world.reply(second, &refused(Refusal::Held { by: vec![] }));
    world.fail_over();
    world.answer(&Reply::Resumed);
    world
        .requests
        .retain(|one| matches!(one.request.body, ClientRequest::Acquire(_)));
    let numbers: Vec<_> = (0..2).map(|at| number(&world, at)).collect();
    assert_eq!(numbers, [(1, 0), (3, 0)]);
    world.answer(&refused(Refusal::Held { by: vec![] }));
    world.answer(&refused(Refusal::Held { by: vec![] }));
    world.call(acquire(Lifetime::Session, 0));
    assert_eq!(number(&world, 0), (4, 3));
}

#[test]
fn a_full_window_holds_claims_back_until_the_oldest_is_answered() {
    let mut world = World::with_session();
    let window = usize::try_from(SESSION_WINDOW).unwrap();
    for _ in 0..window + 5 {
        world.call(acquire(Lifetime::Session, 0));
    }
    assert_eq!(world.requests.len(), window - 1, "one is for ending a wait");
    let second = world.requests.remove(1).number;
    world.reply(second, &refused(Refusal::Held { by: vec![] }));
    assert_eq!(world.requests.len(), window - 2, "the first is still open");
    world.answer(&refused(Refusal::Held { by: vec![] }));
    assert_eq!(world.requests.len(), window - 1, "two are confirmed");
}

#[test]
fn a_refusal_of_the_log_is_the_answer() {
    let mut world = World::without_session();
    let call = world.call(acquire(LEASE, 0));
    world.answer(&refused(Refusal::Held { by: vec![] }));
    match failure_of(&world, call) {
        Some(Failed::Rejected(no)) => assert_eq!(no.code, codes::HELD.number),
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_unanswered_call_ends_and_says_whether_it_was_sent() {
    let mut world = World::without_session();
    let sent = world.call(acquire(LEASE, 0));
    world.unreachable = true;
    world.fail_over();
    let unsent = world.call(acquire(LEASE, 0));
    world.advance(30_000);
    assert_eq!(
        failure_of(&world, sent),
        Some(&Failed::TimedOut { sent: true })
    );
    let no = Failed::TimedOut { sent: false };
    assert_eq!(failure_of(&world, unsent), Some(&no));
}

#[test]
fn an_unanswered_query_changed_nothing() {
    let mut world = World::without_session();
    let call = world.call(ClientCall::Request(ClientRequest::Servers));
    world.advance(30_000);
    let no = Failed::TimedOut { sent: false };
    assert_eq!(failure_of(&world, call), Some(&no));
}

#[test]
fn what_is_granted_after_its_user_left_is_given_back() {
    let mut world = World::without_session();
    let call = world.call(acquire(LEASE, 0));
    world.step(Input::Abandon { call });
    world.answer(&granted(LEASE));
    world.answer(&withdrawals::withdrawn());
    assert!(
        matches!(&world.requests[0].request.body, ClientRequest::Release { proof, all: false } if proof.fence == FENCE)
    );
    assert_eq!(world.take_outputs(), []);
    assert_eq!(world.client.calls.len(), 0);
    assert!(!world.client.is_idle());
    let (fence, already) = (FENCE, false);
    world.answer(&decided(
        Answer::Released {
            fence,
            already,
            entered: 0,
        },
        None,
    ));
    assert!(world.client.is_idle());
}

#[test]
fn a_claim_whose_user_left_leaves_its_queue_if_it_cannot_be_withdrawn() {
    let mut world = World::without_session();
    let (ticket, queued) = (TICKET, queued());
    let call = world.call(acquire(LEASE, 60_000));
    let number = world.requests.remove(0).number;
    world.reply(number, &queued);
    world.step(Input::Abandon { call });
    world.answer(&withdrawals::unsupported());
    assert_eq!(
        world.requests.remove(0).request.body,
        ClientRequest::Cancel { ticket }
    );
    world.reply(number, &refused(Refusal::Cancelled));
    // The same if the caller leaves before it is known that the claim waits.
    let call = world.call(acquire(LEASE, 60_000));
    let number = world.requests.remove(0).number;
    world.step(Input::Abandon { call });
    world.answer(&withdrawals::unsupported());
    assert!(world.requests.is_empty());
    world.reply(number, &queued);
    assert_eq!(
        world.requests[0].request.body,
        ClientRequest::Cancel { ticket }
    );
}

#[test]
fn one_call_too_many_is_refused_and_nothing_sent() {
    let mut world = World::without_session();
    world.unreachable = true;
    world.fail_over();
    for _ in 0..CALLS_MAX {
        world.call(ClientCall::Request(ClientRequest::Servers));
    }
    assert_eq!(world.take_outputs(), []);
    let call = world.call(ClientCall::Request(ClientRequest::Servers));
    assert_eq!(failure_of(&world, call), Some(&Failed::Busy));
}

#[test]
fn what_no_server_would_take_is_not_sent() {
    let mut world = World::without_session();
    let ClientCall::Acquire {
        mut acquire, renew, ..
    } = acquire(LEASE, 0)
    else {
        panic!("a claim");
    };
    acquire.holder = Bytes::from(vec![b'x'; 129]);
    let call = world.call(ClientCall::Acquire {
        acquire,
        renew,
        timeout: None,
    });
    assert!(matches!(failure_of(&world, call), Some(Failed::Invalid(_))));
    assert!(world.requests.is_empty());
}

#[test]
fn a_session_that_is_refused_ends_claims_only_and_the_next_one_tries_again() {
    for refusal in [Refusal::IdentifierInUse, Refusal::ZoneClosed] {
        let code = codes::of_refusal(&refusal).number;
        let mut world = World::new(2, Some(10_000));
        let claim = world.call(acquire(Lifetime::Session, 0));
        let question = world.call(ClientCall::Request(ClientRequest::Servers));
        world.answer(&refused(refusal));
        match failure_of(&world, claim) {
            Some(Failed::Rejected(no)) => assert_eq!(no.code, code),
            other => panic!("{other:?}"),
        }
        assert!(failure_of(&world, question).is_none());
        assert!(matches!(
            world.requests[0].request.body,
            ClientRequest::Servers
        ));
        world.call(acquire(Lifetime::Session, 0));
        let last = world.requests.last().expect("it asks");
        assert!(matches!(
            last.request.body,
            ClientRequest::OpenSession { .. }
        ));
    }
}

#[test]
fn a_closed_session_is_opened_again_by_the_next_claim() {
    let mut world = World::with_session();
    world.call(acquire(Lifetime::Session, 0));
    world.answer(&granted_in_session(Lifetime::Session));
    world.take_outputs();
    let call = world.call(ClientCall::CloseSession);
    assert_eq!(world.take_outputs(), [lost(Loss::Session)], "at the send");
    let session = SESSION;
    world.answer(&decided(Answer::SessionClosed { session }, None));
    assert!(is_ok(&world.outputs[0], call));
    world.advance(60_000);
    assert!(world.requests.is_empty(), "nothing is kept alive");
    world.call(acquire(Lifetime::Session, 0));
    assert!(matches!(
        world.requests[0].request.body,
        ClientRequest::OpenSession { .. }
    ));
}

#[test]
fn the_same_seed_and_inputs_give_the_same_bytes() {
    let run = || {
        let mut world = World::with_session();
        world.call(acquire(Lifetime::Session, 0));
        world.advance(5_000);
        world.fail_over();
        world.advance(20_000);
        (format!("{:?}", world.requests), world.servers.clone())
    };
    assert_eq!(run(), run());
}

#[test]
fn a_wait_counts_only_once_a_server_has_the_claim() {
    let mut world = World::without_session();
    world.unreachable = true;
    world.fail_over();
    let call = world.call(acquire(LEASE, 3_600_000));
    world.advance(29_900);
    assert_eq!(failure_of(&world, call), None);
    world.advance(200);
    let no = Failed::TimedOut { sent: false };
    assert_eq!(
        failure_of(&world, call),
        Some(&no),
        "there is no server to wait at"
    );
    world.unreachable = false;
    world.advance(3_000);
    let call = world.call(acquire(LEASE, 3_600_000));
    world.advance(3_600_000);
    assert_eq!(
        failure_of(&world, call),
        None,
        "it waits as long as it said"
    );
    world.advance(60_000);
    assert_eq!(
        failure_of(&world, call),
        Some(&Failed::TimedOut { sent: true })
    );
}

#[test]
fn it_notices_another_configuration_and_forgets_it_for_no_older_one() {
    let mut world = World::with_session();
    let before = config();
    assert_eq!(
        world.client.config_version(),
        Some(before.shared().version()),
        "by the hello"
    );
    let changed = |by| {
        let change = Change::Policy(Policy::default());
        let (at, seen) = (Slot::new(5), before.shared().version().change);
        let shared = before
            .shared()
            .apply(at, ClusterTime::ZERO, by, seen, &change);
        Config::from_shared(before.me(), shared.unwrap()).unwrap()
    };
    let after = changed("ann");
    let forked = changed("bob");
    for (server, known) in [(&after, &after), (&before, &after), (&forked, &forked)] {
        world.advance(3_400);
        let incoming = world.requests.remove(0);
        assert!(matches!(
            incoming.request.body,
            ClientRequest::KeepAlive { .. }
        ));
        world.reply_with_config(server, incoming.number, &kept_alive());
        assert_eq!(
            world.client.config_version(),
            Some(known.shared().version())
        );
    }
    assert_ne!(
        after.shared().version(),
        forked.shared().version(),
        "one change, two hashes"
    );
}
