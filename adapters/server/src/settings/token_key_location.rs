//! Where a server finds the file of its token key.

use crate::token_key;
use std::path::{Path, PathBuf};

/// Where the token key is.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum TokenKeyLocation {
    /// In a file that all servers of the cluster share.
    Shared(PathBuf),
    /// In the server's data directory. The only server of a cluster creates it at its first start.
    Own(PathBuf),
}

impl TokenKeyLocation {
    /// The key in a data directory.
    pub fn in_data_dir(data: &Path) -> Self {
        Self::Own(token_key::path_in_data_dir(data))
    }

    /// The path of the file.
    pub fn path(&self) -> &Path {
        match self {
            Self::Shared(path) | Self::Own(path) => path,
        }
    }
}
