//! Claims for any of many locks: the locks to choose from, and the one to begin with.

use crate::context::Context;
use crate::context::query_results::read;
use crate::request::params::{AnyOfStrategy, ClaimParams, resolve_lock_mode};
use crate::response::problem::{Problem, reject_field_if};
use bytes::Bytes;
use std::hash::{BuildHasher, RandomState};
use tenure_core::base::hash::hash64_seeded;
use tenure_core::node::input::Query;
use tenure_core::protocol::answer::Refusal;
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::key::{Key, KeyKind, encode_path_prefix};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::pool::Pool;
use tenure_core::query::{PoolSearch, RequestState, Selector};

const NO_MATCH: &str = "no lock matches: only locks that are in use, or have labels, can be found";

/// The locks of a claim.
pub(crate) struct Candidates {
    pub(crate) locks: LockSet,
    pub(crate) search_hash: Option<u64>,
    pub(crate) pool: Option<Box<Pool>>,
    /// Those that a search has found tainted. The lock after each would get its turns too.
    tainted: Vec<Key>,
    is_retry: bool,
}

impl From<LockSet> for Candidates {
    fn from(locks: LockSet) -> Self {
        Self {
            locks,
            search_hash: None,
            pool: None,
            is_retry: false,
            tainted: Vec::new(),
        }
    }
}

/// The locks that a claim with a search names. A retry names those of its ticket or grant, and does not
/// search: waiting clients ask again every few seconds, and the labels may have changed.
pub(crate) async fn find_candidate_locks(
    context: &Context,
    claim: &mut ClaimParams,
    client: RetryIdentity,
) -> Result<Candidates, Problem> {
    let mode = resolve_lock_mode(claim.sharing_params())?;
    if !has_search_fields(claim) {
        let detail =
            "name the locks in `all`, or search for them by `labels`, `selector` or `prefix`";
        return Err(Problem::missing_field("all", detail));
    }
    let prefix = claim.prefix.take();
    let mut search = PoolSearch {
        prefix: prefix
            .as_deref()
            .map_or_else(Bytes::new, encode_path_prefix),
        selector: claim.selector.take(),
        labels: claim.condition.take(),
        tolerates: claim.tolerates.clone().unwrap_or_default(),
        prefers_first: !matches!(claim.any, Some(AnyOfStrategy::Random)),
        after: None,
        seed: random_number(),
    };
    if matches!(claim.any, Some(AnyOfStrategy::RoundRobin)) {
        search.after = context
            .state()
            .round_robin
            .last_lock(context.zone(), search_hash(&search));
    }
    let wanted = claim.lock_count.map_or(1, usize::from);
    let found = find_enough_locks(context, &search, client, wanted).await?;
    Ok(Candidates {
        locks: LockSet::alike(found.keys, mode).map_err(|_| Problem::not_found(NO_MATCH))?,
        search_hash: Some(search_hash(&search)),
        pool: search
            .labels
            .and_then(|labels| build_pool(labels, search.prefix, search.selector)),
        tainted: found.tainted,
        is_retry: found.is_retry,
    })
}

/// `None` if the labels also match locks that have none.
pub(crate) fn build_pool(
    labels: Selector,
    prefix: Bytes,
    selector: Option<Selector>,
) -> Option<Box<Pool>> {
    Some(Box::new(Pool {
        prefix,
        selector,
        ..Pool::with_labels(labels)?
    }))
}

async fn find_enough_locks(
    context: &Context,
    search: &PoolSearch,
    client: RetryIdentity,
    wanted: usize,
) -> Result<FoundLocks, Problem> {
    let (state, _) = context.request_state(client, true).await?;
    if let Some(known) = FoundLocks::of_earlier_attempt(&state, wanted) {
        return Ok(known);
    }
    let mut found = search_locks(context, search, true).await?;
    if found.keys.len() - found.tainted.len() < wanted {
        // The client may have written the labels a moment ago at another server, so ask the leader too.
        found = search_locks(context, search, false).await?;
    }
    if found.keys.len() >= wanted {
        return Ok(found);
    }
    // The status 404 says that no attempt has had an effect.
    match context.request_state(client, false).await? {
        (RequestState::Released(_), slot) => {
            Err(Problem::from_refusal(Refusal::RequestIdReused, None, slot))
        }
        (RequestState::Ended(refusal), slot) => Err(Problem::from_refusal(refusal, None, slot)),
        (state, _) => FoundLocks::of_earlier_attempt(&state, wanted).ok_or_else(|| {
            Problem::not_found(match found.keys.len() {
                0 => NO_MATCH,
                _ => "fewer locks match than `count` asks for",
            })
        }),
    }
}

