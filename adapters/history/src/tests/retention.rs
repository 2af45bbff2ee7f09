//! The limits of age and size, and the room on the disk.

use super::*;

const MIB: u64 = 1 << 20;

/// Appends the log in batches of 100 entries, as the thread of the store does.
fn append_all(store: &mut Store, log: &Log, change: impl Fn(&mut HistoryBatch)) {
    for after in (0..log.len()).step_by(100) {
        let mut batch = log.batch(after, log.len().min(after + 100));
        change(&mut batch);
        store.append(&batch);
        store.enforce_retention(batch.span.through.time);
    }
}

fn bytes_on_disk(files: &MemoryFiles) -> u64 {
    let names = files.list().unwrap();
    names
        .iter()
        .map(|name| files.read(name).unwrap().len() as u64)
        .sum()
}

#[test]
fn a_busy_zone_evicts_only_its_own_events_and_an_old_lock_is_still_found() {
    let (log, (files, mut store)) = (Log::random(1, 6000, 40, 1000), empty_store());
    let quiet = ZoneId::new(1);
    append_all(&mut store, &log, |batch| {
        batch.retention.bytes = MIB;
        if batch.span.after.slot == Slot::default() {
            batch.records.insert(quiet, log.entries[0].clone());
        }
    });
    assert!(
        (MIB * 3 / 4..=MIB).contains(&store.bytes()),
        "{}",
        store.bytes()
    );
    assert!(bytes_on_disk(&files) < MIB + 4096);
    assert_eq!(
        store.view(quiet).coverage(point(log.len())),
        Coverage::default()
    );
    assert_eq!(
        read_pages(&mut store.view(quiet), all_locks(), false, 1000).0,
        log.entries[0]
    );
    assert_eq!(log.ask_holders_at(&store, 100, 1000), None);
    let holders = log.ask_holders_at(&store, 5900, 1000).unwrap();
    assert_eq!(holders, log.holders_at(5900));
    assert!(
        holders
            .iter()
            .any(|fence| log.grants[fence].lock == key("static"))
    );
    assert_eq!(
        store.missing_spans(ZONE),
        [],
        "what was deleted is not copied again"
    );
}

#[test]
fn events_are_deleted_by_age_also_when_no_more_come() {
    let (log, (files, mut store)) = (Log::random(2, 8000, 1, 5), empty_store());
    append_all(&mut store, &log, |batch| batch.retention.age_ms = 3_200_000);
    let oldest = RecordReader::new(&all_records(&store))
        .next()
        .unwrap()
        .slot
        .get();
    assert!((4400..=4810).contains(&oldest), "{oldest}");
    store.enforce_retention(point(8000 + 3201).time);
    assert_eq!(all_records(&store), []);
    assert_eq!(files.list().unwrap(), ["manifest"]);
}

#[test]
fn a_limit_of_zero_deletes_the_history_but_not_when_the_log_is_applied_again() {
    let log = Log::random(3, 300, 20, 30);
    let (files, mut store) = log.stored();
    let turned_off = |after, through| HistoryBatch {
        retention: Retention {
            age_ms: 0,
            bytes: MIB,
        },
        records: BTreeMap::new(),
        span: span(after, through),
    };
    store.append(&turned_off(100, 100));
    store.enforce_retention(point(300).time);
    assert_eq!(all_records(&store), log.entries.concat());
    store.append(&turned_off(301, 301));
    store.enforce_retention(point(301).time);
    assert_eq!(files.list().unwrap(), ["manifest"]);
    assert_eq!(
        store.view(ZONE).coverage(point(301)).from,
        Some(point(301).time)
    );
}

/// Lets another program take all but `free` bytes of the disk.
fn leave_free(files: &MemoryFiles, free: u64) {
    files.remove("other").unwrap();
    let len = files.room().unwrap().free - free;
    files.write_at("other", 0, &vec![0; len as usize]).unwrap();
}

