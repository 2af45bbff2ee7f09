//! A simulated disk with power cuts. Its files consist of sectors, each with its durable and its
//! cached content. A crash keeps or loses each unsynced sector independently, which can tear a
//! group. One sector of 512 bytes is never half written (rule 12).

mod damage;
mod snapshot_folder;

pub use snapshot_folder::{FolderSync, SnapshotFolder};

use crate::rand::Rand;
use crate::run::coverage::{Mark, Marks};
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::wal::ATOM_BYTES;

/// The file of the superblock. Segments of the log have the numbers from 1 on.
pub const SUPERBLOCK: u64 = 0;
/// Files of snapshots have higher numbers than this.
const UNNAMED: u64 = 1 << 40;

#[derive(Clone, Debug, Default)]
struct File {
    cache: Vec<u8>,
    /// The durable content, up to the last sector that was stored. The rest of the file is zeros:
    /// most of a segment that is made ahead is never written, and filling it with zeros would cost
    /// time.
    durable: Vec<u8>,
    dirty: BTreeSet<usize>,
    /// Whether the file was removed. A crash may bring it back.
    removed: bool,
}

impl File {
    fn sector_range(&self, sector: usize) -> std::ops::Range<usize> {
        let from = sector * ATOM_BYTES;
        from..(from + ATOM_BYTES).min(self.cache.len())
    }

    fn store_durably(&mut self, range: std::ops::Range<usize>, bytes: &[u8]) {
        if self.durable.len() == range.start {
            return self.durable.extend_from_slice(bytes); // zeros first would slow down every run
        }
        if self.durable.len() < range.end {
            self.durable.resize(range.end, 0);
        }
        self.durable[range].copy_from_slice(bytes);
    }
}

/// A sync in progress, with the sectors as they were when it began.
#[derive(Clone, Debug)]
pub struct PendingSync {
    file: u64,
    sectors: Vec<(usize, Vec<u8>)>,
}

/// How a crash treats unsynced data.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum CrashMode {
    /// All unsynced data is lost.
    Lost,
    /// All unsynced data is kept.
    Kept,
    /// Each sector is kept or lost independently.
    Mixed,
    /// All unsynced data stays in the cache: only the process died. A later power cut may still
    /// lose it.
    Cached,
}

impl CrashMode {
    /// Whether one unsynced change survives a crash.
    fn draw_survival(self, rand: &mut Rand) -> bool {
        match self {
            Self::Lost => false,
            Self::Kept | Self::Cached => true,
            Self::Mixed => rand.chance(500_000),
        }
    }
}

/// The disk of one server.
#[derive(Clone, Debug, Default)]
pub struct Disk {
    files: BTreeMap<u64, File>,
    unnamed: u64,
    /// The most bytes that its files may use together; none if there is no limit.
    capacity: Option<u64>,
    /// The names of the snapshots.
    pub snapshots: SnapshotFolder,
}

impl Disk {
    /// Makes a file of zeros, durable with its name. Returns false if the file exists already.
    pub fn create(&mut self, file: u64, len: usize) -> bool {
        let is_new = !self.files.contains_key(&file);
        if is_new {
            let made = File {
                cache: vec![0; len],
                durable: Vec::new(),
                dirty: BTreeSet::new(),
                removed: false,
            };
            self.files.insert(file, made);
        }
        is_new
    }

    /// Makes an empty file without a name and returns its number. A crash before it has a name
    /// loses it.
    pub fn create_unnamed(&mut self) -> u64 {
        self.unnamed += 1;
        let file = UNNAMED + self.unnamed;
        self.create(file, 0);
        file
    }

    /// Appends to the cached content of a file.
    pub fn append(&mut self, file: u64, bytes: &[u8]) {
        let Some(held) = self.files.get_mut(&file) else {
            panic!("a host writes only to files that it made");
        };
        let offset = held.cache.len();
        held.cache.resize(offset + bytes.len(), 0);
        self.write(file, offset, bytes);
    }

    /// Removes a file. It is not visible until the next crash, which may bring it back.
    pub fn remove(&mut self, file: u64) {
        if let Some(file) = self.files.get_mut(&file) {
            file.removed = true;
        }
    }

    /// Whether the files may grow by so many bytes. Only growth fails on a full disk.
    pub fn has_space(&self, bytes: u64) -> bool {
        let full = |capacity| self.used_bytes().saturating_add(bytes) > capacity;
        !self.capacity.is_some_and(full)
    }

