//! Home sends its configuration to the other groups, and learns their servers from the answers.
//!
//! The leader sends each change at once, and so does the server that has made it for a client. All servers
//! ask for the status of each group, and step in when one stays behind.

use super::heartbeats::recent_senders;
use super::lag::{record_attempt, record_progress};
use super::link::{Link, PROBE_TIMEOUT, http_addresses, without_repeats};
use super::own_node::{is_leader, read_config, try_change, wait_for_change};
use super::supersession::inquire;
use super::tasks::{TaskSet, race, timeout};
use super::{GroupError, OwnNode, Superseded};
use crate::base::ids::{ChangeId, ClusterId, ServerGroupId};
use crate::config::{GroupStage, GroupStatus, HOME_NAME, SharedConfig};
use crate::wire::groups::{EncodedConfig, GroupMessage};
use alloc::collections::BTreeMap;
use alloc::string::{String, ToString as _};
use alloc::vec;
use core::time::Duration;

/// How often the groups and home ask each other for their status.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The pause before a group is asked again that is about to start, or whose zones are moving.
pub(super) const SHORT_PAUSE: Duration = Duration::from_millis(50);
/// How long the client of a change waits for the groups.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(5);

/// The groups that must have a change.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum CopyAudience {
    /// Those that have a cluster.
    Running,
    /// Also the target of a running move, which starts with the users of a snapshot.
    RunningAndReceiving,
}

