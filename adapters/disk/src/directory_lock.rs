//! The lock that allows one server for each data directory.

use crate::error::DiskError;
use crate::traced_fs::FILE_MODE;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

pub(crate) const NAME: &str = "LOCK";

/// A locked data directory, which no other process can open. The directory itself is locked, since
/// its file `LOCK` can be removed; and that file, since version 0.1 knows only this.
#[derive(Debug)]
pub struct DirectoryLock(Vec<File>);

impl DirectoryLock {
    /// Locks the directory until the value is dropped.
    ///
    /// # Errors
    ///
    /// Another process has locked it, or a system call failed.
    pub fn acquire(dir: &Path) -> Result<Self, DiskError> {
        let mut lock = Self(Vec::new());
        lock.lock_file(dir, dir, File::open(dir), File::try_lock)?;
        let path = dir.join(NAME);
        let mut options = OpenOptions::new();
        options.create(true).truncate(false).write(true);
        let opened = options.mode(FILE_MODE).open(&path);
        lock.lock_file(dir, &path, opened, File::try_lock)?;
        Ok(lock)
    }

    /// Like [`DirectoryLock::acquire`], without a change of the directory. Other readers may lock it
    /// too: on NFS an exclusive lock needs a file that is open for writing (flock(2)).
    pub(crate) fn acquire_for_reading(dir: &Path) -> Result<Self, DiskError> {
        let mut lock = Self(Vec::new());
        lock.lock_file(dir, dir, File::open(dir), File::try_lock_shared)?;
        let path = dir.join(NAME);
        match File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            opened => lock.lock_file(dir, &path, opened, File::try_lock_shared)?,
        }
        Ok(lock)
    }

    /// Locks nothing.
    pub(crate) const fn unlocked() -> Self {
        Self(Vec::new())
    }

    fn lock_file(
        &mut self,
        dir: &Path,
        path: &Path,
        opened: io::Result<File>,
        try_lock: fn(&File) -> Result<(), TryLockError>,
    ) -> Result<(), DiskError> {
        let file = opened.map_err(DiskError::io("opened", path))?;
        try_lock(&file).map_err(|error| match error {
            TryLockError::WouldBlock => DiskError::InUse(dir.to_owned()),
            TryLockError::Error(error) => DiskError::io("locked", path)(error),
        })?;
        self.0.push(file);
        Ok(())
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // Unlocks explicitly. Closing the file is not enough: a child between its fork and its exec
        // has the file open too, and with it the lock. After an error the close has to do.
        for file in &self.0 {
            drop(file.unlock());
        }
    }
}
