//! Locks: take, release, show and list them. Each other operation on a lock has a
//! submodule.

use crate::context::Context;
use crate::context::query_results::read;
use crate::handlers::acquire::connection_lock::Heartbeat;
use crate::handlers::acquire::holder_details::{describe_holders, find_waiter_names};
use crate::handlers::acquire::wait::WaitOptions;
use crate::handlers::acquire::{any_of, connection_lock};
use crate::handlers::limits;
use crate::handlers::lock_bodies::{self, LocksBody};
use crate::request::cursor::{LockCursor, PAGE_DEFAULT};
use crate::request::params::{
    ClaimParams, Inspect, SingleLockClaim, TtlParam, apply_reserved_filter, requests,
};
use crate::response::json_document::add_header_if_stale;
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use crate::state::open_waits::ClaimContent;
use bytes::Bytes;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::key::{PREFIX_NAME, encode_path_prefix};
use tenure_core::query::{HeldBy, Listing, LockSearch, Selector};

pub(crate) mod attach;
pub(crate) mod capacity;
pub(crate) mod force_unlock;
pub(crate) mod gate;
pub(crate) mod metadata;
pub(crate) mod owner;
pub(crate) mod release;
pub(crate) mod transfer;
pub(crate) mod update;
pub(crate) mod verify;

requests! {
    LocksParams { prefix, selector, reserved, condition, tolerates, search, holding_owner, holding_user, sort, limit, cursor, stale }
}

impl LocksParams {
    pub(super) fn held_by(&self) -> HeldBy {
        let mut held_by = HeldBy::default();
        held_by.owner.clone_from(&self.holding_owner);
        held_by.user.clone_from(&self.holding_user);
        held_by
    }
}

/// Claims the lock that the request's path names.
pub(crate) async fn acquire(context: Context, fields: Box<SingleLockClaim>) -> HandlerResult {
    let mut claim = fields.0;
    let locks = claim.locks_with_limits(Some(context.lock_key()))?;
    acquire_lock_set(context, locks.into(), claim).await
}

/// Claims what the request's fields name: all of several locks, any of them, or limits.
pub(crate) async fn acquire_many(context: Context, mut claim: Box<ClaimParams>) -> HandlerResult {
    any_of::check_search_fields(&claim)?;
    let locks = if claim.any.is_some() && claim.all.is_none() {
        let retry = claim.retry_identity(&context).await?;
        Box::pin(any_of::find_candidate_locks(&context, &mut claim, retry)).await?
    } else {
        let key = claim.key_values.take();
        claim.locks_with_limits(key)?.into()
    };
    acquire_lock_set(context, locks, claim).await
}

/// Takes locks, or waits in their queues.
pub(crate) async fn acquire_lock_set(
    context: Context,
    candidates: any_of::Candidates,
    claim: Box<ClaimParams>,
) -> HandlerResult {
    let context = context.with_claim_signature(claim.signature_binding()?);
    let context = context.with_asks_again(claim.ask_again.is_some());
    let has_several_locks = candidates.locks.count() > 1;
    match submit_claim(&context, candidates, claim).await {
        Err(problem) => Err(Box::pin(describe_holders(&context, problem, has_several_locks)).await),
        answered => answered,
    }
}

