//! Operations on files. Each is reported to the trace, from which tests make crash images.

use crate::error::{DiskError, SYNCED};
use crate::file_operation_trace::FileEvent;
use crate::system::{Advice, advise, mount_of};
use bytes::Bytes;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc::SyncSender;

/// The mode of new files. A data directory has all names, values and items, so it is closed to other
/// accounts.
pub const FILE_MODE: u32 = 0o600;
const FOLDER_MODE: u32 = 0o700;

/// Creates, writes, syncs, renames and removes files, and reports each step to the trace.
#[derive(Clone, Debug, Default)]
pub(crate) struct TracedFs {
    trace: Option<SyncSender<FileEvent>>,
    is_read_only: bool,
}

impl TracedFs {
    pub(crate) const fn new(trace: Option<SyncSender<FileEvent>>) -> Self {
        Self {
            trace,
            is_read_only: false,
        }
    }

    /// For a directory that must not change.
    pub(crate) const fn read_only() -> Self {
        Self {
            trace: None,
            is_read_only: true,
        }
    }

    pub(crate) const fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    /// Opens an existing file.
    pub(crate) fn open(&self, path: &Path) -> Result<File, DiskError> {
        let mut options = OpenOptions::new();
        let opened = options.read(true).write(!self.is_read_only).open(path);
        opened.map_err(DiskError::io("opened", path))
    }

    /// Reports that a group was stored into the active segment.
    pub(crate) fn trace_group_write(&self, path: &Path, offset: u64, bytes: Bytes) {
        self.trace_event(|| FileEvent::Stored {
            path: path.to_owned(),
            offset,
            bytes,
        });
    }

    /// Creates an empty file, or empties an existing one.
    pub(crate) fn create(&self, path: &Path) -> Result<File, DiskError> {
        let mut options = OpenOptions::new();
        let made = options.read(true).write(true).create(true).truncate(true);
        let made = made.mode(FILE_MODE).open(path);
        let file = made.map_err(DiskError::io("made", path))?;
        self.trace_event(|| FileEvent::Created(path.to_owned()));
        Ok(file)
    }

    pub(crate) fn write(
        &self,
        file: &File,
        path: &Path,
        offset: u64,
        bytes: &[u8],
    ) -> Result<(), DiskError> {
        let written = file.write_all_at(bytes, offset);
        written.map_err(DiskError::io("written", path))?;
        self.trace_event(|| FileEvent::Written {
            path: path.to_owned(),
            offset,
            bytes: Bytes::copy_from_slice(bytes),
        });
        Ok(())
    }

    /// Waits until everything that was written to a file is durable.
    pub(crate) fn sync(&self, file: &File, path: &Path) -> Result<(), DiskError> {
        file.sync_data().map_err(DiskError::io(SYNCED, path))?;
        self.trace_event(|| FileEvent::FileSynced(path.to_owned()));
        Ok(())
    }

    pub(crate) fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        fs::rename(from, to).map_err(DiskError::io("renamed", from))?;
        self.trace_event(|| FileEvent::Renamed {
            from: from.to_owned(),
            to: to.to_owned(),
        });
        Ok(())
    }

    /// Makes the changes of names in a folder durable.
    pub(crate) fn sync_folder(&self, folder: &Path) -> Result<(), DiskError> {
        let synced = File::open(folder).and_then(|folder| folder.sync_all());
        synced.map_err(DiskError::io(SYNCED, folder))?;
        self.trace_event(|| FileEvent::FolderSynced(folder.to_owned()));
        Ok(())
    }

    /// Removes a file. A missing file is no error.
    pub(crate) fn remove(&self, path: &Path) -> Result<(), DiskError> {
        match fs::remove_file(path) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(DiskError::io("removed", path)(error)),
        }
        self.trace_event(|| FileEvent::Removed(path.to_owned()));
        Ok(())
    }

    /// Reports an operation to the test, if there is one.
    fn trace_event(&self, event: impl FnOnce() -> FileEvent) {
        if let Some(trace) = &self.trace {
            // The disk goes on when the test has stopped listening.
            drop(trace.send(event()));
        }
    }
}

/// Creates a folder that only its owner can enter, unless it exists. Folders above it get the usual
/// mode.
///
/// # Errors
///
/// A system call failed.
pub fn create_private_folder(folder: &Path) -> io::Result<()> {
    folder.parent().map_or(Ok(()), fs::create_dir_all)?;
    let mut builder = DirBuilder::new();
    builder.recursive(true).mode(FOLDER_MODE).create(folder)
}

/// Checks that an open file still has its name. The kernel keeps the names of open files in memory,
/// so this does not wait for the disk.
pub(crate) fn check_not_unlinked(file: &File, path: &Path) -> Result<(), DiskError> {
    let id = |found: fs::Metadata| (found.dev(), found.ino());
    let open = file.metadata().map_err(DiskError::io("found", path))?;
    match fs::metadata(path).map(id) {
        Ok(named) if named == id(open) => Ok(()),
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(DiskError::io("found", path)(error))
        }
        Ok(_) | Err(_) => Err(DiskError::Removed(path.to_owned())),
    }
}

/// Tells the kernel how to cache the whole file.
pub(crate) fn advise_page_cache(file: &File, path: &Path, advice: Advice) -> Result<(), DiskError> {
    advise(file, advice).map_err(DiskError::io("advised", path))
}

/// Whether a file can't be renamed from one folder into the other. That is so between two mounts, even
/// of one file system (`rename(2)`, `EXDEV`).
pub(crate) fn are_on_different_mounts(one: &Path, other: &Path) -> bool {
    let both = mount_of(one).zip(mount_of(other));
    both.is_some_and(|(one, other)| one != other)
}

/// The paths of the entries of a folder. A missing folder has none.
pub(crate) fn list_folder(folder: &Path) -> Result<Vec<PathBuf>, DiskError> {
    let paths = fs::read_dir(folder).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    match paths {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        paths => paths.map_err(DiskError::io("read", folder)),
    }
}
