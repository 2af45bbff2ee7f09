//! The plan of a run, which a seed draws: the servers, the faults and their strength, and the load.

mod administration;
mod backlog;
mod contention;
mod disk_rollbacks;
mod election_timeouts;
mod elections;
mod environments;
pub mod failure_pattern;
mod fault_schedules;
mod history;
mod late_requests;
mod limits_and_queues;
mod long_isolation;
mod members;
mod processing_time;
mod rights_changes;
mod second_failures;
mod serial_load;
pub(crate) mod sign_in;
mod snapshots;
mod swarm;
mod tiny_capacities;
mod upgrades;

use crate::Nanos;
use crate::hardware::net::NetKnobs;
use crate::rand::Rand;
use crate::workload::LoadKnobs;
use serde::{Deserialize, Serialize};
use tenure_core::config::ElectionTimeout;

pub use fault_schedules::{DecisionSchedule, PlannedFault};
pub use history::HistoryKnobs;
pub use snapshots::SnapshotKnobs;
pub use tiny_capacities::TinyLimits;
pub use upgrades::UpgradeKnobs;

/// A millisecond.
pub const MS: Nanos = 1_000_000;
/// A second.
pub const SECOND: Nanos = 1_000 * MS;

/// The longest sync of a slow disk. Servers take one of 250 ms for a hang.
const SLOW_SYNC: Nanos = 150 * MS;
/// The largest supported delay between servers, in one direction (docs/operate/installing.md).
const FAR: Nanos = 50 * MS;

/// A scenario: the rules by which the plan of a run is drawn.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Scenario {
    /// No faults.
    Calm,
    /// Three servers, crashes only.
    Lite,
    /// A drawn selection of all faults, each with its own intensity.
    Swarm,
    /// One lease at a time and no other load; the leader dies shortly before each deadline (F4a).
    IdleFailover,
    /// The leader, or every server, is paused for longer than leases last (F4d).
    Pauses,
    /// Power cuts on all servers at once, in the middle of groups (F8d).
    PowerCuts,
    /// A follower is cut off for a long time and then becomes the leader (F7).
    LaggingCandidate,
    /// Leaders are isolated repeatedly while clients read.
    StaleLeader,
    /// Candidates compete while servers crash between writes of the superblock's copies (F9).
    Duels,
    /// Pings arrive, and accepts are lost (F10b).
    BlackHoles,
    /// Messages of earlier ballots arrive late at five servers whose leaders change all the time
    /// (Raft, figure 8).
    Echoes,
    /// All servers are disconnected from each other for longer than a request waits.
    Outage,
    /// One server after another is down while the others truncate their logs.
    ColdFollower,
    /// One stable pattern of failed links, disks or servers after another; in each the servers must
    /// elect a leader in time and keep it.
    Graphs,
    /// The swarm with tiny limits in the core.
    Tiny,
    /// One server's clock jumps, stands still and runs at a wrong rate while leaders change.
    Clocks,
    /// Disks fill up and have room again while snapshots are made all the time.
    FullDisks,
    /// Two sites with two servers each, and a third with a quorum-only server; one site after another is lost.
    Arbiter,
    /// Members are added and removed under load, with crashes and partitions (F11a to F11c).
    Members,
    /// Voters become quorum-only and full voters again while snapshots are made all the time (F6).
    Roles,
    /// Leaders are paused for as long as an election takes, and the messages that would tell them of it
    /// are lost, while clients read.
    Sleepers,
    /// Servers are as far apart as supported, some have slow disks, and leaders die.
    Far,
    /// Many clients wait for one lock and disconnect while servers die.
    Crowd,
    /// Disks return to an older state, or change their content.
    OldDisks,
    /// A server is cut off for longer than answers are remembered, while clients send it requests.
    Castaway,
    /// Clients are users whose rights an operator changes, while servers die and are cut off.
    Rights,
    /// Requests are held back before they reach a node, for seconds and for minutes, while their clients go on elsewhere.
    LateRequests,
    /// The same, in a cluster that is idle between short bursts of requests.
    IdleTimes,
    /// A server fails again before it has recovered from a power cut, or from the return of an old disk.
    SecondFailures,
    /// Entries leave most of their work to later ones, while snapshots are made and installed.
    Backlog,
    /// Users are added and rights change, while followers lag by fractions of a second.
    LateRights,
    /// Clients also use limits and work queues, under the faults of the swarm or of another scenario.
    Work,
    /// Clients also use owners, adoption, minimum times, taints and rates, under the faults of another scenario.
    Environments,
    /// As `Environments`, with pools, counts, long leases, and labels and taints by name.
    Pools,
    /// Servers keep a history on disk and are asked who held locks, under the faults of another scenario.
    History,
    /// As `History`, with the clients of `Pools`. Servers are asked for closures, statistics and refusals.
    Closures,
    /// Zones move between groups, and groups are restored ([`crate::groups`]).
    Groups,
    /// As `Groups`, with owners, long leases, adoption, taints and rates.
    GroupEnvironments,
    /// An operator changes the election timeout, under the faults of the swarm or of another scenario.
    ElectionTimeouts,
    /// As `Pools`, but claims keep their selectors and name few candidates, and bookings wait.
    Devices,
    /// As `Groups`, with claims and bookings that wait for pools during moves and an upgrade.
    GroupDevices,
    /// As `Devices`, with users whose signed keys expire, and whose trust rules are replaced.
    SignIn,
    /// As `Devices`, with users whom an admin removes and adds, and with changes of every setting.
    Administration,
    /// An earlier version has founded the cluster, and its servers are upgraded under the faults of another scenario.
    Upgrades,
    /// Requests come one at a time, so that nodes wait for their syncs, while servers fail.
    SerialLoad,
}

