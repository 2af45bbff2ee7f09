//! Checks each server.

use super::{
    Check, ClusterFindings, alerts, format_days, format_server_groups, group_servers_by, quorum,
    token_keys,
};
use crate::connect::cluster_status::ClusterState;
use tenure_core::config::ElectionTimeout;
use tenure_server::bodies::{NextBody, ServerBody, ServerErrorKind, StatusBody};

const GROUP: &str = "servers";
/// The minimum number of connections. If a server supports fewer, its limit for open files is low.
const CONNECTIONS_MIN: u64 = 1_000;

pub(super) fn run_checks(found: &ClusterFindings) -> Vec<Check> {
    let servers = &found.servers;
    let count = servers.servers.len();
    let all_answer = Check::good(GROUP, format!("{count} of {count} answer"));
    let has_majority = quorum::has_majority(found);
    let mut checks = all_answer.or_problems(
        servers
            .down_servers()
            .filter(|(server, _)| !found.joining_servers().any(|id| id == server.id))
            .map(|(server, error)| diagnose_down_server(server, error, has_majority)),
    );
    checks.extend(check_program_versions(servers));
    checks.extend(token_keys::run_checks(servers));
    checks.extend(token_keys::check_key_files(servers));
    checks.extend(check_slow_event_loops(found));
    let drains = found.config.members.iter().filter(|member| member.drains);
    checks.extend(drains.map(|member| drained_server_warning(member.id)));
    checks.extend(found.joining_servers().map(awaiting_approval_warning));
    for server in &servers.servers {
        if let Some(status) = &server.status {
            checks.extend(check_running_server(found, server.id, status));
            checks.extend(check_fault_counters(server.id, status));
        }
    }
    checks
}

/// The result for a server that does not answer. The error shows the likely cause. Members can be
/// changed only with a majority.
fn diagnose_down_server(server: &ServerBody, error: &str, has_majority: bool) -> Check {
    let id = server.id;
    let (if_lost, when) = match has_majority {
        true => (
            format!("If its data is lost: tenure member replace {id}"),
            "",
        ),
        false => (
            "It can't be replaced until a majority runs".to_owned(),
            ", once a majority runs",
        ),
    };
    let set_http = format!("tenure member set {id} http=HOST:PORT{when}");
    let (cause, fix) = match server.error_kind.unwrap_or_else(|| guess_error_kind(error)) {
        ServerErrorKind::ConnectionRefused => (
            "no program listens there",
            format!("start it; its log says why it ended. {if_lost}"),
        ),
        ServerErrorKind::TimedOut => (
            "its process hangs, or its machine or the network to it is down",
            format!(
                "check that machine: is it up, does the process run, does a firewall drop packets? {if_lost}"
            ),
        ),
        ServerErrorKind::Unreachable => (
            "its machine is down, or its address is unreachable",
            format!(
                "check that machine and the network. If the server has moved, run `tenure member set {id} peer=HOST:PORT client=HOST:PORT http=HOST:PORT`{when}. {if_lost}"
            ),
        ),
        ServerErrorKind::UnknownHost => (
            "the host name can't be resolved",
            format!("correct the name in DNS, or the address: {set_http}"),
        ),
        ServerErrorKind::OtherCluster => (
            "a server of another cluster listens there",
            format!(
                "if that cluster was restored from this one, stop this one. Otherwise correct the address: {set_http}"
            ),
        ),
        ServerErrorKind::OtherMember => (
            "another member listens there",
            format!(
                "if that member has replaced it: tenure member remove {id}{when}. Otherwise correct the address: {set_http}"
            ),
        ),
        ServerErrorKind::OtherProgram => (
            "another program listens there",
            format!("correct the address: {set_http}"),
        ),
        ServerErrorKind::NotServing => (
            "it runs, but does not serve",
            "check its log, which says what it waits for".to_owned(),
        ),
    };
    alerts::SERVER_DOWN
        .error(format!("server {id} does not answer"))
        .with_cause(format!("{cause} ({}: {error})", server.http))
        .with_fix(fix)
}

