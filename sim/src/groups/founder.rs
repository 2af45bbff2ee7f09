//! Starts servers, and is the disk of those that wait for the zones of their group.

use super::host::Host;
use super::memory_disk::{MemoryDisk, SnapshotFile};
use super::move_progress::{MovePhase, MoveProgress};
use super::servers::address_of;
use super::tasks::Simulation;
use crate::run::coverage::Mark;
use crate::scenario::MS;
use tenure_core::base::ids::{Seed, SnapshotId};
use tenure_core::config::{SharedConfig, SnapshotOffer, StoredCopy};
use tenure_core::groups::{self, FounderDisk, FounderOutcome, FounderStart};
use tenure_core::machine::Machine;
use tenure_core::machine::snapshot::SnapshotRestorer;

pub(super) fn start_founders(sim: &Simulation, genesis: &SharedConfig) {
    sim.world().assign_servers(genesis);
    for server in genesis.members().iter().map(address_of) {
        sim.world().servers[server].is_founder = true;
        power_on(sim, server);
    }
}

/// Starts a server that has run before, or a founder.
pub(super) fn power_on(sim: &Simulation, server: usize) {
    sim.world().begin_process(server);
    let host = Host::of(sim, server);
    let is_founder = sim.world().servers[server].is_founder;
    match is_founder {
        true => sim.spawn_in(host.process, run_founder(host)),
        false => sim.spawn_in(host.process, restart(host)),
    }
}

async fn restart(host: Host) {
    let server = host.process.0;
    let known = host.sim.world().servers[server].config.clone();
    if let Some(known) = known
        && let Err(reason) = groups::check_standing(&host, known.shared()).await
    {
        return host.sim.world().stop_superseded(server, &reason);
    }
    host.sim.world().boot_node(server);
}

async fn run_founder(host: Host) {
    let server = host.process.0;
    while groups::wait_for_zones(&host, &host, host.founder_start()).await != FounderOutcome::Start
    {
        host.sim.sleep(100 * MS).await;
    }
    let mut world = host.sim.world();
    let (_, file) = world.servers[server].copy.clone().expect("it has one");
    world.record(server, || "starts from its copy".into());
    world.servers[server].disk = MemoryDisk::with_snapshot(file);
    world.servers[server].is_founder = false;
    world.boot_node(server);
}

impl Host {
    fn founder_start(&self) -> FounderStart {
        let world = self.sim.world();
        let server = &world.servers[self.process.0];
        let (genesis, node) = server.identity.clone().expect("it has joined");
        let copy = server.copy.as_ref();
        FounderStart {
            known: copy.map_or(genesis, |(shared, _)| shared.clone()),
            node,
            copy: copy.and_then(|(shared, file)| StoredCopy::new(shared, file.id.hash)),
            join: world.addresses_of(world.home),
        }
    }

    fn check_disk(&self) -> Result<(), String> {
        let mut world = self.sim.world();
        if world.has_faults() && world.rand.chance(100_000) {
            world.marks.hit(Mark::FounderDiskFailed);
            return Err("the disk has failed".into());
        }
        Ok(())
    }
}

impl FounderDisk for Host {
    fn new_restorer(&self, id: SnapshotId) -> Result<SnapshotRestorer, String> {
        Ok(SnapshotRestorer::new(
            id,
            self.sim.world().limits.machine,
            Seed::new(1),
        ))
    }

    async fn download_snapshot(&self, offer: &SnapshotOffer) -> Result<Machine, String> {
        let from: usize = offer.http.parse().expect("an address is an index");
        let mut world = self.sim.world();
        let is_reached = world.link_delay(self.process.0, from).is_some();
        let file = world.servers[from].disk.snapshot(offer.id);
        let file = file
            .filter(|_| is_reached)
            .ok_or("it has no such snapshot")?;
        world.marks.hit(Mark::MoveOfWholeSnapshot);
        Ok(file.restore(world.limits.machine))
    }

    async fn store_copy(&self, mut state: Machine) -> Result<u64, String> {
        self.end_download();
        self.sim.sleep(self.sim.draw(MS, 1_000 * MS)).await;
        self.check_disk()?;
        assert_eq!(state.audit(), Ok(()));
        let shared = state.shared_config().clone();
        let paused = shared
            .directory()
            .last_move()
            .map(|it| (it.id(), MovePhase::Paused));
        let file = SnapshotFile::of(&mut state);
        let id = file.id;
        let mut world = self.sim.world();
        let is_late = world.last_move.as_ref().map(MoveProgress::position) > paused;
        world.marks.hit_if(is_late, Mark::MoveCopyLate);
        world.record(self.process.0, || format!("stores the copy {id}"));
        world.servers[self.process.0].copy = Some((shared, file));
        Ok(id.hash)
    }

    fn remove_copy(&self) -> Result<(), String> {
        self.check_disk()?;
        let mut world = self.sim.world();
        world.marks.hit(Mark::MoveCopyDiscarded);
        world.servers[self.process.0].copy = None;
        Ok(())
    }
}
