//! Tiny limits: queues that are full after a few requests, frames that hold one entry, tables with
//! few rows. They make rare cases frequent.
//!
//! A node gets its limits as values at its start. With constants under `cfg` the tests would run
//! another program than the servers.

use super::{HostKnobs, MS, Plan, SECOND};
use crate::rand::Rand;
use serde::{Deserialize, Serialize};
use tenure_core::machine;
use tenure_core::node::{NodeLimits, QueueLimits, ReplicaBounds};

/// The limits that a seed made tiny. The others are those of the core.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct TinyLimits {
    /// The requests of one server's clients that wait for the log.
    pub commands: Option<usize>,
    /// The clients of one server that wait for a ticket.
    pub waiters: Option<usize>,
    /// The reads that wait for a round, at one server, and at the leader for all servers.
    pub reads: Option<usize>,
    /// The budget of a round for each lane of reads.
    pub read_work: Option<usize>,
    /// The slots that a leader has proposed and that are not decided yet.
    pub open_slots: Option<usize>,
    /// The bytes in these slots.
    pub open_bytes: Option<usize>,
    /// The commands that wait at the leader for a slot.
    pub proposals: Option<usize>,
    /// The commands in one entry.
    pub entry_commands: Option<usize>,
    /// The bytes of entries or commands in one frame. With few, a promise has many parts.
    pub batch_bytes: Option<usize>,
    /// The expiries and grants in one entry.
    pub expiry_batch: Option<usize>,
    /// The grants and tickets of a cluster.
    pub locks: Option<usize>,
    /// The tickets of a cluster.
    pub tickets: Option<usize>,
    /// The sessions of a cluster.
    pub sessions: Option<usize>,
    /// The remembered answers of a cluster.
    pub answers: Option<usize>,
    /// The unconfirmed answers of one session.
    pub session_window: Option<u64>,
    /// How often a session enters one grant.
    pub entries: Option<u32>,
    /// The edges that a search for a deadlock visits.
    pub deadlock_visits: Option<usize>,
    /// The lock events that a server remembers.
    pub history: Option<usize>,
    /// The clients of one server that watch locks.
    pub watches: Option<usize>,
    /// The items of one work queue.
    pub queue_items: Option<usize>,
    /// The steps of the searches for channels in one entry.
    pub search_steps: Option<usize>,
}

impl TinyLimits {
    /// Some seeds make all limits tiny, and some only a few.
    pub(super) fn draw(seed: u64) -> Self {
        let mut rand = Rand::stream(seed, "limits");
        match rand.below(10) {
            0 => Self::draw_some(&mut rand, 1_000_000),
            1..4 => Self::draw_some(&mut rand, 300_000),
            _ => Self::default(),
        }
    }

    /// Makes all limits tiny.
    pub(super) fn draw_all(seed: u64) -> Self {
        Self::draw_some(&mut Rand::stream(seed, "limits"), 1_000_000)
    }

    fn draw_some(rand: &mut Rand, each_ppm: u64) -> Self {
        let mut some = |low, high| {
            let value = rand.log_uniform(low, high);
            rand.chance(each_ppm).then_some(value as usize)
        };
        let commands = some(1, 64);
        let waiters = some(1, 64);
        let reads = some(1, 64);
        Self {
            commands,
            waiters,
            reads,
            // Each slice of a search then visits one record.
            read_work: reads.map(|_| 1),
            open_slots: some(1, 64),
            open_bytes: some(1, 16 << 10),
            proposals: some(1, 64),
            entry_commands: some(1, 64),
            batch_bytes: some(1, 16 << 10),
            expiry_batch: some(1, 16),
            locks: some(4, 64),
            tickets: some(1, 64),
            sessions: some(1, 16),
            answers: some(64, 4_096),
            session_window: some(1, 64).map(|window| window as u64),
            entries: some(1, 4).map(|entries| entries as u32),
            deadlock_visits: some(1, 8),
            history: some(1, 256),
            watches: some(1, 8),
            queue_items: None,
            search_steps: some(2, 16),
        }
    }
}

