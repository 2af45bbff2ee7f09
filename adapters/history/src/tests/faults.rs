//! Crashes, lost batches, failing disks and damaged files.

use super::*;
use proptest::prelude::*;

#[derive(Clone, Copy, Debug)]
enum Action {
    Append(u64),
    /// The queue is full, or a snapshot is installed.
    Skip(u64),
    /// A snapshot is made.
    Commit,
    LosePower,
    Kill,
    FailWrites(bool),
}

fn actions() -> impl Strategy<Value = Vec<Action>> {
    let action = prop_oneof![
        6 => (1..120_u64).prop_map(Action::Append),
        1 => (1..60_u64).prop_map(Action::Skip),
        2 => Just(Action::Commit),
        1 => Just(Action::LosePower),
        1 => Just(Action::Kill),
        1 => any::<bool>().prop_map(Action::FailWrites),
    ];
    prop::collection::vec(action, 0..30)
}

/// A store that has gone through the actions, and has then got the rest of the log.
fn store_after(log: &Log, actions: &[Action]) -> (Arc<MemoryFiles>, Store) {
    let (files, mut store) = empty_store();
    let (mut applied, mut snapshot) = (0, 0);
    for action in actions {
        match *action {
            Action::Append(count) | Action::Skip(count) => {
                let next = log.len().min(applied + count);
                if matches!(action, Action::Append(_)) {
                    store.append(&log.batch(applied, next));
                }
                applied = next;
            }
            Action::Commit => {
                store.commit();
                snapshot = applied;
            }
            Action::LosePower | Action::Kill => {
                if matches!(action, Action::LosePower) {
                    files.lose_power();
                }
                (store, applied) = (open(&files), snapshot);
            }
            Action::FailWrites(fails) => files.set_failing(fails),
        }
    }
    files.set_failing(false);
    store.append(&log.batch(applied, log.len()));
    (files, store)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn an_answer_is_exact_or_says_that_it_is_incomplete_and_gaps_are_filled(seed: u64, actions in actions()) {
        let log = Log::random(seed, 500, 20, 30);
        let (files, mut store) = store_after(&log, &actions);
        let loses_events = actions.iter().any(|it| matches!(it, Action::Skip(_) | Action::FailWrites(true)));
        for slot in (0..log.len()).step_by(23) {
            match log.ask_holders_at(&store, slot, 1000) {
                Some(found) => prop_assert_eq!(found, log.holders_at(slot), "at {}", slot),
                None => prop_assert!(loses_events, "a crash alone leaves no gap"),
            }
        }
        fill_from(&mut store, &log.stored().1);
        store.commit();
        files.lose_power();
        let store = open(&files);
        prop_assert_eq!(store.view(ZONE).coverage(point(log.len())), Coverage::default());
        prop_assert!(all_records(&store) == log.entries.concat());
    }
}

#[test]
fn a_gap_is_stated_with_its_times_also_for_a_zone_without_events() {
    let (log, (_, mut store)) = (Log::random(1, 100, 3, 5), empty_store());
    store.append(&log.batch(10, 40));
    store.append(&log.batch(60, 90));
    for zone in [ZONE, ZoneId::new(5)] {
        let coverage = store.view(zone).coverage(point(100));
        assert_eq!(coverage.from, Some(point(10).time));
        let times = |(after, through)| (point(after).time, point(through).time);
        assert_eq!(coverage.gaps, [(40, 60), (90, 100)].map(times));
        assert!(coverage.is_complete(point(11).time, point(39).time));
        assert!(!coverage.is_complete(point(10).time, point(39).time));
        assert!(!coverage.is_complete(point(11).time, point(40).time));
    }
}

#[test]
fn a_gap_after_entries_without_a_time_is_the_beginning_of_the_history() {
    let (log, (_, mut store)) = (Log::random(1, 100, 3, 5), empty_store());
    let mut first = HistoryBatch::default();
    first.span.through.slot = Slot::new(1);
    store.append(&first);
    store.append(&log.batch(10, 100));
    let (from, gaps) = (Some(point(10).time), Vec::new());
    assert_eq!(
        store.view(ZONE).coverage(point(100)),
        Coverage { from, gaps }
    );
}

