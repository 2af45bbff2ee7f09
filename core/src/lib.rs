//! One server of the lock service, as a pure state machine.
//!
//! `node::Node::step` is the only entry point. Given the same state, time and input, it
//! changes to the same state and asks for the same outputs, on every machine. There is no clock in
//! here, no thread, no file, no socket, and no randomness but the seed.
//!
//! Three parts do the main work:
//!
//! | part | module | begin at |
//! |---|---|---|
//! | **Multi-Paxos** agrees on a sequence of opaque entries | [`replica`] | `replica.rs`, then `acceptor.rs`, `election.rs` and `leader.rs` |
//! | **The log** stores the entries, and recovers them after a crash | [`wal`] | `wal.rs`, then `writer.rs` and `recovery.rs` |
//! | **The lock machine** applies them to locks, sessions and work queues | [`machine`] | `Machine::apply`, then `execute.rs` and `lock/acquire.rs` |
//!
//! [`node`] combines consensus and the machine into one server, and asks its host to write the log.
//!
//! The other modules serve these:
//!
//! | module | contents |
//! |---|---|
//! | [`base`] | identifiers, time, limits, hashes, tokens, collections |
//! | [`config`] | the cluster's configuration, and its bootstrap |
//! | [`entry`] | the bytes of one log entry: kind, stamp, commands |
//! | [`protocol`] | commands, answers, lock names, and their bytes in the log |
//! | [`query`] | reads of the machine's state |
//! | [`wire`] | the protocols between servers and with clients |
//! | [`groups`] | what servers ask of other groups, and when |
//! | [`client`] | the client's side: session, retries, lease validity |
//!
//! `docs/internals/architecture.md` shows which module may use which.
#![no_std]
#![deny(
    clippy::as_conversions,
    clippy::float_arithmetic,
    clippy::indexing_slicing,
    clippy::match_wildcard_for_single_variants,
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm
)]
#![cfg_attr(
    test,
    allow(
        clippy::as_conversions,
        clippy::disallowed_types,
        clippy::float_arithmetic,
        clippy::indexing_slicing,
        clippy::unwrap_used,
        clippy::wildcard_enum_match_arm,
        reason = "a test that goes wrong should stop at once"
    )
)]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod base;
pub mod client;
pub mod config;
pub mod entry;
pub mod groups;
pub mod machine;
pub mod node;
pub mod protocol;
pub mod query;
pub mod replica;
pub mod wal;
pub mod wire;
