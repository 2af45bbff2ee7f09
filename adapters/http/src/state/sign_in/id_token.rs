//! Checks the signature and the times of an ID token, as RFC 8725 advises.

use super::SignInError;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Header, Validation};
use serde_json::Value;
use tenure_core::config::TokenClaims;

/// By how many seconds the clocks of the issuer and of this server may differ.
const LEEWAY_SECS: u64 = 60;

/// The claims that only the signed token may have.
const PROTOCOL_CLAIMS: [&str; 4] = ["iss", "aud", "azp", "nonce"];

/// A public key of an issuer.
pub(crate) struct IssuerKey {
    id: Option<String>,
    /// `None` for an RSA key that names none, and so fits all of its family.
    algorithm: Option<Algorithm>,
    key: DecodingKey,
}

impl IssuerKey {
    /// The keys of a JWKS. It skips those of other kinds (RFC 7517, 5).
    pub(crate) fn parse_set(set: &Value) -> Result<Vec<Self>, String> {
        let keys = set["keys"]
            .as_array()
            .ok_or("its JWKS has no list `keys`")?;
        Ok(keys.iter().filter_map(Self::parse).collect())
    }

    fn parse(jwk: &Value) -> Option<Self> {
        let text = |name| jwk[name].as_str();
        let named = text("alg").map(str::parse).transpose().ok()?;
        let curve_key = || Some(DecodingKey::from_ec_components(text("x")?, text("y")?));
        let (algorithm, key) = match (text("kty")?, text("crv")) {
            ("RSA", _) => (
                named,
                DecodingKey::from_rsa_components(text("n")?, text("e")?),
            ),
            ("EC", Some("P-256")) => (Some(Algorithm::ES256), curve_key()?),
            ("EC", Some("P-384")) => (Some(Algorithm::ES384), curve_key()?),
            ("OKP", Some("Ed25519")) => (
                Some(Algorithm::EdDSA),
                DecodingKey::from_ed_components(text("x")?),
            ),
            _ => return None,
        };
        let is_usable =
            matches!(text("use"), None | Some("sig")) && (named.is_none() || named == algorithm);
        Some(Self {
            id: text("kid").map(str::to_owned),
            algorithm,
            key: key.ok().filter(|_| is_usable)?,
        })
    }

    fn fits(&self, algorithm: Algorithm) -> bool {
        self.key.family() == algorithm.family() && self.algorithm.is_none_or(|own| own == algorithm)
    }
}

/// A token that is not checked. Keys and addresses in its header are ignored.
pub(crate) struct IdToken<'a> {
    text: &'a str,
    header: Header,
    claims: Value,
}

impl<'a> IdToken<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<Self, SignInError> {
        let parsed = jsonwebtoken::dangerous::insecure_decode(text);
        let parsed =
            parsed.map_err(|_| SignInError::Refused("the ID token is no signed JWT".into()))?;
        let header = parsed.header;
        if header.alg.family() == AlgorithmFamily::Hmac {
            return Err(SignInError::Refused(format!(
                "the token is signed with {:?}, not with a key pair: choose RS256 at the provider",
                header.alg
            )));
        }
        // Access tokens and logout tokens have types of their own.
        if let Some(kind) = header
            .typ
            .as_ref()
            .filter(|kind| kind.to_ascii_lowercase().ends_with("+jwt"))
        {
            return Err(SignInError::refused(
                "this is no ID token, since its typ is",
                kind,
            ));
        }
        Ok(Self {
            text,
            header,
            claims: parsed.claims,
        })
    }

    pub(crate) fn claimed_issuer(&self) -> &str {
        self.claims["iss"].as_str().unwrap_or_default()
    }

    /// A token may name no key if the issuer has only one (OpenID Connect Core, 10.1).
    pub(super) fn find_key<'k>(&self, keys: &'k [IssuerKey]) -> Option<&'k IssuerKey> {
        keys.iter().find(|key| {
            key.fits(self.header.alg) && (self.header.kid.is_none() || key.id == self.header.kid)
        })
    }

    /// Returns the claims. The trust rules check the issuer and the audience.
    pub(crate) fn verify(&self, keys: &[IssuerKey]) -> Result<Claims, SignInError> {
        let unknown = || {
            SignInError::refused(
                "the issuer has no key with the kid",
                self.header.kid.as_deref().unwrap_or_default(),
            )
        };
        let key = self.find_key(keys).ok_or_else(unknown)?;
        let mut validation = Validation::new(self.header.alg);
        validation.set_required_spec_claims(&["exp", "sub"]);
        validation.leeway = LEEWAY_SECS;
        validation.validate_nbf = true;
        validation.validate_aud = false;
        let decoded = jsonwebtoken::decode(self.text, &key.key, &validation);
        decoded
            .map(|token| Claims(token.claims))
            .map_err(|error| match error.kind() {
                ErrorKind::ExpiredSignature => {
                    SignInError::Refused("the claim exp is in the past".into())
                }
                ErrorKind::ImmatureSignature => SignInError::Refused(
                    "the claim nbf is in the future: check this server's clock".into(),
                ),
                ErrorKind::InvalidSignature => {
                    SignInError::Refused("the signature is not the issuer's".into())
                }
                _ => SignInError::refused("the token is invalid:", &error.to_string()),
            })
    }
}

