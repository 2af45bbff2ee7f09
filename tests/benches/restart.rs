//! Measures how long a server with many locks needs for a restart.
//!
//! `cargo restart [LOCKS [BEHIND]]` starts one server and acquires `LOCKS` leased locks as a client
//! (a million by default). It kills and restarts the server three times with only a log. Then it
//! sends commands until a snapshot was made, and `BEHIND` more (300,000 by default; commands that
//! came while the snapshot was written also count). It kills and restarts the server three times
//! more.
//!
//! Each restart is measured from the start of the process to the first lock that it grants, with
//! the phases between, and with the processor time of all its threads until then.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};
use tenure_core::base::ids::{RequestId, Slot};
use tenure_core::node::input::{ClientRequest, Proof};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::wire::client::ServerMessage;
use tenure_core::wire::codes;
use tenure_tests::members::{Members, PATIENCE};
use tenure_tests::native::{Native, acquire};

const CONNECTIONS: usize = 8;
/// The most requests of one connection without an answer.
const OPEN: usize = 500;
/// A time to live that is longer than the whole measurement.
const TTL_MS: u64 = 12 * 3_600_000;
/// Locks from this number on are released as soon as they are granted. They fill the log, and not
/// the tables.
const CYCLED: u64 = 1 << 32;
/// The number of such locks between two checks for a snapshot.
const FILLING: u64 = 20_000;
/// The milliseconds of a clock tick, the unit of processor time in `/proc/PID/stat`.
const TICK_MS: u64 = 10;

/// The phases of a start, with the text of the log line that ends each.
const PHASES: [(&str, &str); 3] = [
    ("open", "the data directory is being opened"),
    ("snapshot restored", "the newest snapshot is being restored"),
    ("log checked", "the log is being checked"),
];

fn main() {
    let number = |at: usize, default| {
        let argument = std::env::args().nth(at).filter(|text| text != "--bench"); // cargo adds it
        argument.map_or(default, |text| text.parse().expect("a number"))
    };
    let (locks, behind) = (number(1, 1_000_000), number(2, 300_000));
    let mut members = Members::new(1);
    members.start_all();
    let begun = Instant::now();
    work(members.client(1), 1..=locks);
    println!("{locks} locks taken in {:.1?}", begun.elapsed());
    for again in 1..=3 {
        restart(&mut members, locks, locks + again);
    }
    let mut next = CYCLED;
    // The applied slot before each batch, with the number of the batch's first lock.
    let mut turns = Vec::new();
    let mut cycle = |members: &Members, count: u64| {
        let state = members.state(1, PATIENCE).expect("it answers");
        turns.push((state.applied, next));
        work(members.client(1), next..=next + count - 1);
        next += count;
    };
    while !has_snapshot(&members) {
        cycle(&members, FILLING);
    }
    cycle(&members, behind.div_ceil(2));
    let snapshot = newest_snapshot(&members).expect("there is one");
    let since = turns.iter().rev().find(|(slot, _)| *slot <= snapshot);
    let since = since.map_or(CYCLED, |(_, cycled)| *cycled);
    let behind = 2 * (next - since);
    println!(
        "a snapshot was made, and {behind} commands given since it was due, or up to {} fewer",
        2 * FILLING
    );
    for again in 4..=6 {
        restart(&mut members, locks, locks + again);
    }
}

/// Kills the server, restarts it, and measures until it grants lock `next`.
fn restart(members: &mut Members, locks: u64, next: u64) {
    members.kill(1);
    let (snapshots, log) = (
        bytes_in(&members.data(1).join("snap")),
        bytes_in(&members.data(1).join("wal")),
    );
    let has_snapshot = has_snapshot(members);
    let begun = Instant::now();
    members.start(1);
    let mut phases = Vec::new();
    for (name, message) in PHASES {
        if name == "snapshot restored" && !has_snapshot {
            continue;
        }
        let process = members.process(1);
        process.wait_for_line(PATIENCE, message, |line| {
            line.contains(message).then_some(())
        });
        phases.push((name, begun.elapsed()));
    }
    wait_for_first_grant(members.client(1), next, begun);
    let took = begun.elapsed();
    phases.push(("log applied, first lock", took));
    let used = used_ms(members.process(1).id());
    assert_held(members.client(1), locks);
    println!(
        "restart: {:.0} ms to the first lock, {used} ms of processor time (snapshots {} MiB, segments {} MiB)",
        took.as_secs_f64() * 1e3,
        snapshots >> 20,
        log >> 20,
    );
    let mut before = Duration::ZERO;
    for (name, at) in phases {
        let took = (at - before).as_secs_f64() * 1e3;
        println!("  {name:<24}{took:>8.0} ms");
        before = at;
    }
}

/// The processor time of all threads of a process.
fn used_ms(process: u32) -> u64 {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).expect("it runs");
    // proc(5): the iterator begins with field 3, after the name in brackets. Fields 14 and 15 are
    // the times.
    let fields = stat.rsplit(')').next().unwrap_or_default();
    let ticks = fields.split_whitespace().skip(11).take(2);
    let ticks = ticks.map(|ticks| ticks.parse::<u64>().expect("a number"));
    ticks.sum::<u64>() * TICK_MS
}

