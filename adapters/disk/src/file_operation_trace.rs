//! A record of all operations on the files of a data directory, from which tests make crash images.

use bytes::Bytes;
use std::path::PathBuf;

/// An operation on a file.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum FileEvent {
    /// A group was stored into the active segment: first the bytes from 8 to the end, then those
    /// from 0 to 7.
    Stored {
        /// The segment.
        path: PathBuf,
        /// The offset in the segment.
        offset: u64,
        /// The stored bytes.
        bytes: Bytes,
    },
    /// An empty file was created.
    Created(PathBuf),
    /// Other bytes were written to a file.
    Written {
        /// The file.
        path: PathBuf,
        /// The offset in the file.
        offset: u64,
        /// The written bytes.
        bytes: Bytes,
    },
    /// Everything that was written to the file was synced.
    FileSynced(PathBuf),
    /// A file was renamed.
    Renamed {
        /// The old name.
        from: PathBuf,
        /// The new name.
        to: PathBuf,
    },
    /// A file was removed.
    Removed(PathBuf),
    /// The names in a folder were synced.
    FolderSynced(PathBuf),
}
