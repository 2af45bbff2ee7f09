//! What crosses regions, and what the loss of one stops.

use super::setup::RunningGroup;
use crate::Nanos;
use crate::groups::clients::Client;
use crate::groups::tasks::Simulation;
use crate::scenario::{MS, SECOND};
use std::cell::Cell;
use std::rc::Rc;
use tenure_core::base::ids::ZoneId;

/// The time of a message from home, which is in the first region, to each region.
const REGION_DELAYS: [Nanos; 5] = [0, 15 * MS, 40 * MS, 75 * MS, 130 * MS];
/// As `CHECK_INTERVAL` in `adapters/http/src/handlers/groups/sync.rs`.
const SYNC_INTERVAL: Nanos = 2 * SECOND;
/// Zones are probed when a region has been lost for so long, and the one before has been back.
const OUTAGE_BEFORE_PROBES: Nanos = 3 * SECOND;
/// The probes of zones follow each other at this interval, which one group can keep up with.
const PROBE_INTERVAL: Nanos = 3 * MS;

/// How many zones were asked for a lock, and how many have granted it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Probes {
    pub(super) asked: u64,
    pub(super) granted: u64,
}

/// The probes in and outside of the lost region, summed over all regions that have a group.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Outages {
    pub(super) inside: Probes,
    pub(super) outside: Probes,
}

impl Probes {
    pub(super) const fn stopped(self) -> u64 {
        self.asked - self.granted
    }
}

const fn region_of(group: &RunningGroup) -> usize {
    group.id.get() as usize % REGION_DELAYS.len()
}

/// Lets home ask each other group for its status. Returns the count of these requests and replies.
pub(super) fn spawn_syncs(sim: &Simulation, groups: &[RunningGroup]) -> Rc<Cell<u64>> {
    let messages = Rc::new(Cell::new(0));
    for group in &groups[1..] {
        let delay = REGION_DELAYS[region_of(group)];
        sim.spawn(keep_asking(
            sim.clone(),
            groups[0].servers[0],
            group.servers[0],
            delay,
            messages.clone(),
        ));
    }
    messages
}

/// The synchronization of a group that lacks nothing: home reads its own configuration, and then the group's.
async fn keep_asking(
    sim: Simulation,
    at_home: usize,
    at_group: usize,
    delay: Nanos,
    messages: Rc<Cell<u64>>,
) {
    let read = async |server| {
        let is_answered = sim.read_config(server).await.is_some();
        messages.set(messages.get() + 1 + u64::from(is_answered));
        is_answered
    };
    loop {
        if read(at_home).await {
            sim.sleep(delay).await;
            read(at_group).await;
            sim.sleep(delay).await;
        }
        sim.sleep(SYNC_INTERVAL).await;
    }
}

/// Cuts all links in one region after another, and meanwhile asks every zone for a lock.
pub(super) async fn lose_each_region(sim: &Simulation, groups: &[RunningGroup]) -> Outages {
    let inside = Rc::new(Cell::default());
    let outside = Rc::new(Cell::default());
    for region in 0..REGION_DELAYS.len().min(groups.len()) {
        let cut_until = |until| {
            let lost = groups.iter().filter(|it| region_of(it) == region);
            for server in lost.flat_map(|it| &it.servers) {
                sim.world().servers[*server].cut_until = until;
            }
        };
        cut_until(Nanos::MAX);
        sim.sleep(OUTAGE_BEFORE_PROBES).await;
        for group in groups {
            let probes = match region_of(group) == region {
                true => &inside,
                false => &outside,
            };
            for (zone, server) in group.zones.iter().zip(group.servers.iter().cycle()) {
                sim.spawn_awaited(probe(sim.clone(), *zone, *server, probes.clone()));
                sim.sleep(PROBE_INTERVAL).await;
            }
        }
        while sim.awaited_count() > 1 {
            sim.sleep(100 * MS).await;
        }
        cut_until(0);
    }
    Outages {
        inside: inside.get(),
        outside: outside.get(),
    }
}

async fn probe(sim: Simulation, zone: ZoneId, server: usize, probes: Rc<Cell<Probes>>) {
    let connection = sim.connect(server);
    let client = Client::new(sim, zone);
    let is_granted = client.take_and_release(connection).await.is_some();
    probes.update(|it| Probes {
        asked: it.asked + 1,
        granted: it.granted + u64::from(is_granted),
    });
}
