//! Looks up what the log's answers do not tell about a holder or waiter. If that fails, the answer goes
//! without it.

use crate::context::Context;
use crate::context::query_results::read;
use crate::response::problem::Problem;
use std::time::Duration;
use tenure_core::base::ids::Fence;
use tenure_core::node::input::Query;
use tenure_core::query::{LockView, WaiterNames};
use tenure_rt::clock;

/// Three lookups must not use up the 2 s for which a library waits for an answer.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

async fn find_holder(context: &Context, fence: Fence, is_stale: bool) -> Option<LockView> {
    let query = Query::Holder { fence }.into_request(is_stale);
    let lookup = async { read!(context, query, Locks) };
    let mut page = clock::timeout(LOOKUP_TIMEOUT, lookup).await?.ok()?.value;
    page.locks.pop()
}

/// The users and owners of the waiters in a view that this server has just given.
pub(crate) async fn find_waiter_names(context: &Context, view: &LockView) -> Vec<WaiterNames> {
    if view.waiters.is_empty() {
        return Vec::new();
    }
    let key = view.key.clone();
    let names = read!(
        context,
        ClientRequest::Stale(Query::WaiterNames { key }),
        WaiterNames
    );
    names.map(|seen| seen.value).unwrap_or_default()
}

/// Adds the user, the owner and the time left to each holder of a refusal, and its locks if the claim has
/// several. This server has applied the refusal, so it need not ask the leader.
pub(crate) async fn describe_holders(
    context: &Context,
    mut problem: Problem,
    names_locks: bool,
) -> Problem {
    let internal = context.for_internal_query();
    for holder in problem.holders_mut() {
        // The permits of a limit may be held under pairs that the client may not read.
        let reader = if holder.has_permits() {
            context
        } else {
            &internal
        };
        if let Some(view) = find_holder(reader, holder.fence(), true).await {
            holder.add_details(view, names_locks);
        }
    }
    problem
}

/// The warning for a release whose minimum time outlasts the lease.
pub(crate) async fn min_hold_warning(
    context: &Context,
    fence: Fence,
    at_least_ms: u64,
) -> Option<String> {
    let view = find_holder(&context.for_internal_query(), fence, false).await?;
    view.holders.first()?.min_hold_warning(at_least_ms)
}
