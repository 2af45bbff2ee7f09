//! Finds trust rules that admit strangers, and permissions that those who sign in lack.

use super::{Check, ClusterFindings};
use crate::commands::admin::doctor::alerts::FAULTY_TRUST_RULE;
use crate::commands::admin::user::trust::rule_of_body;
use tenure_core::base::value_parsers::shell_quote;
use tenure_server::bodies::{RightBody, TrustRuleBody};

pub(super) fn run_checks(found: &ClusterFindings) -> Vec<Check> {
    let mut checks = Vec::new();
    for user in &found.users {
        checks.extend(
            user.trust_rules
                .iter()
                .filter_map(|rule| check_trust_rule(&user.user, rule)),
        );
        checks.extend(
            user.rights
                .iter()
                .filter_map(|right| check_quota(&user.user, right)),
        );
    }
    checks
}

fn check_trust_rule(user: &str, body: &TrustRuleBody) -> Option<Check> {
    let reason = rule_of_body(user, body).ok()?.check_new().err()?;
    let id = &body.id;
    let check = FAULTY_TRUST_RULE.warning(format!(
        "strangers can sign in as {user} by the trust rule {id}"
    ));
    Some(check.with_cause(reason).with_fix(format!(
        "add a narrower rule, then run `tenure user untrust {id}`"
    )))
}

fn check_quota(user: &str, right: &RightBody) -> Option<Check> {
    let excluded = right.excludes_sign_ins_of.as_ref()?;
    let permission = shell_quote(&format!("{} {}", right.verb, right.locks)).to_string();
    let summary = format!("the permission {permission} reaches no one who signs in as {excluded}");
    let fix = format!(
        "once all groups have level 7, run `tenure user allow {} {permission} --zone {}`, which keeps the quota",
        shell_quote(user),
        shell_quote(&right.zone)
    );
    Some(
        FAULTY_TRUST_RULE
            .warning(summary)
            .with_cause("its quota was set below level 7, or together with a new user")
            .with_fix(fix),
    )
}
