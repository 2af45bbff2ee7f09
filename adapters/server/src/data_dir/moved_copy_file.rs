//! The file `moved`, which says that the unfinished data directory has a whole copy of moved zones.
//!
//! ```text
//! 0 XXH3 of the rest u64 | 8 this server's number u64 | 16 hash of the copy u64 | 24 its configuration
//! ```
//! It may be the only copy of these zones, so a damaged file stops the server.

use crate::data_dir::small_files::{self, with_checksum};
use std::io;
use std::path::Path;
use tenure_core::base::hash::hash64;
use tenure_core::base::ids::NodeId;
use tenure_core::config::SharedConfig;

const NAME: &str = "moved";

/// What a founder knows of its copy.
#[derive(Clone, Debug)]
pub(crate) struct MovedCopy {
    pub(crate) node: NodeId,
    pub(crate) hash: u64,
    pub(crate) shared: SharedConfig,
}

pub(crate) fn exists(dir: &Path) -> bool {
    dir.join(NAME).exists()
}

pub(crate) fn load(dir: &Path) -> io::Result<Option<MovedCopy>> {
    let path = dir.join(NAME);
    let damaged = || {
        let path = path.display();
        io::Error::other(format!(
            "{path} is damaged: keep a copy of the data, empty the data directory, and replace this server"
        ))
    };
    let bytes = small_files::read_if_exists(&path)?;
    bytes
        .map(|bytes| parse(&bytes).ok_or_else(damaged))
        .transpose()
}

fn parse(bytes: &[u8]) -> Option<MovedCopy> {
    let (check, content) = bytes.split_first_chunk()?;
    let (node, rest) = content.split_first_chunk()?;
    let (hash, config) = rest.split_first_chunk()?;
    (u64::from_le_bytes(*check) == hash64(content)).then_some(MovedCopy {
        node: NodeId::new(u64::from_le_bytes(*node)),
        hash: u64::from_le_bytes(*hash),
        shared: SharedConfig::parse(config).ok()?,
    })
}

pub(crate) fn store(dir: &Path, copy: &MovedCopy) -> io::Result<()> {
    let node = copy.node.get().to_le_bytes();
    let hash = copy.hash.to_le_bytes();
    let content = [&node[..], &hash, &copy.shared.encode()].concat();
    small_files::replace_durably(dir, NAME, &with_checksum(&content))
}

/// The removal is durable, since another copy may replace the data next.
pub(crate) fn remove(dir: &Path) -> io::Result<()> {
    if exists(dir) {
        small_files::remove_durably(dir, NAME)?;
    }
    Ok(())
}
