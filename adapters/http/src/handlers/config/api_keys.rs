//! Single API keys: makes one, adds it by its hash, extends it, or removes it.

use crate::context::Context;
use crate::request::credentials::KEY_PREFIX;
use crate::request::params::{ChangeParams, requests};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use tenure_core::base::feature_level::Level;
use tenure_core::base::hex::{from_hex, to_hex};
use tenure_core::base::value_parsers::ParsedDuration;
use tenure_core::config::{ApiKeyRecord, Change, KeyHash, SharedConfig};
use tenure_core::groups::check_groups_have_level;
use tenure_core::wire::codes;
use tenure_rt::tls::TLS_KEY_MARK;

requests! {
    ApiKeyParams { user, key_ttl, by }
}

/// The default validity of an API key: a year.
pub(crate) const KEY_MS: u64 = 365 * 24 * 3_600_000;

/// Draws an API key. It contains the ID of the cluster's authority, by which a client recognizes the
/// servers for which it is meant. A mark tells the client if they use TLS, and leaves 96 random bits.
///
/// # Errors
///
/// The system has no random numbers.
pub fn generate_api_key(authority: &str, uses_tls: bool) -> Result<String, getrandom::Error> {
    let mut secret = [0; 16];
    getrandom::fill(&mut secret)?;
    let mut secret = to_hex(&secret);
    if uses_tls {
        secret.replace_range(..TLS_KEY_MARK.len(), TLS_KEY_MARK);
    }
    Ok(format!("{KEY_PREFIX}{secret}_{authority}"))
}

pub(crate) async fn put(context: Context, fields: Box<ApiKeyParams>) -> HandlerResult {
    let id = id_in_path(&context)?;
    let keyring = context.state().keyring.current();
    let change = |shared: &SharedConfig| {
        let known = find_key(shared, &id)?;
        let whole = id.as_slice().try_into().ok().map(KeyHash);
        let hash = known
            .map(|key| key.hash)
            .or(whole)
            .ok_or_else(no_such_key)?;
        let user = fields
            .user
            .as_ref()
            .or(known.map(|key| &key.user))
            .ok_or_else(no_such_key)?;
        let detail =
            "this API key was made for a token key that the servers do not have: create a new one";
        reject_field_if(keyring.has_revoked(hash), "key_id", detail)?;
        Ok(Change::SetApiKey {
            user: user.clone(),
            hash,
            ttl_ms: fields.key_ttl.map_or(KEY_MS, ParsedDuration::as_ms),
        })
    };
    context.change_and_respond(fields.by.clone(), change).await
}

pub(crate) async fn remove(context: Context, fields: Box<ChangeParams>) -> HandlerResult {
    let id = id_in_path(&context)?;
    let change = |shared: &SharedConfig| {
        let key = find_key(shared, &id)?.ok_or_else(no_such_key)?;
        Ok(Change::RemoveApiKey {
            user: key.user.clone(),
            hash: key.hash,
        })
    };
    context.change_and_respond(fields.by, change).await
}

/// The error is retryable, since a cluster that has just started reaches its level a moment later.
pub(crate) async fn require_level(
    context: &Context,
    shared: &SharedConfig,
    needed: Level,
) -> Result<(), Problem> {
    let state = context.state();
    if state.config.stored_level() < needed {
        let detail = format!(
            "this needs level {}: upgrade all servers, and remove their TENURE_MAX_LEVEL",
            needed.get()
        );
        return Err(Problem::new(codes::NOT_READY, detail));
    }
    let checked = Box::pin(check_groups_have_level(&state.groups, shared, needed)).await;
    checked.map_err(|error| Problem::new(codes::NOT_READY, error.to_string()))
}

/// The hash of an API key, or its first bytes.
fn id_in_path(context: &Context) -> Result<Vec<u8>, Problem> {
    let id = from_hex(context.path_name()?.trim()).filter(|bytes| (4..=32).contains(&bytes.len()));
    id.ok_or_else(|| {
        Problem::bad_value(
            "key_id",
            "expected the 8 or 64 hex digits of a key's ID, as `tenure user ls` shows it",
        )
    })
}

fn find_key<'a>(shared: &'a SharedConfig, id: &[u8]) -> Result<Option<&'a ApiKeyRecord>, Problem> {
    let mut found = shared
        .rights()
        .keys()
        .iter()
        .filter(|record| record.hash.0.starts_with(id));
    let first = found.next();
    let detail =
        "several API keys begin like this: use the whole `id` from `tenure user ls -o json`";
    reject_field_if(found.next().is_some(), "key_id", detail)?;
    Ok(first)
}

fn no_such_key() -> Problem {
    Problem::not_found("there is no API key with this ID: see `tenure user ls`")
}
