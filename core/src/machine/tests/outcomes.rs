//! The history tells how each wait and each grant ended, who ended it, and why.

use super::device_dispatch::any_phones;
use super::handover::adopt;
use super::taints::wait_for_any;
use super::work_queues::{done, fail, take};
use super::*;
use crate::base::time::TimeOfDay;
use crate::protocol::history_record::{HistoryRecord, RecordReader};
use crate::protocol::log_codec::encode_time_notice;
use alloc::format;
use alloc::string::String;

const NONE: RetryIdentity = RetryIdentity::None;

impl World {
    fn recording(mut self) -> Self {
        let notice = encode_time_notice(TimeOfDay::from_millis(1_800_000_000_000));
        self.apply_entry(EntryKind::Batch, &[notice]);
        self.machine.start_recording_history();
        self
    }

    fn describe_new_records(
        &mut self,
        describe: fn(&HistoryRecord<'_>) -> Option<String>,
    ) -> Vec<String> {
        let batch = self.machine.take_history_batch().unwrap();
        let records = batch.records.values().flat_map(|it| RecordReader::new(it));
        records.filter_map(|it| describe(&it)).collect()
    }

    /// The outcomes since the last call, with their operators and reasons.
    fn outcomes(&mut self) -> Vec<String> {
        self.describe_new_records(|record| {
            let [by, reason] = [record.by, record.reason].map(String::from_utf8_lossy);
            let event = record.lock_event()?;
            let mark = if event.details.is_operator_unverified {
                "?"
            } else {
                ""
            };
            let text = format!("{} {by}{mark} {reason}", event.outcome()?.name());
            Some(Vec::from_iter(text.split_whitespace()).join(" "))
        })
    }
}

fn wait(ms: u64) -> Operation {
    acquire("a", Exclusive, LEASE, ms)
}

fn in_session(name: &str, wait_ms: u64) -> Operation {
    acquire(name, Exclusive, Lifetime::Session, wait_ms)
}

#[test]
fn a_wait_for_a_pool_has_one_start_and_ends_at_its_devices() {
    let names = ["d/1", "d/2", "d/3", "d/4"];
    let mut world = World::with_phones(&names, &["d/*"]).recording();
    let fences = names.map(|it| world.granted(NONE, acquire(it, Exclusive, LEASE, 0)).fence);
    let ticket = world.queued(NONE, any_phones(&names[..3], 2)).0;
    let second = world.queued(NONE, any_phones(&names[..3], 1)).0;
    world.execute_with_events(NONE, Operation::Cancel { ticket: second });
    world.execute_with_events(NONE, release("d/4", fences[3]));
    world.execute_with_events(NONE, release("d/2", fences[1]));
    world.execute_with_events(NONE, Operation::Confirm { ticket });
    let waits = world.describe_new_records(|record| {
        record.lock_event()?.claim.ticket()?;
        assert_eq!(record.pool, br#"kind="phone""#);
        Some(format!(
            "{} {}",
            record.event.name(),
            Key::copied(record.lock)
        ))
    });
    assert_eq!(
        waits,
        ["waits d/1", "waits d/1", "left d/1", "left d/2", "left d/4"]
    );
}

#[test]
fn each_wait_has_its_outcome() {
    let mut world = World::new().recording();
    world.principal = "";
    let held = world
        .granted(NONE, acquire("a", Exclusive, Lifetime::Static, 0))
        .fence;
    world.queued(NONE, wait(100));
    world.advance(200);
    assert_eq!(world.outcomes(), ["timed_out"]);

    world.principal = "ann";
    world.queued(NONE, wait(100));
    world.advance(200);
    assert_eq!(
        world.outcomes(),
        ["refused the user has lost the permission"]
    );

    let ticket = world.queued(NONE, wait(60_000)).0;
    world.execute_with_events(NONE, Operation::Cancel { ticket });
    assert_eq!(world.outcomes(), ["cancelled"]);
    for (canceller, outcome) in [("ann", "cancelled ann"), ("", "cancelled by an operator")] {
        world.principal = "olga";
        let ticket = world.queued(NONE, wait(60_000)).0;
        world.principal = canceller;
        world.execute_with_events(NONE, Operation::Cancel { ticket });
        assert_eq!(world.outcomes(), [outcome]);
    }

    let session = world.session(1000, "");
    world.queued(numbered(session, 1, 0), in_session("a", 60_000));
    world.advance(2000);
    assert_eq!(world.outcomes(), ["abandoned"]);

    let session = world.session(60_000, "");
    world.queued(numbered(session, 1, 0), in_session("a", 60_000));
    world.execute_with_events(NONE, Operation::CloseSession { session });
    assert_eq!(world.outcomes(), ["cancelled"]);

    let ticket = world.queued(NONE, wait(60_000)).0;
    world.execute_with_events(NONE, transfer("a", held, ticket));
    world.confirmed(ticket);
    assert_eq!(world.outcomes(), ["transferred", "granted"]);
}

#[test]
fn a_claim_for_any_skips_the_locks_that_it_does_not_get() {
    let mut world = World::new().recording();
    let first = world.granted(NONE, lease("d/1")).fence;
    world.granted(NONE, lease("d/2"));
    let ticket = world.queued(NONE, wait_for_any()).0;
    world.execute_with_events(NONE, release("d/1", first));
    let fence = world.confirmed(ticket).fence;
    world.granted(NONE, adopt("d/1", fence));
    assert_eq!(
        world.outcomes(),
        [
            "released",
            "skipped",
            "granted",
            "adopted ann took over the lock"
        ]
    );
}

#[test]
fn a_revocation_names_its_operator_at_the_end_also_after_a_snapshot() {
    for (principal, name) in [
        ("olga", String::from("olga")),
        ("", format!("{}?", cause().by)),
    ] {
        let mut world = World::new().recording();
        let fence = world.granted(NONE, lease("a")).fence;
        world.principal = principal;
        world.execute_with_events(NONE, revoke("a", fence, 0));
        world.restart();
        world.machine.start_recording_history();
        world.advance(3_600_000);
        assert_eq!(
            world.outcomes(),
            [format!("revoked {name} {}", cause().reason)]
        );
    }
}

#[test]
fn a_release_after_a_revocation_names_the_operator() {
    let mut world = World::new().recording();
    let fence = world.granted(NONE, lease("a")).fence;
    world.execute_with_events(NONE, revoke("a", fence, 0));
    world.execute_with_events(NONE, release("a", fence));
    assert_eq!(
        world.outcomes(),
        [format!("revoked ann {}", cause().reason)]
    );
}

#[test]
fn a_holder_that_dies_before_the_end_of_a_revocation_has_expired() {
    let mut world = World::new().recording();
    let fence = world.granted(NONE, lease("a")).fence;
    world.execute_with_events(NONE, revoke("a", fence, 7_200_000));
    world.advance(3_600_000);
    assert_eq!(world.outcomes(), ["expired"]);
}

#[test]
fn a_killed_session_names_its_operator_for_each_lock_also_after_a_snapshot() {
    let limits = Limits {
        expiry_batch: 1,
        ..Limits::default()
    };
    let mut world = World::with_limits(limits).recording();
    let session = world.session(60_000, "");
    for seq in 1..=40 {
        world.granted(
            numbered(session, seq, seq - 1),
            in_session(&format!("b/{seq}"), 0),
        );
    }
    world.granted(NONE, lease("a"));
    world.queued(numbered(session, 41, 40), in_session("a", 60_000));
    world.execute_with_events(NONE, kill(session));
    world.restart();
    world.machine.start_recording_history();
    while world.machine.sessions_len() > 0 {
        world.advance(0);
    }
    let mut outcomes = world.outcomes();
    outcomes.dedup();
    assert_eq!(
        outcomes,
        ["killed", "cancelled"].map(|it| format!("{it} ann {}", cause().reason))
    );
}

#[test]
fn each_event_of_a_worker_names_its_item_and_attempt() {
    let mut world = World::new().recording();
    world.push_all(&["a"]);
    let first = world.granted(NONE, take());
    world.execute_with_events(NONE, fail(&first));
    world.advance(5000);
    let second = world.granted(NONE, take());
    world.execute_with_events(NONE, done(&second));
    let attempts = world.describe_new_records(|record| {
        let event = record.lock_event()?;
        let attempt = event.details.attempt?;
        let name = event.outcome().map_or(event.kind.name(), |it| it.name());
        Some(format!(
            "{name} {} after {} s",
            attempt.number,
            attempt.item_age_ms / 1000
        ))
    });
    let expected = [
        "granted 1 after 0 s",
        "failed 1 after 0 s",
        "granted 2 after 5 s",
        "done 2 after 5 s",
    ];
    assert_eq!(attempts, expected);
}

#[test]
fn below_the_fourth_level_records_are_those_that_older_servers_read() {
    let mut world = World::at_level(Level::SENDER_TIME, Limits::default()).recording();
    let fence = world.granted(NONE, lease("a")).fence;
    let ticket = world.queued(NONE, wait(60_000)).0;
    world.execute_with_events(NONE, Operation::Cancel { ticket });
    world.execute_with_events(NONE, revoke("a", fence, 0));
    world.advance(3_600_000);
    assert_eq!(world.outcomes(), ["unknown", "expired"]);
}

#[test]
fn a_skipped_wait_names_the_newer_run_and_another_user_who_ended_it() {
    let mut world = World::new().recording();
    world.granted(NONE, acquire("a", Exclusive, Lifetime::Static, 0));
    for (user, outcome) in [
        ("ann", "skipped overtaken by run 7"),
        ("olga", "skipped olga overtaken by run 7"),
    ] {
        world.principal = "ann";
        let ticket = world.queued(NONE, wait(9000)).0;
        world.principal = user;
        let newer = Fence::new(7);
        let skip = Operation::SkipWait { ticket, newer };
        assert_eq!(skip.required_level(), Level::VERSION_0_4);
        world.execute_with_events(NONE, skip);
        assert_eq!(world.outcomes(), [outcome]);
    }
}
