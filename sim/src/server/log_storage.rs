//! What the disk adapter does with the log and the superblock, on a simulated disk.

use super::snapshots::recurs_too_soon;
use super::{Process, Server};
use crate::Nanos;
use crate::check::Checkers;
use crate::hardware::disk::{Disk, PendingSync, SUPERBLOCK};
use crate::run::coverage::{Mark, Marks};
use std::collections::VecDeque;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Ballot, RecordNo, SegmentNo, Slot, SnapshotId};
use tenure_core::base::limits::TRAILING_SEAL_AFTER;
use tenure_core::base::time::HostTime;
use tenure_core::config::Membership;
use tenure_core::entry::Entry;
use tenure_core::node::input::{DiskSpace, Input};
use tenure_core::replica::durable_state::Record;
use tenure_core::wal::superblock::{DurableSuperblock, PendingSuperblock};
use tenure_core::wal::writer::{AppendError, LogWriter, WriteGroup};
use tenure_core::wal::{ATOM_BYTES, SegmentSizes};

/// An operation of a disk that is done.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum DiskDone {
    /// The sync of a group.
    Group,
    /// The sync of one copy of the superblock.
    Copy,
    /// A snapshot chunk was written.
    Chunk {
        /// The slot of the snapshot.
        slot: Slot,
        /// The index of the chunk.
        index: u32,
    },
    /// The sync of a snapshot's content or name.
    Snapshot,
    /// A read of the log.
    Load,
    /// A read of a snapshot chunk.
    LoadChunk,
}

/// A disk operation, and when it will be done.
pub type ScheduledDiskOp = (Nanos, DiskDone);

type Records = Vec<(Slot, Option<Ballot>, Entry)>;

/// A group that is being synced.
#[derive(Debug)]
struct InFlightGroup {
    group: WriteGroup,
    sync: PendingSync,
    records: Records,
    /// Whether the group is an empty seal, which makes no further record durable.
    empty: bool,
}

/// The reason for a write of the superblock.
#[derive(Clone, Copy, Debug)]
enum SuperblockChange {
    Promise(Ballot),
    Level(Level),
    Truncate(SegmentNo),
}

/// A superblock that is being written.
#[derive(Debug)]
struct SuperblockWrite {
    change: SuperblockChange,
    pending: PendingSuperblock,
    written: usize,
    sync: PendingSync,
}

/// The log and the superblock of a process.
#[derive(Debug)]
pub struct Storage {
    superblock: Option<DurableSuperblock>,
    writing: Option<SuperblockWrite>,
    /// The next changes of the superblock. Only one write of it is in progress at a time.
    promise_next: Option<(Ballot, Option<Membership>)>,
    level_next: Option<Level>,
    truncate_next: Option<(Slot, SnapshotId)>,
    writer: LogWriter,
    backlog: VecDeque<(RecordNo, Record)>,
    in_flight: Option<InFlightGroup>,
    trailing_seal_at: Option<HostTime>,
    tail: RecordNo,
    durable: RecordNo,
    /// The number of segments that are made ahead. They use space.
    spare_segments: u64,
    /// Whether the next record waits for space.
    waits_for_space: bool,
    /// What the node was last told about free space.
    space: DiskSpace,
}

/// The number of segments to keep ahead, including one for emergencies.
const AHEAD: u64 = 3;

impl Storage {
    /// The storage of a process that starts.
    pub fn new(superblock: DurableSuperblock, writer: LogWriter) -> Self {
        Self {
            superblock: Some(superblock),
            writing: None,
            promise_next: None,
            level_next: None,
            truncate_next: None,
            writer,
            backlog: VecDeque::new(),
            in_flight: None,
            trailing_seal_at: Some(HostTime::ZERO),
            tail: RecordNo::new(0),
            durable: RecordNo::new(0),
            spare_segments: 0,
            waits_for_space: false,
            space: DiskSpace::Enough,
        }
    }

    /// When a trailing seal is due.
    pub fn trailing_seal_deadline(&self) -> Option<HostTime> {
        self.trailing_seal_at.filter(|_| self.in_flight.is_none())
    }

