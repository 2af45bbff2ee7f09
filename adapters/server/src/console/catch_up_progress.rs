//! Shows on a terminal how far a server that has started is behind the others.
//!
//! A follower does not know how long the leader's log is, so this asks the other servers over HTTP.

use crate::console::progress::{INTERVAL, ProgressLine};
use prometheus::Registry;
use std::time::Duration;
use tenure_host::PublishedConfig;
use tenure_http::client::{HttpRequest, send_to_host};
use tenure_rt::clock;
use tenure_rt::net::Dialer;

/// How long another server may take to report its status.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs until this server has applied all entries that the others had applied when it started.
pub(crate) async fn show_progress(config: PublishedConfig, dialer: Dialer, registry: Registry) {
    let Some(mut line) = ProgressLine::new_if_terminal() else {
        return;
    };
    let goal = fetch_peers_applied_slot(&config, &dialer).await;
    let began = clock::now();
    loop {
        // Most starts need less time than this, and show nothing.
        clock::sleep(INTERVAL).await;
        let applied = local_applied_slot(&registry);
        if applied >= goal {
            return line.finish("This server has caught up.\n");
        }
        // The number of entries does not change while a snapshot is received.
        let seconds = clock::now().since(began).as_secs();
        line.update(format!(
            "Catching up: {applied} of {goal} log entries, {seconds} s"
        ));
    }
}

/// The last entry that another server has applied. Zero if none answers.
async fn fetch_peers_applied_slot(config: &PublishedConfig, dialer: &Dialer) -> u64 {
    let config = config.current();
    let request = HttpRequest::get("/v1/server");
    let mut last = 0;
    for member in config
        .members()
        .iter()
        .filter(|member| member.node != config.me())
    {
        let answer = clock::timeout(
            REQUEST_TIMEOUT,
            send_to_host(dialer, &member.http, &request),
        )
        .await;
        if let Some(Ok((200, status))) = answer {
            last = last.max(status["applied"].as_u64().unwrap_or_default());
        }
    }
    last
}

fn local_applied_slot(registry: &Registry) -> u64 {
    let families = registry.gather();
    let mut families = families.iter();
    let family = families.find(|family| family.name() == "tenure_log_applied_slot");
    let gauge = family.and_then(|family| family.get_metric().first());
    gauge.map_or(0, |gauge| gauge.get_gauge().get_value() as u64)
}
