//! Small files that are read and written as a whole.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

/// Reads a file. None if it does not exist.
pub(crate) fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}

/// Replaces the file `name` in `dir`, by way of `name.new`. It is durable when the function returns.
pub(crate) fn replace(dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let unfinished = dir.join(format!("{name}.new"));
    let mut file = File::create(&unfinished)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(unfinished, dir.join(name))?;
    File::open(dir)?.sync_all()
}
