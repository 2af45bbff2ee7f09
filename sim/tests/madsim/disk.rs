//! A simulated disk that loses unsynced data in a power cut. It implements the host's `Log` with
//! the core's writer and recovery, over images in memory.

use crate::marks::Mark;
use crate::snapshots::{self, SimSnapshotStore, StoredSnapshot, Truncation};
use madsim::Config;
use madsim::plugin::{self, Simulator};
use madsim::rand::{GlobalRng, Rng as _};
use madsim::task::NodeId as Machine;
use madsim::time::TimeHandle;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tenure_core::base::ids::{
    Ballot, Boot, ClusterId, Incarnation, NodeId, RecordNo, Seed, SegmentNo, Slot, SnapshotId,
};
use tenure_core::config::Membership;
use tenure_core::entry::Entry;
use tenure_core::node::storage::snapshots::RestoredSnapshot;
use tenure_core::replica::durable_state::{Record, RecoveredState};
use tenure_core::wal::recovery::{Recovery, SnapshotFloor, TailVerdict};
use tenure_core::wal::superblock::{
    self, COPIES, COPY_BYTES, COPY_STRIDE, DurableSuperblock, PendingSuperblock,
};
use tenure_core::wal::writer::{AppendError, LogWriter};
use tenure_core::wal::{ATOM_BYTES, LogIdentity, SegmentSizes};
use tenure_host::{Appended, DiskJob, Log, SealedGroup, SnapshotStore};

/// Small segments, so that a run fills several.
const SIZES: SegmentSizes = SegmentSizes::new(64 << 10, 128 << 10);
/// The duration of a sync, in half of the runs and in the others. The second is longer than the
/// network delay, so an answer that did not wait for the disks arrives well before they have
/// synced.
const SYNC_US: std::ops::Range<u64> = 200..6_000;
const SLOW_SYNC_US: std::ops::Range<u64> = 20_000..60_000;

/// The kind of the disks in a run.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(crate) enum DiskKind {
    /// Synced data survives a power cut.
    #[default]
    Honest,
    /// The disk reports success, and syncs nothing.
    Lies,
}

#[derive(Default)]
struct File {
    /// The content that a read returns.
    cache: Vec<u8>,
    /// The content after a power cut.
    durable: Vec<u8>,
    /// The sectors in which the two may differ.
    dirty: BTreeSet<usize>,
}

impl File {
    fn zeros(len: usize) -> Self {
        Self {
            cache: vec![0; len],
            durable: vec![0; len],
            dirty: BTreeSet::new(),
        }
    }

    fn store(&mut self, at: usize, bytes: &[u8]) {
        self.cache[at..at + bytes.len()].copy_from_slice(bytes);
        let atoms = at / ATOM_BYTES..(at + bytes.len()).div_ceil(ATOM_BYTES);
        self.dirty.extend(atoms);
    }

    fn persist_atom(&mut self, atom: usize) {
        let bytes = atom * ATOM_BYTES..(atom + 1) * ATOM_BYTES;
        self.durable[bytes.clone()].copy_from_slice(&self.cache[bytes]);
    }

    fn sync(&mut self) {
        for atom in std::mem::take(&mut self.dirty) {
            self.persist_atom(atom);
        }
    }

    /// Cuts the power. Each unsynced sector is kept if `keeps` returns true. Returns the number of
    /// lost ones.
    fn cut_power(&mut self, mut keeps: impl FnMut() -> bool) -> u64 {
        let mut lost = 0;
        for atom in std::mem::take(&mut self.dirty) {
            if keeps() {
                self.persist_atom(atom);
            } else {
                lost += 1;
            }
        }
        self.cache.clone_from(&self.durable);
        lost
    }
}

#[derive(Default)]
pub(crate) struct Image {
    superblock: File,
    segments: BTreeMap<SegmentNo, File>,
    /// Ordered by slot.
    pub(crate) snapshots: Vec<StoredSnapshot>,
    /// The machine that uses the disk at present.
    machine: Option<Machine>,
}

impl Image {
    /// Returns whether there were any.
    pub(crate) fn remove_segments_before(&mut self, first: SegmentNo) -> bool {
        let kept = self.segments.split_off(&first);
        !std::mem::replace(&mut self.segments, kept).is_empty()
    }
}

pub(crate) type SharedImage = Arc<Mutex<Image>>;

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("a test that panicked is over")
}

/// The disks of all servers. Killing a server also cuts its power.
pub(crate) struct Disks {
    rng: GlobalRng,
    images: Mutex<BTreeMap<NodeId, SharedImage>>,
    kind: Arc<Mutex<DiskKind>>,
    slow: bool,
}

