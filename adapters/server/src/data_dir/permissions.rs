//! Closes what a server keeps in its data directory to other accounts. New files are created so; an
//! earlier version or a copy may have left others.
//!
//! The directory itself and the token key stay as they are: an operator may have made them, and
//! chosen who may read them.

use crate::data_dir::{key_usage_file, last_backup_file, members_file, peers_file};
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

/// The rights of the group and of all others.
const OTHERS: u32 = 0o077;

/// Takes the rights of other accounts from the server's own files and folders in `dir`.
pub(crate) fn restrict_to_owner(dir: &Path) {
    let own = [
        key_usage_file::NAME,
        super::swap_time_file::NAME,
        last_backup_file::NAME,
        members_file::NAME,
        peers_file::NAME,
        tenure_history::FOLDER,
    ];
    for name in tenure_disk::NAMES.iter().chain(&own) {
        let path = dir.join(name);
        if let Err(error) = restrict_recursively(&path) {
            let path = path.display();
            tracing::warn!(%error, "other accounts can't be denied access to {path}: make the user that runs the server its owner");
        }
    }
}

fn restrict_recursively(path: &Path) -> io::Result<()> {
    restrict_path(path)?;
    if path.is_dir() {
        for entry in fs::read_dir(path)? {
            restrict_path(&entry?.path())?;
        }
    }
    Ok(())
}

fn restrict_path(path: &Path) -> io::Result<()> {
    let mode = match fs::metadata(path) {
        // The next segment may get its name at this moment.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        found => found?.permissions().mode(),
    };
    if mode & OTHERS == 0 {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS))
}
