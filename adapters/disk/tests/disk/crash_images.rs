//! Crash images of every state of a data directory: at each step, any subset of the written sectors
//! and of the changed names that were not synced may be lost.

use crate::common::{OWNER, accepted, ballot, format, put, slots, tiny_options};
use crate::snapshots::{id, open_all, save_snapshot, truncate};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, sync_channel};
use tempfile::TempDir;
use tenure_core::base::ids::{Seed, Slot};
use tenure_core::base::rng::Rng;
use tenure_disk::{DiskOpener, DiskOptions, FileEvent, SnapshotOutcome};

const ATOM: usize = 512;

/// An operation of the disk, or an acknowledgement.
enum Step {
    Did(FileEvent),
    Slot(u64),
    Snapshot(u64),
    Promise(u64),
}

#[derive(Clone, Default)]
struct FileContent {
    cache: Vec<u8>,
    durable: Vec<u8>,
    dirty: BTreeSet<usize>,
    /// The atoms that were ever written. The others are holes, or beyond the end.
    written: BTreeSet<usize>,
}

/// A change of names in a folder that is not synced.
#[derive(Clone)]
enum NameChange {
    Add(PathBuf, usize),
    Remove(PathBuf),
    Rename(PathBuf, PathBuf, usize),
}

impl NameChange {
    fn folders(&self) -> Vec<&Path> {
        match self {
            Self::Add(path, _) | Self::Remove(path) => vec![path.parent().unwrap()],
            // A rename is durable once the target folder is synced.
            Self::Rename(_, to, _) => vec![to.parent().unwrap()],
        }
    }

    fn apply(&self, names: &mut BTreeMap<PathBuf, usize>) {
        match self {
            Self::Add(path, file) => {
                names.insert(path.clone(), *file);
            }
            Self::Remove(path) => {
                names.remove(path);
            }
            Self::Rename(from, to, file) => {
                names.remove(from);
                names.insert(to.clone(), *file);
            }
        }
    }
}

#[derive(Default)]
struct FileSystemModel {
    files: Vec<FileContent>,
    names: BTreeMap<PathBuf, usize>,
    durable: BTreeMap<PathBuf, usize>,
    pending: Vec<NameChange>,
}

impl FileSystemModel {
    fn from_dir(dir: &Path) -> Self {
        let mut world = Self::default();
        for name in ["superblock", "wal/00000001.seg"] {
            let bytes = fs::read(dir.join(name)).unwrap();
            let path = dir.join(name);
            world.durable.insert(path.clone(), world.files.len());
            world.names.insert(path, world.files.len());
            world.files.push(FileContent {
                written: (0..bytes.len() / ATOM).collect(),
                cache: bytes.clone(),
                durable: bytes,
                dirty: BTreeSet::new(),
            });
        }
        world
    }

    fn write(&mut self, path: &Path, offset: u64, bytes: &[u8]) {
        let file = &mut self.files[self.names[path]];
        let (from, to) = (offset as usize, offset as usize + bytes.len());
        if file.cache.len() < to {
            file.cache.resize(to, 0);
        }
        file.cache[from..to].copy_from_slice(bytes);
        file.dirty.extend(from / ATOM..to.div_ceil(ATOM));
        file.written.extend(from / ATOM..to.div_ceil(ATOM));
    }

    fn sync(&mut self, path: &Path) {
        let file = &mut self.files[self.names[path]];
        file.durable.clone_from(&file.cache);
        file.dirty.clear();
    }

    fn change_name(&mut self, naming: NameChange) {
        naming.apply(&mut self.names);
        self.pending.push(naming);
    }

    fn apply_event(&mut self, trace: &FileEvent) {
        match trace {
            FileEvent::Stored {
                path,
                offset,
                bytes,
            } => {
                self.assert_preallocated(path);
                self.write(path, *offset, bytes);
            }
            FileEvent::Created(path) => {
                self.files.push(FileContent::default());
                self.change_name(NameChange::Add(path.clone(), self.files.len() - 1));
            }
            FileEvent::Written {
                path,
                offset,
                bytes,
            } => self.write(path, *offset, bytes),
            FileEvent::FileSynced(path) => self.sync(path),
            FileEvent::Renamed { from, to } => {
                let file = self.names[from];
                self.change_name(NameChange::Rename(from.clone(), to.clone(), file));
            }
            FileEvent::Removed(path) => self.change_name(NameChange::Remove(path.clone())),
            FileEvent::FolderSynced(path) => {
                let folder: &Path = path;
                let Self {
                    pending, durable, ..
                } = self;
                pending.retain(|naming| {
                    let here = naming.folders().contains(&folder);
                    if here {
                        naming.apply(durable);
                    }
                    !here
                });
            }
        }
    }

    /// Checks that a store meets no hole, for which there may be no room, and goes into no file
    /// whose name a power failure removes. So the whole file must have been written and synced
    /// before, and its folder too.
    fn assert_preallocated(&self, path: &Path) {
        let file = self
            .durable
            .get(path)
            .expect("the name of a segment is synced");
        let file = &self.files[*file];
        let is_full = file
            .written
            .iter()
            .copied()
            .eq(0..file.durable.len() / ATOM);
        assert!(
            is_full && file.durable.len() == file.cache.len(),
            "every byte of a segment is written and synced before it is used"
        );
    }

