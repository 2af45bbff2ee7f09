//! Loses all servers of a group, and restores it from an earlier backup as the manual says.

use super::host::Host;
use super::memory_disk::{MemoryDisk, SnapshotFile};
use super::move_progress::{MovePhase, MoveProgress};
use super::servers::address_of;
use super::tasks::Simulation;
use super::{FAULTS_END, GroupWorld, LOAD_END, ZONES};
use crate::Nanos;
use crate::run::coverage::Mark;
use crate::scenario::{MS, SECOND};
use std::time::Duration;
use tenure_core::base::ids::{ClusterId, ServerGroupId};
use tenure_core::config::{ConfigAt, GroupStage, ServerGroup, SharedConfig};
use tenure_core::groups::{self, RestoreAttempt, RestoreRefusal};
use tenure_core::machine::{Machine, RestoreTimes};

/// After this time an operator stops the servers of a silent group for good, and forgets it.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(4);

const BACKUP_PHASES: [MovePhase; 6] = [
    MovePhase::Planned,
    MovePhase::Planned,
    MovePhase::Preparing,
    MovePhase::Paused,
    MovePhase::Paused,
    MovePhase::Committed,
];
/// Most losses follow the commit, of which other groups then know nothing.
const LOSS_PHASES: [MovePhase; 9] = [
    MovePhase::Planned,
    MovePhase::Preparing,
    MovePhase::Paused,
    MovePhase::Committed,
    MovePhase::Committed,
    MovePhase::TargetStarted,
    MovePhase::TargetStarted,
    MovePhase::TargetStarted,
    MovePhase::TargetStarted,
];

struct Backup {
    file: SnapshotFile,
    config: ConfigAt,
    taken: Duration,
    /// The true time of `taken`.
    requested_at: Nanos,
}

impl Backup {
    /// Runs the restore of a real server. `None` if the operator stops it, because it waits too long.
    async fn restore(
        &self,
        host: &Host,
        attempt: &mut RestoreAttempt,
        genesis: &SharedConfig,
    ) -> Option<Result<Machine, String>> {
        let build = |groups| {
            let world = host.sim.world();
            let times = RestoreTimes {
                taken: self.taken,
                now: world.date(),
                freeze: world.restore_freeze,
            };
            let saved = self.file.restore(world.limits.machine);
            let restored = match groups {
                Some(shared) => saved.into_restored_group(&shared, genesis, times),
                None => saved.into_restored_cluster(genesis, times),
            };
            Ok(restored.expect("the clock is right"))
        };
        let restore = attempt.run::<RestoreRefusal>(host, genesis, build);
        let result = groups::timeout(host, SILENCE_TIMEOUT, restore).await?;
        let refusal = result.as_ref().err();
        host.sim
            .world()
            .record(host.process.0, || format!("restore: {refusal:?}"));
        Some(result.map_err(|it| it.to_string()))
    }
}

impl GroupWorld {
    fn stop_for_good(&mut self, cluster: ClusterId) {
        self.checks.on_cluster_lost(cluster);
        for server in self.servers_of(cluster) {
            self.stop_server_for_good(server);
        }
    }

    /// The servers of other groups than home that have started, and are not lost.
    fn servers_of_other_groups(&self) -> Vec<usize> {
        let all = self.members.iter().filter(|((it, _), _)| *it != self.home);
        let all = all.map(|(_, server)| *server);
        all.filter(|it| !self.servers[*it].is_founder && !self.servers[*it].is_stopped_for_good)
            .collect()
    }

    /// The cluster of `group`, if that is another one than it is listed with.
    fn restored_cluster_of(&self, group: &ServerGroup) -> Option<ClusterId> {
        let cluster = self.checks.cluster_of_group(group.name());
        cluster.filter(|it| *it != group.cluster())
    }

