//! The handshake between servers. Each process has the real `PeerHandshake`. It knows the data
//! directories of admitted peers from a file beside the log, like `peers` of `tenure-server`, so it
//! notices a lost directory.

use super::{Process, Server, node_id};
use crate::hardware::disk::Disk;
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::ids::{Boot, Incarnation, NodeId};
use tenure_core::config::Config;
use tenure_core::wire::peer::{Hello, HelloRefusal, PeerHandshake};

/// The first data directory of a server.
pub const fn first_incarnation(index: usize) -> Incarnation {
    Incarnation::new(index as u64 + 77)
}

/// How a server lost all or a part of its data directory.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum DataLoss {
    /// The directory is empty. The server's file lists the members, so it asks them to found the
    /// cluster again.
    Rebootstrap,
    /// The directory is empty, and an operator formatted it by hand under the old number.
    Formatted,
    /// The directory was replaced by an earlier copy.
    RolledBack,
    /// A part of the data was changed.
    Damaged,
}

/// The data directories that a server knows, whether it runs or not.
#[derive(Clone, Debug)]
pub struct KnownDirectories {
    /// The server's own data directory.
    pub incarnation: Incarnation,
    /// How it lost its first data directory, if it did.
    pub lost: Option<DataLoss>,
    /// The file with the data directories of admitted peers.
    known: BTreeMap<NodeId, Incarnation>,
}

impl KnownDirectories {
    /// The state of a server in a cluster with so many founders.
    pub fn new(index: usize, founders: usize) -> Self {
        let others = (0..founders).filter(|other| *other != index && index < founders);
        let known = others.map(|other| (node_id(other), first_incarnation(other)));
        Self {
            incarnation: first_incarnation(index),
            lost: None,
            known: known.collect(),
        }
    }

    /// The handshake state of a new process, from the file.
    pub fn new_handshake_state(&self, config: &Config, boot: Boot) -> AdmittedPeers {
        let mut handshake = PeerHandshake::new(config.clone(), self.incarnation, boot);
        for (node, incarnation) in &self.known {
            handshake.restore_incarnation(*node, *incarnation, Boot::new(0));
        }
        AdmittedPeers {
            handshake,
            config: config.clone(),
            admitted: BTreeMap::new(),
            refused_by: BTreeSet::new(),
        }
    }
}

/// The peers that a process admitted, and those that refused it.
#[derive(Debug)]
pub struct AdmittedPeers {
    /// The real implementation.
    pub handshake: PeerHandshake,
    config: Config,
    /// The start of each admitted peer.
    admitted: BTreeMap<usize, u64>,
    refused_by: BTreeSet<NodeId>,
}

impl AdmittedPeers {
    /// Whether this start of `peer` and this process have admitted each other.
    pub fn is_admitted(&self, peer: usize, start: u64) -> bool {
        self.admitted.get(&peer) == Some(&start)
    }

    /// This start of `peer` and this process have admitted each other.
    pub fn record_admitted(&mut self, peer: usize, start: u64) {
        self.admitted.insert(peer, start);
        self.refused_by.remove(&node_id(peer));
    }

    /// The configuration changed. Connections to servers that are no longer members are closed.
    pub fn set_config(&mut self, config: Config) {
        self.admitted
            .retain(|peer, _| config.may_be_peer(node_id(*peer)));
        self.handshake.set_config(config.clone());
        self.config = config;
    }

    /// Whether refusals by the servers in `would_refuse` would show the process that it can never
    /// serve.
    pub fn would_be_locked_out(&self, would_refuse: impl Fn(NodeId) -> bool) -> bool {
        let seats = self.config.membership().seats();
        let refusing = seats.iter().filter(|seat| would_refuse(seat.node)).count();
        seats.len() - refusing < self.config.quorum()
    }

    /// `peer` refuses this process for good. Returns whether so many do that it can never serve.
    pub fn record_final_refusal(&mut self, peer: NodeId) -> bool {
        self.refused_by.insert(peer);
        let refusing = self.refused_by.iter();
        let refusing = refusing.filter(|node| self.config.is_voter(**node)).count();
        let votes = self.config.membership().seats().len();
        votes - refusing < self.config.quorum()
    }
}

impl Server {
    /// Admits a peer, after its data directory is written to the file, or refuses it.
    pub fn admit_peer(&mut self, hello: &Hello) -> Result<(), HelloRefusal> {
        let super::ServerState::Up(process) = &mut self.state else {
            return Ok(());
        };
        let handshake = &mut process.peers.handshake;
        handshake.admit_peer(hello)?;
        self.directories.known = handshake.incarnations();
        Ok(())
    }

    /// Removes the data directory of a server that is down.
    pub fn wipe_data(&mut self, how: DataLoss) {
        self.disk = Disk::default();
        self.directories = KnownDirectories {
            incarnation: Incarnation::new(self.directories.incarnation.get() + 1_000),
            lost: Some(how),
            known: BTreeMap::new(),
        };
        self.former_scope = None;
    }

    /// Whether the server was neither removed, nor cut off for good, nor lost its data directory.
    pub const fn is_intact(&self) -> bool {
        !self.has_lost_data() && !self.is_removed && !self.is_excluded
    }

    /// Whether it lost all or a part of its data directory.
    pub const fn has_lost_data(&self) -> bool {
        self.directories.lost.is_some()
    }
}

impl Process {
    /// The first message to `peer`.
    pub fn hello_message(&self, peer: usize) -> Hello {
        self.peers.handshake.hello(node_id(peer))
    }
}
