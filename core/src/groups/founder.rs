//! A new server waits for the zones of its group, and copies them (`config/groups/founder.rs`).

use super::link::{Link, http_addresses, invalid_answer, probe_ports, without_repeats};
use super::{GroupError, Network, ServerPort};
use crate::base::ids::{NodeId, ServerGroupId, SnapshotId};
use crate::base::time::HostTime;
use crate::config::{
    Directory, Founder, FounderStep, GroupStage, MoveStep, SharedConfig, SnapshotOffer, StoredCopy,
};
use crate::machine::Machine;
use crate::machine::snapshot::SnapshotRestorer;
use crate::wire::groups::{GroupMessage, GroupReply};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

/// How often a founder asks home whether its group gets zones.
const IDLE_INTERVAL: Duration = Duration::from_millis(250);
/// How often it asks the source. The pause of a move includes this twice.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The pause after a failure.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// The offering server counts as lost after this time and some round trips without progress. It answers
/// from its memory.
const CHUNK_PATIENCE: Duration = Duration::from_millis(1500);
/// How long a founder asks for another offer, before it tries the failed one again.
const REPLACEMENT_WAIT: Duration = Duration::from_secs(1);

/// The files of a founder. An error is reported, and the step is tried again until the move ends.
pub trait FounderDisk {
    /// Begins to read a snapshot.
    fn new_restorer(&self, id: SnapshotId) -> Result<SnapshotRestorer, String>;

    /// Downloads a snapshot of all zones, which a source offers until all groups are upgraded.
    fn download_snapshot(
        &self,
        offer: &SnapshotOffer,
    ) -> impl Future<Output = Result<Machine, String>>;

    /// Durably stores the first state of the group, but so that the server cannot start from it yet.
    /// Returns the hash of its snapshot.
    fn store_copy(&self, state: Machine) -> impl Future<Output = Result<u64, String>>;

    /// Durably removes that.
    fn remove_copy(&self) -> Result<(), String>;
}

/// What a founder knows when it starts.
#[derive(Clone, Debug)]
pub struct FounderStart {
    /// The first configuration of its group, or that of its copy.
    pub known: SharedConfig,
    /// Its number in the group.
    pub node: NodeId,
    /// Its copy, if it has one.
    pub copy: Option<StoredCopy>,
    /// The addresses at which it has joined home.
    pub join: Vec<String>,
}

/// How the wait of a founder has ended.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum FounderOutcome {
    /// The move is committed: start from the copy.
    Start,
    /// It has no copy, and what home has said of its group is outdated: join again. This server of home
    /// has answered last, if any has.
    JoinAgain(Option<String>),
}

struct Receiver<'a, N, D> {
    network: &'a N,
    disk: &'a D,
    start: FounderStart,
    /// The servers of the source, once they are known.
    source: Vec<String>,
    /// Further servers that know the outcome of a move. If the source is lost after its commit, only another
    /// founder may know it.
    witnesses: Vec<String>,
    /// The offer that could not be downloaded, and until when it is not tried again.
    failed_offer: Option<(SnapshotId, HostTime)>,
}

/// Waits until the group of a founder gets zones, or something else has happened to it.
pub async fn wait_for_zones(
    network: &impl Network,
    disk: &impl FounderDisk,
    start: FounderStart,
) -> FounderOutcome {
    let known = start.known.directory().clone();
    let mut receiver = Receiver {
        network,
        disk,
        start,
        source: Vec::new(),
        witnesses: Vec::new(),
        failed_offer: None,
    };
    if let Some(last) = known.last_move() {
        // No other copy can be made with the configuration of this one.
        receiver.learn_addresses(&known, last.source());
        return match receiver.take_part_in_move().await {
            true => FounderOutcome::Start,
            false => FounderOutcome::JoinAgain(None),
        };
    }
    loop {
        if let Err(outcome) = receiver.wait_for_move().await {
            return outcome;
        }
        if receiver.take_part_in_move().await {
            return FounderOutcome::Start;
        }
        network.sleep(POLL_INTERVAL).await;
    }
}

