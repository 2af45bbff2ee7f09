//! A request that was held on its way to the node takes effect in time or never.

use super::super::rights::samples;
use super::*;
use crate::base::limits::DEDUPE_MS;

fn submit_with_timing(
    world: &mut World,
    node: u64,
    client: RetryIdentity,
    body: ClientRequest,
    timing: RequestTiming,
) -> Tag {
    let (tag, mut input) = world.request(client, body);
    if let Input::Request { request, .. } = &mut input {
        request.timing = timing;
    }
    world.step(node, input);
    world.run(MS * 50);
    tag
}

fn after(slot: Slot) -> RequestTiming {
    RequestTiming {
        sent_after: Some(slot),
        ..RequestTiming::default()
    }
}

fn applied(world: &World) -> Slot {
    world.nodes[&2].view().applied
}

fn index_for_retry(world: &World, tag: Tag) -> Slot {
    match world.reply(tag) {
        Some(Reply::Failed(Failure::Late { slot })) => *slot,
        other => panic!("not refused as late: {other:?}"),
    }
}

fn push() -> ClientRequest {
    ClientRequest::Push {
        channel: Key::channel("mails", None).unwrap(),
        data: Bytes::new(),
        replace: false,
        delay_ms: 0,
        priority: 0,
        attempts: 1,
        retries_last: false,
    }
}

/// Lets time pass, and then writes an entry.
fn advance_and_write_entry(world: &mut World, time: Duration) {
    world.run(time);
    world.submit(1, RetryIdentity::None, acquire("other", 0));
    world.run(MS * 50);
}

#[test]
fn a_copy_that_arrives_after_its_key_is_forgotten_is_not_executed() {
    let mut world = cluster();
    let sent = after(applied(&world));
    let first = submit_with_timing(&mut world, 2, key(1), push(), sent);
    assert!(matches!(world.answer(first), Answer::Pushed { .. }));
    world.run(Duration::from_millis(DEDUPE_MS) * 2);
    for node in 1..=3 {
        let copy = submit_with_timing(&mut world, node, key(1), push(), sent);
        index_for_retry(&world, copy);
    }
}

#[test]
fn every_change_that_could_do_harm_is_refused_when_it_is_late() {
    let mut world = cluster();
    let old = applied(&world);
    advance_and_write_entry(&mut world, REQUEST_TIMEOUT + MS * 200);
    let before = applied(&world);
    let is_exempt = |request: &ClientRequest| {
        matches!(
            request,
            ClientRequest::Renew { .. }
                | ClientRequest::KeepAlive { .. }
                | ClientRequest::CloseSession { .. }
        )
    };
    for request in samples("a") {
        if !request.is_read() && !is_exempt(&request) {
            let tag = submit_with_timing(&mut world, 2, RetryIdentity::None, request, after(old));
            assert_eq!(index_for_retry(&world, tag), before);
        }
    }
}

#[test]
fn every_change_that_waited_too_long_at_its_server_is_refused() {
    let mut world = cluster();
    let timing = RequestTiming {
        arrived: Some(world.now),
        ..RequestTiming::default()
    };
    world.run(REQUEST_TIMEOUT);
    for request in samples("a")
        .into_iter()
        .filter(|request| !request.is_read())
    {
        let tag = submit_with_timing(&mut world, 2, RetryIdentity::None, request, timing);
        assert_eq!(world.reply(tag), Some(&Reply::Failed(Failure::Stalled)));
    }
}

#[test]
fn the_time_at_a_server_counts_from_the_arrival() {
    let mut world = cluster();
    let timing = RequestTiming {
        arrived: Some(world.now),
        ..RequestTiming::default()
    };
    world.run(REQUEST_TIMEOUT - MS * 1_000);
    world.is_lost = |_, message| matches!(message, Message::Forward { .. });
    let tag = submit_with_timing(&mut world, 2, key(1), push(), timing);
    world.run(MS * 1_000);
    assert_eq!(world.reply(tag), Some(&Reply::Failed(Failure::Unknown)));
}

/// An idle cluster has no recent entry, so the refusal must make one.
#[test]
fn the_index_of_a_refusal_is_in_time_however_long_the_cluster_was_idle() {
    for idle in [11, 14, 300] {
        let mut world = cluster();
        let old = applied(&world);
        world.run(Duration::from_secs(idle));
        let first = submit_with_timing(&mut world, 2, key(1), push(), after(old));
        let index = index_for_retry(&world, first);
        let retry = submit_with_timing(&mut world, 3, key(1), push(), after(index));
        assert!(matches!(world.answer(retry), Answer::Pushed { .. }));
    }
}

#[test]
fn the_log_refuses_a_request_that_became_late_behind_its_server() {
    let mut world = cluster();
    let sent = after(applied(&world));
    advance_and_write_entry(&mut world, REQUEST_TIMEOUT - MS * 1_500);
    world.is_lost = |_, message| matches!(message, Message::Forward { .. });
    let tag = submit_with_timing(&mut world, 2, key(1), push(), sent);
    world.run(MS * 2_000);
    world.is_lost = |_, _| false;
    world.run(MS * 6_000);
    index_for_retry(&world, tag);
}

#[test]
fn a_renewal_that_reaches_its_server_late_does_not_shorten_the_lease() {
    for follows in [None, Some(0)] {
        let mut world = cluster();
        let tag = world.submit(2, RetryIdentity::None, acquire("a", 0));
        world.run(MS * 50);
        let held = proof(&grant(&world, tag));
        let mut renew = |ttl_ms, follows| {
            let (proof, ttl_ms) = (held.clone(), Some(ttl_ms));
            let timing = RequestTiming {
                follows,
                ..RequestTiming::default()
            };
            let request = ClientRequest::Renew { proof, ttl_ms };
            submit_with_timing(&mut world, 3, RetryIdentity::None, request, timing);
            view(&mut world, 1, "a").holders[0].remaining_ms.unwrap()
        };
        assert!(renew(60_000, None) > 59_000);
        assert!(renew(1_000, follows) > 59_000);
        assert!(renew(1_000, Some(2)) <= 1_000);
    }
}
