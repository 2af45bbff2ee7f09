//! Checks that the zones are open and below their quotas.

use super::{Check, ClusterFindings, Severity, alerts};
use crate::output::duration::format_optional_duration;
use tenure_server::bodies::{ZoneBody, ZoneSettingsBody};

/// How much of a quota may be used without a warning, in percent.
const QUOTA_PERCENT: u64 = 90;

pub(super) fn run_checks(found: &ClusterFindings) -> Vec<Check> {
    let zones = &found.config.zones;
    let freeze_ms = found.config.freeze_ms;
    let mut checks = Vec::from_iter(freeze_ms.map(check_restore_freeze));
    for ZoneBody { settings, used } in zones {
        checks.extend(check_closed_zone(settings).filter(|_| freeze_ms.is_none()));
        let used = used.clone().unwrap_or_default();
        checks.extend(
            used.crowded_by
                .iter()
                .map(|prefix| check_metadata_room(&settings.name, prefix)),
        );
        let quota = &settings.quota;
        for (kind, used, max) in [
            ("locks", used.locks, quota.locks),
            ("tickets", used.tickets, quota.tickets),
            ("sessions", used.sessions, quota.sessions),
        ] {
            checks.extend(check_quota(&settings.name, kind, used, max));
        }
    }
    if checks.is_empty() && !zones.is_empty() {
        checks.push(Check::good("zones", "all are open, and below their quotas"));
    }
    checks
}

fn check_restore_freeze(left_ms: u64) -> Check {
    let left = format_optional_duration(Some(left_ms));
    alerts::ZONE_CLOSED
        .error(format!("the zones grant no new locks for another {left}"))
        .with_cause("a restore has frozen them, since leases of the lost cluster may still run")
        .with_fix("wait; or, if all their holders have stopped: tenure config set freeze=off")
}

fn check_closed_zone(zone: &ZoneSettingsBody) -> Option<Check> {
    let name = &zone.name;
    let state = zone.state.as_deref()?;
    let cause = match state {
        "draining" => {
            "an operator closed it: waiting clients are still served, new claims are refused"
        }
        _ if zone.group.is_some() => {
            "an operator closed it, or created it anew after the loss of its group. In that case, open it only when its old leases have ended (docs/operate/groups.md)"
        }
        _ => "an operator closed it: no client gets a lock, not even a waiting one",
    };
    let summary = format!("zone {name} grants no new locks: it is {state}");
    let fix = format!("tenure zone {name} state=open");
    Some(
        alerts::ZONE_CLOSED
            .error(summary)
            .with_cause(cause)
            .with_fix(fix),
    )
}

fn check_metadata_room(name: &str, crowded_by: &str) -> Check {
    let summary = format!("zone {name} has little or no room for values, labels and taints");
    let fix =
        format!("remove those that are not needed; to list them: tenure ls PREFIX --zone {name}");
    let check = alerts::QUOTA.problem(Severity::Warning, summary);
    check.with_cause(crowded_by).with_fix(fix)
}

fn check_quota(name: &str, kind: &str, used: u64, max: Option<u64>) -> Option<Check> {
    let max = max?;
    let (state, left) = match used {
        used if used >= max => (Severity::Wrong, "is used up"),
        used if used.saturating_mul(100) >= max.saturating_mul(QUOTA_PERCENT) => {
            (Severity::Warning, "is nearly used up")
        }
        _ => return None,
    };
    let summary = format!("the quota of zone {name} {left}: {used} of {max} {kind}");
    let fix = format!(
        "check which clients use it (`tenure ls --zone {name}`, `tenure sessions --zone {name}`), or raise it: \
         tenure zone {name} {kind}=N"
    );
    let check = alerts::QUOTA.problem(state, summary);
    Some(
        check
            .with_cause("requests beyond the quota are refused")
            .with_fix(fix),
    )
}
