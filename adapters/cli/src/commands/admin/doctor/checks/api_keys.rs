//! Finds API keys that expire soon.

use super::{Check, ClusterFindings};
use crate::commands::admin::doctor::collect_state::ReportedUser;
use crate::output::duration::format_duration;
use tenure_core::base::value_parsers::shell_quote;

pub(super) fn run_checks(found: &ClusterFindings) -> Vec<Check> {
    check_api_key_expiry(&found.users)
}

/// Results for API keys that expire soon. A client whose key has expired gets no more locks, and
/// loses those that it has.
fn check_api_key_expiry(users: &[ReportedUser]) -> Vec<Check> {
    let mut checks = Vec::new();
    for ReportedUser { user, api_keys } in users {
        let ending = api_keys.iter().filter(|key| key.ends_soon);
        for key in ending {
            let summary = format!(
                "an API key of {user} expires in {}",
                format_days(key.remaining_ms)
            );
            let user = shell_quote(user);
            let cause = "after that, the servers refuse the clients that use it";
            let fix =
                format!("run `tenure user key {user}`, and give the new key to those clients");
            checks.push(
                Check::warning("users", summary)
                    .with_cause(cause)
                    .with_fix(fix),
            );
        }
    }
    let mut keys = users.iter().flat_map(|user| &user.api_keys);
    if checks.is_empty() && keys.any(|key| key.remaining_ms > 0) {
        checks.push(Check::good("users", "no API key expires soon"));
    }
    checks
}

fn format_days(millis: u64) -> String {
    match millis / 86_400_000 {
        0 | 1 => format_duration(millis),
        days => format!("{days} days"),
    }
}
