//! Asks the other groups for the freeze of a restore, which only the restored group knows.

use crate::args::ServiceArgs;
use crate::connect::http;
use crate::output::duration::format_duration;
use crate::output::response_reader::{array_or_empty, safe_json_text, str_or_empty};
use serde_json::Value;
use std::time::Duration;
use tenure_rt::{clock, spawn};

const TIMEOUT: Duration = Duration::from_secs(2);

/// Describes the freeze of a group from `GET /v1/groups`, if it answers and has one.
pub(super) async fn describe_freeze(group: Value) -> Option<String> {
    let servers = http_addresses(&group);
    let config = http::get_from_any(&servers, TIMEOUT, "/v1/config?stale=true").await;
    let left = format_duration(config.ok()?["freeze_ms"].as_u64()?);
    let name = safe_json_text(&group["name"]);
    Some(format!(
        "a restore has frozen the zones of group {name} for another {left}"
    ))
}

pub(super) fn http_addresses(group: &Value) -> Vec<String> {
    let servers = array_or_empty(&group["servers"]).iter();
    Vec::from_iter(servers.map(|it| str_or_empty(&it["http"]).to_owned()))
}

/// Warns of each other group with a freeze. It is for `doctor` to report groups that do not answer.
pub(super) async fn warn_of_frozen_groups(service: &ServiceArgs) {
    let answer = clock::timeout(TIMEOUT, http::get(service, "/v1/groups?stale=true")).await;
    let answer = answer.and_then(Result::ok).unwrap_or_default();
    let groups = array_or_empty(&answer["groups"]).iter();
    let others = groups.filter(|it| it["own"] != true && it["state"] == "started");
    let tasks = Vec::from_iter(others.map(|it| spawn(describe_freeze(it.clone()))));
    for task in tasks {
        if let Some(freeze) = task.await.ok().flatten() {
            eprintln!("tenure: warning: {freeze}, even those whose state is open");
        }
    }
}
