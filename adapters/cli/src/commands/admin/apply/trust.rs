//! Trust rules as items of a state.

use super::state::{Fields, Item};
use super::toml_node::{Mistake, Node};
use super::values::{format_ms, parse_ms};
use crate::output::text::join_with;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fmt;
use tenure_core::base::value_parsers::trim_pasted_value;
use tenure_core::config::{ClaimCondition, TrustRule};

/// The parts of a rule that cannot change while it keeps its ID.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct TrustMatch {
    issuer: String,
    audience: String,
    claims: BTreeSet<ClaimCondition>,
    name_claim: String,
    is_for_people: bool,
}

impl fmt::Display for TrustMatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let claims = join_with(&self.claims, ", ");
        write!(
            f,
            "{claims} at {} (audience {}, name {})",
            self.issuer, self.audience, self.name_claim
        )
    }
}

impl TrustMatch {
    pub(super) fn to_rule(&self, user: &str, fields: &Fields) -> TrustRule {
        let ttl = fields.get("ttl").and_then(|text| parse_ms(text).ok());
        let redirects = fields
            .get("redirects")
            .and_then(|text| serde_json::from_str(text).ok());
        TrustRule {
            user: user.into(),
            issuer: self.issuer.clone(),
            audience: self.audience.clone(),
            claims: self.claims.clone(),
            name_claim: self.name_claim.clone(),
            key_ttl_ms: ttl.expect("`fields_of` gives each rule a ttl"),
            redirect_uris: redirects.unwrap_or_default(),
            ..TrustRule::default()
        }
    }
}

pub(super) fn item_of(rule: &TrustRule) -> Item {
    Item::Trust {
        user: rule.user.clone(),
        tokens: TrustMatch {
            issuer: rule.issuer.clone(),
            audience: rule.audience.clone(),
            claims: rule.claims.clone(),
            name_claim: rule.name_claim.clone(),
            is_for_people: rule.is_for_people(),
        },
    }
}

pub(super) fn fields_of(rule: &TrustRule) -> Fields {
    let mut fields = Fields::from([("ttl".into(), format_ms(rule.key_ttl_ms))]);
    let redirects = serde_json::Value::from_iter(rule.redirect_uris.clone());
    fields.extend(
        rule.is_for_people()
            .then(|| ("redirects".into(), redirects.to_string())),
    );
    fields
}

pub(super) fn rule_of_table(user: &str, node: Node<'_>) -> Result<TrustRule, Mistake> {
    node.fields(&["issuer", "audience", "claims", "name", "ttl", "redirects"])?;
    let text =
        |node: Node<'_>| node.parse(|text| Ok::<_, Infallible>(trim_pasted_value(text).to_owned()));
    let mut claims = BTreeSet::new();
    for claim in node.require("claims")?.entries()? {
        // Either would silently give another condition.
        if claim.name().contains('=') || claim.elements().is_empty() {
            return Err(claim.mistake("a claim needs a name without `=`, and a value"));
        }
        for value in claim.elements() {
            claims.insert(
                value.parse(|text| ClaimCondition::parse(&format!("{}={text}", claim.name())))?,
            );
        }
    }
    let redirects = node.get("redirects").into_iter().flat_map(Node::elements);
    let rule = TrustRule {
        user: user.into(),
        issuer: text(node.require("issuer")?)?,
        audience: text(node.require("audience")?)?,
        claims,
        name_claim: text(node.require("name")?)?,
        key_ttl_ms: node
            .get("ttl")
            .map_or(Ok(TrustRule::DEFAULT_KEY_TTL_MS), |node| {
                node.parse(parse_ms)
            })?,
        redirect_uris: redirects.map(text).collect::<Result<_, _>>()?,
        ..TrustRule::default()
    };
    rule.check().map_err(|error| node.mistake(error))?;
    Ok(rule)
}
