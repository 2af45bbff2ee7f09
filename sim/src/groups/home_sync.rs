//! What the servers of home do for the other groups (`adapters/http/src/handlers/groups/sync.rs`).

use super::servers::address_of;
use super::tasks::Simulation;
use crate::scenario::MS;
use tenure_core::base::ids::{ChangeId, ServerGroupId};
use tenure_core::config::{Change, ConfigAt, GroupStage, ServerGroup};

/// Reads the configuration at one of the servers of a group, which it returns too.
pub(super) async fn read_group(sim: &Simulation, group: &ServerGroup) -> Option<(usize, ConfigAt)> {
    let servers = Vec::from_iter(group.servers().iter().map(address_of));
    let server = sim.choose(&servers)?;
    Some((server, sim.read_config(server).await?))
}

pub(super) async fn keep_in_sync(sim: Simulation, id: ServerGroupId) {
    loop {
        if sync_once(&sim, id).await.is_none() {
            sim.sleep(sim.draw(20 * MS, 400 * MS)).await;
        }
    }
}

/// Makes one change at home or at the group. `None` if there is none, or it is not known to be made.
async fn sync_once(sim: &Simulation, id: ServerGroupId) -> Option<()> {
    let (at_home, (home, time)) = sim.read_home().await;
    let (at_group, (group, _)) = read_group(sim, home.directory().groups().get(&id)?).await?;
    let (server, shared, change) = match home.next_change_for_group(id, &group.group_status()) {
        Some(change) => (at_home, &home, change),
        None => (at_group, &group, group.next_copy_change(&home, time)?),
    };
    let is_made = sim.change(server, shared, Change::Group(change)).await;
    is_made.then_some(())
}

/// Begins a planned move when all groups have its plan.
pub(super) async fn begin_moves(sim: Simulation) {
    loop {
        sim.sleep(sim.draw(10 * MS, 200 * MS)).await;
        let (server, (home, _)) = sim.read_home().await;
        let Some(change) = home.change_after_all_copies() else {
            continue;
        };
        let (directory, mut oldest) = (home.directory(), home.version().change);
        for (id, group) in directory.groups() {
            if directory.stage_of(*id) == GroupStage::Started {
                let answer = read_group(&sim, group).await;
                let copied = answer.map(|(_, (it, _))| it.group_status().copied);
                oldest = oldest.min(copied.unwrap_or(ChangeId::default()));
            }
        }
        if oldest >= home.version().change {
            sim.change(server, &home, Change::Group(change)).await;
        }
    }
}
