//! Small disks in memory, to test a full disk.

use crate::skip::can_run;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A small disk, mounted at a folder. Dropping this removes it.
#[derive(Debug)]
pub struct SmallDisk(PathBuf);

/// Set in a process that already runs in its own namespace.
const INSIDE: &str = "TENURE_INSIDE_NAMESPACE";

/// Runs `body`, which mounts small disks. Without the right to mount, the test with this name runs
/// again in its own namespace.
///
/// # Panics
///
/// The test fails in the namespace, or no namespace can be created although the tests are not
/// skipped.
pub fn with_small_disks(name: &str, body: impl FnOnce()) {
    let folder = tempfile::tempdir().expect("a folder can be made");
    let mounts_here = SmallDisk::try_mount(folder.path(), "1m").is_some();
    let unshare = ["unshare", "--user", "--map-root-user", "--mount"];
    let mounts_inside = || {
        let trial = [&unshare[..], &["mount", "-t", "tmpfs", "tmpfs"]].concat();
        std::env::var_os(INSIDE).is_none() && run(&trial, folder.path())
    };
    if !can_run("mount", || mounts_here || mounts_inside()) {
        return;
    }
    if mounts_here {
        return body();
    }
    let test = std::env::current_exe().expect("a process knows its program");
    let ran = Command::new(unshare[0])
        .args(&unshare[1..])
        .arg(test)
        .args(["--include-ignored", "--exact", name, "--nocapture"])
        .env(INSIDE, "yes")
        .output();
    let ran = ran.expect("`unshare` is installed");
    let stdout = String::from_utf8_lossy(&ran.stdout);
    assert!(
        ran.status.success() && stdout.contains("1 passed"),
        "in its own namespace: {stdout}{}",
        String::from_utf8_lossy(&ran.stderr)
    );
}

impl SmallDisk {
    /// Creates the folder and mounts a disk of this size there, such as "12m".
    ///
    /// # Panics
    ///
    /// The disk can't be mounted: see [`with_small_disks`].
    pub fn mount(at: &Path, size: &str) -> Self {
        Self::try_mount(at, size).expect("a small disk can be mounted")
    }

    fn try_mount(at: &Path, size: &str) -> Option<Self> {
        std::fs::create_dir_all(at).expect("a folder can be made");
        let size = format!("size={size}");
        let words = ["mount", "-t", "tmpfs", "-o", &size, "tmpfs"];
        run(&words, at).then(|| Self(at.to_owned()))
    }

    /// Changes the size of the disk.
    ///
    /// # Panics
    ///
    /// The size can't be changed.
    pub fn resize(&self, size: &str) {
        let words = format!("remount,size={size}");
        assert!(run(&["mount", "-o", &words], &self.0), "it has {size}");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Lazily, since a server that uses the disk may still be ending.
        run(&["umount", "-l"], &self.0);
    }
}

fn run(words: &[&str], at: &Path) -> bool {
    let output = Command::new(words[0]).args(&words[1..]).arg(at).output();
    output.is_ok_and(|output| output.status.success())
}