/// Whether a complete snapshot is on the disk.
fn has_snapshot(members: &Members) -> bool {
    newest_snapshot(members).is_some()
}

/// The slot of the newest complete snapshot on the disk, with which its file name begins.
fn newest_snapshot(members: &Members) -> Option<Slot> {
    let entries = fs::read_dir(members.data(1).join("snap")).expect("the folder is there");
    let names = entries.map(|entry| entry.expect("it can be looked at").file_name());
    let slots = names.filter_map(|name| {
        let name = name.to_string_lossy().into_owned();
        let (slot, _) = name.strip_suffix(".snap")?.split_once('-')?;
        slot.parse().ok().map(Slot::new)
    });
    slots.max()
}

/// The request id for lock `number`. `step` is the number of the request about this lock.
const fn id(number: u64, step: u128) -> RequestId {
    RequestId::new(step << 64 | number as u128)
}

fn path(number: u64) -> String {
    format!("restart/{number:08}")
}

/// The request that acquires lock `number`.
fn take(number: u64) -> ClientRequest {
    let life = Lifetime::Lease { ttl_ms: TTL_MS };
    let path = path(number);
    acquire(&path, Mode::Exclusive, life, Duration::ZERO, "restart")
}

/// Takes these locks over several connections, with many requests at once on each.
fn work(address: SocketAddr, numbers: RangeInclusive<u64>) {
    thread::scope(|scope| {
        for first in 0..CONNECTIONS {
            let numbers = numbers.clone().skip(first).step_by(CONNECTIONS);
            scope.spawn(move || {
                let mut worker = Worker {
                    native: Native::connect(address, PATIENCE).expect("it listens"),
                    open: BTreeMap::new(),
                };
                for number in numbers {
                    worker.send(id(number, 1), take(number));
                    while worker.open.len() >= OPEN {
                        worker.receive();
                    }
                }
                while !worker.open.is_empty() {
                    worker.receive();
                }
            });
        }
    });
}

struct Worker {
    native: Native,
    /// The requests without an answer.
    open: BTreeMap<RequestId, ClientRequest>,
}

impl Worker {
    fn send(&mut self, id: RequestId, request: ClientRequest) {
        let sent = self.native.send_request(id, &RetryIdentity::None, &request);
        sent.expect("it listens");
        self.open.insert(id, request);
    }

    /// Reads one answer. A request that the server was too busy for is sent again.
    fn receive(&mut self) {
        let received = self.native.receive(Instant::now() + PATIENCE);
        let received = received.expect("it answers");
        let request = self.open.remove(&received.id);
        let request = request.unwrap_or_else(|| panic!("not asked for: {received:?}"));
        let number = u64::try_from(received.id.get() & u128::from(u64::MAX)).expect("it was one");
        match received.message {
            ServerMessage::Rejected(no) if no.retryable => self.send(received.id, request),
            ServerMessage::Decided {
                answer: Answer::Granted(grant),
                token: Some(token),
                ..
            } => {
                if number >= CYCLED {
                    let proof = Proof {
                        key: Key::from_path(&path(number)).expect("it is a path"),
                        fence: grant.fence,
                        session: None,
                        token,
                        bound: None,
                    };
                    self.send(id(number, 2), ClientRequest::release(proof));
                }
            }
            ServerMessage::Decided {
                answer: Answer::Released { .. },
                ..
            } => {}
            message => panic!("{message:?}"),
        }
    }
}

const fn is_granted(message: &ServerMessage) -> bool {
    matches!(
        message,
        ServerMessage::Decided {
            answer: Answer::Granted(_),
            ..
        }
    )
}

/// Asks for a new lock until the server grants it.
fn wait_for_first_grant(address: SocketAddr, number: u64, begun: Instant) {
    loop {
        let result = Native::connect(address, PATIENCE).and_then(|mut native| {
            native.request(id(number, 1), &RetryIdentity::None, &take(number), PATIENCE)
        });
        if result.is_ok_and(|answered| is_granted(&answered.message)) {
            return;
        }
        assert!(begun.elapsed() < PATIENCE, "it is never there");
        thread::park_timeout(Duration::from_millis(1));
    }
}

/// Checks that lock `number` is still held.
fn assert_held(address: SocketAddr, number: u64) {
    let mut native = Native::connect(address, PATIENCE).expect("it listens");
    let other = id(number, 3);
    let answered = native.request(other, &RetryIdentity::None, &take(number), PATIENCE);
    let message = answered.expect("it answers").message;
    let is_held = matches!(&message, ServerMessage::Rejected(no) if no.code == codes::HELD.number);
    assert!(is_held, "{message:?}");
}

fn bytes_in(folder: &Path) -> u64 {
    let entries = fs::read_dir(folder).expect("the folder is there");
    let lens = entries.map(|entry| {
        entry
            .and_then(|entry| entry.metadata())
            .map(|found| found.len())
    });
    lens.sum::<Result<u64, _>>()
        .expect("files can be looked at")
}
