//! Tests the servers and clients of this source with the data, programs and interfaces of a
//! release.

mod api;
mod clients;
mod commands;
mod compare;
mod enable_tls;
mod exit_codes;
mod exported_types;
mod feature_level;
mod fixtures;
mod frames;
mod history;
mod login;
mod long_waits;
mod matched;
#[expect(deprecated, reason = "a program of a release uses the old names")]
mod program;
mod program_with_bookings;
mod program_with_failures;
mod program_with_owners;
mod program_with_pools;
mod program_with_queues;
mod program_with_requests;
mod rollback;
mod rolling_upgrade;
mod secure_cluster;
mod service;
mod stored_data;
mod stored_groups;
mod stored_secure;
mod stored_sharing;
