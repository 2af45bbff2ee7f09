//! Stable patterns of failed links, disks and servers. Partial partitions kept real clusters
//! without a leader for hours (Cloudflare 2020), so each pattern here has a bound within which a
//! leader must serve.

use crate::Nanos;
use crate::rand::Rand;
use crate::run::coverage::Mark;
use crate::scenario::{MS, SECOND};

/// A pattern of connections between servers, or one fault of the leader, that lasts for a while.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum FailurePattern {
    /// All servers are connected.
    Whole,
    /// Two servers are disconnected from each other, and connected to all others (Cloudflare,
    /// November 2020).
    Triangle,
    /// Only one server is connected to a majority, and it was not the leader (OmniPaxos, "quorum
    /// loss").
    QuorumLoss,
    /// Only one server is connected to a majority, its log lags, and the leader is gone (OmniPaxos,
    /// "constrained election").
    Constrained,
    /// The servers form a row, and each is connected only to its neighbours (OmniPaxos, "chained").
    Chain,
    /// Of five servers the fourth is connected only to the second, and the fifth only to the third
    /// (Howard and Abraham, "Raft does not guarantee liveness in the face of network faults",
    /// 2020).
    Howard,
    /// Some links are cut.
    Random,
    /// All messages of one server are lost.
    Mute,
    /// All messages to one server are lost.
    Deaf,
    /// One direction of one link is cut.
    OneWay,
    /// One link fails and recovers repeatedly.
    Flapping,
    /// Servers stop receiving messages one after the other, and recover in another order
    /// (FoundationDB's swizzle).
    Swizzle,
    /// A candidate gets promises, but too few to lead, and the leader's accepts no longer reach it.
    Unelected,
    /// As `Unelected`, and the candidate hears of the leader only from other servers.
    Shunned,
    /// The leader's large frames vanish (F10b).
    BlackHole,
    /// The leader's disk is a hundred times slower than the others', and slow for a client.
    SlowDisk,
    /// The leader's disk hangs.
    HungDisk,
    /// The leader's disk is low on space.
    LowSpace,
    /// An operator asks for another leader.
    Asked,
    /// The leader dies, and its connections break.
    Killed,
    /// The leader's process is paused.
    Stopped,
    /// The leader is cut off.
    CutOff,
    /// One of three sites is lost: its servers die together, or are cut off from the others.
    SiteLost,
}

impl FailurePattern {
    const ALL: &[Self] = &[
        Self::Whole,
        Self::Triangle,
        Self::QuorumLoss,
        Self::Constrained,
        Self::Chain,
        Self::Howard,
        Self::Random,
        Self::Mute,
        Self::Deaf,
        Self::OneWay,
        Self::Flapping,
        Self::Swizzle,
        Self::Unelected,
        Self::Shunned,
        Self::BlackHole,
        Self::SlowDisk,
        Self::HungDisk,
        Self::LowSpace,
        Self::Asked,
        Self::Killed,
        Self::Stopped,
        Self::CutOff,
        Self::SiteLost,
    ];

    /// All patterns that are possible with `servers` servers, shuffled.
    pub fn all_shuffled(rand: &mut Rand, servers: usize) -> Vec<Self> {
        let can = |graph: &&Self| servers >= graph.properties().servers_min;
        let mut graphs: Vec<Self> = Self::ALL.iter().filter(can).copied().collect();
        rand.shuffle(&mut graphs);
        graphs
    }

    /// The mark that counts this pattern.
    pub const fn coverage_mark(self) -> Mark {
        match self {
            Self::Whole => Mark::GraphWhole,
            Self::Triangle => Mark::GraphTriangle,
            Self::QuorumLoss => Mark::GraphQuorumLoss,
            Self::Constrained => Mark::GraphConstrained,
            Self::Chain => Mark::GraphChain,
            Self::Howard => Mark::GraphHoward,
            Self::Random => Mark::GraphRandom,
            Self::Mute => Mark::GraphMute,
            Self::Deaf => Mark::GraphDeaf,
            Self::OneWay => Mark::GraphOneWay,
            Self::Flapping => Mark::GraphFlapping,
            Self::Swizzle => Mark::GraphSwizzle,
            Self::Unelected => Mark::GraphUnelected,
            Self::Shunned => Mark::GraphShunned,
            Self::BlackHole => Mark::GraphBlackHole,
            Self::SlowDisk => Mark::GraphSlowDisk,
            Self::HungDisk => Mark::GraphHungDisk,
            Self::LowSpace => Mark::GraphLowSpace,
            Self::Asked => Mark::GraphAsked,
            Self::Killed => Mark::GraphKilled,
            Self::Stopped => Mark::GraphStopped,
            Self::CutOff => Mark::GraphCutOff,
            Self::SiteLost => Mark::GraphSiteLost,
        }
    }

    const fn properties(self) -> PatternProperties {
        match self {
            Self::Whole
            | Self::Triangle
            | Self::Chain
            | Self::Random
            | Self::Mute
            | Self::Deaf
            | Self::OneWay
            | Self::Flapping
            | Self::Swizzle
            | Self::Unelected
            | Self::Shunned => PatternProperties::for_link_fault(3, 1_500 * MS),
            Self::QuorumLoss | Self::Constrained | Self::Howard => {
                PatternProperties::for_link_fault(5, 1_500 * MS)
            }
            Self::SiteLost => PatternProperties::for_link_fault(3, SECOND),
            Self::Killed | Self::Asked => PatternProperties::for_leader_fault(300 * MS),
            Self::Stopped | Self::CutOff | Self::LowSpace | Self::HungDisk => {
                PatternProperties::for_leader_fault(SECOND)
            }
            Self::BlackHole => PatternProperties::for_leader_fault(4 * SECOND),
            Self::SlowDisk => PatternProperties::for_leader_fault(8 * SECOND),
        }
    }

    /// The time within which a leader must serve and stay.
    pub const fn recovery_bound(self) -> Nanos {
        self.properties().bound
    }

    /// Whether another server must lead afterwards.
    pub const fn needs_new_leader(self) -> bool {
        self.properties().moves_the_leader
    }
}

#[derive(Clone, Copy, Debug)]
struct PatternProperties {
    servers_min: usize,
    bound: Nanos,
    moves_the_leader: bool,
}

impl PatternProperties {
    /// A pattern of connections, in which the leader may stay the same.
    const fn for_link_fault(servers_min: usize, bound: Nanos) -> Self {
        Self {
            servers_min,
            bound,
            moves_the_leader: false,
        }
    }

    /// A fault of the leader.
    const fn for_leader_fault(bound: Nanos) -> Self {
        Self {
            servers_min: 3,
            bound,
            moves_the_leader: true,
        }
    }
}
