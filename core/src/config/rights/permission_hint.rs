//! The command that allows something, for messages to users whose request was refused.

use super::on_behalf_of::rule_user_pattern;
use crate::base::value_parsers::shell_quote;
use alloc::format;
use alloc::string::String;

/// The command that gives a user a right in a zone. `*` means all zones. It names even `default`, because
/// the admin's settings may have another zone.
pub(crate) fn grant_command_hint(user: &str, right: &str, zone: &str) -> String {
    let user = shell_quote(&rule_user_pattern(user));
    let right = match right {
        "admin" | "backup" => right.into(),
        _ => format!("{} --zone {}", shell_quote(right), shell_quote(zone)),
    };
    format!("tenure user allow {user} {right}")
}
