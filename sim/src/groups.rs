//! Several groups of real nodes, between which operators move zones while clients use them.
//!
//! Each server runs the procedures of `tenure_core::groups`, as a real one does, over a network that delays
//! and repeats their requests. Disks are simpler than in [`crate::world`], which
//! covers what happens within one group.

mod checks;
mod clients;
mod firewall;
mod founder;
mod host;
mod late_reports;
mod level_upgrade;
mod memory_disk;
mod move_progress;
mod nemesis;
mod old_servers;
mod operator;
mod replacement;
mod restores;
pub mod scaling;
mod servers;
mod tasks;

use crate::Nanos;
use crate::run::coverage::{Mark, Marks};
use crate::run::trace::{Trace, Verbosity};
use crate::scenario::{MS, SECOND};
use crate::workload::LoadKnobs;
use crate::world::Outcome;
use crate::{check::Violations, rand::Rand};
use checks::Checks;
use move_progress::MoveProgress;
use servers::Server;
use std::collections::{BTreeMap, BTreeSet};
use tasks::{Calls, Event, Process, Simulation, Spawned};
use tenure_core::base::ids::{ClusterId, NodeId, ZoneId};
use tenure_core::machine;
use tenure_core::node::NodeLimits;

/// Faults, moves and losses of groups begin until then.
const FAULTS_END: Nanos = 14 * SECOND;
/// Clients begin requests until then.
const LOAD_END: Nanos = FAULTS_END + 2 * SECOND;
/// A run ends when all clients and operators are done, and fails if they are not by then.
const RUN_END: Nanos = FAULTS_END + 45 * SECOND;
/// The zones, with `default` first.
const ZONES: [ZoneId; 3] = [ZoneId::new(0), ZoneId::new(1), ZoneId::new(2)];

/// All that the tasks share.
struct GroupWorld {
    now: Nanos,
    rand: Rand,
    events: BTreeMap<(Nanos, u64), Event>,
    event_count: u64,
    calls: Calls,
    spawned: Vec<Spawned>,
    /// The processes whose nodes have started, and whose procedures have not. `None` in a run without those.
    booted: Option<Vec<Process>>,
    /// Until then, the servers report the level of version 0.2.
    upgrade_at: Nanos,
    /// Until then, no server stores the latest level, so the logs stay at that of version 0.4.
    level_stored_at: Nanos,
    /// How far the date has jumped ahead.
    date_offset: Nanos,
    /// The `--freeze` of all restores.
    restore_freeze: std::time::Duration,
    /// The address of a server is its index.
    servers: Vec<Server>,
    members: BTreeMap<(ClusterId, NodeId), usize>,
    home: ClusterId,
    last_move: Option<MoveProgress>,
    /// The tasks that wait for a change of `last_move`.
    move_watchers: BTreeSet<usize>,
    limits: NodeLimits,
    chunk_bytes_per_answer: usize,
    /// Until then, messages are lost and late at random.
    faults_end: Nanos,
    loss_ppm: u64,
    /// How many messages servers and tasks have sent.
    messages: u64,
    /// The time of a server for one input, in which further ones wait.
    input_cost: Nanos,
    checks: Checks,
    errors: Violations,
    marks: Marks,
    trace: Trace,
}

impl GroupWorld {
    fn new(seed: u64, trace: Trace) -> Self {
        let mut rand = Rand::stream(seed, "groups");
        let has_small_answers = rand.chance(300_000);
        let machine = machine::Limits {
            expiry_batch: rand.log_uniform(1, 64) as usize,
            snapshot_bytes: rand.log_uniform(4 << 10, 1 << 20),
            snapshot_entry_bytes_min: 0,
            snapshot_chunk_bytes: if has_small_answers { 1 << 10 } else { 4 << 10 },
            ..machine::Limits::default()
        };
        Self {
            now: 0,
            events: BTreeMap::new(),
            event_count: 0,
            calls: Calls::default(),
            spawned: Vec::new(),
            booted: None,
            upgrade_at: match rand.chance(250_000) {
                true => rand.range(0, LOAD_END),
                false => 0,
            },
            level_stored_at: 0,
            date_offset: 0,
            restore_freeze: std::time::Duration::ZERO,
            servers: Vec::new(),
            members: BTreeMap::new(),
            home: ClusterId([1; 16]),
            last_move: None,
            move_watchers: BTreeSet::new(),
            limits: NodeLimits {
                machine,
                ..NodeLimits::default()
            },
            chunk_bytes_per_answer: match has_small_answers {
                true => rand.range(1, 4 << 10) as usize,
                false => usize::MAX,
            },
            faults_end: FAULTS_END,
            loss_ppm: rand.log_uniform(100, 20_000),
            messages: 0,
            input_cost: 0,
            checks: Checks::default(),
            errors: Violations::default(),
            marks: Marks::default(),
            trace,
            rand,
        }
    }

