//! The rules of `docs/prometheus/alerts.yml` that report the same problems as `doctor`.
//!
//! Each problem of a cluster is made from its rule, so none can lack one. Problems of the machine on
//! which `doctor` runs, such as a wrong endpoint, have no rule.

use super::{Check, Severity};

/// A rule, and the part of the report in which its problems stand.
#[derive(Clone, Copy, Debug)]
pub(super) struct Alert {
    name: &'static str,
    group: &'static str,
}

macro_rules! alerts {
    ($($group:literal: $($constant:ident = $name:literal),+;)*) => {
        $($(pub(super) const $constant: Alert = Alert { name: $name, group: $group };)+)*
        #[cfg(test)]
        const ALL: &[Alert] = &[$($($constant),+),*];
    };
}

alerts! {
    "servers":
        SERVER_DOWN = "TenureServerDown",
        SERVER_REFUSES = "TenureServerRefuses",
        UPGRADE_UNFINISHED = "TenureUpgradeUnfinished",
        STALLS = "TenureStalls",
        DRAINED = "TenureDrained",
        AWAITS_APPROVAL = "TenureAwaitsApproval",
        FEW_CONNECTIONS = "TenureFewConnections",
        CERTIFICATE_ENDS = "TenureCertificateEnds",
        FAULT = "TenureFault",
        TOKEN_KEYS_DIFFER = "TenureTokenKeysDiffer",
        ROTATION_UNFINISHED = "TenureRotationUnfinished";
    "quorum":
        NO_LEADER = "TenureNoLeader",
        CUT_OFF = "TenureCutOff",
        MEMBER_SILENT = "TenureMemberSilent",
        VOTER_MISSING = "TenureVoterMissing",
        GIVES_NO_LOCKS = "TenureGivesNoLocks",
        ELECTIONS = "TenureElections";
    "log": BEHIND = "TenureBehind";
    "configuration":
        CONFIG_FULL = "TenureConfigFull",
        CONFIG_DIFFERS = "TenureConfigDiffers",
        WRONG_ADDRESS = "TenureWrongAddress";
    "zones":
        ZONE_CLOSED = "TenureZoneClosed",
        QUOTA = "TenureQuota";
    "locks": STUCK_LOCK = "TenureStuckLock";
    "users":
        API_KEY_ENDS = "TenureApiKeyEnds",
        FAULTY_TRUST_RULE = "TenureFaultyTrustRule",
        USER_WITHOUT_KEY = "TenureUserWithoutKey";
    "clocks": CLOCKS_DIFFER = "TenureClocksDiffer";
    "disks":
        DISK_FULL = "TenureDiskFull",
        DISK_LOW = "TenureDiskLow",
        FEW_INODES = "TenureFewInodes",
        SLOW_DISK = "TenureSlowDisk";
    "history":
        NO_HISTORY = "TenureNoHistory",
        HISTORY_CUT_SHORT = "TenureHistoryCutShort",
        HISTORY_GAPS = "TenureHistoryGaps";
    "backups": BACKUP_OLD = "TenureBackupOld";
    "groups":
        GROUP_DOWN = "TenureGone",
        GROUP_LAGS = "TenureGroupLags",
        MOVE_STUCK = "TenureMoveStuck",
        ZONE_WITHOUT_GROUP = "TenureZoneWithoutGroup";
    "endpoints": KEYS_NOT_REQUIRED = "TenureKeysNotRequired";
}

impl Alert {
    pub(super) fn problem(self, severity: Severity, summary: impl Into<String>) -> Check {
        Check {
            alert: Some(self.name),
            ..Check::new(severity, self.group, summary)
        }
    }

    /// Like [`Check::warning`].
    pub(super) fn warning(self, summary: impl Into<String>) -> Check {
        self.problem(Severity::Warning, summary)
    }

    /// Like [`Check::error`].
    pub(super) fn error(self, summary: impl Into<String>) -> Check {
        self.problem(Severity::Wrong, summary)
    }
}

#[cfg(test)]
mod tests {
    use super::ALL;
    use std::fs;
    use std::path::Path;

    #[test]
    fn every_alert_has_its_rule() {
        let rules = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/prometheus/alerts.yml");
        let rules = fs::read_to_string(rules).expect("it is there");
        for alert in ALL {
            let start = format!("- alert: {}\n", alert.name);
            assert!(rules.contains(&start), "{alert:?}");
        }
    }

    #[test]
    fn no_check_of_a_cluster_makes_a_problem_without_an_alert() {
        let doctor = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/commands/admin/doctor");
        let checks = fs::read_dir(doctor.join("checks")).expect("it is a folder");
        let checks = checks.map(|entry| entry.expect("it is there").path());
        for file in checks.chain(["checks.rs", "other_groups.rs"].map(|it| doctor.join(it))) {
            let source = fs::read_to_string(&file).expect("it is text");
            for constructor in ["Check::warning(", "Check::error(", "Check::new("] {
                assert!(!source.contains(constructor), "{file:?}: {constructor}");
            }
        }
    }
}