impl Scenario {
    /// All scenarios with their names.
    pub const ALL: &[(&'static str, Self)] = &[
        ("calm", Self::Calm),
        ("lite", Self::Lite),
        ("swarm", Self::Swarm),
        ("idle-failover", Self::IdleFailover),
        ("pauses", Self::Pauses),
        ("power-cuts", Self::PowerCuts),
        ("lagging-candidate", Self::LaggingCandidate),
        ("stale-leader", Self::StaleLeader),
        ("duels", Self::Duels),
        ("black-holes", Self::BlackHoles),
        ("echoes", Self::Echoes),
        ("outage", Self::Outage),
        ("cold-follower", Self::ColdFollower),
        ("graphs", Self::Graphs),
        ("tiny", Self::Tiny),
        ("clocks", Self::Clocks),
        ("full-disks", Self::FullDisks),
        ("sleepers", Self::Sleepers),
        ("members", Self::Members),
        ("arbiter", Self::Arbiter),
        ("roles", Self::Roles),
        ("far", Self::Far),
        ("crowd", Self::Crowd),
        ("old-disks", Self::OldDisks),
        ("castaway", Self::Castaway),
        ("rights", Self::Rights),
        ("late-requests", Self::LateRequests),
        ("idle-times", Self::IdleTimes),
        ("second-failures", Self::SecondFailures),
        ("backlog", Self::Backlog),
        ("late-rights", Self::LateRights),
        ("work", Self::Work),
        ("environments", Self::Environments),
        ("pools", Self::Pools),
        ("history", Self::History),
        ("closures", Self::Closures),
        ("groups", Self::Groups),
        ("group-environments", Self::GroupEnvironments),
        ("election-timeouts", Self::ElectionTimeouts),
        ("devices", Self::Devices),
        ("group-devices", Self::GroupDevices),
        ("sign-in", Self::SignIn),
        ("administration", Self::Administration),
        ("upgrades", Self::Upgrades),
        ("serial-load", Self::SerialLoad),
    ];

    /// The scenario with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        let found = Self::ALL.iter().find(|(known, _)| *known == name);
        found.map(|(_, scenario)| *scenario)
    }

    /// The name of the scenario.
    pub fn name(self) -> &'static str {
        let found = Self::ALL.iter().find(|(_, known)| *known == self);
        found.map_or("", |(name, _)| name)
    }
}

