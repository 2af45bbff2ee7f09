//! Measures the lock machine with many locks: `cargo scale [--json | --sizes | --work]`.
//!
//! Everything goes through entries, as in a server: the figures include decoding, answers and the
//! rolling digest. Memory is what the allocator gave out, without its own overhead.

mod cost_by_size;
mod limits_and_queues;
mod snapshot_install;
#[cfg(test)]
mod thresholds;

use bytes::Bytes;
use cap::Cap;
use clap::Parser;
use rustix::time::{ClockId, clock_gettime};
use snapshot_install::{InstallCost, measure_install, three_server_config};
use std::alloc::System;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{
    Ballot, Boot, Fence, NodeId, RequestSeq, Seed, SessionId, SnapshotId, ZoneId,
};
use tenure_core::base::limits::SNAPSHOT_SLICE_RECORDS;
use tenure_core::base::time::ClusterTime;
use tenure_core::entry::{Entry, EntryKind};
use tenure_core::machine::snapshot::{SnapshotRestorer, SnapshotSlice};
use tenure_core::machine::{Limits, Machine, StateScope};
use tenure_core::protocol::answer::{Answer, Event};
use tenure_core::protocol::command::{
    Acquire, Command, CommandId, Lifetime, Mode, Operation, RetryIdentity, Validity,
};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::log_codec;

#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, usize::MAX);

const LOCKS: u64 = 1_000_000;
const FEW_LOCKS: u64 = 10_000;
const EXPIRING: u64 = 100_000;
const CYCLES: u64 = 200_000;
const BATCH: usize = 64;
const LEASE: Lifetime = Lifetime::Lease { ttl_ms: 600_000 };

/// A machine that applies its own entries.
struct BenchMachine {
    machine: Machine,
    stamp_ms: u64,
    seq: u64,
    events: Vec<Event>,
    commands: Vec<Bytes>,
}

impl BenchMachine {
    fn new() -> Self {
        let mut log = Self {
            machine: Machine::new().with_genesis(three_server_config().shared().clone()),
            stamp_ms: 1,
            seq: 0,
            events: Vec::new(),
            commands: Vec::new(),
        };
        let note = log_codec::encode_leader_start(Fence::new(1 << 50), Level::LATEST);
        log.apply(&Entry::leader_start(Ballot::ZERO, log.stamp(), &note));
        log
    }

    fn stamp(&self) -> ClusterTime {
        ClusterTime::ZERO.plus(Duration::from_millis(self.stamp_ms))
    }

    fn apply(&mut self, entry: &Entry) -> Duration {
        self.events.clear();
        let slot = self.machine.applied().next();
        let start = cpu_time();
        self.machine.apply(slot, entry, &mut self.events);
        cpu_time() - start
    }

    fn queue_command(&mut self, client: RetryIdentity, operation: Operation) {
        self.seq += 1;
        self.commands.push(log_codec::encode(&Command {
            validity: Validity::ALWAYS,
            zone: ZoneId::new(0),
            principal: Bytes::new(),
            client,
            command_id: CommandId {
                node: NodeId::new(1),
                boot: Boot::new(1),
                seq: self.seq,
            },
            operation,
        }));
    }

    /// Applies the pushed commands. Returns the time that it took.
    fn apply_queued(&mut self) -> Duration {
        let commands = std::mem::take(&mut self.commands);
        let took = self.apply(&Entry::new(EntryKind::Batch, self.stamp(), &commands));
        self.commands = commands;
        self.commands.clear();
        took
    }

    /// Acquires `count` locks, all of one kind.
    fn acquire_many(&mut self, count: u64, life: Lifetime, session: Option<SessionId>) {
        for number in 0..count {
            let client = session.map_or(RetryIdentity::None, |id| RetryIdentity::Session {
                id,
                seq: RequestSeq::new(number + 1),
                done_through: RequestSeq::new(number.saturating_sub(BATCH as u64)),
            });
            self.queue_command(client, numbered_claim(number, life));
            if self.commands.len() == BATCH || number + 1 == count {
                self.apply_queued();
            }
        }
    }

