//! Events for logs and metrics are reported once, by one server.

use super::*;
use crate::machine::EndedGrant;
use crate::node::input::Proof;
use crate::query::LockEventKind;

fn ended(world: &World) -> Vec<(u64, EndedGrant)> {
    let ended = |(node, note): &(u64, OperatorEvent)| match note {
        OperatorEvent::Ended(ended) => Some((*node, *ended)),
        _ => None,
    };
    world.notes.iter().filter_map(ended).collect()
}

#[test]
fn the_leader_tells_of_a_request_by_the_name_that_it_has_at_another_server() {
    let mut world = World::new(3);
    world.run(MS * 1000);
    assert_eq!(world.leader(), 1);
    let named = TraceId(7);
    let (tag, mut input) = world.request(RetryIdentity::None, acquire("a", 0));
    if let Input::Request { request, .. } = &mut input {
        request.trace = named;
    }
    world.step(2, input);
    world.run(MS * 100);
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
    world.submit(2, RetryIdentity::None, acquire("b", 0));
    world.run(MS * 100);
    let traced = |(node, note): &(u64, OperatorEvent)| match note {
        OperatorEvent::Decided { traces, .. } => {
            traces.first().map(|trace| (*node, *trace, traces.len()))
        }
        _ => None,
    };
    let traced: Vec<_> = world.notes.iter().filter_map(traced).collect();
    assert_eq!(traced, [(1, named, 1)]);
}

#[test]
fn a_grant_that_ended_is_told_of_once_also_after_a_restart() {
    for size in [1, 3] {
        let mut world = World::new(size);
        world.run(MS * 1000);
        let leader = world.leader();
        world.submit(size, RetryIdentity::None, acquire("expires", 0));
        let tag = world.submit(size, RetryIdentity::None, acquire("released", 0));
        world.run(MS * 2000);
        let Some(Reply::Decided {
            answer: Answer::Granted(grant),
            token: Some(token),
            ..
        }) = world.reply(tag)
        else {
            panic!("no other client has it");
        };
        let proof = Proof::of(grant, *token);
        world.submit(size, RetryIdentity::None, ClientRequest::release(proof));
        world.run(MS * 15_000);
        let reported = ended(&world);
        let how: Vec<_> = reported
            .iter()
            .map(|(node, one)| (*node, one.kind))
            .collect();
        assert_eq!(
            how,
            [
                (leader, LockEventKind::Released),
                (leader, LockEventKind::Expired)
            ]
        );
        let held: Vec<_> = reported.iter().map(|(_, one)| one.held).collect();
        assert!(held[0] >= MS * 1900 && held[0] <= MS * 2100, "{held:?}");
        assert!(held[1] >= MS * 10_000, "{held:?}");
        // The server reads its log again, and may lead before it has finished.
        world.start(leader);
        world.run(MS * 5000);
        assert_eq!(world.leaders().len(), 1);
        assert_eq!(ended(&world), reported, "{size} servers");
    }
}
