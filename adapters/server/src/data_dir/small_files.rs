//! Small files that are read and written as a whole.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use tenure_core::base::hash::hash64;
use tenure_disk::FILE_MODE;

/// Reads a file. None if it does not exist.
pub(crate) fn read_if_exists(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}

/// Creates an empty file that only its owner can read, or empties an existing one.
pub(crate) fn create_private(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true);
    options.mode(FILE_MODE).open(path)
}

/// Replaces the file `name` in `dir`, by way of `name.new`. It is durable when the function returns.
pub(crate) fn replace_durably(dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let unfinished = dir.join(format!("{name}.new"));
    let mut file = create_private(&unfinished)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(unfinished, dir.join(name))?;
    File::open(dir)?.sync_all()
}

/// Removes the file `name` in `dir`. That is durable when the function returns.
pub(crate) fn remove_durably(dir: &Path, name: &str) -> io::Result<()> {
    fs::remove_file(dir.join(name))?;
    File::open(dir)?.sync_all()
}

/// The content of a file: the XXH3 of `rest` in eight bytes, and then `rest`.
pub(crate) fn with_checksum(rest: &[u8]) -> Vec<u8> {
    [&hash64(rest).to_le_bytes(), rest].concat()
}
