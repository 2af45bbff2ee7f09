//! Founds a cluster from a list of members. This happens once, and only with all of them present
//! (rule 36).
//!
//! A server with an empty data directory and a list of members draws an incarnation, and stores it
//! before it sends anything. Then it asks all other members for their stage, in rounds, and answers
//! their questions:
//!
//! | stage    | it reports                                     | it goes on when                                        |
//! |----------|------------------------------------------------|--------------------------------------------------------|
//! | alone    | its incarnation                                | all others answered in one round: it stores their incarnations |
//! | agreed   | the incarnations of all, which it never changes | all others agreed on the same, or one is founded       |
//! | founded  | that it is, and the asking server's incarnation | (its data directory is formatted, with the incarnations of all) |
//!
//! A data directory agrees once, and founding takes the agreement of all. So two different founded
//! sets have no data directory in common, which means that all directories of the earlier set are
//! lost. This holds although messages may be lost, late or out of order.
//!
//! Why not a majority: a majority of empty disks cannot know whether the cluster has a history. If
//! a member answers with another data directory than it agreed with, the others wait for it, and
//! the operator is told to empty all directories.

use crate::base::hash::hash64;
use crate::base::ids::{ClusterId, Incarnation, NodeId};
use crate::base::limits::MEMBERS_MAX;
use crate::config::Config;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use bytes::{Buf, BufMut};
use serde::{Deserialize, Serialize};

/// The version of the founding messages that this server sends and understands.
pub const VERSION: u8 = 1;

/// The data directories that found a cluster together, one of each member.
#[derive(Clone, Debug, Default, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
#[serde(
    try_from = "Vec<(NodeId, Incarnation)>",
    into = "Vec<(NodeId, Incarnation)>"
)]
pub struct Founders(BTreeMap<NodeId, Incarnation>);

/// A list of founders is not ordered by number, or is too long.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("the founders must be sorted by id, and at most {MEMBERS_MAX}")]
pub struct InvalidFounders;

impl TryFrom<Vec<(NodeId, Incarnation)>> for Founders {
    type Error = InvalidFounders;

    fn try_from(pairs: Vec<(NodeId, Incarnation)>) -> Result<Self, InvalidFounders> {
        let is_ordered = pairs.is_sorted_by(|(one, _), (next, _)| one < next);
        if !is_ordered || pairs.len() > MEMBERS_MAX {
            return Err(InvalidFounders);
        }
        Ok(Self(pairs.into_iter().collect()))
    }
}

impl From<Founders> for Vec<(NodeId, Incarnation)> {
    fn from(founders: Founders) -> Self {
        founders.0.into_iter().collect()
    }
}

impl Founders {
    /// The data directory of a founder.
    pub fn incarnation_of(&self, node: NodeId) -> Option<Incarnation> {
        self.0.get(&node).copied()
    }

    /// All founders except `me`.
    pub fn others(&self, me: NodeId) -> BTreeMap<NodeId, Incarnation> {
        let mut others = self.0.clone();
        others.remove(&me);
        others
    }
}

/// What a data directory remembers before it is formatted.
///
/// ```text
/// 0 XXH3 of the rest u64 | 8 list u64 | 16 incarnation u64 | 24 once it agreed, for each founder: number u64  incarnation u64
/// ```
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct BootstrapRecord {
    /// The hash of the founding configuration.
    pub config_hash: u64,
    /// The number of the data directory.
    pub incarnation: Incarnation,
    /// The founders that it agreed with, if it has agreed.
    pub agreed: Option<Founders>,
}

/// Why bytes are not a valid record.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum RecordError {
    /// The length is impossible.
    #[error("a record of a founding has 24 bytes and 16 for each founder, not {found}")]
    Length {
        /// The number of bytes.
        found: usize,
    },
    /// The checksum is wrong.
    #[error("a record of a founding with checksum {found:#018x}, its bytes have {expected:#018x}")]
    Checksum {
        /// The computed checksum.
        expected: u64,
        /// The stored checksum.
        found: u64,
    },
    /// The list of founders is invalid.
    #[error(transparent)]
    Founders(#[from] InvalidFounders),
}

const HEAD_BYTES: usize = 24;
const FOUNDER_BYTES: usize = 16;

