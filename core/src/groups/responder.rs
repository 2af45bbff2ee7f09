//! Answers the servers of other groups, the founders of new ones, and servers that restore a backup.

use super::follower::{copy_from_home, other_cluster};
use super::mover::{check_founders, record_step};
use super::own_node::read_config;
use super::restorer::record_restore;
use super::zone_removal::fence_if_empty;
use super::{GroupError, OwnNode};
use crate::base::ids::{ChangeId, SnapshotId};
use crate::config::{ConfigAt, GroupStatus, MoveStep};
use crate::wire::groups::{EncodedConfig, GroupMessage, GroupReply, GroupRequest};
use alloc::boxed::Box;
use core::time::Duration;

/// How long a group copies before it answers. A large copy takes several requests.
const COPY_SLICE: Duration = Duration::from_millis(500);

/// The reply to a request. The host answers those for files itself, before it calls this.
pub async fn answer(node: &impl OwnNode, request: GroupRequest) -> Result<GroupReply, GroupError> {
    let config = node.config();
    if request.home != config.shared().home_cluster() {
        let standing = config.shared().standing_of_left_out_groups(request.home);
        let standing = standing.filter(|_| matches!(request.message, GroupMessage::Inquire(..)));
        return Ok(GroupReply::Standing {
            cluster: config.cluster(),
            level: node.level().get(),
            standing: standing.ok_or_else(other_cluster)?,
        });
    }
    match request.message {
        GroupMessage::Sync(cluster, _) | GroupMessage::FenceIfEmpty(cluster, ..)
            if cluster != config.cluster() =>
        {
            Err(other_cluster())
        }
        GroupMessage::Sync(_, home) => copy_and_report(node, home).await.map(GroupReply::Status),
        GroupMessage::Inquire(group) => Ok(GroupReply::Standing {
            cluster: config.cluster(),
            level: node.level().get(),
            standing: config.shared().standing_of(group),
        }),
        GroupMessage::Heartbeat(cluster, http) => {
            let now = node.now();
            node.with_state(|state| state.heartbeats.record(cluster, http, now));
            Ok(GroupReply::Done)
        }
        GroupMessage::Founder(step) => {
            if let Some((id, step)) = step {
                record_founder_step(node, id, &step).await?;
            }
            Ok(answer_founder(node, None))
        }
        GroupMessage::ReplaceOffer(failed) => Ok(answer_founder(node, Some(failed))),
        GroupMessage::Chunks(id, first) => {
            let first = usize::try_from(first).unwrap_or(usize::MAX);
            let bytes_wanted = node.chunk_bytes_per_answer();
            let (chunks, is_last) = node
                .with_state(|state| state.offer.chunks(id, first, bytes_wanted))
                .ok_or_else(no_snapshot)?;
            let chunks = chunks.iter().map(|chunk| chunk.to_vec()).collect();
            Ok(GroupReply::Chunks { chunks, is_last })
        }
        GroupMessage::ReadConfig => {
            let (shared, time) = read_config(node).await?;
            Ok(GroupReply::Config(EncodedConfig::new(&shared, time)))
        }
        GroupMessage::Restore {
            group,
            backup,
            cluster,
            server,
        } => {
            let (backup, _) = parse_config(&backup)?;
            record_restore(node, group, &backup, cluster, &server).await?;
            Ok(GroupReply::Done)
        }
        GroupMessage::FenceIfEmpty(_, zone, change) => {
            let fence = fence_if_empty(node, zone, change).await?;
            Ok(GroupReply::FenceIfEmpty(fence))
        }
        GroupMessage::KeyUsage => Ok(GroupReply::KeyUsage(node.key_usage())),
        GroupMessage::WithdrawnKeys => withdrawn_keys(node).await,
        GroupMessage::Snapshot(_) | GroupMessage::History(..) => Err(no_snapshot()),
    }
}

async fn withdrawn_keys(node: &impl OwnNode) -> Result<GroupReply, GroupError> {
    let shared = read_config(node).await?.0;
    Ok(GroupReply::WithdrawnKeys(
        shared.rights().withdrawn_keys().to_vec(),
    ))
}

fn no_snapshot() -> GroupError {
    GroupError::Refused("this server does not have the snapshot".into())
}

fn parse_config(config: &EncodedConfig) -> Result<ConfigAt, GroupError> {
    let reason = "the configuration is damaged, or needs a newer version of Tenure";
    config
        .parse()
        .ok_or_else(|| GroupError::Refused(reason.into()))
}

async fn copy_and_report(
    node: &impl OwnNode,
    home: Option<EncodedConfig>,
) -> Result<GroupStatus, GroupError> {
    match home {
        Some(home) => {
            copy_from_home(node, &parse_config(&home)?, node.now().plus(COPY_SLICE)).await
        }
        None => Ok(read_config(node).await?.0.group_status()),
    }
}

/// The zones pause only when the source can forward its clients to all founders.
async fn record_founder_step(
    node: &impl OwnNode,
    id: ChangeId,
    step: &MoveStep,
) -> Result<(), GroupError> {
    if let MoveStep::Ready(founder) = step {
        let (shared, _) = read_config(node).await?;
        if let Some(running) = shared.directory().running_move() {
            check_founders(node, &shared, running.plan().target, Some(*founder)).await?;
        }
    }
    record_step(node, id, step).await
}

/// The directory need not be current, so a founder learns of a commit also from a server without a majority.
fn answer_founder(node: &impl OwnNode, failed: Option<SnapshotId>) -> GroupReply {
    let config = node.config();
    node.with_state(|state| state.offer.request(config.shared(), failed));
    GroupReply::Directory(Box::new(config.shared().directory().clone()))
}
