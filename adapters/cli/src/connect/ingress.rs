//! Endpoints at which a proxy ends TLS, and chooses the server.

use crate::connect::credentials;
use crate::output::exit::Exit;
use tenure_core::client::CONNECT_TIMEOUT;
use tenure_rt::net::RouteError;
use tenure_rt::spawn;
use tenure_rt::sync::mpsc;

/// Whether the endpoints are URLs, of which a proxy's answers first. It needs no tunnel, which may be off.
/// Fails if the settings allow HTTP at none of them.
pub(crate) async fn detect(endpoints: &[String]) -> Result<bool, Exit> {
    let dialer = credentials::dialer();
    if !endpoints
        .iter()
        .all(|endpoint| dialer.may_be_ingress(endpoint))
    {
        return Ok(false);
    }
    let (sender, mut receiver) = mpsc::channel(1);
    for endpoint in endpoints.iter().cloned() {
        let sender = sender.clone();
        drop(spawn(async move {
            let dialed = dialer.dial_http(&endpoint, CONNECT_TIMEOUT).await;
            let dialed = dialed.map(|(_, ingress)| ingress.is_some());
            drop(sender.send((endpoint, dialed)).await);
        }));
    }
    drop(sender);
    let mut refusals = Vec::new();
    while let Some((endpoint, dialed)) = receiver.recv().await {
        match dialed {
            Ok(is_ingress) => return Ok(is_ingress),
            Err(error) if RouteError::of(&error).is_some_and(RouteError::is_permanent) => {
                refusals.push(format!("{endpoint}: {error}"))
            }
            Err(_) => {}
        }
    }
    match refusals.len() == endpoints.len() {
        true => Err(Exit::config(refusals.join("; "))),
        false => Ok(false),
    }
}

/// Whether a proxy has answered at each of these addresses.
pub(super) fn are_all_proxies(addresses: &[String]) -> bool {
    !addresses.is_empty()
        && addresses
            .iter()
            .all(|address| credentials::dialer().is_ingress(address))
}

/// Refuses a command that must ask each server, if a proxy has answered at one of these addresses.
pub(crate) fn require_direct_connection(addresses: &[String]) -> Result<(), Exit> {
    match addresses
        .iter()
        .find(|address| credentials::dialer().is_ingress(address))
    {
        Some(proxy) => Err(Exit::config(format!(
            "this command needs a direct connection to the servers, and {proxy} is a proxy: set --endpoints to a server's own address"
        ))),
        None => Ok(()),
    }
}
