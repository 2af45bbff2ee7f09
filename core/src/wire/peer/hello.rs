//! The first frames on a link, which decide whether a peer is let in.
//!
//! Both sides send a hello, the connecting side first. A side that refuses the other sends the
//! reason and closes the link. The hello proves version, cluster, member, data directory and epoch
//! once. The header of every later frame repeats them, and a frame with another header ends the
//! link.

use super::{FrameError, FrameHeader, VERSION, cluster_hash};
use crate::base::feature_level::Level;
use crate::base::ids::{Boot, ClusterId, Epoch, GroupId, Incarnation, NodeId};
use crate::base::limits::MEMBERS_MAX;
use crate::config::bootstrap::{self, BootstrapMessage, BootstrapStage};
use crate::config::{Config, ConfigRelation, ConfigVersion};
use alloc::collections::BTreeMap;
use serde::{Deserialize, Serialize};

// The order of the fields is their order on the wire.
/// The first frame of a server on a link, which identifies it.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct Hello {
    /// The version of all frames after the hellos. Later versions can read its frames.
    pub version: u8,
    /// The sender's cluster.
    pub cluster: ClusterId,
    /// The sending server.
    pub node: NodeId,
    /// The server that the sender wants to reach.
    pub to: NodeId,
    /// The sender's data directory.
    pub incarnation: Incarnation,
    /// The sender's start.
    pub boot: Boot,
    /// The sender's epoch.
    pub epoch: Epoch,
    /// The version of the sender's shared configuration.
    pub config_version: ConfigVersion,
    /// The highest level that the sender knows, or zero from the programs of levels 1 and 2. It is
    /// sent in the frame's header.
    #[serde(skip)]
    pub level: u32,
}

/// The header of a frame with a founding message. There is no epoch and no start at that time.
pub fn bootstrap_header(message: &BootstrapMessage) -> FrameHeader {
    FrameHeader {
        group: GroupId::new(0),
        cluster: cluster_hash(message.cluster),
        epoch: Epoch::new(0),
        from: message.node,
        incarnation: message.incarnation,
        boot: Boot::new(0),
    }
}

impl Hello {
    /// The header that all frames of this sender must have.
    pub fn header(&self) -> FrameHeader {
        FrameHeader {
            group: GroupId::new(0),
            cluster: cluster_hash(self.cluster),
            epoch: self.epoch,
            from: self.node,
            incarnation: self.incarnation,
            boot: self.boot,
        }
    }

    /// Checks that the sender knows the level that this server has `stored`.
    pub fn check_level(&self, stored: Level) -> Result<(), HelloRefusal> {
        let known = self.level.max(Level::IN_TIME.get().into());
        if known >= u32::from(stored.get()) {
            return Ok(());
        }
        Err(HelloRefusal::Version {
            expected: u8::try_from(stored.get()).unwrap_or(u8::MAX),
            found: u8::try_from(known).unwrap_or(u8::MAX),
        })
    }

    /// Checks that a later frame has this sender's header.
    pub fn check_header(&self, found: &FrameHeader) -> Result<(), FrameError> {
        let expected = self.header();
        let found = *found;
        if expected == found {
            Ok(())
        } else {
            Err(FrameError::Sender { expected, found })
        }
    }
}

