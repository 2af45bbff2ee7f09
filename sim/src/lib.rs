//! The simulator. One u64 seed decides everything that happens to a cluster of real cores with real
//! logs on simulated disks, and checkers watch it.
//!
//! ```text
//!   scenario ── draws ──> world ── events ──> server: the real Node, the real wal::Writer
//!                           │                    │ outputs, in any order that is allowed
//!                    nemesis, clients            v
//!                           │               net, disk, clock: each with its own stream of draws
//!                           v                    │
//!                      checkers <────────────────┘ every output, every sector that became durable
//! ```
//! `docs/internals/testing.md` lists faults and checked properties, and explains how to read a transcript.
#![allow(
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    clippy::cast_possible_wrap,
    clippy::cast_sign_loss,
    reason = "a world that goes wrong should stop at once"
)]

pub mod check;
pub mod exhaustive_search;
pub mod groups;
pub mod hardware;
pub mod mutants;
pub mod rand;
pub mod run;
pub mod scenario;
pub mod scripted;
pub mod server;
pub mod workload;
pub mod world;

/// True time in a simulated world, in nanoseconds since its start. Only checkers and the nemesis
/// see it.
pub type Nanos = u64;
