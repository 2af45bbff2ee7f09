//! One server of the lock service, as a pure state machine.
//!
//! `node::Node::step` is the only entry point. Given the same state, time and input, it
//! changes to the same state and asks for the same outputs, on every machine. There is no clock in
//! here, no thread, no file, no socket, and no randomness but the seed.
//!
//! Each module uses only modules that are listed before it.
//!
//! | module          | contents                                               | knows nothing of      |
//! |-----------------|--------------------------------------------------------|-----------------------|
//! | [`base`]        | identifiers, time, limits, hashes, tokens, collections | all other modules     |
//! | [`config`]      | the cluster's configuration, and its bootstrap         | consensus             |
//! | [`entry`]       | the bytes of one log entry: kind, stamp, commands      | what a command means  |
//! | [`replica`]     | Multi-Paxos over opaque entries                        | locks, sessions       |
//! | [`protocol`]    | commands, answers, lock names, and their log encoding  | consensus, the state  |
//! | [`machine`]     | the state and rules of locks, sessions and work queues | consensus, host time  |
//! | [`query`]       | reads of the state                                     | consensus             |
//! | [`node`]        | one server, which combines the modules above           | bytes, files, sockets |
//! | [`wal`]         | the log's bytes: records, seals, segments, recovery    | files                 |
//! | [`wire`]        | the protocols between servers and with clients         | sockets               |
//! | [`groups`]      | what servers ask of other groups, and when             | sockets, files        |
//! | [`client`]      | the client's side: session, retries, lease validity    | sockets               |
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
