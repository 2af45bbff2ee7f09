//! Checks what the servers have in common: the configuration, the time and the locks.

use super::{Check, ClusterFindings, Severity, alike, values_by_server};
use crate::commands::admin::doctor::collect::{
    ReportedLock, ReportedMember, ReportedUser, ReportedZone,
};
use crate::connect::cluster_status::ClusterState;
use crate::output::print::{at_most, millis, time};
use tenure_core::base::values::{Address, quoted};
use tenure_server::console::shell_quote;

const GROUP: &str = "configuration";
/// The largest clock difference without a warning. A larger one misleads people who compare the
/// logs of two servers.
const CLOCKS_APART_MS: u64 = 500;
/// How much of a quota may be used without a warning, in percent.
const QUOTA_PERCENT: u64 = 90;
/// How long a lock without a timeout may be held without a warning while others wait for it.
const STUCK_MS: u64 = 600_000;

pub(super) fn judge(found: &ClusterFindings) -> Vec<Check> {
    let mut checks = vec![configuration(&found.servers)];
    checks.extend(found.config.members.iter().flat_map(addresses));
    checks.extend(found.moved.iter().map(moved));
    checks.extend(zones(&found.config.zones));
    checks.extend(found.locks.iter().filter_map(stuck));
    checks.extend(api_keys(&found.users));
    checks.extend(clocks(found));
    checks
}

/// Compares the shared configuration by the number of its last change and its hash.
fn configuration(servers: &ClusterState) -> Check {
    let said = alike(servers, |status| (status.change, status.hash.clone()));
    let changes = alike(servers, |status| status.change);
    let all = values_by_server(&said, |(change, hash)| format!("change {change} {hash}"));
    if said.len() <= 1 {
        Check::good(GROUP, format!("all servers have the same: {all}"))
    } else if said.len() > changes.len() {
        Check::wrong(GROUP, "the servers have different histories of one cluster")
            .cause(all)
            .fix("a data directory was copied or restored: remove the server that differs from the others, and its data \
                  (docs/OPERATING.md, Disk images)")
    } else {
        Check::warning(GROUP, "some servers have an older configuration")
            .cause(all)
            .fix("run this again in a few seconds; if it persists, check the network of the servers that stay behind")
    }
}

/// Results for addresses of a member that are invalid. Servers of an earlier version accepted any
/// text.
fn addresses(member: &ReportedMember) -> impl Iterator<Item = Check> {
    let id = member.id;
    let all = [
        ("peer", &member.peer),
        ("client", &member.client),
        ("http", &member.http),
    ];
    let stored = all.into_iter().filter(|(_, address)| !address.is_empty());
    stored.filter_map(move |(kind, address)| {
        let error = Address::parse(address).err()?.to_string();
        let what = format!("the {kind} address of server {id} is invalid: {address:?}");
        let fix = format!("tenure member set {id} {kind}=HOST:PORT");
        Some(Check::wrong(GROUP, what).cause(error).fix(fix))
    })
}

fn moved((id, configured, own): &(u64, String, String)) -> Check {
    let what = format!(
        "server {id} listens for other servers at {own}, but is configured as {configured}"
    );
    Check::warning(GROUP, what)
        .cause("it has moved, or its address is wrong: unless that address is forwarded, a server that starts does not find it")
        .fix(format!("tenure member set {id} peer={own}"))
}

fn zones(zones: &[ReportedZone]) -> Vec<Check> {
    let mut checks = Vec::new();
    for zone in zones {
        checks.extend(closed(zone));
        let used = &zone.used;
        checks.extend(quota(&zone.name, "locks", used.locks, zone.locks));
        checks.extend(quota(&zone.name, "tickets", used.tickets, zone.tickets));
        checks.extend(quota(&zone.name, "sessions", used.sessions, zone.sessions));
    }
    if checks.is_empty() && !zones.is_empty() {
        checks.push(Check::good("zones", "all are open, and below their quotas"));
    }
    checks
}

fn closed(zone: &ReportedZone) -> Option<Check> {
    let (name, state) = (&zone.name, zone.state.as_deref()?);
    let why = match state {
        "draining" => {
            "an operator closed it: waiting clients are still served, new claims are refused"
        }
        _ => "an operator closed it: no client gets a lock, not even a waiting one",
    };
    let what = format!("zone {name} grants no new locks: it is {state}");
    let fix = format!("tenure zone {name} state=open");
    Some(Check::wrong("zones", what).cause(why).fix(fix))
}