/// How hosts and disks behave.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct HostKnobs {
    /// The shortest time of a sync.
    pub sync_min: Nanos,
    /// The mean of the random time on top.
    pub sync_mean: Nanos,
    /// The additional time of every sync on the disk of each server; zero for servers beyond the list.
    #[serde(default)]
    pub slow_disks: Vec<Nanos>,
    /// How often a sync takes a thousand times longer, in parts of a million.
    pub slow_sync_ppm: u64,
    /// How often a server crashes before a snapshot has its name, or before the name is synced, in parts of a million.
    #[serde(default)]
    pub name_crash_ppm: u64,
    /// How often a sync fails, which stops the server, in parts of a million.
    pub sync_error_ppm: u64,
    /// The mean duration of one round of the loop.
    pub round_mean: Nanos,
    /// The additional time of a round for each unit of `Node::total_work`.
    #[serde(default)]
    pub work_price: Nanos,
    /// Whether the node waits for the syncs of a fast disk, and a slow disk holds up reads.
    #[serde(default)]
    pub disk_blocks: bool,
    /// The most inputs in one round.
    pub inputs_max: usize,
    /// How often a chunk of a snapshot is dropped because too many wait, in parts of a million.
    #[serde(default)]
    pub chunk_drop_ppm: u64,
    /// Whether outputs to different destinations are carried out in any order.
    pub shuffle: bool,
    /// The size of a log segment in bytes.
    pub segment_bytes: u64,
    /// The quorum-only server, if there is one.
    #[serde(default)]
    pub arbiter: Option<usize>,
    /// The number of servers that are members at first; all if none.
    #[serde(default)]
    pub founders: Option<usize>,
    /// Whether hosts know the date. Otherwise the number of a start only counts the starts.
    #[serde(default)]
    pub dated: bool,
    /// Whether servers are at sites, and operators say where the leader should be.
    pub located: bool,
    /// Limits for snapshots and catching up.
    pub snapshots: SnapshotKnobs,
    /// The limits of the core, some of which may be tiny.
    #[serde(default)]
    pub limits: TinyLimits,
    /// The faults of the history on disk. Without them, servers have no history and no wall clock.
    #[serde(default)]
    pub history: Option<HistoryKnobs>,
    /// The upgrades of the servers. Without them, the cluster is founded at the latest level.
    #[serde(default)]
    pub upgrade: Option<UpgradeKnobs>,
}

impl HostKnobs {
    fn without_faults(rand: &mut Rand) -> Self {
        Self {
            sync_min: 20_000,
            sync_mean: rand.log_uniform(20_000, 2 * MS),
            slow_disks: Vec::new(),
            slow_sync_ppm: 0,
            sync_error_ppm: 0,
            name_crash_ppm: 0,
            round_mean: 10_000,
            work_price: 0,
            disk_blocks: false,
            chunk_drop_ppm: 0,
            inputs_max: 64,
            shuffle: false,
            segment_bytes: 4096 * rand.range(16, 64),
            arbiter: None,
            founders: None,
            dated: false,
            located: false,
            snapshots: SnapshotKnobs::draw(rand),
            limits: TinyLimits::default(),
            history: None,
            upgrade: None,
        }
    }
}

