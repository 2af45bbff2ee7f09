//! Claims in the entry that directly follows the pause of a move, while the founders copy the state of
//! the pause itself. The copy lacks that entry, so it must grant nothing.

use super::{Client, lock_key};
use crate::groups::checks::GrantValidity;
use crate::groups::move_progress::{MovePhase, MoveProgress};
use crate::groups::tasks::Simulation;
use crate::hardware::clock::lease_validity_ns;
use crate::run::coverage::Mark;
use bytes::Bytes;
use tenure_core::base::ids::{Slot, ZoneId};
use tenure_core::config::{Change, GroupChange, MoveStep, SnapshotOffer};
use tenure_core::entry::Entry;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::command::{Acquire, Lifetime, Mode, Operation};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::log_codec;

const LOCK: &str = "d";
/// It outlasts the longest pause.
const LEASE: Lifetime = Lifetime::Lease { ttl_ms: 8_000 };

/// Acts at the moment when the first server applies a pause.
pub(in crate::groups) async fn claim_at_pauses(sim: Simulation) {
    let mut seen = None;
    while let Some(paused) = sim
        .wait_for_move(|it| it.phase == MovePhase::Paused && Some(it.id) > seen)
        .await
    {
        seen = Some(paused.id);
        race_with_snapshot(&sim, &paused).await;
    }
}

/// Sends claims to the servers that lack the pause, and has one that knows it offer a snapshot.
async fn race_with_snapshot(sim: &Simulation, paused: &MoveProgress) -> Option<()> {
    let zone = *paused.plan.zones.first()?;
    let mut informed = None;
    let servers = sim.world().servers_of(paused.source);
    for server in servers {
        if sim.world().servers[server].serves(zone) {
            let client = Client::new(sim.clone(), zone);
            sim.spawn(async move {
                client.claim_and_compete(server).await;
            });
        } else if sim.world().servers[server].node.is_some() {
            informed = Some(server);
        }
    }
    let server = informed?;
    let pause = sim.world().servers[server]
        .shared_config()?
        .version()
        .change;
    let id = sim.make_snapshot(server).await?;
    let http = server.to_string();
    let offer = MoveStep::Offer(SnapshotOffer { id, http });
    let (shared, _) = sim.read_config(server).await?;
    sim.change(
        server,
        &shared,
        Change::Group(GroupChange::Move(paused.id, offer)),
    )
    .await;
    let mut world = sim.world();
    let next = world.servers[server].disk.entry(id.slot.next())?;
    let is_hit = id.slot == Slot::new(pause.get()) && has_claim_in(next, zone);
    world.marks.hit_if(is_hit, Mark::ClaimAfterPause);
    Some(())
}

fn has_claim_in(entry: &Entry, zone: ZoneId) -> bool {
    let decode = |bytes| log_codec::decode(&Bytes::copy_from_slice(bytes)).ok();
    let mut commands = entry.commands().filter_map(decode);
    commands.any(|it| it.zone == zone && matches!(it.operation, Operation::Acquire(_)))
}

impl Client {
    /// Claims the lock once. If that succeeds, no other claim may get it.
    async fn claim_and_compete(mut self, server: usize) -> Option<()> {
        let sim = self.sim.clone();
        let lock = (self.zone, LOCK);
        let floor = sim.world().checks.highest_fence(lock);
        let claim = Acquire::of(LockSet::one(lock_key(LOCK), Mode::Exclusive), LEASE);
        let connection = sim.connect(server);
        let body = ClientRequest::Acquire(claim);
        let replied = self.attempt(connection, self.new_key(), body).await;
        sim.close(connection);
        let replied = replied?;
        let grant = replied.grant()?.0;
        let until = replied.sent + lease_validity_ns(grant.remaining_ms?);
        sim.world().on_granted(lock, grant.fence, floor);
        let validity = GrantValidity::lease(grant.fence, until);
        sim.world().record_validity(lock, validity);
        while sim.now() < until {
            self.acquire(lock, self.new_key(), LEASE).await?;
        }
        None
    }
}
