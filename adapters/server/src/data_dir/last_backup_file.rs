//! The file `last-backup`, with the time at which a client last confirmed a backup at this server.

use crate::data_dir::small_files;
use std::fs;
use std::path::Path;
use std::time::Duration;
use tenure_http::LastBackup;

pub(crate) const NAME: &str = "last-backup";

/// Reads the time. A missing or damaged file counts as no backup, which errs towards an alert.
pub(crate) fn open(dir: &Path) -> LastBackup {
    let text = fs::read_to_string(dir.join(NAME)).unwrap_or_default();
    let stored = text.trim().parse().ok().map(Duration::from_secs);
    let dir = dir.to_owned();
    LastBackup::new(stored, move |since_1970| {
        let line = format!("{}\n", since_1970.as_secs());
        small_files::replace_durably(&dir, NAME, line.as_bytes())
    })
}
