//! The table of members that `config show` and `member ls` print.

use crate::output::response_reader::safe_json_text;
use crate::output::text::join_with;
use serde_json::Value;

/// The columns of [`member_row`].
pub(super) const MEMBER_COLUMNS: [&str; 7] =
    ["ID", "ROLE", "NEXT", "PEER", "CLIENT", "HTTP", "LOCATION"];

/// The row of a member: its number, its role, its next role, and its addresses.
pub(super) fn member_row(member: &Value) -> [String; 7] {
    let drains = (member["drains"] == true).then(|| "drains".to_owned());
    let next = drains
        .into_iter()
        .chain(format_planned_role(&member["next"]));
    let [role, peer, client, http, location] =
        ["role", "peer", "client", "http", "location"].map(|name| safe_json_text(&member[name]));
    let (id, next) = (member["id"].to_string(), join_with(next, ", "));
    [id, role, next, peer, client, http, location]
}

/// The planned change of a member's role.
fn format_planned_role(next: &Value) -> Option<String> {
    let role = |name: &str| next[name].as_str();
    match (role("become"), role("ask"), next["make_room_for"].as_u64()) {
        (Some(role), ..) => Some(format!("becomes {role}")),
        (_, Some(role), _) => Some(format!("needs approval as {role}")),
        (.., Some(newcomer)) => Some(format!("to be replaced by {newcomer}")),
        (None, None, None) => next["leave"].is_object().then(|| "leaves".to_owned()),
    }
}
