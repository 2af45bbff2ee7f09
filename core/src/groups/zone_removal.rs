//! Finds out whether a zone can be removed (`config/groups/removed_zones.rs`).
//!
//! A closed zone that is empty gets no lock, session or item before a change of home opens it. So the answers
//! hold for as long as home has the same configuration, and the removal is a compare-and-set on that.
//!
//! All groups are asked, since one of an earlier version could read no configuration after the removal.

use super::link::{Link, invalid_answer};
use super::own_node::unexpected;
use super::{GroupError, OwnNode};
use crate::base::feature_level::Level;
use crate::base::ids::{ChangeId, Fence, ZoneId};
use crate::config::{Change, SharedConfig};
use crate::node::input::{ClientRequest, Query};
use crate::node::output::{ConfigView, QueryResult, Reply};
use crate::wire::groups::{GroupMessage, GroupReply};
use alloc::format;

const NOT_EMPTY: &str = "the zone is not empty: see `tenure ls`, `tenure sessions`, `tenure items` and `tenure limit ls`, each with --zone";

/// At home: the change that removes a zone. It must directly follow `shared`.
pub async fn plan_zone_removal(
    node: &impl OwnNode,
    shared: &SharedConfig,
    name: &str,
) -> Result<Change, GroupError> {
    let refused = |reason: &str| GroupError::Refused(reason.into());
    let zone = shared.removable_zone(name).map_err(refused)?;
    let change = shared.version().change;
    let mut fence = fence_if_empty(node, zone, change).await?;
    for (id, group) in shared.directory().groups() {
        if !shared.directory().is_running(*id) {
            continue;
        }
        let message = GroupMessage::FenceIfEmpty(group.cluster(), zone, change);
        let reply = Link::to_group(node, shared, *id).call(message).await;
        let (http, reply) = reply.map_err(|error| {
            let name = group.name();
            refused(&format!(
                "group {name} must agree, which needs version 0.4: {error}"
            ))
        })?;
        let GroupReply::FenceIfEmpty(other) = reply else {
            return Err(invalid_answer(&http));
        };
        fence = fence.and_then(|fence| Some(fence.max(other?)));
    }
    let fence = fence.ok_or_else(|| refused(NOT_EMPTY))?;
    Ok(Change::RemoveZone(name.into(), fence))
}

/// The highest fence of a zone in this group, if the zone is empty here after this `change` of home.
pub(super) async fn fence_if_empty(
    node: &impl OwnNode,
    zone: ZoneId,
    change: ChangeId,
) -> Result<Option<Fence>, GroupError> {
    // The node of home checks its own level when it gets the change.
    if node.level() < Level::VERSION_0_4 && !node.config().shared().directory().is_home() {
        let reason = "some servers run a version before 0.4: upgrade them first";
        return Err(GroupError::Refused(reason.into()));
    }
    let reply = node.ask(ClientRequest::Read(Query::Config)).await;
    let Reply::Read(_, QueryResult::Config(ConfigView { shared, used, .. })) = reply else {
        return Err(unexpected(&reply));
    };
    if shared.last_change_of_home() < change {
        let reason = "it lacks the latest change of home: try again";
        return Err(GroupError::Unavailable(reason.into()));
    }
    if shared.frozen_until().is_some() {
        let reason = "leases from before a restore may still run: wait until its freeze ends";
        return Err(GroupError::Refused(reason.into()));
    }
    let found = shared.zones().keys().zip(used).find(|(id, _)| **id == zone);
    Ok(found.and_then(|(_, used)| used.fence_if_empty))
}
