//! `GET /metrics`: the metrics of this server, in the text format of Prometheus.

use super::state_metrics;
use crate::context::Context;
use crate::request::params::IgnoredParams;
use crate::response::json_document::response_with_content_type;
use crate::response::problem::{HandlerResult, Problem};
use http::{HeaderValue, StatusCode};
use prometheus::{TEXT_FORMAT, TextEncoder};
use tenure_core::node::output::Failure;

/// Metrics for Prometheus.
pub(crate) async fn metrics(context: Context, _: Box<IgnoredParams>) -> HandlerResult {
    context.require_global_read_right().await?;
    let state = context.state();
    let mut families = state_metrics::measure(state).await;
    families.extend(state.metrics.registry.gather());
    let text = TextEncoder::new().encode_to_string(&families);
    let text = text.map_err(|error| {
        tracing::error!(%error, "the metrics can't be encoded");
        Problem::from_failure(&Failure::Unknown)
    })?;
    let kind = HeaderValue::from_static(TEXT_FORMAT);
    Ok(response_with_content_type(
        StatusCode::OK,
        kind,
        None,
        text.into(),
    ))
}
