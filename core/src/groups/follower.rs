//! Each server of another group asks home whether its group lacks a change, or must stop.

use super::lag::{record_attempt, record_progress};
use super::link::Link;
use super::own_node::{is_leader, read_config, try_change, wait_for_change};
use super::supersession::{check_standing, inquire};
use super::sync::CHECK_INTERVAL;
use super::tasks::race;
use super::{GroupError, OwnNode, Superseded};
use crate::base::ids::{ChangeId, ServerGroupId};
use crate::base::time::HostTime;
use crate::config::{ConfigAt, GroupStatus, HOME_NAME, SharedConfig};

pub(super) async fn run(node: &impl OwnNode) -> Superseded {
    race(follow_home(node), record_copies(node)).await
}

async fn follow_home(node: &impl OwnNode) -> Superseded {
    loop {
        let config = node.config();
        let shared = config.shared();
        let own = shared.directory().own_group();
        let asked = node.now();
        let result = match inquire(node, shared, ServerGroupId::HOME).await {
            Ok(answer) if shared.is_superseded_by(answer.standing) => {
                return Superseded::according_to(HOME_NAME);
            }
            Ok(answer) => fetch_missing_changes(node, shared, answer.standing.as_of).await,
            Err(GroupError::Refused(_)) if !shared.directory().is_upgraded() => Ok(()), // an earlier version
            // Home may have been restored at addresses that only other groups have learned.
            Err(error) => match check_standing(node, shared).await {
                Ok(()) => Err(error),
                Err(superseded) => return superseded,
            },
        };
        let name = shared.directory().name_of(own);
        record_attempt(node, own, name, asked, result.err());
        node.sleep(CHECK_INTERVAL).await;
    }
}

/// Ends the lag as soon as a copy is complete, whether home has sent it or the leader has fetched it.
async fn record_copies(node: &impl OwnNode) -> Superseded {
    loop {
        let config = node.config();
        let directory = config.shared().directory();
        record_progress(
            node,
            directory.own_group(),
            ChangeId::default(),
            directory.copied(),
        );
        wait_for_change(node, config.shared().version().change, None).await;
    }
}

/// Home sends its changes. If they do not arrive, the leader fetches them.
async fn fetch_missing_changes(
    node: &impl OwnNode,
    shared: &SharedConfig,
    wanted: ChangeId,
) -> Result<(), GroupError> {
    let directory = shared.directory();
    let lag = record_progress(node, directory.own_group(), wanted, directory.copied());
    if lag.is_some_and(|lag| lag >= CHECK_INTERVAL) && is_leader(node).await {
        let link = Link::to_group(node, shared, ServerGroupId::HOME);
        copy_from_home(node, &link.fetch_config().await?, HostTime::MAX).await?;
    }
    Ok(())
}

/// Copies a configuration of home into this group's log, but begins no step after `until`.
pub(super) async fn copy_from_home(
    node: &impl OwnNode,
    home: &ConfigAt,
    until: HostTime,
) -> Result<GroupStatus, GroupError> {
    loop {
        let (own, own_time) = read_config(node).await?;
        if !own.is_group_in(&home.0) {
            return Err(other_cluster());
        }
        let change = own.next_copy_change(own_time, &home.0, home.1);
        match change.filter(|_| node.now() < until) {
            Some(change) => try_change(node, &own, HOME_NAME, change).await?,
            None => return Ok(own.group_status()),
        }
    }
}

pub(super) fn other_cluster() -> GroupError {
    GroupError::Refused("this server belongs to another cluster".into())
}