/// With fewer commands per entry a cluster is so slow that it needs patient clients and a fast
/// disk.
const COMMANDS_FEW: usize = 16;
/// With smaller frames a new leader asks for open entries one by one, and proposes them again one
/// by one: a round trip for each of hundreds.
const FRAME_SMALL: usize = 1 << 10;
/// A read keeps its place at the leader for a round trip. With fewer places, distant servers confirm fewer reads
/// than the clients send.
const READS_FEW: usize = 4;
/// The search of a pool takes hundreds of steps. At one step a round, searches would occupy few places all the time.
const READ_WORK_FOR_POOLS: usize = 64;

impl Plan {
    /// Makes clients patient enough for slow clusters. Otherwise they would only retry, and never
    /// get an answer.
    pub(super) fn apply_tiny_limits(&mut self, limits: TinyLimits) {
        if limits.entry_commands.is_some_and(|few| few < COMMANDS_FEW) {
            self.load.timeout = self.load.timeout.max(SECOND);
            self.host.sync_mean = self.host.sync_mean.min(4 * MS);
        }
        // Such a server accepts one command for each sync, and refuses the others as busy, in no fair order.
        if limits.commands == Some(1) {
            self.host.sync_mean = self.host.sync_mean.min(4 * MS);
        }
        if limits.batch_bytes.is_some_and(|few| few < FRAME_SMALL)
            || limits.reads.is_some_and(|few| few < READS_FEW)
        {
            self.net.distance = self.net.distance.min(4 * MS);
        }
        self.host.limits = limits;
    }

    /// Lets this share of the requests use pools, and makes the servers fast enough for their searches.
    pub(super) fn set_pool_load(&mut self, ppm: u64) {
        self.load.pool_ppm = ppm;
        let limits = &mut self.host.limits;
        if limits.reads.is_some_and(|few| few < READS_FEW) {
            limits.read_work = Some(READ_WORK_FOR_POOLS);
        }
    }
}

impl HostKnobs {
    /// The limits of a server, which are the same for all servers.
    pub fn node_limits(&self) -> NodeLimits {
        let mut limits = self.snapshots.node_limits();
        let tiny = &self.limits;
        let machine = limits.machine;
        limits.machine = machine::Limits {
            expiry_batch: tiny.expiry_batch.unwrap_or(machine.expiry_batch),
            locks: tiny.locks.unwrap_or(machine.locks),
            tickets: tiny.tickets.unwrap_or(machine.tickets),
            sessions: tiny.sessions.unwrap_or(machine.sessions),
            answers: tiny.answers.unwrap_or(machine.answers),
            session_window: tiny.session_window.unwrap_or(machine.session_window),
            entries: tiny.entries.unwrap_or(machine.entries),
            deadlock_visits: tiny.deadlock_visits.unwrap_or(machine.deadlock_visits),
            history: tiny.history.unwrap_or(machine.history),
            queue_items: tiny.queue_items.unwrap_or(machine.queue_items),
            search_steps: tiny.search_steps.unwrap_or(machine.search_steps),
            ..machine
        };
        let bounds = limits.bounds;
        limits.bounds = ReplicaBounds {
            open_slots: tiny.open_slots.unwrap_or(bounds.open_slots),
            open_bytes: tiny.open_bytes.unwrap_or(bounds.open_bytes),
            proposals: tiny.proposals.unwrap_or(bounds.proposals),
            reads: tiny.reads.unwrap_or(bounds.reads),
            entry_commands: tiny.entry_commands.unwrap_or(bounds.entry_commands),
            batch_bytes: tiny.batch_bytes.unwrap_or(bounds.batch_bytes),
            // Few runs have a load that is steady for longer.
            streak_to_defer: tiny
                .commands
                .or(tiny.open_slots)
                .map_or(bounds.streak_to_defer, |_| 1),
        };
        let queues = limits.queues;
        limits.queues = QueueLimits {
            watches: tiny.watches.unwrap_or(queues.watches),
            commands: tiny.commands.unwrap_or(queues.commands),
            waiters: tiny.waiters.unwrap_or(queues.waiters),
            reads: tiny.reads.unwrap_or(queues.reads),
            read_work: tiny.read_work.unwrap_or(queues.read_work),
            // Each round then applies one entry.
            apply_work: tiny.reads.map_or(queues.apply_work, |_| 1),
        };
        limits
    }
}
