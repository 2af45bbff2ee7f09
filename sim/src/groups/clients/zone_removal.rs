//! An operator who creates one zone again and again, in any group, uses it and removes it.

use super::{Client, lock_key};
use crate::groups::host::Host;
use crate::groups::tasks::Simulation;
use crate::run::coverage::Mark;
use crate::scenario::{MS, SECOND};
use tenure_core::base::ids::{Fence, ServerGroupId};
use tenure_core::base::limits::LEASE_MS_MAX;
use tenure_core::config::{Access, Change, GroupChange, GroupStage, Quota, SharedConfig};
use tenure_core::groups::plan_zone_removal;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::command::{Acquire, Lifetime, Mode};
use tenure_core::protocol::lock_set::LockSet;

const NAME: &str = "scratch";

pub(in crate::groups) async fn recreate_zone(sim: Simulation) {
    let mut highest = Fence::default();
    while sim.world().has_faults() {
        highest = use_and_remove(&sim, highest).await.unwrap_or(highest);
        sim.sleep(sim.draw(MS, SECOND)).await;
    }
}

/// Returns the fence that the zone has granted, if it was removed afterwards.
async fn use_and_remove(sim: &Simulation, earlier: Fence) -> Option<Fence> {
    let shared = sim.change_home(|it| creation(sim, it)).await;
    let zone = shared.zone_named(NAME)?;
    let mut client = Client::new(sim.clone(), zone);
    let parts = LockSet::one(lock_key("a"), Mode::Shared);
    let life = Lifetime::Lease {
        ttl_ms: LEASE_MS_MAX,
    };
    let claim = ClientRequest::Acquire(Acquire::of(parts, life));
    let proof = client
        .send(client.new_key(), claim.clone())
        .await?
        .grant()?
        .1;
    let fence = proof.fence;
    check(
        sim,
        fence > earlier,
        "a later zone of a name repeats no fence",
    );
    sim.change_home(|it| closure(sim, it)).await;
    check(sim, !try_removal(sim).await, "a zone with a holder stays");
    client
        .send(client.new_key(), ClientRequest::release(proof))
        .await?;
    while !try_removal(sim).await {
        sim.sleep(sim.draw(MS, 300 * MS)).await;
        sim.world().has_faults().then_some(())?;
    }
    sim.world()
        .marks
        .hit(match shared.directory().owner_of(zone) {
            ServerGroupId::HOME => Mark::ZoneRemoved,
            _ => Mark::ZoneOfGroupRemoved,
        });
    let connection = client.connect();
    let late = client.attempt(connection, client.new_key(), claim).await;
    sim.close(connection);
    let is_refused = late.is_none_or(|it| it.grant().is_none());
    check(sim, is_refused, "a removed zone grants nothing");
    Some(fence)
}

/// A restore may lose the zone, its removal or its holder.
fn check(sim: &Simulation, holds: bool, property: &'static str) {
    let mut world = sim.world();
    let holds = holds || world.checks.has_losses();
    world
        .errors
        .check(holds, property, || format!("zone {NAME}"));
}

fn creation(sim: &Simulation, home: &SharedConfig) -> Option<Change> {
    if home.zone_named(NAME).is_some() || !sim.world().has_faults() {
        return None;
    }
    let mut groups = Vec::from_iter(home.directory().groups().keys().copied());
    groups.retain(|it| home.directory().stage_of(*it) == GroupStage::Started);
    let name = NAME.into();
    Some(match sim.choose(&groups).filter(|_| sim.chance(700_000)) {
        Some(group) => Change::Group(GroupChange::Zone { name, group }),
        None => Change::Zone {
            name,
            quota: Quota::default(),
        },
    })
}

fn closure(sim: &Simulation, home: &SharedConfig) -> Option<Change> {
    let is_open = home.access(home.zone_named(NAME)?) == Access::Open;
    (is_open && sim.world().has_faults()).then(|| Change::Access {
        name: NAME.into(),
        access: Access::Draining,
    })
}

/// Returns whether the zone is known to be gone.
async fn try_removal(sim: &Simulation) -> bool {
    let (server, (shared, _)) = sim.read_home().await;
    let host = Host::of(sim, server);
    let node = host.clone();
    let checked = shared.clone();
    let plan = async move { plan_zone_removal(&node, &checked, NAME).await };
    let planned = host.execute(2 * SECOND, plan).await.and_then(Result::ok);
    match planned.filter(|_| sim.world().has_faults()) {
        Some(change) => sim.change(server, &shared, change).await,
        None => shared.zone_named(NAME).is_none(),
    }
}