/// Validates a claim, sends it to the node, and waits for the answer. A client that was told to ask again
/// resumes its earlier wait instead.
async fn submit_claim(
    context: &Context,
    locks: any_of::Candidates,
    claim: Box<ClaimParams>,
) -> HandlerResult {
    let public_key = claim.public_key;
    let retry = claim.retry_identity(context).await?;
    let is_retryable = retry != RetryIdentity::None;
    let is_async = claim.r#async.unwrap_or_default();
    if is_async && !is_retryable {
        let detail = "`async` needs a key: the same request with it gets the final answer";
        return Err(Problem::missing_field("Idempotency-Key", detail));
    }
    let ask_again = claim.ask_again_interval(retry)?;
    let is_connected = matches!(claim.ttl, Some(TtlParam::Connected));
    let heartbeat = Heartbeat::choose(claim.deadlines, is_connected)?;
    let limit_pairs = claim.limits.clone();
    let acquire = claim.into_acquire(locks, context)?;
    let detail = "a lock with ttl=connection can't have a key, a session or `async`";
    let has_conflict = is_async || public_key.is_some() || is_retryable;
    reject_field_if(is_connected && has_conflict, "ttl", detail)?;
    let warnings = match limit_pairs {
        Some(pairs) if context.is_dry_run() => {
            return Box::pin(limits::explain_claim(context, retry, acquire, pairs)).await;
        }
        Some(pairs) => Box::pin(limits::unmatched_limit_warnings(context, pairs)).await,
        None => Vec::new(),
    };
    if is_connected {
        return Box::pin(connection_lock::acquire_while_connected(
            context, acquire, heartbeat, warnings,
        ))
        .await;
    }
    let waits = acquire.wait_ms > 0 && !is_async;
    let options = WaitOptions {
        client: retry,
        timeout: waits.then(|| context.wait_timeout(acquire.wait_ms, &acquire.parts)),
        ask_again,
        // A wait with a `content` can be resumed without the node. A signed claim must not be, because only
        // the node checks signatures, so it must see each attempt.
        content: (waits && ask_again.is_some() && public_key.is_none())
            .then(|| ClaimContent::new(&acquire)),
        warnings,
        has_owner: acquire.owner.is_some(),
    };
    if let Some(waiting) = context.resume_wait(&options) {
        return context.await_ticket(waiting, options).await;
    }
    let mut call = context.start_node_call(retry, ClientRequest::Acquire(acquire))?;
    call.key = public_key;
    let first = context.await_first_answer(&mut call).await?;
    context.await_claim(call, first, options).await
}

pub(crate) async fn show(context: Context, fields: Box<Inspect>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let key = context.lock_key();
    let seen = read!(context, Query::Inspect { key }.into_request(is_stale), Lock)?;
    let names = Box::pin(find_waiter_names(&context, &seen.value)).await;
    let response = lock_bodies::lock_state_response(&seen.value, &names, seen.slot);
    Ok(add_header_if_stale(response, is_stale))
}

/// The bytes that all listed keys begin with, so that the list can skip other keys.
fn key_prefix(path_prefix: Option<&str>, selector: Option<&Selector>) -> Bytes {
    let all_prefixes_selector = || Selector::parse(&format!("{PREFIX_NAME} = any")).ok();
    match path_prefix {
        Some(prefix) => encode_path_prefix(prefix),
        // The dashboard uses this selector to find freezes, which are taints on path prefixes. The key of a
        // prefix has `_prefix` as its only pair, so the list need not visit every lock.
        None if selector.is_some() && selector == all_prefixes_selector().as_ref() => {
            PREFIX_NAME.into()
        }
        None => Bytes::new(),
    }
}

/// Converts the fields of a request into the query for one page of locks.
pub(super) fn read_listing(context: &Context, fields: LocksParams) -> Result<Listing, Problem> {
    let mut listing = Listing {
        prefix: key_prefix(fields.prefix.as_deref(), fields.selector.as_ref()),
        labels: fields.condition,
        selector: apply_reserved_filter(fields.selector.as_ref(), fields.reserved),
        tolerates: fields.tolerates,
        order: fields.sort.unwrap_or_default(),
        after: None,
        limit: fields.limit.unwrap_or(PAGE_DEFAULT),
    };
    let cursors = context.cursors();
    if let Some(last) = cursors.decode(fields.cursor.as_deref(), LockCursor::parse)? {
        last.apply_to_listing(&mut listing);
    }
    Ok(listing)
}

pub(crate) async fn list(context: Context, mut fields: Box<LocksParams>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let search = fields.search.take();
    let held_by = fields.held_by();
    let listing = read_listing(&context, *fields)?;
    let order = listing.order.clone();
    let cursors = context.cursors();
    let query = match search {
        Some(text) => Query::Search(Box::new(
            LockSearch::new(listing, &text).with_holder(held_by),
        )),
        None => Query::list_held_by(listing, held_by),
    };
    let seen = read!(context, query.into_request(is_stale), Locks)?;
    Ok(seen.respond(&LocksBody::of(&seen.value, &order, cursors)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_core::protocol::key::Key;

    #[test]
    fn a_list_of_tainted_prefixes_visits_no_other_lock() {
        let visits = |selector: &str, key: &Key| {
            let selector = Selector::parse(selector).unwrap();
            key.as_bytes()
                .starts_with(&key_prefix(None, Some(&selector)))
        };
        let freeze = Key::for_path_prefix("deploy/").unwrap();
        let lock = Key::from_text("{env=prod}").unwrap();
        assert!(visits("_prefix = any", &freeze));
        assert!(!visits("_prefix = any", &lock));
        assert!(visits("_prefix = any or env=prod", &lock));
    }
}
