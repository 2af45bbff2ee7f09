//! The steps of a move that home and the source make (`config/groups/zone_move.rs`).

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

/// What this server of the source offers. The server that a founder asks makes the offer, so the founders
/// can reach it.
#[derive(Debug, Default)]
pub(super) struct OwnOffer {
    wanted: Option<OfferRequest>,
    extract: Option<(SnapshotId, Vec<Bytes>)>,
}

/// A founder has found no offer, or cannot get the `failed` one.
#[derive(Clone, Copy, Debug)]
struct OfferRequest {
    failed: Option<SnapshotId>,
}

impl OwnOffer {
    /// Asks for an offer, if `shared` has none or has the `failed` one.
    pub(super) fn request(&mut self, shared: &SharedConfig, failed: Option<SnapshotId>) {
        if needs_offer(shared, failed).is_some() {
            self.wanted = Some(OfferRequest { failed });
        }
    }

    /// The next chunks of the offer `id`, if this server has it.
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

fn needs_offer(shared: &SharedConfig, failed: Option<SnapshotId>) -> Option<ChangeId> {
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

async fn make_offer(node: &impl OwnNode, failed: Option<SnapshotId>) -> Result<(), GroupError> {
    let (shared, _) = read_config(node).await?;
    let Some(move_id) = needs_offer(&shared, failed) else {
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

/// Makes a step of a move, unless the move is past it. The founders report at the same time.
pub(super) async fn record_step(
    node: &impl OwnNode,
    id: ChangeId,
    step: &MoveStep,
) -> Result<(), GroupError> {
    let by = if *step == MoveStep::Cancel {
        HOME_NAME
    } else {
        "a new server"
    };
    for _ in 0..CHANGE_TRIES {
        let (shared, _) = read_config(node).await?;
        if !shared.directory().awaits_move_step(id, step) {
            return Ok(());
        }
        try_change(node, &shared, by, GroupChange::Move(id, step.clone())).await?;
    }
    Err(busy())
}

/// Checks that this server can forward clients to the founders of the group `target`, or to `only` one of
/// them. A committed move cannot be taken back.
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

async fn next_change_at_home(node: &impl OwnNode, shared: &SharedConfig) -> Option<GroupChange> {
    let directory = shared.directory();
    if let Some(running) = directory
        .running_move()
        .filter(|zone_move| zone_move.has_begun())
    {
        let is_elsewhere = *running.stage() == MoveStage::Begun;
        return is_elsewhere
            .then(|| fetch_move_end(node, shared, running))?
            .await;
    }
    if !directory.is_upgraded() && are_all_upgraded(node, shared).await {
        return Some(GroupChange::Upgrade);
    }
    let begin = shared.change_after_all_copies()?;
    let lacking = copy_to_groups(node, CopyAudience::Running).await.ok()?;
    lacking.is_empty().then_some(begin)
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

/// Until home records the end of a move from another group, it forwards clients to the wrong group. If the
/// source is lost after its commit, only the target knows of that.
async fn fetch_move_end(
    node: &impl OwnNode,
    shared: &SharedConfig,
    running: &ZoneMove,
) -> Option<GroupChange> {
    let sides = vec![
        fetch_status(node, shared, running.source()),
        fetch_status(node, shared, running.plan().target),
    ];
    let found = first_success(sides, || node.sleep(TARGET_DELAY)).await;
    let (_, (_, status)) = found.ok()?;
    shared.move_end_in(&status)
}

/// At home or the source: aborts the move `id`. Returns how it has ended, since it may have done so before.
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

/// Home refuses the next move until it knows the end of this one. At home itself the call fails at once.
async fn wait_for_end_at_home(node: &impl OwnNode, id: ChangeId) {
    let link = Link::to_group(node, node.config().shared(), ServerGroupId::HOME);
    while let Ok((home, _)) = link.fetch_config().await
        && home.directory().running_move().map(ZoneMove::id) == Some(id)
    {
        node.sleep(SHORT_PAUSE).await;
    }
}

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