/// Servers before version 0.6 report only the text of an error.
fn guess_error_kind(error: &str) -> ServerErrorKind {
    let phrases = [
        ("refused", ServerErrorKind::ConnectionRefused),
        ("no answer", ServerErrorKind::TimedOut),
        ("timed out", ServerErrorKind::TimedOut),
        ("unreachable", ServerErrorKind::Unreachable),
        ("No route to host", ServerErrorKind::Unreachable),
        ("lookup", ServerErrorKind::UnknownHost),
        ("not known", ServerErrorKind::UnknownHost),
        ("resolve", ServerErrorKind::UnknownHost),
        ("another cluster", ServerErrorKind::OtherCluster),
        ("answers at its address", ServerErrorKind::OtherMember),
        ("no HTTP", ServerErrorKind::OtherProgram),
        ("not HTTP", ServerErrorKind::OtherProgram),
        ("not from Tenure", ServerErrorKind::OtherProgram),
    ];
    let found = phrases.iter().find(|(phrase, _)| error.contains(phrase));
    found.map_or(ServerErrorKind::NotServing, |(_, kind)| *kind)
}

fn check_program_versions(servers: &ClusterState) -> Option<Check> {
    let groups = group_servers_by(servers, |status| match status.program_level {
        Some(level) => format!("{} (level {level})", status.version),
        None => status.version.clone(),
    });
    let used = servers.max_reported(|status| status.level.unwrap_or_default());
    let known = servers.max_reported(|status| status.program_level.map_or(0, u64::from));
    let in_use = match used {
        0 => String::new(),
        level => format!("; the cluster uses level {level}"),
    };
    let version = groups.keys().next()?;
    Some(if groups.len() > 1 {
        alerts::UPGRADE_UNFINISHED
            .warning("the servers run different versions")
            .with_cause(format_server_groups(&groups, Clone::clone) + &in_use)
            .with_fix("finish the upgrade, one server after the other")
    } else if used > 0
        && servers
            .up_servers()
            .any(|(_, status)| status.max_level.map(u64::from) == Some(used))
    {
        Check::good(
            GROUP,
            format!("one version: {version}{in_use}, until TENURE_MAX_LEVEL is removed"),
        )
    } else if (1..known).contains(&used) {
        alerts::UPGRADE_UNFINISHED.warning(format!("the cluster still uses level {used}"))
            .with_cause(format!("the servers that answer run {version}, but the level rises only when all members do"))
            .with_fix("start and upgrade the other members, or remove them; if there are none, run this again in a few seconds")
    } else {
        Check::good(GROUP, format!("one version: {version}{in_use}"))
    })
}

/// The longest rounds of the servers' loops.
fn check_slow_event_loops(found: &ClusterFindings) -> Vec<Check> {
    let all = || {
        let up = found.servers.up_servers();
        up.filter_map(|(id, status)| Some((id, status.longest_round_ms?)))
    };
    let Some(longest) = all().map(|(_, ms)| ms).reduce(f64::max) else {
        return Vec::new();
    };
    let timeout_ms = found.config.election_timeout_ms;
    let timeout_ms = timeout_ms.unwrap_or(ElectionTimeout::default().as_ms());
    let advice = quorum::election_timeout_advice(found).unwrap_or_default();
    let too_long = all().filter(|(_, ms)| *ms >= timeout_ms as f64);
    let too_long = too_long.map(|(id, ms)| {
        alerts::STALLS.warning(format!("server {id} answered nothing for {ms:.0} ms in the last two minutes"))
            .with_cause("one iteration of its main loop took that long; on the leader, this causes an election")
            .with_fix(format!("check that its machine has a free core, does not swap, and has no CPU limit that throttles it{advice}"))
    });
    let good = format!("the longest recent round of a server took {longest:.1} ms");
    Check::good(GROUP, good).or_problems(too_long)
}

fn drained_server_warning(id: u64) -> Check {
    alerts::DRAINED
        .warning(format!("server {id} is draining"))
        .with_cause(
            "an operator ran `tenure member drain`: it serves no clients, and does not lead",
        )
        .with_fix(format!("after the maintenance: tenure member undrain {id}"))
}