impl Simulator for Disks {
    fn new(rng: &GlobalRng, _: &TimeHandle, _: &Config) -> Self {
        Self {
            rng: rng.clone(),
            images: Mutex::default(),
            kind: Arc::default(),
            slow: rng.clone().gen_bool(0.5),
        }
    }

    fn reset_node(&self, machine: Machine) {
        let mut rng = self.rng.clone();
        let images = lock(&self.images);
        let mine = |image: &&SharedImage| lock(image).machine == Some(machine);
        let Some(image) = images.values().find(mine) else {
            return;
        };
        let mut image = lock(image);
        image.machine = None;
        // All, none, or about half of the unsynced sectors survive.
        let odds = [0.0, 0.5, 1.0][rng.gen_range(0..3)];
        let segments = image.segments.values_mut();
        let lost: u64 = segments
            .map(|file| file.cut_power(|| rng.gen_bool(odds)))
            .sum();
        Mark::UnsyncedDataLost.hit_if(lost > 0);
    }
}

/// Sets the kind of all disks from now on.
pub(crate) fn set_disk_kind(disk: DiskKind) {
    *lock(&plugin::simulator::<Disks>().kind) = disk;
}

/// The log and superblock of one server.
pub(crate) struct SimLog {
    image: SharedImage,
    writer: LogWriter,
    superblock: Option<DurableSuperblock>,
    rng: GlobalRng,
    kind: DiskKind,
    slow: bool,
}

impl SimLog {
    /// Opens the server's disk on this machine, as at a start. The first time it is formatted.
    pub(crate) fn open(cluster: ClusterId, node: NodeId) -> (Self, RecoveredState) {
        let disks = plugin::simulator::<Disks>();
        let image = Arc::clone(lock(&disks.images).entry(node).or_default());
        lock(&image).machine = Some(plugin::node());
        let identity = LogIdentity {
            cluster,
            node,
            incarnation: Incarnation::new(node.get() << 32 | 0xd15c),
        };
        let durable = open_superblock(&mut lock(&image), identity);
        let (recovered, writer, verdict) = recover(&mut lock(&image), &durable);
        Mark::TornLogFound.hit_if(verdict != TailVerdict::Clean);
        let log = Self {
            image,
            writer,
            superblock: Some(durable),
            rng: disks.rng.clone(),
            kind: *lock(&disks.kind),
            slow: disks.slow,
        };
        (log, recovered)
    }

    pub(crate) fn restore_snapshot(&self, seed: Seed) -> Option<RestoredSnapshot> {
        snapshots::restore_newest(&lock(&self.image).snapshots, seed)
    }

    fn sync_duration(&mut self) -> Duration {
        let range = if self.slow { SLOW_SYNC_US } else { SYNC_US };
        Duration::from_micros(self.rng.gen_range(range))
    }

    /// The ids of the data directory and the start, for the handshake.
    pub(crate) fn identity(&self) -> (Incarnation, Boot) {
        let durable = self.superblock.as_ref().expect("no change is in flight");
        let superblock = durable.superblock();
        (superblock.identity.incarnation, superblock.boot)
    }
}

fn at(offset: u64) -> usize {
    usize::try_from(offset).expect("images are small")
}

/// Each copy is synced before the next one is written. That takes no time here, so no power cut
/// comes in between.
pub(crate) fn write_superblock(image: &mut Image, pending: PendingSuperblock) -> DurableSuperblock {
    for write in pending.writes() {
        image.superblock.store(at(write.offset), &write.bytes);
        image.superblock.sync();
    }
    pending.confirm_durable()
}

fn open_superblock(image: &mut Image, identity: LogIdentity) -> DurableSuperblock {
    if image.superblock.cache.is_empty() {
        image.superblock = File::zeros(at(superblock::FILE_BYTES));
        let first = superblock::format(identity, bytes::Bytes::new());
        write_superblock(image, first);
        let size = at(SIZES.segment_bytes(SegmentNo::new(1)));
        image.segments.insert(SegmentNo::new(1), File::zeros(size));
    }
    let copies = [0, 1, 2, 3].map(|copy: usize| {
        let from = copy * at(COPY_STRIDE);
        &image.superblock.cache[from..from + COPY_BYTES]
    });
    assert_eq!(copies.len(), COPIES);
    let opened =
        superblock::open(copies, Duration::ZERO).expect("its copies are synced one by one");
    write_superblock(image, opened)
}

