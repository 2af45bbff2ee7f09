//! The gate of a lock refuses fences that are lower than one that passed before.

use super::*;
use crate::protocol::answer;
use crate::protocol::command::Write;

fn pass_gate(world: &mut World, fence: Option<Fence>) -> Answer {
    let key = path("a");
    world.execute(RetryIdentity::None, Operation::Pass { key, fence })
}

#[test]
fn what_passed_keeps_out_all_that_came_before() {
    let mut world = World::new();
    let [early, late] = [(); 2].map(|()| {
        let fence = world.granted(RetryIdentity::None, lease("a")).fence;
        world.execute_with_events(RetryIdentity::None, release("a", fence));
        fence
    });
    assert_eq!(
        pass_gate(&mut world, Some(early)),
        Answer::Passed { gate: early }
    );
    assert_eq!(
        pass_gate(&mut world, Some(late)),
        Answer::Passed { gate: late }
    );
    assert_eq!(
        pass_gate(&mut world, Some(late)),
        Answer::Passed { gate: late }
    );
    let behind = Refusal::FenceBehind { gate: late };
    assert_eq!(pass_gate(&mut world, Some(early)), Answer::Refused(behind));
    let metadata = world.inspect("a").card.unwrap();
    assert_eq!(
        (metadata.gate, metadata.version),
        (late, Version::default())
    );
    // A fence that was never granted would keep out every holder.
    let never = Answer::Refused(Refusal::NotHeld);
    assert_eq!(pass_gate(&mut world, Some(late.next())), never);
    assert_eq!(pass_gate(&mut world, Some(Fence::default())), never);

    let gate = Fence::default();
    assert_eq!(pass_gate(&mut world, None), Answer::Passed { gate });
    assert!(world.inspect("a").card.is_none());
    assert_eq!(
        pass_gate(&mut world, Some(early)),
        Answer::Passed { gate: early }
    );
}

/// A lock's value and its gate are independent. Each stays when the other is removed.
#[test]
fn a_gate_is_no_state_of_what_is_written() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    pass_gate(&mut world, Some(fence));
    let write = |value: &'static str, expect| {
        Operation::Write(Write {
            value: Some(Bytes::from_static(value.as_bytes())),
            expect: Some(expect),
            ..Write::on(path("a"))
        })
    };
    let written = world.execute(RetryIdentity::None, write("x", Version::default()));
    let Answer::Written { version } = written else {
        panic!("{written:?}")
    };
    pass_gate(&mut world, Some(fence));
    world.execute(RetryIdentity::None, write("", version));
    let metadata = world.inspect("a").card.unwrap();
    assert_eq!(
        (metadata.gate, metadata.version),
        (fence, Version::default())
    );
}

#[test]
fn gates_have_their_share_of_the_zones_room() {
    let mut world = World::with_limits(Limits {
        metadata_bytes: 300,
        ..Limits::default()
    });
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    let pass = |name: &str| Operation::Pass {
        key: path(name),
        fence: Some(fence),
    };
    for name in ["a", "b"] {
        let passed = world.execute(RetryIdentity::None, pass(name));
        assert_eq!(passed, Answer::Passed { gate: fence });
    }
    let table = answer::Table::Cards;
    let full = Answer::Refused(Refusal::Quota { what: table });
    assert_eq!(world.execute(RetryIdentity::None, pass("c")), full);
}