fn awaiting_approval_warning(id: u64) -> Check {
    let summary = format!("server {id} waits for an operator's approval");
    alerts::AWAITS_APPROVAL.warning(summary)
        .with_cause("its invitation requires it (approve=true); until then the other servers do not connect to it")
        .with_fix(format!("run `tenure member approve {id}`, and start the server again if it has ended; or run `tenure member remove {id}` if you do not know this server"))
}

/// The problems of a server that answers.
fn check_running_server(found: &ClusterFindings, id: u64, status: &StatusBody) -> Vec<Check> {
    let mut checks = Vec::new();
    let mut members = found.config.members.iter();
    let drains = members.any(|member| member.id == id && member.drains);
    // Other checks report these causes.
    let is_known = status.disk.full || found.has_too_few_members() || drains;
    if let Some(cause) = status.refuses.as_ref().filter(|_| !is_known) {
        let summary = format!("server {id} grants no new locks");
        let fix = "run this again in a few seconds; if it persists, check the server's log";
        checks.push(
            alerts::SERVER_REFUSES
                .error(summary)
                .with_cause(cause)
                .with_fix(fix),
        );
    }
    if let max @ 1..CONNECTIONS_MIN = status.connections_max {
        let summary = format!("server {id} accepts only {max} connections of each kind");
        let cause = "its limit for open files is low";
        let fix = "raise the limit (systemd: LimitNOFILE=65536, shell: `ulimit -Hn`), and restart the server";
        checks.push(
            alerts::FEW_CONNECTIONS
                .warning(summary)
                .with_cause(cause)
                .with_fix(fix),
        );
    }
    let expiring = status.certificate_remaining_ms;
    checks.extend(expiring.map(|remaining_ms| certificate_problem(id, remaining_ms)));
    checks
}

fn certificate_problem(id: u64, remaining_ms: u64) -> Check {
    let problem = if remaining_ms == 0 {
        alerts::CERTIFICATE_ENDS
            .error(format!("the certificate of server {id} has expired"))
            .with_cause("browsers and other clients that check it refuse the server")
    } else {
        let left = format_days(remaining_ms);
        alerts::CERTIFICATE_ENDS
            .warning(format!("the certificate of server {id} expires in {left}"))
            .with_cause("browsers and other clients that check it will refuse the server")
    };
    problem.with_fix(
        "renew tls.crt and tls.key in the folder that `tls` names in the server's configuration",
    )
}

fn check_fault_counters(id: u64, status: &StatusBody) -> Vec<Check> {
    let fault = |count: u64, summary: &str, cause: &str, fix: &str| {
        let summary = format!("server {id} {summary}, {count} times since its start");
        (count > 0).then(|| {
            alerts::FAULT
                .warning(summary)
                .with_cause(cause)
                .with_fix(fix)
        })
    };
    let all = [
        fault(
            status.faults.clock,
            "found a wrong clock",
            "leases are timed by the clocks of a majority, so wrong clocks can make them last longer",
            "its log names the server with that clock: check the clock and the load of that machine",
        ),
        fault(
            status.faults.lost_data,
            "found that another server lost data that it had acknowledged",
            "an older state of its disk was restored, or the disk drops synced data",
            "its log names that server: stop it, and run `tenure member replace ID`",
        ),
        fault(
            status.faults.snapshot,
            "failed to store a snapshot, or read a damaged one",
            "its disk is failing or full",
            "check its log, which has the cause, and the disk",
        ),
    ];
    all.into_iter().flatten().collect()
}

impl ClusterFindings {
    /// Servers that have joined and wait for approval.
    pub(super) fn joining_servers(&self) -> impl Iterator<Item = u64> {
        let members = self.config.members.iter();
        members
            .filter_map(|member| matches!(member.next, Some(NextBody::Ask(_))).then_some(member.id))
    }

    /// Whether new locks are refused because too few servers hear each other.
    pub(super) fn has_too_few_members(&self) -> bool {
        self.servers.up_servers().count() < usize::from(self.config.members_min)
    }
}