    /// Lets all leases expire at once. Returns the time of each step until none is left.
    fn expire_all(&mut self) -> Vec<Duration> {
        self.stamp_ms += 700_000;
        let mut steps = Vec::new();
        while self.machine.grants_len() > 0 {
            steps.push(self.apply_queued());
        }
        steps
    }

    fn open_session(&mut self) -> SessionId {
        let identifier = Bytes::new();
        self.queue_command(
            RetryIdentity::None,
            Operation::OpenSession {
                ttl_ms: 3_600_000,
                identifier,
                threads: false,
                grace_ms: None,
            },
        );
        self.apply_queued();
        match self.events.first() {
            Some(Event::Answered {
                answer: Answer::SessionOpened { session, .. },
                ..
            }) => *session,
            other => panic!("a session opens: {other:?}"),
        }
    }

    /// Microseconds of one acquire and one release among `others` held locks, in entries of 64.
    fn measure_lock_cycle_us(&mut self, others: u64) -> f64 {
        let [acquire, release] =
            self.measure_claim_release_us(CYCLES, |number| claim_unheld_lock(others, number));
        acquire + release
    }

    /// Microseconds of one of these claims, and of its release, in entries of 64.
    fn measure_claim_release_us(
        &mut self,
        cycles: u64,
        claim: impl Fn(u64) -> Operation,
    ) -> [f64; 2] {
        let mut spent = [Duration::ZERO; 2];
        let mut number = 0;
        for _ in 0..cycles / BATCH as u64 {
            for _ in 0..BATCH {
                number += 7919;
                self.queue_command(RetryIdentity::None, claim(number));
            }
            spent[0] += self.apply_queued();
            let granted: Vec<(Key, Fence)> = self.events.iter().filter_map(granted_lock).collect();
            assert_eq!(granted.len(), BATCH, "each claim is granted");
            for (key, fence) in granted {
                self.queue_command(
                    RetryIdentity::None,
                    Operation::Release {
                        key,
                        fence,
                        all: false,
                    },
                );
            }
            spent[1] += self.apply_queued();
        }
        spent.map(|spent| spent.as_secs_f64() * 1e6 / cycles as f64)
    }
}

/// The processor time of this thread, so that other work on the machine does not count.
fn cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
    Duration::from_secs(seconds) + Duration::from_nanos(u64::try_from(time.tv_nsec).unwrap_or(0))
}

fn granted_lock(event: &Event) -> Option<(Key, Fence)> {
    match event {
        Event::Answered {
            answer: Answer::Granted(grant),
            ..
        } => Some((grant.key().clone(), grant.fence)),
        _ => None,
    }
}

/// A claim with 20 bytes of path and 12 of holder.
fn numbered_claim(number: u64, life: Lifetime) -> Operation {
    let key = Key::from_path(&format!("jobs/nightly/{number:07}")).expect("a path");
    acquire_operation(LockSet::one(key, Mode::Exclusive), life)
}

/// A claim for a lock that is none of the first `others`.
fn claim_unheld_lock(others: u64, number: u64) -> Operation {
    numbered_claim(others + number % others, LEASE)
}

fn acquire_operation(parts: LockSet, life: Lifetime) -> Operation {
    Operation::Acquire(Acquire {
        holder: Bytes::from_static(b"web@host-123"),
        ..Acquire::of(parts, life)
    })
}

/// A machine with `count` locks, and the heap bytes per lock.
fn machine_with_locks(count: u64, life: Lifetime) -> (f64, BenchMachine) {
    let mut log = BenchMachine::new();
    let session = (life == Lifetime::Session).then(|| log.open_session());
    let before = ALLOCATOR.allocated();
    log.acquire_many(count, life, session);
    let bytes = ALLOCATOR.allocated() - before;
    (bytes as f64 / count as f64, log)
}

/// Lets 100,000 leases expire at once. Returns the longest step and the sum of all in milliseconds,
/// and the number of steps. With an open snapshot that is not written further, each step leaves an
/// old image.
fn measure_mass_expiry_ms(with_snapshot: bool) -> (f64, f64, usize) {
    let mut log = BenchMachine::new();
    log.acquire_many(EXPIRING, LEASE, None);
    if with_snapshot {
        log.machine.begin_snapshot();
    }
    let steps = log.expire_all();
    let longest = steps.iter().max().copied().unwrap_or_default();
    let sum = steps.iter().sum();
    (millis(longest), millis(sum), steps.len())
}

