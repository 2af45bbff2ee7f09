//! Drives a move of zones between groups of servers. `config/groups/zone_move.rs` defines its stages.
//!
//! The *home* group plans the move and records its end. The *source* group pauses the zones and publishes
//! an *offer*: a snapshot of them. The *founders*, the first servers of the *target* group, copy that
//! snapshot. This file has the work of home and the source, and `founder.rs` that of the founders.

use super::link::{Link, check_identities, probe_ports};
use super::own_node::{busy, is_leader, read_config, try_change, unexpected, wait_for_change};
use super::supersession::inquire;
use super::sync::{CHECK_INTERVAL, CopyAudience, SHORT_PAUSE, copy_to_groups, fetch_status};
use super::tasks::{TaskSet, first_success, timeout};
use super::{GroupError, Network, OwnNode, ServerPort, Superseded};
use crate::base::feature_level::Level;
use crate::base::ids::{ChangeId, NodeId, ServerGroupId, SnapshotId};
use crate::base::limits::CHANGE_TRIES;
use crate::config::{
    GroupChange, HOME_NAME, MoveOutcome, MoveStage, MoveStep, SharedConfig, SnapshotOffer, ZoneMove,
};
use crate::machine::snapshot::hash_chunks;
use crate::node::input::{ClientRequest, Query};
use crate::node::output::{QueryResult, Reply};
use crate::wire::groups::GroupMessage;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec;
use alloc::vec::Vec;
use bytes::Bytes;
use core::time::Duration;

/// How often a server of the source looks whether a founder has asked it for an offer.
const OFFER_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long home waits for the source, before it asks the target too.
const TARGET_DELAY: Duration = Duration::from_millis(250);
/// How long the client of a cancellation waits for the source.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(8);

/// The offer of this server of the source. The server that a founder asks makes the offer, because founders
/// are known to reach that server.
#[derive(Debug, Default)]
pub(super) struct OwnOffer {
    wanted: Option<OfferRequest>,
    /// The offered snapshot of the paused zones, in chunks.
    extract: Option<(SnapshotId, Vec<Bytes>)>,
}

/// A founder's request for an offer: there is none yet, or the founder cannot download the `failed` one.
#[derive(Clone, Copy, Debug)]
struct OfferRequest {
    failed: Option<SnapshotId>,
}

impl OwnOffer {
    /// Asks for an offer, if `shared` has none or has the `failed` one.
    pub(super) fn request(&mut self, shared: &SharedConfig, failed: Option<SnapshotId>) {
        if move_needing_offer(shared, failed).is_some() {
            self.wanted = Some(OfferRequest { failed });
        }
    }

    /// The chunks of the offer `id` from the index `first` on, until they reach `bytes_wanted`, and whether
    /// they include the last one. `None` if this server does not have that offer.
    pub(super) fn chunks(
        &self,
        id: SnapshotId,
        first: usize,
        bytes_wanted: usize,
    ) -> Option<(Vec<Bytes>, bool)> {
        let (_, all) = self.extract.as_ref().filter(|(own, _)| *own == id)?;
        let mut bytes = 0;
        let has_room = |chunk: &&Bytes| {
            let is_within = bytes < bytes_wanted;
            bytes += chunk.len();
            is_within
        };
        let chunks = Vec::from_iter(all.iter().skip(first).take_while(has_room).cloned());
        let is_last = first + chunks.len() >= all.len();
        Some((chunks, is_last))
    }
}

/// The paused move, if its offer is missing (`failed` is `None`) or is the `failed` one. An offer can be
/// replaced only once all groups are upgraded.
fn move_needing_offer(shared: &SharedConfig, failed: Option<SnapshotId>) -> Option<ChangeId> {
    let directory = shared.directory();
    let paused = directory.paused_move()?;
    let is_needed = paused.offer().map(|offer| offer.id) == failed;
    (is_needed && (failed.is_none() || directory.is_upgraded())).then_some(paused.id())
}

/// Makes offers while this server's group is the source of a move.
pub(super) async fn run_at_source(node: &impl OwnNode) -> Superseded {
    loop {
        let config = node.config();
        let is_paused = config.shared().directory().paused_move().is_some();
        if !is_paused {
            node.with_state(|state| state.offer = OwnOffer::default());
        } else if let Some(OfferRequest { failed }) =
            node.with_state(|state| state.offer.wanted.take())
            && let Err(error) = make_offer(node, failed).await
        {
            node.report(format!("this server has no snapshot for a move ({error})"));
        }
        let seen = config.shared().version().change;
        wait_for_change(node, seen, is_paused.then_some(OFFER_POLL_INTERVAL)).await;
    }
}

