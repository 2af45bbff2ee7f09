//! The gaps in the servers' histories.

use super::{Check, ClusterFindings};

pub(super) fn run_checks(ClusterFindings { servers, .. }: &ClusterFindings) -> Vec<Check> {
    let copying = servers
        .up_servers()
        .filter(|(_, status)| status.history_gaps > 0);
    let check = |(id, _)| {
        Check::warning("history", format!("the history of server {id} has gaps"))
            .with_cause(
                "it copies the missing events from the other servers, by their HTTP addresses",
            )
            .with_fix("keep the other servers running until this warning is gone")
    };
    copying.map(check).collect()
}
