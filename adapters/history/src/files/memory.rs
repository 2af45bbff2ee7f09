//! A folder in memory, with the faults of a disk.

use super::{DiskRoom, Files};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Files in memory, for tests and the simulator.
#[derive(Debug, Default)]
pub struct MemoryFiles(Mutex<MemoryDisk>);

#[derive(Debug, Default)]
struct MemoryDisk {
    files: BTreeMap<String, Vec<u8>>,
    synced: BTreeMap<String, Vec<u8>>,
    /// `None` is a disk without a limit.
    size: Option<u64>,
    fails_writes: bool,
}

impl MemoryFiles {
    /// Loses everything that was not synced.
    pub fn lose_power(&self) {
        let mut disk = self.lock();
        disk.files = disk.synced.clone();
    }

    /// Limits the size of the disk.
    pub fn set_size(&self, bytes: u64) {
        self.lock().size = Some(bytes);
    }

    /// Lets all writes fail, or succeed again.
    pub fn set_failing(&self, fails_writes: bool) {
        self.lock().fails_writes = fails_writes;
    }

    fn lock(&self) -> MutexGuard<'_, MemoryDisk> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_for_writing(&self) -> io::Result<MutexGuard<'_, MemoryDisk>> {
        let disk = self.lock();
        match disk.fails_writes {
            true => Err(ErrorKind::StorageFull.into()),
            false => Ok(disk),
        }
    }
}

impl Files for MemoryFiles {
    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.lock().files.keys().cloned().collect())
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let found = self.lock().files.get(name).cloned();
        found.ok_or_else(|| ErrorKind::NotFound.into())
    }

    fn read_at(&self, name: &str, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let disk = self.lock();
        let file = disk.files.get(name).ok_or(ErrorKind::NotFound)?;
        let bytes = file.get(offset as usize..offset as usize + len);
        Ok(bytes.ok_or(ErrorKind::UnexpectedEof)?.to_vec())
    }

    fn write_at(&self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut disk = self.lock_for_writing()?;
        let file = disk.files.entry(name.to_owned()).or_default();
        if (file.len() as u64) < offset {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let range = offset as usize..offset as usize + bytes.len();
        file.resize(file.len().max(range.end), 0);
        file[range].copy_from_slice(bytes);
        Ok(())
    }

    fn sync(&self, name: &str) -> io::Result<()> {
        let content = self.read(name)?;
        self.lock_for_writing()?
            .synced
            .insert(name.to_owned(), content);
        Ok(())
    }

    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.lock_for_writing()?
            .files
            .insert(name.to_owned(), bytes.to_vec());
        self.sync(name)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut disk = self.lock();
        disk.files.remove(name);
        disk.synced.remove(name);
        Ok(())
    }

    fn room(&self) -> io::Result<DiskRoom> {
        let disk = self.lock();
        let total = disk.size.unwrap_or(u64::MAX);
        let used: usize = disk.files.values().map(Vec::len).sum();
        let free = total.saturating_sub(used as u64);
        Ok(DiskRoom { total, free })
    }
}