#[test]
fn the_history_leaves_a_quarter_of_a_small_disk_free() {
    let log = Log::random(4, 6000, 40, 1000);
    let (files, mut store) = empty_store();
    files.set_size(2 * MIB);
    append_all(&mut store, &log, |batch| batch.retention.bytes = 4 * MIB);
    assert!(
        (MIB..=MIB * 13 / 8).contains(&store.bytes()),
        "{}",
        store.bytes()
    );
    assert!(store.is_short_of_space());
    assert!(store.evicted_bytes() > 0);
    assert_eq!(
        log.ask_holders_at(&store, 5900, 1000),
        Some(log.holders_at(5900))
    );
}

#[test]
fn a_disk_that_fills_up_stops_the_growth_and_deletes_nothing() {
    let log = Log::random(4, 3000, 40, 1000);
    let (files, mut store) = empty_store();
    files.set_size(8 * MIB);
    append_all(&mut store, &log, |batch| batch.retention.bytes = 4 * MIB);
    leave_free(&files, MIB * 3 / 2);
    store.enforce_retention(point(log.len()).time);
    assert!(store.is_short_of_space());
    assert_eq!(store.evicted_bytes(), 0);
    assert!(all_records(&store) == log.entries.concat());
}

#[test]
fn only_the_log_makes_the_history_shrink_and_never_below_its_floor() {
    let log = Log::random(4, 6000, 40, 1000);
    let (files, mut store) = empty_store();
    files.set_size(8 * MIB);
    let batch = |after, through| HistoryBatch {
        retention: Retention {
            bytes: 4 * MIB,
            ..Retention::default()
        },
        ..log.batch(after, through)
    };
    store.append(&batch(0, 4000));
    for _ in 0..4 {
        leave_free(&files, 1000);
        store.enforce_retention(point(4000).time);
    }
    let kept = store.bytes();
    assert!((MIB / 2..MIB).contains(&kept), "{kept}");
    // Each commit would be another gap, and with too many the history would begin after them.
    for after in (4000..6000).step_by(10) {
        store.append(&batch(after, after + 10));
        store.commit();
        store.enforce_retention(point(after).time);
    }
    assert_eq!(store.bytes(), kept);
    assert_eq!(log.ask_holders_at(&store, 5990, 1000), None);
    assert_eq!(store.missing_spans(ZONE), [], "it has no room for them");
    files.set_size(100 * MIB);
    store.enforce_retention(point(log.len()).time);
    fill_from(&mut store, &log.stored().1);
    assert!(all_records(&store) == log.entries.concat());
}

#[test]
fn the_number_of_gaps_is_bounded() {
    let (log, (_, mut store)) = (Log::random(5, 400, 3, 5), empty_store());
    for after in (0..400).step_by(2) {
        store.append(&log.batch(after + 1, after + 2));
        store.enforce_retention(point(after).time);
    }
    assert_eq!(store.missing_spans(ZONE).len(), 64);
}

#[test]
fn a_grant_takes_at_most_80_bytes() {
    let log = Log::random(6, 2000, 40, 100_000_000);
    let (files, _) = log.stored();
    // Hardly any lock is taken twice here, so nearly all records are first events of grants.
    let records = RecordReader::new(&log.entries.concat()).count() as u64;
    let per_grant = 2 * bytes_on_disk(&files) / records;
    assert!(per_grant <= 80, "{per_grant}");
}

#[test]
fn a_segment_from_the_future_does_not_keep_later_ones() {
    let (log, (_, mut store)) = (Log::random(7, 300, 3, 5), empty_store());
    let mut wrong = log.batch(0, 100);
    let mut records = Vec::new();
    for record in RecordReader::new(&wrong.records[&ZONE]) {
        let time = point(1 << 30).time;
        HistoryRecord { time, ..record }.append_to(&mut records);
    }
    wrong.records.insert(ZONE, records);
    for batch in [wrong, log.batch(100, 300)] {
        store.append(&batch);
        store.commit();
    }
    store.enforce_retention(point(31 * 24 * 3600).time);
    assert_eq!(store.bytes(), 0);
}
