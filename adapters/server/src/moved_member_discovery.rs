//! Finds members that have all moved. Servers at the addresses under `[join]` report their own.

use std::time::Duration;
use tenure_core::base::ids::NodeId;
use tenure_host::Status;
use tenure_http::client::{HttpRequest, send_to_address};
use tenure_rt::clock;
use tenure_rt::net::{Dialer, resolve_all};
use tenure_rt::sync::watch;
use tenure_tcp::DiscoveryHandle;

/// How long one server may take to answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause after all servers were asked.
const PAUSE: Duration = Duration::from_secs(1);

/// While this server knows no leader, repeatedly asks the servers at `addresses` for their peer
/// addresses. Runs until this server stops.
pub(crate) async fn discover_members(
    dialer: Dialer,
    addresses: Vec<String>,
    finder: DiscoveryHandle,
    mut status: watch::Receiver<Status>,
) {
    let is_lost = |status: &Status| status.leader.is_none();
    while status.wait_for(is_lost).await.is_ok() {
        clock::sleep(PAUSE).await;
        if is_lost(&status.borrow()) {
            for name in &addresses {
                query_peer_addresses(&dialer, name, &finder).await;
            }
        }
    }
}

/// Asks every address of a name, which may stand for several servers.
async fn query_peer_addresses(dialer: &Dialer, name: &str, finder: &DiscoveryHandle) {
    let found = clock::timeout(REQUEST_TIMEOUT, resolve_all(name)).await;
    for address in found.and_then(Result::ok).unwrap_or_default() {
        let request = HttpRequest::get("/v1/server");
        let answer = clock::timeout(
            REQUEST_TIMEOUT,
            send_to_address(dialer, address, name, &request),
        );
        let Some(Ok((200, server))) = answer.await else {
            continue;
        };
        // The founders of a group have joined at its home, whose servers have the same numbers.
        if server["cluster"]
            .as_str()
            .is_some_and(|cluster| cluster != finder.cluster().to_string())
        {
            continue;
        }
        // A server of another version may not report these fields.
        if let (Some(id), Some(peer)) = (server["id"].as_u64(), server["peer"].as_str()) {
            finder.on_address_found(NodeId::new(id), peer);
        }
    }
}
