//! `user ls` and `whoami`: users and their permissions, one permission in each row.

use crate::args::ViewArgs;
use crate::connect::{credentials, http};
use crate::output::exit::Exit;
use crate::output::print::{self, OutputFormat, age, joined, list, word};
use crate::output::table::TablePrinter;
use serde_json::Value;
use tenure_client::Key;
use tenure_core::base::values::has_invisible;

pub(crate) async fn whoami(view: &ViewArgs) -> Result<(), Exit> {
    let me = http::get(&view.service, "/v1/me").await?;
    if view.output == OutputFormat::Json {
        return print::line(me);
    }
    let name = match word(&me["user"]) {
        name if !name.is_empty() => name,
        _ if credentials::is_root() => "(--root)".to_owned(),
        _ => "(no API key)".to_owned(),
    };
    let rows = permissions(&me).into_iter();
    let rows = rows.map(|[permission, zone]| [name.clone(), permission, zone]);
    TablePrinter::new(["USER", "PERMISSION", "ZONE"]).page(rows)
}

pub(super) fn show(users: &Value) -> Result<(), Exit> {
    if users["rights"] != "on" {
        let rights = word(&users["rights"]);
        print::line(format!(
            "rights {rights}: permissions are not enforced, except where admin or --root is needed"
        ))?;
    }
    let rows = list(&users["users"]).iter().flat_map(|user| {
        let mut keys = joined(list(&user["api_keys"]).iter().map(api_key), ", ");
        let rows = permissions(user).into_iter();
        rows.map(move |[permission, zone]| {
            let keys = std::mem::take(&mut keys); // only in the user's first row
            [word(&user["user"]), permission, zone, keys]
        })
    });
    TablePrinter::new(["USER", "PERMISSION", "ZONE", "KEYS EXPIRE IN"]).page(rows)
}

fn api_key(key: &Value) -> String {
    let old = if key["old"] == true { " (old)" } else { "" };
    format!("{}{old}", age(key["remaining_ms"].as_u64()))
}

/// The permissions of a user with their zones. A user without any still gets a row.
fn permissions(user: &Value) -> Vec<[String; 2]> {
    let row = |right: &Value| [permission(right), word(&right["zone"])];
    match list(&user["rights"]) {
        [] => vec![["-".to_owned(), "-".to_owned()]],
        rights => rights.iter().map(row).collect(),
    }
}

/// The locks of a permission. A path with an invisible character is in quotes, so that it can be
/// pasted.
fn pattern(locks: &Value) -> String {
    let text = locks.as_str().unwrap_or_default();
    let (path, star) = text.split_at(text.trim_end_matches('*').len());
    match Key::from_path(path) {
        Ok(key) if has_invisible(path) && !path.starts_with(['{', '"']) => key.in_quotes() + star,
        Ok(_) | Err(_) => word(locks),
    }
}

fn permission(right: &Value) -> String {
    let named = match word(&right["verb"]) {
        verb if verb == "admin" => verb,
        verb => format!("{verb} {}", pattern(&right["locks"])),
    };
    let limits = [("max_locks", " locks"), ("rate", "/s")].into_iter();
    let limits = limits.filter_map(|(name, unit)| Some(format!("{}{unit}", right[name].as_u64()?)));
    match joined(limits, ", ").as_str() {
        "" => named,
        limits => format!("{named} (at most {limits})"),
    }
}

#[cfg(test)]
mod tests {
    use super::permission;
    use serde_json::json;

    #[test]
    fn a_permission_is_shown_with_its_limits() {
        let mut shown = json!({"verb": "lock", "locks": "a/*", "zone": "default"});
        assert_eq!(permission(&shown), "lock a/*");
        shown["rate"] = 20.into();
        assert_eq!(permission(&shown), "lock a/* (at most 20/s)");
        shown["max_locks"] = 100.into();
        assert_eq!(permission(&shown), "lock a/* (at most 100 locks, 20/s)");
    }
}
