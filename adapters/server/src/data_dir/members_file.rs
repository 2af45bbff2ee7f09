//! The file `members` in the data directory, by which a server finds the others when it starts.
//!
//! ```text
//! 0 XXH3 of the rest u64 | 8 the shared configuration as it was known last
//! ```
//! The file is only a hint, so a damaged one is ignored.

use crate::data_dir::small_files::{self, with_checksum};
use crate::token_key;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use tenure_core::base::hash::hash64;
use tenure_core::config::{ConfigRelation, SharedConfig};
use tenure_disk::create_private_folder;
use tenure_host::PublishedConfig;
use tenure_rt::run_blocking;

pub(crate) const NAME: &str = "members";
const UNFINISHED: &str = "members.new";

/// The latest known configuration of the cluster that began with `genesis`, if it is newer than
/// that.
pub(crate) fn load_config_if_newer(dir: &Path, genesis: &SharedConfig) -> Option<SharedConfig> {
    let found = load_config(dir)?;
    let is_ours = found.cluster() == genesis.cluster();
    (is_ours && found.relation_of(genesis.version()) == ConfigRelation::Behind).then_some(found)
}

/// The latest known configuration in this data directory.
pub(crate) fn load_config(dir: &Path) -> Option<SharedConfig> {
    let bytes = std::fs::read(dir.join(NAME)).ok()?;
    let (check, rest) = bytes.split_first_chunk::<8>()?;
    if u64::from_le_bytes(*check) != hash64(rest) {
        tracing::warn!("the file with the last known members is damaged, and is ignored");
        return None;
    }
    SharedConfig::parse(rest).ok()
}

/// Whether this user lacks the right to read the configuration in this data directory.
pub(crate) fn is_access_denied(dir: &Path) -> bool {
    let opened = std::fs::File::open(dir.join(NAME));
    opened.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
}

/// Stores `shared` as the latest known configuration.
pub(crate) fn save_config(dir: &Path, shared: &SharedConfig) {
    let unfinished = dir.join(UNFINISHED);
    let stored = create_private_folder(dir)
        .and_then(|()| small_files::create_private(&unfinished))
        .and_then(|mut file| file.write_all(&with_checksum(&shared.encode())))
        // Readers of the token key find the servers by this file. `--root` tells those who cannot.
        .map(|()| {
            drop(token_key::copy_read_permissions(
                &token_key::path_in_data_dir(dir),
                &unfinished,
            ))
        })
        .and_then(|()| std::fs::rename(&unfinished, dir.join(NAME)));
    if let Err(error) = stored {
        tracing::warn!(%error, "the list of members can't be stored for the next start");
    }
}

/// Stores the configuration, and returns a task that stores each new one until the server stops.
/// An operator's command on the same machine may need the file as soon as the server says that it
/// runs. The task shares the node's thread, so it leaves the writing to another one.
pub(crate) fn persist_config_changes(
    dir: PathBuf,
    mut published: PublishedConfig,
) -> impl Future<Output = ()> {
    save_config(&dir, published.current().shared());
    async move {
        while published.changed().await {
            let dir = dir.clone();
            let config = published.current();
            // This fails only after a panic, which is reported.
            drop(run_blocking(move || save_config(&dir, config.shared())).await);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{NAME, load_config_if_newer, save_config};
    use tenure_core::base::ids::{ClusterId, NodeId, Slot};
    use tenure_core::base::time::ClusterTime;
    use tenure_core::config::{Change, Member, Policy, SharedConfig};

    fn genesis(cluster: u8) -> SharedConfig {
        let member = Member {
            node: NodeId::new(1),
            ..Member::default()
        };
        SharedConfig::genesis(ClusterId([cluster; 16]), vec![member]).expect("it is right")
    }

    fn later(shared: &SharedConfig) -> SharedConfig {
        let expect = shared.version().change;
        let policy = Change::Policy(Policy::default());
        let next = shared.apply(Slot::new(9), ClusterTime::ZERO, "", expect, &policy);
        next.expect("it fits")
    }

    #[test]
    fn what_was_known_last_is_known_again() {
        let folder = tempfile::tempdir().expect("there is room");
        let begun = genesis(1);
        assert_eq!(load_config_if_newer(folder.path(), &begun), None);
        save_config(folder.path(), &begun);
        assert_eq!(
            load_config_if_newer(folder.path(), &begun),
            None,
            "nothing newer"
        );
        save_config(folder.path(), &later(&begun));
        assert_eq!(
            load_config_if_newer(folder.path(), &begun),
            Some(later(&begun))
        );
    }

    #[test]
    fn what_is_damaged_or_of_another_cluster_is_not_believed() {
        let folder = tempfile::tempdir().expect("there is room");
        save_config(folder.path(), &later(&genesis(2)));
        assert_eq!(load_config_if_newer(folder.path(), &genesis(1)), None);
        let file = folder.path().join(NAME);
        let mut bytes = std::fs::read(&file).expect("it is there");
        let last = bytes.len() - 1;
        bytes[last] ^= 1;
        std::fs::write(&file, &bytes).expect("there is room");
        assert_eq!(load_config_if_newer(folder.path(), &genesis(2)), None);
        std::fs::write(&file, [1, 2]).expect("there is room");
        assert_eq!(load_config_if_newer(folder.path(), &genesis(2)), None);
    }
}
