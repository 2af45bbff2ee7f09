//! Writes a history of 1 GiB, and times questions to it: `cargo bench -p tenure-history`.
//!
//! Most grants last a few entries. Each thousandth lasts a tenth of the whole history, so nearly
//! every block ends an old grant, and its summary does not exclude it from a search.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tenure_core::base::ids::{ClusterId, Fence, Seed, Slot, TicketId, ZoneId};
use tenure_core::base::rng::Rng;
use tenure_core::base::time::TimeOfDay;
use tenure_core::config::Retention;
use tenure_core::protocol::claim_outcome::{EventDetails, Outcome};
use tenure_core::protocol::command::Mode;
use tenure_core::protocol::history_record::{
    Claim, HistoryBatch, HistoryEvent, HistoryRecord, LogPoint, LogSpan, RecordedLockEvent,
};
use tenure_core::protocol::key::{Key, encode_path_prefix};
use tenure_core::query::{GrantPage, LiveClaims, LockEventKind, Scope, WaitPage};
use tenure_history::{DiskFiles, EventSearch, Filter, Period, Store, ZoneView};

const BYTES: u64 = 1 << 30;
const ZONE: ZoneId = ZoneId::new(0);
const LOCKS: u64 = 100_000;
/// The slots for which short and long grants last. Each slot has one grant.
const HELD_SLOTS: [u64; 2] = [20, 2_000_000];

fn point(slot: u64) -> LogPoint {
    LogPoint {
        slot: Slot::new(slot),
        time: TimeOfDay::from_millis(1_800_000_000_000 + slot * 97),
    }
}

fn key(number: u64) -> Key {
    Key::from_path(&format!("builds/project-{number}")).expect("it is a name")
}

/// Appends an event of the grant or the wait that began at the slot `began`.
fn append_event(records: &mut Vec<u8>, kind: LockEventKind, slot: u64, began: u64, lock: &Key) {
    let claim = if matches!(kind, LockEventKind::Waits | LockEventKind::Left) {
        Claim::Ticket(TicketId::new(began << 12))
    } else {
        Claim::Grant(Fence::new((1 << 50) + began))
    };
    let details = EventDetails {
        outcome: (kind == LockEventKind::Left).then_some(Outcome::TimedOut),
        ..EventDetails::NONE
    };
    let record = HistoryRecord {
        slot: Slot::new(slot),
        time: point(slot).time,
        event: HistoryEvent::Lock(RecordedLockEvent {
            kind,
            number: 1,
            claim,
            mode: Mode::Exclusive,
            delay_ms: 0,
            elapsed_ms: point(slot).time.as_millis() - point(began).time.as_millis(),
            details,
        }),
        lock: lock.as_bytes(),
        holder: &format!("runner-{}", began % 200).into_bytes(),
        user: b"ci",
        owner: b"",
        pool: b"",
        by: b"",
        reason: b"",
    };
    record.append_to(records);
}

/// Fills the store. Returns the last slot. Every tenth grant is of lock 0, for which one claim at a
/// time waits in vain.
fn fill(store: &mut Store) -> u64 {
    let (mut rng, mut slot) = (Rng::new(Seed::new(1)), 0);
    let mut held: [VecDeque<(u64, Key)>; 2] = Default::default();
    while store.bytes() < BYTES {
        let (after, mut records) = (point(slot), Vec::new());
        for _ in 0..500 {
            slot += 1;
            let lock = key(if slot % 10 == 1 { 0 } else { rng.below(LOCKS) });
            append_event(&mut records, LockEventKind::Granted, slot, slot, &lock);
            match slot % 100 {
                1 => append_event(&mut records, LockEventKind::Waits, slot, slot, &key(0)),
                0 => append_event(&mut records, LockEventKind::Left, slot, slot - 99, &key(0)),
                _ => {}
            }
            held[usize::from(slot % 1000 == 0)].push_back((slot, lock));
            for (grants, slots) in held.iter_mut().zip(HELD_SLOTS) {
                if let Some((began, lock)) = grants.pop_front_if(|it| it.0 + slots <= slot) {
                    append_event(&mut records, LockEventKind::Released, slot, began, &lock);
                }
            }
        }
        store.append(&HistoryBatch {
            span: LogSpan {
                after,
                through: point(slot),
            },
            records: [(ZONE, records)].into(),
            retention: Retention::default(),
        });
    }
    store.commit();
    slot
}

/// A search that returns the number of its rows.
type Question<'a> = dyn Fn(&mut ZoneView, &Filter) -> usize + 'a;

/// Prints the median of five runs.
fn measure(store: &Store, question: &str, scope: Scope, ask: &Question<'_>) {
    let (filter, mut rows) = (Filter::unrestricted(scope), 0);
    let mut times = [Duration::ZERO; 5].map(|_| {
        let began = Instant::now();
        rows = ask(&mut store.view(ZONE), &filter);
        began.elapsed()
    });
    times.sort();
    println!(
        "{question:<44} {:>6} ms {rows:>9} found",
        times[2].as_millis()
    );
}

fn main() {
    let data = tempfile::tempdir().expect("a folder can be made");
    let files = Arc::new(DiskFiles::in_data_dir(data.path()));
    let mut store = Store::open(files, ClusterId([1; 16])).expect("it is empty");
    let grants = fill(&mut store);
    println!("{grants} grants, {} bytes each", store.bytes() / grants);
    measure_questions(&store, grants);
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak_memory = status.lines().find(|line| line.starts_with("VmHWM"));
    println!("{}", peak_memory.unwrap_or_default());
}

fn measure_questions(store: &Store, grants: u64) {
    let time = point(grants / 2).time;
    let holders = |view: &mut ZoneView, filter: &Filter| {
        let page = GrantPage::new(Fence::default(), 1000);
        view.find_grants(
            filter,
            Period {
                from: time,
                to: time,
            },
            page,
        )
        .claims()
        .len()
    };
    let waiters = |view: &mut ZoneView, filter: &Filter| {
        let page = WaitPage::new(TicketId::default(), 1000);
        view.find_waits(filter, Period::at(time), page)
            .claims()
            .len()
    };
    let last_events = |view: &mut ZoneView, filter: &Filter| {
        let search = EventSearch {
            period: Period::ALWAYS,
            is_newest_first: true,
            after: None,
            limit: 20,
        };
        view.find_events(filter, search).records().count()
    };
    let statistics = |view: &mut ZoneView, filter: &Filter| {
        let period = Period {
            from: point(0).time,
            to: point(grants).time,
        };
        view.statistics(filter, period, 60, &LiveClaims::default(), TimeOfDay::MAX)
            .grants as usize
    };
    let prefix = || Scope::Locks {
        prefix: encode_path_prefix("builds/"),
        selector: None,
    };
    let lock = |number| Scope::Lock(key(number));
    let questions: [(&str, Scope, &Question<'_>); 6] = [
        ("holders of a rare lock at one time", lock(7), &holders),
        ("holders of a busy lock at one time", lock(0), &holders),
        ("waiters of a busy lock at one time", lock(0), &waiters),
        ("first 1,000 holders at one time", prefix(), &holders),
        ("last events of an unused lock", lock(LOCKS), &last_events),
        ("statistics of all locks, shortened", prefix(), &statistics),
    ];
    for (name, scope, ask) in questions {
        measure(store, name, scope, ask);
    }
}
