//! The identity of a client, from the API key in the header `Authorization` or from its connection.

use axum::http::header::AUTHORIZATION;
use axum::http::{Extensions, HeaderMap, HeaderValue};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use tenure_core::config::{KeyHash, Principal};
use tenure_rt::tls::{PeerIdentity, User};

/// The prefix of every API key. Other credentials are meant for a proxy in between, and are
/// ignored.
pub(crate) const KEY_PREFIX: &str = "tnr_";

/// The identity that the connection of a request proved. A request without a connection comes from
/// this process.
pub(crate) fn proved_user(extensions: &Extensions) -> User {
    extensions.get().map_or(User::Local, PeerIdentity::user)
}

/// The name of the service's own user, from the header `On-Behalf-Of`.
pub(crate) fn on_behalf_of(headers: &HeaderMap) -> Option<Box<str>> {
    let name = headers.get("on-behalf-of")?;
    Some(String::from_utf8_lossy(name.as_bytes()).into())
}

/// What the client of a request proved about its identity.
pub(crate) fn principal(headers: &HeaderMap, extensions: &Extensions) -> Principal {
    let proved = || proved_user(extensions).principal();
    let api_key = headers.get_all(AUTHORIZATION).iter().find_map(key_in);
    api_key.map_or_else(proved, Principal::Key)
}

/// The API key in `Bearer KEY`, or in `Basic` as the password with any user name.
fn key_in(value: &HeaderValue) -> Option<KeyHash> {
    let (scheme, said) = value.to_str().ok()?.split_once(' ')?;
    let said = said.trim();
    let hash = |key: &str| key.starts_with(KEY_PREFIX).then(|| KeyHash::of(key));
    if scheme.eq_ignore_ascii_case("bearer") {
        return hash(said);
    }
    let is_basic = scheme.eq_ignore_ascii_case("basic");
    let pair = STANDARD.decode(said).ok().filter(|_| is_basic)?;
    let (_, password) = std::str::from_utf8(&pair).ok()?.split_once(':')?;
    hash(password)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_found_however_clients_send_it() {
        let found = |said: &str| key_in(&HeaderValue::from_str(said).expect("it is a value"));
        let key = Some(KeyHash::of("tnr_ab_cd"));
        let basic = |pair: &str| format!("Basic {}", STANDARD.encode(pair));
        assert_eq!(found("Bearer tnr_ab_cd"), key);
        assert_eq!(found("bearer  tnr_ab_cd "), key);
        assert_eq!(found(&basic("ann:tnr_ab_cd")), key);
        assert_eq!(found(&basic(":tnr_ab_cd")), key);
        for other in [
            "Bearer eyJhbGci",
            "tnr_ab_cd",
            "Digest tnr_ab_cd",
            "Basic ?",
        ] {
            assert_eq!(found(other), None, "{other}");
        }
        assert_eq!(found(&basic("ann:secret")), None);
        assert_eq!(found(&basic("tnr_ab_cd")), None);
    }
}
