//! Faults of processes and of the network. One of each kind may be under way at a time.

use crate::clients::{Shared, random_ms};
use crate::cluster::{Cluster, SPARE};
use crate::crowd::Crowd;
use crate::marks::Mark;
use madsim::net::NetSim;
use madsim::rand::{Rng as _, thread_rng};
use madsim::runtime::{Handle, NodeHandle};
use std::cell::Cell;
use std::ops::Range;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::clock;

const LATENCY: Range<Duration> = Duration::from_millis(1)..Duration::from_millis(8);
const SLOW: Range<Duration> = Duration::from_millis(20)..Duration::from_millis(150);

/// The longest wait for the right moment of a fault.
const TRIGGER_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Faults<'a> {
    cluster: &'a Cluster,
    clients: &'a [NodeHandle],
    crowd: &'a Crowd,
    shared: &'a Shared,
    under_way: Cell<u8>,
}

impl<'a> Faults<'a> {
    /// Causes faults for a time, and repairs them all.
    pub(crate) async fn inject(
        cluster: &'a Cluster,
        clients: &'a [NodeHandle],
        crowd: &'a Crowd,
        shared: &'a Shared,
        duration: Duration,
    ) {
        let faults = Self {
            cluster,
            clients,
            crowd,
            shared,
            under_way: Cell::new(0),
        };
        let end = clock::now().plus(duration);
        tokio::join!(
            faults.inject_into_processes(end),
            faults.inject_into_network(end)
        );
    }

    async fn inject_into_processes(&self, end: HostTime) {
        while clock::now() < end {
            clock::sleep(random_ms(50, 4000)).await;
            match thread_rng().gen_range(0..7) {
                0..4 => self.kill().await,
                4..6 => self.kill_all_after_grant().await,
                _ => self.pause().await,
            }
        }
    }

    async fn inject_into_network(&self, end: HostTime) {
        while clock::now() < end {
            clock::sleep(random_ms(50, 4000)).await;
            match thread_rng().gen_range(0..8) {
                0..2 => self.partition_pair().await,
                2..4 => self.isolate().await,
                4 => self.slow_down().await,
                5 => self.disconnect_clients().await,
                _ => self.send_crowd().await,
            }
        }
    }

    /// Lets a fault last for a while.
    async fn endure(&self, fault: Mark) {
        fault.hit();
        Mark::FaultsOverlap.hit_if(self.under_way.get() > 0);
        self.under_way.update(|count| count + 1);
        clock::sleep(random_ms(50, 2500)).await;
        self.under_way.update(|count| count - 1);
    }

    /// A server for the next fault, in half of the cases the leader.
    fn pick_victim(&self) -> u64 {
        let leader = self.cluster.leader().filter(|_| thread_rng().gen_bool(0.5));
        leader.unwrap_or_else(|| thread_rng().gen_range(1..=SPARE))
    }

    fn pick_clients(&self) -> &NodeHandle {
        &self.clients[thread_rng().gen_range(0..self.clients.len())]
    }

    async fn kill(&self) {
        let victim = self.pick_victim();
        let fault = match self.cluster.leader() == Some(victim) {
            true => Mark::LeaderKilled,
            false => Mark::FollowerKilled,
        };
        Handle::current().kill(self.cluster.machine(victim));
        self.endure(fault).await;
        Handle::current().restart(self.cluster.machine(victim));
    }

    /// Kills all servers at the worst moment, when a client has just learned that its static lock was
    /// granted. If a majority of disks had not synced the grant by then, the servers can't keep their
    /// promise.
    async fn kill_all_after_grant(&self) {
        if clock::timeout(TRIGGER_TIMEOUT, self.shared.await_static_grant())
            .await
            .is_none()
        {
            return; // the cluster does not serve at present
        }
        (1..=SPARE).for_each(|node| Handle::current().kill(self.cluster.machine(node)));
        self.endure(Mark::AllKilled).await;
        (1..=SPARE).for_each(|node| Handle::current().restart(self.cluster.machine(node)));
    }

    async fn pause(&self) {
        let victim = self.cluster.machine(self.pick_victim());
        Handle::current().pause(victim);
        self.endure(Mark::ServerPaused).await;
        Handle::current().resume(victim);
    }

    /// In one direction, or in both.
    async fn partition_pair(&self) {
        let victim = self.pick_victim();
        let one = self.cluster.machine(victim);
        let other = self
            .cluster
            .machine((victim + thread_rng().gen_range(0..SPARE - 1)) % SPARE + 1);
        let net = NetSim::current();
        net.clog_link(one, other);
        if thread_rng().gen_bool(0.5) {
            net.clog_link(other, one);
        }
        self.endure(Mark::PairPartitioned).await;
        net.unclog_link(one, other);
        net.unclog_link(other, one);
    }

    async fn isolate(&self) {
        let victim = self.cluster.machine(self.pick_victim());
        let net = NetSim::current();
        match thread_rng().gen_range(0..3) {
            0 => net.clog_node(victim),
            1 => net.clog_node_in(victim),
            _ => net.clog_node_out(victim),
        }
        self.endure(Mark::ServerIsolated).await;
        net.unclog_node(victim);
    }

    async fn slow_down(&self) {
        let net = NetSim::current();
        net.update_config(|config| config.send_latency = SLOW);
        self.endure(Mark::SlowNetwork).await;
        net.update_config(|config| config.send_latency = LATENCY);
    }

    /// Disconnects clients for long enough that their locks are granted to others, which must not
    /// happen too early.
    async fn disconnect_clients(&self) {
        let machine = self.pick_clients().id();
        let net = NetSim::current();
        net.clog_node(machine);
        clock::sleep(Duration::from_secs(5)).await;
        self.endure(Mark::ClientsIsolated).await;
        net.unclog_node(machine);
    }

    async fn send_crowd(&self) {
        Mark::Crowd.hit();
        self.crowd.arrive_and_give_up(self.pick_victim()).await;
    }
}