#[derive(Debug, thiserror::Error)]
enum SyncError {
    #[error(transparent)]
    Call(#[from] GroupError),
    #[error("it follows a restored copy of home")]
    HomeSuperseded,
}

/// The address and the status of a server of a group. The listed servers may all have been replaced.
pub(super) async fn fetch_status(
    node: &impl OwnNode,
    shared: &SharedConfig,
    id: ServerGroupId,
) -> Result<(String, GroupStatus), GroupError> {
    let cluster = cluster_of(shared, id)?;
    let mut addresses = http_addresses(shared.directory().servers_of(id));
    addresses.extend(recent_senders(node, cluster));
    let link = Link::new(node, shared.home_cluster(), without_repeats(addresses));
    link.fetch_status(GroupMessage::Sync(cluster, None)).await
}

fn cluster_of(shared: &SharedConfig, id: ServerGroupId) -> Result<ClusterId, GroupError> {
    let group = shared.directory().groups().get(&id);
    let removed = || GroupError::Unavailable("it was removed".into());
    Ok(group.ok_or_else(removed)?.cluster())
}

/// Brings a group up to date, and records its start, its servers and the end of its move.
async fn sync_group(node: &impl OwnNode, id: ServerGroupId) -> Result<(), SyncError> {
    loop {
        let (shared, time) = read_config(node).await?;
        let change = shared.version().change;
        let (http, status) = fetch_status(node, &shared, id).await?;
        // Another server of home may just have sent a later change.
        if status.copied > change && status.copied > read_config(node).await?.0.version().change {
            return Err(SyncError::HomeSuperseded);
        }
        if let Some(next) = shared.next_change_for_group(id, &status) {
            try_change(node, &shared, HOME_NAME, next).await?;
            continue;
        }
        let mut copied = status.copied;
        if copied < change {
            let config = EncodedConfig::new(&shared, time);
            let message = GroupMessage::Sync(cluster_of(&shared, id)?, Some(config));
            let link = Link::new(node, shared.home_cluster(), vec![http]);
            copied = link.fetch_status(message).await?.1.copied;
        }
        record_progress(node, id, change, copied);
        if copied >= change {
            return Ok(());
        }
    }
}

/// Like [`sync_group`], but waits for a group that is about to start.
async fn sync_group_once_started(node: &impl OwnNode, id: ServerGroupId) -> Result<(), SyncError> {
    let stage = || node.config().shared().directory().stage_of(id);
    let is_new = stage() != GroupStage::Started;
    loop {
        match stage() {
            GroupStage::Invited | GroupStage::Waiting | GroupStage::Forgotten => return Ok(()),
            GroupStage::Receiving => {}
            GroupStage::Founding | GroupStage::Started => match sync_group(node, id).await {
                Err(SyncError::Call(_)) if is_new => {}
                result => return result,
            },
        }
        node.sleep(SHORT_PAUSE).await;
    }
}

/// At home: sends the current configuration to all groups at once. Returns the names of those that lack it,
/// each with the reason.
pub async fn copy_to_groups(
    node: &impl OwnNode,
    audience: CopyAudience,
) -> Result<BTreeMap<String, String>, GroupError> {
    let (shared, _) = read_config(node).await?;
    let directory = shared.directory();
    let mut copies = TaskSet::new();
    for id in directory.groups().keys() {
        let is_receiving = directory.stage_of(*id) == GroupStage::Receiving;
        if directory.is_running(*id)
            || is_receiving && audience == CopyAudience::RunningAndReceiving
        {
            copies.insert(
                *id,
                timeout(node, CLIENT_TIMEOUT, sync_group_once_started(node, *id)),
            );
        }
    }
    let mut failed = BTreeMap::new();
    for (id, result) in copies.join().await {
        let reason = match result {
            Some(Ok(())) => continue,
            Some(Err(error)) => error.to_string(),
            None if directory.stage_of(id) == GroupStage::Receiving => {
                "zones are being moved to it, with the users of before".into()
            }
            None => "no answer in time".into(),
        };
        failed.insert(directory.name_of(id).into(), reason);
    }
    Ok(failed)
}

/// One round of any server with one group. Returns whether both have the same changes.
async fn check_group(
    node: &impl OwnNode,
    shared: &SharedConfig,
    id: ServerGroupId,
) -> Result<bool, SyncError> {
    if !is_leader(node).await {
        let (_, status) = fetch_status(node, shared, id).await?;
        if status.copied > shared.version().change {
            return Ok(false);
        }
        let lag = record_progress(node, id, shared.version().change, status.copied);
        if lag.is_none_or(|lag| lag < CHECK_INTERVAL) {
            return Ok(lag.is_none());
        }
    }
    sync_group(node, id).await.map(|()| true)
}

/// Follows one group, until it is forgotten or has another `cluster`. That also ends a running call, which would
/// delay the first call to the new cluster and make the link look broken.
async fn follow_group(
    node: &impl OwnNode,
    id: ServerGroupId,
    cluster: ClusterId,
) -> Option<Superseded> {
    let replaced = async {
        loop {
            let config = node.config();
            let shared = config.shared();
            if !shared.directory().is_running(id) || cluster_of(shared, id) != Ok(cluster) {
                node.with_state(|state| state.progress.remove(&id));
                return None;
            }
            node.wait_for_change(shared.version().change).await;
        }
    };
    race(replaced, async { Some(keep_in_sync(node, id).await) }).await
}

async fn keep_in_sync(node: &impl OwnNode, id: ServerGroupId) -> Superseded {
    let mut backoff = SHORT_PAUSE;
    loop {
        let config = node.config();
        let shared = config.shared();
        let name = shared.directory().name_of(id);
        let asked = node.now();
        let result = check_group(node, shared, id).await;
        let pause = match result {
            Err(SyncError::HomeSuperseded) => return Superseded::according_to(name),
            Ok(true) => {
                backoff = SHORT_PAUSE;
                CHECK_INTERVAL
            }
            Ok(false) | Err(SyncError::Call(_)) => {
                backoff = CHECK_INTERVAL.min(backoff * 2);
                backoff
            }
        };
        let is_in_sync = matches!(result, Ok(true));
        record_attempt(node, id, name, asked, result.err());
        // This needs no majority, so that the last servers of an old home stop too.
        if !is_in_sync
            && let Some(Ok(answer)) = timeout(node, PROBE_TIMEOUT, inquire(node, shared, id)).await
            && shared.is_superseded_by(answer.standing)
        {
            return Superseded::according_to(name);
        }
        wait_for_change(node, shared.version().change, Some(pause)).await;
    }
}

/// Follows all groups, each at its own pace.
pub(super) async fn run(node: &impl OwnNode) -> Superseded {
    let mut links = TaskSet::new();
    loop {
        let config = node.config();
        let change = config.shared().version().change;
        let directory = config.shared().directory();
        let now = node.now();
        node.with_state(|state| state.heartbeats.listen_to_groups(directory, now));
        for (id, group) in directory.groups() {
            if directory.is_running(*id) {
                record_progress(node, *id, change, ChangeId::default());
                if !links.contains(id) {
                    links.insert(*id, follow_group(node, *id, group.cluster()));
                }
            }
        }
        let changed = async {
            node.wait_for_change(change).await;
            None
        };
        if let Some(superseded) = race(async { links.next().await.1 }, changed).await {
            return superseded;
        }
    }
}
