//! Checks that the other groups serve their zones. A cluster without groups gets no line.

use super::{Check, alerts};
use crate::args::ServiceArgs;
use crate::commands::admin::group::describe_lag;
use crate::commands::admin::group_freezes::{describe_freeze, fetch_known_groups, http_addresses};
use crate::connect::http::Api;
use crate::output::response_reader::{join_safe_texts, safe_text};
use serde::de::IgnoredAny;
use std::time::Duration;
use tenure_rt::spawn;
use tenure_server::bodies::{GroupBody, MoveBody};

const GROUP: &str = "groups";
const TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn check_other_groups(service: &ServiceArgs) -> Vec<Check> {
    // Other checks report servers that do not answer.
    let known = fetch_known_groups(service).await;
    let others = known.groups.iter().filter(|group| !group.own);
    let tasks = Vec::from_iter(others.cloned().map(check_group).map(spawn));
    if tasks.is_empty() {
        return Vec::new();
    }
    let mut problems = Vec::from_iter(known.last_move.as_ref().and_then(check_move));
    problems.extend(known.groups.iter().filter_map(check_lag));
    for task in tasks {
        problems.extend(task.await.ok().flatten());
    }
    Check::good(GROUP, "the other groups serve their zones").or_problems(problems)
}

fn check_lag(group: &GroupBody) -> Option<Check> {
    let check = alerts::GROUP_LAGS.error(describe_lag(group)?);
    Some(check.with_fix("let the HTTP ports of this group and of home reach each other. Until then, requests that are forwarded between them fail, and removed API keys may work there"))
}

fn check_move(last: &MoveBody) -> Option<Check> {
    (last.state == "running").then(|| {
        let zones = join_safe_texts(&last.zones, ", ");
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

async fn check_group(group: GroupBody<'static>) -> Option<Check> {
    let name = safe_text(&group.name);
    let zones = join_safe_texts(&group.zones, ", ");
    match &*group.state {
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
            let mut api = Api::at(&http_addresses(&group), TIMEOUT);
            // The list needs a majority, and no right beyond that for this command.
            let Err(failure) = api.get::<IgnoredAny>("/v1/groups").await else {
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