struct FoundLocks {
    keys: Vec<Key>,
    /// Those of them with taints that the claim does not tolerate.
    tainted: Vec<Key>,
    is_retry: bool,
}

impl FoundLocks {
    fn of_earlier_attempt(state: &RequestState, wanted: usize) -> Option<Self> {
        let RequestState::Live(keys) = state else {
            return None;
        };
        // Otherwise the key belongs to another claim, and the log will say so.
        let fits = keys.len() >= wanted && keys.iter().all(|key| key.kind() == KeyKind::Plain);
        fits.then(|| Self {
            keys: keys.clone(),
            is_retry: true,
            tainted: Vec::new(),
        })
    }
}

/// A hash of what the client has written, which is the same at each server.
fn search_hash(search: &PoolSearch) -> u64 {
    let text = |selector: Option<&Selector>| selector.map(Selector::to_string).unwrap_or_default();
    let selector = text(search.selector.as_ref());
    let labels = text(search.labels.as_ref());
    [&*search.prefix, selector.as_bytes(), labels.as_bytes()]
        .into_iter()
        .fold(0, hash64_seeded)
}

/// The hasher has random keys, which is enough to spread the callers.
fn random_number() -> u64 {
    RandomState::new().hash_one(())
}

const fn has_search_fields(claim: &ClaimParams) -> bool {
    claim.prefix.is_some() || claim.selector.is_some() || claim.condition.is_some()
}

async fn search_locks(
    context: &Context,
    search: &PoolSearch,
    is_stale: bool,
) -> Result<FoundLocks, Problem> {
    let query = Query::Pool(Box::new(search.clone()));
    let page = read!(context, query.into_request(is_stale), Locks)?.value;
    let tainted = page.locks.iter().filter(|lock| lock.card.is_some());
    Ok(FoundLocks {
        is_retry: false,
        tainted: tainted.map(|lock| lock.key.clone()).collect(),
        keys: page.locks.into_iter().map(|lock| lock.key).collect(),
    })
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
    let detail = "it needs `any`, and several locks to choose from";
    reject_field_if(
        claim.lock_count.is_some() && claim.any.is_none(),
        "count",
        detail,
    )?;
    let overlaps = claim.overlap == Some(true);
    reject_field_if(overlaps && !has_pairs, "overlap", "it needs `key_values`")
}

/// The index of the lock to try first, if any of them will do.
pub(crate) fn first_candidate_index(
    context: &Context,
    claim: &ClaimParams,
    candidates: &Candidates,
) -> Result<Option<u8>, Problem> {
    match claim.any {
        None if has_search_fields(claim) => {
            let detail = "a search needs `any`: a claim for all of its locks must name them";
            Err(Problem::missing_field("any", detail))
        }
        None => Ok(None),
        Some(AnyOfStrategy::First) => Ok(Some(0)),
        Some(AnyOfStrategy::RoundRobin) => Ok(candidates.choose_untainted(|untainted| {
            let turns = &context.state().round_robin;
            let goes_on = !context.is_dry_run() && !candidates.is_retry;
            turns.next_index(context.zone(), candidates.search_hash, untainted, goes_on)
        })),
        Some(AnyOfStrategy::Random) => Ok(candidates.choose_untainted(|untainted| {
            usize::try_from(random_number() >> 32).unwrap_or(0) % untainted.count()
        })),
    }
}

impl Candidates {
    /// The index among all locks of the untainted one whose index `choose` returns.
    fn choose_untainted(&self, choose: impl FnOnce(&LockSet) -> usize) -> Option<u8> {
        let untainted = self
            .locks
            .iter()
            .filter(|lock| !self.tainted.contains(&lock.key));
        let Ok(untainted) = LockSet::new(untainted.cloned().collect()) else {
            return Some(0);
        };
        let chosen = untainted.iter().nth(choose(&untainted));
        let before = self.locks.iter().take_while(|part| Some(*part) != chosen);
        u8::try_from(before.count()).ok()
    }
}