    /// Marks what the loss of a group and its `backup` have to do with the latest move.
    fn mark_loss(&mut self, backup: &SharedConfig) {
        let directory = backup.directory();
        let has_pause = ZONES.iter().any(|it| directory.is_paused(*it));
        self.marks.hit_if(has_pause, Mark::PauseRestored);
        let last = self.last_move.as_ref();
        if let Some(last) = last.filter(|it| it.source == backup.cluster()) {
            let has_zones = last.plan.zones.iter().any(|it| directory.owns(*it));
            let is_outdated = has_zones && last.phase >= MovePhase::Committed;
            self.marks.hit_if(is_outdated, Mark::MovedZonesRestored);
        }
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
    let (home, mut servers) = {
        let world = sim.world();
        (
            world.servers_of(world.home),
            world.servers_of_other_groups(),
        )
    };
    servers.extend(home);
    if let Some(backup) = take_backup(&sim, &servers).await {
        wait_for_any_step(&sim, 4 * SECOND).await;
        lose_and_restore(sim, backup).await;
    }
}

/// Loses home right after the restore of another group, which often has had no copy by then.
pub(super) async fn lose_home_after_restore(sim: Simulation) {
    wait_for_any_step(&sim, 4 * SECOND).await;
    let home = sim.world().home;
    let Some(backup) = back_up_cluster(&sim, home).await else {
        return;
    };
    let restores = || sim.world().marks.count(Mark::GroupRestored);
    let before = restores();
    while sim.now() < LOAD_END {
        sim.sleep(5 * MS).await;
        if restores() > before {
            return lose_and_restore(sim.clone(), backup).await;
        }
    }
}

/// Takes a backup of the source in one phase of a move, and loses the source, the target or both later.
pub(super) async fn lose_sides_of_move(sim: Simulation) {
    for backup in back_up_sides_of_move(&sim).await.unwrap_or_default() {
        sim.spawn_awaited(lose_and_restore(sim.clone(), backup));
    }
}

/// Returns the backups of the groups to lose, at the moment of the loss.
async fn back_up_sides_of_move(sim: &Simulation) -> Option<Vec<Backup>> {
    let loses_target = sim.chance(450_000);
    let loss_phase = match loses_target {
        true => MovePhase::TargetStarted,
        false => sim.choose(&LOSS_PHASES)?,
    };
    let (of_source, target) = back_up_source_before(sim, loss_phase).await?;
    if !loses_target {
        return Some(vec![of_source]);
    }
    let of_target = back_up_cluster(sim, target).await?;
    if sim.chance(150_000) {
        return Some(vec![of_target]);
    }
    sim.world().marks.hit(Mark::BothSidesLost);
    Some(vec![of_source, of_target])
}

/// Waits until a move reaches `loss_phase`. Returns a backup of its source from that move, and its target.
async fn back_up_source_before(
    sim: &Simulation,
    loss_phase: MovePhase,
) -> Option<(Backup, ClusterId)> {
    // The first move has no third group, which could know less than its two sides.
    let first_target = ServerGroupId::new(if sim.chance(150_000) { 1 } else { 2 });
    let backup_phase = sim.choose(&BACKUP_PHASES)?.min(loss_phase);
    let mut aborted = None;
    loop {
        let is_due = |it: &MoveProgress| {
            Some(it.id) > aborted && it.plan.target >= first_target && it.phase >= backup_phase
        };
        let MoveProgress { id, source, .. } = sim.wait_for_move(is_due).await?;
        let backup = back_up_cluster(sim, source).await?;
        let reached = sim
            .wait_for_move(|it| it.position() >= (id, loss_phase))
            .await?;
        if reached.id == id {
            return Some((backup, reached.target));
        }
        aborted = Some(id);
    }
}

/// Tries until the faults end.
async fn back_up_cluster(sim: &Simulation, cluster: ClusterId) -> Option<Backup> {
    let servers = sim.world().servers_of(cluster);
    while sim.world().has_faults() {
        if let Some(backup) = take_backup(sim, &servers).await {
            return Some(backup);
        }
        sim.sleep(10 * MS).await;
    }
    None
}

async fn lose_and_restore(sim: Simulation, backup: Backup) {
    let shared = &backup.config.0;
    let is_home = shared.directory().is_home();
    let has_other_group = !sim.world().servers_of_other_groups().is_empty();
    let can_join = has_other_group && !shared.directory().is_empty();
    if sim.world().checks.is_lost(shared.cluster()) || is_home && !can_join {
        return;
    }
    sim.world().mark_loss(shared);
    sim.world().stop_for_good(shared.cluster());
    let member = sim.world().add_server(1);
    let cluster = shared.cluster().successor(sim.now().to_be_bytes());
    let genesis = SharedConfig::genesis(cluster, vec![member]).expect("one voter is a cluster");
    let host = Host::of(&sim, address_of(&genesis.members()[0]));
    let restored = match is_home {
        true => restore_home(&host, &backup, &genesis).await,
        false => restore_group(&host, &backup, &genesis).await,
    };
    let Some(mut machine) = restored else {
        return;
    };
    let mut world = sim.world();
    // A restore of home may have forgotten the group meanwhile.
    if world.checks.is_lost(cluster) {
        return;
    }
    // A home that is restored alone lacks the zones that had moved.
    let is_alone = machine.shared_config().home_cluster() == cluster;
    let kept_until = if is_alone { 0 } else { backup.requested_at };
    world.checks.restores.insert(cluster, kept_until);
    let server = address_of(&genesis.members()[0]);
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

async fn take_backup(sim: &Simulation, servers: &[usize]) -> Option<Backup> {
    let server = sim.choose(servers)?;
    let taken = sim.world().date();
    let requested_at = sim.now();
    let id = sim.make_snapshot(server).await?;
    let world = sim.world();
    let file = world.servers[server].disk.snapshot(id)?;
    let machine = file.restore(world.limits.machine);
    Some(Backup {
        file,
        config: (machine.shared_config().clone(), machine.stamp()),
        taken,
        requested_at,
    })
}

/// Starts the restore again with other flags, as its messages advise. Home is restored alone if no other
/// group is left that could name all owners.
async fn restore_home(host: &Host, backup: &Backup, genesis: &SharedConfig) -> Option<Machine> {
    let sim = &host.sim;
    let mut flags = RestoreFlags::default();
    let mut needs_group = false;
    loop {
        flags.join.retain(|it| !sim.world().checks.is_lost(*it));
        if (needs_group || flags.join.is_empty()) && !flags.join_further_group(sim) {
            let clusters = Vec::from_iter(sim.world().members.keys().map(|(it, _)| *it));
            clusters
                .into_iter()
                .for_each(|it| sim.world().stop_for_good(it));
            let mut alone = RestoreAttempt::new(backup.config.clone(), &[], &[], true);
            return backup.restore(host, &mut alone, genesis).await?.ok();
        }
        needs_group = false;
        let join = Vec::from_iter(flags.join.iter().map(|it| any_address_of(sim, *it)));
        let mut restore = RestoreAttempt::new(backup.config.clone(), &join, &flags.forget, false);
        let result = backup.restore(host, &mut restore, genesis).await;
        match result {
            Some(Ok(restored)) if !flags.join_missed_groups(sim, restored.shared_config()) => {
                return Some(restored);
            }
            Some(Ok(_)) => {}
            Some(Err(reason)) if reason.contains("add a server of another group") => {
                needs_group = true
            }
            Some(Err(reason)) if reason.contains("use a backup of that home") => {
                let property = "the backup of the latest home is accepted";
                sim.world().errors.record(property, reason);
            }
            Some(Err(_)) => flags.forget.clear(),
            None => {
                let advice = host.last_report();
                let is_named =
                    |it: &ServerGroup| advice.ends_with(&format!("--forget {}", it.name()));
                if let Some(silent) = restore.unanswered_groups().into_iter().find(is_named) {
                    flags.join_or_forget(sim, &silent);
                }
            }
        }
        sim.sleep(10 * MS).await;
    }
}

/// Once the faults have ended, the operator follows the advice to name a server that runs.
fn any_address_of(sim: &Simulation, cluster: ClusterId) -> String {
    let mut servers = sim.world().servers_of(cluster);
    let is_running = |server: &usize| !sim.world().servers[*server].is_stopped_for_good;
    if !sim.world().has_faults() && servers.iter().any(is_running) {
        servers.retain(is_running);
    }
    sim.choose(&servers)
        .expect("a cluster has servers")
        .to_string()
}

/// What an operator passes to the restore of home.
#[derive(Default)]
struct RestoreFlags {
    join: Vec<ClusterId>,
    forget: Vec<String>,
}

impl RestoreFlags {
    /// Returns false if there is none. It mostly names a group without a copy, if one runs: that has only one
    /// server, so a uniform choice would rarely test its outdated answer.
    fn join_further_group(&mut self, sim: &Simulation) -> bool {
        let cluster_of = |server: usize| sim.world().servers[server].cluster();
        let mut further = sim.world().servers_of_other_groups();
        further.retain(|it| cluster_of(*it).is_some_and(|it| !self.join.contains(&it)));
        let lacks_copy = |server: &usize| {
            let world = sim.world();
            let shared = world.servers[*server].shared_config();
            shared.is_some_and(|it| !it.directory().has_first_copy())
        };
        if further.iter().any(lacks_copy) && sim.chance(800_000) {
            further.retain(lacks_copy);
        }
        self.join.extend(sim.choose(&further).and_then(cluster_of));
        !further.is_empty()
    }

    /// Adds the groups that run again, and that `restored` has as forgotten. Returns whether there are any.
    fn join_missed_groups(&mut self, sim: &Simulation, restored: &SharedConfig) -> bool {
        let directory = restored.directory();
        let world = sim.world();
        let groups = directory.groups().iter();
        let forgotten = groups.filter(|(id, _)| directory.stage_of(**id) == GroupStage::Forgotten);
        let running = forgotten.filter_map(|(_, it)| world.checks.cluster_of_group(it.name()));
        let missed = Vec::from_iter(running.filter(|it| !self.join.contains(it)));
        self.join.extend(&missed);
        !missed.is_empty()
    }

    /// The operator knows of a restore that the other groups have missed.
    fn join_or_forget(&mut self, sim: &Simulation, silent: &ServerGroup) {
        let mut world = sim.world();
        match world.restored_cluster_of(silent) {
            Some(cluster) if self.join.contains(&cluster) => {}
            Some(cluster) => self.join.push(cluster),
            None => {
                world.stop_for_good(silent.cluster());
                world.marks.hit(Mark::GroupForgotten);
                self.forget.push(silent.name().to_owned());
            }
        }
    }
}

/// `None` if home refuses the backup. It may only if the group is forgotten, or unknown to it.
async fn restore_group(host: &Host, backup: &Backup, genesis: &SharedConfig) -> Option<Machine> {
    let sim = &host.sim;
    let id = backup.config.0.directory().own_group();
    let patience_end = sim.now() + 3 * SECOND;
    loop {
        let home = sim.world().home;
        let join = sim.world().addresses_of(home);
        let mut restore = RestoreAttempt::new(backup.config.clone(), &join, &[], false);
        match backup.restore(host, &mut restore, genesis).await {
            Some(Ok(restored)) => return Some(restored),
            Some(Err(reason)) if reason.contains("another cluster") => return None, // home is restored alone
            Some(Err(reason)) if reason.contains("before the group") => return None,
            Some(Err(reason)) if reason.contains("before the zone") => {
                let stage = sim.read_home().await.1.0.directory().stage_of(id);
                let property = "home accepts the backup of a group";
                sim.world()
                    .errors
                    .check(stage == GroupStage::Forgotten, property, || reason);
                return None;
            }
            Some(Err(reason))
                if reason.contains("tenure group forget") && sim.now() > patience_end =>
            {
                forget_target_of(sim, id).await;
            }
            Some(Err(_)) | None => sim.sleep(100 * MS).await,
        }
    }
}

/// Gives up the target of a running move from the group `source`.
async fn forget_target_of(sim: &Simulation, source: ServerGroupId) {
    let (_, (home, _)) = sim.read_home().await;
    let directory = home.directory();
    if let Some(running) = directory.running_move().filter(|it| it.source() == source) {
        let target = running.plan().target;
        let cluster = directory.groups()[&target].cluster();
        sim.world().stop_for_good(cluster);
        sim.world().marks.hit(Mark::GroupForgotten);
        sim.try_to_forget(target).await;
    }
}
