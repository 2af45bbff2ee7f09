//! Checks the signature and the times of an ID token, as RFC 8725 advises.

use super::SignInError;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, DecodingKey, Header, Validation};
use serde_json::Value;
use tenure_core::config::TokenClaims;

/// By how many seconds the clocks of the issuer and of this server may differ.
const LEEWAY_SECS: u64 = 60;

/// A public key of an issuer, with the only algorithm for which it is used.
pub(crate) struct IssuerKey {
    id: Option<String>,
    algorithm: Algorithm,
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
        let algorithm = match (text("kty")?, text("alg"), text("use")) {
            ("RSA", None | Some("RS256"), None | Some("sig")) => Algorithm::RS256,
            ("EC", None | Some("ES256"), None | Some("sig")) if text("crv")? == "P-256" => {
                Algorithm::ES256
            }
            _ => return None,
        };
        let key = match algorithm == Algorithm::RS256 {
            true => DecodingKey::from_rsa_components(text("n")?, text("e")?),
            false => DecodingKey::from_ec_components(text("x")?, text("y")?),
        };
        Some(Self {
            id: text("kid").map(str::to_owned),
            algorithm,
            key: key.ok()?,
        })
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
        if !matches!(header.alg, Algorithm::RS256 | Algorithm::ES256) {
            return Err(SignInError::Refused(format!(
                "the token is signed with {:?}, not with RS256 or ES256",
                header.alg
            )));
        }
        // Access tokens and logout tokens have types of their own.
        if let Some(kind) = header
            .typ
            .as_ref()
            .filter(|it| it.to_ascii_lowercase().ends_with("+jwt"))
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
        keys.iter().find(|it| {
            it.algorithm == self.header.alg
                && (self.header.kid.is_none() || it.id == self.header.kid)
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
        let mut validation = Validation::new(key.algorithm);
        validation.set_required_spec_claims(&["exp", "sub"]);
        validation.leeway = LEEWAY_SECS;
        validation.validate_nbf = true;
        validation.validate_aud = false;
        let decoded = jsonwebtoken::decode(self.text, &key.key, &validation);
        decoded
            .map(|it| Claims(it.claims))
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
