//! The names of files. A new name is durable only after a sync of its folder. Until then a crash
//! keeps or loses each change of a name independently, whatever happens to the content of the file.

use super::CrashMode;
use crate::rand::Rand;
use crate::run::coverage::{Mark, Marks};
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::ids::SnapshotId;

/// The folder of snapshots: the file number of each name.
#[derive(Clone, Debug, Default)]
pub struct SnapshotFolder {
    cache: BTreeMap<SnapshotId, u64>,
    durable: BTreeMap<SnapshotId, u64>,
}

/// A sync of the folder in progress.
#[derive(Clone, Debug)]
pub struct FolderSync(BTreeMap<SnapshotId, u64>);

impl SnapshotFolder {
    /// Gives a file a name.
    pub fn link(&mut self, id: SnapshotId, file: u64) {
        self.cache.insert(id, file);
    }

    /// Removes a name.
    pub fn unlink(&mut self, id: SnapshotId) {
        self.cache.remove(&id);
    }

    /// The names that a process sees, oldest first.
    pub const fn names(&self) -> &BTreeMap<SnapshotId, u64> {
        &self.cache
    }

    /// The file that has this name durably.
    pub fn durable_file(&self, id: SnapshotId) -> Option<u64> {
        self.durable.get(&id).copied()
    }

    /// Begins to sync all names.
    pub fn begin_sync(&self) -> FolderSync {
        FolderSync(self.cache.clone())
    }

    /// Completes a sync: its names are durable.
    pub fn end_sync(&mut self, sync: &FolderSync) {
        self.durable.clone_from(&sync.0);
    }

    /// Whether a process sees a name of this file, or a crash may bring one back.
    pub fn may_have_name(&self, file: u64) -> bool {
        let mut files = self.cache.values().chain(self.durable.values());
        files.any(|known| *known == file)
    }

    /// The power fails: each unsynced change of a name is kept or lost.
    pub(super) fn crash(&mut self, fate: CrashMode, rand: &mut Rand, marks: &mut Marks) {
        let both = self.cache.keys().chain(self.durable.keys());
        let ids: BTreeSet<SnapshotId> = both.copied().collect();
        for id in ids {
            let new = self.cache.get(&id);
            let old = self.durable.get(&id);
            if new == old {
                continue;
            }
            let keep = fate.draw_survival(rand);
            marks.hit_if(!keep && new.is_some(), Mark::NameLost);
            marks.hit_if(keep && new.is_some(), Mark::NameKept);
            if keep {
                match new.copied() {
                    Some(file) => self.durable.insert(id, file),
                    None => self.durable.remove(&id),
                };
            }
        }
        self.cache.clone_from(&self.durable);
    }
}
