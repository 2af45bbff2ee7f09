//! Finds API keys that expire soon, and users whose keys do not work.

use super::{Check, ClusterFindings, alerts, format_days};
use tenure_core::base::value_parsers::shell_quote;
use tenure_server::bodies::{KeyBody, UserBody};

pub(super) fn run_checks(found: &ClusterFindings) -> Vec<Check> {
    let mut checks = Vec::from_iter(found.users.iter().filter_map(check_working_key));
    for user in &found.users {
        checks.extend(
            user.api_keys
                .iter()
                .filter_map(|key| check_api_key_expiry(user, key)),
        );
    }
    let has_keys = found.users.iter().any(|user| !user.api_keys.is_empty());
    if checks.is_empty() && has_keys {
        checks.push(Check::good("users", "no API key expires soon"));
    }
    checks
}

/// Users without any key are patterns, or have certificates of another authority.
fn check_working_key(user: &UserBody) -> Option<Check> {
    let newest = user.api_keys.last()?;
    let mut keys = user.api_keys.iter();
    if keys.any(|key| key.remaining_ms > 0 && !key.revoked) {
        return None;
    }
    let cause = match newest.revoked {
        true => "the newest one belongs to a token key that the servers no longer have",
        false => "the newest one has expired",
    };
    let summary = format!("user {} has no working API key", user.user);
    let name = shell_quote(&user.user);
    let fix = format!(
        "run `tenure user key {name}`, and give the new key to its clients; or `tenure user rm {name}`"
    );
    Some(
        alerts::USER_WITHOUT_KEY
            .warning(summary)
            .with_cause(cause)
            .with_fix(fix),
    )
}

/// A client whose key has expired gets no more locks, and loses those that it has.
fn check_api_key_expiry(user: &UserBody, key: &KeyBody) -> Option<Check> {
    if key.revoked || !(key.ends_soon || key.refused) {
        return None;
    }
    let id = &key.hash;
    let name = &user.user;
    let warning = if key.refused {
        alerts::API_KEY_ENDS
            .warning(format!("a client of {name} sends an expired API key"))
            .with_cause(format!(
                "the servers last refused the key {id} {} ago",
                format_days(key.idle_ms?)
            ))
    } else {
        let last_use = key
            .idle_ms
            .map(|ms| format!("; it was last used {} ago", format_days(ms)));
        alerts::API_KEY_ENDS
            .warning(format!(
                "an API key of {name} expires in {}",
                format_days(key.remaining_ms)
            ))
            .with_cause(format!(
                "after that, the servers refuse the clients that use it{}",
                last_use.unwrap_or_default()
            ))
    };
    let has_successor = user
        .api_keys
        .iter()
        .any(|other| other.remaining_ms > key.remaining_ms && !other.ends_soon && !other.revoked);
    let replace = match has_successor && key.idle_ms.is_some() {
        true => "give the newer key to those clients".to_owned(),
        false => format!(
            "run `tenure user key {}`, and give the new key to those clients",
            shell_quote(name)
        ),
    };
    Some(warning.with_fix(match key.id {
        Some(_) => format!("{replace}, then run `tenure user rm-key {id}`; or keep the key with `tenure user extend-key {id}`"),
        None => replace, // below level 6
    }))
}
