//! The health of this server, for supervisors and load balancers.

use crate::context::forwarding::add_group_header;
use crate::context::{Context, reply_to_problem};
use crate::request::params::IgnoredParams;
use crate::response::json_document::{documents, json_ok_at_slot, json_ok_without_slot};
use crate::response::problem::{HandlerResult, Problem};
use crate::transport::body::Response;
use std::time::Duration;
use tenure_core::base::ids::Slot;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::node::output::{Failure, QueryResult, Reply};
use tenure_core::protocol::command::{Acquire, Lifetime, Mode};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::wire::codes;
use tenure_rt::clock;

pub(crate) mod metrics;
pub(crate) mod readiness_monitor;
mod state_metrics;

/// How long a readiness check may take.
const READY_TIMEOUT: Duration = Duration::from_secs(1);

documents! {
    struct HealthBody {
        status: &'static str,
    }
}

/// The process is alive.
pub(crate) fn healthy_response() -> Response {
    json_ok_without_slot(&HealthBody { status: "ok" })
}

/// This server is ready for requests.
pub(crate) fn ready_response(slot: Slot) -> Response {
    json_ok_at_slot(slot, &HealthBody { status: "ready" })
}

/// `GET /healthz`: whether the process and its node run. If they do, a restart would not help.
pub(crate) async fn healthz(context: Context, _: Box<IgnoredParams>) -> HandlerResult {
    let state = context.state();
    if state.gateway.is_closed() {
        return Err(Problem::from_failure(&Failure::NoQuorum));
    }
    if state.liveness.is_node_unresponsive(&state.gateway) {
        let detail = "this server hangs: its main thread has not answered for 10 s";
        return Err(Problem::new(codes::NOT_READY, detail));
    }
    Ok(healthy_response())
}

/// `GET /readyz`: whether this server is ready. There must be a leader, this server must have
/// applied all entries that were decided before the check, which only a linearizable read proves,
/// and it must take clients. A nearly full disk does not count, nor do too few members. The server
/// then refuses new locks itself, but its clients must still renew theirs here.
pub(crate) async fn readyz(context: Context, _: Box<IgnoredParams>) -> HandlerResult {
    let slot = check_readiness(&context).await?;
    let config = context.config();
    let mut response = match config.shared().directory().is_empty() {
        true => ready_response(slot),
        // Clients would name an index in requests to the log of another group.
        false => json_ok_without_slot(&HealthBody { status: "ready" }),
    };
    add_group_header(&mut response, config.shared());
    Ok(response)
}

/// The check of [`readyz`]: the slot that this server has applied, or why it is not ready.
pub(crate) async fn check_readiness(context: &Context) -> Result<Slot, Problem> {
    let context = context.for_internal_query();
    let slot = clock::timeout(READY_TIMEOUT, probe_linearizable_read(&context)).await;
    slot.unwrap_or_else(|| Err(Problem::from_failure(&Failure::NoQuorum)))
}

async fn probe_linearizable_read(context: &Context) -> Result<Slot, Problem> {
    let request = if context.config().takes_clients() {
        ClientRequest::Read(Query::Inspect {
            key: lock_key_for_probes(),
        })
    } else {
        ClientRequest::Read(Query::Config)
    };
    match context.query_node(request).await? {
        Reply::Read(point, QueryResult::Config(_) | QueryResult::Lock(_)) => Ok(point.slot),
        reply => Err(reply_to_problem(reply)),
    }
}

impl Context {
    /// Why this server grants no new locks, if that is so. It forecasts the result of a claim to
    /// find out.
    pub(crate) async fn probe_acquire_refusal(&self) -> Option<Problem> {
        let parts = LockSet::one(lock_key_for_probes(), Mode::Exclusive);
        let claim = ClientRequest::Acquire(Acquire::of(parts, Lifetime::Static));
        let context = self.for_internal_query();
        let refused = context.query_node(ClientRequest::Explain {
            body: Box::new(claim),
            is_stale: true,
        });
        let problem = refused.await.err()?;
        let is_relevant = problem.has_code(codes::NOT_READY) || problem.has_code(codes::DISK_FULL);
        is_relevant.then_some(problem)
    }
}

/// A lock for the dry run, which is never taken.
fn lock_key_for_probes() -> Key {
    Key::from_path("readyz").expect("a short path is a key")
}
