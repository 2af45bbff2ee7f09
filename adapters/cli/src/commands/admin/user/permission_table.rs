//! The table of users that `user ls` and `whoami` print, with one permission in each row.

use super::trust;
use crate::connect::credentials;
use crate::output::duration::{format_duration, format_optional_duration};
use crate::output::exit::Exit;
use crate::output::print;
use crate::output::response_reader::{array_or_empty, safe_json_text};
use crate::output::table::TablePrinter;
use crate::output::text::join_with;
use serde_json::Value;
use tenure_client::Key;
use tenure_core::base::value_parsers::has_invisible_char;
use tenure_core::config::Verb;

pub(super) fn print_own_permissions(me: &Value) -> Result<(), Exit> {
    let name = match safe_json_text(&me["user"]) {
        name if !name.is_empty() => name,
        _ if credentials::is_root_operator() => "(--root)".to_owned(),
        _ => "(no API key)".to_owned(),
    };
    let rows = permission_rows(me).into_iter();
    let rows = rows.map(|[permission, zone]| [name.clone(), permission, zone]);
    TablePrinter::new(["USER", "PERMISSION", "ZONE"]).print_page(rows)
}

pub(super) fn print_users(users: &Value) -> Result<(), Exit> {
    if users["rights"] != "on" {
        let rights = safe_json_text(&users["rights"]);
        print::print_line(format!(
            "rights {rights}: permissions are not enforced, except where admin or --root is needed"
        ))?;
    }
    let rows = array_or_empty(&users["users"]).iter().flat_map(|user| {
        let mut key_cells = [format_api_key, format_last_use, format_key_id]
            .map(|format| join_with(array_or_empty(&user["api_keys"]).iter().map(format), ", "));
        let rows = permission_rows(user).into_iter();
        rows.map(move |[permission, zone]| {
            let [expiries, uses, ids] = std::mem::take(&mut key_cells); // only in the user's first row
            [
                safe_json_text(&user["user"]),
                permission,
                zone,
                expiries,
                uses,
                ids,
            ]
        })
    });
    if users["usage_incomplete"] == true {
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
fn format_key_id(key: &Value) -> String {
    let mark = if key["remaining_ms"] == 0 {
        " (expired)"
    } else {
        ""
    };
    safe_json_text(&key["hash"]) + mark
}

fn format_last_use(key: &Value) -> String {
    key["idle_ms"].as_u64().map_or_else(
        || "-".to_owned(),
        |ms| format!("{} ago", format_duration(ms)),
    )
}

fn format_api_key(key: &Value) -> String {
    if key["revoked"] == true {
        return "revoked (old)".to_owned();
    }
    let old = if key["old"] == true { " (old)" } else { "" };
    format!(
        "{}{old}",
        format_optional_duration(key["remaining_ms"].as_u64())
    )
}

/// The permissions of a user with their zones. A user without any still gets a row.
fn permission_rows(user: &Value) -> Vec<[String; 2]> {
    let row = |right: &Value| [format_permission(right), safe_json_text(&right["zone"])];
    match array_or_empty(&user["rights"]) {
        [] => vec![["-".to_owned(), "-".to_owned()]],
        rights => rights.iter().map(row).collect(),
    }
}

/// The locks of a permission. A path with an invisible character is in quotes, so that it can be
/// pasted.
fn format_lock_pattern(locks: &Value) -> String {
    let text = locks.as_str().unwrap_or_default();
    let (path, star) = text.split_at(text.trim_end_matches('*').len());
    match Key::from_path(path) {
        Ok(key) if has_invisible_char(path) && !path.starts_with(['{', '"']) => {
            key.in_quotes() + star
        }
        Ok(_) | Err(_) => safe_json_text(locks),
    }
}

fn format_permission(right: &Value) -> String {
    let named = match safe_json_text(&right["verb"]) {
        verb if Verb::named(&verb).is_some_and(Verb::is_cluster_wide) => verb,
        verb => format!("{verb} {}", format_lock_pattern(&right["locks"])),
    };
    let limits = [("max_locks", " locks"), ("rate", "/s")].into_iter();
    let limits = limits.filter_map(|(name, unit)| Some(format!("{}{unit}", right[name].as_u64()?)));
    match join_with(limits, ", ").as_str() {
        "" => named,
        limits => format!("{named} (at most {limits})"),
    }
}

#[cfg(test)]
mod tests {
    use super::format_permission;
    use serde_json::json;

    #[test]
    fn an_expired_key_keeps_its_time_in_the_released_column() {
        let key = json!({"hash": "0a1b2c3d", "remaining_ms": 0, "old": true});
        assert_eq!(super::format_api_key(&key), "0 ms (old)");
        assert_eq!(super::format_key_id(&key), "0a1b2c3d (expired)");
    }

    #[test]
    fn a_permission_is_shown_with_its_limits() {
        let mut permission = json!({"verb": "lock", "locks": "a/*", "zone": "default"});
        assert_eq!(format_permission(&permission), "lock a/*");
        permission["rate"] = 20.into();
        assert_eq!(format_permission(&permission), "lock a/* (at most 20/s)");
        permission["max_locks"] = 100.into();
        assert_eq!(
            format_permission(&permission),
            "lock a/* (at most 100 locks, 20/s)"
        );
    }
}
