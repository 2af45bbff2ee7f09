//! The file `dropped-keys` in the data directory, which keeps an old key file from undoing a rotation.
//!
//! It exists from the first rotation on. After a checksum it has a line for each old key: its ID, and until
//! the key is dropped, `+` and the ID of the new key. So a server also notices a drop while it was stopped.

use super::{TokenKeyError, key_id};
use crate::data_dir::small_files::{self, with_checksum};
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use tenure_core::node::{SecondKeyRole, Secrets};

const NAME: &str = "dropped-keys";

/// Checks that the server with the data directory `dir` has dropped none of these keys.
///
/// # Errors
///
/// It has, or its list is unreadable.
pub fn check_not_dropped(dir: &Path, secrets: &Secrets) -> Result<(), TokenKeyError> {
    let lines = load(dir).map_err(|error| TokenKeyError::DroppedList(dir.join(NAME), error))?;
    match secrets.per_key().any(|key| lines.contains(&key_id(&key))) {
        true => Err(TokenKeyError::Dropped(dir.join(NAME))),
        false => Ok(()),
    }
}

/// Notes that the server uses these keys. A full disk must prevent neither a start nor a rotation.
pub(crate) fn record_keys_in_use(dir: &Path, secrets: &Secrets) {
    if let Err(error) = update(dir, secrets) {
        tracing::warn!(%error, "the file `{NAME}` can't be written: a later start may accept a dropped token key");
    }
}

fn update(dir: &Path, secrets: &Secrets) -> io::Result<()> {
    let before = load(dir)?;
    let mut ids = Vec::from_iter(secrets.per_key().map(|key| key_id(&key)));
    if secrets.second_key_role() == Some(SecondKeyRole::Old) {
        ids.reverse();
    }
    let is_used = |id: &str| ids.iter().any(|known| known == id);
    let mut after = BTreeSet::from_iter(before.iter().map(|line| match line.split_once('+') {
        Some((old, new)) if is_used(new) && !is_used(old) => old.to_owned(),
        _ => line.clone(),
    }));
    after.extend((ids.len() > 1).then(|| ids.join("+")));
    if after == before {
        return Ok(());
    }
    let text = Vec::from_iter(after).join("\n");
    small_files::replace_durably(dir, NAME, &with_checksum(text.as_bytes()))
}

fn load(dir: &Path) -> io::Result<BTreeSet<String>> {
    let Some(bytes) = small_files::read_if_exists(&dir.join(NAME))? else {
        return Ok(BTreeSet::new());
    };
    let text = bytes.get(8..).filter(|text| with_checksum(text) == bytes);
    let text = String::from_utf8_lossy(text.ok_or_else(|| io::Error::other("it is damaged"))?);
    Ok(text.lines().map(str::to_owned).collect())
}
