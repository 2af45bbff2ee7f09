//! Starts the servers of lost groups again, which their operator should have stopped for good.

use super::GroupWorld;
use super::founder::power_on;
use super::tasks::Simulation;
use crate::run::coverage::Mark;
use crate::scenario::SECOND;
use tenure_core::config::{GroupStage, SharedConfig};
use tenure_core::groups::Superseded;

impl GroupWorld {
    pub(super) fn stop_superseded(&mut self, server: usize, reason: &Superseded) {
        let is_lost = self.servers[server]
            .cluster()
            .is_some_and(|it| self.checks.is_lost(it));
        let detail = || format!("server {server}: {reason}");
        self.errors
            .check(is_lost, "only a lost group is superseded", detail);
        self.marks.hit(Mark::OldServerStopped);
        self.stop_server_for_good(server);
    }

    /// Whether a group whose servers `old` lists runs, and knows that `old` is of a lost group.
    fn has_witness_against(&self, old: &SharedConfig) -> bool {
        let directory = old.directory();
        let Some(home) = self.checks.config_of(self.home) else {
            return false;
        };
        let listed = home.directory().groups().get(&directory.own_group());
        let is_listed = listed.is_some_and(|it| it.cluster() == old.cluster())
            && home.directory().stage_of(directory.own_group()) != GroupStage::Forgotten;
        let can_tell = !directory.is_home() || home.directory().is_upgraded();
        let runs = |server: usize| {
            let shared = self.servers[server].shared_config();
            shared.is_some_and(|it| {
                it.directory().has_first_copy() && it.home_cluster() == old.home_cluster()
            })
        };
        let others = directory
            .groups()
            .iter()
            .filter(|(id, _)| **id != directory.own_group() && directory.is_running(**id));
        let mut servers = others.flat_map(|(_, group)| group.servers());
        !is_listed
            && can_tell
            && directory.has_first_copy()
            && servers.any(|it| runs(super::servers::address_of(it)))
    }
}

/// Runs when all else is at rest. Some servers are cut off at first, and learn of their end later.
pub(super) async fn bring_back_one_group(sim: &Simulation) {
    let lost = sim.world().checks.lost_clusters();
    let Some(cluster) = sim.choose(&lost) else {
        return;
    };
    let is_cut_off = sim.chance(500_000);
    let mut doomed = Vec::new();
    let servers = sim.world().servers_of(cluster);
    for server in servers {
        let known = sim.world().servers[server].config.clone();
        if known.is_some_and(|it| sim.world().has_witness_against(it.shared())) {
            let until = sim.now() + 3 * SECOND;
            sim.world().servers[server].isolated_until = if is_cut_off { until } else { 0 };
            sim.world().servers[server].is_being_replaced = true; // it may learn of its removal first
            power_on(sim, server);
            doomed.push(server);
        }
    }
    let has_stopped = |world: &GroupWorld| {
        doomed
            .iter()
            .all(|it| world.servers[*it].start.is_multiple_of(2))
    };
    for _ in 0..if is_cut_off { 90 } else { 20 } {
        if has_stopped(&sim.world()) {
            return;
        }
        sim.sleep(SECOND / 10).await;
    }
    let detail = format!("servers {doomed:?}");
    sim.world()
        .errors
        .record("the servers of a replaced group stop", detail);
}
