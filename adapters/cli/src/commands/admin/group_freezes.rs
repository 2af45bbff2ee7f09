//! Asks the other groups for the freeze of a restore, which only the restored group knows.

use crate::args::ServiceArgs;
use crate::connect::http;
use crate::connect::http::Api;
use crate::connect::route::Route;
use crate::output::duration::format_duration;
use crate::output::response_reader::safe_text;
use std::time::Duration;
use tenure_rt::{clock, spawn};
use tenure_server::bodies::{ConfigBody, GroupBody, GroupsBody};

const TIMEOUT: Duration = Duration::from_secs(2);

/// Describes the freeze of a group from `GET /v1/groups`, if it answers and has one.
pub(super) async fn describe_freeze(group: GroupBody<'static>) -> Option<String> {
    let mut api = Api::at(&http_addresses(&group), TIMEOUT);
    let route = Route::new("/v1/config").field("stale", true);
    let config: ConfigBody = api.get(route).await.ok()?;
    let left = format_duration(config.freeze_ms?);
    let name = safe_text(&group.name);
    Some(format!(
        "a restore has frozen the zones of group {name} for another {left}"
    ))
}

pub(super) fn http_addresses(group: &GroupBody) -> Vec<String> {
    Vec::from_iter(group.servers.iter().map(|server| server.http.clone()))
}

/// The groups that one server knows. There are none if it does not answer, or is of an earlier version.
pub(super) async fn fetch_known_groups(service: &ServiceArgs) -> GroupsBody<'static> {
    let route = Route::new("/v1/groups").field("stale", true);
    let answer = clock::timeout(TIMEOUT, http::get(service, route)).await;
    answer.and_then(Result::ok).unwrap_or_default()
}

/// Warns of each other group with a freeze. It is for `doctor` to report groups that do not answer.
pub(super) async fn warn_of_frozen_groups(service: &ServiceArgs) {
    let groups = fetch_known_groups(service).await.groups.into_iter();
    let others = groups.filter(|group| !group.own && group.state == "started");
    let tasks = Vec::from_iter(others.map(describe_freeze).map(spawn));
    for task in tasks {
        if let Some(freeze) = task.await.ok().flatten() {
            eprintln!("tenure: warning: {freeze}, even those whose state is open");
        }
    }
}
