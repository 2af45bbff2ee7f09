//! The disks of the servers.

use super::{Check, ClusterFindings};
use crate::commands::admin::doctor::{FREE_BYTES_MIN, SYNC_MS_MAX, slow_disk_warning};
use crate::connect::cluster_status::ReportedStatus;

pub(super) fn run_checks(ClusterFindings { servers, .. }: &ClusterFindings) -> Vec<Check> {
    let slowest = servers.slowest_sync_ms();
    let good = format!("all have free space; the slowest sync takes {slowest:.1} ms");
    Check::good("disks", good).or_problems(servers.up_servers().filter_map(check_disk))
}

fn check_disk((id, status): (u64, &ReportedStatus)) -> Option<Check> {
    let (free_mb, sync_ms) = (status.disk.free_bytes >> 20, status.recent_sync_ms());
    let summary = |state: &str| format!("the disk of server {id} is {state}");
    let check = if status.disk.full {
        Check::error("disks", summary(&format!("full: {free_mb} MiB free")))
            .with_cause("it refuses new locks and sessions; renewals and releases still work")
            .with_fix("free space on its volume, but remove nothing in its data directory; no restart is needed")
    } else if status.disk.free_bytes < FREE_BYTES_MIN {
        Check::warning(
            "disks",
            summary(&format!("nearly full: {free_mb} MiB free")),
        )
        .with_cause("the log and two snapshots may need more")
        .with_fix("free space on its volume, but remove nothing in its data directory")
    } else if sync_ms > SYNC_MS_MAX {
        let summary = summary(&format!("slow: a sync takes {sync_ms:.1} ms"));
        slow_disk_warning("disks", summary)
    } else {
        return None;
    };
    Some(check)
}
