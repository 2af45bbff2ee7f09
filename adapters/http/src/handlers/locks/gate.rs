//! The gate of a lock, which remembers the highest fence that has passed it.

use crate::context::{Context, respond};
use crate::request::params::requests;
use crate::response::json_document::{documents, nonzero_fence};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use tenure_core::base::ids::Fence;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::key::Key;

requests! {
    GateParams { fence, remove }
}

documents! {
    /// The gate of a lock after a request.
    struct PassedBody of(key: &Key, gate: Fence) {
        lock: String = key.to_string(),
        /// The highest fence that was passed.
        gate: Option<u64> = nonzero_fence(gate),
    }
}

/// Lets a fence pass the gate of the lock, or removes the gate.
pub(crate) async fn pass_or_remove_gate(
    context: Context,
    fields: Box<GateParams>,
) -> HandlerResult {
    let fence = fields.fence;
    let removes = fields.remove.unwrap_or_default();
    if fence.is_none() && !removes {
        let detail = "the fence of the client that wants to write is required; `remove=true` removes the gate";
        return Err(Problem::missing_field("fence", detail));
    }
    let detail = "give `fence` or `remove`, not both";
    reject_field_if(fence.is_some() && removes, "remove", detail)?;
    let key = context.lock_key();
    let pass = ClientRequest::Pass { key, fence };
    let decided = context
        .submit_change(context.idempotency_identity()?, pass)
        .await?;
    respond!(decided, Answer::Passed { gate } => PassedBody::of(&context.lock_key(), gate))
}
