//! Single steps of the loop, where their order matters.

use super::Host;
use super::round_inputs::{CALLER_EVENTS_MAX, ROUND_COST_MAX};
use crate::SyncMode;
use crate::tests::{Disk, RecordingPeers, Rig, Script, caller, request, start_with, test};
use std::time::Duration;
use tenure_core::base::ids::{Boot, Epoch, NodeId, SessionId, TraceId, ZoneId};
use tenure_core::node::Secrets;
use tenure_core::node::input::{ClientRequest, Input, Query, Request, Watch, WatchTarget};
use tenure_core::node::output::HaltReason;
use tenure_core::protocol::key::Key;
use tenure_core::query::{EventQuery, Listing, Scope};
use tenure_core::replica::message::{Message, Proposal};
use tenure_rt::{clock, spawn};

/// The sync ends after the host checked whether it may stop, and before it gathers input. A
/// trailing seal is no input for the node, and no other event wakes a halted host.
#[test]
fn a_halted_host_goes_when_its_last_sync_ends_between_two_of_its_steps() {
    test(async {
        let rig = start_with(SyncMode::Thread, true, None, |mut host| {
            spawn(async move {
                let epoch = Epoch::new(2);
                host.halt(HaltReason::Role { epoch })?;
                host.sync_group(None)?;
                assert!(!host.can_stop(), "its disk is busy");
                host.syncer.wait_done().await;
                let gathered =
                    clock::timeout(Duration::from_secs(5), host.gather_inputs(clock::now())).await;
                gathered.expect("there is nothing to wait for")?;
                assert!(host.can_stop());
                Ok(())
            })
        });
        rig.let_sync.send(Ok(())).expect("the disk lives");
        rig.end.await.expect("no panic").expect("no error");
    });
}

/// A server without clients and peers may have no other event for a long time.
#[test]
fn a_query_about_age_is_answered_by_an_idle_server() {
    test(async {
        let rig = start_with(SyncMode::Inline, false, None, |host| spawn(host.run()));
        for _ in 0..3 {
            let query = clock::timeout(
                Duration::from_secs(5),
                rig.sender.count_older_grants_sessions(None),
            );
            let answer = query.await.expect("it does not wait for another event");
            assert!(answer.is_err(), "the node of this test shows no state");
        }
    });
}

/// A host whose loop does not run.
fn stopped() -> (Rig, Host<Script, Disk, RecordingPeers>) {
    let mut captured = None;
    let rig = start_with(SyncMode::Inline, false, None, |host| {
        captured = Some(host);
        spawn(async { Ok(()) })
    });
    (rig, captured.expect("it was made"))
}

/// The inputs of each round, until there are none.
fn rounds(host: &mut Host<Script, Disk, RecordingPeers>) -> Vec<Vec<String>> {
    let name = |input| match input {
        Input::Request { tag, .. } => format!("request {}", tag.request),
        Input::Gone { tag, .. } => format!("gone {}", tag.request),
        Input::Closed { .. } => "closed".into(),
        Input::Secrets { .. } => "secrets".into(),
        _ => "other".into(),
    };
    let round = || {
        host.take_peer_events();
        host.take_caller_events(clock::now());
        let inputs: Vec<String> = host.inputs.drain(..).map(name).collect();
        (!inputs.is_empty()).then_some(inputs)
    };
    std::iter::from_fn(round).collect()
}

#[test]
fn a_renewal_and_another_zone_overtake_a_flood_that_keeps_its_order() {
    test(async {
        let (rig, mut host) = stopped();
        let conn = caller(&rig).await;
        let (zone, session) = (ZoneId::new(1), SessionId::new(1));
        let renewal = ClientRequest::KeepAlive { session };
        let quiet = [
            Request { zone, ..request() },
            Request {
                body: renewal,
                ..request()
            },
        ];
        let all = (0..4000).map(|_| request()).chain(quiet);
        for (number, request) in (0..).zip(all) {
            conn.try_submit(number, request).expect("there is room");
        }
        let rounds = rounds(&mut host);
        assert!(rounds.iter().all(|round| round.len() <= ROUND_COST_MAX));
        let quiet = ["request 4000", "request 4001"].map(String::from);
        assert!(quiet.iter().all(|name| rounds[3].contains(name)));
        let mut flood = rounds.concat();
        flood.retain(|name| !quiet.contains(name));
        assert!(
            flood
                .into_iter()
                .eq((0..4000).map(|n| format!("request {n}")))
        );
    });
}

#[test]
fn a_flood_that_is_refused_leaves_room_for_a_renewal_and_another_zone() {
    test(async {
        let (rig, mut host) = stopped();
        let conn = caller(&rig).await;
        let mut numbers = 0..;
        let mut is_taken = |request| {
            let number = numbers.next().expect("there are enough");
            conn.try_submit(number, request).is_ok()
        };
        while is_taken(request()) {}
        let (zone, session) = (ZoneId::new(1), SessionId::new(1));
        let renewal = ClientRequest::KeepAlive { session };
        assert!(is_taken(Request { zone, ..request() }));
        assert!(is_taken(Request {
            body: renewal,
            ..request()
        }));
        rounds(&mut host);
        assert!(is_taken(request()));
    });
}

