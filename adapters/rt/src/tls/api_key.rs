//! What an API key, `tnr_SECRET_AUTHORITY`, tells a client about its cluster.

use super::AuthorityId;

/// The first digits of the secret in a key that a server with TLS has issued. The key keeps the form
/// that all clients accept. The other 96 bits are random.
pub const TLS_KEY_MARK: &str = "715c1a55";

/// The cluster that an API key names, by the ID of its certificate authority.
pub fn authority_in_api_key(api_key: &str) -> Option<AuthorityId> {
    let (_, authority) = api_key.strip_prefix("tnr_")?.split_once('_')?;
    authority.parse().ok()
}

/// Whether this key must never be sent without TLS.
pub fn is_key_for_tls(api_key: &str) -> bool {
    let secret = api_key.strip_prefix("tnr_");
    secret.is_some_and(|secret| secret.starts_with(TLS_KEY_MARK))
}
