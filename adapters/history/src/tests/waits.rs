//! Pages of waits, and the waits in statistics.

use super::*;
use crate::format::block::BlockHead;
use crate::format::frame::{decode_frame, encode_frame, frame_len};
use crate::format::summary::EndedWaits;
use tenure_core::base::ids::TicketId;
use tenure_core::protocol::claim_outcome::Outcome;
use tenure_core::query::{LockWait, WaitPeriod};

/// The slots at which a wait began and ended. Its ticket is its index plus one.
type Wait = std::ops::Range<u64>;

fn left(ticket: usize, wait: &Wait, lock: &Key, outcome: Option<Outcome>) -> Vec<u8> {
    let claim = Claim::Ticket(TicketId::new(ticket as u64));
    let record = lock_record(
        wait.end,
        LockEventKind::Left,
        claim,
        lock,
        1000 * (wait.end - wait.start),
    );
    let details = EventDetails {
        outcome,
        ..EventDetails::NONE
    };
    let event = HistoryEvent::Lock(RecordedLockEvent {
        details,
        ..record.lock_event().unwrap()
    });
    let mut bytes = Vec::new();
    HistoryRecord { event, ..record }.append_to(&mut bytes);
    bytes
}

/// A busy log of many blocks, with waits for `gate` that time out.
fn log_with_waits(waits: &[Wait]) -> Log {
    let mut log = Log::random(1, 1000, 20, 30);
    let gate = key("gate");
    for (ticket, wait) in (1..).zip(waits) {
        let claim = Claim::Ticket(TicketId::new(ticket as u64));
        lock_record(wait.start, LockEventKind::Waits, claim, &gate, 0)
            .append_to(&mut log.entries[wait.start as usize - 1]);
        log.entries[wait.end as usize - 1].extend(left(
            ticket,
            wait,
            &gate,
            Some(Outcome::TimedOut),
        ));
    }
    log
}

#[test]
fn pages_have_each_wait_of_a_time_once() {
    let mut rng = Rng::new(tenure_core::base::ids::Seed::new(1));
    let waits = Vec::from_iter((1..300).map(|it| 2 * it..2 * it + 1 + rng.below(400)));
    let store = log_with_waits(&waits).stored().1;
    for (slot, limit) in [(1, 5), (2, 5), (300, 7), (601, 1000), (990, 1)] {
        let mut found = Vec::new();
        let mut after = Some(TicketId::default());
        while let Some(cursor) = after {
            let filter = Filter::unrestricted(all_locks());
            let page = store.view(ZONE).find_waits(
                &filter,
                Period::at(point(slot).time),
                WaitPage::new(cursor, limit),
            );
            found.extend(page.claims().keys().map(|it| it.get()));
            after = page.next_cursor();
        }
        let expected = (1..).zip(&waits).filter(|(_, wait)| wait.contains(&slot));
        assert_eq!(
            found,
            Vec::from_iter(expected.map(|(ticket, _)| ticket)),
            "{slot}"
        );
    }
}

#[test]
fn statistics_count_failed_waits_and_those_that_outlast_the_period() {
    let store = log_with_waits(&[10..900, 20..910, 30..420, 950..960])
        .stored()
        .1;
    let period = Period {
        from: point(400).time,
        to: point(500).time,
    };
    let found = store.view(ZONE).statistics(
        &Filter::unrestricted(all_locks()),
        period,
        2,
        &LiveClaims::default(),
        TimeOfDay::MAX,
    );
    assert_eq!(
        [
            found.failed_waits,
            found.timed_out,
            found.failed_wait.unwrap().max
        ],
        [1, 1, 390_000]
    );
    let steps = Vec::from_iter(found.steps.iter().map(|it| (it.waiting, it.failed_waits)));
    assert_eq!(steps, [(3, 1), (2, 0)]);
}

