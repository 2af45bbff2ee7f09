//! Tests the servers and clients of this source with the data, programs and interfaces of a
//! release.

mod api;
mod clients;
mod commands;
mod frames;
mod matched;
#[expect(deprecated, reason = "a program of a release uses the old names")]
mod program;
mod program_with_queues;
mod rollback;
mod rolling;
mod same;
mod secured;
mod service;
mod store;
mod stored;
mod stored_secure;
mod unready;
