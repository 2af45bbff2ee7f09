//! Pages of events and grants, and statistics.

use super::*;
use crate::format::summary::Summary;
use crate::view::BlockVisitor;
use std::ops::ControlFlow;
use tenure_core::base::ids::{ItemId, TicketId};
use tenure_core::protocol::history_record::ItemEventKind;

#[test]
fn pages_have_each_event_once_in_both_orders() {
    let (log, (_, mut store)) = (Log::random(1, 400, 20, 30), empty_store());
    store.append(&log.batch(0, log.len())); // the last block stays open
    let all = log.entries.concat();
    for limit in [7, 1000] {
        let view = &mut store.view(ZONE);
        assert!(read_pages(view, all_locks(), false, limit).0 == all);
        let (newest_first, _) = read_pages(view, all_locks(), true, limit);
        let mut records = Vec::from_iter(RecordReader::new(&newest_first));
        records.reverse();
        assert!(records.into_iter().eq(RecordReader::new(&all)));
    }
}

#[test]
fn a_long_search_ends_its_pages_early_and_still_finds_everything() {
    let (_, store) = Log::random(2, 2000, 20, 30).stored();
    let prefix = tenure_core::protocol::key::encode_path_prefix("stat");
    for is_newest_first in [false, true] {
        let scope = Scope::Locks {
            prefix: prefix.clone(),
            selector: None,
        };
        let (records, pages) = read_pages(&mut store.view(ZONE), scope, is_newest_first, 1000);
        assert_eq!(RecordReader::new(&records).count(), 2);
        assert!(pages > 3, "{pages}");
    }
}

#[test]
fn pages_have_each_holder_once_with_its_wait() {
    let log = Log::random(3, 400, 20, 60);
    let (_, store) = log.stored();
    for (slot, limit) in [(1, 1), (200, 1), (200, 7), (400, 4)] {
        assert_eq!(
            log.ask_holders_at(&store, slot, limit),
            Some(log.holders_at(slot))
        );
    }
    let page = GrantPage::new(Fence::default(), 1000);
    let page =
        store
            .view(ZONE)
            .find_grants(&Filter::unrestricted(all_locks()), Period::ALWAYS, page);
    assert_eq!(page.claims().len(), 1000);
    for (fence, grant) in page.claims() {
        assert_eq!(grant.began, point(log.grants[fence].began).time);
        assert_eq!(grant.waited_ms, Some(fence.get() % 7));
    }
}

#[test]
fn a_search_for_one_lock_reads_few_blocks_without_it() {
    struct BlockCounts([usize; 2]);
    impl BlockVisitor for BlockCounts {
        fn wants(&self, _: &Summary) -> bool {
            true
        }

        fn visit(&mut self, _: &Summary, records: Option<RecordReader<'_>>) -> ControlFlow<()> {
            self.0[usize::from(records.is_some())] += 1;
            ControlFlow::Continue(())
        }
    }
    let (_, store) = Log::random(4, 4000, 40, 1000).stored();
    let mut counts = BlockCounts([0, 0]);
    store.view(ZONE).scan(
        Filter::unrestricted(Scope::Lock(key("static"))).scan_plan(),
        &mut counts,
    );
    let [skipped, read] = counts.0;
    assert!(skipped > 50 && (2..=5).contains(&read), "{skipped} {read}");
}

