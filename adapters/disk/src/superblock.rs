//! The file of the superblock.

use crate::error::DiskError;
use crate::traced_fs::{self, TracedFs};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_core::wal::superblock::{
    COPIES, COPY_BYTES, COPY_STRIDE, DurableSuperblock, FILE_BYTES, PendingSuperblock, open,
};

/// The file with the four copies of the superblock.
#[derive(Debug)]
pub(crate) struct SuperblockFile {
    file: File,
    path: PathBuf,
    files: TracedFs,
}

impl SuperblockFile {
    /// Makes the file at `path`, a temporary name that a start ignores.
    pub(crate) fn create(
        path: &Path,
        first: PendingSuperblock,
        files: TracedFs,
    ) -> Result<(), DiskError> {
        let file = files.create(path)?;
        let zeros = vec![0; COPY_BYTES];
        let len = u64::try_from(COPY_BYTES).unwrap_or(u64::MAX);
        for at in (0..FILE_BYTES / len).map(|index| index * len) {
            files.write(&file, path, at, &zeros)?;
        }
        files.sync(&file, path)?;
        let path = path.to_owned();
        Self { file, path, files }.write(first).map(drop)
    }

    pub(crate) fn open(path: &Path, files: TracedFs) -> Result<Self, DiskError> {
        let file = files.open(path)?;
        let path = path.to_owned();
        Ok(Self { file, path, files })
    }

    /// Reads the copies. Returns the superblock that must be written before the server sends
    /// anything. `since_1970` is the time of this start, and errors name `dir`.
    pub(crate) fn read(
        &self,
        dir: &Path,
        since_1970: Duration,
    ) -> Result<PendingSuperblock, DiskError> {
        let mut copies: [Vec<u8>; COPIES] = Default::default();
        for (copy, at) in copies
            .iter_mut()
            .zip((0..).map(|index| index * COPY_STRIDE))
        {
            let mut bytes = vec![0; COPY_BYTES];
            match self.file.read_exact_at(&mut bytes, at) {
                Ok(()) => *copy = bytes,
                // A copy that can't be read counts as lost.
                Err(error) if error.kind() != io::ErrorKind::Interrupted => {}
                Err(error) => return Err(DiskError::io("read", &self.path)(error)),
            }
        }
        let opened = open(copies.each_ref().map(Vec::as_slice), since_1970);
        opened.map_err(|error| DiskError::Superblock(dir.to_owned(), error))
    }

    pub(crate) fn check_not_unlinked(&self) -> Result<(), DiskError> {
        traced_fs::check_not_unlinked(&self.file, &self.path)
    }

    /// Writes a change to one copy after the other, and syncs each before the next.
    pub(crate) fn write(&self, pending: PendingSuperblock) -> Result<DurableSuperblock, DiskError> {
        for write in pending.writes() {
            self.files
                .write(&self.file, &self.path, write.offset, &write.bytes)?;
            self.files.sync(&self.file, &self.path)?;
        }
        Ok(pending.confirm_durable())
    }
}

#[cfg(test)]
impl SuperblockFile {
    pub(crate) fn redirect_file(&mut self, file: File) {
        self.file = file;
    }
}