/// A fault that the nemesis can cause.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// A server crashes at one of its next effects.
    Crash,
    /// The leader crashes at one of its next effects.
    CrashLeader,
    /// All servers lose power at once.
    PowerCut,
    /// A server loses power in some of its next writes to the log, and in those that repair the log.
    PowerCutsInWrites,
    /// A server's process is paused.
    Pause,
    /// The leader's process is paused, for about as long as an election takes.
    PauseLeader,
    /// The processes of all servers are paused.
    PauseAll,
    /// A server's process is paused for longer than answers are remembered.
    PauseLong,
    /// A balancer holds back the requests for one server, for some seconds.
    HoldRequests,
    /// The same, for longer than answers are remembered.
    HoldRequestsLong,
    /// A server crashes again and again, soon after each start.
    RestartLoop,
    /// A server's rounds take a hundred times longer.
    SlowCpu,
    /// A server's disk takes a thousand times longer.
    SlowDisk,
    /// A server is disconnected from all others.
    Isolate,
    /// The leader is disconnected from all others.
    IsolateLeader,
    /// One direction of one link is cut.
    CutOneWay,
    /// Some links are cut.
    CutSome,
    /// All links are cut, so there is no quorum.
    CutAll,
    /// All links are repaired.
    Mend,
    /// A link stalls, and then delivers everything at once.
    Clog,
    /// Links stall one by one, and recover in another order.
    Swizzle,
    /// Some links fail and recover in turns.
    Flap,
    /// A server reads the messages of the others one by one, slowly.
    SlowReader,
    /// Large frames of a server are lost.
    BlackHole,
    /// An operator asks for another leader.
    HandOver,
    /// Operators ask all servers for other leaders at once.
    HandOverStorm,
    /// An observer that is to become a voter is disconnected.
    StuckLearner,
    /// An operator adds a server, which first catches up.
    AddMember,
    /// An operator invites a server, which asks to join, or approves one that asked.
    Invite,
    /// An operator removes a server.
    RemoveMember,
    /// An operator replaces a server by a new one.
    ReplaceMember,
    /// An operator gives a server another role.
    ChangeRole,
    /// An operator drains a server, or ends that.
    Drain,
    /// An operator cancels a change of a member.
    TakeBack,
    /// An operator closes the zone of the clients for a while.
    CloseZone,
    /// An operator gives a user a right, or removes it.
    ChangeRight,
    /// A server loses its data directory, and comes back with an empty one under its old number.
    Wipe,
    /// A server's disk is copied, or replaced by an earlier copy.
    SetBack,
    /// The same for a follower, which then restarts more than once.
    SetBackAndRestart,
    /// A bit on a server's disk changes.
    Damage,
    /// A server's disk is nearly full, or has room again.
    LowSpace,
    /// The disks of all servers are nearly full, or have room again.
    LowSpaces,
    /// The one bad clock jumps ahead.
    ClockJump,
    /// The one bad clock steps back.
    ClockBack,
    /// The one bad clock runs at a wrong rate.
    ClockRate,
    /// The one bad clock stands still for a while.
    ClockFreeze,
    /// An operator raises or lowers the election timeout.
    ChangeElectionTimeout,
}

/// The options of the nemesis, which causes faults.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct NemesisKnobs {
    /// The mean time between two faults; no faults if none. Only the list of faults depends on it.
    #[serde(skip)]
    pub every: Option<Nanos>,
    /// The possible faults, with weights. Only the list of faults depends on them.
    #[serde(skip)]
    pub troubles: Vec<(Fault, u64)>,
    /// The mean time after which an operator closes the zone again; never if none. Only the list of faults depends on it.
    #[serde(skip)]
    pub closes_every: Option<Nanos>,
    /// The mean time after which requests are held back again; never if none. Only the list of faults depends on it.
    #[serde(skip)]
    pub holds_every: Option<Nanos>,
    /// The mean time for which a crashed server stays down.
    pub down_mean: Nanos,
    /// The mean duration of a pause, a partition or a clogged link.
    pub stall_mean: Nanos,
}

