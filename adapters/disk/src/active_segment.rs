//! The segment that groups are stored into.

use crate::segments::Segments;
use rustix::io::{pwritev, retry_on_intr};
use std::fs::File;
use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;
use tenure_core::base::ids::SegmentNo;
use tenure_core::wal::writer::WriteGroup;

/// The segment that groups are stored into.
#[derive(Clone)]
pub(crate) struct ActiveSegment {
    number: SegmentNo,
    file: Arc<File>,
    path: Arc<Path>,
}

impl ActiveSegment {
    /// Each byte of `file` was written and synced before.
    pub(crate) fn new(number: SegmentNo, file: File, segments: &Segments) -> Self {
        let file = Arc::new(file);
        let path = segments.path(number).into();
        Self { number, file, path }
    }

    pub(crate) const fn number(&self) -> SegmentNo {
        self.number
    }

    pub(crate) fn file_and_path(&self) -> (&File, &Path) {
        (&self.file, &self.path)
    }

    /// Puts a group into the page cache.
    pub(crate) fn write_group(&self, group: &WriteGroup) -> io::Result<()> {
        write_group_header_last(group, |slices, offset| {
            Ok(retry_on_intr(|| pwritev(&self.file, slices, offset))?)
        })
    }

    /// Redirects writes and syncs to another file, for tests.
    #[cfg(test)]
    pub(crate) fn redirect_file(&mut self, file: File) {
        self.file = Arc::new(file);
    }
}

/// Writes a group with zeros for its first eight bytes, and then those. A kill can end a write at any
/// byte, if the kernel has to wait for a page of the source. Then the group does not count.
///
/// The first write consists of whole pages, so the kernel need not read any of them from the disk, even
/// if it has reclaimed them.
fn write_group_header_last(
    group: &WriteGroup,
    mut write: impl FnMut(&[IoSlice<'_>], u64) -> io::Result<usize>,
) -> io::Result<()> {
    let mut write_all = |mut slices: &mut [IoSlice<'_>]| {
        let mut offset = group.offset;
        while !slices.is_empty() {
            let written = write(slices, offset)?;
            if written == 0 {
                return Err(io::Error::from(io::ErrorKind::WriteZero));
            }
            IoSlice::advance_slices(&mut slices, written);
            offset += written as u64;
        }
        Ok(())
    };
    let (first, others) = group.split_first_word();
    write_all(&mut [IoSlice::new(&[0; 8]), IoSlice::new(others)])?;
    write_all(&mut [IoSlice::new(&first)])
}

#[cfg(test)]
mod tests {
    use super::write_group_header_last;
    use tenure_core::base::ids::{RecordNo, SegmentNo};
    use tenure_core::wal::writer::WriteGroup;

    #[test]
    fn a_group_begins_with_zeros_until_all_else_is_written() {
        let group = WriteGroup {
            segment: SegmentNo::new(1),
            offset: 4096,
            bytes: (1..=200).cycle().take(8192).collect(),
            through: RecordNo::default(),
        };
        for most in [8, 1000, 4096, 8192] {
            let mut file = vec![0; 3 * 4096];
            let stored = write_group_header_last(&group, |slices, offset| {
                let bytes = slices.iter().flat_map(|slice| slice.iter()).take(most);
                let targets = file[offset as usize..].iter_mut().zip(bytes);
                let written = targets.map(|(target, byte)| *target = *byte).count();
                assert!(file[4096..4104] == [0; 8] || file[4096..] == group.bytes);
                Ok(written)
            });
            stored.expect("no write fails");
            assert_eq!(file[4096..], group.bytes);
        }
    }
}
