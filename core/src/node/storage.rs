//! What a node does with its disk: snapshots, backups, reads of the log, free space, and outputs
//! that wait for a sync.

pub(super) mod backups;
pub(super) mod disk_reads;
pub(super) mod disk_space;
mod history;
pub(super) mod output_barrier;
pub mod snapshots;
pub(super) mod zone_extracts;
