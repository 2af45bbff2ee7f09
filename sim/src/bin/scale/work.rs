//! Measures limits and work queues beside plain locks: `cargo scale --work`.

use super::{BATCH, CYCLES, FEW_LOCKS, LEASE, Log, claim, granted};
use bytes::Bytes;
use std::time::Duration;
use tenure_core::machine::answer::{Answer, Event};
use tenure_core::machine::command::{Client, Mode, Operation};
use tenure_core::machine::key::{Key, Value};
use tenure_core::machine::parts::Parts;
use tenure_core::query::{ChannelOrder, Group};

const LIMITS: u64 = 10_000;
const CHANNELS: u64 = 10_000;
/// The pairs of each claim for limits, however many limits apply to it.
const PAIRS: u64 = 8;
const QUEUE: &str = "deploys";

impl Log {
    /// Applies these commands in entries of 64, and returns the time. None may be refused.
    fn run(&mut self, operations: impl Iterator<Item = Operation>) -> Duration {
        let (mut operations, mut spent) = (operations.peekable(), Duration::ZERO);
        while operations.peek().is_some() {
            for operation in operations.by_ref().take(BATCH) {
                self.push(Client::None, operation);
            }
            spent += self.flush();
            for event in &self.events {
                if let Event::Answered { answer, .. } = event {
                    assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
                }
            }
        }
        spent
    }
}

/// The first limits count each value of one name. Each of the others is for one team.
fn limit(number: u64) -> Operation {
    let group = match number {
        0..PAIRS => Group::of(&[(&format!("counted{number}"), None)]),
        _ => Group::of(&[("team", Some(Value::U64(number)))]),
    };
    Operation::SetLimit {
        name: format!("limit-{number}"),
        group: group.expect("a group"),
        max: Some(3),
    }
}

/// A claim to which so many limits apply. It is the only holder of its counters.
fn limited(number: u64, applying: u64) -> Operation {
    let kind = |nth| if nth < applying { "counted" } else { "ignored" };
    let names: Vec<String> = (0..PAIRS)
        .map(|nth| format!("{}{nth}", kind(nth)))
        .collect();
    let pairs = names.iter().map(|name| (&**name, Value::U64(number)));
    let pairs = Key::from_pairs(&pairs.collect::<Vec<_>>()).expect("pairs");
    claim(
        Parts::one(pairs.limited(1).expect("pairs"), Mode::Shared),
        LEASE,
    )
}

/// A push of 64 bytes to a channel of its own.
fn push(number: u64) -> Operation {
    let pairs = Key::from_pairs(&[("name", Value::U64(number))]).expect("a pair");
    Operation::Push {
        channel: Key::channel(QUEUE, Some(&pairs)).expect("a channel"),
        data: Bytes::from_static(&[b'x'; 64]),
        replace: false,
        delay_ms: 0,
        priority: 0,
        attempts: 0,
        retries_last: false,
    }
}

/// Microseconds to push an item, to take one, and to report it as done, among ready channels.
fn item_us() -> [f64; 3] {
    let mut log = Log::new();
    log.run((0..CHANNELS).map(push));
    let next = Parts::next_item(QUEUE, None, ChannelOrder::Oldest).expect("a queue");
    let mut spent = [Duration::ZERO; 3];
    for first in (CHANNELS..CHANNELS + CYCLES).step_by(BATCH) {
        spent[0] += log.run((first..).take(BATCH).map(push));
        spent[1] += log.run((0..BATCH).map(|_| claim(next.clone(), LEASE)));
        let taken: Vec<_> = log.events.iter().filter_map(granted).collect();
        let done = |(key, fence)| Operation::Complete { key, fence };
        spent[2] += log.run(taken.into_iter().map(done));
    }
    spent.map(|spent| spent.as_secs_f64() * 1e6 / CYCLES as f64)
}

/// Prints the times.
pub(crate) fn run() {
    let mut log = Log::new();
    log.fill(FEW_LOCKS, LEASE, None);
    let lock = log.cycle_us(FEW_LOCKS);
    println!("acquire and release a lock, among {FEW_LOCKS} held: {lock:.2} us");
    log.run((0..LIMITS).map(limit));
    println!("acquire and release with {PAIRS} pairs, among {LIMITS} limits:");
    for applying in [0, 1, 3, PAIRS] {
        let time = log.cycle_of(|number| limited(number, applying));
        println!("  {applying} apply: {time:.2} us");
    }
    let [push, take, done] = item_us();
    let cycles = (push + take + done) / lock;
    println!(
        "an item among {CHANNELS} channels: push {push:.2} us, take {take:.2} us, done {done:.2} us; together {cycles:.2} times a lock"
    );
}