/// Each wait begins at the device `a`, and gets `b` and `c`.
fn log_with_pool_waits(waits: &[Wait]) -> Log {
    let mut log = Log::random(1, 100, 0, 1);
    let mut add = |record: HistoryRecord<'_>| {
        let entry = &mut log.entries[record.slot.get() as usize - 1];
        HistoryRecord {
            pool: b"os=13",
            ..record
        }
        .append_to(entry);
    };
    for (ticket, wait) in (1..).zip(waits) {
        let claim = Claim::Ticket(TicketId::new(ticket as u64));
        add(lock_record(
            wait.start,
            LockEventKind::Waits,
            claim,
            &key("a"),
            0,
        ));
        for device in ["b", "c"] {
            let bytes = left(ticket, wait, &key(device), Some(Outcome::Granted));
            RecordReader::new(&bytes).for_each(&mut add);
        }
    }
    log
}

#[test]
fn a_wait_for_a_pool_counts_once_and_only_for_the_devices_that_it_got() {
    let store = log_with_pool_waits(&[5..15, 12..25, 14..16, 45..70])
        .stored()
        .1;
    let period = Period {
        from: point(10).time,
        to: point(50).time,
    };
    for (scope, count, waiting) in [
        (all_locks(), 4, [3, 1, 0, 1]),
        (Scope::Lock(key("b")), 4, [3, 1, 0, 1]),
        (Scope::Lock(key("a")), 0, [0; 4]),
    ] {
        let filter = Filter::unrestricted(scope);
        let found =
            store
                .view(ZONE)
                .statistics(&filter, period, 4, &LiveClaims::default(), TimeOfDay::MAX);
        assert_eq!(found.overlap.waited.count, count);
        assert_eq!(
            Vec::from_iter(found.steps.iter().map(|it| it.waiting)),
            waiting
        );
    }
}

#[test]
fn a_live_wait_for_a_pool_counts_until_the_history_has_its_end() {
    let store = log_with_pool_waits(&[12..25, 80..90]).stored().1;
    let mut live = LiveClaims::default();
    for ticket in [1, 3] {
        let wait = WaitPeriod {
            locks: [(
                key("a"),
                LockWait {
                    mode: Mode::Exclusive,
                    end: None,
                },
            )]
            .into(),
            pool: "os=13".into(),
            began: point(12).time,
            ..WaitPeriod::default()
        };
        live.waits.add(TicketId::new(ticket), wait);
    }
    let filter = Filter::unrestricted(all_locks());
    let period = Period {
        from: point(10).time,
        to: point(50).time,
    };
    let found = store
        .view(ZONE)
        .statistics(&filter, period, 2, &live, TimeOfDay::MAX);
    assert_eq!(
        Vec::from_iter(found.steps.iter().map(|it| it.waiting)),
        [2, 1]
    );
    let page = store
        .view(ZONE)
        .find_waits(&filter, Period::ALWAYS, live.waits);
    for ticket in [1, 2] {
        let wait = &page.claims()[&TicketId::new(ticket)];
        assert_eq!(wait.pool, "os=13");
        assert!(wait.locks.keys().eq(&[key("b"), key("c")]));
    }
}

/// Servers before 0.3 write neither outcomes nor the waits in the head of a block.
#[test]
fn a_wait_in_a_block_of_an_older_server_is_found_without_its_outcome() {
    let mut log = Log::random(1, 9, 0, 1);
    log.entries[7] = left(1, &(2..8), &key("gate"), None);
    let (files, store) = log.stored();
    let bytes = files.read("zone-0-0000000000").unwrap();
    let head = &bytes[..frame_len(&bytes).unwrap()];
    let as_older_server_reads_it: BlockHead = decode_frame(head).unwrap();
    let old_head = encode_frame(&as_older_server_reads_it);
    let decoded = BlockHead::decode(&old_head).unwrap();
    assert_eq!(decoded.waits, Some(EndedWaits::ANY));
    let page = WaitPage::new(TicketId::default(), 10);
    let page = store.view(ZONE).find_waits(
        &Filter::unrestricted(all_locks()),
        Period::at(point(5).time),
        page,
    );
    let end = page.claims()[&TicketId::new(1)].locks[&key("gate")]
        .end
        .clone();
    assert_eq!(end.unwrap().outcome, Outcome::Unknown);
}
