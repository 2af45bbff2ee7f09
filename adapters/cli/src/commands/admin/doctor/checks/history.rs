//! The servers' histories.

use super::{Check, ClusterFindings};
use crate::connect::cluster_status::ReportedStatus;

pub(super) fn run_checks(ClusterFindings { servers, .. }: &ClusterFindings) -> Vec<Check> {
    servers.up_servers().filter_map(check_history).collect()
}

fn check_history((id, status): (u64, &ReportedStatus)) -> Option<Check> {
    let check = if status.history_failed {
        Check::warning("history", format!("server {id} keeps no history"))
            .with_cause(
                "it can't open the folder `history` in its data directory; its log says why",
            )
            .with_fix("move that folder away, and restart the server")
    } else if status.history_short_of_space {
        Check::warning(
            "history",
            format!("the history of server {id} has no room to grow"),
        )
        .with_cause(
            "its disk is nearly full, so it keeps less than history_size, and may stop recording",
        )
        .with_fix("free space on its volume, but remove nothing in its data directory")
    } else if status.history_gaps > 0 {
        Check::warning("history", format!("the history of server {id} has gaps"))
            .with_cause(
                "it copies the missing events from the other servers, by their HTTP addresses",
            )
            .with_fix("keep the other servers running until this warning is gone")
    } else {
        return None;
    };
    Some(check)
}
