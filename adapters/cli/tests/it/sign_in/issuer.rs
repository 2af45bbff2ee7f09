//! Signs ID tokens. Servers get its key from a file, and so make no request.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine as _};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, SigningKey as _};
use serde_json::json;
use std::path::{Path, PathBuf};

pub(super) const URL: &str = "https://issuer.invalid";
/// The options of `user trust` that admit its tokens.
pub(super) const RULE: &str =
    "--issuer https://issuer.invalid --audience locks --claim team=42 --name sub";

pub(super) struct Issuer(KeyPair);

impl Issuer {
    pub(super) fn new() -> Self {
        Self(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("there are random numbers"))
    }

    /// Saves the file of a server on loopback that has the public key, and returns its path.
    pub(super) fn configure(&self, data: &Path, port: u16) -> PathBuf {
        let (x, y) = self.0.public_key_raw()[1..].split_at(32);
        let key = json!({"kty": "EC", "crv": "P-256", "kid": "1", "x": BASE64.encode(x), "y": BASE64.encode(y)});
        let file = data.with_extension("jwks");
        std::fs::write(&file, json!({"keys": [key]}).to_string()).expect("there is room");
        let [http, client, peer] = [0, 1, 2].map(|it| format!("'127.0.0.1:{}'", port + it));
        let text = format!(
            "data = '{}'\nrequire_keys = true\nlisten = {{ http = {http}, client = {client}, peer = {peer} }}\n\
             [[issuer]]\nurl = '{URL}'\njwks_file = '{}'\n",
            data.display(),
            file.display()
        );
        let config = data.with_extension("toml");
        std::fs::write(&config, text).expect("there is room");
        config
    }

    pub(super) fn token(&self, name: &str) -> String {
        self.token_with_life(name, 600)
    }

    pub(super) fn token_with_life(&self, name: &str, seconds: u64) -> String {
        let now = tenure_rt::clock::since_1970().as_secs();
        let claims = json!({"iss": URL, "aud": "locks", "sub": name, "team": "42", "iat": now, "exp": now + seconds});
        let parts = [json!({"alg": "ES256", "kid": "1"}), claims];
        let signed = parts.map(|it| BASE64.encode(it.to_string())).join(".");
        // DER has a tag and a length before the sequence and before its two numbers. A token has 32 bytes of each.
        let der = self.0.sign(signed.as_bytes()).expect("it signs");
        let (r, s) = der[4..].split_at(der[3].into());
        let numbers = [r, &s[2..]].map(|it| [&[0; 32], it].concat().split_off(it.len()));
        format!("{signed}.{}", BASE64.encode(numbers.concat()))
    }
}
