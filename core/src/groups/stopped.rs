//! Keeps a group that runs from being forgotten, or replaced by its backup.

use super::heartbeats::wait_for_silence;
use super::link::{Link, PROBE_TIMEOUT};
use super::tasks::{TaskSet, timeout};
use super::{GroupError, Network, OwnNode};
use crate::base::ids::{ClusterId, ServerGroupId};
use crate::config::{Directory, GroupChange, GroupStage, ServerGroup, SharedConfig};
use crate::wire::groups::GroupMessage;
use alloc::string::String;
use alloc::{format, vec};

/// A group of which no server answers or calls.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct StoppedGroup {
    id: ServerGroupId,
    cluster: Option<ClusterId>,
    stage: GroupStage,
}

impl StoppedGroup {
    fn as_listed(directory: &Directory, id: ServerGroupId) -> Self {
        let cluster = directory.groups().get(&id).map(ServerGroup::cluster);
        let stage = directory.stage_of(id);
        Self { id, cluster, stage }
    }

    /// The change of `home` that forgets the group, unless that was restored or started since the check.
    pub fn forget_in(self, home: &SharedConfig) -> Result<GroupChange, GroupError> {
        if self != Self::as_listed(home.directory(), self.id) {
            let reason = "the group has changed meanwhile: see `tenure group ls`, and try again";
            return Err(GroupError::Refused(reason.into()));
        }
        Ok(GroupChange::Forget(self.id))
    }
}

/// At home: refuses to give up the group `id` while any of its servers answers or sends heartbeats. That
/// takes some seconds if one has just stopped.
pub async fn require_stopped(
    node: &impl OwnNode,
    home: &SharedConfig,
    id: ServerGroupId,
) -> Result<StoppedGroup, GroupError> {
    let directory = home.directory();
    let probed = require_no_answer(node, home.home_cluster(), directory, id).await;
    probed.map_err(GroupError::Refused)?;
    let group = StoppedGroup::as_listed(directory, id);
    let may_serve = directory.is_running(id) || group.stage == GroupStage::Receiving;
    if let Some(cluster) = group.cluster.filter(|_| may_serve)
        && let Err(http) = wait_for_silence(node, cluster).await
    {
        let name = directory.name_of(id);
        return Err(GroupError::Refused(format!(
            "a server of group {name} runs at {http}, and calls home: let home reach that address, or stop all its servers for good first"
        )));
    }
    Ok(group)
}

/// Refuses to give up the group `id` while any of its servers answers, even one without a majority or one
/// that waits for its zones. Each of those could serve later.
pub(super) async fn require_no_answer(
    network: &impl Network,
    home: ClusterId,
    directory: &Directory,
    id: ServerGroupId,
) -> Result<(), String> {
    let has_founders = match directory.stage_of(id) {
        GroupStage::Invited | GroupStage::Waiting | GroupStage::Forgotten => return Ok(()),
        GroupStage::Receiving | GroupStage::Founding => true,
        GroupStage::Started => false,
    };
    let mut probes = TaskSet::new();
    for server in directory.servers_of(id) {
        let runs = async move {
            if has_founders {
                return network.identify(server).await.is_ok();
            }
            // Its address may have gone to the server that restores it.
            let link = Link::new(network, home, vec![server.http.clone()]);
            let answer = link.fetch_directory(GroupMessage::Founder(None)).await;
            answer.is_ok_and(|(_, directory)| directory.own_group() == id)
        };
        probes.insert(&server.http, timeout(network, PROBE_TIMEOUT, runs));
    }
    let mut answers = probes.join().await;
    answers.sort();
    match answers.into_iter().find(|(_, runs)| *runs == Some(true)) {
        Some((http, _)) => Err(format!(
            "a server of group {} runs at {http}: stop all its servers for good first",
            directory.name_of(id)
        )),
        None => Ok(()),
    }
}
