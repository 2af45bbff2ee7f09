//! Statistics by overlap, in files whose later blocks have the ends.

use super::*;
use tenure_core::protocol::closure::{ClosureKind, RecordedClosure, RecordedRefusals, RefusalKind};
use tenure_core::query::{ClosurePage, ClosurePeriod};

const LAST_SLOT: u64 = 1000;

fn period(from: u64, to: u64) -> Period {
    Period {
        from: point(from).time,
        to: point(to).time,
    }
}

fn statistics(store: &Store, period: Period, live: &LiveClaims) -> Statistics {
    let filter = Filter::unrestricted(all_locks());
    store
        .view(ZONE)
        .statistics(&filter, period, 1, live, point(LAST_SLOT).time)
}

fn record(slot: u64, event: HistoryEvent, lock: &Key) -> HistoryRecord<'_> {
    HistoryRecord {
        lock: lock.as_bytes(),
        ..HistoryRecord::new(Slot::new(slot), point(slot).time, event)
    }
}

fn closure(began: u64, ended: u64, lock: &Key) -> HistoryRecord<'_> {
    let closure = RecordedClosure {
        kind: ClosureKind::LockDelay,
        fence: Fence::new(began),
        began: point(began).time,
    };
    record(ended, HistoryEvent::Closed(closure), lock)
}

/// Each of these is in a block whose grants began later than it.
fn store_with(records: &[HistoryRecord<'_>]) -> Store {
    let mut log = Log::random(1, LAST_SLOT, 20, 10);
    for record in records {
        record.append_to(&mut log.entries[record.slot.get() as usize - 1]);
    }
    log.stored().1
}

#[test]
fn the_held_time_of_a_period_is_that_of_its_seconds() {
    let log = Log::random(3, LAST_SLOT, 10, 200);
    let store = log.stored().1;
    // The node has answered at slot 900, so the files have the ends of many of its holds.
    let held = log.holders_at(900).into_iter();
    let live = LiveClaims {
        holds: held
            .map(|it| (it, point(log.grants[&it].began).time))
            .collect(),
        ..LiveClaims::default()
    };
    for slots in [0..300, 300..301, 301..900] {
        let found = statistics(&store, period(slots.start, slots.end), &live)
            .overlap
            .held;
        let seconds: usize = slots.map(|slot| log.holders_at(slot).len()).sum();
        assert_eq!(found.total_ms, seconds as u64 * 1000);
        assert_eq!(found.longest_ms, (LAST_SLOT - 1) * 1000);
    }
}

#[test]
fn closures_are_found_by_their_ends_and_count_once_for_their_lock() {
    let lock = key("a");
    let records = [closure(100, 300, &lock), closure(200, 600, &lock)];
    let store = store_with(&records);
    let mut live = LiveClaims::default();
    let outdated = ClosurePeriod::from_record(&records[1], None).unwrap();
    live.closures.add(outdated.id(), outdated);
    let closed = statistics(&store, period(150, 900), &live).overlap.closed;
    assert_eq!(
        [closed.count, closed.total_ms, closed.longest_ms],
        [1, 450_000, 500_000]
    );
    let filter = Filter::unrestricted(Scope::Lock(lock.clone()));
    for (slot, count) in [(99, 0), (100, 1), (250, 2), (300, 1), (600, 0)] {
        let page =
            store
                .view(ZONE)
                .find_closures(&filter, period(slot, slot), ClosurePage::default());
        assert_eq!(page.claims().len(), count, "{slot}");
    }
}

#[test]
fn a_closure_without_a_length_does_not_end_the_next_one() {
    let lock = key("a");
    let empty = closure(100, 100, &lock);
    let mut live = LiveClaims::default();
    let next = ClosurePeriod::from_record(&empty, None).unwrap();
    live.closures.add(next.id(), next);
    let found = statistics(&store_with(&[empty]), period(0, 200), &live);
    assert_eq!(found.overlap.closed.total_ms, 100_000);
}

#[test]
fn more_closures_than_fit_in_memory_make_the_overlap_partial() {
    let locks = Vec::from_iter((0..1025).map(|it| key(&format!("{it}"))));
    let store = store_with(&Vec::from_iter(locks.iter().map(|it| closure(1, 2, it))));
    assert!(
        statistics(&store, period(0, 5), &LiveClaims::default())
            .overlap
            .is_partial
    );
}

#[test]
fn refusals_count_once_at_their_own_time_if_they_are_recorded_after_the_answer_of_the_node() {
    let lock = key("a");
    let refused = HistoryEvent::Refused(RecordedRefusals {
        kind: RefusalKind::Tainted,
        count: 7,
        first: point(100).time,
        last: point(110).time,
    });
    let store = store_with(&[record(600, refused, &lock)]);
    let mut earlier = LiveClaims::default();
    record(600, refused, &lock).append_to(&mut earlier.refusals);
    for live in [LiveClaims::default(), earlier] {
        assert_eq!(statistics(&store, period(90, 120), &live).refusals.count, 7);
        assert_eq!(
            statistics(&store, period(120, 700), &live).refusals.count,
            0
        );
    }
}
