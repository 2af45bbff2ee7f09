//! The segment that groups are stored into.

use crate::disk::lock;
use crate::mapping::Mapping;
use rustix::io::{pwritev, retry_on_intr};
use std::fs::File;
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex};
use tenure_core::ids::SegmentNo;
use tenure_core::wal::writer::WriteGroup;

/// The segment that groups are stored into.
#[derive(Clone)]
pub(crate) struct Active {
    number: SegmentNo,
    file: Arc<File>,
    /// Only the thread that stores a group locks it.
    mapping: Arc<Mutex<Option<Mapping>>>,
}

impl Active {
    /// Each byte of `file` was written and synced before. The first store maps it.
    pub(crate) fn new(number: SegmentNo, file: File) -> Self {
        Self {
            number,
            file: Arc::new(file),
            mapping: Arc::default(),
        }
    }

    pub(crate) const fn number(&self) -> SegmentNo {
        self.number
    }

    pub(crate) fn file(&self) -> &File {
        &self.file
    }

    /// Puts a group into the page cache, and its first eight bytes last. If the kernel writes a
    /// page back before that and the power fails, the group begins with zeros and does not count.
    ///
    /// A group consists of whole pages, so the kernel need not read any of them from the disk, even
    /// if it has reclaimed them.
    pub(crate) fn store(&self, group: &WriteGroup) -> io::Result<()> {
        let mut mapping = lock(&self.mapping);
        let mapping = match &mut *mapping {
            Some(mapping) => mapping,
            unmapped @ None => unmapped.insert(Mapping::new(&self.file)?),
        };
        let (first, others) = group.halves();
        let slices = [IoSlice::new(&[0; 8]), IoSlice::new(others)];
        let written = retry_on_intr(|| pwritev(&self.file, &slices, group.offset))?;
        if written < group.bytes.len() {
            let (from, at) = (written.max(8), u64::try_from(written.max(8)));
            let at = group.offset + at.map_err(io::Error::other)?;
            self.file.write_all_at(&group.bytes[from..], at)?;
        }
        let offset = usize::try_from(group.offset).map_err(io::Error::other)?;
        mapping.store(offset, first);
        Ok(())
    }

    /// Redirects writes and syncs to another file, for tests.
    #[cfg(test)]
    pub(crate) fn break_file(&mut self, file: File) {
        *lock(&self.mapping) = Mapping::new(&self.file).ok();
        self.file = Arc::new(file);
    }
}
