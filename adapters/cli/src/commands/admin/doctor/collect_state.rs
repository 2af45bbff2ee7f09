//! Collects the state of a running cluster.

use super::checks::{ClusterFindings, QUORUM_ONLY, run_checks};
use super::listed_hosts::check_listed_hosts;
use super::{Check, alerts, other_groups};
use crate::args::ServiceArgs;
use crate::connect::cluster_status::ClusterState;
use crate::connect::http::{self, Api, HttpRequest};
use crate::connect::probe::{self, EndpointAnswer};
use crate::connect::route::Route;
use crate::connect::{credentials, ingress};
use crate::output::exit::{Code, Exit};
use std::net::SocketAddr;
use std::time::Duration;
use tenure_client::Servers;
use tenure_client::settings::{DEFAULT_ENDPOINTS, Origin};
use tenure_core::base::ids::ClusterId;
use tenure_core::base::value_parsers::Address;
use tenure_rt::clock;
use tenure_rt::net::{is_same_address, resolve_all};
use tenure_server::bodies::{ConfigBody, LocksBody, UsersBody};
use tenure_server::client::fetch_text;

/// How long a query for the configuration or the locks may take.
const TIMEOUT: Duration = Duration::from_secs(2);

const GROUP: &str = "endpoints";

pub(super) async fn check_cluster(service: &ServiceArgs) -> Vec<Check> {
    let answers = probe::probe_all(&service.endpoints()).await;
    if let Err(exit) = ingress::require_direct_connection(&service.endpoints()) {
        return vec![no_cluster_state_error(exit)];
    }
    // The first answer decides which cluster is checked.
    let first = answers
        .iter()
        .find_map(|one| Some((one.answer.as_ref().ok()?, one)));
    let Some((known, one)) = first else {
        return answers.iter().filter_map(check_silent_endpoint).collect();
    };
    let cluster = one.cluster;
    let balancer = http::balancer_addresses(one);
    let found = match collect_findings(
        service,
        cluster,
        &http::configured_addresses(known),
        &balancer,
    )
    .await
    {
        Ok(found) => found,
        Err(exit) => return vec![no_cluster_state_error(exit)],
    };
    let remove = endpoint_removal_advice(service, &one.endpoint);
    let mut problems = check_cluster_ids(cluster, known, &answers, &remove);
    problems.extend(
        check_unreachable_endpoints(service, &answers, known, &found.servers, &remove).await,
    );
    problems.extend(check_unauthenticated_servers(&found.servers).await);
    let answer = Check::good(GROUP, "the servers answer at the configured endpoints");
    let groups = other_groups::check_other_groups(service).await;
    let hosts = check_listed_hosts(&found.servers).await;
    [
        hosts,
        run_checks(&found),
        groups,
        answer.or_problems(problems),
    ]
    .concat()
}

/// How to get rid of a wrong endpoint. That depends on where it comes from. `working` is an endpoint
/// that answers.
fn endpoint_removal_advice(service: &ServiceArgs, working: &str) -> String {
    let origin = credentials::settings().addresses_origin();
    match origin.filter(|_| service.endpoints.is_empty()) {
        Some(Origin::Arguments) => {
            "this address comes from the server that --root names: name a member that runs"
                .to_owned()
        }
        Some(Origin::Variables) => "remove it from TENURE_URLS".to_owned(),
        Some(Origin::Login(_)) => {
            format!("the saved login has outdated addresses: run `tenure login {working}`")
        }
        Some(Origin::Machine(file)) => format!("remove it from {}", file.display()),
        None => "remove it from --endpoints (TENURE_ENDPOINTS)".to_owned(),
    }
}

fn no_cluster_state_error(exit: Exit) -> Check {
    let (summary, fix) = match exit.code {
        Code::Config => (
            "the servers can't be checked through a proxy",
            "run this command on a machine that reaches the servers",
        ),
        Code::NoService => (
            "no server answers over HTTP",
            "run this command on a machine that reaches the HTTP ports of the servers, or set TENURE_URLS to that of their load balancer",
        ),
        _ => (
            "the servers answer, but refuse to show the state of the cluster",
            "run this command with --root, or as a user with the permission `read *` in all zones",
        ),
    };
    Check::error("servers", summary)
        .with_cause(exit.message)
        .with_fix(fix)
}

