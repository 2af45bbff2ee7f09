//! Asks what runs at the other hosts, before a backup is restored beside them.

use super::cluster_mismatch::ask_all_addresses;
use crate::server::StartError;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tenure_core::base::ids::ClusterId;
use tenure_core::groups::{HostAnswer, HostCheck, HostVerdict, RestoreRefusal};
use tenure_http::bodies::StatusBody;
use tenure_http::client::{Download, HttpRequest};
use tenure_rt::net::Dialer;
use tenure_rt::{clock, spawn};

/// A host that takes longer to answer counts as unreachable.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause before a host without a leader is asked again.
const PAUSE: Duration = Duration::from_millis(200);

/// Asks all hosts at once, and fails if one of them prevents the restore.
pub(super) async fn check_hosts(dialer: &Dialer, checks: Vec<HostCheck>) -> Result<(), StartError> {
    let start = |check| spawn(check_host(dialer.clone(), check));
    for task in Vec::from_iter(checks.into_iter().map(start)) {
        task.await.map_err(io::Error::other)??;
    }
    Ok(())
}

async fn check_host(dialer: Dialer, check: HostCheck) -> Result<(), RestoreRefusal> {
    let began = clock::now();
    loop {
        let answers = ask_all_addresses(check.http(), |address, host| {
            let dialer = dialer.clone();
            async move { clock::timeout(ANSWER_TIMEOUT, ask(&dialer, address, &host)).await? }
        });
        match check.decide(&answers.await, clock::now().since(began))? {
            HostVerdict::Proceed => return Ok(()),
            HostVerdict::AskAgain => clock::sleep(PAUSE).await,
        }
    }
}

/// `None` if no server runs at this address, or if it has no cluster yet.
async fn ask(dialer: &Dialer, address: SocketAddr, host: &str) -> Option<HostAnswer> {
    if let Some(answer) = ask_for_status(dialer, address, host).await {
        return Some(answer);
    }
    // A server also answers this without TLS, without a credential, and at its limit of connections.
    let request = HttpRequest::get("/readyz");
    let readiness = Download::start_at(&Dialer::PLAIN, address, host, &request).await;
    let readiness = readiness.ok()?;
    match readiness.status() {
        200 => Some(HostAnswer::Ready),
        _ => readiness.restored_cluster().map(HostAnswer::Restoring),
    }
}

async fn ask_for_status(dialer: &Dialer, address: SocketAddr, host: &str) -> Option<HostAnswer> {
    let request = HttpRequest::get("/v1/server");
    let answer = Download::start_at(dialer, address, host, &request)
        .await
        .ok()?;
    if answer.status() != 200 {
        return answer.restored_cluster().map(HostAnswer::Restoring);
    }
    let status: StatusBody = serde_json::from_value(answer.read_json().await.ok()?).ok()?;
    let cluster = ClusterId::from_hex(&status.cluster?)?;
    // A server that has just restored a backup answers before it has elected itself.
    Some(match status.leader.is_some() || status.sole_voter {
        true => HostAnswer::WithLeader(cluster),
        false => HostAnswer::WithoutLeader(cluster),
    })
}
