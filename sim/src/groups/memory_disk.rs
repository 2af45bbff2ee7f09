//! The disk of a server, without bytes. A crash loses the records that were not synced.

use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use tenure_core::base::ids::{Ballot, Boot, RecordNo, Seed, Slot, SnapshotId};
use tenure_core::config::Membership;
use tenure_core::entry::Entry;
use tenure_core::machine::snapshot::SnapshotRestorer;
use tenure_core::machine::{Limits, Machine};
use tenure_core::node::input::Input;
use tenure_core::node::output::Output;
use tenure_core::node::storage::snapshots::RestoredSnapshot;
use tenure_core::replica::durable_state::{Record, RecoveredEntry, RecoveredState};

/// The most entries of one read.
const LOAD_MAX: usize = 64;

/// A whole snapshot.
#[derive(Clone, Debug)]
pub(super) struct SnapshotFile {
    pub(super) id: SnapshotId,
    chunks: Vec<Bytes>,
}

#[derive(Clone, Debug, Default)]
struct Log {
    entries: BTreeMap<Slot, RecoveredEntry>,
    decided: Slot,
    followed: Option<Ballot>,
}

#[derive(Debug, Default)]
pub(super) struct MemoryDisk {
    promised: Ballot,
    membership: Option<Membership>,
    written: Log,
    synced: Log,
    unsynced: VecDeque<(RecordNo, Record)>,
    snapshots: BTreeMap<SnapshotId, SnapshotFile>,
    /// The chunks of the snapshot under construction, and whether a peer sends them.
    building: (Vec<Bytes>, bool),
    pinned: Vec<SnapshotId>,
}

impl SnapshotFile {
    pub(super) fn of(machine: &mut Machine) -> Self {
        let mut chunks = Vec::new();
        let put = |_, chunk: &[u8]| {
            chunks.push(Bytes::copy_from_slice(chunk));
            Ok::<_, std::convert::Infallible>(())
        };
        let Ok((id, _)) = machine.write_snapshot(put);
        Self { id, chunks }
    }

    pub(super) fn restore(&self, limits: Limits) -> Machine {
        let mut restorer = SnapshotRestorer::new(self.id, limits, Seed::new(1));
        let mut chunks = self.chunks.iter();
        let read = chunks.try_for_each(|chunk| restorer.read_chunk(chunk));
        let restored = read.and_then(|()| restorer.finish());
        restored.unwrap_or_else(|error| panic!("{error}"))
    }
}

impl Log {
    fn add(&mut self, record: Record) {
        let (slot, ballot, entry) = match record {
            Record::DecidedHint { upto } => return self.decided = self.decided.max(upto),
            Record::Decided { slot, entry } => (slot, None, entry),
            Record::Accepted {
                slot,
                ballot,
                entry,
                ..
            } => (slot, Some(ballot), entry),
        };
        self.followed = self.followed.max(ballot);
        if self.entries.get(&slot).is_none_or(|it| it.ballot.is_some()) {
            let found = RecoveredEntry {
                slot,
                ballot,
                entry,
            };
            self.entries.insert(slot, found);
        }
    }
}

impl MemoryDisk {
    pub(super) fn with_snapshot(file: SnapshotFile) -> Self {
        Self {
            snapshots: [(file.id, file)].into(),
            ..Self::default()
        }
    }

    pub(super) fn with_promise(self, promised: Ballot) -> Self {
        Self { promised, ..self }
    }

    pub(super) fn snapshot(&self, id: SnapshotId) -> Option<SnapshotFile> {
        self.snapshots.get(&id).cloned()
    }

    pub(super) fn entry(&self, slot: Slot) -> Option<&Entry> {
        self.written.entries.get(&slot).map(|it| &it.entry)
    }

    /// Returns false if a later sync has ended before.
    pub(super) fn sync(&mut self, through: RecordNo) -> bool {
        let before = self.unsynced.len();
        while let Some((_, record)) = self.unsynced.pop_front_if(|it| it.0 <= through) {
            self.synced.add(record);
        }
        self.unsynced.len() < before
    }

