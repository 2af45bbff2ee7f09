//! Receipts: signed statements that a grant holds, for programs that cannot ask the server.
//!
//! A receipt is a JSON Web Token (RFC 7519) with an Ed25519 signature (RFC 8037, section 3.1). Any
//! such library can check it with the key that every server publishes as a JSON Web Key Set (RFC
//! 7517). A receipt proves that the grant existed. The grant may have ended since, so the receipt
//! soon expires, and a storage must compare the fence as well.
//!
//! The signing key is derived from the token key. So there is no other secret to distribute, and
//! all servers sign with the same key.

use crate::response::json_document::{ModeBody, documents, utf8_lossy};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Serialize;
use sha2::{Digest, Sha256};
use std::borrow::Cow;
use std::time::Duration;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::token::{PrivateKey, PublicKey};
use tenure_core::config::SharedConfig;
use tenure_core::query::{HolderView, Verdict};
use tenure_rt::clock;

/// The maximum validity of a receipt. A lock without a timeout, or with a long one, may be released
/// at any time, so the holder must get a new receipt now and then.
const LIFE_MAX: Duration = Duration::from_secs(300);

pub(crate) struct ReceiptSigner {
    key: PrivateKey,
    jwk: Jwk,
    /// The header of each receipt, which names the signing key.
    head: String,
}

documents! {
    #[derive(Clone)]
    struct Jwk of(key: &PublicKey) {
        kty: &'static str = "OKP",
        crv: &'static str = "Ed25519",
        x: String = URL_SAFE_NO_PAD.encode(key.0),
        kid?: Option<String> = None,
    }

    struct KeySet<'a> of(notaries: &'a [ReceiptSigner]) {
        keys: Vec<&'a Jwk> = notaries.iter().map(|signer| &signer.jwk).collect(),
    }

    struct JwtHeader<'a> of(kid: &'a str) {
        alg: &'static str = "EdDSA",
        typ: &'static str = "JWT",
        kid: &'a str,
    }

    struct Claims<'a> of(
        shared: &'a SharedConfig,
        zone: ZoneId,
        verdict: &Verdict,
        held: &'a HolderView,
        bound: Option<&PublicKey>,
        now: Duration,
    ) {
        iss: String = format!("urn:tenure:cluster:{}", shared.home_cluster()),
        sub: Cow<'a, str> = utf8_lossy(&held.holder),
        iat: u64 = now.as_secs(),
        exp: u64 = (now + receipt_lifetime(held)).as_secs(),
        zone: &'a str = shared.zones().get(&zone).map_or("", |zone| &zone.name),
        lock: String = verdict.key.to_string(),
        fence: u64 = verdict.fence.get(),
        #[serde(flatten)]
        mode: ModeBody = ModeBody::from_mode(held.mode),
        /// The key that the bearer of the receipt must prove to have (RFC 7800).
        cnf?: Option<Confirmation> = bound.map(|key| Confirmation { jwk: Jwk::of(key) }),
    }

    struct Confirmation {
        jwk: Jwk,
    }
}

impl Jwk {
    /// The ID of the key: a standard hash, which is the same everywhere (RFC 7638).
    fn thumbprint(&self) -> String {
        let form = format!(r#"{{"crv":"Ed25519","kty":"OKP","x":"{}"}}"#, self.x);
        URL_SAFE_NO_PAD.encode(Sha256::digest(form))
    }
}

impl ReceiptSigner {
    /// The ID of the signing key.
    pub(crate) fn key_id(&self) -> &str {
        self.jwk.kid.as_deref().unwrap_or_default()
    }

    pub(crate) fn new(key: PrivateKey) -> Self {
        let mut jwk = Jwk::of(&key.public());
        let kid = jwk.thumbprint();
        let head = encode_jwt_segment(&JwtHeader::of(&kid));
        jwk.kid = Some(kid);
        Self { key, jwk, head }
    }

    /// The receipt of a grant that holds, for a client that showed its token. The token may be
    /// bound to a key.
    pub(crate) fn issue_receipt(
        &self,
        shared: &SharedConfig,
        zone: ZoneId,
        verdict: &Verdict,
        held: &HolderView,
        bound: Option<&PublicKey>,
    ) -> String {
        let claims = Claims::of(shared, zone, verdict, held, bound, clock::since_1970());
        self.sign_jws_compact(&self.head, &encode_jwt_segment(&claims))
    }

    /// The compact form of a JSON Web Signature (RFC 7515, section 7.1).
    fn sign_jws_compact(&self, head: &str, claims: &str) -> String {
        let text = format!("{head}.{claims}");
        let signature = self.key.sign_bytes(text.as_bytes());
        format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature.0))
    }
}

fn receipt_lifetime(held: &HolderView) -> Duration {
    let left = held.remaining_ms.map_or(LIFE_MAX, Duration::from_millis);
    left.min(LIFE_MAX)
}

fn encode_jwt_segment(form: &impl Serialize) -> String {
    let json = serde_json::to_vec(form).expect("it has text for keys, and no map");
    URL_SAFE_NO_PAD.encode(json)
}

#[cfg(test)]
mod tests {
    use super::{Jwk, ReceiptSigner, URL_SAFE_NO_PAD};
    use base64::Engine;
    use tenure_core::base::token::PrivateKey;

    /// RFC 8037, appendix A.1 to A.4: key, public key, thumbprint, signature.
    #[test]
    fn the_example_of_the_standard_comes_out() {
        let seed = URL_SAFE_NO_PAD.decode("nWGxne_9WmC6hEr0kuwsxERJxWl7MmkZcDusAxyuf2A");
        let seed = seed.expect("it is base64").try_into().expect("32 bytes");
        let signer = ReceiptSigner::new(PrivateKey::new(seed));
        let Jwk { x, kid, .. } = &signer.jwk;
        assert_eq!(x, "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo");
        let thumbprint = "kPrK_qmxVWaYVA9wwBF6Iuo3vVzz7TxHCTwXBygrS4k";
        assert_eq!(kid.as_deref(), Some(thumbprint));
        let (head, text) = (
            "eyJhbGciOiJFZERTQSJ9",
            "RXhhbXBsZSBvZiBFZDI1NTE5IHNpZ25pbmc",
        );
        let signature = "hgyY0il_MGCjP0JzlnLWG1PPOt7-09PGcvMg3AIbQR6dWbhijcNR4ki4iylGjg5BhVsPt9g7sVvpAr_MuM0KAg";
        assert_eq!(
            signer.sign_jws_compact(head, text),
            format!("{head}.{text}.{signature}")
        );
    }
}
