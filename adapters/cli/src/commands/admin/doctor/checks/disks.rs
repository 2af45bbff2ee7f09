//! The disks of the servers.

use super::{Check, ClusterFindings, alerts};
use crate::commands::admin::doctor::{FREE_BYTES_MIN, SYNC_MS_MAX, explain_slow_disk};
use crate::connect::cluster_status::recent_sync_ms;
use tenure_server::bodies::StatusBody;

/// The minimum of free inodes. The history has a file for every 4 MiB.
const FREE_INODES_MIN: u64 = 1_000;

pub(super) fn run_checks(ClusterFindings { servers, .. }: &ClusterFindings) -> Vec<Check> {
    let slowest = servers.slowest_sync_ms();
    let good = format!("all have free space; the slowest sync takes {slowest:.1} ms");
    Check::good("disks", good).or_problems(
        servers
            .up_servers()
            .filter_map(|(id, status)| check_disk(id, status)),
    )
}

fn check_disk(id: u64, status: &StatusBody) -> Option<Check> {
    let free_mb = status.disk.free_bytes >> 20;
    let sync_ms = recent_sync_ms(status);
    let few_inodes = status
        .disk
        .free_inodes
        .filter(|free| *free < FREE_INODES_MIN);
    let summary = |state: &str| format!("the disk of server {id} is {state}");
    let check = if let Some(inodes) = few_inodes {
        let summary = summary(&format!(
            "short of inodes: {inodes} free, and {free_mb} MiB of space"
        ));
        let problem = match status.disk.full {
            true => alerts::FEW_INODES
                .error(summary)
                .with_cause("it can't create files, and refuses new locks and sessions"),
            false => alerts::FEW_INODES
                .warning(summary)
                .with_cause("each file of the log, the snapshots and the history needs one"),
        };
        problem.with_fix(
            "delete files on its volume (df -i, du --inodes), but none in its data directory",
        )
    } else if status.disk.full {
        alerts::DISK_FULL.error(summary(&format!("full: {free_mb} MiB free")))
            .with_cause("it refuses new locks and sessions; renewals and releases still work")
            .with_fix("free space on its volume, but remove nothing in its data directory; no restart is needed")
    } else if status.disk.free_bytes < FREE_BYTES_MIN {
        alerts::DISK_LOW
            .warning(summary(&format!("nearly full: {free_mb} MiB free")))
            .with_cause("the log and two snapshots may need more")
            .with_fix("free space on its volume, but remove nothing in its data directory")
    } else if sync_ms > SYNC_MS_MAX {
        let summary = summary(&format!("slow: a sync takes {sync_ms:.1} ms"));
        explain_slow_disk(alerts::SLOW_DISK.warning(summary))
    } else {
        return None;
    };
    Some(check)
}
