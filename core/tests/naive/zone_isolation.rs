//! The model has no budget. A zone with little to do behaves as it says, entry for entry, while another
//! zone works off a backlog (rule 42).

use crate::run::{check_same_events, cluster, confirmed_history, tight_limits};
use crate::seeds::fixed_runner;
use crate::strategy;
use proptest::strategy::{Strategy, ValueTree};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Boot, NodeId, Seed, Slot, ZoneId};
use tenure_core::machine::{Limits, Machine};
use tenure_core::protocol::answer::Event;
use tenure_core::protocol::command::{
    Acquire, Command, CommandId, Lifetime, Mode, Operation, RetryIdentity, Validity,
};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};

/// The zone of the backlog, and the server of its commands. Histories use neither.
const ZONE: ZoneId = ZoneId::new(77);
const SERVER: NodeId = NodeId::new(77);

/// A short lease of eight locks.
fn lease(seq: u64) -> Command {
    let part = |nth| Part {
        key: Key::from_path(&format!("{seq}/{nth}")).expect("a path"),
        mode: Mode::Exclusive,
    };
    let parts = LockSet::new((0..8).map(part).collect()).expect("different locks");
    Command {
        zone: ZONE,
        principal: bytes::Bytes::new(),
        client: RetryIdentity::None,
        command_id: CommandId {
            node: SERVER,
            boot: Boot::new(1),
            seq,
        },
        validity: Validity::ALWAYS,
        operation: Operation::Acquire(Acquire::of(parts, Lifetime::Lease { ttl_ms: 500 })),
    }
}

fn is_of_backlog(event: &Event) -> bool {
    matches!(event, Event::Lost { zone: ZONE, .. })
        || matches!(event, Event::Answered { command_id, .. } if command_id.node == SERVER)
}

#[test]
fn a_backlog_of_another_zone_changes_no_event() {
    let limits = Limits {
        locks: 100_000,
        expiry_batch: 128,
        ..tight_limits()
    };
    let (mut runner, mut beside_backlog) = (fixed_runner(), 0);
    for _ in 0..8 {
        let steps = strategy::steps(60..80).new_tree(&mut runner);
        let history = confirmed_history(limits, &steps.expect("a drawing").current().0);
        let zones = limits.zones + 1;
        let limits = Limits { zones, ..limits };
        let mut machine =
            Machine::with_limits_and_seed(limits, Seed::new(7)).with_genesis(cluster());
        let mut round = 0;
        for (slot, (mut input, expected)) in (1..).zip(history) {
            round += u64::from(input.kind == crate::input::Kind::Lead);
            if slot == 2 {
                input.commands.extend((1..=800).map(lease));
            }
            let mut events = Vec::new();
            let entry = input.entry(round, Level::LATEST);
            machine.apply(Slot::new(slot), &entry, &mut events);
            beside_backlog += usize::from(slot > 2 && events.iter().any(is_of_backlog));
            events.retain(|event| !is_of_backlog(event));
            let same = check_same_events(&expected, &events);
            same.unwrap_or_else(|broken| panic!("slot {slot}: {}", broken.1));
        }
    }
    assert!(beside_backlog > 200, "only {beside_backlog} entries");
}