/// Takes a snapshot of the paused zones, and records it as the move's offer.
async fn make_offer(node: &impl OwnNode, failed: Option<SnapshotId>) -> Result<(), GroupError> {
    let (shared, _) = read_config(node).await?;
    let Some(move_id) = move_needing_offer(&shared, failed) else {
        return Ok(());
    };
    // Founders of earlier versions download a snapshot of all zones from the disk.
    let query = match shared.directory().is_upgraded() {
        true => Query::PausedZones,
        false => Query::Snapshot,
    };
    let reply = node.ask(ClientRequest::Read(query)).await;
    let id = if let Reply::Read(_, QueryResult::Snapshot(id)) = reply {
        id
    } else if let Reply::Read(_, QueryResult::Extract(extract)) = reply {
        let id = SnapshotId {
            slot: extract.slot,
            hash: hash_chunks(extract.chunks.iter().map(|chunk| &**chunk)),
        };
        node.with_state(|state| state.offer.extract = Some((id, extract.chunks)));
        id
    } else {
        return Err(unexpected(&reply));
    };
    let http = shared
        .member(node.config().me())
        .map(|member| member.http.clone());
    let offer = SnapshotOffer {
        id,
        http: http.unwrap_or_default(),
    };
    let step = match failed {
        Some(failed) => MoveStep::ReplaceOffer(failed, offer),
        None => MoveStep::Offer(offer),
    };
    record_step(node, move_id, &step).await
}

/// Records a step of a move in the configuration, unless the move is past it. It tries several times,
/// because the founders report their steps concurrently, and their changes can conflict.
pub(super) async fn record_step(
    node: &impl OwnNode,
    id: ChangeId,
    step: &MoveStep,
) -> Result<(), GroupError> {
    let author = if *step == MoveStep::Cancel {
        HOME_NAME
    } else {
        "a new server"
    };
    for _ in 0..CHANGE_TRIES {
        let (shared, _) = read_config(node).await?;
        if !shared.directory().awaits_move_step(id, step) {
            return Ok(());
        }
        try_change(node, &shared, author, GroupChange::Move(id, step.clone())).await?;
    }
    Err(busy())
}

/// Checks that this server can forward clients to the founders of the group `target`, or to `only` one of
/// them. This must be checked beforehand, because a committed move cannot be undone.
pub async fn check_founders(
    network: &impl Network,
    shared: &SharedConfig,
    target: ServerGroupId,
    only: Option<NodeId>,
) -> Result<(), GroupError> {
    let directory = shared.directory();
    let Some(group) = directory.groups().get(&target) else {
        return Ok(());
    };
    let mut servers = group.servers().to_vec();
    servers.retain(|server| only.is_none_or(|node| server.node == node));
    let probed = async {
        probe_ports(network, &servers, &[ServerPort::Http, ServerPort::Native]).await?;
        check_identities(network, group.cluster(), &servers).await
    };
    let probed = probed.await;
    probed.map_err(|reason| {
        GroupError::Refused(format!(
            "group {} can't reach a server of group {} ({reason}): check that it runs, its --listen and --advertise, and firewalls. To change its address, invite the group again",
            directory.name_of(directory.own_group()),
            group.name()
        ))
    })
}

/// While this server leads home: records that all groups are upgraded, begins a move that all of them know,
/// and records its end.
pub(super) async fn run_at_home(node: &impl OwnNode) -> Superseded {
    loop {
        let config = node.config();
        let shared = config.shared();
        let directory = shared.directory();
        let running = directory.running_move();
        let awaits_upgrade = directory.awaits_upgrade();
        if (running.is_some() || awaits_upgrade) && is_leader(node).await {
            // The next round tries again.
            if let Some(change) = next_change_at_home(node, shared).await {
                drop(try_change(node, shared, HOME_NAME, change).await);
            }
        }
        let pause = match running {
            Some(_) => Some(SHORT_PAUSE),
            None => awaits_upgrade.then_some(CHECK_INTERVAL),
        };
        wait_for_change(node, shared.version().change, pause).await;
    }
}

/// The next change that home can record: the end of the move, the upgrade of all groups, or the beginning
/// of the move once all running groups have its plan.
async fn next_change_at_home(node: &impl OwnNode, shared: &SharedConfig) -> Option<GroupChange> {
    let directory = shared.directory();
    if let Some(running) = directory
        .running_move()
        .filter(|zone_move| zone_move.has_begun())
    {
        // If home is the source, the move has a later stage here, and home ends it without asking.
        let has_remote_source = *running.stage() == MoveStage::Begun;
        return has_remote_source
            .then(|| fetch_move_end(node, shared, running))?
            .await;
    }
    if !directory.is_upgraded() && are_all_upgraded(node, shared).await {
        return Some(GroupChange::Upgrade);
    }
    let begin = shared.change_after_all_copies()?;
    let groups_without_plan = copy_to_groups(node, CopyAudience::Running).await.ok()?;
    groups_without_plan.is_empty().then_some(begin)
}