/// The servers on loopback that require no key, if another one there does.
async fn check_unauthenticated_servers(servers: &ClusterState) -> Vec<Check> {
    let mut open = Vec::new();
    let mut does_any_require = false;
    let is_loopback = |http: &str| Address::parse(http).is_ok_and(|at| at.is_loopback());
    for server in servers
        .servers
        .iter()
        .filter(|server| is_loopback(&server.http))
    {
        // Only servers with TLS have a certificate.
        let request = HttpRequest::get("/ca.crt");
        match clock::timeout(
            TIMEOUT,
            fetch_text(credentials::dialer(), &server.http, &request),
        )
        .await
        {
            Some(Ok((200, _))) => does_any_require = true,
            Some(Ok((404, _))) => open.push(server.id),
            _ => {}
        }
    }
    let check = |id: u64| {
        alerts::KEYS_NOT_REQUIRED.error(
            format!("server {id} serves clients without an API key"),
        )
        .with_cause(
            "other servers on loopback require keys, and this one was started without that setting",
        )
        .with_fix("restart it with --require-keys, or with `require_keys = true` in its file")
    };
    open.into_iter()
        .filter(|_| does_any_require)
        .map(check)
        .collect()
}

/// The endpoints, and the data directory of `--root`, that belong to another cluster than `checked`.
fn check_cluster_ids(
    checked: Option<ClusterId>,
    known: &Servers,
    answers: &[EndpointAnswer],
    remove: &str,
) -> Vec<Check> {
    let conflict = |summary: &str, cluster: Option<ClusterId>, fix: &str| {
        let (checked, other) = checked.zip(cluster).filter(|(one, other)| one != other)?;
        let check = Check::error(GROUP, format!("{summary} belongs to another cluster"));
        let (new, old) = match other.succeeds(checked) {
            true => (other, checked),
            false => (checked, other),
        };
        let ids = format!("its cluster is {other}, and the one checked here is {checked}");
        Some(match new.succeeds(old) {
            true => check
                .with_cause(format!("{ids}; {new} was restored from a backup of {old}, and both may grant the same lock"))
                .with_fix(format!("stop all servers of cluster {old} for good; or, if the restore is only a test, those of {new}")),
            false => check.with_cause(ids).with_fix(fix),
        })
    };
    let remove = &format!("{remove}. Its locks are independent of those in this cluster");
    // Clusters that were founded from lists with the same name have the same ID.
    let namesake = |one: &EndpointAnswer| {
        let is_known = |http: &str| known.servers.iter().any(|server| server.http == http);
        let mut listed = one.answer.as_ref().ok()?.servers.iter();
        let summary = format!("{} belongs to another cluster", one.endpoint);
        let cause = "it lists other members than the servers checked here";
        let check = Check::error(GROUP, summary)
            .with_cause(cause)
            .with_fix(remove);
        (!listed.any(|server| is_known(&server.http))).then_some(check)
    };
    let endpoints = answers.iter();
    let endpoints = endpoints
        .filter_map(|one| conflict(&one.endpoint, one.cluster, remove).or_else(|| namesake(one)));
    let root = conflict(
        "the data directory of --root",
        credentials::root_dir_cluster_id(),
        "name a data directory of this cluster, or the --endpoints of the other one",
    );
    endpoints.chain(root).collect()
}

/// The result for an endpoint without an answer, if no other endpoint answers either.
fn check_silent_endpoint(one: &EndpointAnswer) -> Option<Check> {
    let error = one.answer.as_ref().err()?;
    Some(
        Check::error(GROUP, format!("no server answers at {}", one.endpoint))
            .with_cause(error)
            .with_fix("on a server, add --root PATH with its data directory; else set --endpoints (TENURE_ENDPOINTS) to the address of a server, or start it"),
    )
}

