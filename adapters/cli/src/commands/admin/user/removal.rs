//! `user rm`: removes a user, whose grants stay.

use super::user_url_path;
use crate::args::ServiceArgs;
use crate::commands::admin::config_change::{print_config_change, send_config_change};
use crate::connect::all_zones::visit_pages;
use crate::output::duration::format_duration;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::lock_fields::format_json_lock_name;
use crate::output::response_reader::{read_body, safe_json_text};
use tenure_core::base::value_parsers::trim_pasted_value;
use tenure_server::bodies::LockBody;
use tenure_server::console::shell_quote::quote;

pub(super) async fn remove_user(name: &str, service: &ServiceArgs) -> Result<(), Exit> {
    let path = user_url_path(name);
    print_config_change(&send_config_change("DELETE", &path, Vec::new(), None, service).await?)?;
    let listed = visit_pages(service, "locks", "", |rows| {
        for row in rows {
            warn_of_grants(
                trim_pasted_value(name),
                &safe_json_text(&row["zone"]),
                &read_body(row)?,
            );
        }
        Ok(true)
    });
    if let Err(exit) = listed.await {
        eprintln!(
            "tenure: warning: the user is removed, but may still hold locks. They cannot be listed: {exit}"
        );
    }
    Ok(())
}

/// Includes the grants that the user has taken on behalf of others.
fn warn_of_grants(user: &str, zone: &str, lock: &LockBody) {
    for held in &lock.holders {
        if held.user != user && held.user.split('+').next() != Some(user) {
            continue;
        }
        let left = held.remaining_ms.map(format_duration);
        eprintln!(
            "tenure: warning: {} still holds {} {}. To free it: tenure force-unlock {} --zone {zone} --fence {} --reason 'user removed'",
            terminal_safe_text(&*held.user),
            format_json_lock_name(&lock.lock),
            left.map_or_else(|| "without an end".to_owned(), |it| format!("for {it}")),
            quote(&lock.lock),
            held.fence
        );
    }
}