    /// The numbers of the last appended and the last durable record of this start.
    pub const fn appended_and_durable(&self) -> (RecordNo, RecordNo) {
        (self.tail, self.durable)
    }

    /// Whether a sync of the log is in progress.
    pub const fn is_syncing(&self) -> bool {
        self.in_flight.is_some()
    }

    /// The level in the superblock of a process that starts.
    pub(super) fn stored_level(&self) -> Level {
        let durable = self.superblock.as_ref();
        durable.expect("no write has begun").superblock().level
    }

    /// Whether the superblock is being written.
    pub const fn is_writing_superblock(&self) -> bool {
        self.writing.is_some()
    }

    /// Appends a record to the next group.
    pub fn append(&mut self, number: RecordNo, record: Record) {
        self.tail = number;
        self.backlog.push_back((number, record));
    }

    /// Makes a group of the waiting records, or a trailing seal if one is due; none otherwise.
    fn take_write_group(&mut self, local: HostTime) -> Option<(WriteGroup, Records, bool)> {
        let mut records = Vec::new();
        self.waits_for_space = false;
        while let Some((number, record)) = self.backlog.front() {
            if self.spare_segments == 0 && self.writer.may_need_next_segment(payload_len(record)) {
                self.waits_for_space = true;
                break;
            }
            match self.writer.append(*number, record) {
                Ok(()) => {}
                Err(AppendError::Full) => break,
                Err(error @ AppendError::TooLarge { .. }) => panic!("the log takes it: {error}"),
            }
            match self.backlog.pop_front() {
                Some((
                    _,
                    Record::Accepted {
                        ballot,
                        slot,
                        entry,
                        ..
                    },
                )) => {
                    records.push((slot, Some(ballot), entry));
                }
                Some((_, Record::Decided { slot, entry })) => records.push((slot, None, entry)),
                Some((_, Record::DecidedHint { .. })) | None => {}
            }
        }
        if let Some(group) = self.writer.seal() {
            self.trailing_seal_at = Some(local.plus(TRAILING_SEAL_AFTER));
            return Some((group, records, false));
        }
        let due = self.trailing_seal_at.is_some_and(|when| when <= local);
        if due {
            self.trailing_seal_at = None;
            if self.spare_segments == 0 && self.writer.may_need_next_segment(0) {
                return None;
            }
            return self
                .writer
                .make_trailing_seal()
                .map(|group| (group, records, true));
        }
        None
    }

    /// The bytes of the segments that are made ahead. Nothing else can use this space.
    pub(super) fn spare_segment_bytes(&self, sizes: SegmentSizes) -> u64 {
        let bytes = sizes.segment_bytes(self.writer.current_segment());
        self.spare_segments * bytes
    }

    /// Makes segments ahead as far as there is space.
    fn preallocate_segments(&mut self, disk: &Disk, sizes: SegmentSizes) {
        let bytes = sizes.segment_bytes(self.writer.current_segment());
        while self.spare_segments < AHEAD && disk.has_space((self.spare_segments + 1) * bytes) {
            self.spare_segments += 1;
        }
    }

    const fn disk_space(&self) -> DiskSpace {
        if self.waits_for_space {
            DiskSpace::Full
        } else if self.spare_segments < AHEAD - 1 {
            DiskSpace::Low
        } else {
            DiskSpace::Enough
        }
    }

    /// Reads decided entries from the log, through the disk's cache.
    pub fn load_decided_entries(&self, disk: &Disk, from: Slot, upto: Slot) -> Vec<Entry> {
        let mut plan = self.writer.slot_index().plan_read(from, upto);
        while let Some(piece) = plan.next_piece() {
            let bytes = disk.read(piece.segment.get());
            let start = piece.offset as usize;
            let len = piece.len as usize;
            let taken = plan.collect_entries(&piece, &bytes[start..start + len]);
            taken.unwrap_or_else(|damage| panic!("the log can be read again: {damage}"));
        }
        plan.finish()
    }
}

