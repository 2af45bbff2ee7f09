//! Work queues: items in channels, and their workers.

use super::limit_claims::{offers, pairs, release_grant, set};
use super::*;
use crate::base::ids::ItemId;
use crate::base::limits::FAILED_ITEM_RETENTION;
use crate::machine::work_queue::{ItemState, ItemView};
use crate::protocol::answer::Table;
use crate::protocol::command::Write;
use crate::protocol::selector::Selector;
use crate::protocol::worker_request::ChannelOrder;
use alloc::format;
use alloc::string::{String, ToString};

mod failures;
mod searches;
mod skipping;
mod workers;

fn channel(name: &str) -> Key {
    Key::channel("q", Some(&pairs(&format!("name=\"{name}\"")))).unwrap()
}

fn queue() -> Key {
    Key::channel("q", None).unwrap()
}

/// The options of a push.
#[derive(Clone, Copy, Default)]
struct PushOptions {
    replace: bool,
    delay_ms: u64,
    priority: u8,
    attempts: u32,
    retries_last: bool,
}

fn replacing() -> PushOptions {
    PushOptions {
        replace: true,
        ..PushOptions::default()
    }
}

fn push(name: &str, data: &str, how: PushOptions) -> Operation {
    let PushOptions {
        replace,
        delay_ms,
        priority,
        attempts,
        retries_last,
    } = how;
    let (channel, data) = (channel(name), Bytes::copy_from_slice(data.as_bytes()));
    Operation::Push {
        channel,
        data,
        replace,
        delay_ms,
        priority,
        attempts,
        retries_last,
    }
}

fn worker(selector: &str, order: ChannelOrder, wait_ms: u64) -> Acquire {
    let parts = LockSet::next_item("q", Selector::parse(selector).ok().as_ref(), order);
    Acquire {
        wait_ms,
        ..Acquire::of(parts.unwrap(), LEASE)
    }
}

pub(super) fn take() -> Operation {
    Operation::Acquire(worker("", ChannelOrder::Oldest, 0))
}

fn wait(selector: &str) -> Operation {
    Operation::Acquire(worker(selector, ChannelOrder::Oldest, 3_600_000))
}

pub(super) fn done(grant: &Granted) -> Operation {
    let (key, fence) = (grant.key().clone(), grant.fence);
    Operation::Complete { key, fence }
}

pub(super) fn fail(grant: &Granted) -> Operation {
    let (key, fence) = (grant.key().clone(), grant.fence);
    Operation::FailAttempt { key, fence }
}

impl World {
    fn push(&mut self, name: &str, data: &str, how: PushOptions) -> ItemId {
        match self.execute(RetryIdentity::None, push(name, data, how)) {
            Answer::Pushed { item, .. } => item,
            other => panic!("{other:?}"),
        }
    }

    /// Pushes an item for each name. Its first letter is its channel.
    pub(super) fn push_all(&mut self, names: &[&str]) {
        for name in names {
            self.push(&name[..1], name, PushOptions::default());
        }
    }

    fn data_of(&self, grant: &Granted) -> String {
        let item = self.machine.item_view_by_fence(ZoneId::new(0), grant.fence);
        String::from_utf8(item.unwrap().data.into()).unwrap()
    }

    fn take(&mut self, data: &str) -> Granted {
        let grant = self.granted(RetryIdentity::None, take());
        assert_eq!(self.data_of(&grant), data);
        grant
    }

    fn is_idle(&mut self) -> bool {
        self.refusal_of(take()) == Refusal::NoItem
    }

    /// Takes and completes all ready items. Returns their data.
    fn drain(&mut self, order: ChannelOrder) -> Vec<String> {
        let mut all = Vec::new();
        let next = || Operation::Acquire(worker("", order, 0));
        while let Answer::Granted(grant) = self.execute(RetryIdentity::None, next()) {
            all.push(self.data_of(&grant));
            self.execute(RetryIdentity::None, done(&grant));
            self.restart();
        }
        all
    }

    fn items(&self) -> Vec<ItemView> {
        let from = core::ops::Bound::Unbounded;
        let all = self.machine.items_from(ZoneId::new(0), "q", from);
        let view = |item| self.machine.item_view(item, self.machine.stamp());
        all.map(view).collect()
    }

