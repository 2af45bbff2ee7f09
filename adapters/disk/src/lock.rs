//! The lock that allows one server for each data directory.

use crate::error::DiskError;
use std::fs::{File, OpenOptions, TryLockError};
use std::path::Path;

/// A locked data directory, which no other process can open.
#[derive(Debug)]
pub struct DirectoryLock(File);

impl DirectoryLock {
    /// Locks the directory until the value is dropped.
    ///
    /// # Errors
    ///
    /// Another process has locked it, or a system call failed.
    pub fn take(dir: &Path) -> Result<Self, DiskError> {
        let path = dir.join("LOCK");
        let mut options = OpenOptions::new();
        let opened = options.create(true).truncate(false).write(true).open(&path);
        let file = opened.map_err(DiskError::io("opened", &path))?;
        match file.try_lock() {
            Ok(()) => Ok(Self(file)),
            Err(TryLockError::WouldBlock) => Err(DiskError::InUse(dir.to_owned())),
            Err(TryLockError::Error(error)) => Err(DiskError::io("locked", &path)(error)),
        }
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // Unlocks explicitly. Closing the file is not enough: a child between its fork and its exec
        // has the file open too, and with it the lock. After an error the close has to do.
        drop(self.0.unlock());
    }
}
