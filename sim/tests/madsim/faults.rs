//! Faults, one after another, each for a while.

use crate::clients::Shared;
use crate::cluster::{Cluster, SERVERS};
use madsim::net::NetSim;
use madsim::rand::{Rng as _, thread_rng};
use madsim::runtime::{Handle, NodeHandle};
use std::time::Duration;
use tenure_rt::clock;

const LATENCY: std::ops::Range<Duration> = Duration::from_millis(1)..Duration::from_millis(8);
const SLOW: std::ops::Range<Duration> = Duration::from_millis(20)..Duration::from_millis(150);

/// The longest wait for the right moment of a fault.
const TRIGGER_TIMEOUT: Duration = Duration::from_secs(2);

/// How often each fault occurred.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(crate) struct FaultCounts {
    /// The leader was killed.
    pub(crate) leader_kills: u64,
    /// Another server was killed.
    pub(crate) follower_kills: u64,
    /// All servers were killed at once.
    pub(crate) blackouts: u64,
    /// Two servers were disconnected from each other, in one direction or both.
    pub(crate) partings: u64,
    /// A server was disconnected from all machines.
    pub(crate) lonely: u64,
    /// A server was paused, as by SIGSTOP.
    pub(crate) pauses: u64,
    /// The network was slow.
    pub(crate) slow: u64,
    /// A machine with clients was disconnected for longer than a lock lives.
    pub(crate) lonely_clients: u64,
}

impl FaultCounts {
    /// Whether each fault occurred.
    pub(crate) fn all_happened(&self) -> bool {
        let kills = [self.leader_kills, self.follower_kills, self.blackouts];
        let parts = [self.partings, self.lonely, self.lonely_clients];
        let delays = [self.pauses, self.slow];
        let mut all = kills.iter().chain(&parts).chain(&delays);
        all.all(|count| *count > 0)
    }

    pub(crate) const fn add(&mut self, other: &Self) {
        self.leader_kills += other.leader_kills;
        self.follower_kills += other.follower_kills;
        self.blackouts += other.blackouts;
        self.partings += other.partings;
        self.lonely += other.lonely;
        self.pauses += other.pauses;
        self.slow += other.slow;
        self.lonely_clients += other.lonely_clients;
    }
}

fn servers() -> std::ops::Range<usize> {
    0..usize::try_from(SERVERS).expect("there are three")
}

async fn sleep_randomly() {
    let ms = thread_rng().gen_range(50..2500);
    clock::sleep(Duration::from_millis(ms)).await;
}

/// Causes faults for the time `duration`. Each one is repaired before the next.
pub(crate) async fn inject_faults(
    cluster: &Cluster,
    clients: &[NodeHandle],
    shared: &Shared,
    duration: Duration,
) -> FaultCounts {
    let end = clock::now().plus(duration);
    let mut faults = FaultCounts::default();
    while clock::now() < end {
        sleep_randomly().await;
        match thread_rng().gen_range(0..14) {
            0..4 => kill(cluster, &mut faults).await,
            4..6 => kill_all_after_grant(cluster, shared, &mut faults).await,
            6..8 => partition_pair(cluster, &mut faults).await,
            8..10 => isolate(cluster, &mut faults).await,
            10 => pause(cluster, &mut faults).await,
            11 => slow_down(&mut faults).await,
            _ => disconnect_clients(clients, &mut faults).await,
        }
    }
    faults
}

/// A server for the next fault, at least in half of the cases the leader.
fn pick_victim(cluster: &Cluster) -> usize {
    let any = thread_rng().gen_range(servers());
    let leader = cluster.leader().unwrap_or(any);
    if thread_rng().gen_bool(0.5) {
        leader
    } else {
        any
    }
}

async fn kill(cluster: &Cluster, faults: &mut FaultCounts) {
    let victim = pick_victim(cluster);
    if cluster.leader() == Some(victim) {
        faults.leader_kills += 1;
    } else {
        faults.follower_kills += 1;
    }
    Handle::current().kill(cluster.machine(victim));
    sleep_randomly().await;
    Handle::current().restart(cluster.machine(victim));
}

/// Kills all servers at the worst moment, when a client has just learned that its static lock was
/// granted. If a majority of disks had not synced the grant by then, the servers can't keep their
/// promise.
async fn kill_all_after_grant(cluster: &Cluster, shared: &Shared, faults: &mut FaultCounts) {
    if clock::timeout(TRIGGER_TIMEOUT, shared.await_static_grant())
        .await
        .is_none()
    {
        return; // the cluster does not serve at present
    }
    faults.blackouts += 1;
    servers().for_each(|server| Handle::current().kill(cluster.machine(server)));
    sleep_randomly().await;
    servers().for_each(|server| Handle::current().restart(cluster.machine(server)));
}

async fn partition_pair(cluster: &Cluster, faults: &mut FaultCounts) {
    faults.partings += 1;
    let one = pick_victim(cluster);
    let other = (one + thread_rng().gen_range(1..servers().len())) % servers().len();
    let (one, other) = (cluster.machine(one), cluster.machine(other));
    let both = thread_rng().gen_bool(0.5);
    let net = NetSim::current();
    net.clog_link(one, other);
    if both {
        net.clog_link(other, one);
    }
    sleep_randomly().await;
    net.unclog_link(one, other);
    if both {
        net.unclog_link(other, one);
    }
}

async fn isolate(cluster: &Cluster, faults: &mut FaultCounts) {
    faults.lonely += 1;
    let victim = cluster.machine(pick_victim(cluster));
    let net = NetSim::current();
    match thread_rng().gen_range(0..3) {
        0 => net.clog_node(victim),
        1 => net.clog_node_in(victim),
        _ => net.clog_node_out(victim),
    }
    sleep_randomly().await;
    net.unclog_node(victim);
}

async fn pause(cluster: &Cluster, faults: &mut FaultCounts) {
    faults.pauses += 1;
    let victim = cluster.machine(pick_victim(cluster));
    Handle::current().pause(victim);
    sleep_randomly().await;
    Handle::current().resume(victim);
}

async fn slow_down(faults: &mut FaultCounts) {
    faults.slow += 1;
    let net = NetSim::current();
    net.update_config(|config| config.send_latency = SLOW);
    sleep_randomly().await;
    net.update_config(|config| config.send_latency = LATENCY);
}

/// Disconnects clients for long enough that their locks are granted to others, which must not
/// happen too early.
async fn disconnect_clients(clients: &[NodeHandle], faults: &mut FaultCounts) {
    faults.lonely_clients += 1;
    let machine = clients[thread_rng().gen_range(0..clients.len())].id();
    let net = NetSim::current();
    net.clog_node(machine);
    clock::sleep(Duration::from_secs(5)).await;
    sleep_randomly().await;
    net.unclog_node(machine);
}
