//! The parsers of what strangers send, without a server around them. Only the fuzz targets use this.

use crate::api::route_lookup::find_operation;
use crate::request::credentials::identify_client;
use crate::request::head::check_size_and_path;
use crate::request::lock_keys::parse_lock_key_in_path;
use crate::request::path::{move_names_to_path, split_zone_prefix};
use crate::response::problem::Problem;
use crate::state::sign_in::id_token::{IdToken, IssuerKey};
use crate::transport::connection_info::Source;
use http::StatusCode;
use http::request::Parts;
use serde_json::Value;
use tenure_core::config::TrustRule;

/// Reads the credentials, the address and the fields of a request.
///
/// # Errors
///
/// The status with which a server refuses it.
pub fn parse_request(mut head: Parts, body: &[u8]) -> Result<(), StatusCode> {
    parse_address_and_fields(&mut head, body).map_err(|problem| problem.into_response().status())
}

fn parse_address_and_fields(head: &mut Parts, body: &[u8]) -> Result<(), Problem> {
    drop(identify_client(&head.headers, &Source::default()));
    move_names_to_path(&mut head.uri)?;
    let path = head.uri.path();
    let path = split_zone_prefix(path).map_or_else(|| path.to_owned(), |(_, within)| within);
    let found = find_operation(&head.method, &path)?;
    let (operation, name) = found.ok_or_else(|| Problem::not_found("no such operation"))?;
    check_size_and_path(head)?;
    if operation.path.starts_with("/v1/locks/{") {
        parse_lock_key_in_path(&path[name])?;
    }
    (operation.check_fields)(head, body)
}

/// The name under which a token signs in by `rule`, if one of these keys has signed it.
pub fn name_in_id_token(token: &str, key_set: &Value, rule: &TrustRule) -> Option<String> {
    let keys = IssuerKey::parse_set(key_set).ok()?;
    let claims = IdToken::parse(token).ok()?.verify(&keys).ok()?;
    rule.name_for(&claims).ok()
}
