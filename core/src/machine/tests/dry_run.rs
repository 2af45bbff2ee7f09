//! A dry run predicts what a command does.

use super::workload::{Choice, Workload, entries, limits, make_valid, pick};
use super::*;
use crate::base::limits::BLOCKERS_SHOWN_MAX;
use crate::machine::DryRun;
use crate::protocol::answer::Table;
use crate::protocol::log_codec;
use alloc::collections::BTreeSet;
use alloc::vec;
use proptest::prelude::*;

/// A new command without a session, or of a session that may have ended. `None` for commands that
/// only servers send.
fn fresh_command(load: &mut Workload, choice: Choice) -> Option<Command> {
    let (kind, a, b, _) = choice;
    load.seq += 1;
    let seq = 10_000 + load.seq;
    let client = match pick(&load.sessions, a).filter(|_| b % 3 > 0) {
        Some(id) => numbered(id, seq, seq - 1),
        None => RetryIdentity::None,
    };
    let kind = if kind < 100 { 0 } else { kind };
    let operation = make_valid(load.operation((kind, a, b, choice.3), client));
    let is_servers = matches!(
        operation,
        Operation::Detach { .. } | Operation::Confirm { .. }
    );
    (!is_servers).then(|| Command {
        validity: Validity::ALWAYS,
        zone: ZoneId::new(0),
        principal: Bytes::from_static(b"ann"),
        client,
        command_id: CommandId {
            node: NodeId::new(1),
            boot: Boot::new(1),
            seq: load.seq,
        },
        operation,
    })
}

/// The fences of all grants.
fn held_fences(machine: &Machine) -> BTreeSet<Fence> {
    let now = machine.stamp();
    let views = ["a", "b", "c"].map(|name| machine.lock_view(ZoneId::new(0), &path(name), now));
    let holders = views.iter().flat_map(|view| &view.holders);
    holders.map(|holder| holder.fence).collect()
}

/// Whether a command did what was predicted, and ended the grants in `ends`. Each of the `served`
/// claims may have ended one more grant, because a conversion replaces a grant by one with another
/// fence.
fn matches_prediction(
    answer: &Answer,
    ends: &[Blocker],
    lost: &BTreeSet<Fence>,
    served: usize,
) -> bool {
    let ends: BTreeSet<Fence> = ends.iter().map(|end| end.fence).collect();
    match answer {
        Answer::Refused(_)
        | Answer::Granted(_)
        | Answer::Queued { .. }
        | Answer::BookingQueued { .. }
        | Answer::Offered { .. }
        | Answer::Converted { .. } => false,
        // The grant is only revoked, and ends later.
        Answer::Forced {
            fence, hard: false, ..
        } => ends == BTreeSet::from([*fence]),
        Answer::Forced { .. }
        | Answer::Killed { .. }
        | Answer::Released { .. }
        | Answer::Transferred { .. }
        | Answer::SessionClosed { .. }
        | Answer::Renewed { .. }
        | Answer::Cancelled { .. }
        | Answer::SessionOpened { .. }
        | Answer::KeptAlive { .. }
        | Answer::Resized { .. }
        | Answer::Written { .. }
        | Answer::TagsEdited { .. }
        | Answer::Passed { .. }
        | Answer::LimitSet { .. }
        | Answer::LimitRemoved { .. }
        | Answer::Pushed { .. }
        | Answer::Completed { .. }
        | Answer::AttemptFailed { .. }
        | Answer::ItemRetried { .. }
        | Answer::ItemDropped { .. }
        | Answer::Configured { .. } => {
            let are_all = ends.len() < BLOCKERS_SHOWN_MAX; // a dry run names only some of many
            ends.is_subset(lost) && (!are_all || lost.len() <= ends.len() + served)
        }
    }
}

/// A zone gets its record with its first command, so a dry run may find none.
#[test]
fn a_dry_run_predicts_the_first_command_of_a_zone() {
    let old_fence = Fence::new(1);
    let too_many_locks = claim(&[("a", Exclusive), ("b", Exclusive)], 0);
    let quota = Refusal::Quota { what: Table::Locks };
    let pass = Operation::Pass {
        key: path("a"),
        fence: Some(old_fence),
    };
    for (operation, refusal) in [
        (too_many_locks, Some(quota)),
        (release("a", old_fence), None),
        (pass, None),
    ] {
        let mut world = World::with_limits(Limits {
            locks: 1,
            ..Limits::default()
        });
        let command = world.command(Validity::ALWAYS, RetryIdentity::None, operation.clone());
        let expected = refusal
            .clone()
            .map_or(DryRun::Do { ends: vec![] }, DryRun::Fail);
        assert_eq!(world.machine.dry_run(&command), expected, "{operation:?}");
        match world.execute(RetryIdentity::None, operation) {
            Answer::Refused(actual) => assert_eq!(Some(actual), refusal),
            answer => assert_eq!(refusal, None, "{answer:?}"),
        }
    }
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(600))]

    #[test]
    fn a_dry_run_predicts_what_happens(
        limits in limits(),
        entries in entries(),
        choices in prop::collection::vec(any::<Choice>(), 12),
    ) {
        let mut load = Workload::new(limits);
        for (time, entry) in entries {
            load.step(time, &entry);
        }
        for choice in choices {
            let Some(command) = fresh_command(&mut load, choice) else {
                continue;
            };
            // A command ignores grants and claims that have expired but are not removed yet. A dry
            // run still counts them.
            if load.machine.has_expiry_backlog() {
                continue;
            }
            let outcome = load.machine.dry_run(&command);
            let before = held_fences(&load.machine);
            let (stamp, slot) = (load.machine.stamp(), load.machine.applied().next());
            let entry = Entry::new(EntryKind::Batch, stamp, &[log_codec::encode(&command)]);
            let mut events = vec![];
            load.machine.apply(slot, &entry, &mut events);
            let answers = events.iter().rev().filter_map(|event| match event {
                Event::Answered { answer, .. } => Some(answer),
                _ => None,
            });
            let answer = answers.into_iter().next().expect("each command has an answer");
            let is_served = |event: &&Event| matches!(event, Event::Ended { answer: Answer::Granted(_), .. });
            let served = events.iter().filter(is_served).count();
            let lost = before.difference(&held_fences(&load.machine)).copied().collect();
            let same = match (&outcome, answer) {
                (DryRun::Get(parts), Answer::Granted(grant)) => {
                    parts.iter().all(|part| grant.parts.of(&part.key) == Some(part))
                }
                (DryRun::Get(_), Answer::Converted { .. }) => true,
                (DryRun::Wait { position, .. }, Answer::Queued { position: at, .. }) => position == at,
                (DryRun::Do { ends }, answer) => matches_prediction(answer, ends, &lost, served),
                (DryRun::Fail(expected), Answer::Refused(refusal)) => expected == refusal,
                _ => false,
            };
            prop_assert!(same, "{:?} was told {:?}, and was {:?}; lost {:?}", command, outcome, answer, lost);
            load.record_events(&events);
        }
    }
}
