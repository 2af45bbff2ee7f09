//! Checks that the other groups serve their zones. A cluster without groups gets no line.

use super::{Check, alerts};
use crate::args::ServiceArgs;
use crate::commands::admin::group::describe_lag;
use crate::commands::admin::group_freezes::{describe_freeze, http_addresses};
use crate::connect::http;
use crate::output::response_reader::{array_or_empty, safe_json_text, str_or_empty};
use crate::output::text::join_with;
use serde_json::Value;
use std::time::Duration;
use tenure_rt::{clock, spawn};

const GROUP: &str = "groups";
const TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn check_other_groups(service: &ServiceArgs) -> Vec<Check> {
    // Other checks report servers that do not answer, and earlier versions have no groups.
    let answer = clock::timeout(TIMEOUT, http::get(service, "/v1/groups?stale=true")).await;
    let answer = answer.and_then(Result::ok).unwrap_or_default();
    let others = array_or_empty(&answer["groups"])
        .iter()
        .filter(|it| it["own"] != true);
    let tasks = Vec::from_iter(others.map(|it| spawn(check_group(it.clone()))));
    if tasks.is_empty() {
        return Vec::new();
    }
    let mut problems = Vec::from_iter(check_move(&answer["last_move"]));
    problems.extend(
        array_or_empty(&answer["groups"])
            .iter()
            .filter_map(check_lag),
    );
    for task in tasks {
        problems.extend(task.await.ok().flatten());
    }
    Check::good(GROUP, "the other groups serve their zones").or_problems(problems)
}

fn check_lag(group: &Value) -> Option<Check> {
    let check = alerts::GROUP_LAGS.error(describe_lag(group)?);
    Some(check.with_fix("let the HTTP ports of this group and of home reach each other. Until then, requests that are forwarded between them fail, and removed API keys may work there"))
}

fn check_move(last: &Value) -> Option<Check> {
    (last["state"] == "running").then(|| {
        let zones = join_with(
            array_or_empty(&last["zones"]).iter().map(safe_json_text),
            ", ",
        );
        alerts::MOVE_STUCK.warning(format!("these zones are being moved, and may be paused: {zones}"),
        )
        .with_fix("wait for the move; if it does not end, start the servers of both groups, or run `tenure group move --cancel`")
    })
}

fn check_freeze(freeze: String) -> Check {
    let mut check = alerts::ZONE_CLOSED.error(freeze);
    check.group = GROUP;
    check
        .with_cause("leases of the lost group may still run")
        .with_fix("wait; or, if all their holders have stopped, run `config set freeze=off` at one of its servers")
}

async fn check_group(group: Value) -> Option<Check> {
    let name = safe_json_text(&group["name"]);
    let zones = join_with(
        array_or_empty(&group["zones"]).iter().map(safe_json_text),
        ", ",
    );
    match str_or_empty(&group["state"]) {
        "forgotten" if !zones.is_empty() => {
            let check =
                alerts::ZONE_WITHOUT_GROUP.error(format!("no group serves these zones: {zones}"));
            let fix =
                "restore its backup, or create the zones in a new group (docs/operate/groups.md)";
            Some(
                check
                    .with_cause(format!("their group {name} is forgotten"))
                    .with_fix(fix),
            )
        }
        "founding" | "started" => {
            let servers = http_addresses(&group);
            // The list needs a majority, and no right beyond that for this command.
            let Err(failure) = http::get_from_any(&servers, TIMEOUT, "/v1/groups").await else {
                return describe_freeze(group.clone()).await.map(check_freeze);
            };
            let check = alerts::GROUP_DOWN.error(format!("group {name} does not answer"));
            // Not a whole command, which would get this group's `--root` and `--endpoints`.
            let fix = "run `doctor` at one of its servers, or start them";
            Some(check.with_cause(failure.message).with_fix(fix))
        }
        _ => None,
    }
}
