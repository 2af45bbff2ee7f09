//! The file into which a backup is written before it gets its name.
//!
//! A command that is killed leaves it behind, so the next one removes such files. Each command locks
//! its own file, and the lock ends with the process.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use tempfile::NamedTempFile;

const PREFIX: &str = ".tenure-unfinished-";

/// Creates a file in `folder`, and removes those that no command writes any more.
pub(super) fn create_in(folder: &Path) -> io::Result<NamedTempFile> {
    // A folder may allow writing but no listing.
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let is_file = entry.file_type().is_ok_and(|kind| kind.is_file());
        if is_file && entry.file_name().to_string_lossy().starts_with(PREFIX) {
            drop(remove_if_unlocked(&entry.path())); // it may belong to another user
        }
    }
    loop {
        let file = NamedTempFile::with_prefix_in(PREFIX, folder)?;
        // Where locks do not work, no command removes a file either.
        drop(file.as_file().lock());
        // Another command may have removed it before it was locked.
        if file.as_file().metadata()?.nlink() > 0 {
            return Ok(file);
        }
    }
}

fn remove_if_unlocked(path: &Path) -> io::Result<()> {
    // NFS locks only files that are open for writing: see flock(2).
    let file = File::options().write(true).open(path)?;
    file.try_lock()?;
    fs::remove_file(path)
}

#[cfg(test)]
mod tests {
    use super::create_in;

    #[test]
    fn only_files_of_ended_commands_are_removed() {
        let folder = tempfile::tempdir().expect("there is room");
        let create = || create_in(folder.path()).expect("there is room");
        let other = folder.path().join(".tmp-of-another-program");
        std::fs::write(&other, "").expect("there is room");
        let running = create();
        let (file, abandoned) = create().keep().expect("it exists");
        file.unlock().expect("it is locked");
        let _next = create();
        assert!(running.path().exists() && other.exists());
        assert!(!abandoned.exists());
    }
}
