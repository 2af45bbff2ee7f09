//! The options of snapshots and of catching up. The numbers are tiny, so that logs are truncated
//! while servers lag.

use super::{Fault, MS, Plan, SECOND};
use crate::rand::Rand;
use serde::{Deserialize, Serialize};
use tenure_core::machine;
use tenure_core::node::{CatchUpBudget, LogWindow, NodeLimits};

/// The limits for snapshots and catching up.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct SnapshotKnobs {
    /// The bytes of log entries between two snapshots.
    pub bytes: u64,
    /// The size of a chunk in bytes.
    pub chunk_bytes: usize,
    /// The number of decided entries that stay in memory.
    pub window_slots: usize,
    /// The bytes per second that a server sends to lagging servers.
    pub budget: u64,
    /// The bytes that it may send them at once.
    pub budget_max: u64,
}

impl SnapshotKnobs {
    /// Some seeds have no snapshots, and most have many.
    pub(super) fn draw(rand: &mut Rand) -> Self {
        let most = if rand.chance(800_000) {
            64 << 10
        } else {
            64 << 20
        };
        Self {
            bytes: rand.log_uniform(4 << 10, most),
            chunk_bytes: rand.log_uniform(256, 64 << 10) as usize,
            window_slots: rand.log_uniform(1, 4096) as usize,
            budget: rand.log_uniform(512 << 10, 32 << 20),
            budget_max: rand.log_uniform(1, 1 << 20),
        }
    }

    /// The limits of a server with these options.
    pub(super) fn node_limits(&self) -> NodeLimits {
        NodeLimits {
            machine: machine::Limits {
                snapshot_bytes: self.bytes,
                snapshot_entry_bytes_min: 0,
                snapshot_chunk_bytes: self.chunk_bytes,
                ..machine::Limits::default()
            },
            window: LogWindow {
                slots_max: self.window_slots,
                ..LogWindow::default()
            },
            budget: CatchUpBudget {
                bytes_per_second: self.budget,
                bytes_max: self.budget_max,
            },
            ..NodeLimits::default()
        }
    }
}

impl Plan {
    /// Makes a snapshot every few slots, and keeps hardly any entries in memory for lagging
    /// servers.
    pub(super) fn use_frequent_snapshots(&mut self) {
        self.host.snapshots.bytes = 2 << 10;
        self.host.snapshots.window_slots = 2;
        self.host.segment_bytes = 48 << 10;
    }

    /// The disks of some or all servers fill up from time to time.
    pub(super) fn set_up_full_disks(&mut self, rand: &mut Rand) {
        self.use_frequent_snapshots();
        let troubles = [
            (Fault::LowSpace, 6),
            (Fault::LowSpaces, 3),
            (Fault::Crash, 1),
            (Fault::CrashLeader, 1),
        ];
        self.set_faults(rand.log_uniform(200 * MS, 2 * SECOND), &troubles);
        self.host.shuffle = true;
        self.host.chunk_drop_ppm = rand.log_uniform(100, 20_000);
        self.net.drop_ppm = rand.log_uniform(100, 20_000);
        self.load.clients = 10;
        self.load.think = 10 * MS;
    }

    /// One server after another is down while the others truncate their logs, and comes back under
    /// load.
    pub(super) fn set_up_cold_follower(&mut self, rand: &mut Rand) {
        self.use_frequent_snapshots();
        self.set_faults(2 * SECOND, &[(Fault::Crash, 3), (Fault::CrashLeader, 1)]);
        self.nemesis.down_mean = 4 * SECOND;
        self.host.shuffle = true;
        self.net.drop_ppm = rand.log_uniform(100, 100_000);
        self.net.corrupt_ppm = if rand.chance(500_000) { 100_000 } else { 0 };
        self.host.name_crash_ppm = 5_000;
        self.host.sync_mean = 5 * MS;
        self.load.clients = 10;
        self.load.think = 10 * MS;
        // Entries leave expiries to the next ones, also across the slot of a snapshot.
        self.host.limits.expiry_batch = rand.chance(500_000).then_some(1);
    }
}