impl Server {
    /// Begins to sync the appended records, unless a sync is in progress.
    pub fn begin_log_sync(&mut self, now: Nanos, marks: &mut Marks) -> Option<ScheduledDiskOp> {
        let local = self.clock.read(now);
        let sizes = self.wal_sizes();
        let disk = &mut self.disk;
        let process = super::process_of(&mut self.state)?;
        process.storage.preallocate_segments(disk, sizes);
        if process.storage.in_flight.is_some() {
            return None;
        }
        let next = process.storage.take_write_group(local);
        process.report_disk_space(marks);
        let (group, records, empty) = next?;
        let segment = group.segment.get();
        let offset = group.offset as usize;
        let segment_bytes = sizes.segment_bytes(group.segment);
        if disk.create(segment, segment_bytes as usize) {
            process.storage.spare_segments -= 1;
        }
        self.disk.write(segment, offset, &group.bytes);
        let sync = self.disk.begin_sync(segment, offset, group.bytes.len());
        if let Some(process) = self.process() {
            process.storage.in_flight = Some(InFlightGroup {
                group,
                sync,
                records,
                empty,
            });
        }
        let (ends, done) = self.schedule_sync_end(now, DiskDone::Group, marks);
        self.wait_for_sync(now, ends, marks);
        Some((ends, done))
    }

    /// The first later sector of the group being synced that begins with a record, counted from the
    /// group's start.
    pub fn sector_between_records(&self) -> Option<usize> {
        let group = &self.process_ref()?.storage.in_flight.as_ref()?.group;
        // The second word of a record is its position in the log.
        let position =
            |sector: &[u8]| Some(u64::from_le_bytes(sector.get(8..16)?.try_into().ok()?));
        let first = position(&group.bytes)?;
        let mut sectors = group.bytes.chunks(ATOM_BYTES).enumerate().skip(1);
        let found = sectors.find(|(number, sector)| {
            position(sector) == first.checked_add((number * ATOM_BYTES) as u64)
        });
        found.map(|(number, _)| number)
    }

    /// Decides what the next crash leaves of the group being synced. Sectors count from its start.
    pub fn tear_group(&mut self, is_kept: impl Fn(usize) -> bool) {
        let process = super::process_of(&mut self.state);
        if let Some(flying) = process.and_then(|process| process.storage.in_flight.as_ref()) {
            self.disk.tear_sync(&flying.sync, is_kept);
        }
    }

    /// Draws when a sync that begins now will end.
    pub(super) fn schedule_sync_end(
        &mut self,
        now: Nanos,
        done: DiskDone,
        marks: &mut Marks,
    ) -> ScheduledDiskOp {
        let mut slow = false;
        let delay = self.sync_delay(now, &mut slow);
        marks.hit_if(slow, Mark::SlowSync);
        (now + delay, done)
    }

    /// Writes a promise to the superblock, at once or after the write in progress.
    pub fn begin_promise_write(
        &mut self,
        now: Nanos,
        ballot: Ballot,
        membership: Option<Membership>,
        marks: &mut Marks,
    ) -> Option<ScheduledDiskOp> {
        let storage = &mut self.process()?.storage;
        let open = storage.promise_next.replace((ballot, membership));
        assert!(
            open.is_none(),
            "at most one (ballot, membership) is in flight (rule 4)"
        );
        self.begin_superblock_write(now, marks)
    }

    /// Writes a level to the superblock, likewise.
    pub fn begin_level_write(
        &mut self,
        now: Nanos,
        level: Level,
        marks: &mut Marks,
    ) -> Option<ScheduledDiskOp> {
        self.process()?.storage.level_next = Some(level);
        self.begin_superblock_write(now, marks)
    }

    /// Discards the log up to `upto`, at once or after the write of the superblock in progress.
    pub fn begin_truncate(
        &mut self,
        now: Nanos,
        upto: Slot,
        snapshot: SnapshotId,
        marks: &mut Marks,
    ) -> Option<ScheduledDiskOp> {
        let storage = &mut self.process()?.storage;
        storage.truncate_next = Some((upto, snapshot));
        self.begin_superblock_write(now, marks)
    }

