//! A founder gets the zones that move to its group (`core/src/config/groups/founder.rs`).
//!
//! It creates its data directory from the copy before it reports that, all but the name of the superblock.
//! So little is left to do after the commit, and nothing starts without one.

use super::random_incarnation;
use crate::backup::Backup;
use crate::data_dir::members_file;
use crate::data_dir::moved_copy_file::{self, MovedCopy};
use crate::join::{self, JoinResponse};
use crate::server::StartError;
use crate::settings::{ClusterSource, Settings};
use crate::token_key;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;
use tenure_core::base::ids::{ChangeId, NodeId, ServerGroupId};
use tenure_core::config::{Directory, Founder, FounderStep, MoveStep, SharedConfig, SnapshotOffer};
use tenure_core::wire::groups::{GroupMessage, GroupReply, GroupRequest};
use tenure_disk::{DirectoryOwner, Disk, DiskOptions};
use tenure_http::client::groups::{self, ANSWER_TIMEOUT, GroupCallError};
use tenure_rt::clock;
use tenure_rt::net::Dialer;
use tenure_rt::sync::watch;

/// How often a founder asks the source. The pause of a move includes this twice.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The pause after no server has answered, or a copy has failed.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Any failure of a copy is logged, and the copy is tried again until the move ends.
type CopyError = Box<dyn std::error::Error + Send + Sync>;

struct Receiver<'a> {
    settings: &'a Settings,
    dialer: Dialer,
    /// The first configuration of the group, or that of the copy.
    known: SharedConfig,
    node: NodeId,
    copy: Option<MovedCopy>,
    /// The HTTP addresses to ask, in this order.
    addresses: Vec<String>,
    turn: usize,
    wait_reason: &'a watch::Sender<String>,
}

/// Takes part in a move, as the founder that has `joined`, or with the copy in the data directory. Returns
/// the owner of the data directory after a commit, and `None` after an abort.
pub(super) async fn receive_zones(
    settings: &Settings,
    joined: Option<&JoinResponse>,
    wait_reason: &watch::Sender<String>,
) -> Result<Option<DirectoryOwner>, StartError> {
    let copy = moved_copy_file::load(&settings.data)?;
    let (known, node) = match (&copy, joined) {
        (Some(copy), _) => (copy.shared.clone(), copy.node),
        (None, Some(joined)) => (joined.genesis.clone(), joined.node),
        (None, None) => return Ok(None),
    };
    let secrets = token_key::load(&settings.token_key)?;
    let mut receiver = Receiver {
        settings,
        dialer: join::dialer_with_key(&secrets, &settings.member, settings.require_keys)?,
        known,
        node,
        copy,
        addresses: Vec::new(),
        turn: 0,
        wait_reason,
    };
    let directory = receiver.known.directory().clone();
    let source = directory.last_move().map(|it| it.source());
    receiver.ask_first(&directory, source.unwrap_or(ServerGroupId::HOME));
    receiver.run().await
}