/// The claims of a checked token.
pub(crate) struct Claims(Value);

impl Claims {
    pub(super) fn has(&self, claim: &str) -> bool {
        self.get(claim).is_some()
    }

    /// Adds the claims that the token lacks (OpenID Connect Core, 5.3.2).
    pub(super) fn add_user_info(&mut self, user_info: Value) -> Result<(), String> {
        let own = self.0.as_object_mut().ok_or("the token has no claims")?;
        let Value::Object(mut added) = user_info else {
            return Err("it is no JSON object".into());
        };
        if added.get("sub") != own.get("sub") {
            return Err("it has another sub than the token".into());
        }
        // An address is verified only by the document that has it.
        match own.get("email") {
            None if added.contains_key("email") => drop(own.remove("email_verified")),
            address if address != added.get("email") => drop(added.remove("email_verified")),
            Some(_) | None => {}
        }
        for (claim, value) in added
            .into_iter()
            .filter(|(claim, _)| !PROTOCOL_CLAIMS.contains(&claim.as_str()))
        {
            own.entry(claim).or_insert(value);
        }
        Ok(())
    }

    fn get(&self, claim: &str) -> Option<&Value> {
        match claim.starts_with('/') {
            true => self.0.pointer(claim),
            false => self.0.get(claim),
        }
    }
}

impl TokenClaims for Claims {
    fn string(&self, claim: &str) -> Option<&str> {
        self.get(claim)?.as_str()
    }

    fn values(&self, claim: &str) -> Vec<String> {
        let as_text = |value: &Value| match value {
            Value::String(text) => Some(text.clone()),
            Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
            Value::Null | Value::Array(_) | Value::Object(_) => None,
        };
        match self.get(claim) {
            Some(Value::Array(list)) => list.iter().filter_map(as_text).collect(),
            other => other.and_then(as_text).into_iter().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn user_info_replaces_no_claim_and_verifies_only_its_own_address() {
        for (token, user_info, merged) in [
            (
                json!({"groups": []}),
                json!({"groups": ["qa"], "azp": "a", "roles": 1}),
                json!({"groups": [], "roles": 1}),
            ),
            (
                json!({"email": "a"}),
                json!({"email": "a", "email_verified": true}),
                json!({"email": "a", "email_verified": true}),
            ),
            (
                json!({"email": "a"}),
                json!({"email": "b", "email_verified": true}),
                json!({"email": "a"}),
            ),
            (
                json!({"email": "a"}),
                json!({"email_verified": true}),
                json!({"email": "a"}),
            ),
            (
                json!({"email_verified": true}),
                json!({"email": "b"}),
                json!({"email": "b"}),
            ),
        ] {
            let mut claims = Claims(token);
            assert_eq!(claims.add_user_info(user_info), Ok(()));
            assert_eq!(claims.0, merged);
        }
    }
}
