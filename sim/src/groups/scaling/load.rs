//! Loads all groups, and counts their grants and messages.

use super::regions;
use super::setup::RunningGroup;
use crate::Nanos;
use crate::groups::clients::Client;
use crate::groups::tasks::Simulation;
use crate::scenario::{MS, SECOND};
use std::cell::Cell;
use std::rc::Rc;

/// So many keep the processor of a leader busy.
const CLIENTS_PER_GROUP: usize = 24;
const WARM_UP: Nanos = 200 * MS;

#[derive(Clone, Copy, Debug)]
pub(super) struct Throughput {
    pub(super) grants_per_second: f64,
    /// The lowest share of the time in which the busiest server of a group has worked.
    pub(super) busy_share: f64,
    /// All messages of servers and clients, with the release.
    pub(super) messages_per_grant: f64,
    /// The requests of home's synchronization, and their replies.
    pub(super) sync_messages_per_grant: f64,
}

/// Also starts home's synchronization, which goes on afterwards.
pub(super) async fn measure_throughput(
    sim: &Simulation,
    groups: &[RunningGroup],
    duration: Nanos,
) -> Throughput {
    let grants = Rc::new(Cell::new(0));
    let until = sim.now() + WARM_UP + duration;
    for group in groups {
        for server in group.servers.iter().cycle().take(CLIENTS_PER_GROUP) {
            let client = run_client(sim.clone(), group.clone(), *server, until, grants.clone());
            sim.spawn(client);
        }
    }
    sim.sleep(WARM_UP).await;
    grants.set(0);
    sim.world().messages = 0;
    (sim.world().servers.iter_mut()).for_each(|it| it.busy_time = 0);
    let sync_messages = regions::spawn_syncs(sim, groups);
    sim.sleep(duration).await;
    let world = sim.world();
    let grants = grants.get() as f64;
    let busiest = |group: &RunningGroup| {
        let times = group.servers.iter().map(|it| world.servers[*it].busy_time);
        times.max()
    };
    let busy_time = groups.iter().filter_map(busiest).min().unwrap_or_default();
    Throughput {
        grants_per_second: grants * SECOND as f64 / duration as f64,
        busy_share: busy_time as f64 / duration as f64,
        messages_per_grant: world.messages as f64 / grants,
        sync_messages_per_grant: sync_messages.get() as f64 / grants,
    }
}

async fn run_client(
    sim: Simulation,
    group: RunningGroup,
    server: usize,
    until: Nanos,
    grants: Rc<Cell<u64>>,
) {
    let connection = sim.connect(server);
    while sim.now() < until {
        let zone = sim.choose(&group.zones).expect("each group has a zone");
        let client = Client::new(sim.clone(), zone);
        if client.take_and_release(connection).await.is_some() {
            grants.set(grants.get() + 1);
        }
    }
}