    /// Adds an event to the trace.
    fn record(&mut self, server: usize, event: impl FnOnce() -> String) {
        self.trace.add_to_hash(&[self.now, server as u64]);
        if self.trace.verbosity() != Verbosity::Silent {
            println!("{:10.6} {server:2}  {}", self.now as f64 / 1e9, event());
        }
    }
}

/// Runs one seed, until all is done or the first violation.
pub fn run(seed: u64, load: &LoadKnobs, trace: Trace) -> Outcome {
    let sim = Simulation::new(GroupWorld::new(seed, trace));
    sim.world().booted = Some(Vec::new());
    if load.sends_selectors && sim.chance(500_000) {
        sim.world().found_home_at_earlier_level();
    } else {
        sim.world().found_home();
    }
    sim.spawn(nemesis::inject_faults(sim.clone()));
    sim.spawn(nemesis::aim_at_moves(sim.clone()));
    sim.spawn_awaited(run_until_settled(sim.clone(), load.clone()));
    if Rand::stream(seed, "claims at pauses").chance(500_000) {
        sim.spawn(clients::claim_at_pauses(sim.clone()));
    }
    let is_done = sim.run_until_done(RUN_END);
    let mut world = sim.world();
    if world.errors.first().is_none() {
        let property = "after healing, all moves, restores and requests end";
        let reason = world.unsettled_reason().unwrap_or_default();
        world.errors.check(is_done, property, || reason);
    }
    world.marks.hit_if(is_done, Mark::FullyHealed);
    Outcome {
        violation: world.errors.first().cloned(),
        acked: world.checks.answered,
        sim: world.now,
        elections: world.marks.count(Mark::Election),
        events: world.event_count,
        marks: world.marks.clone(),
        trace_hash: world.trace.hash(),
    }
}

async fn run_until_settled(sim: Simulation, load: LoadKnobs) {
    operator::create_zones(&sim).await;
    ZONES.iter().for_each(|it| clients::spawn_all(&sim, *it));
    if load.sends_selectors {
        ZONES
            .iter()
            .for_each(|it| clients::share_devices(&sim, *it));
    } else if load.environment_ppm > 0 {
        sim.spawn(clients::recreate_zone(sim.clone()));
        ZONES
            .iter()
            .for_each(|it| clients::share_environments(&sim, *it));
    } else if sim.chance(300_000) {
        clients::outlive_restores(&sim);
    }
    sim.spawn_awaited(operator::add_groups(sim.clone()));
    sim.spawn(operator::change_zones(sim.clone()));
    if sim.chance(300_000) {
        sim.spawn(operator::cancel_moves(sim.clone()));
    }
    if sim.chance(300_000) {
        sim.spawn_awaited(operator::compete(sim.clone()));
    }
    if sim.chance(500_000) {
        sim.spawn_awaited(replacement::replace_server_in_move(sim.clone()));
    }
    // A restore ends the checks of waiting bookings.
    if sim.chance(if load.sends_selectors {
        200_000
    } else {
        600_000
    }) {
        sim.spawn_awaited(restores::lose_sides_of_move(sim.clone()));
        if sim.chance(400_000) {
            sim.spawn_awaited(restores::lose_home_after_restore(sim.clone()));
        }
    }
    while sim.chance(200_000) {
        sim.spawn_awaited(restores::lose_and_restore_group(sim.clone()));
    }
    while sim.now() < LOAD_END
        || sim.awaited_count() > 1
        || sim.world().unsettled_reason().is_some()
    {
        sim.sleep(100 * MS).await;
    }
    sim.world().check_final_items();
    if sim.now() + 35 * SECOND < RUN_END && sim.chance(200_000) {
        return firewall::block_calls_to_one_group(&sim).await;
    }
    old_servers::bring_back_one_group(&sim).await;
}
