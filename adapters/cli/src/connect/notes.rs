//! What the processes of one command have found out: the settings, the newest signed key, the members, and
//! the warnings that were printed.
//!
//! `lock` and `work` share the notes with their keepers, in a file in memory. So a worker's next
//! keeper stays with its cluster and zone although the login has changed or the configured server is
//! gone, and repeats no warning.

use crate::connect::sign_in::renewal::Renewal;
use crate::output::server_log;
use crate::system::anonymous_file;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Seek as _};
use std::os::unix::fs::FileExt as _;
use std::sync::Mutex;
use tenure_client::Members;
use tenure_client::settings::ClientSettings;
use tenure_rt::lock;

static NOTES: Mutex<Notes> = Mutex::new(Notes {
    settings: None,
    renewal: None,
    members: None,
    warnings: BTreeSet::new(),
    file: None,
});

#[derive(Default, Deserialize, Serialize)]
struct Notes {
    settings: Option<ClientSettings>,
    renewal: Option<Renewal>,
    members: Option<Members>,
    warnings: BTreeSet<String>,
    #[serde(skip)]
    file: Option<File>,
}

impl Notes {
    /// If this fails, the next keeper begins without notes.
    fn save(&self) {
        if let (Some(file), Ok(bytes)) = (&self.file, serde_json::to_vec(self)) {
            drop(file.set_len(0).and_then(|()| file.write_all_at(&bytes, 0)));
        }
    }
}

/// The file of the notes, for a keeper. Only one keeper runs at a time.
pub(crate) fn export() -> io::Result<File> {
    let mut notes = lock(&NOTES);
    if let Some(file) = &notes.file {
        return file.try_clone();
    }
    let file = anonymous_file()?;
    notes.file = Some(file.try_clone()?);
    notes.save();
    Ok(file)
}

/// Goes on with the notes of the wrapper and of earlier keepers.
pub(crate) fn import(mut file: File) -> io::Result<()> {
    file.rewind()?;
    let notes = serde_json::from_reader(io::BufReader::new(&file));
    *lock(&NOTES) = Notes {
        file: Some(file),
        ..notes.unwrap_or_default()
    };
    Ok(())
}

pub(super) fn settings() -> Option<ClientSettings> {
    lock(&NOTES).settings.clone()
}

pub(super) fn set_settings(settings: &ClientSettings) {
    let mut notes = lock(&NOTES);
    notes.settings = Some(settings.clone());
    notes.save();
}

pub(super) fn renewal() -> Option<Renewal> {
    lock(&NOTES).renewal.clone()
}

pub(super) fn set_renewal(renewal: Renewal) {
    let mut notes = lock(&NOTES);
    notes.renewal = Some(renewal);
    notes.save();
}

pub(super) fn members() -> Option<Members> {
    lock(&NOTES).members.clone()
}

/// Notes the members, and returns whether a saved login may have other addresses.
pub(super) fn set_members(members: &Members) -> bool {
    let mut notes = lock(&NOTES);
    let earlier = notes.members.replace(members.clone());
    if earlier.as_ref() != Some(members) {
        notes.save();
    }
    earlier.is_none_or(|earlier| {
        earlier.native != members.native
            || earlier.http != members.http
            || earlier.endpoint != members.endpoint
    })
}

/// Prints a warning about the settings, unless that was done before.
pub(super) fn warn_once(text: &str) {
    let mut notes = lock(&NOTES);
    if notes.warnings.insert(text.to_owned()) {
        notes.save();
        server_log::print_warning(text);
    }
}