async fn are_all_upgraded(node: &impl OwnNode, shared: &SharedConfig) -> bool {
    if node.level() < Level::VERSION_0_3 {
        return false;
    }
    let mut inquiries = TaskSet::new();
    for (id, group) in shared.directory().groups() {
        if shared.directory().is_running(*id) {
            let inquiry = timeout(node, CHECK_INTERVAL, inquire(node, shared, *id));
            inquiries.insert(group.cluster(), inquiry);
        }
    }
    let answers = inquiries.join().await;
    answers.into_iter().all(|(cluster, answer)| {
        matches!(answer, Some(Ok(standing)) if standing.cluster == cluster && standing.level >= Level::VERSION_0_3.get())
    })
}

/// Asks the source, and then the target, whether the move has ended. Home must find out soon, since until
/// then it forwards clients to the wrong group. The target is asked too, because only it knows of the
/// commit if the source is lost afterwards.
async fn fetch_move_end(
    node: &impl OwnNode,
    shared: &SharedConfig,
    running: &ZoneMove,
) -> Option<GroupChange> {
    let requests = vec![
        fetch_status(node, shared, running.source()),
        fetch_status(node, shared, running.plan().target),
    ];
    let found = first_success(requests, || node.sleep(TARGET_DELAY)).await;
    let (_, (_, status)) = found.ok()?;
    shared.move_end_in(&status)
}

/// At home or the source: aborts the move `id`. Returns its outcome, which may be another one if the move
/// had already ended.
pub async fn cancel_move(node: &impl OwnNode, id: ChangeId) -> Result<MoveOutcome, GroupError> {
    let mut reason = String::from("no answer in time");
    let attempts = async {
        loop {
            let (shared, _) = read_config(node).await?;
            let last = shared
                .directory()
                .last_move()
                .filter(|zone_move| zone_move.id() == id);
            let last =
                last.ok_or_else(|| GroupError::Refused("another move has followed".into()))?;
            if let Some(outcome) = last.outcome() {
                return Ok(outcome);
            }
            let upgraded = shared.directory().require_upgrade();
            upgraded.map_err(|error| GroupError::Refused(error.to_string()))?;
            if let Err(error) = request_cancellation(node, &shared, last).await {
                reason = error.to_string();
            }
            wait_for_change(node, shared.version().change, Some(SHORT_PAUSE)).await;
        }
    };
    let result = timeout(node, CANCEL_TIMEOUT, attempts).await;
    timeout(node, CHECK_INTERVAL, wait_for_end_at_home(node, id)).await;
    result.unwrap_or_else(|| {
        Err(GroupError::Unavailable(format!(
            "only the owner of the zones can cancel their move, and it has not done so ({reason}): try again"
        )))
    })
}

/// Waits until home has recorded the end of the move, because home refuses the next move until then. On a
/// server of home, the request to home fails at once, so there is no wait.
async fn wait_for_end_at_home(node: &impl OwnNode, id: ChangeId) {
    let link = Link::to_group(node, node.config().shared(), ServerGroupId::HOME);
    while let Ok((home, _)) = link.fetch_config().await
        && home.directory().running_move().map(ZoneMove::id) == Some(id)
    {
        node.sleep(SHORT_PAUSE).await;
    }
}

/// Cancels the move in this group's log, or asks the source to, if the move has begun in another group.
async fn request_cancellation(
    node: &impl OwnNode,
    shared: &SharedConfig,
    running: &ZoneMove,
) -> Result<(), GroupError> {
    if *running.stage() != MoveStage::Begun {
        return record_step(node, running.id(), &MoveStep::Cancel).await;
    }
    let message = GroupMessage::Founder(Some((running.id(), MoveStep::Cancel)));
    let source = Link::to_group(node, shared, running.source());
    source.fetch_directory(message).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::Slot;

    #[test]
    fn a_large_offer_is_sent_in_several_answers() {
        let id = SnapshotId {
            slot: Slot::new(1),
            hash: 1,
        };
        let all = ["aa", "bb", "cc"].map(Bytes::from);
        let offer = OwnOffer {
            wanted: None,
            extract: Some((id, all.to_vec())),
        };
        assert_eq!(offer.chunks(id, 0, 1), Some((all[..1].to_vec(), false)));
        assert_eq!(offer.chunks(id, 0, 4), Some((all[..2].to_vec(), false)));
        assert_eq!(offer.chunks(id, 2, 4), Some((all[2..].to_vec(), true)));
        assert_eq!(offer.chunks(SnapshotId { hash: 2, ..id }, 0, 4), None);
    }
}