    /// What a server reads after a crash.
    pub(super) fn recover(
        &mut self,
        boot: Boot,
        limits: Limits,
    ) -> (RecoveredState, Option<RestoredSnapshot>) {
        self.unsynced.clear();
        self.written = self.synced.clone();
        let newest = self.snapshots.values().next_back();
        let log = &self.synced;
        let decided = log.decided.max(newest.map_or(log.decided, |it| it.id.slot));
        let entries = log.entries.values();
        let starts = entries.filter_map(|it| it.entry.leader_start_at(it.slot));
        let mut covered = log.entries.range(..=decided).map(|(_, it)| &it.entry);
        let stop_sign = covered.rfind(|entry| entry.next_membership().is_some());
        let accepted = log.entries.range(decided.next()..);
        let recovered = RecoveredState {
            boot,
            promised: self.promised,
            membership: self.membership.clone(),
            decided,
            stop_sign: stop_sign.cloned(),
            accepted: accepted.map(|(_, it)| it.clone()).collect(),
            started: starts.max().unwrap_or_default(),
            followed: log.followed,
            ..RecoveredState::default()
        };
        let restored = newest.map(|file| RestoredSnapshot {
            id: file.id,
            chunks: file.chunks.len() as u32,
            machine: file.restore(limits),
            older: None,
        });
        (recovered, restored)
    }

    /// Carries out an output for the disk. All but records are durable at once.
    pub(super) fn handle(&mut self, output: Output, limits: Limits) -> Option<Input> {
        match output {
            Output::Append { number, record } => {
                self.written.add(record.clone());
                self.unsynced.push_back((number, record));
                None
            }
            Output::Promise { ballot, membership } => {
                self.promised = ballot;
                self.membership = membership.or(self.membership.take());
                Some(Input::Promised { ballot })
            }
            Output::Load { from: first, upto } => {
                let entries = self.written.entries.range(first..=upto).take(LOAD_MAX);
                let consecutive = (first.get()..).zip(entries);
                let consecutive =
                    consecutive.take_while(|(wanted, (slot, _))| slot.get() == *wanted);
                let entries = consecutive.map(|(_, (_, it))| it.entry.clone()).collect();
                Some(Input::Loaded { first, entries })
            }
            Output::Truncate { upto, .. } => {
                for log in [&mut self.written, &mut self.synced] {
                    log.entries = log.entries.split_off(&upto.next());
                }
                let second = self.snapshots.keys().nth_back(1).copied();
                self.snapshots
                    .retain(|id, _| Some(*id) >= second || self.pinned.contains(id));
                None
            }
            other => self.handle_snapshot_output(other, limits),
        }
    }

    fn handle_snapshot_output(&mut self, output: Output, limits: Limits) -> Option<Input> {
        match output {
            Output::SnapshotChunk {
                slot,
                index,
                bytes,
                received,
            } => {
                if index == 0 {
                    self.building = (Vec::new(), received.is_some());
                }
                self.building.0.push(bytes);
                Some(Input::ChunkStored { slot, index })
            }
            Output::SnapshotDone { id, keep, .. } => {
                let (chunks, is_received) = std::mem::take(&mut self.building);
                let file = SnapshotFile { id, chunks };
                let machine = is_received.then(|| Box::new(file.restore(limits)));
                self.pinned = keep;
                self.snapshots.insert(id, file);
                Some(match machine {
                    Some(machine) => Input::SnapshotRestored { id, machine },
                    None => Input::SnapshotDurable { id },
                })
            }
            Output::LoadChunk { id, index } => {
                let file = self.snapshots.get(&id);
                let bytes = file.and_then(|it| it.chunks.get(index as usize).cloned());
                Some(Input::ChunkLoaded { id, index, bytes })
            }
            _ => None,
        }
    }
}
