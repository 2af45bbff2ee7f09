//! The requests between the servers of different groups, and their replies. They travel over HTTP, in
//! postcard, and only between holders of the token key.

use crate::base::ids::{ChangeId, ClusterId, Fence, ServerGroupId, SnapshotId, ZoneId};
use crate::base::time::ClusterTime;
use crate::config::{
    ConfigAt, Directory, GroupStanding, GroupStatus, KeyUsage, Member, MoveStep, SharedConfig,
};
use crate::protocol::history_record::LogSpan;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// A request to a server of a group.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct GroupRequest {
    /// The ID by which all groups know home. An address may have gone to another cluster.
    pub home: ClusterId,
    /// What it asks for.
    pub message: GroupMessage,
}

// The order of the variants is their number: add at the end only.
/// What a server asks of another group.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum GroupMessage {
    /// From home: the status of the group with this cluster, after it has copied this configuration.
    Sync(ClusterId, Option<EncodedConfig>),
    /// The directory that the server knows, after its group has recorded this step of a founder.
    Founder(Option<(ChangeId, MoveStep)>),
    /// From a founder: this snapshot. The reply is a backup.
    Snapshot(SnapshotId),
    /// From a server that restores a backup: the current configuration.
    ReadConfig,
    /// To home, from a server that restores another group.
    Restore {
        /// The group.
        group: ServerGroupId,
        /// Its configuration in the backup.
        backup: EncodedConfig,
        /// Its new cluster.
        cluster: ClusterId,
        /// The only server of that.
        server: Member,
    },
    /// To the source of a move: the history of a zone in these entries. The reply is an extract, or empty.
    History(ZoneId, LogSpan),
    /// What the server knows of this group. Servers before 0.3 refuse this and the following messages.
    Inquire(ServerGroupId),
    /// From a founder: the chunks of this offer, from this one on.
    Chunks(SnapshotId, u32),
    /// From a founder that cannot get this offer: the directory. The server makes another offer.
    ReplaceOffer(SnapshotId),
    /// To home: a server of this cluster runs, with this HTTP address. Servers before 0.4 refuse it.
    Heartbeat(ClusterId, String),
    /// From home: whether a zone is empty in the group with this cluster, which must have this change.
    /// Servers before 0.4 refuse this.
    FenceIfEmpty(ClusterId, ZoneId, ChangeId),
    /// When this server last saw each API key. Servers before 0.5 refuse this.
    KeyUsage,
    /// From a server that restores home: the removed API keys. Servers before 0.5 refuse this.
    WithdrawnKeys,
}

// The order of the variants is their number: add at the end only.
/// The reply to a [`GroupMessage`].
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum GroupReply {
    /// To `Sync`.
    Status(GroupStatus),
    /// To `Founder`.
    Directory(Box<Directory>),
    /// To `ReadConfig`.
    Config(EncodedConfig),
    /// To `Restore` and `Heartbeat`.
    Done,
    /// To `Inquire`.
    Standing {
        /// The cluster of the server.
        cluster: ClusterId,
        /// The number of the level that the server has stored.
        level: u16,
        /// What it knows of the group.
        standing: GroupStanding,
    },
    /// To `Chunks`.
    Chunks {
        /// At least one chunk.
        chunks: Vec<Vec<u8>>,
        /// Whether no chunk follows.
        is_last: bool,
    },
    /// To `FenceIfEmpty`: the highest fence of the zone, if it is empty.
    FenceIfEmpty(Option<Fence>),
    /// To `KeyUsage`.
    KeyUsage(KeyUsage),
    /// To `WithdrawnKeys`.
    WithdrawnKeys(Vec<[u8; 8]>),
}

/// A configuration in its stored form, and the agreed time at which it was current.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct EncodedConfig(Vec<u8>, ClusterTime);

impl EncodedConfig {
    /// Encodes a configuration that was current at `time`. Earlier versions could not read its freeze.
    pub fn new(shared: &SharedConfig, time: ClusterTime) -> Self {
        Self(
            shared
                .with_freeze(None)
                .without_key_warnings()
                .without_own_settings()
                .encode()
                .into(),
            time,
        )
    }

    /// `None` if the bytes are damaged, or of a newer version.
    pub fn parse(&self) -> Option<ConfigAt> {
        Some((SharedConfig::parse(&self.0).ok()?, self.1))
    }
}

impl GroupRequest {
    /// A request among the groups of `home`.
    pub const fn new(home: ClusterId, message: GroupMessage) -> Self {
        Self { home, message }
    }

    /// The request as bytes.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).unwrap_or_default()
    }

    /// Reads the result of [`Self::encode`].
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

impl GroupReply {
    /// The reply as bytes.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).unwrap_or_default()
    }

    /// Reads the result of [`Self::encode`].
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

#[cfg(test)]
mod tests;