// The order of the variants is their number on the wire. New ones go to the end.
/// Why a peer is refused. Both sides log it, because one of them has a wrong configuration.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error, Serialize, Deserialize)]
pub enum HelloRefusal {
    /// The peer does not know the level that the refusing server has stored, or has another version
    /// of the frames. The programs of all levels understand this refusal.
    #[error(
        "the refused server knows level {found} at most, and the other one needs level {expected}: upgrade the refused server"
    )]
    Version {
        /// What the refusing server needs.
        expected: u8,
        /// What the peer has.
        found: u8,
    },
    /// The peer belongs to another cluster, so an address or a cluster name is wrong.
    #[error("the refused server belongs to cluster {found}, and the other one to {expected}")]
    Cluster {
        /// The refusing server's cluster.
        expected: ClusterId,
        /// The peer's cluster.
        found: ClusterId,
    },
    /// The peer is not a member, or uses the refusing server's own number.
    #[error("server {node} is not a member of this cluster")]
    UnknownMember {
        /// The peer's number.
        node: NodeId,
    },
    /// The peer wanted to reach another member, so an address is wrong.
    #[error("the address of server {found} leads to server {expected}")]
    NotMe {
        /// The refusing server's number.
        expected: NodeId,
        /// The number that the peer looked for.
        found: NodeId,
    },
    /// Two data directories have the same server number. Either two servers run with it, or one
    /// lost its data.
    #[error(
        "server {node} is known with data directory {expected}, but this one has {found}: either two servers run \
         with its id, or it lost its data, and has to be replaced (`tenure member replace {node}`)"
    )]
    Incarnation {
        /// The peer's number.
        node: NodeId,
        /// The data directory that is known for this number.
        expected: Incarnation,
        /// The peer's data directory.
        found: Incarnation,
    },
    /// A later start of the same data directory is already known.
    #[error("start {found} of server {node} is outdated: start {expected} is known")]
    OldBoot {
        /// The peer's number.
        node: NodeId,
        /// The latest known start.
        expected: Boot,
        /// The peer's start.
        found: Boot,
    },
    /// The shared configurations have different histories. One of the servers belongs to another
    /// cluster with the same name, or was restored from data that this cluster never had.
    #[error(
        "the configurations have different histories: the refused server is at {found}, which the other one, at {expected}, does not know"
    )]
    Forked {
        /// The refusing server's configuration.
        expected: ConfigVersion,
        /// The peer's configuration.
        found: ConfigVersion,
    },
    /// The peer was removed from the cluster. Its number is never used again.
    #[error("server {node} is no longer a member of this cluster")]
    Removed {
        /// The peer's number.
        node: NodeId,
    },
    /// The peer asked to join, and no operator has approved it.
    #[error("server {node} waits for approval: run `tenure member approve {node}`")]
    NotApproved {
        /// The peer's number.
        node: NodeId,
    },
    /// The peer wants to found a cluster that exists already, and comes with an empty data
    /// directory.
    #[error(
        "this cluster already exists, and server {node} has an empty data directory: if it lost its data, replace \
         it (`tenure member replace {node}`); a new server joins with `[join]`"
    )]
    Stands {
        /// The peer's number.
        node: NodeId,
    },
}

/// Sends this server's hello, and decides which peers are let in.
#[derive(Clone, Debug)]
pub struct PeerHandshake {
    config: Config,
    incarnation: Incarnation,
    boot: Boot,
    /// The level that this server has stored.
    level: Level,
    known: BTreeMap<NodeId, (Incarnation, Boot)>,
}

impl PeerHandshake {
    /// Creates it for the server that `config` names as itself.
    pub const fn new(config: Config, incarnation: Incarnation, boot: Boot) -> Self {
        Self {
            config,
            incarnation,
            boot,
            level: Level::FIRST,
            known: BTreeMap::new(),
        }
    }

    /// Takes a new version of the shared configuration, and forgets removed members.
    pub fn set_config(&mut self, config: Config) {
        let stays = |node: &NodeId| config.may_be_peer(*node);
        self.known.retain(|node, _| stays(node));
        self.config = config;
    }

    /// Refuses peers that do not know `level` from now on.
    pub const fn set_min_peer_level(&mut self, level: Level) {
        self.level = level;
    }

    /// Sets a member's data directory, as remembered from an earlier start of this server.
    pub fn restore_incarnation(&mut self, node: NodeId, incarnation: Incarnation, boot: Boot) {
        self.known.insert(node, (incarnation, boot));
        assert!(
            self.known.len() <= 2 * MEMBERS_MAX,
            "only members are known, and those that were before a restart"
        );
    }

    /// The data directory of each member that was let in. The host must remember them for the next
    /// start.
    pub fn incarnations(&self) -> BTreeMap<NodeId, Incarnation> {
        let known = self.known.iter();
        known
            .map(|(node, (incarnation, _))| (*node, *incarnation))
            .collect()
    }

    /// The hello to the server `to`.
    pub fn hello(&self, to: NodeId) -> Hello {
        Hello {
            version: VERSION,
            cluster: self.config.cluster(),
            node: self.config.me(),
            to,
            incarnation: self.incarnation,
            boot: self.boot,
            epoch: self.config.epoch(),
            config_version: self.config.shared().version(),
            level: Level::LATEST.get().into(),
        }
    }

    /// The header of all frames that this server sends.
    pub fn header(&self) -> FrameHeader {
        self.hello(self.config.me()).header()
    }

