//! A small valid history: two segments of two blocks, each with a grant and its release.

use std::sync::Arc;
use tenure_core::base::ids::{ClusterId, Fence, Slot, ZoneId};
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::claim_outcome::EventDetails;
use tenure_core::protocol::command::Mode;
use tenure_core::protocol::history_record::{
    Claim, HistoryBatch, HistoryEvent, HistoryRecord, LogPoint, LogSpan, RecordedLockEvent,
};
use tenure_core::protocol::key::Key;
use tenure_core::query::LockEventKind;
use tenure_history::{MemoryFiles, Store};

pub(super) const CLUSTER: ClusterId = ClusterId(*b"0123456789abcdef");
pub(super) const ZONE: ZoneId = ZoneId::new(0);
const GRANTS: u64 = 4;
/// The last entry.
pub(super) const END: LogPoint = entry(2 * GRANTS);
/// The time between two entries. A segment covers four of them.
const STEP_MS: u64 = 12 * 3600 * 1000;

const fn entry(slot: u64) -> LogPoint {
    LogPoint {
        slot: Slot::new(slot),
        time: TimeOfDay::from_millis(slot * STEP_MS),
    }
}

pub(super) fn lock(grant: u64) -> Key {
    Key::from_path(&format!("lock/{}", grant % 2)).expect("it is a path")
}

/// The start and the end of a grant, whose numbers begin with zero.
pub(super) fn records(grant: u64) -> Vec<u8> {
    let mut records = Vec::new();
    for (step, kind) in [(0, LockEventKind::Granted), (1, LockEventKind::Released)] {
        let LogPoint { slot, time } = entry(2 * grant + step + 1);
        let event = HistoryEvent::Lock(RecordedLockEvent {
            kind,
            number: 1,
            claim: Claim::Grant(Fence::new(grant + 1)),
            mode: Mode::Exclusive,
            delay_ms: 0,
            elapsed_ms: step * STEP_MS,
            details: EventDetails::NONE,
        });
        let lock = lock(grant);
        let record = HistoryRecord {
            slot,
            time,
            event,
            lock: lock.as_bytes(),
            holder: b"host-7",
            user: b"ci",
            owner: b"",
            by: b"",
            reason: b"",
            pool: b"",
        };
        record.append_to(&mut records);
    }
    records
}

pub(super) fn files() -> Arc<MemoryFiles> {
    let files = Arc::new(MemoryFiles::default());
    let mut store = Store::open(files.clone(), CLUSTER).expect("the folder is empty");
    for grant in 0..GRANTS {
        let after = entry(2 * grant);
        let through = entry(2 * grant + 2);
        store.append(&HistoryBatch {
            span: LogSpan { after, through },
            records: [(ZONE, records(grant))].into(),
            ..HistoryBatch::default()
        });
        store.commit();
    }
    files
}
