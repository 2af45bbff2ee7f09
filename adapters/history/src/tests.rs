//! Tests of a store in memory, against a list of all grants that were made.

use crate::*;
use std::collections::BTreeMap;
use std::sync::Arc;
use tenure_core::base::ids::{ClusterId, Fence, Slot, ZoneId};
use tenure_core::base::rng::Rng;
use tenure_core::base::time::TimeOfDay;
use tenure_core::config::Retention;
use tenure_core::protocol::claim_outcome::EventDetails;
use tenure_core::protocol::command::Mode;
use tenure_core::protocol::history_record::{
    Claim, HistoryBatch, HistoryEvent, HistoryRecord, LogPoint, LogSpan, RecordReader,
    RecordedLockEvent,
};
use tenure_core::protocol::key::Key;
use tenure_core::query::{GrantPage, GrantPeriod, LiveClaims, LockEventKind, Scope, WaitPage};

mod faults;
mod overlap;
mod retention;
mod searches;
mod shares;
mod stored_files;
mod waits;

const CLUSTER: ClusterId = ClusterId([7; 16]);
const ZONE: ZoneId = ZoneId::new(0);
/// The time of slot zero. Each entry is a second after the one before.
const START_MS: u64 = 1_800_000_000_000;

fn point(slot: u64) -> LogPoint {
    LogPoint {
        slot: Slot::new(slot),
        time: TimeOfDay::from_millis(START_MS + slot * 1000),
    }
}

fn span(after: u64, through: u64) -> LogSpan {
    let (after, through) = (point(after), point(through));
    LogSpan { after, through }
}

fn key(name: &str) -> Key {
    Key::from_path(name).unwrap()
}

fn open(files: &Arc<MemoryFiles>) -> Store {
    Store::open(files.clone(), CLUSTER).unwrap()
}

fn empty_store() -> (Arc<MemoryFiles>, Store) {
    let files = Arc::new(MemoryFiles::default());
    let store = open(&files);
    (files, store)
}

fn all_locks() -> Scope {
    Scope::Locks {
        prefix: bytes::Bytes::new(),
        selector: None,
    }
}

fn lock_record<'a>(
    slot: u64,
    kind: LockEventKind,
    claim: Claim,
    lock: &'a Key,
    elapsed_ms: u64,
) -> HistoryRecord<'a> {
    HistoryRecord {
        slot: Slot::new(slot),
        time: point(slot).time,
        event: HistoryEvent::Lock(RecordedLockEvent {
            kind,
            number: 1,
            claim,
            mode: Mode::Exclusive,
            delay_ms: 0,
            elapsed_ms,
            details: EventDetails::NONE,
        }),
        lock: lock.as_bytes(),
        holder: b"worker-7@build-host",
        user: b"ci",
        owner: b"",
        pool: b"",
        by: b"",
        reason: b"",
    }
}

/// A grant of the test's log.
#[derive(Clone, Debug)]
struct Held {
    lock: Key,
    began: u64,
    ended: Option<u64>,
}

/// The records of each entry, and the grants that they tell of.
#[derive(Debug, Default)]
struct Log {
    entries: Vec<Vec<u8>>,
    grants: BTreeMap<Fence, Held>,
}

impl Log {
    /// In each entry up to `busy` of the locks are taken or released. The lock `static` is taken in
    /// the first entry, and released in the last.
    fn random(seed: u64, entries: u64, busy: u64, locks: u64) -> Self {
        let mut rng = Rng::new(tenure_core::base::ids::Seed::new(seed));
        let (mut log, mut holders) = (Self::default(), BTreeMap::new());
        for slot in 1..=entries {
            let count = rng.below(busy + 1);
            let mut names =
                Vec::from_iter((0..count).map(|_| format!("jobs/{}", rng.below(locks))));
            names.extend((slot == 1 || slot == entries).then(|| "static".to_owned()));
            let mut records = Vec::new();
            for lock in names.iter().map(|name| key(name)) {
                log.toggle(slot, &lock, &mut holders)
                    .append_to(&mut records);
            }
            log.entries.push(records);
        }
        log
    }

