//! The table of users that `user ls` and `whoami` print, with one permission in each row.

use super::trust;
use crate::connect::credentials;
use crate::output::duration::format_duration;
use crate::output::exit::Exit;
use crate::output::print;
use crate::output::response_reader::{safe_text, safe_text_or_empty};
use crate::output::table::TablePrinter;
use crate::output::text::join_with;
use tenure_client::Key;
use tenure_core::base::value_parsers::has_invisible_char;
use tenure_core::config::Verb;
use tenure_server::bodies::{KeyBody, MeBody, RightBody, UsersBody};

pub(super) fn print_own_permissions(me: &MeBody) -> Result<(), Exit> {
    let name = match safe_text_or_empty(me.user.as_deref()) {
        name if !name.is_empty() => name,
        _ if credentials::is_root_operator() => "(--root)".to_owned(),
        _ => "(no API key)".to_owned(),
    };
    let rows = permission_rows(&me.rights).into_iter();
    let rows = rows.map(|[permission, zone]| [name.clone(), permission, zone]);
    TablePrinter::new(["USER", "PERMISSION", "ZONE"]).print_page(rows)
}

pub(super) fn print_users(users: &UsersBody) -> Result<(), Exit> {
    if users.rights != "on" {
        let rights = safe_text(&users.rights);
        print::print_line(format!(
            "rights {rights}: permissions are not enforced, except where admin or --root is needed"
        ))?;
    }
    let rows = users.users.iter().flat_map(|user| {
        let mut key_cells = [format_api_key, format_last_use, format_key_id]
            .map(|format| join_with(user.api_keys.iter().map(format), ", "));
        let rows = permission_rows(&user.rights).into_iter();
        rows.map(move |[permission, zone]| {
            let [expiries, uses, ids] = std::mem::take(&mut key_cells); // only in the user's first row
            [safe_text(&user.user), permission, zone, expiries, uses, ids]
        })
    });
    if users.usage_incomplete {
        eprintln!(
            "tenure: warning: not all servers have reported, so a key may have been used later than shown"
        );
    }
    TablePrinter::new([
        "USER",
        "PERMISSION",
        "ZONE",
        "KEYS EXPIRE IN",
        "LAST USED",
        "KEY IDS",
    ])
    .print_page(rows)?;
    trust::print_rules(users)
}

/// Scripts expect a time in the column of expiries, so this one has the word.
fn format_key_id(key: &KeyBody) -> String {
    let mark = if key.remaining_ms == 0 {
        " (expired)"
    } else {
        ""
    };
    safe_text(&key.hash) + mark
}

fn format_last_use(key: &KeyBody) -> String {
    key.idle_ms.map_or_else(
        || "-".to_owned(),
        |ms| format!("{} ago", format_duration(ms)),
    )
}

fn format_api_key(key: &KeyBody) -> String {
    if key.revoked {
        return "revoked (old)".to_owned();
    }
    let old = if key.old { " (old)" } else { "" };
    format!("{}{old}", format_duration(key.remaining_ms))
}

/// The permissions of a user with their zones. A user without any still gets a row.
fn permission_rows(rights: &[RightBody]) -> Vec<[String; 2]> {
    let row = |right: &RightBody| [format_permission(right), safe_text(&right.zone)];
    match rights {
        [] => vec![["-".to_owned(), "-".to_owned()]],
        rights => rights.iter().map(row).collect(),
    }
}

/// The locks of a permission. A path with an invisible character is in quotes, so that it can be
/// pasted.
fn format_lock_pattern(text: &str) -> String {
    let (path, star) = text.split_at(text.trim_end_matches('*').len());
    match Key::from_path(path) {
        Ok(key) if has_invisible_char(path) && !path.starts_with(['{', '"']) => {
            key.in_quotes() + star
        }
        Ok(_) | Err(_) => safe_text(text),
    }
}

fn format_permission(right: &RightBody) -> String {
    let named = match safe_text(&right.verb) {
        verb if Verb::named(&verb).is_some_and(Verb::is_cluster_wide) => verb,
        verb => format!("{verb} {}", format_lock_pattern(&right.locks)),
    };
    let locks = right.max_locks.map(|max| format!("{max} locks"));
    let rate = right.rate.map(|rate| format!("{rate}/s"));
    match join_with(locks.into_iter().chain(rate), ", ").as_str() {
        "" => named,
        limits => format!("{named} (at most {limits})"),
    }
}

#[cfg(test)]
mod tests {
    use super::{RightBody, format_permission};
    use serde_json::json;
    use std::num::NonZeroU32;

    #[test]
    fn an_expired_key_keeps_its_time_in_the_released_column() {
        let key = json!({"hash": "0a1b2c3d", "remaining_ms": 0, "old": true});
        let key = serde_json::from_value(key).expect("it is a key");
        assert_eq!(super::format_api_key(&key), "0 ms (old)");
        assert_eq!(super::format_key_id(&key), "0a1b2c3d (expired)");
    }

    #[test]
    fn a_permission_is_shown_with_its_limits() {
        let mut permission = RightBody {
            verb: "lock".into(),
            locks: "a/*".into(),
            ..RightBody::default()
        };
        assert_eq!(format_permission(&permission), "lock a/*");
        permission.rate = NonZeroU32::new(20);
        assert_eq!(format_permission(&permission), "lock a/* (at most 20/s)");
        permission.max_locks = NonZeroU32::new(100);
        assert_eq!(
            format_permission(&permission),
            "lock a/* (at most 100 locks, 20/s)"
        );
    }
}
