//! The file `log-end`, by which a start notices that the log has lost its end, or the directory its
//! newest snapshot.
//!
//! It is written after each sync of the log, and synced only when a segment begins. So it is exact
//! after the end of a process, and has at least the right segment after a power failure.

use crate::error::DiskError;
use crate::traced_fs::{self, TracedFs};
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use tenure_core::base::ids::{Incarnation, Slot};
use tenure_core::wal::end_marker::{EndMarker, FILE_BYTES, LogEnd};

pub(crate) const NAME: &str = "log-end";

#[derive(Debug)]
pub(crate) struct LogEndFile {
    file: File,
    path: PathBuf,
    files: TracedFs,
    incarnation: Incarnation,
    is_second_next: AtomicBool,
}

impl LogEndFile {
    /// What the data directory `dir` has reached. `None` without the file, which version 0.1 does
    /// not write.
    pub(crate) fn read(
        dir: &Path,
        incarnation: Incarnation,
    ) -> Result<Option<EndMarker>, DiskError> {
        let path = dir.join(NAME);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => read.map_err(DiskError::io("read", &path))?,
        };
        match EndMarker::decode(&bytes) {
            Some(reached) if reached.incarnation == incarnation => Ok(Some(reached)),
            Some(_) => Err(DiskError::FileForeign(path)),
            None => Err(DiskError::FileDamaged(path)),
        }
    }

    /// Opens or creates the file, and records `reached`.
    pub(crate) fn open(dir: &Path, reached: EndMarker, files: TracedFs) -> Result<Self, DiskError> {
        let path = dir.join(NAME);
        if !path.exists() {
            let unfinished = path.with_extension("new");
            let file = files.create(&unfinished)?;
            files.write(&file, &unfinished, 0, &reached.encode().repeat(2))?;
            files.sync(&file, &unfinished)?;
            files.rename(&unfinished, &path)?;
            files.sync_folder(dir)?;
        }
        let opened = Self {
            file: files.open(&path)?,
            path,
            files,
            incarnation: reached.incarnation,
            is_second_next: AtomicBool::new(false),
        };
        opened.record_durable_end(reached.end, reached.snapshot)?;
        Ok(opened)
    }

    /// Records that the log is durable up to `end`, and a snapshot of slot `snapshot`.
    pub(crate) fn record_durable_end(&self, end: LogEnd, snapshot: Slot) -> Result<(), DiskError> {
        let reached = EndMarker {
            incarnation: self.incarnation,
            end,
            snapshot,
        };
        let is_second = self.is_second_next.fetch_not(Ordering::SeqCst);
        let offset = if is_second { FILE_BYTES as u64 / 2 } else { 0 };
        self.files
            .write(&self.file, &self.path, offset, &reached.encode())
    }

    pub(crate) fn sync(&self) -> Result<(), DiskError> {
        self.files.sync(&self.file, &self.path)
    }

    pub(crate) fn check_not_unlinked(&self) -> Result<(), DiskError> {
        traced_fs::check_not_unlinked(&self.file, &self.path)
    }
}

/// Checks that the log in `dir`, which ends at `found`, has all that it had `reached`.
pub(crate) fn check_log_end_not_lost(
    dir: &Path,
    reached: Option<EndMarker>,
    found: LogEnd,
) -> Result<(), DiskError> {
    match reached.filter(|reached| found < reached.end) {
        Some(reached) => Err(DiskError::EndLost {
            dir: dir.to_owned(),
            reached: reached.end,
            found,
        }),
        None => Ok(()),
    }
}
