//! The command that allows something, for messages to users whose request was refused.

use super::delegation::user_of_rule;
use crate::base::values::quoted;
use alloc::format;
use alloc::string::String;

/// The command that gives a user a right in a zone. `*` means all zones.
pub(crate) fn command(user: &str, right: &str, zone: &str) -> String {
    let user = quoted(&user_of_rule(user));
    let right = match right {
        "admin" => right.into(),
        _ => quoted(right),
    };
    let of_zone = match zone {
        "default" => String::new(),
        zone => format!(" --zone {}", quoted(zone)),
    };
    format!("tenure user allow {user} {right}{of_zone}")
}