impl BootstrapRecord {
    /// Encodes the record.
    pub fn encode(&self) -> Vec<u8> {
        let mut rest = Vec::new();
        rest.put_u64_le(self.config_hash);
        rest.put_u64_le(self.incarnation.get());
        for (node, incarnation) in self.agreed.iter().flat_map(|founders| &founders.0) {
            rest.put_u64_le(node.get());
            rest.put_u64_le(incarnation.get());
        }
        let mut bytes = hash64(&rest).to_le_bytes().to_vec();
        bytes.extend_from_slice(&rest);
        bytes
    }

    /// Decodes the bytes that [`Self::encode`] wrote.
    ///
    /// # Errors
    ///
    /// Fails if the bytes are not a valid record.
    pub fn parse(bytes: &[u8]) -> Result<Self, RecordError> {
        let found = bytes.len();
        let length = RecordError::Length { found };
        let founders = found.checked_sub(HEAD_BYTES).ok_or(length)?;
        if founders % FOUNDER_BYTES != 0 || founders / FOUNDER_BYTES > MEMBERS_MAX {
            return Err(length);
        }
        let mut rest = bytes;
        let found = rest.get_u64_le();
        let expected = hash64(rest);
        if found != expected {
            return Err(RecordError::Checksum { expected, found });
        }
        let list = rest.get_u64_le();
        let incarnation = Incarnation::new(rest.get_u64_le());
        let mut pairs = Vec::new();
        while rest.has_remaining() {
            let node = NodeId::new(rest.get_u64_le());
            pairs.push((node, Incarnation::new(rest.get_u64_le())));
        }
        let founders = Founders::try_from(pairs)?;
        Ok(Self {
            config_hash: list,
            incarnation,
            agreed: (!founders.0.is_empty()).then_some(founders),
        })
    }
}

// The order of the fields is their order on the wire.
/// A founding message: the state of a server. It is both the question and the answer.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct BootstrapMessage {
    /// The sender's version of the founding messages.
    pub version: u8,
    /// The cluster's id.
    pub cluster: ClusterId,
    /// The hash of the founding configuration, which lists the members with their addresses.
    pub list: u64,
    /// The sending server.
    pub node: NodeId,
    /// The server that the sender wants to reach.
    pub to: NodeId,
    /// The sender's data directory.
    pub incarnation: Incarnation,
    /// The sender's stage.
    pub stage: BootstrapStage,
}

// The order of the variants is their number on the wire. New ones go to the end.
/// The stage of a data directory on the way to a cluster.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum BootstrapStage {
    /// The directory is empty and has not agreed.
    Alone,
    /// The directory is empty and has agreed to these founders. It will be founded with them or
    /// never.
    Agreed(Founders),
    /// The directory belongs to a founded cluster, which began with this data directory of the
    /// asking server.
    Founded(Incarnation),
}

/// Why a member of the list does not found the cluster with this server at the moment.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum BootstrapObstacle {
    /// The member does not answer.
    #[error("it does not answer")]
    NoAnswer,
    /// The member has another version of the founding messages.
    #[error("it uses version {found} of the protocol, and this server version {VERSION}")]
    Version {
        /// The member's version.
        found: u8,
    },
    /// The member's configuration file names another cluster.
    #[error("it belongs to cluster {found}: its file has another `cluster`")]
    Cluster {
        /// The member's cluster.
        found: ClusterId,
    },
    /// Another member answers at this address.
    #[error("server {found} answers there")]
    Member {
        /// The member that answers.
        found: NodeId,
    },
    /// The member's configuration file has other members or other addresses.
    #[error("its file has another list of `[members]` than this server's: make them equal")]
    MemberList,
    /// The member has agreed to other founders, or to another data directory of this server.
    #[error(
        "it has agreed to start with other data directories: if no member serves, stop all of them, keep a \
         copy of their data, empty all their data directories and start them again"
    )]
    Disagrees,
    /// This server has agreed to another data directory of the member.
    #[error(
        "its data directory was {expected} when this server agreed to start with it, and is {found}: restore \
         that one; or, if no member serves, stop all of them, keep a copy of their data, empty all their data \
         directories and start them again"
    )]
    Incarnation {
        /// The data directory that was agreed to.
        expected: Incarnation,
        /// The member's data directory.
        found: Incarnation,
    },
    /// The member belongs to the founded cluster. This server once agreed to it, and has lost that
    /// record.
    #[error(
        "its cluster exists, and this server lost the record of joining it: replace this server"
    )]
    RecordLost,
    /// The member has not heard of all others.
    #[error("it has not reached all other members yet")]
    Incomplete,
}

