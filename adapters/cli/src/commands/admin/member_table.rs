//! The table of members that `config show` and `member ls` print.

use crate::output::response_reader::safe_text;
use crate::output::text::join_with;
use tenure_server::bodies::{MemberBody, NextBody};

/// The columns of [`member_row`].
pub(super) const MEMBER_COLUMNS: [&str; 7] =
    ["ID", "ROLE", "NEXT", "PEER", "CLIENT", "HTTP", "LOCATION"];

/// The row of a member: its number, its role, its next role, and its addresses.
pub(super) fn member_row(member: &MemberBody) -> [String; 7] {
    let drains = member.drains.then(|| "drains".to_owned());
    let planned = member.next.as_ref().map(format_planned_role);
    [
        member.id.to_string(),
        safe_text(&member.role),
        join_with(drains.into_iter().chain(planned), ", "),
        safe_text(&member.peer),
        safe_text(&member.client),
        safe_text(&member.http),
        safe_text(&member.location),
    ]
}

/// The planned change of a member's role.
fn format_planned_role(next: &NextBody) -> String {
    match next {
        NextBody::Become(role) => format!("becomes {role}"),
        NextBody::Ask(role) => format!("needs approval as {role}"),
        NextBody::MakeRoomFor(newcomer) => format!("to be replaced by {newcomer}"),
        NextBody::Leave {} => "leaves".to_owned(),
    }
}