#[test]
fn a_server_sends_only_what_it_has_without_a_gap() {
    let (log, (_, mut source)) = (Log::random(2, 100, 3, 5), empty_store());
    source.append(&log.batch(0, 40));
    source.append(&log.batch(60, 100));
    let (_, mut store) = empty_store();
    store.append(&log.batch(90, 100));
    fill_from(&mut store, &source);
    assert_eq!(store.missing_spans(ZONE), [span(40, 60)]);
    assert_eq!(all_records(&store), all_records(&source));
    let again = source.view(ZONE).extract(span(0, 40)).unwrap();
    assert!(!store.fill(ZONE, &again), "it has these entries");
}

#[test]
fn damage_anywhere_becomes_a_gap_and_is_repaired_from_another_server() {
    let log = Log::random(3, 800, 20, 30);
    let (_, source) = log.stored();
    let name = "zone-0-0000000000";
    let len = log.stored().0.read(name).unwrap().len() as u64;
    for offset in [
        Some(0),
        Some(5),
        Some(20),
        Some(len / 2),
        Some(len - 1),
        None,
    ] {
        let (files, _) = log.stored();
        match offset {
            Some(offset) => {
                let byte = files.read_at(name, offset, 1).unwrap()[0];
                files.write_at(name, offset, &[!byte]).unwrap();
            }
            None => files.remove(name).unwrap(),
        }
        let mut store = open(&files);
        let mut view = store.view(ZONE);
        assert_ne!(
            read_pages(&mut view, all_locks(), false, 1000).0,
            log.entries.concat()
        );
        assert_ne!(
            view.coverage(point(log.len())),
            Coverage::default(),
            "{offset:?}"
        );
        store.record_damage(&view);
        assert!(store.view(ZONE).find_intact_marked_segments().is_empty());
        assert_eq!(
            store.view(ZONE).extract(span(0, log.len())),
            None,
            "it sends no damaged part"
        );
        fill_from(&mut store, &source);
        assert!(all_records(&store) == log.entries.concat(), "{offset:?}");
        assert_eq!(store.missing_spans(ZONE), []);
    }
}

#[test]
fn an_extract_with_a_wrong_byte_is_refused() {
    let (_, store) = Log::random(4, 5, 3, 5).stored();
    let bytes = store.view(ZONE).extract(span(0, 5)).unwrap().encode();
    for index in 0..bytes.len() {
        let mut wrong = bytes.clone();
        wrong[index] ^= 1;
        assert_eq!(Extract::decode(&wrong), None);
        assert_eq!(Extract::decode(&bytes[..index]), None);
    }
}

#[test]
fn a_segment_of_another_history_is_not_read() {
    let (log, name) = (Log::random(5, 40, 3, 5), "zone-0-0000000000");
    let (files, _) = log.stored();
    let (other, mut later) = empty_store();
    let mut batch = log.batch(0, 40);
    let shifted = RecordReader::new(&batch.records[&ZONE]).map(|it| HistoryRecord {
        time: TimeOfDay::from_millis(it.time.as_millis() ^ 1 << 40 ^ 1 << 41),
        ..it
    });
    let mut records = Vec::new();
    shifted.for_each(|record| record.append_to(&mut records));
    batch.records.insert(ZONE, records);
    later.append(&batch);
    later.commit();
    files.replace(name, &other.read(name).unwrap()).unwrap();
    assert_eq!(all_records(&open(&files)), []);
}

#[test]
fn events_after_the_removal_of_the_newest_segment_are_kept() {
    let (log, (files, mut store)) = (Log::random(6, 100, 3, 5), empty_store());
    store.append(&log.batch(0, 50));
    store.commit();
    files.remove("zone-0-0000000000").unwrap();
    store.append(&log.batch(50, 100));
    store.commit();
    assert_eq!(all_records(&store), log.entries[50..].concat());
}
