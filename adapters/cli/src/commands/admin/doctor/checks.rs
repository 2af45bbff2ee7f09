//! Finds the problems of a cluster in the state that its servers reported.

use super::{Check, Severity, alerts};
use crate::connect::cluster_status::ClusterState;
use crate::output::duration::format_duration;
use crate::output::text::join_with;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_server::bodies::{BoundBody, ConfigBody, LockBody, StatusBody, UserBody};

mod api_keys;
mod backups;
mod clocks;
mod config;
mod disks;
mod history;
mod locks;
mod quorum;
mod servers;
mod sign_in;
mod token_keys;
mod zones;

pub(super) const QUORUM_ONLY: &str = "quorum-only";

/// The collected state of a cluster.
pub(super) struct ClusterFindings {
    pub(super) servers: ClusterState,
    /// How long the collection took. Each answer is from some moment in this time.
    pub(super) elapsed: Duration,
    /// The shared configuration. Empty without a majority, which must confirm the read.
    pub(super) config: ConfigBody<'static>,
    /// The locks with the longest queues.
    pub(super) locks: Vec<LockBody<'static>>,
    pub(super) users: Vec<UserBody<'static>>,
    /// How much of each bound the configuration uses.
    pub(super) bounds: Vec<BoundBody>,
    /// Servers that listen for their peers at another address than the configuration says: the
    /// number, the configured address, and the real one.
    pub(super) changed_addresses: Vec<(u64, String, String)>,
}

pub(super) fn run_checks(found: &ClusterFindings) -> Vec<Check> {
    let parts = [
        servers::run_checks,
        quorum::run_checks,
        config::run_checks,
        zones::run_checks,
        locks::run_checks,
        api_keys::run_checks,
        sign_in::run_checks,
        clocks::run_checks,
        disks::run_checks,
        history::run_checks,
        backups::run_checks,
    ];
    parts.iter().flat_map(|check| check(found)).collect()
}

/// Groups the servers by a value that they report.
fn group_servers_by<T: Ord>(
    servers: &ClusterState,
    of: impl Fn(&StatusBody) -> T,
) -> BTreeMap<T, Vec<String>> {
    let mut groups = BTreeMap::<T, Vec<String>>::new();
    for (id, status) in servers.up_servers() {
        groups.entry(of(status)).or_default().push(id.to_string());
    }
    groups
}

/// The values and the servers that report them, in one line.
fn format_server_groups<T: Ord>(
    groups: &BTreeMap<T, Vec<String>>,
    name: impl Fn(&T) -> String,
) -> String {
    let all = groups.iter();
    let all = all.map(|(value, ids)| format!("{}: server {}", name(value), ids.join(", ")));
    join_with(all, "; ")
}

fn format_days(millis: u64) -> String {
    match millis / 86_400_000 {
        0 | 1 => format_duration(millis),
        days => format!("{days} days"),
    }
}

#[cfg(test)]
mod tests;
