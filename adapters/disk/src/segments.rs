//! The files of the log, which are called segments.
//!
//! Each is filled with zeros and synced before it is used. Extents that are only preallocated must
//! be converted at their first write, which makes each sync write more.

use crate::counters::free_bytes;
use crate::error::DiskError;
use crate::mmap::Mapping;
use crate::system::Advice;
use crate::traced_fs::{self, TracedFs, advise_page_cache};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{io, thread};
use tenure_core::base::ids::SegmentNo;

/// The folder of the segments in a data directory.
pub(crate) const FOLDER: &str = "wal";

/// Zeros are written one page at a time. Larger writes leave larger folios in the page cache, and
/// each later sync of 4 KiB would write a whole folio (190 to 270 µs instead of 30).
const PAGE: [u8; 4096] = [0; 4096];

/// A new segment is synced after each step of this many zeros. The log's own syncs go to the same disk, and
/// so wait for at most one step.
const URGENT_STEP: u64 = 1 << 20;
/// A segment that is not urgent gets smaller steps with pauses, up to 32 MB a second. Most syncs of the log
/// then do not wait at all.
const PACED_STEP: u64 = 128 << 10;
const PAUSE: Duration = Duration::from_millis(4);

/// Whether a segment must be finished as soon as possible. It can become so while it is filled.
#[derive(Clone, Debug, Default)]
pub(crate) struct Urgency(Arc<AtomicBool>);

impl Urgency {
    pub(crate) fn raised() -> Self {
        Self(Arc::new(true.into()))
    }

