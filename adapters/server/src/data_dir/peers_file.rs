//! The file `peers` in the data directory, which records the data directory of each server.
//!
//! ```text
//! 0 XXH3 of the rest u64 | 8 for itself and each peer: number u64  data directory u64
//! ```
//! The file is durable before a peer gets its first message. If a server comes later with the same
//! number and another data directory, it has lost its promises. Without the file, the server does
//! not start. A failed sync of it does not stop the server, unlike one of the log. The peer waits,
//! and the next attempt writes the whole file again. This data is not in the superblock, because
//! that has one change at a time, which belongs to promises. It is not in the log either, because a
//! follower may meet a new server before the leader does.

use crate::data_dir::small_files::{self, with_checksum};
use crate::server::StartError;
use bytes::{Buf as _, BufMut as _};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use tenure_core::base::hash::hash64;
use tenure_core::base::ids::{Incarnation, NodeId};
use tenure_core::wal::LogIdentity;
use tenure_disk::DiskError;

pub(crate) const NAME: &str = "peers";

/// The data directory of each server.
type PeerIncarnations = BTreeMap<NodeId, Incarnation>;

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
    let path = dir.join(NAME);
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
    let path = dir.join(NAME);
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
    let path = dir.join(NAME);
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
    small_files::replace_durably(dir, NAME, &with_checksum(&rest))
}

#[cfg(test)]
mod tests {
    use super::{NAME, read_peers_file, save_peer_incarnations};
    use std::collections::BTreeMap;
    use tenure_core::base::ids::{Incarnation, NodeId};

    #[test]
    fn admitted_members_are_known_at_the_next_start_or_the_start_fails() {
        let folder = tempfile::tempdir().expect("there is room");
        let dir = folder.path();
        assert_eq!(read_peers_file(dir).expect("no peer was"), None);
        let pair = |node, incarnation| (NodeId::new(node), Incarnation::new(incarnation));
        let known = BTreeMap::from([pair(2, 20), pair(3, u64::MAX)]);
        save_peer_incarnations(dir, &known).expect("there is room");
        assert_eq!(read_peers_file(dir).expect("it is whole"), Some(known));
        let whole = std::fs::read(dir.join(NAME)).expect("it is there");
        for len in 0..whole.len() {
            std::fs::write(dir.join(NAME), &whole[..len]).expect("there is room");
            assert!(read_peers_file(dir).is_err(), "{len} bytes of it");
        }
    }
}
