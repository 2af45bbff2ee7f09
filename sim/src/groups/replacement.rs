//! Replaces a server of the source or the target while a move runs.

use super::move_progress::{MovePhase, MoveProgress};
use super::servers::address_of;
use super::tasks::Simulation;
use crate::run::coverage::Mark;
use crate::scenario::{MS, SECOND};
use tenure_core::base::ids::{ClusterId, NodeId};
use tenure_core::config::{Change, Member, SharedConfig};

const PHASES: [MovePhase; 5] = [
    MovePhase::Planned,
    MovePhase::Preparing,
    MovePhase::Paused,
    MovePhase::Committed,
    MovePhase::TargetStarted,
];

pub(super) async fn replace_server_in_move(sim: Simulation) {
    if let Some(cluster) = choose_cluster(&sim).await {
        replace_server(&sim, cluster).await;
    }
}

async fn choose_cluster(sim: &Simulation) -> Option<ClusterId> {
    sim.sleep(sim.draw(300 * MS, 8 * SECOND)).await;
    let phase = sim.choose(&PHASES)?;
    let is_due = |it: &MoveProgress| it.phase == phase;
    let MoveProgress { source, target, .. } = sim.wait_for_move(is_due).await?;
    Some(match phase {
        MovePhase::TargetStarted => target,
        _ => source,
    })
}

/// Ends early if the group is lost. A group of one server is left alone.
async fn replace_server(sim: &Simulation, cluster: ClusterId) -> Option<()> {
    let (_, first) = read_config(sim, cluster).await?;
    let members = Vec::from_iter(first.members().iter().map(|it| (it.node, address_of(it))));
    let (old, old_server) = sim.choose(&members).filter(|_| members.len() >= 3)?;
    let new = sim.world().add_server(first.highest_node_id().get() + 1);
    let node = new.node;
    let new_server = address_of(&new);
    sim.world().members.insert((cluster, node), new_server);
    sim.world().servers[old_server].is_being_replaced = true;
    let joined = plan_replacement(sim, cluster, old, new).await?;
    {
        let mut world = sim.world();
        if world.checks.is_lost(cluster) {
            return None;
        }
        let (genesis, _) = world.servers[old_server].identity.clone()?;
        world.servers[new_server].identity = Some((genesis, node));
        world.servers[new_server].joined = Some(joined);
        world.power_on(new_server);
    }
    while read_config(sim, cluster).await?.1.member(old).is_some() {
        sim.sleep(20 * MS).await;
    }
    sim.world().marks.hit(Mark::ReplacedInMove);
    // The old server may be cut off, and go on with what it knows.
    sim.sleep(sim.draw(10 * MS, 4 * SECOND)).await;
    sim.world().stop_server_for_good(old_server);
    Some(())
}

/// Returns a configuration that has the new member.
async fn plan_replacement(
    sim: &Simulation,
    cluster: ClusterId,
    old: NodeId,
    new: Member,
) -> Option<SharedConfig> {
    loop {
        let (server, shared) = read_config(sim, cluster).await?;
        if shared.member(new.node).is_some() {
            return Some(shared);
        }
        let new = new.clone();
        if !sim
            .change(server, &shared, Change::Replace { old, new })
            .await
        {
            sim.sleep(20 * MS).await;
        }
    }
}

/// Reads the configuration at any server of a group, which it returns too. `None` if the group is lost.
async fn read_config(sim: &Simulation, cluster: ClusterId) -> Option<(usize, SharedConfig)> {
    while !sim.world().checks.is_lost(cluster) {
        let servers = sim.world().servers_of(cluster);
        let server = sim.choose(&servers)?;
        if let Some((shared, _)) = sim.read_config(server).await {
            return Some((server, shared));
        }
        sim.sleep(5 * MS).await;
    }
    None
}
