//! Sends the requests of [`tenure_core::wire::groups`].

use super::{Download, HttpRequest};
use crate::hex::to_hex;
use std::time::Duration;
use tenure_core::wire::groups::{GroupReply, GroupRequest};
use tenure_rt::clock;
use tenure_rt::net::Dialer;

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