impl Receiver<'_> {
    async fn run(&mut self) -> Result<Option<DirectoryOwner>, StartError> {
        let (dir, mut report) = (&self.settings.data, None);
        self.set_status("zones are being moved to this server's group".to_owned());
        loop {
            let Some(directory) = self.fetch_directory(report.take()).await else {
                clock::sleep(RETRY_DELAY).await;
                continue;
            };
            match directory.next_founder_step(self.founder()) {
                FounderStep::Idle => return Ok(None),
                FounderStep::Ask(group) => {
                    self.ask_first(&directory, group);
                    clock::sleep(POLL_INTERVAL).await;
                }
                FounderStep::Report(id, step) => report = Some((id, step)),
                FounderStep::Copy(offer) => {
                    if let Err(error) = self.copy_zones(&offer).await {
                        self.set_status(format!("the zones of a move can't be copied: {error}"));
                        clock::sleep(RETRY_DELAY).await;
                    }
                }
                FounderStep::Discard => {
                    moved_copy_file::remove(dir)?;
                    tracing::info!("a move was aborted, and its copy is discarded");
                    return Ok(None);
                }
                FounderStep::Start => return self.start().map(Some),
            }
        }
    }

    fn founder(&self) -> Founder {
        let id_and_hash =
            |copy: &MovedCopy| Some((copy.shared.directory().last_move()?.id(), copy.hash));
        Founder {
            group: self.known.directory().own_group(),
            cluster: self.known.cluster(),
            node: self.node,
            copy: self.copy.as_ref().and_then(id_and_hash),
        }
    }

    /// Shows a state in the health checks, and logs it once.
    fn set_status(&self, status: String) {
        if *self.wait_reason.borrow() != status {
            tracing::info!("{status}");
            self.wait_reason.send_replace(status);
        }
    }

    /// Prefers the servers of `group`, and among them the next one, since any may be cut off. Those of home
    /// know the outcome, too. If the source is lost after its commit, only another founder may know it.
    fn ask_first(&mut self, directory: &Directory, group: ServerGroupId) {
        let servers_of = |id| directory.groups().get(&id).map(|it| it.servers());
        let servers = [group, ServerGroupId::HOME]
            .into_iter()
            .filter_map(servers_of);
        let mut wanted = Vec::from_iter(servers.flatten().map(|it| it.http.clone()));
        if let ClusterSource::Join(how) = &self.settings.origin {
            wanted.extend(how.addresses.iter().cloned());
        }
        let founders = self
            .known
            .members()
            .iter()
            .filter(|it| it.node != self.node);
        wanted.extend(founders.map(|it| it.http.clone()));
        let known = std::mem::take(&mut self.addresses);
        let count = servers_of(group).map_or(wanted.len(), <[_]>::len).max(1);
        self.turn += 1;
        if let Some(preferred) = wanted.get_mut(..count) {
            preferred.rotate_left(self.turn % count);
        }
        for address in wanted.into_iter().chain(known) {
            if !self.addresses.contains(&address) {
                self.addresses.push(address);
            }
        }
    }

    fn request(&self, message: GroupMessage) -> GroupRequest {
        GroupRequest::new(self.known.home_cluster(), message)
    }

    /// The directory of the first server that answers, after it has recorded the `report`.
    async fn fetch_directory(&mut self, report: Option<(ChangeId, MoveStep)>) -> Option<Directory> {
        let request = self.request(GroupMessage::Founder(report));
        let mut last = String::new();
        for _ in 0..self.addresses.len() {
            match groups::call(&self.dialer, &self.addresses[0], &request, ANSWER_TIMEOUT).await {
                Ok(GroupReply::Directory(directory)) => return Some(*directory),
                Ok(_) => {}
                Err(error) => last = error.to_string(),
            }
            self.addresses.rotate_left(1);
        }
        self.set_status(format!(
            "this server waits for the outcome of a move: {last}"
        ));
        None
    }

    async fn download(&self, offer: &SnapshotOffer) -> Result<File, CopyError> {
        let request = self.request(GroupMessage::Snapshot(offer.id));
        let mut answer =
            groups::start_call(&self.dialer, &offer.http, &request, ANSWER_TIMEOUT).await?;
        tenure_disk::create_private_folder(&self.settings.data)?;
        let mut file = tempfile::tempfile_in(&self.settings.data)?;
        let stalled = || GroupCallError::at(&offer.http, "the snapshot has stopped arriving");
        while let Some(chunk) = clock::timeout(ANSWER_TIMEOUT, answer.next_chunk())
            .await
            .ok_or_else(stalled)??
        {
            file.write_all(&chunk)?;
        }
        Ok(file)
    }

    async fn copy_zones(&mut self, offer: &SnapshotOffer) -> Result<(), CopyError> {
        let backup = Backup::read_from_file(&self.download(offer).await?, Path::new(&offer.http))?;
        let is_offered = backup.header().id == offer.id;
        let state = backup.into_machine().into_moved_group(&self.known);
        let mut state = state
            .filter(|_| is_offered)
            .ok_or("the snapshot is not of this move")?;
        let (dir, node) = (&self.settings.data, self.node);
        let (identity, genesis) = (
            self.owner().identity(random_incarnation()?),
            self.known.encode(),
        );
        let options = DiskOptions::default();
        let (_lock, snapshot) =
            Disk::prepare_format(dir, identity, genesis, Some(&mut state), &options)?;
        let (hash, shared) = (
            snapshot.unwrap_or_default().hash,
            state.shared_config().clone(),
        );
        let copy = MovedCopy { node, hash, shared };
        moved_copy_file::store(dir, &copy)?;
        self.copy = Some(copy);
        // Freeing a large state would lengthen the pause.
        drop(std::thread::spawn(move || drop(state)));
        Ok(())
    }

    fn owner(&self) -> DirectoryOwner {
        let (cluster, node) = (self.known.cluster(), self.node);
        DirectoryOwner { cluster, node }
    }

    fn start(&self) -> Result<DirectoryOwner, StartError> {
        let dir = &self.settings.data;
        if let Some(copy) = &self.copy {
            members_file::save_config(dir, &copy.shared);
        }
        Disk::finish_format(dir, &DiskOptions::default())?;
        moved_copy_file::remove(dir)?;
        tracing::info!("the move is committed, and this server starts from its copy");
        Ok(self.owner())
    }
}
