//! Keeps home from calling a group for long, so that only the group's own calls are left. Random faults end
//! too soon for that: the usual path then does the work of a broken fallback.

use super::GroupWorld;
use super::host::Host;
use super::tasks::Simulation;
use crate::run::coverage::Mark;
use crate::scenario::{MS, SECOND};
use tenure_core::base::ids::{ClusterId, ServerGroupId};
use tenure_core::config::{Change, GroupChange, ServerChange, SharedConfig};
use tenure_core::groups::{Network as _, ServerPort};

impl GroupWorld {
    fn set_closed_port(&mut self, cluster: ClusterId, port: Option<ServerPort>) {
        for server in self.servers_of(cluster) {
            self.servers[server].closed_port = port;
        }
    }
}

/// Runs when all else is at rest.
pub(super) async fn block_calls_to_one_group(sim: &Simulation) {
    let (server, (home, _)) = sim.read_home().await;
    let groups = home.directory().groups().iter();
    let mut running = Vec::from_iter(groups.map(|(id, it)| (*id, it.cluster())));
    running.retain(|(_, cluster)| sim.world().checks.config_of(*cluster).is_some());
    let Some((id, cluster)) = sim.choose(&running) else {
        return;
    };
    let closed_at = sim.now();
    sim.world().set_closed_port(cluster, Some(ServerPort::Http));

    let is_forgotten = sim.try_to_forget(id).await;
    let property = "a group that calls home is not forgotten";
    sim.world()
        .errors
        .check(!is_forgotten, property, || format!("group {id}"));
    sim.world().marks.hit(Mark::RunningGroupKept);

    sim.sleep((closed_at + 9 * SECOND).saturating_sub(sim.now()))
        .await;
    let host = Host::of(sim, server);
    let lag = host.with_state(|it| it.lag_of(id, host.now()));
    let is_shown = lag.is_some_and(|it| it.is_excessive());
    sim.world()
        .errors
        .check(is_shown, "home shows a broken link", || {
            format!("group {id}")
        });

    let change = remove_addresses(sim, id).await.version().change;
    let has_copy = |group: &SharedConfig| group.last_change_of_home() >= change;
    expect_config(
        sim,
        cluster,
        "a group fetches what home cannot send",
        has_copy,
    )
    .await;
    sim.world().marks.hit(Mark::GroupFetchedCopy);

    sim.world().set_closed_port(cluster, None);
    let has_address = |home: &SharedConfig| !home.directory().servers_of(id).is_empty();
    expect_config(
        sim,
        home.cluster(),
        "home finds a group by its calls",
        has_address,
    )
    .await;
    sim.world().marks.hit(Mark::GroupFoundByHeartbeat);
}

/// Leaves home with as little as it has after all servers of the group were replaced.
async fn remove_addresses(sim: &Simulation, id: ServerGroupId) -> SharedConfig {
    let next = |home: &SharedConfig| {
        let removal = ServerChange::Remove(home.directory().servers_of(id).first()?.node);
        Some(Change::Group(GroupChange::Servers(id, removal)))
    };
    sim.change_home(next).await
}

async fn expect_config(
    sim: &Simulation,
    cluster: ClusterId,
    property: &'static str,
    holds: impl Fn(&SharedConfig) -> bool,
) {
    let until = sim.now() + 10 * SECOND;
    while !sim.world().checks.config_of(cluster).is_some_and(&holds) {
        let is_in_time = sim.now() < until;
        sim.world()
            .errors
            .check(is_in_time, property, || format!("cluster {cluster}"));
        sim.sleep(100 * MS).await;
    }
}