    fn begin_superblock_write(&mut self, now: Nanos, marks: &mut Marks) -> Option<ScheduledDiskOp> {
        let storage = &mut self.process()?.storage;
        let durable = storage.superblock.take()?;
        let first = durable.superblock().first_segment;
        let (pending, change) = if let Some((ballot, membership)) = storage.promise_next.take() {
            (
                durable.begin_promise(ballot, membership),
                SuperblockChange::Promise(ballot),
            )
        } else if let Some(level) = storage.level_next.take() {
            (
                durable.begin_storing_level(level),
                SuperblockChange::Level(level),
            )
        } else if let Some((upto, snapshot)) = storage.truncate_next.take() {
            let needed = storage.writer.first_needed_segment(upto);
            if needed <= first {
                storage.superblock = Some(durable);
                self.on_truncated(first);
                return None;
            }
            let pending = durable.begin_log_truncation(needed, snapshot.slot);
            (pending, SuperblockChange::Truncate(needed))
        } else {
            storage.superblock = Some(durable);
            return None;
        };
        Some(self.write_superblock(now, change, pending, 0, marks))
    }

    fn write_superblock(
        &mut self,
        now: Nanos,
        change: SuperblockChange,
        pending: PendingSuperblock,
        written: usize,
        marks: &mut Marks,
    ) -> ScheduledDiskOp {
        let write = pending.writes()[written].clone();
        let is_slow = matches!(change, SuperblockChange::Promise(_)) && self.extra_sync_time() > 0;
        marks.hit_if(is_slow, Mark::SlowPromise);
        self.disk
            .write(SUPERBLOCK, write.offset as usize, &write.bytes);
        let sync = self
            .disk
            .begin_sync(SUPERBLOCK, write.offset as usize, write.bytes.len());
        if let Some(process) = self.process() {
            process.storage.writing = Some(SuperblockWrite {
                change,
                pending,
                written,
                sync,
            });
        }
        self.schedule_sync_end(now, DiskDone::Copy, marks)
    }

    /// The superblock says that the log begins with `first`. Removes all earlier segments.
    pub(super) fn on_truncated(&mut self, first: SegmentNo) {
        let gone: Vec<u64> = self
            .disk
            .files()
            .filter(|file| is_segment_before(*file, first))
            .collect();
        for file in gone {
            self.disk.remove(file);
        }
        if let Some(process) = super::process_of(&mut self.state) {
            process.storage.writer.unindex_segments_before(first);
        }
    }

    /// Reads decided entries.
    pub fn load_entries(&mut self, from: Slot, upto: Slot) -> Vec<Entry> {
        let disk = &self.disk;
        let process = self.process_ref();
        process.map_or_else(Vec::new, |process| {
            process.storage.load_decided_entries(disk, from, upto)
        })
    }

    /// An operation on the disk of a running process is done. Returns the next one that it began.
    pub(super) fn on_storage_done(
        &mut self,
        now: Nanos,
        done: DiskDone,
        checkers: &mut Checkers,
        marks: &mut Marks,
    ) -> Option<ScheduledDiskOp> {
        match done {
            DiskDone::Group => {
                self.on_group_synced(checkers);
                self.begin_log_sync(now, marks)
            }
            DiskDone::Copy => self.on_superblock_copy_done(now, checkers, marks),
            DiskDone::Chunk { slot, index } => {
                let process = self.process()?;
                process.inbox.push_back(Input::ChunkStored { slot, index });
                None
            }
            DiskDone::Load => {
                let process = self.process()?;
                process.inbox.extend(process.loading.take());
                None
            }
            DiskDone::LoadChunk => {
                let process = self.process()?;
                process.inbox.extend(process.loading_chunk.take());
                None
            }
            DiskDone::Snapshot => self.on_snapshot_synced(now, checkers, marks),
        }
    }

