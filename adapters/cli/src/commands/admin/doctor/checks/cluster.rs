//! Checks what the servers have in common: the configuration, the time and the locks.

use super::{Check, ClusterFindings, Severity, format_server_groups, group_servers_by};
use crate::commands::admin::doctor::collect_state::{
    ReportedLock, ReportedMember, ReportedUser, ReportedZone,
};
use crate::connect::cluster_status::ClusterState;
use crate::output::print::{format_duration, format_duration_rounded_up, to_millis};
use tenure_core::base::value_parsers::{Address, shell_quote};
use tenure_server::console::shell_quote;

const GROUP: &str = "configuration";
/// The largest clock difference without a warning. A larger one misleads people who compare the
/// logs of two servers.
const CLOCKS_APART_MS: u64 = 500;
/// How much of a quota may be used without a warning, in percent.
const QUOTA_PERCENT: u64 = 90;
/// How long a lock without a timeout may be held without a warning while others wait for it.
const STUCK_MS: u64 = 600_000;

pub(super) fn run_checks(found: &ClusterFindings) -> Vec<Check> {
    let mut checks = vec![check_config_versions(&found.servers)];
    checks.extend(found.config.members.iter().flat_map(check_member_addresses));
    for (id, configured, own) in &found.changed_addresses {
        checks.push(changed_address_check(*id, configured, own));
    }
    checks.extend(check_zones(&found.config.zones));
    checks.extend(found.locks.iter().filter_map(check_stuck_lock));
    checks.extend(check_api_key_expiry(&found.users));
    checks.extend(check_clock_skew(found));
    checks
}

/// Compares the shared configuration by the number of its last change and its hash.
fn check_config_versions(servers: &ClusterState) -> Check {
    let groups = group_servers_by(servers, |status| (status.change, status.hash.clone()));
    let changes = group_servers_by(servers, |status| status.change);
    let all = format_server_groups(&groups, |(change, hash)| format!("change {change} {hash}"));
    if groups.len() <= 1 {
        Check::good(GROUP, format!("all servers have the same: {all}"))
    } else if groups.len() > changes.len() {
        Check::error(GROUP, "the servers have different histories of one cluster")
            .with_cause(all)
            .with_fix("a data directory was copied or restored: remove the server that differs from the others, and its data \
                  (docs/OPERATING.md, Disk images)")
    } else {
        Check::warning(GROUP, "some servers have an older configuration")
            .with_cause(all)
            .with_fix("run this again in a few seconds; if it persists, check the network of the servers that stay behind")
    }
}

/// Results for addresses of a member that are invalid. Servers of an earlier version accepted any
/// text.
fn check_member_addresses(member: &ReportedMember) -> impl Iterator<Item = Check> {
    let id = member.id;
    let all = [
        ("peer", &member.peer),
        ("client", &member.client),
        ("http", &member.http),
    ];
    let stored = all.into_iter().filter(|(_, address)| !address.is_empty());
    stored.filter_map(move |(kind, address)| {
        let error = Address::parse(address).err()?.to_string();
        let summary = format!("the {kind} address of server {id} is invalid: {address:?}");
        let fix = format!("tenure member set {id} {kind}=HOST:PORT");
        Some(Check::error(GROUP, summary).with_cause(error).with_fix(fix))
    })
}

fn changed_address_check(id: u64, configured: &str, own: &str) -> Check {
    let summary = format!(
        "server {id} listens for other servers at {own}, but is configured as {configured}"
    );
    Check::warning(GROUP, summary)
        .with_cause("it has moved, or its address is wrong: unless that address is forwarded, a server that starts does not find it")
        .with_fix(format!("tenure member set {id} peer={own}"))
}

fn check_zones(zones: &[ReportedZone]) -> Vec<Check> {
    let mut checks = Vec::new();
    for zone in zones {
        checks.extend(check_closed_zone(zone));
        let used = &zone.used;
        checks.extend(check_quota(&zone.name, "locks", used.locks, zone.locks));
        checks.extend(check_quota(
            &zone.name,
            "tickets",
            used.tickets,
            zone.tickets,
        ));
        checks.extend(check_quota(
            &zone.name,
            "sessions",
            used.sessions,
            zone.sessions,
        ));
    }
    if checks.is_empty() && !zones.is_empty() {
        checks.push(Check::good("zones", "all are open, and below their quotas"));
    }
    checks
}

fn check_closed_zone(zone: &ReportedZone) -> Option<Check> {
    let (name, state) = (&zone.name, zone.state.as_deref()?);
    let cause = match state {
        "draining" => {
            "an operator closed it: waiting clients are still served, new claims are refused"
        }
        _ => "an operator closed it: no client gets a lock, not even a waiting one",
    };
    let summary = format!("zone {name} grants no new locks: it is {state}");
    let fix = format!("tenure zone {name} state=open");
    Some(
        Check::error("zones", summary)
            .with_cause(cause)
            .with_fix(fix),
    )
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
    let check = Check::new(state, "zones", summary);
    Some(
        check
            .with_cause("requests beyond the quota are refused")
            .with_fix(fix),
    )
}

/// The result for a lock whose holder need not renew it. If the holder dies, the lock stays held.
fn check_stuck_lock(lock: &ReportedLock) -> Option<Check> {
    let holder = lock.holders.first()?;
    let is_endless = holder.remaining_ms.is_none() && holder.session.is_none();
    let is_stuck = is_endless && lock.waiting > 0 && holder.held_ms > STUCK_MS;
    let (name, waiting, fence) = (&lock.lock, lock.waiting, holder.fence);
    let (holder_name, since) = (&holder.holder, format_duration(holder.held_ms));
    is_stuck.then(|| {
        let word = shell_quote::quote(name);
        let summary = format!("{waiting} clients wait for {name}, which {holder_name} has held for {since}");
        Check::warning("locks", summary)
            .with_cause("it has no ttl: if its holder is dead, the lock is never released")
            .with_fix(format!("check whether the holder still runs; if not: tenure force-unlock {word} --fence {fence} --reason 'the holder is gone'"))
    })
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

/// Compares the clocks. Servers answer at different moments of the collection, so a difference up
/// to its duration is ignored. A single clock cannot be compared.
pub(super) fn check_clock_skew(found: &ClusterFindings) -> Option<Check> {
    let clocks = found
        .servers
        .up_servers()
        .map(|(id, status)| (status.clock_ms, id));
    let mut clocks: Vec<(u64, u64)> = clocks.collect();
    clocks.sort_unstable();
    let [(late_ms, late), .., (early_ms, early)] = clocks[..] else {
        return None;
    };
    let (differ, took) = (early_ms - late_ms, to_millis(found.elapsed));
    let apart = differ.saturating_sub(took);
    if apart <= CLOCKS_APART_MS {
        let summary = format!(
            "they differ by at most {}",
            format_duration_rounded_up(differ + took)
        );
        return Some(Check::good("clocks", summary));
    }
    // Of three clocks, the one that differs is wrong. Of two, either may be wrong.
    let (middle, apart) = (clocks[clocks.len() / 2].0, format_duration(apart));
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
        Check::warning("clocks", summary)
            .with_cause(cause)
            .with_fix(fix),
    )
}
