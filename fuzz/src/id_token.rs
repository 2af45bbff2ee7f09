//! An ID token, and the keys of its issuer.

use serde_json::Value;
use tenure_core::config::{ClaimCondition, TrustRule};
use tenure_http::fuzzing::name_in_id_token;

/// The first line is a token, and the rest a key set. The search cannot sign, so only the owner of the tokens in the
/// corpus may get in.
pub fn id_token(bytes: &[u8]) {
    is_accepted(bytes);
}

pub(crate) fn is_accepted(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let (token, key_set) = text.split_once('\n').unwrap_or_default();
    let key_set = serde_json::from_str(key_set).unwrap_or(Value::Null);
    let name = name_in_id_token(token, &key_set, &trust_rule());
    assert!(
        name.as_ref().is_none_or(|name| name == "ann"),
        "{name:?} has a signed token"
    );
    name.is_some()
}

fn trust_rule() -> TrustRule {
    TrustRule {
        user: "qa".into(),
        issuer: "https://login.example".into(),
        audience: "locks".into(),
        claims: ClaimCondition::parse("groups=qa").into_iter().collect(),
        name_claim: "sub".into(),
        ..TrustRule::default()
    }
}
