//! `GET /metrics`: the metrics of this server, in the text format of Prometheus.

use crate::context::Context;
use crate::request::params::IgnoredParams;
use crate::response::json_document::response_with_content_type;
use crate::response::problem::{HandlerResult, Problem};
use http::{HeaderValue, StatusCode};
use prometheus::{TEXT_FORMAT, TextEncoder};
use tenure_core::groups::Network as _;
use tenure_core::node::output::Failure;

/// Metrics for Prometheus.
pub(crate) async fn metrics(context: Context, _: Box<IgnoredParams>) -> HandlerResult {
    context.require_global_read_right().await?;
    let state = context.state();
    let config = context.config();
    let lags = config
        .shared()
        .directory()
        .groups()
        .iter()
        .filter_map(|(id, group)| {
            let lag = state.with_state(|it| it.lag_of(*id, state.now()))?;
            Some((group.name(), lag.age))
        });
    state.metrics.set_group_lags(lags);
    let text = TextEncoder::new().encode_to_string(&state.metrics.registry.gather());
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