/// The cost of a machine's snapshot, in processor time.
struct SnapshotCost {
    id: SnapshotId,
    chunks: Vec<Bytes>,
    open: Duration,
    sweep: Duration,
    slice_max: Duration,
    restore: Duration,
    chunk_max: Duration,
    finish: Duration,
}

/// Makes a snapshot of a million locks, and a machine from it.
fn measure_snapshot(log: &mut BenchMachine) -> SnapshotCost {
    let open = timed(|| log.machine.begin_snapshot()).1;
    let mut sweep = Duration::ZERO;
    let mut slice_max = Duration::ZERO;
    let mut chunks = Vec::new();
    let id = loop {
        let (slice, took) = timed(|| log.machine.write_snapshot_slice(SNAPSHOT_SLICE_RECORDS));
        sweep += took;
        slice_max = slice_max.max(took);
        match slice.expect("a snapshot is open") {
            SnapshotSlice::More => {}
            SnapshotSlice::Chunk { bytes, .. } => chunks.push(bytes),
            SnapshotSlice::Done { id, .. } => break id,
        }
    };
    let mut restore = SnapshotRestorer::new(id, Limits::default(), Seed::new(1));
    let mut sum = Duration::ZERO;
    let mut chunk_max = Duration::ZERO;
    for chunk in &chunks {
        let (read, took) = timed(|| restore.read_chunk(chunk));
        read.expect("it is what was written");
        sum += took;
        chunk_max = chunk_max.max(took);
    }
    let (machine, finish) = timed(|| restore.finish());
    let machine = machine.expect("it is what was written");
    assert_eq!(machine.digest(), log.machine.digest(), "it is the same");
    SnapshotCost {
        id,
        chunks,
        open,
        sweep,
        slice_max,
        restore: sum + finish,
        chunk_max,
        finish,
    }
}

/// What a server without locks needs to receive a snapshot: bytes of its machine, the peak between
/// two chunks, and the time.
struct QuorumOnlyCost {
    bytes: usize,
    bytes_max: usize,
    read: Duration,
}

fn measure_quorum_only(of: &SnapshotCost) -> QuorumOnlyCost {
    let before = ALLOCATOR.allocated();
    let restore = SnapshotRestorer::new(of.id, Limits::default(), Seed::new(1));
    let mut restore = restore.with_scope(StateScope::Witness);
    let mut read = Duration::ZERO;
    let mut bytes_max = 0;
    for chunk in &of.chunks {
        let (taken, took) = timed(|| restore.read_chunk(chunk));
        taken.expect("it is what was written");
        read += took;
        bytes_max = bytes_max.max(ALLOCATOR.allocated() - before);
    }
    let (machine, took) = timed(|| restore.finish());
    let machine = machine.expect("it is what was written");
    assert_eq!(machine.locks_len(), 0, "a witness has none");
    QuorumOnlyCost {
        bytes: ALLOCATOR.allocated() - before,
        bytes_max,
        read: read + took,
    }
}

impl SnapshotCost {
    fn bytes(&self) -> usize {
        self.chunks.iter().map(Bytes::len).sum()
    }
}

/// Installs a later snapshot from a peer on a server that has the machine of `log` and its snapshot
/// `old`.
fn measure_peer_install(mut log: BenchMachine, old: &SnapshotCost) -> InstallCost {
    log.apply_queued(); // an entry without commands
    let new = measure_snapshot(&mut log);
    let chunks = u32::try_from(old.chunks.len()).expect("they are few");
    let mut restore = SnapshotRestorer::new(old.id, Limits::default(), Seed::new(1));
    for chunk in &old.chunks {
        restore.read_chunk(chunk).expect("it is what was written");
    }
    let machine = restore.finish().expect("it is what was written");
    drop(log);
    measure_install(machine, old.id, chunks, new.id, &new.chunks)
}

pub(crate) fn timed<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let start = cpu_time();
    let done = work();
    (done, cpu_time() - start)
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