    /// Lets the files grow by at most `growth` bytes from now on, or without a limit.
    pub fn limit_growth(&mut self, growth: Option<u64>) {
        self.capacity = growth.map(|growth| self.used_bytes() + growth);
    }

    fn used_bytes(&self) -> u64 {
        let there = self.files.values().filter(|file| !file.removed);
        there.map(|file| file.cache.len() as u64).sum()
    }

    /// The numbers of all files.
    pub fn files(&self) -> impl Iterator<Item = u64> + '_ {
        let there = self.files.iter().filter(|(_, file)| !file.removed);
        there.map(|(number, _)| *number)
    }

    /// Whether everything written to the log and the superblock is durable.
    pub fn is_log_durable(&self) -> bool {
        let mut log = self.files.range(..UNNAMED);
        log.all(|(_, file)| file.removed || file.dirty.is_empty())
    }

    /// The content of a file as a process reads it, from the cache.
    pub fn read(&self, file: u64) -> &[u8] {
        let held = self.files.get(&file).filter(|file| !file.removed);
        held.map_or(&[], |file| &file.cache)
    }

    /// The durable content of a file. What it lacks at the end is zeros.
    pub fn durable_content(&self, file: u64) -> &[u8] {
        self.files.get(&file).map_or(&[], |file| &file.durable)
    }

    /// Whether `bytes` are durable at this offset.
    pub fn has_durable_bytes(&self, file: u64, offset: usize, bytes: &[u8]) -> bool {
        let image = self.durable_content(file);
        let end = (offset + bytes.len()).min(image.len());
        let stored = image.get(offset..end).unwrap_or(&[]);
        let (head, zeros) = bytes.split_at(stored.len());
        head == stored && zeros.iter().all(|byte| *byte == 0)
    }

    /// Writes to the cached content of a file.
    pub fn write(&mut self, file: u64, offset: usize, bytes: &[u8]) {
        let Some(file) = self.files.get_mut(&file) else {
            panic!("a host writes only to files that it made");
        };
        let end = offset + bytes.len();
        assert!(
            end <= file.cache.len(),
            "a host writes only inside of files"
        );
        file.cache[offset..end].copy_from_slice(bytes);
        file.dirty
            .extend(offset / ATOM_BYTES..end.div_ceil(ATOM_BYTES));
    }

    /// Begins to sync the unsynced sectors of `bytes_max` bytes from `from` on.
    pub fn begin_sync(&self, file: u64, from: usize, bytes_max: usize) -> PendingSync {
        let Some(held) = self.files.get(&file) else {
            panic!("a host syncs only files that it made");
        };
        let last = from.saturating_add(bytes_max).div_ceil(ATOM_BYTES);
        let copy = |sector: &usize| (*sector, held.cache[held.sector_range(*sector)].to_vec());
        let sectors = held
            .dirty
            .range(from / ATOM_BYTES..last)
            .map(copy)
            .collect();
        PendingSync { file, sectors }
    }

    /// Completes a sync: its sectors are durable.
    pub fn end_sync(&mut self, sync: &PendingSync) {
        let Some(file) = self.files.get_mut(&sync.file) else {
            return;
        };
        for (sector, bytes) in &sync.sectors {
            let range = file.sector_range(*sector);
            if file.cache[range.clone()] == bytes[..] {
                file.dirty.remove(sector);
            }
            file.store_durably(range, bytes);
        }
    }

    /// Stores the sectors of a sync that `is_kept` names by their order, and loses the others. A power
    /// cut must follow.
    pub fn tear_sync(&mut self, sync: &PendingSync, is_kept: impl Fn(usize) -> bool) {
        let Some(file) = self.files.get_mut(&sync.file) else {
            return;
        };
        file.durable.resize(file.cache.len(), 0);
        for (number, (sector, bytes)) in sync.sectors.iter().enumerate() {
            let range = file.sector_range(*sector);
            if is_kept(number) {
                file.store_durably(range.clone(), bytes);
            }
            file.cache[range.clone()].copy_from_slice(&file.durable[range]);
            file.dirty.remove(sector);
        }
    }

    /// The process dies, or the power fails. `fate` says what happens to unsynced data.
    pub fn crash(&mut self, fate: CrashMode, rand: &mut Rand, marks: &mut Marks) {
        if fate == CrashMode::Cached {
            let is_dirty = self.files.values().any(|file| !file.dirty.is_empty());
            marks.hit_if(is_dirty, Mark::OnlyCached);
            let folder = &self.snapshots;
            return self
                .files
                .retain(|number, _| *number < UNNAMED || folder.may_have_name(*number));
        }
        self.snapshots.crash(fate, rand, marks);
        let folder = &self.snapshots;
        self.files.retain(|number, file| {
            let was_removed = core::mem::take(&mut file.removed);
            if *number >= UNNAMED {
                return folder.may_have_name(*number);
            }
            let gone = was_removed && fate.draw_survival(rand);
            marks.hit_if(was_removed && !gone, Mark::Undeleted);
            !gone
        });
        for file in self.files.values_mut() {
            let mut survived = 0;
            let mut lost = 0;
            file.durable.resize(file.cache.len(), 0);
            for sector in std::mem::take(&mut file.dirty) {
                let keep = fate.draw_survival(rand);
                let range = file.sector_range(sector);
                if keep {
                    survived += 1;
                    let File { cache, durable, .. } = file;
                    durable[range.clone()].copy_from_slice(&cache[range]);
                } else {
                    lost += 1;
                }
            }
            marks.hit_if(survived > 0, Mark::SectorKept);
            marks.hit_if(lost > 0, Mark::SectorLost);
            marks.hit_if(survived > 0 && lost > 0, Mark::Torn);
            file.cache.clone_from(&file.durable);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk_with_writes() -> Disk {
        let mut disk = Disk::default();
        disk.create(1, 4 * ATOM_BYTES);
        disk.write(1, 0, &[7; 2 * ATOM_BYTES]);
        disk
    }

    #[test]
    fn a_crash_loses_what_was_not_synced() {
        let mut disk = disk_with_writes();
        let sync = disk.begin_sync(1, 0, ATOM_BYTES);
        disk.end_sync(&sync);
        disk.crash(
            CrashMode::Lost,
            &mut Rand::stream(1, "t"),
            &mut Marks::default(),
        );
        assert!(disk.has_durable_bytes(1, 0, &[7; ATOM_BYTES]));
        assert!(disk.has_durable_bytes(1, ATOM_BYTES, &[0; ATOM_BYTES]));
    }

    #[test]
    fn a_name_lives_by_itself_until_the_folder_is_synced() {
        let id = tenure_core::base::ids::SnapshotId::default();
        let (mut rand, mut marks) = (Rand::stream(1, "t"), Marks::default());
        let mut disk = Disk::default();
        let file = disk.create_unnamed();
        disk.append(file, &[7; 3]);
        disk.snapshots.link(id, file);
        disk.crash(CrashMode::Lost, &mut rand, &mut marks);
        assert!(disk.snapshots.names().is_empty() && disk.read(file).is_empty());

        let file = disk.create_unnamed();
        disk.append(file, &[7; 3]);
        let sync = disk.begin_sync(file, 0, usize::MAX);
        disk.end_sync(&sync);
        disk.snapshots.link(id, file);
        let sync = disk.snapshots.begin_sync();
        disk.snapshots.end_sync(&sync);
        disk.crash(CrashMode::Lost, &mut rand, &mut marks);
        assert_eq!(disk.snapshots.durable_file(id), Some(file));
        assert_eq!(disk.read(file), [7; 3]);
    }

    #[test]
    fn what_was_removed_may_be_there_after_a_crash() {
        let mut disk = disk_with_writes();
        disk.remove(1);
        assert!(disk.read(1).is_empty());
        disk.crash(
            CrashMode::Lost,
            &mut Rand::stream(1, "t"),
            &mut Marks::default(),
        );
        assert!(!disk.read(1).is_empty());
    }

    #[test]
    fn a_sync_stores_what_was_there_when_it_began() {
        let mut disk = disk_with_writes();
        let sync = disk.begin_sync(1, 0, usize::MAX);
        disk.write(1, 0, &[9; ATOM_BYTES]);
        disk.end_sync(&sync);
        assert!(disk.has_durable_bytes(1, 0, &[7; 2 * ATOM_BYTES]));
        disk.crash(
            CrashMode::Kept,
            &mut Rand::stream(1, "t"),
            &mut Marks::default(),
        );
        assert!(disk.has_durable_bytes(1, 0, &[9; ATOM_BYTES]));
    }
}