fn recover(
    image: &mut Image,
    durable: &DurableSuperblock,
) -> (RecoveredState, LogWriter, TailVerdict) {
    image.remove_segments_before(durable.superblock().first_segment);
    let newest = image
        .snapshots
        .last()
        .map_or(Slot::new(0), StoredSnapshot::slot);
    let floor = SnapshotFloor::from_snapshots(durable.superblock(), newest, newest);
    let floor = floor.expect("a snapshot covers what was removed from the log");
    let mut recovery = Recovery::new(durable.superblock(), SIZES, floor);
    for (number, file) in &image.segments {
        let read = recovery.read_segment(*number, &file.cache);
        read.unwrap_or_else(|damage| panic!("a power cut is no damage: {damage}"));
    }
    let tail = recovery.finish();
    let tail = tail.unwrap_or_else(|damage| panic!("a power cut is no damage: {damage}"));
    if let Some(zero) = tail.zero {
        let file = image.segments.get_mut(&zero.segment);
        let file = file.expect("what is zeroed is there");
        file.store(at(zero.offset), &vec![0; at(zero.len)]);
    }
    image.segments.values_mut().for_each(File::sync);
    let verdict = tail.verdict;
    let (recovered, writer) = tail.confirm_durable();
    (recovered, writer, verdict)
}

impl Log for SimLog {
    type Group = UnsyncedGroup;
    type Truncation = Truncation;

    fn append(&mut self, number: RecordNo, record: &Record) -> io::Result<Appended> {
        match self.writer.append(number, record) {
            Ok(()) => Ok(Appended::Added),
            Err(AppendError::Full) => Ok(Appended::GroupFull),
            Err(error @ AppendError::TooLarge { .. }) => Err(io::Error::other(error)),
        }
    }

    fn take_snapshot_store(&mut self) -> Option<Box<dyn SnapshotStore<Truncation>>> {
        Some(Box::new(SimSnapshotStore::new(
            Arc::clone(&self.image),
            self.sync_duration(),
        )))
    }

    fn begin_truncate(
        &mut self,
        upto: Slot,
        snapshot: SnapshotId,
    ) -> io::Result<Option<Truncation>> {
        let first_segment = self.writer.first_needed_segment(upto);
        let superblock = self.superblock.take_if(|durable| {
            let stored = durable.superblock();
            first_segment >= stored.first_segment && snapshot.slot >= stored.snapshot
        });
        Ok(superblock.is_some().then(|| {
            self.writer.unindex_segments_before(first_segment);
            Truncation {
                superblock,
                first_segment,
                snapshot: snapshot.slot,
            }
        }))
    }

    fn end_truncate(&mut self, truncation: Truncation) {
        self.superblock = truncation.superblock;
    }

    fn seal_group(&mut self) -> io::Result<UnsyncedGroup> {
        let group = if self.writer.is_empty() {
            self.writer.make_trailing_seal()
        } else {
            self.writer.seal()
        };
        let segment = group.map(|group| {
            let mut image = lock(&self.image);
            let zeros = || File::zeros(at(SIZES.segment_bytes(group.segment)));
            let file = image.segments.entry(group.segment).or_insert_with(zeros);
            let synced = file.dirty.is_empty() || self.kind == DiskKind::Lies;
            assert!(synced, "the group before it was synced");
            file.store(at(group.offset), &group.bytes);
            group.segment
        });
        Ok(UnsyncedGroup {
            image: Arc::clone(&self.image),
            segment,
            takes: self.sync_duration(),
            kind: self.kind,
        })
    }

    fn store_promise(&mut self, ballot: Ballot, membership: Option<Membership>) -> DiskJob<()> {
        let durable = self.superblock.take().expect("no change is in flight");
        let pending = durable.begin_promise(ballot, membership);
        self.superblock = Some(write_superblock(&mut lock(&self.image), pending));
        Box::new(|| Ok(()))
    }

    fn load_entries(&mut self, from: Slot, upto: Slot) -> DiskJob<Vec<Entry>> {
        let mut plan = self.writer.slot_index().plan_read(from, upto);
        let image = lock(&self.image);
        while let Some(piece) = plan.next_piece() {
            let file = &image.segments[&piece.segment].cache;
            let bytes = &file[at(piece.offset)..at(piece.offset + piece.len)];
            let taken = plan.collect_entries(&piece, bytes);
            taken.unwrap_or_else(|damage| panic!("the log can be read again: {damage}"));
        }
        Box::new(|| Ok(plan.finish()))
    }
}

/// A group that was written, but not synced.
pub(crate) struct UnsyncedGroup {
    image: SharedImage,
    /// The segment of the group; none if nothing was written.
    segment: Option<SegmentNo>,
    takes: Duration,
    kind: DiskKind,
}

impl SealedGroup for UnsyncedGroup {
    fn sync(self) -> io::Result<()> {
        if let Some(segment) = self.segment
            && self.kind == DiskKind::Honest
        {
            let mut image = lock(&self.image);
            let file = image.segments.get_mut(&segment);
            file.expect("it was stored there").sync();
        }
        Ok(())
    }

    fn simulated_delay(&self) -> Option<Duration> {
        Some(self.takes)
    }
}
