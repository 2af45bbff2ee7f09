//! A founder that waits for the zones of its group (`adapters/server/src/first_start/moved_zones.rs`),
//! and what a server of the source does for it (`adapters/http/src/handlers/groups/peer_requests.rs`).

use super::memory_disk::{MemoryDisk, SnapshotFile};
use super::move_progress::{MovePhase, MoveProgress};
use super::operator::config_in;
use super::servers::address_of;
use super::tasks::Simulation;
use crate::run::coverage::Mark;
use crate::scenario::MS;
use tenure_core::base::ids::{ChangeId, ClusterId, ServerGroupId, SnapshotId};
use tenure_core::config::{
    Change, Directory, Founder, FounderStep, GroupChange, MoveStep, SharedConfig, SnapshotOffer,
};
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::node::output::Reply;

pub(super) fn start_founders(sim: &Simulation, genesis: &SharedConfig) {
    sim.world().assign_servers(genesis);
    for server in genesis.members().iter().map(address_of) {
        sim.world().servers[server].is_founder = true;
        power_on(sim, server);
    }
}

pub(super) fn power_on(sim: &Simulation, server: usize) {
    sim.world().power_on(server);
    if sim.world().servers[server].is_founder {
        let process = sim.connect(server).process;
        sim.spawn_in(process, wait_for_zones(sim.clone(), server));
    }
}

async fn wait_for_zones(sim: Simulation, me: usize) {
    let identity = sim.world().servers[me].identity.clone();
    let (genesis, node) = identity.expect("it has joined");
    let group = genesis.directory().own_group();
    let mut source = Vec::new();
    loop {
        sim.sleep(sim.draw(2 * MS, 60 * MS)).await;
        let Some((server, shared)) = ask_any_server(&sim, (me, genesis.cluster()), &source).await
        else {
            continue;
        };
        let copy = sim.world().servers[me].copy.clone();
        let founder = Founder {
            group,
            cluster: genesis.cluster(),
            node,
            copy: copy.as_ref().map(|(id, file)| (*id, file.id.hash)),
        };
        match shared.directory().next_founder_step(founder) {
            FounderStep::Idle => source.clear(),
            FounderStep::Ask(group) => source = addresses(shared.directory(), group),
            FounderStep::Report(id, step) => report(&sim, server, id, step).await,
            FounderStep::Copy(offer) => copy_zones(&sim, me, &genesis, offer).await,
            FounderStep::Discard => {
                sim.world().marks.hit(Mark::MoveCopyDiscarded);
                sim.world().servers[me].copy = None;
            }
            FounderStep::Start => {
                let (mut world, (_, file)) = (sim.world(), copy.expect("it has one"));
                world.record(me, || "starts from its copy".into());
                world.servers[me].disk = MemoryDisk::with_snapshot(file);
                world.servers[me].is_founder = false;
                return world.boot_node(me);
            }
        }
    }
}

fn addresses(directory: &Directory, group: ServerGroupId) -> Vec<usize> {
    let servers = directory.groups().get(&group).map(|it| it.servers());
    servers.unwrap_or_default().iter().map(address_of).collect()
}

/// Gets the configuration that a server of the source, of home or of the founder's `own` cluster has applied.
async fn ask_any_server(
    sim: &Simulation,
    (me, own): (usize, ClusterId),
    source: &[usize],
) -> Option<(usize, SharedConfig)> {
    let home = sim.world().home;
    let cluster = if sim.chance(100_000) { own } else { home };
    let others = sim.world().servers_of(cluster);
    let of_source = sim.choose(source).filter(|_| sim.chance(800_000));
    let server = of_source.or_else(|| sim.choose(&others))?;
    sim.world().link_delay(me, server)?;
    let reply = sim.ask_server(server, ClientRequest::Stale(Query::Config));
    let (shared, _) = config_in(reply.await?)?;
    if let Some(id) = shared.directory().move_without_offer() {
        sim.spawn(offer_snapshot(sim.clone(), server, id));
    }
    Some((server, shared))
}

