//! What stays of the users and of the changes of the configuration when the history reaches its size.

use super::*;
use tenure_core::query::ClaimFilter;

const SIZE: u64 = 1 << 20;

/// A store that gets one entry at a time.
struct Writer {
    files: Arc<MemoryFiles>,
    store: Store,
    slot: u64,
    rng: Rng,
}

impl Writer {
    /// Begins with a change of the configuration.
    fn new() -> Self {
        let (files, store) = empty_store();
        let rng = Rng::new(tenure_core::base::ids::Seed::new(1));
        let mut writer = Self {
            files,
            store,
            slot: 0,
            rng,
        };
        let lock = key("none");
        let record = lock_record(
            1,
            LockEventKind::Granted,
            Claim::Grant(Fence::new(1)),
            &lock,
            0,
        );
        writer.append(&[HistoryRecord {
            event: HistoryEvent::Configured,
            lock: b"",
            user: b"",
            ..record
        }]);
        writer
    }

    fn append(&mut self, records: &[HistoryRecord<'_>]) {
        let mut bytes = Vec::new();
        records.iter().for_each(|it| it.append_to(&mut bytes));
        self.store.append(&HistoryBatch {
            span: span(self.slot, self.slot + 1),
            records: [(ZONE, bytes)].into(),
            retention: Retention {
                bytes: SIZE,
                ..Retention::default()
            },
        });
        self.slot += 1;
        self.store.enforce_retention(point(self.slot).time);
    }

    /// Each entry has 40 grants with random names, which take about 1 KiB.
    fn grant(&mut self, entries: u64, user: impl Fn(u64) -> String) {
        for _ in 0..entries {
            let locks =
                Vec::from_iter((0..40).map(|_| key(&format!("{:x}", self.rng.below(u64::MAX)))));
            let user = user(self.slot);
            let claim = Claim::Grant(Fence::new(self.slot));
            let record = |lock| HistoryRecord {
                user: user.as_bytes(),
                ..lock_record(self.slot + 1, LockEventKind::Granted, claim, lock, 0)
            };
            let records = Vec::from_iter(locks.iter().map(record));
            self.append(&records);
        }
    }

    /// The entries that are left of a user after a restart. The change of the configuration has no user.
    fn slots_of(&mut self, user: &str) -> Vec<u64> {
        self.store.commit();
        let mut view = open(&self.files).view(ZONE);
        let claims = ClaimFilter {
            user: Some(user.to_owned()),
            ..ClaimFilter::default()
        };
        let filter = Filter::unrestricted(all_locks())
            .of_claims(claims)
            .with_changes(true);
        let mut search = EventSearch {
            period: Period::ALWAYS,
            is_newest_first: false,
            after: None,
            limit: 1000,
        };
        let mut slots = Vec::new();
        loop {
            let page = view.find_events(&filter, search);
            slots.extend(page.records().map(|it| it.slot.get()));
            search.after = page.next_cursor();
            if search.after.is_none() {
                slots.dedup();
                return slots;
            }
        }
    }
}

#[test]
fn users_that_flood_under_many_names_push_out_only_their_own_events() {
    let mut writer = Writer::new();
    writer.grant(100, |_| "ci".to_owned());
    writer.grant(3000, |slot| format!("flood+{slot}"));
    writer.grant(1500, |_| "second".to_owned());
    assert!(writer.store.bytes() <= SIZE);
    assert_eq!(writer.slots_of("ci"), Vec::from_iter(2..=101));
    assert_eq!(writer.slots_of(""), [1]);
    assert!(writer.slots_of("flood")[0] > 2000);
    let coverage = writer.store.view(ZONE).coverage(point(writer.slot));
    assert!(!coverage.is_complete(point(100).time, point(101).time));
}

#[test]
fn a_flood_leaves_about_a_third_of_a_full_history() {
    let mut writer = Writer::new();
    writer.grant(1500, |_| "ci".to_owned());
    let before = writer.slots_of("ci").len();
    writer.grant(3000, |_| "flood".to_owned());
    let after = writer.slots_of("ci");
    assert!(
        (before / 4..=before / 2).contains(&after.len()),
        "{} of {before}",
        after.len()
    );
    assert_eq!(after.last(), Some(&1501));
}

#[test]
fn equal_users_lose_their_oldest_events_and_the_changes_stay_until_they_are_too_old() {
    let mut writer = Writer::new();
    writer.grant(3000, |slot| format!("team-{}", slot % 4));
    let start = writer
        .store
        .view(ZONE)
        .coverage(point(writer.slot))
        .from
        .unwrap();
    assert!(point(writer.slots_of("team-1")[0]).time > start);
    assert_eq!(writer.slots_of(""), [1]);
    writer.store.enforce_retention(point(31 * 24 * 3600).time);
    assert_eq!(writer.files.list().unwrap(), ["manifest"]);
}

#[test]
fn the_estimate_counts_the_events_that_a_setting_would_delete() {
    let mut writer = Writer::new();
    writer.grant(99, |_| "ci".to_owned());
    writer.store.commit();
    let estimate = |age_ms, bytes| {
        estimate_deleted_events(
            &mut writer.store.views(),
            Retention { age_ms, bytes },
            point(100).time,
        )
    };
    assert_eq!(estimate(u64::MAX, SIZE), 0);
    assert_eq!(estimate(89_500, SIZE), 1 + 9 * 40);
    assert_eq!(estimate(0, SIZE), 1 + 99 * 40);
    assert!(
        estimate(u64::MAX, writer.store.bytes() - 1) > 1000,
        "a whole segment goes"
    );
}