    pub(crate) fn raise(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn is_raised(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// The folder of the log.
#[derive(Clone, Debug)]
pub(crate) struct Segments {
    folder: PathBuf,
    files: TracedFs,
}

impl Segments {
    pub(crate) fn new(dir: &Path, files: TracedFs) -> Self {
        Self {
            folder: dir.join(FOLDER),
            files,
        }
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(crate) fn path(&self, number: SegmentNo) -> PathBuf {
        self.folder.join(format!("{:08}.seg", number.get()))
    }

    /// The existing segments, in the order of their numbers.
    pub(crate) fn list(&self) -> Result<Vec<SegmentNo>, DiskError> {
        let named = self.list_with_extension("seg")?.into_iter();
        Ok(named.map(|(number, _)| number).collect())
    }

    /// Removes unfinished segments, and makes the names of the others durable: a killed process may
    /// have left one only in the cache.
    pub(crate) fn remove_unfinished_and_sync(&self) -> Result<(), DiskError> {
        for (_, path) in self.list_with_extension("new")? {
            self.files.remove(&path)?;
        }
        self.files.sync_folder(&self.folder)
    }

    /// The files whose names are a number and this extension, in the order of their numbers.
    fn list_with_extension(&self, extension: &str) -> Result<Vec<(SegmentNo, PathBuf)>, DiskError> {
        let numbered = |path: PathBuf| {
            let number = path.file_stem()?.to_str()?.parse().ok()?;
            (path.extension()? == extension).then_some((SegmentNo::new(number), path))
        };
        let paths = traced_fs::list_folder(&self.folder)?.into_iter();
        let mut named: Vec<_> = paths.filter_map(numbered).collect();
        named.sort();
        Ok(named)
    }

    /// Whether the system reports that this many bytes are free, or cannot tell. Quotas and reserved blocks
    /// can make the answer wrong either way, so it serves only to skip an attempt that would probably fail.
    pub(crate) fn has_free_space(&self, bytes: u64) -> bool {
        !free_bytes(&self.folder).is_ok_and(|free| free < bytes)
    }

    /// Makes a segment: writes zeros to every byte, syncs the file, and then gives it its name.
    pub(crate) fn create_segment(
        &self,
        number: SegmentNo,
        bytes: u64,
        urgency: &Urgency,
    ) -> Result<File, DiskError> {
        let path = self.path(number);
        let unfinished = path.with_extension("new");
        let made = self
            .create_zero_filled(&unfinished, bytes, urgency)
            .map_err(|error| {
                // Frees the space. If this fails too, the next start does it.
                drop(self.files.remove(&unfinished));
                map_full_error(&path, bytes, error)
            })?;
        self.files.rename(&unfinished, &path)?;
        self.files.sync_folder(&self.folder)?;
        Ok(made)
    }

    fn create_zero_filled(
        &self,
        path: &Path,
        bytes: u64,
        urgency: &Urgency,
    ) -> Result<File, DiskError> {
        let file = self.files.create(path)?;
        disable_read_ahead(&file, path)?;
        let page = u64::try_from(PAGE.len()).unwrap_or(u64::MAX);
        for at in (0..bytes).step_by(PAGE.len()) {
            self.files.write(&file, path, at, &PAGE)?;
            if (at + page).is_multiple_of(PACED_STEP) && !urgency.is_raised() {
                self.files.sync(&file, path)?;
                thread::sleep(PAUSE);
            } else if (at + page).is_multiple_of(URGENT_STEP) {
                self.files.sync(&file, path)?;
            }
        }
        self.files.sync(&file, path)?;
        Ok(file)
    }

    pub(crate) fn open(&self, number: SegmentNo) -> Result<File, DiskError> {
        let path = self.path(number);
        let file = self.files.open(&path)?;
        disable_read_ahead(&file, &path)?;
        Ok(file)
    }

    pub(crate) fn segment_len(&self, number: SegmentNo) -> Result<u64, DiskError> {
        let path = self.path(number);
        let found = fs::metadata(&path).map_err(DiskError::io("read", &path))?;
        Ok(found.len())
    }

    /// Reads a whole segment from the disk instead of the page cache. After a failed sync the pages
    /// are marked clean although their bytes never reached the disk (Rebello et al., "Can
    /// Applications Recover from fsync Failures?", ATC 2020). Pages that a killed process left
    /// dirty are written first.
    pub(crate) fn read_bypassing_cache(&self, number: SegmentNo) -> Result<Mapping, DiskError> {
        let path = self.path(number);
        let file = self.open(number)?;
        if !self.files.is_read_only() {
            file.sync_data().map_err(DiskError::io("synced", &path))?;
        }
        advise_page_cache(&file, &path, Advice::DontNeed)?;
        self.read_range(number, &file, 0, self.segment_len(number)?)
    }

    pub(crate) fn read_range(
        &self,
        number: SegmentNo,
        file: &File,
        offset: u64,
        len: u64,
    ) -> Result<Mapping, DiskError> {
        let failed = |error| DiskError::io("read", &self.path(number))(error);
        let len = usize::try_from(len).map_err(|error| failed(io::Error::other(error)))?;
        // A read-only user may not hold the directory's lock, so a server may start and write to the file.
        // A mapping is sound only while its bytes do not change, so such a user gets a copy.
        let read = match self.files.is_read_only() {
            true => Mapping::read_copy(file, offset, len),
            false => Mapping::new(file, offset, len),
        };
        read.map_err(failed)
    }

    /// Writes zeros to a part of a segment that is not mapped, and syncs it.
    pub(crate) fn zero_range(
        &self,
        number: SegmentNo,
        offset: u64,
        len: u64,
    ) -> Result<(), DiskError> {
        let path = self.path(number);
        let file = self.open(number)?;
        for at in (offset..offset + len).step_by(PAGE.len()) {
            self.files.write(&file, &path, at, &PAGE)?;
        }
        self.files.sync(&file, &path)
    }

    pub(crate) fn remove(&self, number: SegmentNo) -> Result<(), DiskError> {
        self.files.remove(&self.path(number))?;
        self.files.sync_folder(&self.folder)
    }
}

/// Switches off read-ahead, which would leave large folios in the page cache, as large writes of
/// zeros would.
fn disable_read_ahead(file: &File, path: &Path) -> Result<(), DiskError> {
    advise_page_cache(file, path, Advice::Random)
}

/// Turns an I/O error of a full disk into [`DiskError::Full`], which names the segment and its size.
fn map_full_error(path: &Path, bytes: u64, error: DiskError) -> DiskError {
    let path = path.to_owned();
    let is_full = error.is_full();
    match error {
        DiskError::Io { error, .. } if is_full => DiskError::Full { path, bytes, error },
        other => other,
    }
}
