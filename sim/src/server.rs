//! A simulated server: its clock, its disk and, while it is up, a process that works like the real
//! host. It takes all inputs that are ready, steps the node, and carries out its outputs.

mod boot;
mod delays;
mod handshake;
mod log_storage;
mod snapshots;

use crate::Nanos;
use crate::hardware::clock::Clock;
use crate::hardware::disk::Disk;
use crate::rand::Rand;
use crate::scenario::HostKnobs;
use bytes::Bytes;
use handshake::{AdmittedPeers, KnownDirectories};
use log_storage::Storage;
use snapshots::{Snapshots, StoredSnapshots};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;
use tenure_core::base::ids::{Ballot, Boot, ClusterId, Fence, NodeId, Seed, SnapshotId};
use tenure_core::base::limits::ELECTION_TIMEOUT_MIN;
use tenure_core::base::time::HostTime;
use tenure_core::config::{Config, Member, Role, SharedConfig};
use tenure_core::machine::StateScope;
use tenure_core::node::input::{DiskSpace, Input};
use tenure_core::node::output::Output;
use tenure_core::node::{InitialState, Node, Secrets};
use tenure_core::replica::durable_state::RecoveredState;
use tenure_core::wal::slow_sync_detector::SlowSyncDetector;

pub use boot::BootState;
pub use handshake::{DataLoss, first_incarnation};
pub use log_storage::{DiskDone, ScheduledDiskOp};

/// The token key of the simulated cluster.
pub const TOKEN_KEY: [u8; 32] = [7; 32];

/// The id of the simulated cluster.
pub const CLUSTER: ClusterId = ClusterId(*b"simulated world.");

/// The number of sites.
pub const SITES: usize = 3;

/// The longest time that a slow disk takes for an operation.
const SLOW_DISK_MAX: Nanos = 4_000_000_000;

/// The node number of the `index`-th server.
pub fn node_id(index: usize) -> NodeId {
    NodeId::new(index as u64 + 1)
}

/// The index of the server with this node number.
pub fn index_of(node: NodeId) -> usize {
    usize::try_from(node.get()).unwrap_or(0).saturating_sub(1)
}

/// The first shared configuration of a cluster with so many servers.
pub fn genesis_config(servers: usize, knobs: &HostKnobs) -> SharedConfig {
    let role = |index| {
        if knobs.arbiter == Some(index) {
            Role::QuorumOnly
        } else {
            Role::Voter
        }
    };
    let members = (0..knobs.founders.unwrap_or(servers)).map(|index| Member {
        role: role(index),
        ..member_entry(index, knobs.located)
    });
    let shared = SharedConfig::genesis(CLUSTER, members.collect());
    shared.unwrap_or_else(|error| panic!("the world's servers are a cluster: {error}"))
}

/// The member entry of a server.
pub fn member_entry(index: usize, located: bool) -> Member {
    Member {
        node: node_id(index),
        location: if located {
            site_name(index)
        } else {
            String::new()
        },
        ..Member::default()
    }
}

/// The site of the `index`-th server.
pub fn site_name(index: usize) -> String {
    format!("site-{}", index % SITES)
}

/// The state of a server.
#[derive(Debug)]
pub enum ServerState {
    /// The server has no power.
    Down,
    /// The server reads its disk.
    Booting(Box<BootState>),
    /// The server's process runs.
    Up(Box<Process>),
}

/// The last snapshot chunk that a process received.
#[derive(Clone, Copy, Debug)]
pub struct FetchedChunk {
    /// The snapshot.
    pub id: SnapshotId,
    /// The sending server, and its start.
    pub source: (usize, Boot),
    /// When it arrived.
    pub at: Nanos,
}