/// All options and lists of a run, drawn before its first event.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Plan {
    /// The number of servers.
    pub servers: usize,
    /// The duration of the safety phase, with faults.
    pub safety: Nanos,
    /// The duration of the liveness phase, in which a majority is healthy.
    pub liveness: Nanos,
    /// The network.
    pub net: NetKnobs,
    /// The clients.
    pub load: LoadKnobs,
    /// Hosts and disks.
    pub host: HostKnobs,
    /// The faults.
    pub nemesis: NemesisKnobs,
    /// The server whose clock may be out of its specification.
    pub bad_clock: Option<usize>,
    /// How much too fast the bad clock runs while its server follows, in parts of a million.
    #[serde(default)]
    pub bent_ppm: Option<i64>,
    /// Whether leases without renewals must end in true time soon after their ttl.
    pub lateness: bool,
    /// Whether clients wait only for holders, because all want one lock at a time.
    #[serde(default)]
    pub lines: bool,
    /// The faults, in order.
    pub faults: Vec<PlannedFault>,
    /// When each client decides what to do next.
    pub wishes: Vec<DecisionSchedule>,
    /// Whether stable patterns of failures follow one another.
    pub graphs: bool,
    /// The number of users that clients act as. With zero users they need no rights, like programs on the server's machine.
    #[serde(default)]
    pub users: usize,
    /// Whether they sign in, instead of using stored keys.
    #[serde(default)]
    pub signs_in: bool,
    /// Whether they are services, which act on behalf of a user of their own.
    #[serde(default)]
    pub delegates: bool,
    /// Whether an admin removes users and keys, and changes settings.
    #[serde(default)]
    pub changes_settings: bool,
    /// Whether there are several groups. Such a run takes from the plan only whether clients share environments or devices.
    #[serde(default)]
    pub groups: bool,
    /// The highest election timeout that an operator sets.
    #[serde(default)]
    pub election_timeout_max: ElectionTimeout,
}

impl Plan {
    fn set_up_pauses(&mut self) {
        self.set_faults(2 * SECOND, &[(Fault::Pause, 3), (Fault::PauseAll, 1)]);
        self.nemesis.stall_mean = 3 * SECOND;
    }

    /// The plan that `seed` draws.
    pub fn draw(scenario: Scenario, seed: u64) -> Self {
        let mut rand = Rand::stream(seed, "knobs");
        let mut plan = Self::without_faults(&mut rand);
        match scenario {
            Scenario::Calm => {}
            Scenario::Groups => return plan.with_groups(),
            Scenario::GroupEnvironments => return Self::with_environments(seed).with_groups(),
            Scenario::Pools => return Self::with_pools(seed),
            Scenario::Devices => return Self::with_devices(seed),
            Scenario::GroupDevices => return Self::with_devices(seed).with_groups(),
            Scenario::SignIn => return Self::with_sign_in(seed),
            Scenario::Administration => return Self::with_administration(seed),
            Scenario::Upgrades => return Self::with_upgrades(seed),
            Scenario::Work => return Self::with_limits_and_queues(seed),
            Scenario::Environments => return Self::with_environments(seed),
            Scenario::History => return Self::with_history(seed),
            Scenario::Closures => return Self::with_closures(seed),
            Scenario::ElectionTimeouts => return Self::with_election_timeouts(seed),
            Scenario::IdleTimes => return Self::with_idle_times(seed),
            Scenario::Lite => plan.set_up_crashes_only(&mut rand),
            Scenario::Swarm => {
                plan.set_up_swarm(&mut rand);
                plan.draw_bandwidth(seed);
                plan.draw_server_distance(seed);
                plan.draw_request_delays(seed);
                plan.apply_tiny_limits(TinyLimits::draw(seed));
            }
            Scenario::Tiny => {
                plan.set_up_swarm(&mut rand);
                plan.draw_bandwidth(seed);
                plan.apply_tiny_limits(TinyLimits::draw_all(seed));
            }
            Scenario::Clocks => plan.set_up_clocks(&mut rand),
            Scenario::IdleFailover => plan.set_up_idle_failover(&mut rand),
            Scenario::Pauses => plan.set_up_pauses(),
            Scenario::PowerCuts => plan.set_up_power_cuts(),
            Scenario::LaggingCandidate => plan.set_up_lagging_candidate(&mut rand),
            Scenario::StaleLeader => {
                plan.set_faults(800 * MS, &[(Fault::IsolateLeader, 4), (Fault::Mend, 3)]);
                plan.load.read_ppm = 500_000;
            }
            Scenario::Duels => plan.set_up_rival_candidates(&mut rand),
            Scenario::Echoes => plan.set_up_late_messages(),
            Scenario::Sleepers => plan.set_up_paused_leaders(),
            Scenario::Far => plan.set_up_far_servers(&mut rand),
            Scenario::Crowd => plan.set_up_contention(&mut rand),
            Scenario::OldDisks => plan.set_up_disk_rollbacks(&mut rand),
            Scenario::Castaway => plan.set_up_long_isolation(&mut rand),
            Scenario::Rights => plan.set_up_rights_changes(&mut rand),
            Scenario::Arbiter => plan.set_up_arbiter(&mut rand),
            Scenario::Members => plan.set_up_member_changes(&mut rand),
            Scenario::Roles => plan.set_up_role_changes(&mut rand),
            Scenario::LateRequests => plan.set_up_late_requests(&mut rand),
            Scenario::SecondFailures => plan.set_up_second_failures(&mut rand),
            Scenario::Backlog => plan.set_up_backlog(&mut rand),
            Scenario::LateRights => plan.set_up_late_rights(&mut rand),
            Scenario::SerialLoad => plan.set_up_serial_load(&mut rand),
            Scenario::Outage => plan.set_up_outage(),
            Scenario::ColdFollower => plan.set_up_cold_follower(&mut rand),
            Scenario::FullDisks => plan.set_up_full_disks(&mut rand),
            Scenario::Graphs => plan.set_up_failure_patterns(&mut rand),
            Scenario::BlackHoles => {
                plan.set_faults(SECOND, &[(Fault::BlackHole, 3), (Fault::Mend, 1)]);
            }
        }
        plan.draw_processing_times(scenario, seed);
        plan.draw_faults_and_decisions(seed);
        plan
    }

