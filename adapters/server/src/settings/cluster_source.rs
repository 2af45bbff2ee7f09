//! How a server gets its cluster: it founds one, joins one, or has one in its data directory.

use crate::token_key;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_core::base::ids::NodeId;
use tenure_core::base::value_parsers::{Address, Invitation};
use tenure_core::config::Config;

/// How a server gets its cluster at its first start. Later the data directory says to which one it
/// belongs.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum ClusterSource {
    /// It founds a new cluster with the other members of this list. A list of one member does not
    /// found a cluster.
    Listed(Box<Config>),
    /// It is one of these servers, and founds nothing. Their numbers are only positions in the list.
    Hosts(Box<Config>),
    /// It founds the cluster of its file, or alone one with a random ID.
    Bootstrap(Option<Box<Config>>),
    /// It founds a new cluster alone, with a random ID and the state of a backup.
    Restore(Restore),
    /// Like `Listed`, for development. Here a list of one member founds a cluster too, even if data
    /// was lost.
    Dev(Box<Config>),
    /// It joins an existing cluster.
    Join(Join),
    /// It has been started before, so the data directory says it.
    FromDataDir,
}

impl ClusterSource {
    /// The members, if they are listed.
    pub(crate) fn listed_members(&self) -> Option<&Config> {
        match self {
            Self::Listed(config) | Self::Dev(config) => Some(config),
            Self::Bootstrap(config) => config.as_deref(),
            Self::Hosts(_) | Self::Restore(_) | Self::Join(_) | Self::FromDataDir => None,
        }
    }

    /// The HTTP addresses of other members, according to the file.
    pub fn other_addresses(&self) -> Vec<String> {
        match self {
            Self::Join(join) => join.addresses.clone(),
            Self::Listed(config) | Self::Hosts(config) | Self::Dev(config) => {
                let members = config.members().iter();
                let others = members.filter(|member| member.node != config.me());
                others.map(|member| member.http.clone()).collect()
            }
            Self::Bootstrap(_) | Self::Restore(_) | Self::FromDataDir => Vec::new(),
        }
    }
}

/// How a server restores a backup.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Restore {
    /// The backup.
    pub file: PathBuf,
    /// HTTP addresses of servers of a group that still runs.
    pub join: Vec<String>,
    /// Whether the operator assures that no other group runs.
    pub is_alone: bool,
    /// The groups whose servers are stopped for good, for a restore of home.
    pub forget: Vec<String>,
    /// How long the new cluster grants nothing.
    pub freeze: Duration,
}

/// How a server joins a cluster. At later starts it uses these addresses to find the others.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Join {
    /// HTTP addresses of members, or of a load balancer in front of them, as host and port. A name
    /// may have several addresses.
    pub addresses: Vec<String>,
    /// Why the server may join. Not needed once it has data.
    pub proof: Option<JoinCredential>,
}

impl Join {
    /// Whether a server with this data directory needs the cluster's token key from elsewhere.
    /// Without TLS the answer to an invitation does not contain the key.
    pub fn needs_external_token_key(&self, data: &Path, requires_keys: bool) -> bool {
        let mut addresses = self.addresses.iter().flat_map(|at| Address::parse(at));
        // A server that has joined had a key, which may be in another place.
        let has_joined = data.join("superblock").exists();
        let is_plain = !requires_keys && addresses.all(|at| at.is_loopback());
        !token_key::path_in_data_dir(data).exists() && (has_joined || is_plain)
    }
}

/// Why a server may join.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum JoinCredential {
    /// It has an invitation, in this file.
    TokenFile(PathBuf),
    /// It has this invitation.
    Invitation(Invitation),
    /// An operator added it with this number.
    Id(NodeId),
}