async fn collect_findings(
    service: &ServiceArgs,
    cluster: Option<ClusterId>,
    own: &[String],
    balancer: &[String],
) -> Result<ClusterFindings, Exit> {
    // Behind a balancer, the servers' own addresses may be unreachable.
    let mut addresses = [own, balancer].concat();
    if !balancer.is_empty() {
        let until = clock::now().plus(2 * TIMEOUT);
        addresses = http::sort_responsive_first(credentials::dialer(), &addresses, until).await;
    }
    let before = clock::now();
    let servers = ClusterState::fetch_for_cluster(cluster, &addresses).await?;
    let took = clock::now().since(before);
    addresses.retain(|http| {
        let mut there = servers.servers.iter().filter(|server| server.http == *http);
        there.clone().next().is_none() || there.any(|server| server.status.is_some())
    });
    // Without a majority no server answers these queries. That is worse than any problem that they
    // could show.
    let mut config = ConfigBody::default();
    let mut locks = LocksBody::default();
    let mut users = UsersBody::default();
    if servers.leader().is_some() {
        let mut api = Api::at(&addresses, TIMEOUT);
        config = api.get("/v1/config").await.unwrap_or_default();
        let all_locks = Route::own_zone(service).await.segment("locks");
        let most_awaited = all_locks.field("sort", "waiting()").field("limit", 20);
        locks = api.get(most_awaited).await.unwrap_or_default();
        users = api.get("/v1/users").await.unwrap_or_default();
    }
    Ok(ClusterFindings {
        changed_addresses: find_changed_peer_addresses(&servers, &config).await,
        servers,
        elapsed: took,
        config,
        locks: locks.locks,
        users: users.users,
        bounds: users.bounds,
    })
}

/// Servers that listen for their peers at another address than the configuration says.
async fn find_changed_peer_addresses(
    servers: &ClusterState,
    config: &ConfigBody<'_>,
) -> Vec<(u64, String, String)> {
    let mut moved = Vec::new();
    for member in &config.members {
        let status = servers.up_servers().find(|(id, _)| *id == member.id);
        let own = status.map_or("", |(_, status)| &status.peer);
        if !own.is_empty() && !is_same_address(&member.peer, own).await {
            moved.push((member.id, member.peer.to_string(), own.to_owned()));
        }
    }
    moved
}

/// The endpoints without an answer, unless the check of their server has reported that.
async fn check_unreachable_endpoints(
    service: &ServiceArgs,
    answers: &[EndpointAnswer],
    known: &Servers,
    servers: &ClusterState,
    remove: &str,
) -> Vec<Check> {
    let mut members = Vec::new();
    for member in &known.servers {
        members.push((member, resolve_host_name(&member.client).await));
    }
    let is_default = service.endpoints() == DEFAULT_ENDPOINTS;
    // Most default endpoints belong to no member.
    let remove = (!is_default).then(|| format!("{remove}. `tenure member ls` lists the members"));
    let mut checks = Vec::new();
    for one in answers.iter().filter(|one| one.answer.is_err()) {
        let at = resolve_host_name(&one.endpoint).await;
        // A name that does not resolve can only be compared as text.
        let member = members.iter().find(|(member, own)| {
            member.client == one.endpoint || own.iter().any(|own| at.contains(own))
        });
        let member = member.map(|(member, _)| member.node.get());
        checks.extend(check_endpoint(one, member, servers, remove.as_deref()));
    }
    checks
}

/// The problem of an endpoint, if any. `member` is the member at this endpoint, and `remove` the
/// advice for one without a member.
fn check_endpoint(
    one: &EndpointAnswer,
    member: Option<u64>,
    servers: &ClusterState,
    remove: Option<&str>,
) -> Option<Check> {
    let at = &one.endpoint;
    let (summary, cause, act) = match (&one.answer, member) {
        (Err(error), Some(id)) if is_accepting_clients(servers, id) => (
            format!("server {id} runs, but native clients can't reach it at {at}"),
            error.as_str(),
            "check the firewalls between this machine and that server",
        ),
        (Err(error), None) => (
            format!("{at} belongs to no member, and no server answers there"),
            error.as_str(),
            remove?,
        ),
        (Ok(_) | Err(_), _) => return None,
    };
    Some(Check::error(GROUP, summary).with_cause(cause).with_fix(act))
}

fn is_accepting_clients(servers: &ClusterState, id: u64) -> bool {
    let mut servers = servers.servers.iter();
    servers.any(|server| server.id == id && server.status.is_some() && server.role != QUORUM_ONLY)
}

async fn resolve_host_name(name: &str) -> Vec<SocketAddr> {
    resolve_all(name).await.unwrap_or_default()
}