    fn with_groups(self) -> Self {
        Self {
            groups: true,
            ..self
        }
    }

    fn set_up_lagging_candidate(&mut self, rand: &mut Rand) {
        let troubles = [
            (Fault::IsolateLeader, 3),
            (Fault::Isolate, 3),
            (Fault::Mend, 2),
        ];
        self.set_faults(700 * MS, &troubles);
        self.use_frequent_snapshots();
        self.host.shuffle = true;
        self.host.limits.batch_bytes = rand.chance(500_000).then_some(1);
        self.net.drop_ppm = 20_000;
    }

    fn set_faults(&mut self, every: Nanos, troubles: &[(Fault, u64)]) {
        self.nemesis.every = Some(every);
        self.nemesis.troubles = troubles.to_vec();
    }

    fn without_faults(rand: &mut Rand) -> Self {
        Self {
            servers: 3,
            safety: 12 * SECOND,
            liveness: 16 * SECOND,
            net: NetKnobs {
                delay_min: 50_000,
                delay_mean: rand.log_uniform(50_000, 2 * MS),
                codec: rand.chance(250_000),
                ..NetKnobs::default()
            },
            load: LoadKnobs {
                clients: rand.range(4, 10) as usize,
                keys: rand.range(2, 8) as usize,
                think: rand.log_uniform(20 * MS, 150 * MS),
                hold: rand.log_uniform(30 * MS, 600 * MS),
                timeout: 600 * MS,
                ttl_ms: (600, 6_000),
                wait_ppm: 500_000,
                shared_ppm: 250_000,
                modes_ppm: 80_000,
                reenter_ppm: 150_000,
                many_ppm: 100_000,
                renew_ppm: 0,
                forget_ppm: 80_000,
                duplicate_ppm: 30_000,
                hang_up_ppm: 10_000,
                asks_again: false,
                crash_ppm: 1_000,
                vanish_ppm: 0,
                forge_ppm: 20_000,
                force_ppm: 4_000,
                convert_ppm: 20_000,
                delay_ppm: 100_000,
                read_ppm: 150_000,
                work_ppm: 0,
                environment_ppm: 0,
                pool_ppm: 0,
                sets_two_taints: false,
                passes_gates: false,
                sends_selectors: false,
            },
            host: HostKnobs::without_faults(rand),
            nemesis: NemesisKnobs {
                down_mean: 500 * MS,
                stall_mean: 800 * MS,
                ..NemesisKnobs::default()
            },
            bad_clock: None,
            bent_ppm: None,
            lateness: false,
            lines: false,
            faults: Vec::new(),
            wishes: Vec::new(),
            graphs: false,
            users: 0,
            signs_in: false,
            delegates: false,
            changes_settings: false,
            groups: false,
            election_timeout_max: ElectionTimeout::default(),
        }
    }

