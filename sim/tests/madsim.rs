//! Runs the real host, TCP, HTTP and client code under madsim, with simulated disks.
//!
//! The simulator checks the core. These tests check the adapters: connections that break in the
//! middle of a frame, servers that are killed between a write and its sync, clients that change the
//! server. See `docs/internals/testing.md`.
//!
//! `cargo madsim` runs a few seeds. `TENURE_SEED` sets the first one, and `TENURE_SEEDS` their number.
#![cfg(madsim)]

#[path = "madsim/attachments.rs"]
mod attachments;
#[path = "madsim/clients.rs"]
mod clients;
#[path = "madsim/cluster.rs"]
mod cluster;
#[path = "madsim/crowd.rs"]
mod crowd;
#[path = "madsim/disk.rs"]
mod disk;
#[path = "madsim/faults.rs"]
mod faults;
#[path = "madsim/http.rs"]
mod http;
#[path = "madsim/invariants.rs"]
mod invariants;
#[path = "madsim/marks.rs"]
mod marks;
#[path = "madsim/operator.rs"]
mod operator;
#[path = "madsim/proxy.rs"]
mod proxy;
#[path = "madsim/recorder.rs"]
mod recorder;
#[path = "madsim/seeds.rs"]
mod seeds;
#[path = "madsim/snapshots.rs"]
mod snapshots;
#[path = "madsim/trust.rs"]
mod trust;
