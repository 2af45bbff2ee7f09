//! Checks that the clocks of the servers agree.

use super::{Check, ClusterFindings, alerts};
use crate::output::duration::{format_duration, format_duration_rounded_up, to_millis};

/// The largest clock difference without a warning. A larger one misleads people who compare the
/// logs of two servers.
const CLOCKS_APART_MS: u64 = 500;

pub(super) fn run_checks(found: &ClusterFindings) -> Vec<Check> {
    check_clock_skew(found).into_iter().collect()
}

/// Compares the clocks. Servers answer at different moments of the collection, so a difference up
/// to its duration is ignored. A single clock cannot be compared.
fn check_clock_skew(found: &ClusterFindings) -> Option<Check> {
    let clocks = found
        .servers
        .up_servers()
        .map(|(id, status)| (status.clock_ms, id));
    let mut clocks: Vec<(u64, u64)> = clocks.collect();
    clocks.sort_unstable();
    let [(late_ms, late), .., (early_ms, early)] = clocks[..] else {
        return None;
    };
    let differ = early_ms - late_ms;
    let took = to_millis(found.elapsed);
    let apart = differ.saturating_sub(took);
    if apart <= CLOCKS_APART_MS {
        let summary = format!(
            "they differ by at most {}",
            format_duration_rounded_up(differ + took)
        );
        return Some(Check::good("clocks", summary));
    }
    // Of three clocks, the one that differs is wrong. Of two, either may be wrong.
    let middle = clocks[clocks.len() / 2].0;
    let apart = format_duration(apart);
    let summary = if clocks.len() == 2 {
        format!("server {early} is {apart} ahead of server {late}")
    } else if early_ms - middle > middle - late_ms {
        format!("server {early} is {apart} ahead of the others")
    } else {
        format!("server {late} is {apart} behind the others")
    };
    let cause =
        "no lock expires early because of this, but the times in their logs can't be compared";
    let fix = "check chrony or ntpd on that machine: `chronyc tracking`, `timedatectl`";
    Some(
        alerts::CLOCKS_DIFFER
            .warning(summary)
            .with_cause(cause)
            .with_fix(fix),
    )
}
