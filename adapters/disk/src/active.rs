//! The segment that groups are stored into.

use crate::mapping::Mapping;
use rustix::io::{pwritev, retry_on_intr};
use std::fs::File;
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use tenure_core::ids::SegmentNo;
use tenure_core::wal::writer::WriteGroup;

/// The segment that groups are stored into.
pub(crate) struct Active {
    number: SegmentNo,
    file: Arc<File>,
    mapping: Mapping,
}

impl Active {
    /// Maps `file`, each byte of which was written and synced before.
    pub(crate) fn new(number: SegmentNo, file: File) -> io::Result<Self> {
        Ok(Self {
            number,
            mapping: Mapping::new(&file)?,
            file: Arc::new(file),
        })
    }

    pub(crate) const fn number(&self) -> SegmentNo {
        self.number
    }

    pub(crate) const fn file(&self) -> &Arc<File> {
        &self.file
    }

    /// Puts a group into the page cache, and its first eight bytes last. If the kernel writes a
    /// page back before that and the power fails, the group begins with zeros and does not count.
    ///
    /// A group consists of whole pages, so the kernel need not read any of them from the disk, even
    /// if it has reclaimed them.
    pub(crate) fn store(&mut self, group: &WriteGroup) -> io::Result<()> {
        let (first, others) = group.halves();
        let slices = [IoSlice::new(&[0; 8]), IoSlice::new(others)];
        let written = retry_on_intr(|| pwritev(&self.file, &slices, group.offset))?;
        if written < group.bytes.len() {
            let (from, at) = (written.max(8), u64::try_from(written.max(8)));
            let at = group.offset + at.map_err(io::Error::other)?;
            self.file.write_all_at(&group.bytes[from..], at)?;
        }
        let offset = usize::try_from(group.offset).map_err(io::Error::other)?;
        self.mapping.store(offset, first);
        Ok(())
    }

    /// Redirects writes and syncs to another file, for tests.
    #[cfg(test)]
    pub(crate) fn break_file(&mut self, file: File) {
        self.file = Arc::new(file);
    }
}
