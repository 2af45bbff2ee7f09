//! `user extend-key` and `user rm-key`.

use crate::args::ServiceArgs;
use crate::commands::admin::config_change::{print_config_change, send_config_change};
use crate::connect::http;
use crate::connect::route::Route;
use crate::output::duration::format_duration;
use crate::output::exit::Exit;
use std::time::Duration;
use tenure_client::codes;
use tenure_core::base::hex::to_hex;
use tenure_core::config::KeyHash;
use tenure_server::bodies::UsersBody;

/// Reads the ID of an API key. A whole key stands for its ID, and so never gets into an address.
pub(super) fn parse_key_id(text: &str) -> Result<String, &'static str> {
    let text = text.trim().trim_end_matches(',');
    if text.starts_with("tnr_") {
        return Ok(to_hex(&KeyHash::of(text).0));
    }
    let is_id = text.len() >= 8 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_id
        .then(|| text.to_owned())
        .ok_or("expected the hex digits from the column KEY IDS of `tenure user ls`")
}

pub(super) async fn extend(id: &str, ttl: Duration, service: &ServiceArgs) -> Result<(), Exit> {
    let users = match http::get::<UsersBody>(service, "/v1/users").await {
        // This refusal advises `read *`, which is not enough.
        Err(exit) if exit.is(codes::FORBIDDEN) => {
            let reason =
                "extending a key needs the permission admin: ask an admin to run this command";
            return Err(Exit::new(exit.code, reason));
        }
        users => users?.users,
    };
    let id = &id.to_ascii_lowercase();
    let mut keys = users.iter().flat_map(|user| &user.api_keys);
    let key = keys.find(|key| key.id.as_ref().is_some_and(|key_id| key_id.starts_with(id)));
    if let Some(key) = key.filter(|key| Duration::from_millis(key.remaining_ms) > ttl) {
        return Err(Exit::refused(format!(
            "this would shorten the key, which has {} left: give a longer --ttl, or remove the key with `tenure user rm-key {}`",
            format_duration(key.remaining_ms),
            key.hash
        )));
    }
    let ttl = format!("{}ms", ttl.as_millis());
    change_key("PUT", id, vec![("ttl", &ttl)], service).await
}

pub(super) async fn remove(id: &str, service: &ServiceArgs) -> Result<(), Exit> {
    change_key("DELETE", id, Vec::new(), service).await
}

async fn change_key(
    method: &'static str,
    id: &str,
    form: Vec<(&str, &str)>,
    service: &ServiceArgs,
) -> Result<(), Exit> {
    let route = Route::new("/v1/api-keys").segment(id);
    print_config_change(&send_config_change(method, route, form, None, service).await?)
}
