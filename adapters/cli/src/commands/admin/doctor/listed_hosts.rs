//! Finds other clusters at the `hosts` of the servers' files. Clients are usually given the same list.

use super::Check;
use crate::connect::cluster_status::ClusterState;
use crate::connect::credentials;
use crate::connect::http::HttpRequest;
use crate::output::response_reader::read_body;
use std::collections::BTreeSet;
use std::time::Duration;
use tenure_rt::tls::is_other_cluster_error;
use tenure_rt::{clock, spawn};
use tenure_server::bodies::StatusBody;
use tenure_server::client::send_to_host;

const TIMEOUT: Duration = Duration::from_secs(2);

/// Asks the hosts at which no member has answered.
pub(super) async fn check_listed_hosts(servers: &ClusterState) -> Vec<Check> {
    let statuses = || servers.up_servers().map(|(_, status)| status);
    let Some(own) = statuses().find_map(home_cluster) else {
        return Vec::new();
    };
    let mut hosts = BTreeSet::from_iter(statuses().flat_map(|status| &status.other_hosts));
    for server in servers
        .servers
        .iter()
        .filter(|server| server.status.is_some())
    {
        hosts.remove(&server.http);
    }
    let start = |host: &String| spawn(check_host(host.clone(), own.clone()));
    let mut checks = Vec::new();
    for task in Vec::from_iter(hosts.into_iter().map(start)) {
        checks.extend(task.await.ok().flatten());
    }
    checks
}

/// The ID that all groups of a cluster share.
fn home_cluster(status: &StatusBody) -> Option<String> {
    status.home.clone().or_else(|| status.cluster.clone())
}

/// The request has no API key, which another cluster must not get. The certificate of `--root` reveals nothing.
async fn check_host(host: String, own: String) -> Option<Check> {
    let request = HttpRequest::get("/v1/server");
    let answer = send_to_host(credentials::dialer(), &host, &request);
    let cause = match clock::timeout(TIMEOUT, answer).await? {
        Ok((200, body)) => {
            let other = home_cluster(&read_body(&body).ok()?).filter(|other| *other != own)?;
            format!("its cluster is {other}, and the one checked here is {own}")
        }
        Err(error) if is_other_cluster_error(&error) => "it has another token key".to_owned(),
        Ok(_) | Err(_) => return None,
    };
    let summary = format!("{host} is in `hosts`, but belongs to another cluster");
    Some(
        Check::error("servers", summary)
            .with_cause(format!("{cause}; both may grant the same lock"))
            .with_fix("stop the servers of the wrong cluster for good, or remove that host from `hosts` and from the clients' addresses"),
    )
}