/// The process of a running server.
#[derive(Debug)]
pub struct Process {
    /// The number of this start.
    pub boot: Boot,
    /// The node, which is the real core.
    pub node: Node,
    /// When the node needs its next tick. Only rounds change that, so it is read after each round.
    wakes_at: Option<HostTime>,
    /// The log and the superblock, on the simulated disk.
    pub storage: Storage,
    /// Its snapshots on the simulated disk.
    pub snapshots: Snapshots,
    /// The peers that the process admitted, and those that refused it.
    pub peers: AdmittedPeers,
    /// The last snapshot chunk that it received.
    pub fetched: Option<FetchedChunk>,
    /// The snapshot that it last asked for, until that fetch ends. Chunks of others may still be in transit.
    pub requested_snapshot: Option<SnapshotId>,
    /// The number of consecutive snapshots that their sources replaced during the transfer.
    pub fetch_restarts: u32,
    /// The inputs that wait for the next round.
    pub inbox: VecDeque<Input>,
    /// Whether the node was last told that its disk is full.
    reported_full: bool,
    /// Whether the node knew that during its whole last round.
    pub is_full: bool,
    /// When the next round is scheduled.
    pub run_at: Option<Nanos>,
    /// The process is busy with a round or a sync, or paused, until then.
    pub busy_until: Nanos,
    /// The time for the counted work of its last round.
    work_time: Nanos,
    syncs: SlowSyncDetector,
    /// The result of the read of the log that is in progress.
    loading: Option<Input>,
    /// The same, for a snapshot.
    loading_chunk: Option<Input>,
    /// When the process lost its leader, if it has none.
    pub leaderless_since: Option<Nanos>,
    leadership: Option<SteadyLeadership>,
}

/// The time for which a process has led without pauses, with room on its disk, and without commands
/// that wait for a slot.
#[derive(Clone, Copy, Debug)]
struct SteadyLeadership {
    ballot: Ballot,
    since: HostTime,
    seen: HostTime,
}

impl Process {
    /// For how long something has waited for the log while this server led and was not busy
    /// otherwise.
    pub fn commit_wait_time(&self) -> Duration {
        let since = self.leadership.zip(self.node.view().oldest_arrival);
        since.map_or(Duration::ZERO, |(reign, waits)| {
            reign.seen.since(reign.since.max(waits))
        })
    }

    /// Whether commands wait for a slot. With tiny batches over a long distance that can take
    /// seconds.
    fn has_queued_commands(&self) -> bool {
        let loads = self.node.queue_usage();
        let queue = loads.iter().find(|load| load.name == "proposals");
        queue.expect("a server tells of its queue").used > 0
    }

    /// Updates `reign` after a round at `local`.
    fn track_leadership(&mut self, local: HostTime) {
        let view = self.node.view();
        let goes_on = |reign: &SteadyLeadership| {
            reign.ballot == view.ballot && local.since(reign.seen) <= 3 * ELECTION_TIMEOUT_MIN
        };
        let before = self.leadership.filter(goes_on);
        let can = view.role == "leader" && !self.reported_full && !self.has_queued_commands();
        self.leadership = can.then_some(SteadyLeadership {
            ballot: view.ballot,
            since: before.map_or(local, |reign| reign.since),
            seen: local,
        });
    }
}

/// The process of a running server. Takes only `life`, so that the disk can be borrowed too.
fn process_of(life: &mut ServerState) -> Option<&mut Process> {
    match life {
        ServerState::Up(process) => Some(process),
        ServerState::Down | ServerState::Booting(_) => None,
    }
}

/// A simulated server.
#[derive(Debug)]
pub struct Server {
    /// The index of the server.
    pub index: usize,
    servers: usize,
    /// The clock of its host.
    pub clock: Clock,
    /// The simulated disk.
    pub disk: Disk,
    /// Whether it is down, starting or running.
    pub state: ServerState,
    /// The number of its starts. Events that were meant for an earlier start are ignored.
    pub start: u64,
    /// The number of effects after which it crashes, if a crash is planned.
    pub crash_in: Option<u64>,
    /// The shared configuration at the time when it joined, if it did.
    pub joined: Option<SharedConfig>,
    /// Whether it is dead or disconnected until the end.
    pub is_excluded: bool,
    /// Whether it was removed from the cluster, and stays off.
    pub is_removed: bool,
    /// The identity of its data directory, and those of its peers.
    pub directories: KnownDirectories,
    /// An earlier copy of its disk, which may replace it.
    pub backup: Option<Disk>,
    /// What the server stored before its last change of role, and the number of that start.
    pub former_scope: Option<(StateScope, u64)>,
    /// The number of further starts after which it soon crashes again.
    pub crash_loops: u64,
    /// Its rounds take much longer until then.
    pub slow_cpu_until: Nanos,
    /// Its syncs take much longer until then.
    pub slow_disk_until: Nanos,
    /// The random draws of its disk and host.
    pub rand: Rand,
    seed: u64,
    knobs: Rc<HostKnobs>,
    sync_factor: u64,
    hangs_until: Nanos,
    /// When its process ran its last round.
    round_at: Nanos,
    /// Whether its last start dropped an unsealed group, and no group was synced since.
    pub had_unsealed_tail: bool,
    token_key: [u8; 32],
}

