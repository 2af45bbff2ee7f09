//! The file `swap-time`, with the time since which all servers sign with the new token key. Without it, each
//! restart would make a rotation wait anew for old sign-ins.

use crate::data_dir::small_files;
use std::fs;
use std::path::Path;
use tenure_core::base::time::TimeOfDay;

pub(crate) const NAME: &str = "swap-time";

/// The time that is stored for these keys. If there is none, it stores and returns `now`.
pub(crate) fn read_or_store(dir: &Path, key_ids: &str, now: TimeOfDay) -> TimeOfDay {
    let text = fs::read_to_string(dir.join(NAME)).unwrap_or_default();
    if let Some(ms) = text
        .strip_prefix(key_ids)
        .and_then(|rest| rest.trim().parse().ok())
    {
        return TimeOfDay::from_millis(ms);
    }
    let line = format!("{key_ids} {}\n", now.as_millis());
    drop(small_files::replace_durably(dir, NAME, line.as_bytes())); // a failure only lengthens the wait
    now
}