/// What to do after a round.
#[derive(Clone, Debug, Eq, PartialEq)]
#[must_use = "a founding goes on only by what is done here"]
pub enum BootstrapStep {
    /// Ask again, because these members are not ready.
    Wait(Vec<(NodeId, BootstrapObstacle)>),
    /// Make this record durable, and then call [`Bootstrap::on_record_durable`].
    Persist(BootstrapRecord),
    /// Format the data directory with these founders.
    Format(Founders),
}

/// The data directory has agreed to found a cluster with another list of members than the
/// configuration file has.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error(
    "this data directory has agreed to start with another list of `[members]`: restore that list; or, if no \
     member serves, keep a copy of their data, and empty the data directories of all of them"
)]
pub struct MemberListMismatch;

/// The state of one server that founds a cluster.
#[derive(Clone, Debug)]
pub struct Bootstrap {
    config: Config,
    record: BootstrapRecord,
    /// The last message of each member that has agreed. An agreement is final, so it counts
    /// although its sender may be gone. So a member that founds the cluster and then dies holds up
    /// no other.
    agreed: BTreeMap<NodeId, BootstrapMessage>,
}

impl Bootstrap {
    /// Starts the founding, or continues it with the record that the data directory has `stored`. A
    /// directory without a record gets the incarnation `fresh`. [`Self::record_to_persist`] must be durable
    /// before the first message.
    ///
    /// # Errors
    ///
    /// Fails if the directory has agreed to another list of members.
    pub fn start_or_resume(
        config: Config,
        stored: Option<BootstrapRecord>,
        fresh: Incarnation,
    ) -> Result<Self, MemberListMismatch> {
        let list = config.shared().version().hash;
        let (incarnation, agreed) = match stored {
            Some(stored) if stored.agreed.is_some() && stored.config_hash != list => {
                return Err(MemberListMismatch);
            }
            Some(stored) => (stored.incarnation, stored.agreed),
            None => (fresh, None),
        };
        let record = BootstrapRecord {
            config_hash: list,
            incarnation,
            agreed,
        };
        let agreed = BTreeMap::new();
        Ok(Self {
            config,
            record,
            agreed,
        })
    }

    /// The record that must be durable before this server sends anything.
    pub const fn record_to_persist(&self) -> &BootstrapRecord {
        &self.record
    }

    /// The configuration of the future cluster, as this server sees it.
    pub const fn config(&self) -> &Config {
        &self.config
    }

    /// The message for the server `to`.
    pub fn message_for(&self, to: NodeId) -> BootstrapMessage {
        let agreed = self.record.agreed.clone();
        BootstrapMessage {
            version: VERSION,
            cluster: self.config.cluster(),
            list: self.record.config_hash,
            node: self.config.me(),
            to,
            incarnation: self.record.incarnation,
            stage: agreed.map_or(BootstrapStage::Alone, BootstrapStage::Agreed),
        }
    }

    /// Notes a question or an answer of a member.
    pub fn on_message(&mut self, message: &BootstrapMessage) {
        let has_agreed = matches!(message.stage, BootstrapStage::Agreed(_));
        if has_agreed && self.config.peers().any(|peer| peer == message.node) {
            self.agreed.insert(message.node, message.clone());
        }
    }

    /// Decides what follows from the answers of one round. `answers` may only have answers to
    /// questions of this round, so that an absent member does not count as present.
    pub fn decide_next_step(&self, answers: &BTreeMap<NodeId, BootstrapMessage>) -> BootstrapStep {
        let mut obstacles = Vec::new();
        let mut messages = Vec::new();
        for peer in self.config.peers() {
            let agreed = self.agreed.get(&peer);
            let before = agreed.filter(|_| self.record.agreed.is_some());
            match self.check_peer_message(peer, answers.get(&peer).or(before)) {
                Ok(message) => messages.push(message),
                Err(obstacle) => obstacles.push((peer, obstacle)),
            }
        }
        let Some(founders) = &self.record.agreed else {
            return self.agree_on_founders(&messages, obstacles);
        };
        // A founded member knew that all had agreed.
        let is_founded =
            |message: &&BootstrapMessage| matches!(message.stage, BootstrapStage::Founded(_));
        match messages.iter().any(is_founded) || obstacles.is_empty() {
            true => BootstrapStep::Format(founders.clone()),
            false => BootstrapStep::Wait(obstacles),
        }
    }

