//! Request IDs. The ID comes from the client (W3C Trace Context) or is drawn here. It is in the
//! answer, and in the logs of all servers that handle the request.

use crate::metrics::HttpMetrics;
use crate::problem::Document;
use axum::extract::{Request, State};
use axum::http::header::HeaderName;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::Response;
use std::sync::Arc;
use tenure_core::ids::TraceId;
use tenure_core::time::HostTime;
use tenure_core::wire::codes::Code;
use tenure_host::Seldom;
use tenure_rt::clock;

const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");
const REQUEST_ID: HeaderName = HeaderName::from_static("request-id");

/// Gives a request its ID, and counts and logs its result.
pub(crate) async fn follow(
    State(metrics): State<Arc<HttpMetrics>>,
    mut request: Request,
    next: Next,
) -> Response {
    let trace = given(request.headers()).unwrap_or_else(drawn);
    request.extensions_mut().insert(trace);
    let mut asked = TracedRequest {
        trace,
        method: request.method().clone(),
        uri: request.uri().clone(),
        since: clock::now(),
        answered: None,
    };
    let mut response = next.run(request).await;
    metrics.count(response.status());
    asked.answered = Some(response.status());
    if let Some(failed) = response.extensions_mut().remove::<Arc<Document>>() {
        asked.failed(failed.code, &metrics.failures);
        *response.body_mut() = failed.response(Some(trace)).into_body();
    }
    if let Ok(name) = HeaderValue::try_from(trace.to_string()) {
        response.headers_mut().insert(REQUEST_ID, name);
    }
    response
}

/// The trace to which the client's request belongs.
fn given(headers: &HeaderMap) -> Option<TraceId> {
    let mut values = headers.get_all(TRACEPARENT).iter();
    let only = values.next().filter(|_| values.next().is_none())?;
    TraceId::of_traceparent(only.to_str().ok()?)
}

/// A random ID. If none can be drawn, the request is served without one.
fn drawn() -> TraceId {
    let mut bytes = [0; 16];
    let drawn = getrandom::fill(&mut bytes).map(|()| TraceId(u128::from_be_bytes(bytes)));
    drawn.unwrap_or_default()
}

/// A request, until it is answered or its client disconnects. It does not include the query, which
/// may contain tokens.
struct TracedRequest {
    trace: TraceId,
    method: Method,
    uri: Uri,
    since: HostTime,
    answered: Option<StatusCode>,
}

impl TracedRequest {
    /// Logs a failure whose cause is this server and not the client.
    fn failed(&self, code: Code, failures: &Seldom) {
        let (request, code) = (self.trace, code.name);
        let (method, path) = (&self.method, self.uri.path());
        // Supervisors repeat this check all the time, and see its result anyway.
        if path != "/readyz"
            && let Some(untold) = failures.tell(clock::now())
        {
            tracing::warn!(%request, code, %method, path, untold, "a request failed because of this server or the cluster");
        }
    }
}

impl Drop for TracedRequest {
    fn drop(&mut self) {
        let (request, method, path) = (self.trace, &self.method, self.uri.path());
        let took_ms = clock::now().since(self.since).as_secs_f64() * 1e3;
        if let Some(status) = self.answered {
            let status = status.as_u16();
            tracing::debug!(%request, %method, path, status, took_ms, "a request was answered");
        } else {
            tracing::debug!(%request, %method, path, took_ms, "a client disconnected before the answer");
        }
    }
}
