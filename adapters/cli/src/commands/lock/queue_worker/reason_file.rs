//! The file in which the command of a worker can explain its failure.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use tenure_client::Fence;

/// How much of the end of the file is searched for its last line.
const TAIL_BYTES: u64 = 1 << 20;

/// An empty file in a directory that only this user can enter, so that no other user can replace the
/// file. Dropping this removes the directory.
pub(super) struct ReasonFile {
    directory: PathBuf,
}

impl ReasonFile {
    pub(super) fn create(fence: Fence) -> io::Result<Self> {
        let name = format!("tenure-work-{}-{fence}", std::process::id());
        let directory = std::env::temp_dir().join(name);
        // The path goes to the supervisor as JSON.
        directory.to_str().ok_or(io::ErrorKind::InvalidFilename)?;
        DirBuilder::new().mode(0o700).create(&directory)?;
        let created = Self { directory };
        File::create_new(created.path())?;
        Ok(created)
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(super) fn path(&self) -> PathBuf {
        self.directory.join("reason")
    }

    /// The last line that is not blank. The file is opened only here, since the command may have
    /// replaced it.
    pub(super) fn last_line(&self) -> Option<String> {
        // Opening a named pipe would block.
        let metadata = fs::metadata(self.path())
            .ok()
            .filter(|metadata| metadata.is_file())?;
        let start = metadata.len().saturating_sub(TAIL_BYTES);
        let mut file = File::open(self.path()).ok()?;
        let mut tail = Vec::new();
        file.seek(SeekFrom::Start(start)).ok()?;
        file.take(TAIL_BYTES).read_to_end(&mut tail).ok()?;
        let cut = if start > 0 { "…" } else { "" };
        let tail = format!("{cut}{}", String::from_utf8_lossy(&tail));
        Some(tail.trim_end().lines().last()?.trim().to_owned())
    }
}

impl Drop for ReasonFile {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.directory));
    }
}