    fn set_up_power_cuts(&mut self) {
        self.set_faults(SECOND, &[(Fault::PowerCut, 3), (Fault::Crash, 1)]);
        self.nemesis.down_mean = 100 * MS;
        self.host.sync_mean = 5 * MS;
    }

    fn set_up_outage(&mut self) {
        self.safety = 40 * SECOND;
        self.set_faults(6 * SECOND, &[(Fault::CutAll, 2), (Fault::Mend, 1)]);
    }

    /// In half of the cases the bad clock is that of the leader.
    fn set_up_clocks(&mut self, rand: &mut Rand) {
        let troubles = [
            (Fault::ClockRate, 6),
            (Fault::ClockJump, 1),
            (Fault::ClockBack, 1),
            (Fault::ClockFreeze, 1),
            (Fault::CrashLeader, 1),
            (Fault::Isolate, 1),
            (Fault::Mend, 2),
        ];
        self.set_faults(rand.log_uniform(300 * MS, 2 * SECOND), &troubles);
        self.bad_clock = Some(rand.index(self.servers));
        self.nemesis.down_mean = 200 * MS;
        self.load.ttl_ms = (600, 2_000);
        self.load.forget_ppm = 500_000;
    }

    fn set_up_idle_failover(&mut self, rand: &mut Rand) {
        self.safety = 120 * SECOND;
        self.load.clients = 4;
        self.load.keys = 4;
        self.load.think = 20 * SECOND;
        self.load.ttl_ms = (15_000, 25_000);
        self.load.forget_ppm = 900_000;
        self.load.read_ppm = 0;
        self.load.forge_ppm = 0;
        self.load.hang_up_ppm = 0;
        self.set_faults(6 * SECOND, &[(Fault::CrashLeader, 1)]);
        self.nemesis.down_mean = 300 * MS;
        self.lateness = true;
        if rand.chance(500_000) {
            self.bad_clock = Some(rand.index(self.servers));
            self.bent_ppm = Some(rand.range(0, 1_000_000) as i64 - 500_000);
            // One voter must always answer before the other, and the other within T_e; or the slower of two clocks counts
            // (docs/internals/consensus.md, "Agreed time").
            self.net.asymmetry = 30;
            self.net.delay_mean = self.net.delay_mean.min(MS / 2);
        }
    }

    /// There are no other faults, so that the bound of each pattern can be kept.
    fn set_up_failure_patterns(&mut self, rand: &mut Rand) {
        self.graphs = true;
        self.servers = if rand.chance(500_000) { 3 } else { 5 };
        self.safety = 80 * SECOND;
        self.net.delay_mean = rand.log_uniform(50_000, MS);
        self.host.sync_mean = rand.log_uniform(20_000, MS);
        self.load.clients = 12;
        self.load.think = 20 * MS;
        self.load.hold = 30 * MS;
        self.load.timeout = 200 * MS;
        self.load.crash_ppm = 0;
        self.nemesis.down_mean = 3_600 * SECOND;
    }

    fn set_up_far_servers(&mut self, rand: &mut Rand) {
        self.set_up_crashes_only(rand);
        self.nemesis.every = self.nemesis.every.map(|every| every.max(2 * SECOND));
        self.net.distance = FAR;
        self.load.timeout = 2 * SECOND;
        self.servers = if rand.chance(500_000) { 3 } else { 5 };
        // A promise needs four syncs, so elections take longer than voters wait.
        let mut disk = || {
            let is_slow = rand.chance(500_000);
            if is_slow {
                rand.range(20 * MS, SLOW_SYNC)
            } else {
                0
            }
        };
        self.host.slow_disks = (0..self.servers).map(|_| disk()).collect();
    }
}