    /// Answers a server that wants to found this cluster, which exists already. That server may go
    /// on only with the data directory that it had when the cluster was founded (rule 36).
    pub fn answer_bootstrap_message(
        &self,
        message: &BootstrapMessage,
    ) -> Result<BootstrapMessage, HelloRefusal> {
        let hello = Hello {
            version: VERSION,
            cluster: message.cluster,
            node: message.node,
            to: message.to,
            incarnation: message.incarnation,
            boot: Boot::new(0),
            epoch: Epoch::new(0),
            config_version: self.config.shared().genesis_version(),
            level: 0,
        };
        self.check_membership(&hello)?;
        let node = message.node;
        let found = message.incarnation;
        match self.known.get(&node) {
            None => Err(HelloRefusal::Stands { node }),
            Some((expected, _)) if *expected != found => Err(HelloRefusal::Incarnation {
                node,
                expected: *expected,
                found,
            }),
            Some(_) => Ok(BootstrapMessage {
                version: bootstrap::VERSION,
                cluster: self.config.cluster(),
                list: self.config.shared().genesis_version().hash,
                node: self.config.me(),
                to: node,
                incarnation: self.incarnation,
                stage: BootstrapStage::Founded(found),
            }),
        }
    }

    /// Lets a peer in and remembers its data directory and start, or returns the reason for
    /// refusing it.
    pub fn admit_peer(&mut self, hello: &Hello) -> Result<(), HelloRefusal> {
        self.check_membership(hello)?;
        hello.check_level(self.level)?;
        let node = hello.node;
        if let Some((incarnation, boot)) = self.known.get(&node) {
            if *incarnation != hello.incarnation {
                return Err(HelloRefusal::Incarnation {
                    node,
                    expected: *incarnation,
                    found: hello.incarnation,
                });
            }
            if hello.boot < *boot {
                return Err(HelloRefusal::OldBoot {
                    node,
                    expected: *boot,
                    found: hello.boot,
                });
            }
        }
        self.check_config_version(hello)?;
        // A server that only a later configuration knows is not remembered, since any server can
        // claim to be one.
        if self.config.peers().any(|peer| peer == node) {
            self.restore_incarnation(node, hello.incarnation, hello.boot);
        }
        Ok(())
    }

    /// Checks that the two configurations have a common history. This check comes last, because the
    /// other refusals are more useful.
    fn check_config_version(&self, hello: &Hello) -> Result<(), HelloRefusal> {
        // A peer with an older configuration is let in and catches up.
        let expected = self.config.shared().version();
        let found = hello.config_version;
        match self.config.shared().relation_of(found) {
            ConfigRelation::Forked => Err(HelloRefusal::Forked { expected, found }),
            ConfigRelation::Same | ConfigRelation::Behind | ConfigRelation::Ahead => Ok(()),
        }
    }

    /// Checks that the peer is a member of this cluster and looks for this server.
    fn check_membership(&self, hello: &Hello) -> Result<(), HelloRefusal> {
        let expected = VERSION;
        let found = hello.version;
        if expected != found {
            return Err(HelloRefusal::Version { expected, found });
        }
        let expected = self.config.cluster();
        let found = hello.cluster;
        if expected != found {
            return Err(HelloRefusal::Cluster { expected, found });
        }
        self.check_member(hello)?;
        let expected = self.config.me();
        let found = hello.to;
        if expected != found {
            return Err(HelloRefusal::NotMe { expected, found });
        }
        Ok(())
    }

    /// Checks that this server talks to a server with the peer's number.
    ///
    /// | number | answer |
    /// |---|---|
    /// | a member, or a voter of the last epoch that is leaving | let in |
    /// | zero, or this server's own | `UnknownMember` |
    /// | given out before, and no member | `Removed` |
    /// | any other, and the peer's configuration is newer | let in: this server may be the one that was away |
    /// | a member that waits for approval | `NotApproved` |
    /// | any other | `UnknownMember` |
    fn check_member(&self, hello: &Hello) -> Result<(), HelloRefusal> {
        let node = hello.node;
        if self.config.peers().any(|peer| peer == node) {
            return Ok(());
        }
        let shared = self.config.shared();
        if node == self.config.me() || node == NodeId::new(0) {
            return Err(HelloRefusal::UnknownMember { node });
        }
        if !self.config.may_have_joined(node) {
            return Err(HelloRefusal::Removed { node });
        }
        // The peer knows a change that this server has missed. After a long absence it may be the
        // server to learn that change from.
        match shared.relation_of(hello.config_version) {
            ConfigRelation::Ahead => Ok(()),
            _ if shared.member(node).is_some() => Err(HelloRefusal::NotApproved { node }),
            ConfigRelation::Same | ConfigRelation::Behind | ConfigRelation::Forked => {
                Err(HelloRefusal::UnknownMember { node })
            }
        }
    }
}