pub(super) async fn make_snapshot(sim: &Simulation, server: usize) -> Option<SnapshotId> {
    let reply = sim.ask_server(server, ClientRequest::Read(Query::Snapshot));
    match reply.await? {
        Reply::Snapshot { id } => Some(id),
        _ => None,
    }
}

async fn offer_snapshot(sim: Simulation, server: usize, move_id: ChangeId) {
    if let Some(id) = make_snapshot(&sim, server).await {
        let http = server.to_string();
        report(
            &sim,
            server,
            move_id,
            MoveStep::Offer(SnapshotOffer { id, http }),
        )
        .await;
    }
}

/// Some reports are late. That of a copy may also race the abort, and come again in a later move.
pub(super) async fn report(sim: &Simulation, server: usize, id: ChangeId, step: MoveStep) {
    let has_faults = sim.world().has_faults();
    if has_faults && matches!(step, MoveStep::Copied(..)) {
        if sim.chance(500_000) {
            sim.spawn(repeat_in_later_pause(sim.clone(), server, id, step.clone()));
        }
        if sim.chance(150_000) {
            wait_until_abort_is_near(sim, id).await;
        }
    }
    if has_faults && sim.chance(100_000) {
        let sim = sim.clone();
        sim.clone().spawn(async move {
            sim.sleep(sim.draw(10 * MS, 3_000 * MS)).await;
            make_step(&sim, server, id, step).await;
        });
    } else {
        make_step(sim, server, id, step).await;
    }
}

/// The server makes the step in its present configuration, however late the report is.
async fn make_step(sim: &Simulation, server: usize, id: ChangeId, step: MoveStep) {
    if let Some((shared, _)) = sim.read_config(server).await {
        let change = Change::Group(GroupChange::Move(id, step));
        sim.change(server, &shared, change).await;
    }
}

async fn repeat_in_later_pause(sim: Simulation, server: usize, id: ChangeId, step: MoveStep) {
    let source = sim.world().servers[server].cluster();
    let is_later_pause = |it: &MoveProgress| {
        it.id > id && it.phase == MovePhase::Paused && Some(it.source) == source
    };
    if sim.wait_for_move(is_later_pause).await.is_some() {
        sim.world().marks.hit(Mark::MoveReportRepeated);
        make_step(&sim, server, id, step).await;
    }
}

async fn wait_until_abort_is_near(sim: &Simulation, id: ChangeId) {
    let last = sim.world().last_move.clone();
    if let Some(paused) = last.filter(|it| it.position() == (id, MovePhase::Paused)) {
        let abort = paused.since + paused.plan.max_pause_ms * MS;
        let time = abort.saturating_sub(sim.now() + sim.draw(MS, 15 * MS));
        sim.sleep(time).await;
    }
}

async fn copy_zones(sim: &Simulation, me: usize, genesis: &SharedConfig, offer: SnapshotOffer) {
    let server = offer.http.parse().expect("an address is an index");
    let (process, limits) = (sim.connect(server).process, sim.world().limits.machine);
    let is_up = sim.world().is_serving(process);
    let is_reached = is_up && sim.world().link_delay(me, server).is_some();
    let file = sim.world().servers[server].disk.snapshot(offer.id);
    let Some(file) = file.filter(|_| is_reached) else {
        return;
    };
    sim.sleep(sim.draw(MS, 1_000 * MS)).await;
    let moved = file.restore(limits).into_moved_group(genesis);
    let mut moved = moved.expect("the snapshot is of the pause");
    assert_eq!(moved.audit(), Ok(()));
    let id = moved
        .shared_config()
        .directory()
        .last_move()
        .map(|it| it.id());
    let mut world = sim.world();
    let paused = id.map(|id| (id, MovePhase::Paused));
    let is_late = world.last_move.as_ref().map(MoveProgress::position) > paused;
    world.marks.hit_if(is_late, Mark::MoveCopyLate);
    world.record(me, || format!("stores a copy of {}", offer.id));
    world.servers[me].copy = id.zip(Some(SnapshotFile::of(&mut moved)));
}
