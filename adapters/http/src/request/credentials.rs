//! The identity of a client, from the API key in the header `Authorization` or from its connection.

use crate::transport::connection_info::Source;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue};
use tenure_core::config::{Identity, Principal};

/// The prefix of every API key. Other credentials are meant for a proxy in between, and are
/// ignored.
pub(crate) const KEY_PREFIX: &str = "tnr_";
const ON_BEHALF_OF: HeaderName = HeaderName::from_static("on-behalf-of");

/// The name of the service's own user, from the header `On-Behalf-Of`.
pub(crate) fn parse_on_behalf_of(headers: &HeaderMap) -> Option<Box<str>> {
    let name = headers.get(ON_BEHALF_OF)?;
    Some(String::from_utf8_lossy(name.as_bytes()).into())
}

/// What the client of a request proved about its identity. With a credential that cannot be read it
/// proved nothing, whatever its connection would allow.
pub(crate) fn identify_client(headers: &HeaderMap, source: &Source) -> Identity {
    let principal = match api_key_identity(headers) {
        Ok(Some(identity)) => return identity,
        Ok(None) => source.connection_user().principal(),
        Err(UnreadableCredential) => Principal::Anonymous,
    };
    Identity {
        principal,
        on_behalf_of: None,
    }
}

/// A header `Authorization` that has neither an API key nor a credential for a proxy.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct UnreadableCredential;

/// The API key of a request, if it has one.
pub(crate) fn api_key_identity(
    headers: &HeaderMap,
) -> Result<Option<Identity>, UnreadableCredential> {
    let mut found = None;
    for value in headers.get_all(AUTHORIZATION) {
        if let Some(key) = parse_authorization(value)?
            && found.replace(key).is_some_and(|other| Some(other) != found)
        {
            return Err(UnreadableCredential);
        }
    }
    Ok(found)
}

/// The API key in `Bearer KEY`, or in `Basic` as the password with any user name.
fn parse_authorization(value: &HeaderValue) -> Result<Option<Identity>, UnreadableCredential> {
    let text = value.to_str().map_err(|_| UnreadableCredential)?.trim();
    let (scheme, credential) = text.split_once([' ', '\t']).ok_or(UnreadableCredential)?;
    let credential = credential.trim();
    if scheme.eq_ignore_ascii_case("basic") {
        let pair = STANDARD
            .decode(credential)
            .map_err(|_| UnreadableCredential)?;
        let pair = String::from_utf8_lossy(&pair);
        let (_, password) = pair.split_once(':').ok_or(UnreadableCredential)?;
        return identity_if_api_key(password, &pair);
    }
    let is_bearer = scheme.eq_ignore_ascii_case("bearer");
    identity_if_api_key(if is_bearer { credential } else { "" }, text)
}

/// What `secret` claims, if that is an API key. Otherwise the `whole` credential is a proxy's, unless
/// it has a key in a wrong place.
fn identity_if_api_key(
    secret: &str,
    whole: &str,
) -> Result<Option<Identity>, UnreadableCredential> {
    if secret.starts_with(KEY_PREFIX) {
        return Ok(Some(Identity::of_api_key(secret)));
    }
    // By chance the prefix may also occur within the Base64 of a token.
    let mut words =
        whole.split(|letter: char| !letter.is_ascii_alphanumeric() && !"-_.".contains(letter));
    match words.any(|word| word.starts_with(KEY_PREFIX)) {
        true => Err(UnreadableCredential),
        false => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_core::config::KeyHash;

    /// The identity of a client on loopback with these headers.
    fn principal_for(values: &[&str]) -> Principal {
        let mut headers = HeaderMap::new();
        for value in values {
            let value = HeaderValue::from_bytes(value.as_bytes()).expect("it is a value");
            headers.append(AUTHORIZATION, value);
        }
        identify_client(&headers, &Source::default()).principal
    }

    fn basic_auth_header(pair: impl AsRef<[u8]>) -> String {
        format!("Basic {}", STANDARD.encode(pair))
    }

    #[test]
    fn a_key_is_found_however_clients_send_it() {
        let key = Principal::Key(KeyHash::of("tnr_ab_cd"));
        for value in [
            "Bearer tnr_ab_cd",
            "bearer  tnr_ab_cd ",
            "Bearer\ttnr_ab_cd",
            &basic_auth_header("ann:tnr_ab_cd"),
            &basic_auth_header(":tnr_ab_cd"),
            &basic_auth_header(b"\xe9:tnr_ab_cd"),
        ] {
            assert_eq!(principal_for(&[value]), key, "{value}");
            assert_eq!(
                principal_for(&["Bearer eyJhbGci", value, value]),
                key,
                "{value}"
            );
        }
    }

    #[test]
    fn the_credential_of_a_proxy_is_ignored() {
        for value in [
            "Bearer eyJtnr_hb.tnr_Gci",
            "Negotiate YII=",
            &basic_auth_header("ann:sécret"),
        ] {
            assert_eq!(principal_for(&[value]), Principal::Local, "{value}");
        }
    }

    #[test]
    fn a_credential_that_cannot_be_read_proves_nothing() {
        for value in [
            "Bearer tnr_é",
            "Bearer \u{a0}tnr_ab_cd",
            "Bearer \"tnr_ab_cd\"",
            "Bearer Bearer tnr_ab_cd",
            "Bearer ",
            "",
            "tnr_ab_cd",
            "Digest tnr_ab_cd",
            "Basic ?",
            &basic_auth_header("tnr_ab_cd"),
            &basic_auth_header("tnr_ab_cd:"),
            &basic_auth_header("ann: tnr_ab_cd"),
        ] {
            assert_eq!(principal_for(&[value]), Principal::Anonymous, "{value}");
            let both = principal_for(&["Bearer tnr_ab_cd", value]);
            assert_eq!(both, Principal::Anonymous, "{value}");
        }
        assert_eq!(
            principal_for(&["Bearer tnr_a", "Bearer tnr_b"]),
            Principal::Anonymous
        );
    }

    #[test]
    fn no_damaged_byte_after_the_prefix_makes_a_key_count_as_absent() {
        for byte in (0x20..=0xff).filter(|byte| *byte != 0x7f) {
            let value = HeaderValue::from_bytes(&[&b"Bearer tnr_"[..], &[byte]].concat());
            assert_ne!(
                parse_authorization(&value.expect("it is a value")),
                Ok(None),
                "{byte}"
            );
            let value = basic_auth_header([&b"ann:tnr_"[..], &[byte]].concat());
            assert_ne!(principal_for(&[&value]), Principal::Local, "{byte}");
        }
    }
}