    fn on_group_synced(&mut self, checkers: &mut Checkers) {
        let index = self.index;
        let flying = self
            .process()
            .and_then(|process| process.storage.in_flight.take());
        let Some(flying) = flying else {
            return;
        };
        self.disk.end_sync(&flying.sync);
        self.had_unsealed_tail = false;
        let group = &flying.group;
        // The checkers look at the disk image, and do not trust the sync.
        if self
            .disk
            .has_durable_bytes(group.segment.get(), group.offset as usize, &group.bytes)
        {
            for (slot, ballot, entry) in &flying.records {
                checkers.promises[index].on_record_durable(*slot, *ballot, entry);
                if let Some(ballot) = ballot {
                    checkers
                        .votes
                        .on_vote(index, *ballot, *slot, entry, &mut checkers.errors);
                }
            }
        }
        let through = flying.group.through;
        if let Some(process) = self.process()
            && !flying.empty
        {
            process.storage.durable = through;
            process.inbox.push_back(Input::Durable { through });
        }
    }

    fn on_superblock_copy_done(
        &mut self,
        now: Nanos,
        checkers: &mut Checkers,
        marks: &mut Marks,
    ) -> Option<ScheduledDiskOp> {
        let index = self.index;
        let writing = self
            .process()
            .and_then(|process| process.storage.writing.take())?;
        self.disk.end_sync(&writing.sync);
        let SuperblockWrite {
            change,
            pending,
            written,
            ..
        } = writing;
        if written + 1 < pending.writes().len() {
            return Some(self.write_superblock(now, change, pending, written + 1, marks));
        }
        self.process()?.storage.superblock = Some(pending.confirm_durable());
        match change {
            SuperblockChange::Promise(ballot) => {
                if let Some((_, on_image)) = self.durable_promise() {
                    checkers.promises[index].on_promise_durable(
                        index,
                        on_image,
                        &mut checkers.errors,
                    );
                }
                let process = self.process()?;
                process.inbox.push_back(Input::Promised { ballot });
            }
            SuperblockChange::Level(level) => {
                let process = self.process()?;
                process.inbox.push_back(Input::LevelStored { level });
            }
            SuperblockChange::Truncate(first) => {
                marks.hit(Mark::Truncated);
                if let Some(process) = self.process() {
                    let last = &mut process.snapshots.truncated_at;
                    marks.hit_if(recurs_too_soon(last, now), Mark::TruncateStorm);
                }
                self.on_truncated(first);
            }
        }
        self.begin_superblock_write(now, marks)
    }
}

impl Server {
    /// Whether the process needs a file: the superblock, a segment of its log, or a snapshot.
    pub fn is_file_in_use(&self, file: u64) -> bool {
        self.process_ref().is_none_or(|process| {
            let storage = &process.storage;
            // While the superblock is being written, the first segment may be the old or the new
            // one.
            let superblock = storage.superblock.as_ref();
            let first = superblock.map(|durable| durable.superblock().first_segment);
            // A crash may leave segments that were made ahead.
            let last = storage.writer.current_segment().get() + AHEAD;
            let is_log = first.is_none_or(|first| file >= first.get()) && file <= last;
            file == SUPERBLOCK || is_log || process.snapshots.is_file_in_use(file)
        })
    }
}

fn payload_len(record: &Record) -> usize {
    match record {
        Record::Accepted { entry, .. } | Record::Decided { entry, .. } => entry.bytes().len(),
        Record::DecidedHint { .. } => 0,
    }
}

impl Process {
    /// Tells the node about a change of the free space.
    fn report_disk_space(&mut self, marks: &mut Marks) {
        let before = self.storage.space;
        let space = self.storage.disk_space();
        if space == before {
            return;
        }
        self.storage.space = space;
        self.inbox.push_back(Input::Space { space });
        marks.hit_if(space == DiskSpace::Low, Mark::DiskLow);
        marks.hit_if(space == DiskSpace::Full, Mark::DiskFull);
        marks.hit_if(before == DiskSpace::Full, Mark::RoomAgain);
    }
}

/// Whether a file is a segment before `first`.
pub(super) const fn is_segment_before(file: u64, first: SegmentNo) -> bool {
    file != SUPERBLOCK && file < first.get()
}
