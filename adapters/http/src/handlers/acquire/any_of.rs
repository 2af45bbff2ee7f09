//! Claims for any of many locks: the locks to choose from, and the one to begin with.

use crate::context::{Context, reply_to_problem};
use crate::request::params::{AnyOfStrategy, ClaimParams, resolve_lock_mode};
use crate::response::problem::{Problem, reject_field_if};
use bytes::Bytes;
use std::hash::{BuildHasher, RandomState};
use tenure_core::base::limits::PAGE_MAX;
use tenure_core::node::input::Query;
use tenure_core::node::output::Reply;
use tenure_core::protocol::key::{Key, encode_path_prefix};
use tenure_core::protocol::lock_set::{LockSet, fitting_keys};
use tenure_core::protocol::tags::Tags;
use tenure_core::query::Listing;

/// The locks that match the request, as this server knows them. The claim names exactly these, even
/// if others match later.
pub(crate) async fn find_candidate_locks(
    context: &Context,
    claim: &mut ClaimParams,
) -> Result<LockSet, Problem> {
    let mode = resolve_lock_mode(claim.sharing_params())?;
    if !has_search_fields(claim) {
        let detail =
            "name the locks in `all`, or search for them by `labels`, `selector` or `prefix`";
        return Err(Problem::missing_field("all", detail));
    }
    let prefix = claim.prefix.take();
    let mut listing = Listing {
        prefix: prefix
            .as_deref()
            .map_or_else(Bytes::new, encode_path_prefix),
        selector: claim.selector.take(),
        labels: claim.condition.take(),
        tolerates: Some(claim.tolerates.clone().unwrap_or(Tags::NONE)),
        limit: PAGE_MAX,
        ..Listing::default()
    };
    let mut found = search_locks(context, listing.clone(), true).await?;
    if found.is_empty() {
        // The client may have written the labels a moment ago at another server, so ask the leader
        // too.
        found = search_locks(context, listing.clone(), false).await?;
    }
    // A claim skips tainted locks until they are repaired, and is refused for the right reason if there are
    // no others. With the other strategies, the lock after a tainted one would get its turns too.
    if found.is_empty() || matches!(claim.any, Some(AnyOfStrategy::First)) {
        listing.tolerates = None;
        let all = search_locks(context, listing, !found.is_empty()).await?;
        found = fitting_keys(found.into_iter().chain(all));
    }
    let detail = "no lock matches: only locks that are in use, or have labels, can be found";
    LockSet::alike(found, mode).map_err(|_| Problem::not_found(detail))
}

const fn has_search_fields(claim: &ClaimParams) -> bool {
    claim.prefix.is_some() || claim.selector.is_some() || claim.condition.is_some()
}

/// The locks that match, at most as many as one claim can name.
async fn search_locks(
    context: &Context,
    listing: Listing,
    is_stale: bool,
) -> Result<Vec<Key>, Problem> {
    let page = match context
        .query_node(Query::List(listing).into_request(is_stale))
        .await?
    {
        Reply::Locks { page, .. } => page,
        reply => return Err(reply_to_problem(reply)),
    };
    Ok(fitting_keys(page.locks.into_iter().map(|lock| lock.key)))
}

/// Refuses fields that would otherwise be ignored. A claim either names its locks, or searches for
/// them.
pub(crate) fn check_search_fields(claim: &ClaimParams) -> Result<(), Problem> {
    let has_pairs = claim.key_values.is_some();
    let is_named = has_pairs || claim.all.is_some();
    let detail = "either name the locks, or search for them by `labels`, `selector` and `prefix`";
    reject_field_if(has_search_fields(claim) && is_named, "any", detail)?;
    let detail = "`key_values` names a single lock: list several in `all`";
    reject_field_if(claim.any.is_some() && has_pairs, "any", detail)?;
    let detail = "a signature covers the locks of the claim: name them in `all`";
    reject_field_if(
        has_search_fields(claim) && claim.signature.is_some(),
        "signature",
        detail,
    )?;
    let detail = "a claim with `limits` takes all locks that it names";
    reject_field_if(claim.any.is_some() && claim.limits.is_some(), "any", detail)?;
    let overlaps = claim.overlap == Some(true);
    reject_field_if(overlaps && !has_pairs, "overlap", "it needs `key_values`")
}

/// The index of the lock to try first, if any of them will do.
pub(crate) fn first_candidate_index(
    context: &Context,
    claim: &ClaimParams,
    locks: &LockSet,
) -> Result<Option<u8>, Problem> {
    match claim.any {
        None if has_search_fields(claim) => {
            let detail = "a search needs `any`: a claim for all of its locks must name them";
            Err(Problem::missing_field("any", detail))
        }
        None => Ok(None),
        Some(AnyOfStrategy::First) => Ok(Some(0)),
        Some(AnyOfStrategy::RoundRobin) => {
            let turns = &context.state().round_robin;
            let turn = turns.next_index(context.zone(), locks, !context.is_dry_run());
            Ok(u8::try_from(turn).ok())
        }
        Some(AnyOfStrategy::Random) => {
            let count = u64::try_from(locks.count()).unwrap_or(1);
            // The hasher has random keys, which is enough to spread the callers.
            let random = RandomState::new().hash_one(count) % count;
            Ok(u8::try_from(random).ok())
        }
    }
}