fn quota(name: &str, kind: &str, used: u64, max: Option<u64>) -> Option<Check> {
    let max = max?;
    let (state, left) = match used {
        used if used >= max => (Severity::Wrong, "is used up"),
        used if used.saturating_mul(100) >= max.saturating_mul(QUOTA_PERCENT) => {
            (Severity::Warning, "is nearly used up")
        }
        _ => return None,
    };
    let what = format!("the quota of zone {name} {left}: {used} of {max} {kind}");
    let fix = format!(
        "check which clients use it (`tenure ls --zone {name}`, `tenure sessions --zone {name}`), or raise it: \
         tenure zone {name} {kind}=N"
    );
    let check = Check::new(state, "zones", what);
    Some(
        check
            .cause("requests beyond the quota are refused")
            .fix(fix),
    )
}

/// The result for a lock whose holder need not renew it. If the holder dies, the lock stays held.
fn stuck(lock: &ReportedLock) -> Option<Check> {
    let holder = lock.holders.first()?;
    let is_endless = holder.remaining_ms.is_none() && holder.session.is_none();
    let is_stuck = is_endless && lock.waiting > 0 && holder.held_ms > STUCK_MS;
    let (name, waiting, fence) = (&lock.lock, lock.waiting, holder.fence);
    let (holder_name, since) = (&holder.holder, time(holder.held_ms));
    is_stuck.then(|| {
        let word = shell_quote::word(name);
        let what = format!("{waiting} clients wait for {name}, which {holder_name} has held for {since}");
        Check::warning("locks", what)
            .cause("it has no ttl: if its holder is dead, the lock is never released")
            .fix(format!("check whether the holder still runs; if not: tenure force-unlock {word} --fence {fence} --reason 'the holder is gone'"))
    })
}

/// Results for API keys that expire soon. A client whose key has expired gets no more locks, and
/// loses those that it has.
fn api_keys(users: &[ReportedUser]) -> Vec<Check> {
    let mut checks = Vec::new();
    for ReportedUser { user, api_keys } in users {
        let ending = api_keys.iter().filter(|key| key.ends_soon);
        for key in ending {
            let what = format!("an API key of {user} expires in {}", days(key.remaining_ms));
            let user = quoted(user);
            let why = "after that, the servers refuse the clients that use it";
            let fix =
                format!("run `tenure user key {user}`, and give the new key to those clients");
            checks.push(Check::warning("users", what).cause(why).fix(fix));
        }
    }
    let mut keys = users.iter().flat_map(|user| &user.api_keys);
    if checks.is_empty() && keys.any(|key| key.remaining_ms > 0) {
        checks.push(Check::good("users", "no API key expires soon"));
    }
    checks
}

fn days(millis: u64) -> String {
    match millis / 86_400_000 {
        0 | 1 => time(millis),
        days => format!("{days} days"),
    }
}

/// Compares the clocks. Servers answer at different moments of the collection, so a difference up
/// to its duration is ignored. A single clock cannot be compared.
pub(super) fn clocks(found: &ClusterFindings) -> Option<Check> {
    let clocks = found.servers.up().map(|(id, status)| (status.clock_ms, id));
    let mut clocks: Vec<(u64, u64)> = clocks.collect();
    clocks.sort_unstable();
    let [(late_ms, late), .., (early_ms, early)] = clocks[..] else {
        return None;
    };
    let (differ, took) = (early_ms - late_ms, millis(found.took));
    let apart = differ.saturating_sub(took);
    if apart <= CLOCKS_APART_MS {
        let what = format!("they differ by at most {}", at_most(differ + took));
        return Some(Check::good("clocks", what));
    }
    // Of three clocks, the one that differs is wrong. Of two, either may be wrong.
    let (middle, apart) = (clocks[clocks.len() / 2].0, time(apart));
    let what = if clocks.len() == 2 {
        format!("server {early} is {apart} ahead of server {late}")
    } else if early_ms - middle > middle - late_ms {
        format!("server {early} is {apart} ahead of the others")
    } else {
        format!("server {late} is {apart} behind the others")
    };
    let why =
        "no lock expires early because of this, but the times in their logs can't be compared";
    let fix = "check chrony or ntpd on that machine: `chronyc tracking`, `timedatectl`";
    Some(Check::warning("clocks", what).cause(why).fix(fix))
}