    fn retry_ms(&mut self, grant: &Granted) -> Option<u64> {
        match self.execute(RetryIdentity::None, fail(grant)) {
            Answer::AttemptFailed { retry_ms, .. } => retry_ms,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_channel_has_one_worker_at_a_time_and_keeps_its_order() {
    let mut world = World::new();
    world.push_all(&["a1", "a2", "b1"]);
    let (first, other) = (world.take("a1"), world.take("b1"));
    assert_eq!(first.key(), &channel("a"));
    assert!(world.is_idle());
    world.restart();
    world.execute(RetryIdentity::None, done(&first));
    assert_eq!(world.refusal_of(done(&first)), Refusal::NotHeld);
    let second = world.take("a2");
    assert!(second.fence > first.fence);
    for grant in [second, other] {
        world.execute(RetryIdentity::None, done(&grant));
    }
    assert_eq!(world.machine.work_queue_views(ClusterTime::ZERO).count(), 0);
    assert_eq!(world.machine.locks_len(), 0);
}

#[test]
fn retries_of_a_push_a_take_and_a_report_happen_once() {
    let mut world = World::new();
    let pushed = world.execute(key(1), push("a", "a1", PushOptions::default()));
    world.push_all(&["b1"]);
    let grant = world.granted(key(2), take());
    world.restart();
    assert_eq!(
        world.execute(key(1), push("a", "a1", PushOptions::default())),
        pushed
    );
    assert_eq!(world.granted(key(2), take()).fence, grant.fence);
    let completed = world.execute(key(3), done(&grant));
    world.restart();
    assert_eq!(world.execute(key(3), done(&grant)), completed);
    assert_eq!(world.drain(ChannelOrder::Oldest), ["b1"]);
}

#[test]
fn the_pause_after_a_failure_doubles_up_to_five_minutes_and_holds_the_channel() {
    let mut world = World::new();
    world.push_all(&["a1", "a2"]);
    for seconds in [1, 2, 4, 8, 16, 32, 64, 128, 256]
        .into_iter()
        .chain([300; 30])
    {
        let grant = world.take("a1");
        assert_eq!(world.retry_ms(&grant), Some(seconds * 1000));
        world.advance(seconds * 1000 - 1);
        assert!(world.is_idle());
        world.advance(1);
    }
}

#[test]
fn an_item_that_is_retried_at_the_back_lets_the_others_go_first() {
    let mut world = World::new();
    world.push(
        "a",
        "a1",
        PushOptions {
            retries_last: true,
            ..PushOptions::default()
        },
    );
    let grant = world.take("a1");
    world.retry_ms(&grant);
    world.push_all(&["a2"]);
    world.advance(1000);
    world.push_all(&["a3"]);
    assert_eq!(world.drain(ChannelOrder::Oldest), ["a2", "a1", "a3"]);
}

#[test]
fn a_lost_lease_is_a_failed_attempt_and_a_release_is_none() {
    let mut world = World::new();
    let item = world.push(
        "a",
        "a1",
        PushOptions {
            attempts: 2,
            ..PushOptions::default()
        },
    );
    for _ in 0..3 {
        let grant = world.take("a1");
        world.execute(RetryIdentity::None, release_grant(&grant));
    }
    let lost = world.take("a1");
    world.advance(10_000);
    assert_eq!(world.refusal_of(done(&lost)), Refusal::NotHeld);
    assert!(world.is_idle());
    world.advance(1000);
    let last = world.take("a1");
    assert_eq!(world.retry_ms(&last), None);
    world.restart();
    let failed = world.items();
    assert_eq!(failed[0].state, ItemState::Failed);
    assert_eq!((failed[0].id, failed[0].attempts), (item, 2));
    world.execute(
        RetryIdentity::None,
        Operation::RetryItem {
            queue: queue(),
            item,
        },
    );
    let again = world.take("a1");
    assert_eq!(world.retry_ms(&again), Some(1000));
}

#[test]
fn a_failed_item_leaves_its_channel_and_is_kept_for_seven_days() {
    let mut world = World::new();
    world.push(
        "a",
        "a1",
        PushOptions {
            attempts: 1,
            ..PushOptions::default()
        },
    );
    world.push_all(&["a2"]);
    let grant = world.take("a1");
    world.retry_ms(&grant);
    assert_eq!(world.drain(ChannelOrder::Oldest), ["a2"]);
    world.advance(FAILED_ITEM_RETENTION.as_millis() as u64 - 1);
    assert_eq!(world.items().len(), 1);
    world.advance(1);
    assert_eq!(world.items(), []);
}

#[test]
fn a_lock_delay_keeps_the_channel_of_a_lost_worker_closed() {
    let mut world = World::new();
    world.push_all(&["a1"]);
    world.granted(RetryIdentity::None, with_lock_delay(5000, take()));
    let (ticket, _) = world.queued(RetryIdentity::None, wait(""));
    world.advance(10_000);
    world.restart();
    assert_eq!(offers(&world.advance(4999)), []);
    assert_eq!(offers(&world.advance(1)), [ticket]);
}

#[test]
fn a_push_replaces_the_item_that_waits_and_succeeds_the_one_that_is_taken() {
    let mut world = World::new();
    let item = world.push("a", "v1", replacing());
    world.push_all(&["b1"]);
    assert_eq!(world.push("a", "v2", replacing()), item);
    let grant = world.take("v2");
    let successor = world.push("a", "v3", replacing());
    assert_ne!(successor, item);
    assert_eq!(world.push("a", "v4", replacing()), successor);
    world.restart();
    assert_eq!(world.retry_ms(&grant), Some(0), "old data is not retried");
    assert_eq!(world.drain(ChannelOrder::Oldest), ["b1", "v4"]);
}

#[test]
fn a_replacement_ends_a_pause_and_never_begins_one() {
    let mut world = World::new();
    let later = |delay_ms| PushOptions {
        delay_ms,
        ..replacing()
    };
    world.push("a", "v1", later(1000));
    world.push("a", "v2", later(9000));
    assert!(world.is_idle());
    world.advance(1000);
    world.push("a", "v3", later(9000));
    let grant = world.take("v3");
    world.retry_ms(&grant);
    world.push("a", "v4", replacing());
    let grant = world.take("v4");
    assert_eq!(world.retry_ms(&grant), Some(1000), "attempts begin again");
}

#[test]
fn only_a_worker_holds_a_channel() {
    let mut world = World::new();
    world.push_all(&["a1"]);
    let grant = world.take("a1");
    let (fence, parts, wait_ms) = (grant.fence, LockSet::one(channel("a"), Shared), 0);
    let item = ItemId::new(1);
    let invalid = [
        Operation::Acquire(Acquire::of(parts.clone(), LEASE)),
        Operation::Convert(Convert {
            fence,
            parts,
            wait_ms,
        }),
        Operation::DropItem {
            queue: channel("a"),
            item,
        },
        push("a", &"x".repeat(16 * 1024 + 1), PushOptions::default()),
        push(&"x".repeat(1024), "", PushOptions::default()),
    ];
    for operation in invalid {
        assert!(matches!(
            world.refusal_of(operation),
            Refusal::Invalid { .. }
        ));
    }
    let plain = world.granted(RetryIdentity::None, lease("a"));
    assert_eq!(world.refusal_of(done(&plain)), Refusal::NoSuchItem);
    let item = world.push("b", "b1", PushOptions::default());
    let queue = Key::channel("other", None).unwrap();
    assert_eq!(
        world.refusal_of(Operation::DropItem { queue, item }),
        Refusal::NoSuchItem
    );
}

#[test]
fn a_full_queue_refuses_a_push_and_still_takes_a_replacement() {
    let refused = |limits: Limits| {
        let mut world = World::with_limits(limits);
        world.push_all(&["a1"]);
        world.push("a", "a2", replacing());
        world
            .refusal_of(push("b", "b1", PushOptions::default()))
            .to_string()
    };
    let limits = Limits::default();
    assert!(
        refused(Limits {
            queue_items: 1,
            ..limits
        })
        .ends_with("items in this queue")
    );
    assert!(
        refused(Limits {
            queue_bytes: 600,
            ..limits
        })
        .ends_with("bytes in this queue")
    );
    assert!(
        refused(Limits {
            item_bytes: 600,
            ..limits
        })
        .ends_with("bytes in its queues")
    );
    let mut world = World::with_limits(Limits {
        selectors: 1,
        ..limits
    });
    world.queued(RetryIdentity::None, wait(""));
    world.queued(RetryIdentity::None, wait(""));
    let table = Table::Selectors;
    assert_eq!(
        world.refusal_of(wait("a=any")),
        Refusal::Quota { what: table }
    );
}

#[test]
fn an_entry_of_the_second_level_makes_a_bounded_number_of_searches() {
    let mut world = World::at_level(
        Level::IN_TIME,
        Limits {
            deadlock_visits: 1,
            ..Limits::default()
        },
    );
    for number in 0..64 {
        world.push(&number.to_string(), "", PushOptions::default());
    }
    let none = Operation::Acquire(worker("none=any", ChannelOrder::Oldest, 0));
    let events = world.batch(&[
        (RetryIdentity::None, none.clone()),
        (RetryIdentity::None, none),
    ]);
    let outdated = Answer::Refused(Refusal::Outdated);
    assert!(matches!(&events[1], Event::Answered { answer, .. } if *answer == outdated));
}

pub(super) fn golden_line(name: &str, bytes: &[u8]) -> String {
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{name} {hex}\n")
}

/// Compares lines with a file of vectors, whose first line is a comment.
pub(super) fn assert_golden(file: &str, lines: &str) {
    let (_, golden) = file.split_once('\n').unwrap();
    assert!(lines == golden, "frozen bytes changed; now:\n{lines}");
}

/// The bytes of the log and of snapshots never change.
#[test]
fn limits_and_items_have_golden_bytes() {
    let mut world = World::at_level(Level::IN_TIME, Limits::default());
    let mut lines = String::new();
    let mut line = |name: &str, bytes: &[u8]| lines += &golden_line(name, bytes);
    let how = PushOptions {
        replace: true,
        delay_ms: 300,
        priority: 2,
        attempts: 3,
        retries_last: true,
    };
    let (item, fence) = (ItemId::new(5), Fence::new(6));
    let operations = [
        ("set_limit", set("pool", "_queue, name", Some(1))),
        (
            "remove_limit",
            Operation::RemoveLimit { name: "x/y".into() },
        ),
        ("push", push("a", "a1", how)),
        ("push_plain", push("b", "b1", PushOptions::default())),
        (
            "take",
            Operation::Acquire(worker("", ChannelOrder::RoundRobin, 0)),
        ),
        ("wait", wait("name=any")),
        (
            "complete",
            Operation::Complete {
                key: channel("a"),
                fence,
            },
        ),
        (
            "fail",
            Operation::FailAttempt {
                key: channel("a"),
                fence,
            },
        ),
        (
            "retry_item",
            Operation::RetryItem {
                queue: queue(),
                item,
            },
        ),
        (
            "drop_item",
            Operation::DropItem {
                queue: queue(),
                item,
            },
        ),
    ];
    for (id, (name, operation)) in (1..).zip(operations) {
        let command = world.encode(Validity::ALWAYS, key(id), operation);
        line(name, &command);
        world.apply_entry(EntryKind::Batch, &[command]);
    }
    line(
        "snapshot",
        &snapshots::WrittenSnapshot::from_machine(&mut world.machine).bytes(),
    );
    world.restart();
    let golden = include_str!("../../../../tests/vectors/work_queues.txt");
    assert_golden(golden, &lines);
}

#[test]
fn a_snapshot_with_a_wrong_byte_is_refused_or_is_a_possible_state() {
    let mut world = World::new();
    world.set_limit("per-name", "name", 1);
    world.set_limit("per-name/b", r#"name="b""#, 1);
    world.push_all(&["a1", "a2", "b1"]);
    world.push(
        "c",
        "c1",
        PushOptions {
            delay_ms: 5000,
            ..PushOptions::default()
        },
    );
    world.granted(
        key(1),
        Operation::Acquire(worker("", ChannelOrder::RoundRobin, 0)),
    );
    let second = world.granted(RetryIdentity::None, take());
    world.retry_ms(&second);
    world.queued(key(2), wait(""));
    world.queued(key(3), wait("x=any"));
    world.execute_with_events(RetryIdentity::None, push("d", "d1", PushOptions::default()));
    let limited = LockSet::one(pairs(r#"name="d""#).limited(1).unwrap(), Shared);
    let limited = Acquire::of(limited, LEASE);
    world.execute(key(4), Operation::Acquire(limited.clone()));
    world.queued(
        key(5),
        Operation::Acquire(Acquire {
            wait_ms: 9000,
            ..limited
        }),
    );
    let bytes = snapshots::WrittenSnapshot::from_machine(&mut world.machine).bytes();
    assert_eq!(snapshots::restore_forged(&bytes), None);
    for at in crate::base::test_case_counts::sample_cases(2..bytes.len()) {
        let mut changed = bytes.clone();
        changed[at] ^= 1;
        snapshots::restore_forged(&changed);
    }
}

#[test]
fn workers_select_by_negations_and_versions() {
    let mut world = World::new();
    world.push_all(&["a1", "b1", "31", "71"]);
    for (selector, data) in [
        ("not name=a", "b1"),
        ("name>3.0", "71"),
        ("not name<10", "a1"),
    ] {
        let grant = world.granted(RetryIdentity::None, wait(selector));
        assert_eq!(world.data_of(&grant), data, "{selector}");
    }
}