#[test]
fn what_follows_a_request_reaches_the_node_after_it() {
    test(async {
        let (rig, mut host) = stopped();
        let (conn, other) = (caller(&rig).await, caller(&rig).await);
        (0..1000).for_each(|number| conn.try_submit(number, request()).expect("there is room"));
        conn.abandon_request(998, false).await;
        conn.close().await;
        let rotated = rig.sender.rotate_secrets(Secrets::new([1; 32]), Vec::new());
        rotated.await.expect("the host exists");
        let zone = ZoneId::new(1);
        let submitted = other.try_submit(1000, Request { zone, ..request() });
        submitted.expect("there is room");
        let last = [
            "request 998",
            "gone 998",
            "request 999",
            "gone 999",
            "closed",
            "secrets",
            "request 1000",
        ];
        assert!(
            rounds(&mut host)
                .concat()
                .ends_with(&last.map(String::from))
        );
    });
}

#[test]
fn a_round_takes_few_large_messages() {
    test(async {
        let (rig, mut host) = stopped();
        let proposal = Proposal {
            number: 1,
            command: Vec::new().into(),
            trace: TraceId::default(),
        };
        for _ in 0..6 {
            let proposals = vec![proposal.clone(); 600];
            let message = Message::Forward { proposals };
            let sent = rig
                .sender
                .send_peer_message(NodeId::new(2), Boot::new(1), message);
            sent.await.expect("the host exists");
        }
        let rounds: Vec<usize> = rounds(&mut host).iter().map(Vec::len).collect();
        assert_eq!(rounds, [2, 2, 2]);
    });
}

#[test]
fn the_requests_of_a_closed_connection_end_in_several_rounds() {
    test(async {
        let (rig, mut host) = stopped();
        let conn = caller(&rig).await;
        (0..4000).for_each(|number| conn.try_submit(number, request()).expect("there is room"));
        rounds(&mut host);
        conn.close().await;
        let rounds = rounds(&mut host);
        assert!(rounds.iter().all(|round| round.len() <= CALLER_EVENTS_MAX));
        let gone = (0..4000).map(|n| format!("gone {n}"));
        assert!(
            rounds
                .concat()
                .into_iter()
                .eq(gone.chain(["closed".into()]))
        );
    });
}

fn list() -> Request {
    Request {
        body: ClientRequest::Read(Query::List(Listing::default())),
        ..request()
    }
}

fn watch() -> Request {
    let what = WatchTarget::Locks(EventQuery {
        of: Scope::Lock(Key::from_path("a").expect("it is a path")),
        after: None,
        limit: 1,
    });
    Request {
        body: ClientRequest::Watch(Watch { what, wait_ms: 1 }),
        ..request()
    }
}

#[test]
fn a_round_ends_few_searches_and_nothing_waits_behind_the_others() {
    assert_few_end_in_a_round(list);
    assert_few_end_in_a_round(watch);
}

fn assert_few_end_in_a_round(search: fn() -> Request) {
    test(async move {
        let (rig, mut host) = stopped();
        let conn = caller(&rig).await;
        let other = caller(&rig).await;
        (0..1000).for_each(|number| conn.try_submit(number, search()).expect("there is room"));
        conn.try_submit(1000, request()).expect("there is room");
        rounds(&mut host);
        conn.close().await;
        other.try_submit(1001, request()).expect("there is room");
        let rounds = rounds(&mut host);
        let urgent = ["gone 1000", "closed", "request 1001"].map(String::from);
        assert!(urgent.iter().all(|name| rounds[0].contains(name)));
        assert!(rounds.iter().all(|round| round.len() <= 32 + urgent.len()));
        assert_eq!(rounds.concat().len(), 1000 + urgent.len());
    });
}

/// Another thread can keep the inbox full, so that the loop never has to wait.
#[test]
fn other_tasks_run_between_two_rounds_although_input_is_ready() {
    test(async {
        let (rig, mut host) = stopped();
        let _conn = caller(&rig).await;
        let other = spawn(async {});
        host.gather_inputs(clock::now()).await.expect("no error");
        assert!(other.is_finished());
    });
}

/// Requests stay in the backlog, and the end of their connection takes several rounds.
#[test]
fn leftover_work_needs_no_further_event() {
    async fn gather_until(host: &mut Host<Script, Disk, RecordingPeers>, mut inputs: usize) {
        while inputs > 0 {
            let gathered = clock::timeout(Duration::from_secs(5), host.gather_inputs(clock::now()));
            gathered.await.expect("it does not wait").expect("no error");
            inputs -= host.inputs.drain(..).count();
        }
    }
    test(async {
        let (rig, mut host) = stopped();
        for request in [request as fn() -> Request, list] {
            let conn = caller(&rig).await;
            (0..2000).for_each(|number| conn.try_submit(number, request()).expect("there is room"));
            gather_until(&mut host, 2000).await;
            conn.close().await;
            gather_until(&mut host, 2001).await;
        }
    });
}
