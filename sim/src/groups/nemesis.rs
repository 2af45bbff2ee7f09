//! Crashes and pauses servers, and cuts or slows their links. Some faults directly follow a step of a move.

use super::move_progress::{MovePhase, MoveProgress};
use super::tasks::Simulation;
use super::{FAULTS_END, founder};
use crate::run::coverage::Mark;
use crate::scenario::{MS, SECOND};

pub(super) async fn inject_faults(sim: Simulation) {
    let random_ppm = sim.draw(300, 6_000);
    let aimed_ppm = sim.draw(20_000, 400_000);
    let mut steps = 0;
    while sim.world().has_faults() {
        sim.sleep(2 * MS).await;
        let before = std::mem::replace(&mut steps, sim.world().checks.move_steps);
        if sim.chance(if steps > before {
            aimed_ppm
        } else {
            random_ppm
        }) {
            inject_fault(&sim);
        }
    }
}

fn inject_fault(sim: &Simulation) {
    let servers = Vec::from_iter(sim.world().members.values().copied());
    let (Some(server), length) = (sim.choose(&servers), sim.draw(10 * MS, 4 * SECOND)) else {
        return;
    };
    let until = FAULTS_END.min(sim.now() + length);
    let whole_group = sim.chance(150_000);
    let mut world = sim.world();
    if world.rand.chance(30_000) {
        world.date_offset += world.rand.log_uniform(SECOND, 1_000_000 * SECOND);
        world.marks.hit(Mark::GroupDateJumped);
    }
    let cluster = world.servers[server].cluster().filter(|_| whole_group);
    for server in cluster.map_or(vec![server], |it| world.servers_of(it)) {
        match world.rand.below(6) {
            5 => world.servers[server].old_key_until = until,
            0 => world.servers[server].cut_until = until,
            1 => world.servers[server].slow_until = until,
            2 => world.servers[server].isolated_until = until,
            3 => {
                let paused_until = &mut world.servers[server].paused_until;
                *paused_until = until.max(*paused_until);
            }
            _ => {
                drop(world);
                sim.spawn(restart(sim.clone(), server, length));
                world = sim.world();
            }
        }
    }
}

/// Keeps a server of the source from learning of the pause, and loses a founder after the commit.
pub(super) async fn aim_at_moves(sim: Simulation) {
    let mut seen = None;
    while let Some(progress) = sim.wait_for_move(|it| Some(it.position()) > seen).await {
        seen = Some(progress.position());
        match progress.phase {
            MovePhase::Preparing if sim.chance(500_000) => isolate_source_server(&sim, &progress),
            MovePhase::Paused if sim.chance(300_000) => {
                sim.spawn(restart_source_server(sim.clone(), progress))
            }
            MovePhase::Committed if sim.chance(200_000) => lose_founder(&sim, &progress),
            _ => {}
        }
    }
}

fn isolate_source_server(sim: &Simulation, progress: &MoveProgress) {
    let servers = sim.world().servers_of(progress.source);
    let until = FAULTS_END.min(sim.now() + sim.draw(50 * MS, SECOND));
    if let Some(server) = sim.choose(&servers) {
        sim.world().servers[server].isolated_until = until;
    }
}

/// It may be the one that offers the zones.
async fn restart_source_server(sim: Simulation, progress: MoveProgress) {
    sim.sleep(sim.draw(10 * MS, 100 * MS)).await;
    let servers = sim.world().servers_of(progress.source);
    if let Some(server) = sim.choose(&servers) {
        let downtime = sim.draw(10 * MS, 2 * SECOND);
        restart(sim, server, downtime).await;
    }
}

/// The other founders are a majority, and must serve the zones.
fn lose_founder(sim: &Simulation, progress: &MoveProgress) {
    let founders = sim.world().servers_of(progress.target);
    // A level rises only when all members have it, and no operator removes this one.
    let is_dispensable = founders.len() >= 3 && sim.world().level_stored_at == 0;
    if let Some(server) = sim.choose(&founders).filter(|_| is_dispensable) {
        sim.world().stop_server_for_good(server);
        sim.world().marks.hit(Mark::FounderLost);
    }
}

async fn restart(sim: Simulation, server: usize, downtime: u64) {
    let process = sim.connect(server).process;
    if !sim.world().is_running(process) {
        return;
    }
    sim.world().crash(server);
    sim.sleep(downtime).await;
    if !sim.world().servers[server].is_stopped_for_good {
        founder::power_on(&sim, server);
    }
}
