//! The health of this server, for supervisors and load balancers, and its public data.

use crate::context::{Context, unexpected};
use crate::request::params::IgnoredParams;
use crate::response::document::{documents, of_kind, ok, plain};
use crate::response::problem::{HandlerResult, Problem};
use crate::response::receipt::KeySet;
use crate::transport::body::Response;
use http::{HeaderValue, StatusCode};
use prometheus::{TEXT_FORMAT, TextEncoder};
use std::time::Duration;
use tenure_core::base::ids::Slot;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::node::output::{Failure, Reply};
use tenure_core::protocol::command::{Acquire, Lifetime, Mode};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::wire::codes;
use tenure_rt::clock;

pub(crate) mod readiness;

/// How long a readiness check may take.
const READY_PATIENCE: Duration = Duration::from_secs(1);

documents! {
    struct HealthBody {
        status: &'static str,
    }
}

/// The process is alive.
pub(crate) fn healthy() -> Response {
    plain(&HealthBody { status: "ok" })
}

/// This server is ready for requests.
pub(crate) fn ready(slot: Slot) -> Response {
    ok(slot, &HealthBody { status: "ready" })
}

/// `GET /healthz`: whether the process and its node run. If they do, a restart would not help.
pub(crate) async fn healthz(context: Context, _: Box<IgnoredParams>) -> HandlerResult {
    let state = context.state();
    if state.gateway.is_closed() {
        return Err(Problem::failed(&Failure::NoQuorum));
    }
    if state.pulse.is_lost(&state.gateway) {
        let detail = "this server hangs: its main thread has not answered for 10 s";
        return Err(Problem::new(codes::NOT_READY, detail));
    }
    Ok(healthy())
}

/// `GET /readyz`: whether this server is ready. There must be a leader, this server must have
/// applied all entries that were decided before the check, which only a linearizable read proves,
/// and it must take clients. A nearly full disk does not count, nor do too few members. The server
/// then refuses new locks itself, but its clients must still renew theirs here.
pub(crate) async fn readyz(context: Context, _: Box<IgnoredParams>) -> HandlerResult {
    readiness(&context).await.map(ready)
}

/// The check of [`readyz`]: the slot that this server has applied, or why it is not ready.
pub(crate) async fn readiness(context: &Context) -> Result<Slot, Problem> {
    let context = context.itself();
    let slot = clock::timeout(READY_PATIENCE, serves(&context)).await;
    slot.unwrap_or_else(|| Err(Problem::failed(&Failure::NoQuorum)))
}

async fn serves(context: &Context) -> Result<Slot, Problem> {
    let ask = if context.config().takes_clients() {
        ClientRequest::Read(Query::Inspect { key: no_lock() })
    } else {
        ClientRequest::Read(Query::Config)
    };
    match context.read(ask).await? {
        Reply::Config { slot, .. } | Reply::Lock { slot, .. } => Ok(slot),
        reply => Err(unexpected(reply)),
    }
}

impl Context {
    /// Why this server grants no new locks, if that is so. It forecasts the result of a claim to
    /// find out.
    pub(crate) async fn refuses_locks(&self) -> Option<Problem> {
        let parts = LockSet::one(no_lock(), Mode::Exclusive);
        let claim = ClientRequest::Acquire(Acquire::of(parts, Lifetime::Static));
        let refused = self.read(ClientRequest::Explain {
            ask: Box::new(claim),
            is_stale: true,
        });
        let problem = refused.await.err()?;
        let is_told = problem.is(codes::NOT_READY) || problem.is(codes::DISK_FULL);
        is_told.then_some(problem)
    }
}

/// A lock for the dry run, which is never taken.
fn no_lock() -> Key {
    Key::from_path("readyz").expect("a short path is a key")
}

/// Metrics for Prometheus.
pub(crate) async fn metrics(context: Context, _: Box<IgnoredParams>) -> HandlerResult {
    context.sees_everything().await?;
    let text = TextEncoder::new().encode_to_string(&context.state().metrics.registry.gather());
    let text = text.map_err(|error| {
        tracing::error!(%error, "the metrics can't be encoded");
        Problem::failed(&Failure::Unknown)
    })?;
    let kind = HeaderValue::from_static(TEXT_FORMAT);
    Ok(of_kind(StatusCode::OK, kind, None, text.into()))
}

/// The keys with which receipts are signed.
pub(crate) async fn keys(context: Context, _: Box<IgnoredParams>) -> HandlerResult {
    let keyring = context.state().keyring.now();
    Ok(plain(&KeySet::of(&keyring.notaries)))
}