fn print_snapshot_cost(snapshot: &SnapshotCost, of: &str) {
    println!(
        "a snapshot of a million locks {of}: {:.1} MB in {} chunks, {:.3} s (to open it {:.3} ms, the longest slice {:.3} ms)",
        snapshot.bytes() as f64 / 1e6,
        snapshot.chunks.len(),
        snapshot.sweep.as_secs_f64(),
        millis(snapshot.open),
        millis(snapshot.slice_max),
    );
    println!(
        "to restore it: {:.3} s (the longest chunk {:.3} ms, the end {:.3} ms)",
        snapshot.restore.as_secs_f64(),
        millis(snapshot.chunk_max),
        millis(snapshot.finish),
    );
}

/// Measures the lock machine with a million locks.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo scale")]
#[group(multiple = false)]
struct Options {
    /// Print only the line of JSON
    #[arg(long)]
    json: bool,
    /// Plot the cost of operations by the size of the state
    #[arg(long)]
    sizes: bool,
    /// Measure limits and work queues
    #[arg(long)]
    work: bool,
}

fn main() {
    let options = Options::parse();
    if options.sizes {
        return cost_by_size::print_plots();
    }
    if options.work {
        return limits_and_queues::print_work_costs();
    }
    let (leased, mut log) = machine_with_locks(LOCKS, LEASE);
    let of_leases = measure_snapshot(&mut log);
    let many = log.measure_lock_cycle_us(LOCKS);
    let before = measure_snapshot(&mut log);
    let witness = measure_quorum_only(&before);
    let install = measure_peer_install(log, &before);
    drop(before);
    let (in_session, mut log) = machine_with_locks(LOCKS, Lifetime::Session);
    let of_a_session = measure_snapshot(&mut log);
    drop(log);
    let mut log = BenchMachine::new();
    log.acquire_many(FEW_LOCKS, LEASE, None);
    let few = log.measure_lock_cycle_us(FEW_LOCKS);
    drop(log);
    let (step_ms, sum_ms, steps) = measure_mass_expiry_ms(false);
    let (swept_step_ms, swept_sum_ms, _) = measure_mass_expiry_ms(true);
    if !options.json {
        println!(
            "a held lock: {leased:.1} bytes leased, {in_session:.1} in a session (a path of 20 bytes, a holder of 12)"
        );
        println!(
            "acquire and release: {many:.2} us among a million locks, {few:.2} us among ten thousand"
        );
        println!(
            "100,000 leases end at once: {steps} steps, the longest {step_ms:.3} ms, together {sum_ms:.0} ms"
        );
        println!(
            "the same while a snapshot is open: the longest {swept_step_ms:.3} ms, together {swept_sum_ms:.0} ms"
        );
        print_snapshot_cost(&of_leases, "with leases");
        print_snapshot_cost(&of_a_session, "of one session");
        println!(
            "to install one that a peer sent, the longest step of the loop: {:.3} ms (to drop the old machine beside it {:.0} ms)",
            millis(install.step_max),
            millis(install.retire),
        );
        println!(
            "a witness of them: {:.1} KiB, at most {:.1} between two chunks, {:.3} s",
            witness.bytes as f64 / 1024.0,
            witness.bytes_max as f64 / 1024.0,
            witness.read.as_secs_f64(),
        );
    }
    println!(
        "{{\"locks\":{LOCKS},\"bytes_per_lock\":{leased:.1},\"bytes_per_session_lock\":{in_session:.1},\
         \"us_per_cycle_1m\":{many:.3},\"us_per_cycle_10k\":{few:.3},\
         \"expiry_100k_step_ms_max\":{step_ms:.3},\"expiry_100k_swept_step_ms_max\":{swept_step_ms:.3},\
         \"snapshot_bytes\":{},\"snapshot_s\":{:.3},\"snapshot_slice_ms_max\":{:.3},\
         \"restore_s\":{:.3},\"restore_end_ms\":{:.3},\
         \"install_step_ms_max\":{:.3},\"retire_ms\":{:.3}}}",
        of_leases.bytes(),
        of_leases.sweep.as_secs_f64(),
        millis(of_leases.slice_max),
        of_leases.restore.as_secs_f64(),
        millis(of_leases.finish),
        millis(install.step_max),
        millis(install.retire),
    );
}
