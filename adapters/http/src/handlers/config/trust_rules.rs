//! Adds and removes trust rules, and ends the sign-ins of one person or job.

use crate::context::Context;
use crate::context::field_warnings::add_warnings_to_success;
use crate::handlers::config::change::{format_config_hash, response_with_version_etag};
use crate::handlers::users::describe_rule;
use crate::request::params::{ChangeParams, requests};
use crate::response::json_document::documents;
use crate::response::problem::{HandlerResult, Problem};
use tenure_core::base::value_parsers::{ParsedDuration, trim_pasted_value};
use tenure_core::config::{
    Change, ClaimCondition, ConfigVersion, Rights, SharedConfig, TrustRule, TrustRuleId,
};
use tenure_core::node::output::Failure;
use tenure_rt::clock::time_of_day;

requests! {
    TrustRuleParams { issuer, audience, claims, name_claim, signed_key_ttl, redirect_uris, by }
}

documents! {
    /// A rule by which people or jobs sign in.
    pub struct TrustRuleBody of(rule: &TrustRule) {
        id: String = rule.id.to_string(),
        issuer: String = rule.issuer.clone(),
        audience: String = rule.audience.clone(),
        /// Each is `NAME=VALUE`.
        claims: Vec<String> = rule.claims.iter().map(ToString::to_string).collect(),
        name_claim: String = rule.name_claim.clone(),
        /// How long a sign-in lasts.
        ttl_ms: u64 = rule.key_ttl_ms,
        /// Empty in a rule for jobs.
        redirect_uris: Vec<String> = rule.redirect_uris.iter().cloned().collect(),
    }

    /// A trust rule that was added or updated.
    pub struct NewTrustRuleBody of(config_version: ConfigVersion, rule: TrustRuleId) {
        change: u64 = config_version.change.get(),
        hash: String = format_config_hash(config_version),
        id: String = rule.to_string(),
    }

    /// A person or job whose keys have ended.
    pub struct SignOutBody of(config_version: ConfigVersion, names: Vec<String>) {
        change: u64 = config_version.change.get(),
        hash: String = format_config_hash(config_version),
        /// Each `USER+NAME` under which it could sign in.
        names: Vec<String>,
    }
}

pub(crate) async fn add(context: Context, fields: Box<TrustRuleParams>) -> HandlerResult {
    let missing = |name| {
        Problem::missing_field(
            name,
            "a trust rule needs `issuer`, `audience`, `claims` and `name_claim`",
        )
    };
    let claims = fields.claims.ok_or_else(|| missing("claims"))?;
    let claims: Result<_, _> = claims
        .iter()
        .map(|text| ClaimCondition::parse(text))
        .collect();
    let mut id = TrustRuleId::default();
    getrandom::fill(&mut id.0).map_err(|error| {
        tracing::error!(%error, "the system has no random numbers for a trust rule");
        Problem::from_failure(&Failure::Busy)
    })?;
    let rule = TrustRule {
        id,
        user: context.path_name()?,
        issuer: fields.issuer.ok_or_else(|| missing("issuer"))?,
        audience: fields.audience.ok_or_else(|| missing("audience"))?,
        claims: claims.map_err(|detail| Problem::bad_value("claims", detail))?,
        name_claim: fields.name_claim.ok_or_else(|| missing("name_claim"))?,
        key_ttl_ms: fields
            .signed_key_ttl
            .map_or(TrustRule::DEFAULT_KEY_TTL_MS, ParsedDuration::as_ms),
        longest_key_ttl_ms: 0,
        redirect_uris: fields
            .redirect_uris
            .iter()
            .flatten()
            .map(|uri| trim_pasted_value(uri).to_owned())
            .collect(),
    };
    let mut warnings = Vec::new();
    let change = |shared: &SharedConfig| {
        let rights = shared.rights();
        let rule = rights.as_successor(rule.clone());
        if rights.find_trust_rule(rule.id).is_none() {
            rule.check_new()
                .map_err(|detail| Problem::bad_value("claims", detail))?;
        }
        id = rule.id;
        warnings = describe_wider_rules(rights, &rule);
        warnings.extend(rights.rules_excluding_sign_ins(&rule.user).map(|lacking| {
            format!(
                "because of its quota, those who sign in lack {}: at level 7, repeat it with `tenure user allow`",
                describe_rule(shared, lacking)
            )
        }));
        Ok(Change::Trust(Box::new(rule)))
    };
    let (config_version, slot) = context.change_config(fields.by, change).await?;
    let response = response_with_version_etag(
        config_version,
        slot,
        &NewTrustRuleBody::of(config_version, id),
    );
    add_warnings_to_success(Ok(response), warnings).await
}

fn describe_wider_rules(rights: &Rights, rule: &TrustRule) -> Vec<String> {
    let describe = |other: &TrustRule| {
        let claims = Vec::from_iter(other.claims.iter().map(ToString::to_string)).join(", ");
        let admitted = if other.is_for_people() {
            "people"
        } else {
            "jobs"
        };
        let id = other.id;
        format!(
            "the trust rule {id} still admits all {admitted} with {claims}. To remove it: tenure user untrust {id}"
        )
    };
    rights.trust_rules_including(rule).map(describe).collect()
}

pub(crate) async fn remove(context: Context, fields: Box<ChangeParams>) -> HandlerResult {
    let detail = "expected the 8 hex digits of a trust rule's ID, as `tenure user ls` shows it";
    let id = TrustRuleId::parse(&context.path_name()?)
        .ok_or_else(|| Problem::bad_value("rule_id", detail))?;
    let mut warnings = Vec::new();
    let change = |shared: &SharedConfig| {
        let missing =
            || Problem::not_found("there is no trust rule with this ID: see `tenure user ls`");
        let rule = shared.rights().find_trust_rule(id).ok_or_else(missing)?;
        warnings = describe_wider_rules(shared.rights(), rule);
        Ok(Change::Untrust(id))
    };
    let changed = context.change_and_respond(fields.by, change).await;
    add_warnings_to_success(changed, warnings).await
}

pub(crate) async fn sign_out(context: Context, fields: Box<ChangeParams>) -> HandlerResult {
    let name = context.path_name()?;
    let mut names = Vec::new();
    let change = |shared: &SharedConfig| {
        let record = shared
            .rights()
            .plan_sign_out(trim_pasted_value(&name), time_of_day());
        let record = record.map_err(|error| Problem::not_found(error.to_string()))?;
        names = shared.rights().names_signed_out_by(&record);
        Ok(Change::SignOut(Box::new(record)))
    };
    let (config_version, slot) = context.change_config(fields.by, change).await?;
    Ok(response_with_version_etag(
        config_version,
        slot,
        &SignOutBody::of(config_version, names),
    ))
}
