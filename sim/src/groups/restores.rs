//! Loses all servers of a group, and restores it from an earlier backup as the manual says.

use super::founder::make_snapshot;
use super::home_sync::read_group;
use super::memory_disk::{MemoryDisk, SnapshotFile};
use super::servers::address_of;
use super::tasks::Simulation;
use super::{FAULTS_END, GroupWorld};
use crate::Nanos;
use crate::run::coverage::Mark;
use crate::scenario::{MS, SECOND};
use std::time::Duration;
use tenure_core::base::ids::{ClusterId, ServerGroupId};
use tenure_core::config::{Change, GroupChange, HomeRestore, SharedConfig};
use tenure_core::machine::{Machine, RestoreTimes};

/// After this time an operator stops the servers of a silent group for good, and forgets it.
const SILENCE_TIMEOUT: Nanos = 3 * SECOND;

struct Backup {
    machine: Machine,
    taken: Duration,
}

impl GroupWorld {
    fn stop_for_good(&mut self, cluster: ClusterId) {
        self.checks.on_cluster_lost(cluster);
        for server in self.servers_of(cluster) {
            self.crash(server);
            self.servers[server].is_stopped_for_good = true;
        }
    }

    /// The servers of other groups than home that have started, and are not lost.
    fn servers_of_other_groups(&self) -> Vec<usize> {
        let all = self.members.iter().filter(|((it, _), _)| *it != self.home);
        let all = all.map(|(_, server)| *server);
        all.filter(|it| !self.servers[*it].is_founder && !self.servers[*it].is_stopped_for_good)
            .collect()
    }
}

/// Waits for some time, and then often for the next step of a move.
async fn wait_for_any_step(sim: &Simulation, longest: Nanos) {
    sim.sleep(sim.draw(MS, longest)).await;
    let skipped = sim.world().rand.below(12);
    let steps = sim.world().checks.move_steps + skipped;
    while sim.now() < FAULTS_END && sim.world().checks.move_steps < steps {
        sim.sleep(MS).await;
    }
}

pub(super) async fn lose_and_restore_group(sim: Simulation) {
    wait_for_any_step(&sim, 8 * SECOND).await;
    let Some(backup) = take_backup(&sim).await else {
        return;
    };
    wait_for_any_step(&sim, 4 * SECOND).await;
    let shared = backup.machine.shared_config();
    let is_home = shared.directory().is_home();
    let has_other_group = !sim.world().servers_of_other_groups().is_empty();
    let can_join = has_other_group && !shared.directory().is_empty();
    if sim.world().checks.is_lost(shared.cluster()) || is_home && !can_join {
        return;
    }
    sim.world().stop_for_good(shared.cluster());
    let member = sim.world().add_server(1);
    let cluster = shared.cluster().successor(sim.now().to_be_bytes());
    let genesis = SharedConfig::genesis(cluster, vec![member]).expect("one voter is a cluster");
    let restored = match is_home {
        true => ask_other_groups(&sim, &backup.machine).await,
        false => Some(register_at_home(&sim, shared, &genesis).await),
    };
    let mut world = sim.world();
    let (taken, now) = (backup.taken, world.date());
    let times = RestoreTimes { taken, now };
    let machine = match restored {
        Some(shared) => backup.machine.into_restored_group(shared, &genesis, times),
        None => backup.machine.into_restored_cluster(&genesis, times),
    };
    let (server, mut machine) = (
        address_of(&genesis.members()[0]),
        machine.expect("the clock is right"),
    );
    world.servers[server].disk = MemoryDisk::with_snapshot(SnapshotFile::of(&mut machine));
    world.assign_servers(&genesis);
    world.home = if is_home { cluster } else { world.home };
    world.marks.hit(if is_home {
        Mark::HomeRestored
    } else {
        Mark::GroupRestored
    });
    world.power_on(server);
}

async fn take_backup(sim: &Simulation) -> Option<Backup> {
    let mut servers = sim.world().servers_of_other_groups();
    let (home, taken) = {
        let world = sim.world();
        (world.servers_of(world.home), world.date())
    };
    servers.extend(home);
    let server = sim.choose(&servers)?;
    let id = make_snapshot(sim, server).await?;
    let world = sim.world();
    let machine = world.servers[server]
        .disk
        .snapshot(id)?
        .restore(world.limits.machine);
    Some(Backup { machine, taken })
}

/// `None` if no other group is left, so that home is restored alone.
async fn ask_other_groups(sim: &Simulation, backup: &Machine) -> Option<SharedConfig> {
    let (config, mut forgotten) = ((backup.shared_config().clone(), backup.stamp()), Vec::new());
    loop {
        let servers = sim.world().servers_of_other_groups();
        let Some(joined) = sim.choose(&servers) else {
            let clusters = Vec::from_iter(sim.world().members.keys().map(|(it, _)| *it));
            clusters
                .into_iter()
                .for_each(|it| sim.world().stop_for_good(it));
            return None;
        };
        let mut restore = HomeRestore::new(config.clone(), forgotten.clone());
        if !sim
            .read_config(joined)
            .await
            .is_some_and(|it| restore.add_answer(it))
        {
            continue;
        }
        let until = sim.now() + SILENCE_TIMEOUT;
        while let Some(group) = restore.unanswered_groups().pop() {
            if let Some((_, answer)) = read_group(sim, &group).await {
                restore.add_answer(answer);
            } else if sim.now() > until {
                sim.world().stop_for_good(group.cluster());
                sim.world().marks.hit(Mark::GroupForgotten);
                forgotten.push(group.name().to_owned());
                break;
            }
            sim.sleep(10 * MS).await;
        }
        if let Some(restored) = restore.finish() {
            return Some(restored);
        }
    }
}

async fn register_at_home(
    sim: &Simulation,
    backup: &SharedConfig,
    genesis: &SharedConfig,
) -> SharedConfig {
    let (id, cluster, until) = (
        backup.directory().own_group(),
        genesis.cluster(),
        sim.now() + SILENCE_TIMEOUT,
    );
    let next_change = |home: &SharedConfig| {
        let directory = home.directory();
        if directory.groups().get(&id)?.cluster() == cluster {
            return None;
        }
        let undecided = directory
            .running_move()
            .filter(|it| it.source() == id && sim.now() > until);
        let forget = undecided.and_then(|it| forget_group(sim, home, it.plan().target));
        let restore = GroupChange::Restore(id, cluster, genesis.members()[0].clone());
        let change = home.move_end_in(&backup.group_status()).or(forget);
        if change.is_none() {
            assert_eq!(home.zone_newer_in(backup), None, "home refuses the backup");
        }
        Some(Change::Group(change.unwrap_or(restore)))
    };
    sim.change_home(next_change).await;
    backup.for_restored_group(cluster)
}

fn forget_group(sim: &Simulation, home: &SharedConfig, id: ServerGroupId) -> Option<GroupChange> {
    let group = home
        .directory()
        .groups()
        .get(&id)
        .filter(|it| !it.servers().is_empty())?;
    let mut world = sim.world();
    world.stop_for_good(group.cluster());
    world.marks.hit(Mark::GroupForgotten);
    Some(GroupChange::Forget(id))
}