    /// The data directory as a power failure may leave it.
    fn crash(&self, dir: &Path, rng: &mut Rng, how: u64) -> TempDir {
        let image = fast_folder();
        for folder in ["wal", "snap", "tmp"] {
            fs::create_dir(image.path().join(folder)).unwrap();
        }
        let mut keep = || match how {
            0 => false,
            1 => true,
            _ => rng.below(2) == 0,
        };
        let mut names = self.durable.clone();
        for naming in self.pending.iter().filter(|_| keep()) {
            naming.apply(&mut names);
        }
        for (path, file) in names {
            let file = &self.files[file];
            let mut bytes = file.durable.clone();
            for atom in &file.dirty {
                let from = atom * ATOM;
                let to = (from + ATOM).min(file.cache.len());
                if keep() {
                    if bytes.len() < to {
                        bytes.resize(to, 0);
                    }
                    bytes[from..to].copy_from_slice(&file.cache[from..to]);
                }
            }
            let name = path.strip_prefix(dir).unwrap();
            fs::write(image.path().join(name), bytes).unwrap();
        }
        image
    }
}

/// Runs a disk through two truncations. Returns its operations and acknowledgements.
fn record_steps(dir: &Path) -> Vec<Step> {
    let (sender, receiver) = sync_channel(100_000);
    let mut steps = Vec::new();
    let options = DiskOptions {
        trace: Some(sender),
        ..tiny_options()
    };
    let opening = DiskOpener::begin(dir, OWNER, options).unwrap();
    let (mut disk, mut keeper, _) = opening.finish().unwrap();
    let mut acked = |step: Step, receiver: &Receiver<FileEvent>| {
        steps.extend(receiver.try_iter().map(Step::Did));
        steps.push(step);
    };
    disk.store_promise(ballot(1), None).unwrap();
    acked(Step::Promise(1), &receiver);
    let mut before = 0;
    for slot in 1..=45_u64 {
        put(&mut disk, slot, &accepted(slot, 2500)).unwrap();
        acked(Step::Slot(slot), &receiver);
        if slot % 11 == 0 {
            let at = slot - 2;
            assert!(matches!(
                save_snapshot(&mut keeper, at),
                SnapshotOutcome::Durable
            ));
            acked(Step::Snapshot(at), &receiver);
            if before > 0 {
                truncate(&mut disk, &mut keeper, before, at);
            }
            before = at;
            disk.store_promise(ballot(slot), None).unwrap();
            acked(Step::Promise(slot), &receiver);
        }
    }
    assert!(disk.superblock().unwrap().first_segment.get() > 2);
    drop((disk, keeper));
    steps.extend(receiver.try_iter().map(Step::Did));
    steps
}

/// A folder in memory, if possible. An image is only read, so it needs no sync.
fn fast_folder() -> TempDir {
    TempDir::new_in("/dev/shm").unwrap_or_else(|_| TempDir::new().unwrap())
}

/// What was acknowledged so far.
#[derive(Clone, Copy, Debug, Default)]
struct Acked {
    slot: u64,
    snapshot: u64,
    promise: u64,
}

fn check(image: &Path, acked: Acked) -> Result<bool, String> {
    let (disk, _, recovered, whole) = open_all(image).map_err(|error| error.to_string())?;
    let floor = whole.map_or(0, |id| id.slot.get());
    if floor < acked.snapshot {
        return Err(format!("the newest whole snapshot is {floor}"));
    }
    if recovered.decided != Slot::new(floor) || recovered.promised.round.get() < acked.promise {
        return Err(format!("{recovered:?}"));
    }
    let found = slots(&recovered);
    let expected = floor + 1..=acked.slot.max(floor);
    if !expected.clone().all(|slot| found.contains(&slot)) {
        return Err(format!("{found:?} and not {expected:?}"));
    }
    Ok(disk.superblock().unwrap().first_segment.get() > 1)
}

#[test]
fn no_crash_image_forgets_what_was_acknowledged() {
    let dir = TempDir::new().unwrap();
    format(dir.path());
    let mut world = FileSystemModel::from_dir(dir.path());
    let steps = record_steps(dir.path());
    let mut rng = Rng::new(Seed::new(31));
    let mut acked = Acked::default();
    let (mut images, mut late) = (0, 0);
    for (number, step) in steps.iter().enumerate() {
        match step {
            Step::Did(trace) => world.apply_event(trace),
            Step::Slot(slot) => acked.slot = *slot,
            Step::Snapshot(slot) => acked.snapshot = *slot,
            Step::Promise(round) => acked.promise = *round,
        }
        let about_files = match step {
            Step::Did(FileEvent::Stored { .. } | FileEvent::FileSynced(_)) => false,
            // Zeros of the next segment.
            Step::Did(FileEvent::Written { path, .. }) => {
                path.extension().is_none_or(|name| name != "new")
            }
            _ => true,
        };
        let tries = if about_files { 4 } else { 1 };
        for how in 0..tries {
            let how = if about_files { how } else { 2 };
            let image = world.crash(dir.path(), &mut rng, how);
            match check(image.path(), acked) {
                Ok(begins_late) => late += usize::from(begins_late),
                Err(reason) => panic!("step {number}, image {how}, after {acked:?}: {reason}"),
            }
            images += 1;
        }
    }
    assert_eq!(acked.slot, 45);
    assert_eq!(acked.snapshot, id(42).slot.get());
    assert!(
        images > 400 && late > 100,
        "{images} images, {late} begin late"
    );
}
