//! `user trust`, and the table of trust rules.

use crate::args::{ServiceArgs, parse_duration};
use crate::commands::admin::config_change::{format_config_change, send_config_change};
use crate::connect::route::Route;
use crate::output::duration::{format_exact_duration, to_millis};
use crate::output::exit::Exit;
use crate::output::print::print_line;
use crate::output::response_reader::{join_safe_texts, read_body, safe_text};
use crate::output::table::TablePrinter;
use clap::Args;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_core::base::value_parsers::trim_pasted_value;
use tenure_core::config::{ClaimCondition, TrustRule, TrustRuleId};
use tenure_server::bodies::{NewTrustRuleBody, TrustRuleBody, UsersBody};

#[derive(Debug, Args)]
#[command(after_help = "\
Repeat a rule to change its --ttl or --redirect. Other changes add a second rule, and the first one stays.

Example:
  tenure user trust ci --issuer https://token.actions.githubusercontent.com \\
    --audience https://locks.example --claim repository_owner_id=42 --name repository")]
pub(crate) struct TrustArgs {
    /// User whose permissions the jobs or people get.
    #[arg(value_name = "USER")]
    user: String,
    /// Exact `iss` of the ID tokens.
    #[arg(long, value_name = "URL")]
    issuer: String,
    /// `aud` of the ID tokens. For people, it is the client ID.
    #[arg(long, value_name = "TEXT")]
    audience: String,
    /// Claim that must have this value, or be a list with it. If repeated, all must match. A NAME that begins with / is a JSON pointer.
    #[arg(long, value_name = "NAME=VALUE", required = true, value_parser = ClaimCondition::parse)]
    claim: Vec<ClaimCondition>,
    /// Claim that names the job or person, such as repository or email.
    #[arg(long, value_name = "CLAIM")]
    name: String,
    /// How long a sign-in lasts, from 1s to 7d. Default: 12h.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    ttl: Option<Duration>,
    /// Admit people instead of jobs, and let their browser return to this address. `tenure login` needs one like `http://127.0.0.1:8250/callback`. May be repeated.
    #[arg(long, value_name = "URL")]
    redirect: Vec<String>,
    #[command(flatten)]
    service: ServiceArgs,
}

pub(super) fn parse_rule_id(text: &str) -> Result<TrustRuleId, &'static str> {
    TrustRuleId::parse(text)
        .ok_or("expected the 8 hex digits from the column TRUST RULE of `tenure user ls`")
}

pub(super) async fn add(args: &TrustArgs) -> Result<(), Exit> {
    let clean = |text: &String| trim_pasted_value(text).to_owned();
    let rule = TrustRule {
        user: clean(&args.user),
        issuer: clean(&args.issuer),
        audience: clean(&args.audience),
        claims: args.claim.iter().cloned().collect(),
        name_claim: clean(&args.name),
        key_ttl_ms: args.ttl.map_or(TrustRule::DEFAULT_KEY_TTL_MS, to_millis),
        redirect_uris: args.redirect.iter().map(clean).collect(),
        ..TrustRule::default()
    };
    rule.check().map_err(Exit::usage)?;
    let form = rule_form(&rule);
    let form = form
        .iter()
        .map(|(name, value)| (&**name, &**value))
        .collect();
    let added =
        send_config_change("POST", rules_route(&rule.user), form, None, &args.service).await?;
    print_line(format!(
        "{}   trust rule {}",
        format_config_change(&added),
        safe_text(&read_body::<NewTrustRuleBody>(&added.json)?.id)
    ))
}

pub(crate) fn rules_route(user: &str) -> Route {
    Route::user(user).segment("trust-rules")
}

/// The fields of the request that adds a rule.
pub(crate) fn rule_form(rule: &TrustRule) -> BTreeMap<String, String> {
    let claims = Value::from_iter(rule.claims.iter().map(ToString::to_string));
    let redirects = Value::from_iter(rule.redirect_uris.clone());
    BTreeMap::from([
        ("issuer".into(), rule.issuer.clone()),
        ("audience".into(), rule.audience.clone()),
        ("claims".into(), claims.to_string()),
        ("name_claim".into(), rule.name_claim.clone()),
        ("ttl".into(), format!("{}ms", rule.key_ttl_ms)),
        ("redirect_uris".into(), redirects.to_string()),
    ])
}

pub(crate) fn rule_of_body(user: &str, body: &TrustRuleBody) -> Result<TrustRule, Exit> {
    let claims = body.claims.iter().map(|text| ClaimCondition::parse(text));
    Ok(TrustRule {
        user: user.into(),
        claims: claims.collect::<Result<_, _>>().map_err(Exit::refused)?,
        issuer: body.issuer.clone(),
        audience: body.audience.clone(),
        name_claim: body.name_claim.clone(),
        key_ttl_ms: body.ttl_ms,
        redirect_uris: body.redirect_uris.iter().cloned().collect(),
        ..TrustRule::default()
    })
}

/// Prints nothing for a cluster without rules.
pub(super) fn print_rules(users: &UsersBody) -> Result<(), Exit> {
    let mut rows = Vec::new();
    for user in &users.users {
        rows.extend(user.trust_rules.iter().map(|rule| {
            [
                safe_text(&user.user),
                safe_text(&rule.id),
                safe_text(&rule.issuer),
                safe_text(&rule.audience),
                join_safe_texts(&rule.claims, ", "),
                safe_text(&rule.name_claim),
                format_exact_duration(rule.ttl_ms),
                join_safe_texts(&rule.redirect_uris, ", "),
            ]
        }));
    }
    if rows.is_empty() {
        return Ok(());
    }
    print_line("")?;
    TablePrinter::new([
        "USER",
        "TRUST RULE",
        "ISSUER",
        "AUDIENCE",
        "CLAIMS",
        "NAME",
        "TTL",
        "REDIRECTS",
    ])
    .print_page(rows)
}