    fn toggle<'a>(
        &mut self,
        slot: u64,
        lock: &'a Key,
        holders: &mut BTreeMap<Key, Fence>,
    ) -> HistoryRecord<'a> {
        if let Some(fence) = holders.remove(lock) {
            let held = self.grants.get_mut(&fence).unwrap();
            held.ended = Some(slot);
            let elapsed = (slot - held.began) * 1000;
            return lock_record(
                slot,
                LockEventKind::Released,
                Claim::Grant(fence),
                lock,
                elapsed,
            );
        }
        let fence = Fence::new((1 << 50) + self.grants.len() as u64);
        holders.insert(lock.clone(), fence);
        let (began, ended) = (slot, None);
        self.grants.insert(
            fence,
            Held {
                lock: lock.clone(),
                began,
                ended,
            },
        );
        lock_record(
            slot,
            LockEventKind::Granted,
            Claim::Grant(fence),
            lock,
            fence.get() % 7,
        )
    }

    fn len(&self) -> u64 {
        self.entries.len() as u64
    }

    fn batch(&self, after: u64, through: u64) -> HistoryBatch {
        HistoryBatch {
            span: span(after, through),
            records: [(
                ZONE,
                self.entries[after as usize..through as usize].concat(),
            )]
            .into(),
            retention: Retention::default(),
        }
    }

    fn stored(&self) -> (Arc<MemoryFiles>, Store) {
        let (files, mut store) = empty_store();
        store.append(&self.batch(0, self.len()));
        store.commit();
        (files, store)
    }

    fn holders_at(&self, slot: u64) -> Vec<Fence> {
        let holds = |held: &Held| held.began <= slot && held.ended.is_none_or(|end| end > slot);
        self.grants
            .iter()
            .filter(|(_, held)| holds(held))
            .map(|(fence, _)| *fence)
            .collect()
    }

    /// Asks a store that has got the whole log, in pages of `limit`. `None` if it says that it may
    /// not know.
    fn ask_holders_at(&self, store: &Store, slot: u64, limit: usize) -> Option<Vec<Fence>> {
        let (time, mut view) = (point(slot).time, store.view(ZONE));
        let (mut found, mut after) = (Vec::new(), Some(Fence::default()));
        while let Some(cursor) = after {
            let mut page = GrantPage::new(cursor, limit);
            for (fence, held) in self
                .grants
                .iter()
                .filter(|(_, it)| it.ended.is_none() && it.began <= slot)
            {
                let locks = [(held.lock.clone(), Mode::Exclusive)].into();
                let began = point(held.began).time;
                page.add(
                    *fence,
                    GrantPeriod {
                        locks,
                        began,
                        ..GrantPeriod::default()
                    },
                );
            }
            let page = view.find_grants(
                &Filter::unrestricted(all_locks()),
                Period {
                    from: time,
                    to: time,
                },
                page,
            );
            found.extend(page.claims().keys());
            after = page.next_cursor();
        }
        let coverage = view.coverage(point(self.len()));
        coverage.is_complete(time, TimeOfDay::MAX).then_some(found)
    }
}

/// The records of all pages, in the order of the search, and the number of pages.
fn read_pages(
    view: &mut ZoneView,
    scope: Scope,
    is_newest_first: bool,
    limit: usize,
) -> (Vec<u8>, usize) {
    let (mut records, filter) = (Vec::new(), Filter::unrestricted(scope));
    let mut search = EventSearch {
        period: Period::ALWAYS,
        is_newest_first,
        after: None,
        limit,
    };
    for pages in 1.. {
        let page = view.find_events(&filter, search);
        page.records()
            .for_each(|record| record.append_to(&mut records));
        search.after = page.next_cursor();
        if search.after.is_none() {
            return (records, pages);
        }
    }
    unreachable!("the numbers do not end")
}

fn all_records(store: &Store) -> Vec<u8> {
    read_pages(&mut store.view(ZONE), all_locks(), false, 1000).0
}

/// Copies what `store` lacks from `source`, as far as that has it.
fn fill_from(store: &mut Store, source: &Store) {
    for mut gap in store.missing_spans(ZONE) {
        while let Some(extract) = source.view(ZONE).extract(gap) {
            let extract = Extract::decode(&extract.encode()).unwrap();
            gap.after = extract.span().through;
            assert!(store.fill(ZONE, &extract));
        }
    }
}
