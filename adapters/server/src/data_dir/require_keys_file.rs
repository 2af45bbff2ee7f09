//! The empty file `require-keys`, which keeps a server closed if a later start lacks the setting.

use crate::data_dir::small_files;
use std::io;
use std::path::Path;

const NAME: &str = "require-keys";

/// Whether the server in `dir` requires keys, if its settings do not say. In doubt it does.
pub(crate) fn is_set(dir: &Path) -> bool {
    dir.join(NAME).try_exists().unwrap_or(true)
}

pub(crate) fn store(dir: &Path, require_keys: bool) -> io::Result<()> {
    match (is_set(dir), require_keys) {
        (false, true) => {
            tenure_disk::create_private_folder(dir)?;
            small_files::replace_durably(dir, NAME, &[])
        }
        (true, false) => {
            tracing::warn!("this server no longer requires API keys on loopback");
            small_files::remove_durably(dir, NAME)
        }
        (true, true) | (false, false) => Ok(()),
    }
}