impl<'a, N: Network, D: FounderDisk> Receiver<'a, N, D> {
    fn link(&self, addresses: &[String]) -> Link<'a, N> {
        Link::new(
            self.network,
            self.start.known.home_cluster(),
            addresses.to_vec(),
        )
    }

    fn founder(&self) -> Founder {
        Founder {
            group: self.start.known.directory().own_group(),
            cluster: self.start.known.cluster(),
            node: self.start.node,
            copy: self.start.copy,
        }
    }

    async fn wait_for_move(&mut self) -> Result<(), FounderOutcome> {
        let founder = self.founder();
        loop {
            let home = self.link(&self.start.join).in_turn();
            let answer = home.fetch_directory(GroupMessage::Founder(None)).await;
            let (http, directory) = answer.map_err(|_| FounderOutcome::JoinAgain(None))?;
            let group = directory.groups().get(&founder.group);
            let is_as_known = group.is_some_and(|group| {
                group.cluster() == founder.cluster && group.servers() == self.start.known.members()
            });
            match directory.stage_of(founder.group) {
                GroupStage::Receiving if is_as_known => {
                    self.source = vec![http];
                    self.learn_addresses(&directory, ServerGroupId::HOME);
                    return Ok(());
                }
                GroupStage::Invited | GroupStage::Waiting if is_as_known => {
                    let name = directory.name_of(founder.group);
                    self.network.report(format!(
                        "this server has joined group {name}, which starts with its first zone: run `tenure group move ZONE --to {name}` or `tenure zone ZONE group={name}` when all its servers have joined"
                    ));
                }
                GroupStage::Invited
                | GroupStage::Waiting
                | GroupStage::Receiving
                | GroupStage::Founding
                | GroupStage::Started
                | GroupStage::Forgotten => return Err(FounderOutcome::JoinAgain(Some(http))),
            }
            self.network.sleep(IDLE_INTERVAL).await;
        }
    }

    /// Home does not list itself in its own directory.
    fn learn_addresses(&mut self, directory: &Directory, source: ServerGroupId) {
        let mut home = http_addresses(directory.servers_of(ServerGroupId::HOME));
        home.extend(self.start.join.iter().cloned());
        let sources = match source {
            ServerGroupId::HOME => home.clone(),
            other => http_addresses(directory.servers_of(other)),
        };
        let others = self
            .start
            .known
            .members()
            .iter()
            .filter(|member| member.node != self.start.node);
        let others = others.map(|member| member.http.clone());
        let earlier = core::mem::take(&mut self.witnesses);
        self.source = without_repeats(sources);
        self.witnesses = without_repeats(home.into_iter().chain(others).chain(earlier).collect());
    }

    /// The directory of a server of the source, after it has handled the message; or else that of another
    /// server.
    async fn fetch_directory(&self, message: GroupMessage) -> Result<Directory, GroupError> {
        let poll = GroupMessage::Founder(None);
        let source = self.link(&self.source);
        let source = if message == poll {
            source.in_turn()
        } else {
            source
        };
        let error = match source.fetch_directory(message).await {
            Ok((_, directory)) => return Ok(directory),
            Err(error) => error,
        };
        self.network.report(format!(
            "this server waits for the outcome of a move: {error}"
        ));
        self.network.sleep(RETRY_DELAY).await;
        let witnesses = self.link(&self.witnesses).in_turn();
        Ok(witnesses.fetch_directory(poll).await?.1)
    }

    /// Returns true after a commit, and false when this founder has no copy and no move to make one of.
    async fn take_part_in_move(&mut self) -> bool {
        self.network
            .report("zones are being moved to this server's group".into());
        let mut message = None;
        loop {
            let next = message.take().unwrap_or(GroupMessage::Founder(None));
            let Ok(directory) = self.fetch_directory(next).await else {
                continue;
            };
            if let Some(running) = directory.running_move() {
                self.learn_addresses(&directory, running.source());
            }
            let result = match directory.next_founder_step(self.founder()) {
                FounderStep::Idle => return false,
                FounderStep::Start => return true,
                FounderStep::Discard => match self.disk.remove_copy() {
                    Ok(()) => {
                        self.start.copy = None;
                        return false;
                    }
                    Err(reason) => Err(reason),
                },
                FounderStep::Ask(_) => {
                    self.network.sleep(POLL_INTERVAL).await;
                    Ok(None)
                }
                FounderStep::Report(id, step) => {
                    let checked = self.check_report(&step).await;
                    checked.map(|()| Some(GroupMessage::Founder(Some((id, step)))))
                }
                FounderStep::Copy(offer) => self.copy_or_ask_again(&offer).await,
            };
            match result {
                Ok(next) => message = next,
                Err(reason) => {
                    self.network.report(reason);
                    self.network.sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// A founder is ready only if it can form a cluster with the others.
    async fn check_report(&self, step: &MoveStep) -> Result<(), String> {
        if !matches!(step, MoveStep::Ready(_)) {
            return Ok(());
        }
        let mut others = self.start.known.members().to_vec();
        others.retain(|member| member.node != self.start.node);
        let probed = probe_ports(self.network, &others, &[ServerPort::Peer]).await;
        probed.map_err(|reason| {
            format!("this server can't reach another server of its group ({reason}): check that it runs, its --listen and --advertise, and firewalls")
        })
    }

    /// Copies the zones. Returns the request for another offer if this one cannot be downloaded.
    async fn copy_or_ask_again(
        &mut self,
        offer: &SnapshotOffer,
    ) -> Result<Option<GroupMessage>, String> {
        let replacement = Ok(Some(GroupMessage::ReplaceOffer(offer.id)));
        let now = self.network.now();
        if self
            .failed_offer
            .is_some_and(|(id, until)| id == offer.id && now < until)
        {
            self.network.sleep(POLL_INTERVAL).await;
            return replacement;
        }
        let failure = |reason| format!("the zones of a move can't be copied: {reason}");
        let state = match self.download(offer).await {
            Ok(state) => state,
            Err(reason) => {
                self.network.report(failure(reason));
                self.failed_offer = Some((offer.id, self.network.now().plus(REPLACEMENT_WAIT)));
                return replacement;
            }
        };
        let state = state.into_moved_group(&self.start.known);
        let state = state.ok_or_else(|| failure("the snapshot is not of this move".into()))?;
        let shared = state.shared_config().clone();
        let hash = self.disk.store_copy(state).await.map_err(failure)?;
        self.start.copy = StoredCopy::new(&shared, hash);
        Ok(None)
    }

    async fn download(&self, offer: &SnapshotOffer) -> Result<Machine, String> {
        let round_trip = self
            .network
            .with_state(|state| state.contacts.round_trip(&self.source));
        let server = self.link(core::slice::from_ref(&offer.http));
        let server = server.with_patience(CHUNK_PATIENCE + round_trip * 4);
        let mut restorer = self.disk.new_restorer(offer.id)?;
        let mut next = 0;
        loop {
            let (chunks, is_last) = match server.call(GroupMessage::Chunks(offer.id, next)).await {
                Ok((_, GroupReply::Chunks { chunks, is_last })) => (chunks, is_last),
                Ok((http, _)) => return Err(invalid_answer(&http).to_string()),
                Err(GroupError::Refused(_)) if next == 0 => {
                    return self.disk.download_snapshot(offer).await;
                }
                Err(error) => return Err(error.to_string()),
            };
            for chunk in &chunks {
                restorer
                    .read_chunk(chunk)
                    .map_err(|error| error.to_string())?;
                next += 1;
            }
            if is_last || chunks.is_empty() {
                return restorer.finish().map_err(|error| error.to_string());
            }
        }
    }
}
