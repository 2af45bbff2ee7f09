//! Checks whether the servers have a majority, and whether they would still have one if another
//! server failed.

use super::{Check, ClusterFindings, QUORUM_ONLY, alerts, group_servers_by};
use crate::connect::cluster_status::ClusterState;
use crate::output::duration::format_duration;
use crate::output::text::join_with;
use tenure_core::base::limits::ELECTION_TIMEOUT_MAX;
use tenure_server::bodies::{ServerBody, StatusBody};

const GROUP: &str = "quorum";
/// How many entries a server may lag. It is more than are decided during the collection.
const BEHIND_MAX: u64 = 10_000;
/// How many elections are normal for a new cluster, or for an upgrade.
const ELECTIONS_MAX: u64 = 5;
/// More elections than that are a problem if they are more frequent than this.
const ELECTION_EVERY_MS: u64 = 3_600_000;

pub(super) fn run_checks(found: &ClusterFindings) -> Vec<Check> {
    let mut checks = vec![check_leader(found), check_majority(found)];
    checks.extend(check_election_rate(found));
    checks.extend(check_lagging_servers(&found.servers));
    checks
}

fn check_leader(found: &ClusterFindings) -> Check {
    let servers = &found.servers;
    let groups = group_servers_by(servers, |status| status.leader);
    let joining: Vec<String> = found.joining_servers().map(|id| id.to_string()).collect();
    let lost = groups.get(&None).into_iter().flatten();
    let lost = join_with(lost.filter(|id| !joining.contains(id)), ", ");
    match servers.leader() {
        Some(leader) if lost.is_empty() => {
            Check::good(GROUP, format!("server {leader} leads, and all servers follow it"))
        }
        Some(leader) => alerts::CUT_OFF.error(format!("server {lost} knows no leader, but server {leader} leads"))
            .with_cause("it is disconnected from a majority of the servers")
            .with_fix("check the network between their peer addresses, which `tenure member ls` shows"),
        None if groups.len() <= 1 => alerts::NO_LEADER.error("no server leads")
            .with_cause("no majority of the servers is connected, or an election is running")
            .with_fix("start and connect a majority of the servers; an election takes less than a second"),
        None => alerts::NO_LEADER.error("the servers report different leaders")
            .with_cause("an election is running, or the network between them is cut")
            .with_fix("run this again in a few seconds; if it persists, check the network between their peer addresses"),
    }
}

/// The number of voters that answer, of those that a majority needs, and of all.
fn count_voters(servers: &ClusterState) -> [usize; 3] {
    let votes = |server: &&ServerBody| matches!(&*server.role, "voter" | QUORUM_ONLY);
    let voters = servers.servers.iter().filter(votes);
    let all = voters.clone().count();
    let up = voters.filter(|server| server.status.is_some()).count();
    [up, all / 2 + 1, all]
}

/// Whether a majority answers, or has confirmed the read of the configuration. Servers whose HTTP
/// addresses are unreachable may still vote.
pub(super) fn has_majority(found: &ClusterFindings) -> bool {
    let [up, needed, _] = count_voters(&found.servers);
    up >= needed || !found.config.members.is_empty()
}

fn check_majority(found: &ClusterFindings) -> Check {
    let [up, needed, all] = count_voters(&found.servers);
    let answering = found.servers.up_servers().count();
    if !has_majority(found) {
        let summary = format!("{up} of {all} voters answer, and {needed} are needed");
        return alerts::NO_LEADER.error(summary)
            .with_cause("without a majority no client can take, renew or release a lock")
            .with_fix("start the servers that are down; they need only their data directories. If those are lost: tenure snapshot save --help");
    }
    if up < needed {
        let summary = format!("a majority works, but only {up} of {all} voters answer over HTTP");
        return alerts::WRONG_ADDRESS.warning(summary)
            .with_cause("the servers are connected, but their stored HTTP addresses are unreachable")
            .with_fix("check the firewalls; for each server that has moved, run `tenure member set ID peer=HOST:PORT client=HOST:PORT http=HOST:PORT`");
    }
    if found.has_too_few_members() {
        let required = found.config.members_min;
        let summary = format!("{answering} servers answer, and new locks need {required}");
        return alerts::GIVES_NO_LOCKS
            .error(summary)
            .with_cause("the setting members_min requires them; renewals and releases still work")
            .with_fix("start the servers that are down, or run `tenure config set members_min=0`");
    }
    let spare = match up - needed {
        0 => "no".to_owned(),
        some => some.to_string(),
    };
    let summary = format!("{up} of {all} voters answer, and {spare} more may fail");
    if all == 2
        && found
            .servers
            .up_servers()
            .any(|(_, status)| status.voter_missing)
    {
        return alerts::VOTER_MISSING
            .warning(summary)
            .with_cause("a voter was removed, and no server has taken its place")
            .with_fix("start a third server; `tenure member invite` prints its invitation");
    }
    if up == all {
        return Check::good(GROUP, summary);
    }
    alerts::MEMBER_SILENT
        .warning(summary)
        .with_cause("some voters do not answer")
        .with_fix("start the servers that are down before another one fails")
}

/// Advises twice the current timeout or the longest recent stall, in whole seconds. None if the timeout
/// cannot be raised.
pub(super) fn election_timeout_advice(found: &ClusterFindings) -> Option<String> {
    let current_ms = found.config.election_timeout_ms?;
    let stall_ms = |status: &StatusBody| status.longest_round_ms.unwrap_or_default() as u64;
    let longest_ms = found.servers.max_reported(stall_ms).max(current_ms);
    let seconds = longest_ms.saturating_mul(2).div_ceil(1000);
    let seconds = seconds.min(ELECTION_TIMEOUT_MAX.as_secs());
    (seconds * 1000 > current_ms).then(|| {
        format!(
            "; if you cannot avoid the delays, run `tenure config set election_timeout={seconds}s`"
        )
    })
}

fn check_election_rate(found: &ClusterFindings) -> Option<Check> {
    let servers = &found.servers;
    let won: u64 = servers
        .up_servers()
        .map(|(_, status)| status.elections_won)
        .sum();
    let longest = servers.max_reported(|status| status.uptime_ms);
    if won <= ELECTIONS_MAX || longest / won > ELECTION_EVERY_MS {
        return None;
    }
    let advice = election_timeout_advice(found).unwrap_or_default();
    Some(alerts::ELECTIONS.warning(format!("{won} elections in {}", format_duration(longest)))
        .with_cause("the cluster often loses its leader: a disk or the network is slow, or a machine is paused")
        .with_fix(format!("check the sync times below, and the logs of the former leaders{advice}; after planned restarts there is nothing to do")))
}

fn check_lagging_servers(servers: &ClusterState) -> Vec<Check> {
    let newest = servers.max_reported(|status| status.decided);
    let lags = |(id, status): (u64, &StatusBody)| {
        let lag = newest.saturating_sub(status.applied);
        (lag > BEHIND_MAX).then(|| {
            alerts::BEHIND.warning(format!("server {id} is {lag} entries behind"))
                .with_cause("it is catching up, or is too slow to keep up")
                .with_fix("run this again: if the number grows, check the disk and the CPU load of that machine")
        })
    };
    let mut checks: Vec<_> = servers.up_servers().filter_map(lags).collect();
    if checks.is_empty() && newest > 0 {
        checks.push(Check::good("log", "all servers are up to date"));
    }
    checks
}
