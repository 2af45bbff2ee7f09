//! Request IDs. The ID comes from the client (W3C Trace Context) or is drawn here. It is in the
//! answer, and in the logs of all servers that handle the request.

use crate::metrics::HttpMetrics;
use crate::response::problem::{HandlerResult, Problem};
use crate::transport::body::{Request, Response};
use http::header::HeaderName;
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use std::sync::Mutex;
use tenure_core::base::ids::TraceId;
use tenure_core::base::time::HostTime;
use tenure_core::wire::codes::Code;
use tenure_rt::{clock, lock};

pub(crate) const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");
const REQUEST_ID: HeaderName = HeaderName::from_static("request-id");
/// How many IDs one system call draws.
const IDS_AT_ONCE: usize = 256;

/// Random IDs from the operating system, each of which is used once.
#[derive(Default)]
pub(crate) struct TraceIdGenerator(Mutex<Vec<[u8; 16]>>);

impl TraceIdGenerator {
    /// A new ID. If none can be drawn, the request is served without one.
    fn generate(&self) -> TraceId {
        let mut unused = lock(&self.0);
        if unused.is_empty() {
            unused.resize(IDS_AT_ONCE, [0; 16]);
            if getrandom::fill(unused.as_flattened_mut()).is_err() {
                unused.clear();
            }
        }
        TraceId(unused.pop().map_or(0, u128::from_ne_bytes))
    }
}

/// The trace to which the client's request belongs.
fn parse_traceparent(headers: &HeaderMap) -> Option<TraceId> {
    let mut values = headers.get_all(TRACEPARENT).iter();
    let only = values.next().filter(|_| values.next().is_none())?;
    TraceId::of_traceparent(only.to_str().ok()?)
}

/// A request, until it is answered or its client disconnects. The log does not get its query, which
/// may contain tokens.
pub(crate) struct TracedRequest<'a> {
    metrics: &'a HttpMetrics,
    trace: TraceId,
    method: Method,
    uri: Uri,
    since: HostTime,
    status: Option<StatusCode>,
}

impl<'a> TracedRequest<'a> {
    /// Gives a request its ID.
    pub(crate) fn new(request: &Request, ids: &TraceIdGenerator, metrics: &'a HttpMetrics) -> Self {
        Self {
            metrics,
            trace: parse_traceparent(request.headers()).unwrap_or_else(|| ids.generate()),
            method: request.method().clone(),
            uri: request.uri().clone(),
            since: clock::now(),
            status: None,
        }
    }

    pub(crate) const fn id(&self) -> TraceId {
        self.trace
    }

    /// Counts and logs the result of the request, and returns the response with its ID.
    pub(crate) fn record_and_respond(mut self, answered: HandlerResult) -> Response {
        let mut response = match answered {
            Ok(response) => response,
            Err(Problem::Error(failure)) if failure.is_server_failure() => {
                self.log_failure(failure.code);
                failure.to_response(Some(self.trace))
            }
            Err(problem) => problem.into_response(),
        };
        self.metrics.count_response(response.status());
        self.status = Some(response.status());
        if let Ok(name) = HeaderValue::from_bytes(&self.trace.hex_digits()) {
            response.headers_mut().insert(REQUEST_ID, name);
        }
        response
    }

    /// Logs a failure whose cause is this server and not the client.
    fn log_failure(&self, code: Code) {
        let request = self.trace;
        let code = code.name;
        let method = &self.method;
        let path = self.uri.path();
        // Supervisors repeat this check all the time, and see its result anyway.
        if path != "/readyz"
            && let Some(untold) = self.metrics.failures.try_admit_line(clock::now())
        {
            tracing::warn!(%request, code, %method, path, untold, "a request failed because of this server or the cluster");
        }
    }
}

impl Drop for TracedRequest<'_> {
    fn drop(&mut self) {
        let request = self.trace;
        let method = &self.method;
        let path = self.uri.path();
        // The clock is read only if the line is logged.
        let took_ms = || clock::now().since(self.since).as_secs_f64() * 1e3;
        if let Some(status) = self.status {
            let status = status.as_u16();
            tracing::debug!(%request, %method, path, status, took_ms = took_ms(), "a request was answered");
        } else {
            tracing::debug!(%request, %method, path, took_ms = took_ms(), "a client disconnected before the answer");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{IDS_AT_ONCE, TraceIdGenerator};
    use std::collections::BTreeSet;

    #[test]
    fn no_id_is_drawn_twice() {
        let servers = [TraceIdGenerator::default(), TraceIdGenerator::default()];
        let count = 6 * IDS_AT_ONCE;
        let ids = servers
            .iter()
            .cycle()
            .take(count)
            .map(TraceIdGenerator::generate);
        let ids: BTreeSet<_> = ids.filter_map(|id| id.named()).collect();
        assert_eq!(ids.len(), count);
    }
}
