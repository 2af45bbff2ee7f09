//! Refuses a change that a group with a lower level could not copy. That group would miss all later changes,
//! among them the removal of a user.
//!
//! A level never falls, so each server of home asks a group only until it has seen the needed level there. A new group
//! has the level of home.

use super::supersession::inquire;
use super::sync::CHECK_INTERVAL;
use super::{GroupError, Network, OwnNode};
use crate::base::feature_level::Level;
use crate::base::ids::Slot;
use crate::base::time::ClusterTime;
use crate::config::{Change, SharedConfig};
use alloc::format;
use alloc::string::ToString as _;
use core::convert::Infallible;

/// Checks a change that is to follow `shared` at the agreed time `now`, in a group with this `level`.
pub async fn check_groups_can_copy(
    network: &impl Network,
    shared: &SharedConfig,
    level: Level,
    now: ClusterTime,
    change: &Change,
) -> Result<(), GroupError> {
    let directory = shared.directory();
    if directory.is_empty() || !directory.is_home() {
        return Ok(());
    }
    let last = shared.version().change;
    let next = shared.apply_at_level(level, Slot::new(last.get()).next(), now, "", last, change);
    match next.ok().and_then(|next| next.level_to_copy()) {
        Some(needed) if Some(needed) > shared.level_to_copy() => {
            check_groups_have_level(network, shared, needed).await
        }
        Some(_) | None => Ok(()),
    }
}

/// At home: asks each other group that runs for its level.
pub async fn check_groups_have_level(
    network: &impl Network,
    shared: &SharedConfig,
    needed: Level,
) -> Result<(), GroupError> {
    let needed = needed.get();
    let directory = shared.directory();
    let mut result = Ok(());
    for (id, group) in directory.groups() {
        let known = network.with_state(|state| state.group_levels.get(&group.cluster()).copied());
        if !directory.is_running(*id) || known >= Some(needed) {
            continue;
        }
        let answer = inquire(network, shared, *id).await;
        if let Ok(answer) = &answer {
            network.with_state(|state| state.group_levels.insert(answer.cluster, answer.level));
        }
        let reason = match answer {
            Ok(answer) if answer.level >= needed => continue,
            Ok(answer) => format!("it has level {}", answer.level),
            Err(error) => error.to_string(),
        };
        result = result.and(Err(GroupError::Refused(format!(
            "this needs level {needed} in all groups: start or upgrade group {} ({reason})",
            group.name()
        ))));
    }
    result
}

/// Asks the groups while they run, so that a later outage of one blocks no change.
pub async fn learn_group_levels(node: &impl OwnNode) -> Infallible {
    loop {
        let config = node.config();
        let shared = config.shared();
        let is_needed = shared.directory().is_home() && shared.directory().is_upgraded();
        match is_needed
            && check_groups_have_level(node, shared, Level::LATEST)
                .await
                .is_err()
        {
            true => node.sleep(CHECK_INTERVAL).await,
            false => node.wait_for_change(shared.version().change).await,
        }
    }
}