impl Server {
    /// A server with an empty disk and no power.
    pub fn new(
        seed: u64,
        index: usize,
        servers: usize,
        clock: Clock,
        knobs: Rc<HostKnobs>,
    ) -> Self {
        Self {
            index,
            servers,
            clock,
            disk: Disk::default(),
            state: ServerState::Down,
            start: 0,
            crash_in: None,
            joined: None,
            is_excluded: false,
            is_removed: false,
            directories: KnownDirectories::new(index, knobs.founders.unwrap_or(servers)),
            backup: None,
            former_scope: None,
            crash_loops: 0,
            slow_cpu_until: 0,
            slow_disk_until: 0,
            rand: Rand::nth_stream(seed, "disk", index),
            seed,
            knobs,
            sync_factor: 1,
            hangs_until: 0,
            round_at: 0,
            had_unsealed_tail: false,
            token_key: TOKEN_KEY,
        }
    }

    /// The first shared configuration of its cluster.
    pub fn genesis_config(&self) -> SharedConfig {
        genesis_config(self.servers, &self.knobs)
    }

    /// Whether it was a member from the beginning.
    pub fn is_founder(&self) -> bool {
        self.knobs
            .founders
            .is_none_or(|founders| self.index < founders)
    }

    /// Its process, if it runs.
    pub fn process(&mut self) -> Option<&mut Process> {
        process_of(&mut self.state)
    }

    /// Its process, if it runs.
    pub fn process_ref(&self) -> Option<&Process> {
        match &self.state {
            ServerState::Up(process) => Some(process),
            ServerState::Down | ServerState::Booting(_) => None,
        }
    }

    /// The number of its start; zero if it does not run.
    pub fn boot_number(&self) -> Boot {
        self.process_ref()
            .map_or(Boot::new(0), |process| process.boot)
    }

    /// Makes the disk and the processor fast again. Later syncs do not hang: with a quorum of two,
    /// one hung disk leaves no majority.
    pub fn repair_disk_and_cpu(&mut self) {
        let knobs = Rc::make_mut(&mut self.knobs);
        (knobs.slow_sync_ppm, knobs.chunk_drop_ppm) = (0, 0);
        knobs.reset_work_cost();
        self.sync_factor = 1;
        self.hangs_until = 0;
        self.slow_disk_until = 0;
        self.slow_cpu_until = 0;
        self.crash_loops = 0;
    }

    /// Whether it believes that it leads.
    pub fn is_leader(&self) -> bool {
        let process = self.process_ref();
        process.is_some_and(|process| process.node.view().role == "leader")
    }

    /// Makes each sync take `factor` times longer from now on.
    pub const fn slow_down_disk(&mut self, factor: u64) {
        self.sync_factor = factor;
    }

    /// Makes syncs that begin before `until` end no sooner.
    pub const fn hang_disk(&mut self, until: Nanos) {
        self.hangs_until = until;
    }

    /// The additional time of each of its syncs.
    fn extra_sync_time(&self) -> Nanos {
        let slow_disks = &self.knobs.slow_disks;
        slow_disks.get(self.index).copied().unwrap_or_default()
    }

    fn sync_delay(&mut self, now: Nanos, slow: &mut bool) -> Nanos {
        self.rand.seek_to_time(now);
        let mut delay = self.knobs.sync_min + self.rand.exponential(self.knobs.sync_mean);
        delay += self.extra_sync_time();
        if self.rand.chance(self.knobs.slow_sync_ppm) || now < self.slow_disk_until {
            *slow = true;
            delay = delay.saturating_mul(1_000).min(SLOW_DISK_MAX);
        }
        let hangs = self.hangs_until.saturating_sub(self.round_at);
        delay.saturating_mul(self.sync_factor).max(hangs)
    }

