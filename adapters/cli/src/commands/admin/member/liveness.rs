//! Finds out whether a member runs, from what the other servers receive from it.
//!
//! A server may vote although its addresses for clients do not answer, as behind a firewall.

use crate::connect::credentials;
use crate::connect::http::HttpRequest;
use crate::output::exit::{Code, Exit};
use std::time::Duration;
use tenure_rt::{clock, spawn};
use tenure_server::SILENCE_METRIC;
use tenure_server::client::fetch_text;

/// A member that has been silent for this long is down. One that runs pings 25 times in this time.
const SILENCE_MIN: Duration = Duration::from_secs(1);
/// How long a server may take to send its metrics.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Whether a server at one of these HTTP addresses receives the pings of member `id`.
pub(super) async fn is_member_connected(id: u64, addresses: &[String]) -> Result<bool, Exit> {
    let silence = time_since_last_ping(id, addresses).await?;
    if silence >= SILENCE_MIN {
        return Ok(false);
    }
    // It may have stopped a moment ago.
    clock::sleep(SILENCE_MIN.saturating_sub(silence)).await;
    Ok(time_since_last_ping(id, addresses).await? < SILENCE_MIN)
}

/// The time since any of the servers received a ping of member `id`. Servers of version 0.1 do not
/// report it, and count as if they had received none.
async fn time_since_last_ping(id: u64, addresses: &[String]) -> Result<Duration, Exit> {
    let tasks: Vec<_> = addresses
        .iter()
        .cloned()
        .map(fetch_metrics)
        .map(spawn)
        .collect();
    let series = format!("{SILENCE_METRIC}{{member=\"{id}\"}} ");
    let mut silences = Vec::new();
    for answer in tasks {
        if let Ok(Some(text)) = answer.await {
            let value = text.lines().find_map(|line| line.strip_prefix(&series));
            let silence =
                value.and_then(|text| Duration::try_from_secs_f64(text.parse().ok()?).ok());
            silences.push(silence.unwrap_or(Duration::MAX));
        }
    }
    silences.into_iter().min().ok_or_else(|| {
        let message = format!(
            "no server has sent its metrics, which show whether server {id} is running: try again"
        );
        Exit::new(Code::NoService, message)
    })
}

async fn fetch_metrics(http: String) -> Option<String> {
    let api_key = credentials::api_key();
    let request = HttpRequest {
        api_key: api_key.as_deref(),
        ..HttpRequest::get("/metrics")
    };
    let answer = clock::timeout(TIMEOUT, fetch_text(credentials::dialer(), &http, &request)).await;
    let (status, text) = answer?.ok()?;
    (status == 200).then_some(text)
}
