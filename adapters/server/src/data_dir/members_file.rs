//! Stores what a server must know about the others when it starts, in two files of its data
//! directory.
//!
//! ```text
//! members   0 XXH3 of the rest u64 | 8 the shared configuration as it was known last
//! peers     0 XXH3 of the rest u64 | 8 for itself and each peer: number u64  data directory u64
//! ```
//! The first file is only a hint for finding the others, so a damaged one is ignored. The second
//! one is durable before a peer gets its first message. If a server comes later with the same
//! number and another data directory, it has lost its promises. Without the second file, the
//! server does not start. A failed sync of it does not stop the server, unlike one of the log. The
//! peer waits, and the next attempt writes the whole file again. This data is not in the
//! superblock, because that has one change at a time, which belongs to promises. It is not in the
//! log either, because a follower may meet a new server before the leader does.

use crate::data_dir::small_files;
use crate::server::StartError;
use crate::token_key;
use bytes::{Buf as _, BufMut as _};
use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use tenure_core::base::hash::hash64;
use tenure_core::base::ids::{Incarnation, NodeId};
use tenure_core::config::{ConfigRelation, SharedConfig};
use tenure_core::wal::LogIdentity;
use tenure_disk::{DiskError, create_private_folder};
use tenure_host::PublishedConfig;
use tenure_rt::run_blocking;

const NAME: &str = "members";
const UNFINISHED: &str = "members.new";
const PEERS: &str = "peers";
/// Both files.
pub(crate) const NAMES: [&str; 2] = [NAME, PEERS];

/// The data directory of each server.
type PeerIncarnations = BTreeMap<NodeId, Incarnation>;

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

/// The content of the file `peers` in the data directory of `own`. The file names its own directory
/// from the first start on, unless version 0.1 has written it since.
///
/// # Errors
///
/// The file is damaged, is that of another directory, or is missing although it `must_exist`.
pub(crate) fn load_peer_incarnations(
    dir: &Path,
    own: LogIdentity,
    must_exist: bool,
) -> Result<PeerIncarnations, DiskError> {
    let path = dir.join(PEERS);
    let peers = match read_peers_file(dir)? {
        None if must_exist => return Err(DiskError::FileMissing(path)),
        peers => peers.unwrap_or_default(),
    };
    match peers.get(&own.node) {
        Some(named) if *named != own.incarnation => Err(DiskError::FileForeign(path)),
        Some(_) | None => Ok(peers),
    }
}

/// Like [`load_peer_incarnations`], for a server that starts: afterwards the file exists, and names its own
/// directory. Returns the others.
pub(crate) fn load_or_create_peers_file(
    dir: &Path,
    own: LogIdentity,
    must_exist: bool,
) -> Result<PeerIncarnations, StartError> {
    let mut peers = load_peer_incarnations(dir, own, must_exist)?;
    if peers.remove(&own.node).is_none() {
        save_peers_with_self(dir, own, &peers).map_err(io_error("written", dir))?;
    }
    Ok(peers)
}

fn read_peers_file(dir: &Path) -> Result<Option<PeerIncarnations>, DiskError> {
    let path = dir.join(PEERS);
    let Some(bytes) = small_files::read_if_exists(&path).map_err(io_error("read", dir))? else {
        return Ok(None);
    };
    let is_whole = |(check, rest): &(&[u8; 8], &[u8])| {
        u64::from_le_bytes(**check) == hash64(rest) && rest.len().is_multiple_of(16)
    };
    let whole = bytes.split_first_chunk().filter(is_whole);
    let (_, rest) = whole.ok_or(DiskError::FileDamaged(path))?;
    let pair = |mut pair: &[u8]| {
        let node = NodeId::new(pair.get_u64_le());
        (node, Incarnation::new(pair.get_u64_le()))
    };
    Ok(Some(rest.chunks(16).map(pair).collect()))
}

/// For `map_err` after a system call for the file `peers` in `dir`.
fn io_error(doing: &'static str, dir: &Path) -> impl FnOnce(io::Error) -> DiskError + use<> {
    let path = dir.join(PEERS);
    move |error| DiskError::Io {
        action: doing,
        path,
        error,
    }
}

/// Like [`save_peer_incarnations`], in a file that also names its own directory.
pub(crate) fn save_peers_with_self(
    dir: &Path,
    own: LogIdentity,
    peers: &PeerIncarnations,
) -> io::Result<()> {
    let mut all = peers.clone();
    all.insert(own.node, own.incarnation);
    save_peer_incarnations(dir, &all)
}

/// Stores the data directories of the admitted peers, durably.
pub(crate) fn save_peer_incarnations(dir: &Path, peers: &PeerIncarnations) -> io::Result<()> {
    let mut rest = Vec::new();
    for (node, incarnation) in peers {
        rest.put_u64_le(node.get());
        rest.put_u64_le(incarnation.get());
    }
    small_files::replace_durably(dir, PEERS, &with_checksum(&rest))
}

fn with_checksum(rest: &[u8]) -> Vec<u8> {
    [&hash64(rest).to_le_bytes(), rest].concat()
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
            let (dir, config) = (dir.clone(), published.current());
            // This fails only after a panic, which is reported.
            drop(run_blocking(move || save_config(&dir, config.shared())).await);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{
        NAME, PEERS, load_config_if_newer, read_peers_file, save_config, save_peer_incarnations,
    };
    use std::collections::BTreeMap;
    use tenure_core::base::ids::{ClusterId, Incarnation, NodeId, Slot};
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

    #[test]
    fn admitted_members_are_known_at_the_next_start_or_the_start_fails() {
        let folder = tempfile::tempdir().expect("there is room");
        let dir = folder.path();
        assert_eq!(read_peers_file(dir).expect("no peer was"), None);
        let pair = |node, incarnation| (NodeId::new(node), Incarnation::new(incarnation));
        let known = BTreeMap::from([pair(2, 20), pair(3, u64::MAX)]);
        save_peer_incarnations(dir, &known).expect("there is room");
        assert_eq!(read_peers_file(dir).expect("it is whole"), Some(known));
        let whole = std::fs::read(dir.join(PEERS)).expect("it is there");
        for len in 0..whole.len() {
            std::fs::write(dir.join(PEERS), &whole[..len]).expect("there is room");
            assert!(read_peers_file(dir).is_err(), "{len} bytes of it");
        }
    }
}