    fn start_process(
        &mut self,
        now: Nanos,
        recovered: RecoveredState,
        storage: Storage,
        stored: StoredSnapshots,
    ) {
        let (snapshots, restored) = stored;
        let boot = recovered.boot;
        let secrets = Secrets::new(self.token_key);
        let seed =
            Seed::new(Rand::nth_stream(self.seed ^ boot.get(), "node", self.index).next_u64());
        let local = self.clock.read(now);
        let genesis = self.genesis_config();
        let membership = genesis.membership();
        let known = self.joined.clone().unwrap_or_else(|| genesis.clone());
        let config = Config::with_membership(node_id(self.index), known, membership);
        let guests = self.directories.new_handshake_state(&config, boot);
        let fence_floor = Fence::new(1 << 20);
        let node = Node::boot(
            &config,
            InitialState {
                genesis,
                fence_floor,
            },
            recovered,
            restored,
            &secrets,
            seed,
            local,
        );
        let mut node = node.with_limits(self.knobs.node_limits());
        if self.knobs.history.is_some() {
            node = node.with_history();
        }
        if let Some(upgrade) = &self.knobs.upgrade {
            node = node
                .with_stored_level(storage.stored_level())
                .with_max_level(upgrade.max_level(self.index, now), fence_floor);
        }
        self.state = ServerState::Up(Box::new(Process {
            boot,
            wakes_at: node.wake_at(),
            node,
            storage,
            snapshots,
            peers: guests,
            fetched: None,
            requested_snapshot: None,
            fetch_restarts: 0,
            inbox: VecDeque::new(),
            reported_full: false,
            is_full: false,
            run_at: None,
            busy_until: now,
            work_time: 0,
            syncs: SlowSyncDetector::default(),
            loading: None,
            loading_chunk: None,
            leaderless_since: Some(now),
            leadership: None,
        }));
    }

    /// How late the next tick of its process is.
    pub fn tick_lateness(&self, now: Nanos) -> Nanos {
        let wake = self.process_ref().and_then(|process| process.wakes_at);
        let local = self.clock.clone().read(now);
        wake.map_or(0, |wake| local.since(wake).as_nanos() as Nanos)
    }

    /// Runs one round of the host's loop. Returns the node's outputs for all inputs that were
    /// ready.
    pub fn run_round(&mut self, now: Nanos) -> Vec<Output> {
        self.round_at = now;
        let take = self.knobs.inputs_max;
        let rand = self.rand.seek_to_time(now);
        let mut round = rand.exponential(self.knobs.round_mean);
        // The real host sends the tick last, so the node may get many inputs before it learns how
        // late it is.
        let ticks_first = self.knobs.shuffle && rand.chance(500_000);
        if now < self.slow_cpu_until {
            round = round.saturating_mul(100).min(200_000_000);
        }
        let ServerState::Up(process) = &mut self.state else {
            return Vec::new();
        };
        let work_before = process.node.total_work();
        let mut outputs = Vec::new();
        let inputs: Vec<Input> = {
            let many = process.inbox.len().min(take);
            process.inbox.drain(..many).collect()
        };
        // The clock is read after the last of these inputs was received (rule 23).
        let local = self.clock.read(now);
        let is_due = process.wakes_at.is_some_and(|when| when <= local);
        if is_due && ticks_first {
            process.node.step(local, Input::Tick, &mut outputs);
        }
        let mut reported = None;
        for input in inputs {
            if let Input::Space { space } = &input {
                reported = Some(*space == DiskSpace::Full);
                process
                    .snapshots
                    .on_space_changed(*space == DiskSpace::Enough);
            }
            process.node.step(local, input, &mut outputs);
        }
        if is_due && !ticks_first {
            process.node.step(local, Input::Tick, &mut outputs);
        }
        process.node.step(local, Input::Flush, &mut outputs);
        process.wakes_at = process.node.wake_at();
        process.work_time = (process.node.total_work() - work_before) * self.knobs.work_price;
        process.is_full = process.reported_full && reported.is_none();
        process.reported_full = reported.unwrap_or(process.reported_full);
        // With a tiny queue a leader refuses its own commands again and again.
        if self.knobs.limits.proposals.is_none() {
            process.track_leadership(local);
        }
        process.busy_until = now + round + process.work_time;
        outputs
    }

    /// When its process runs next, in true time; never if it only waits for others.
    pub fn next_round_time(&self, now: Nanos) -> Option<Nanos> {
        let process = self.process_ref()?;
        if !process.inbox.is_empty() {
            return Some(process.busy_until.max(now));
        }
        let wakes = [process.wakes_at, process.storage.trailing_seal_deadline()];
        let first: HostTime = wakes.into_iter().flatten().min()?;
        let at = self.clock.true_time_of(now, first);
        Some(at.max(process.busy_until).max(now + 1))
    }

    fn config_bytes(&self) -> Bytes {
        Bytes::from(format!("{} servers", self.servers))
    }
}
