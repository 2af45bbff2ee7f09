//! Sends the requests of [`tenure_core::wire::groups`].

use super::{Download, HttpRequest, send_to_host};
use crate::hex::to_hex;
use std::time::Duration;
use tenure_core::base::ids::{ClusterId, ServerGroupId};
use tenure_core::config::{Directory, GroupStage};
use tenure_core::wire::groups::{GroupMessage, GroupReply, GroupRequest};
use tenure_rt::net::Dialer;
use tenure_rt::{clock, spawn};

/// How long a server may take to answer, or to send the next part of a snapshot.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a server of another group has given no reply. The text begins with its address.
#[derive(Debug, thiserror::Error)]
pub enum GroupCallError {
    /// Another attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The server has refused the request.
    #[error("{0}")]
    Refused(String),
}

impl GroupCallError {
    /// A temporary failure at the address `http`.
    pub fn at(http: &str, reason: impl std::fmt::Display) -> Self {
        Self::Unavailable(format!("{http}: {reason}"))
    }
}

/// Sends a request to the server with the address `http`, and returns the body of a successful answer.
///
/// # Errors
///
/// The server does not answer in time, or with an error.
pub async fn start_call(
    dialer: &Dialer,
    http: &str,
    request: &GroupRequest,
    timeout: Duration,
) -> Result<Download, GroupCallError> {
    let message = to_hex(&request.encode());
    let request = HttpRequest {
        method: "POST",
        form: &[("message", &message)],
        ..HttpRequest::get("/v1/groups:sync")
    };
    let exchange = async {
        let answer = Download::start(dialer, http, &request).await?;
        let status = answer.status();
        if status == 200 {
            return Ok(Ok(answer));
        }
        let problem = answer.read_json().await?;
        let detail = problem["detail"].as_str().unwrap_or("invalid answer");
        std::io::Result::Ok(Err(match status {
            429 | 500.. => GroupCallError::at(http, detail),
            _ => GroupCallError::Refused(format!("{http}: {detail}")),
        }))
    };
    let answer = clock::timeout(timeout, exchange).await;
    let answer = answer.ok_or_else(|| GroupCallError::at(http, "no answer in time"))?;
    answer.map_err(|error| GroupCallError::at(http, error))?
}

/// Like [`start_call`], for a request with a [`GroupReply`].
///
/// # Errors
///
/// As for [`start_call`].
pub async fn call(
    dialer: &Dialer,
    http: &str,
    request: &GroupRequest,
    timeout: Duration,
) -> Result<GroupReply, GroupCallError> {
    let mut answer = start_call(dialer, http, request, timeout).await?;
    let body = clock::timeout(ANSWER_TIMEOUT, answer.read_to_end()).await;
    let reply = body.and_then(|body| GroupReply::parse(&body.ok()?));
    reply.ok_or_else(|| GroupCallError::at(http, "invalid answer"))
}

/// Refuses to give up the group `id` while any of its servers answers, even one without a majority or one
/// that waits for its zones. Each of those could serve later.
///
/// # Errors
///
/// A server answers. The text says what to do.
pub async fn require_stopped(
    dialer: &Dialer,
    (home, directory): (ClusterId, &Directory),
    id: ServerGroupId,
) -> Result<(), String> {
    let has_founders = match directory.stage_of(id) {
        GroupStage::Invited | GroupStage::Waiting | GroupStage::Forgotten => return Ok(()),
        GroupStage::Receiving | GroupStage::Founding => true,
        GroupStage::Started => false,
    };
    let probes = directory.servers_of(id).iter().map(|server| {
        let (dialer, http) = (dialer.clone(), server.http.clone());
        spawn(async move {
            let runs = match has_founders {
                true => is_alive(&dialer, &http).await,
                // Its address may have gone to the server that restores it.
                false => group_at(&dialer, &http, home).await == Some(id),
            };
            runs.then_some(http)
        })
    });
    for probe in Vec::from_iter(probes) {
        if let Ok(Some(http)) = probe.await {
            let name = directory.name_of(id);
            return Err(format!(
                "a server of group {name} runs at {http}: stop all its servers for good first"
            ));
        }
    }
    Ok(())
}

async fn is_alive(dialer: &Dialer, http: &str) -> bool {
    let request = HttpRequest::get("/healthz");
    let answer = clock::timeout(ANSWER_TIMEOUT, send_to_host(dialer, http, &request)).await;
    matches!(answer, Some(Ok(_)))
}

/// The group of the server at `http`. The answer needs no majority.
async fn group_at(dialer: &Dialer, http: &str, home: ClusterId) -> Option<ServerGroupId> {
    let request = GroupRequest::new(home, GroupMessage::Founder(None));
    match call(dialer, http, &request, ANSWER_TIMEOUT).await {
        Ok(GroupReply::Directory(directory)) => Some(directory.own_group()),
        _ => None,
    }
}