fn statistics_of(
    records: &[HistoryRecord<'_>],
    filter: &Filter,
    [from, to]: [u64; 2],
    steps: u32,
) -> Statistics {
    let (mut bytes, (_, mut store)) = (Vec::new(), empty_store());
    records
        .iter()
        .for_each(|record| record.append_to(&mut bytes));
    store.append(&HistoryBatch {
        span: span(0, 100),
        records: [(ZONE, bytes)].into(),
        retention: Retention::default(),
    });
    let [from, to] = [from, to].map(|slot| point(slot).time);
    store.view(ZONE).statistics(
        filter,
        Period { from, to },
        steps,
        &LiveClaims::default(),
        TimeOfDay::MAX,
    )
}

#[test]
fn statistics_count_grants_waits_and_ends() {
    use LockEventKind::{Expired, Forced, Granted, Left, Waits};
    let (a, b, c) = (key("a"), key("b"), key("c"));
    let (grant, ticket) = (
        |n| Claim::Grant(Fence::new(n)),
        |n| Claim::Ticket(TicketId::new(n)),
    );
    let records = [
        lock_record(5, Granted, grant(1), &a, 0),
        lock_record(6, Waits, ticket(1), &a, 0),
        // The period begins. One claim waits for both locks.
        lock_record(22, Waits, ticket(2), &a, 0),
        lock_record(22, Waits, ticket(2), &b, 0),
        lock_record(35, Expired, grant(1), &a, 30_000),
        lock_record(35, Left, ticket(1), &a, 29_000),
        lock_record(35, Granted, grant(2), &a, 29_000),
        lock_record(45, Forced, grant(2), &a, 10_000),
        lock_record(45, Left, ticket(2), &a, 23_000),
        lock_record(45, Left, ticket(2), &b, 23_000),
        lock_record(45, Granted, grant(3), &a, 23_000),
        lock_record(45, Granted, grant(3), &b, 23_000),
        lock_record(46, Granted, grant(4), &c, 0),
    ];
    let found = statistics_of(&records, &Filter::unrestricted(all_locks()), [10, 60], 5);
    assert_eq!(
        [found.grants, found.waited, found.expired, found.forced],
        [3, 2, 1, 1]
    );
    let (wait, hold) = (found.wait.unwrap(), found.hold.unwrap());
    assert!(wait.median.abs_diff(23_000) <= 230 && hold.median.abs_diff(10_000) <= 100);
    assert_eq!([wait.p99, wait.max, hold.max], [29_000, 29_000, 30_000]);
    let waits = |count, total_ms| LockWaits { count, total_ms };
    assert_eq!(
        found.most_waited,
        [(a, waits(2, 52_000)), (b, waits(1, 23_000))]
    );
    let steps = Vec::from_iter(found.steps.iter().map(|step| (step.grants, step.waiting)));
    assert_eq!(steps, [(0, 1), (0, 2), (1, 2), (2, 1), (0, 0)]);
}

#[test]
fn the_length_of_a_queue_stays_until_its_next_event() {
    let channel = Key::channel("deploys", None).unwrap();
    let of_item = |slot, queue_len| HistoryRecord {
        event: HistoryEvent::Item {
            kind: ItemEventKind::Pushed,
            item: ItemId::new(slot),
            queue_len,
        },
        ..lock_record(
            slot,
            LockEventKind::Written,
            Claim::Grant(Fence::default()),
            &channel,
            0,
        )
    };
    let records = [of_item(11, 9), of_item(12, 4), of_item(31, 2)];
    let of_queue = Filter::unrestricted(Scope::Lock(channel.clone())).of_queue(Some(&channel));
    let later = statistics_of(&records, &of_queue, [20, 30], 1);
    assert_eq!(later.steps[0].items, Some(4));
    let found = statistics_of(&records, &of_queue, [0, 50], 5);
    let items = Vec::from_iter(found.steps.iter().map(|step| step.items));
    assert_eq!(items, [None, Some(9), Some(4), Some(4), Some(2)]);
}

#[test]
fn a_period_with_too_many_events_loses_its_beginning() {
    let log = Log::random(5, 3000, 20, 30);
    let period = Period {
        from: point(0).time,
        to: point(3000).time,
    };
    let found = log.stored().1.view(ZONE).statistics(
        &Filter::unrestricted(all_locks()),
        period,
        10,
        &LiveClaims::default(),
        TimeOfDay::MAX,
    );
    assert!(found.period.from > period.from && found.period.to == period.to);
    let within = log
        .grants
        .values()
        .filter(|it| point(it.began).time >= found.period.from);
    assert_eq!(found.grants, within.count() as u64);
}

#[test]
fn a_claim_for_any_of_several_locks_leaves_once() {
    use LockEventKind::{Left, Waits};
    let (a, b, ticket) = (key("a"), key("b"), |n| Claim::Ticket(TicketId::new(n)));
    let records = [
        lock_record(1, Waits, ticket(1), &a, 0),
        lock_record(1, Waits, ticket(1), &b, 0),
        lock_record(2, Left, ticket(1), &b, 1000),
        lock_record(3, Waits, ticket(2), &b, 0),
        lock_record(4, Left, ticket(1), &a, 3000),
    ];
    let found = statistics_of(&records, &Filter::unrestricted(all_locks()), [0, 20], 2);
    assert_eq!(found.steps[1].waiting, 1);
}

#[test]
fn a_holder_has_the_mode_of_the_requested_time() {
    let (lock, grant) = (key("a"), Claim::Grant(Fence::new(1)));
    let mut records = Vec::new();
    for (slot, kind, mode) in [
        (10, LockEventKind::Granted, Mode::Exclusive),
        (20, LockEventKind::Converted, Mode::Shared),
        (30, LockEventKind::Converted, Mode::Null),
        (40, LockEventKind::Released, Mode::Null),
    ] {
        let record = lock_record(slot, kind, grant, &lock, (slot - 10) * 1000);
        let event = HistoryEvent::Lock(RecordedLockEvent {
            mode,
            ..record.lock_event().unwrap()
        });
        HistoryRecord { event, ..record }.append_to(&mut records);
    }
    let (_, mut store) = empty_store();
    store.append(&HistoryBatch {
        span: span(0, 40),
        records: [(ZONE, records)].into(),
        ..HistoryBatch::default()
    });
    for (slot, mode) in [(19, Mode::Exclusive), (20, Mode::Shared), (35, Mode::Null)] {
        let (from, to) = (point(slot).time, point(slot).time);
        let page = GrantPage::new(Fence::default(), 10);
        let page = store.view(ZONE).find_grants(
            &Filter::unrestricted(all_locks()),
            Period { from, to },
            page,
        );
        assert_eq!(page.claims()[&Fence::new(1)].locks[&lock], mode, "{slot}");
    }
}

/// Servers before 0.3 do not record the item of an attempt.
#[test]
fn attempts_without_an_item_are_a_gap_for_questions_about_items() {
    let channel = Key::channel("photos", None).unwrap();
    let claim = Claim::Grant(Fence::new(1 << 40));
    let mut log = Log::random(1, 9, 0, 1);
    lock_record(3, LockEventKind::Granted, claim, &channel, 0).append_to(&mut log.entries[2]);
    lock_record(5, LockEventKind::Expired, claim, &channel, 2000).append_to(&mut log.entries[4]);
    let store = log.stored().1;
    let gaps = |filter: Filter| {
        let mut view = store.view(ZONE);
        let search = EventSearch {
            period: Period::ALWAYS,
            is_newest_first: false,
            after: None,
            limit: 100,
        };
        view.find_events(&filter, search);
        view.coverage(point(9)).gaps
    };
    let all = Filter::unrestricted(all_locks());
    let of_item = tenure_core::query::ClaimFilter {
        item: Some(ItemId::new(7)),
        ..Default::default()
    };
    let attempt = [(point(3).time, point(5).time)];
    assert_eq!(gaps(all.clone().of_claims(of_item)), attempt);
    assert_eq!(gaps(all.clone().of_queue(Some(&channel))), attempt);
    assert_eq!(gaps(all), []);
}
