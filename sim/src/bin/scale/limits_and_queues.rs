//! Measures limits and work queues beside plain locks: `cargo scale --work`.
//!
//! All measurements take turns, and the best round of each counts, because the speed of a shared
//! machine changes within seconds.

use super::{
    BATCH, BenchMachine, FEW_LOCKS, LEASE, acquire_operation, claim_unheld_lock, granted_lock,
};
use bytes::Bytes;
use std::time::Duration;
use tenure_core::protocol::answer::{Answer, Event};
use tenure_core::protocol::command::{Mode, Operation, RetryIdentity};
use tenure_core::protocol::key::{Key, Value};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::query::{ChannelOrder, Group};

const LIMITS: u64 = 10_000;
const CHANNELS: u64 = 10_000;
/// The pairs of each claim for limits, however many limits apply to it.
const PAIRS: u64 = 8;
const APPLYING: [u64; 4] = [0, 1, 3, PAIRS];
const QUEUE: &str = "deploys";
const ROUNDS: u64 = 50;
/// The repetitions in one round.
const CYCLES: u64 = 4096;

impl BenchMachine {
    /// Applies these commands in entries of 64, and returns the time. None may be refused.
    fn apply_all(&mut self, operations: impl Iterator<Item = Operation>) -> Duration {
        let mut operations = operations.peekable();
        let mut spent = Duration::ZERO;
        while operations.peek().is_some() {
            for operation in operations.by_ref().take(BATCH) {
                self.queue_command(RetryIdentity::None, operation);
            }
            spent += self.apply_queued();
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
fn set_limit_operation(number: u64) -> Operation {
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
fn limited_claim(number: u64, applying: u64) -> Operation {
    let kind = |nth| if nth < applying { "counted" } else { "ignored" };
    let names: Vec<String> = (0..PAIRS)
        .map(|nth| format!("{}{nth}", kind(nth)))
        .collect();
    let pairs = names.iter().map(|name| (&**name, Value::U64(number)));
    let pairs = Key::from_pairs(&pairs.collect::<Vec<_>>()).expect("pairs");
    acquire_operation(
        LockSet::one(pairs.limited(1).expect("pairs"), Mode::Shared),
        LEASE,
    )
}

/// A push of 64 bytes to a channel of its own.
fn push_operation(number: u64) -> Operation {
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
fn measure_item_cycle_us(log: &mut BenchMachine, round: u64) -> [f64; 3] {
    let next = LockSet::next_item(QUEUE, None, ChannelOrder::Oldest).expect("a queue");
    let mut spent = [Duration::ZERO; 3];
    let pushed = CHANNELS + round * CYCLES;
    for first in (pushed..pushed + CYCLES).step_by(BATCH) {
        spent[0] += log.apply_all((first..).take(BATCH).map(push_operation));
        spent[1] += log.apply_all((0..BATCH).map(|_| acquire_operation(next.clone(), LEASE)));
        let taken: Vec<_> = log.events.iter().filter_map(granted_lock).collect();
        assert_eq!(taken.len(), BATCH, "each worker gets an item");
        let done = |(key, fence)| Operation::Complete { key, fence };
        spent[2] += log.apply_all(taken.into_iter().map(done));
    }
    spent.map(|spent| spent.as_secs_f64() * 1e6 / CYCLES as f64)
}

fn keep_shortest_times<const N: usize>(best: &mut [f64; N], times: [f64; N]) {
    for (best, time) in best.iter_mut().zip(times) {
        *best = best.min(time);
    }
}

/// Prints the times.
pub(crate) fn print_work_costs() {
    let [mut locks, mut limits, mut items] = [(); 3].map(|()| BenchMachine::new());
    locks.acquire_many(FEW_LOCKS, LEASE, None);
    limits.acquire_many(FEW_LOCKS, LEASE, None);
    limits.apply_all((0..LIMITS).map(set_limit_operation));
    items.apply_all((0..CHANNELS).map(push_operation));
    let mut lock = [f64::MAX; 2];
    let mut item = [f64::MAX; 3];
    let mut claims = APPLYING.map(|_| [f64::MAX; 2]);
    for round in 0..ROUNDS {
        let times =
            locks.measure_claim_release_us(CYCLES, |number| claim_unheld_lock(FEW_LOCKS, number));
        keep_shortest_times(&mut lock, times);
        for (best, applying) in claims.iter_mut().zip(APPLYING) {
            let times =
                limits.measure_claim_release_us(CYCLES, |number| limited_claim(number, applying));
            keep_shortest_times(best, times);
        }
        keep_shortest_times(&mut item, measure_item_cycle_us(&mut items, round));
    }
    let [acquire, release] = lock;
    let [push, take, done] = item;
    let cycle = acquire + release;
    println!(
        "a lock among {FEW_LOCKS} held: acquire {acquire:.2} us, release {release:.2} us, a cycle {cycle:.2} us"
    );
    println!("a claim with {PAIRS} pairs among {LIMITS} limits:");
    let [[bare_acquire, bare_release], ..] = claims;
    for ([acquire, release], applying) in claims.into_iter().zip(APPLYING) {
        print!("  {applying} apply: acquire {acquire:.2} us, release {release:.2} us");
        if applying > 0 {
            let more = [acquire - bare_acquire, release - bare_release];
            let [acquire, release] = more.map(|more| more / applying as f64);
            print!("; for each limit {acquire:.2} us and {release:.2} us");
        }
        println!();
    }
    let taken = (push + take) / cycle;
    let ended = (push + take + done) / cycle;
    println!(
        "an item among {CHANNELS} channels: push {push:.2} us, take {take:.2} us, done {done:.2} us"
    );
    println!("  push and take {taken:.2} cycles, with done {ended:.2}");
}