    /// Checks that a member's message agrees with this server.
    fn check_peer_message<'w>(
        &self,
        peer: NodeId,
        message: Option<&'w BootstrapMessage>,
    ) -> Result<&'w BootstrapMessage, BootstrapObstacle> {
        let message = message.ok_or(BootstrapObstacle::NoAnswer)?;
        if message.version != VERSION {
            let found = message.version;
            return Err(BootstrapObstacle::Version { found });
        }
        if message.cluster != self.config.cluster() {
            let found = message.cluster;
            return Err(BootstrapObstacle::Cluster { found });
        }
        if message.node != peer {
            return Err(BootstrapObstacle::Member {
                found: message.node,
            });
        }
        let own = self.record.incarnation;
        match &message.stage {
            BootstrapStage::Alone | BootstrapStage::Agreed(_)
                if message.list != self.record.config_hash =>
            {
                return Err(BootstrapObstacle::MemberList);
            }
            BootstrapStage::Founded(with) if *with != own => {
                return Err(BootstrapObstacle::Disagrees);
            }
            BootstrapStage::Alone | BootstrapStage::Agreed(_) | BootstrapStage::Founded(_) => {}
        }
        let Some(founders) = &self.record.agreed else {
            return match &message.stage {
                BootstrapStage::Founded(_) => Err(BootstrapObstacle::RecordLost),
                BootstrapStage::Alone | BootstrapStage::Agreed(_) => Ok(message),
            };
        };
        let expected = founders.incarnation_of(peer).unwrap_or_default();
        let found = message.incarnation;
        if expected != found {
            return Err(BootstrapObstacle::Incarnation { expected, found });
        }
        match &message.stage {
            BootstrapStage::Alone => Err(BootstrapObstacle::Incomplete),
            BootstrapStage::Agreed(others) if others != founders => {
                Err(BootstrapObstacle::Disagrees)
            }
            BootstrapStage::Agreed(_) | BootstrapStage::Founded(_) => Ok(message),
        }
    }

    /// Agrees to all members, if all are present and none has agreed to others.
    fn agree_on_founders(
        &self,
        messages: &[&BootstrapMessage],
        mut obstacles: Vec<(NodeId, BootstrapObstacle)>,
    ) -> BootstrapStep {
        let mut founders = Founders::default();
        let own = (self.config.me(), self.record.incarnation);
        let others = messages
            .iter()
            .map(|message| (message.node, message.incarnation));
        founders.0.extend(others.chain([own]));
        let disagrees = |message: &&&BootstrapMessage| match &message.stage {
            BootstrapStage::Agreed(others) => {
                let knows = |(node, incarnation)| others.incarnation_of(node) == Some(incarnation);
                !knows(own) || (obstacles.is_empty() && *others != founders)
            }
            BootstrapStage::Alone | BootstrapStage::Founded(_) => false,
        };
        let disagreeing: Vec<_> = messages.iter().filter(disagrees).collect();
        let disagreeing = disagreeing.into_iter();
        obstacles.extend(disagreeing.map(|message| (message.node, BootstrapObstacle::Disagrees)));
        if !obstacles.is_empty() {
            return BootstrapStep::Wait(obstacles);
        }
        let members = self.config.members().len();
        assert!(
            founders.0.len() == members,
            "a cluster is founded by all its members"
        );
        BootstrapStep::Persist(BootstrapRecord {
            agreed: Some(founders),
            ..self.record.clone()
        })
    }

    /// Notes that the record is durable.
    pub fn on_record_durable(&mut self, record: BootstrapRecord) {
        assert!(
            self.record.agreed.is_none() && record.incarnation == self.record.incarnation,
            "a data directory agrees once"
        );
        self.record = record;
    }
}

#[cfg(test)]
mod tests;
