//! The folder of the history. Tests and the simulator use one in memory, which can lose power.

use std::fmt::Debug;
use std::io;

mod disk;
mod memory;

pub use disk::{DiskFiles, FOLDER};
pub use memory::MemoryFiles;

/// The size of a disk, and what is left of it.
#[derive(Clone, Copy, Debug)]
pub struct DiskRoom {
    /// All bytes.
    pub total: u64,
    /// The bytes that this process may still use.
    pub free: u64,
}

/// A folder without subfolders. One thread writes it, and several may read it.
pub trait Files: Debug + Send + Sync {
    /// The names of all files.
    fn list(&self) -> io::Result<Vec<String>>;

    /// The content of a file.
    fn read(&self, name: &str) -> io::Result<Vec<u8>>;

    /// Exactly `len` bytes of a file.
    fn read_at(&self, name: &str, offset: u64, len: usize) -> io::Result<Vec<u8>>;

    /// Writes into a file, and creates it if necessary. If the file ends before `offset`, the error is
    /// `UnexpectedEof`.
    fn write_at(&self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes the content of a file durable. Its name is durable after the next [`Self::replace`].
    fn sync(&self, name: &str) -> io::Result<()>;

    /// Replaces a file durably. After a crash it has either the old content or the new one.
    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()>;

    /// Removes a file, if it exists.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// The room on the folder's disk.
    fn room(&self) -> io::Result<DiskRoom>;
}
