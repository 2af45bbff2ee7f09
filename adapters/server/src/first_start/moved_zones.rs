//! The files of a founder to whose group zones are moved (`core/src/groups/founder.rs`).
//!
//! It creates its data directory from the copy before it reports that, all but the name of the superblock.
//! So little is left to do after the commit, and nothing starts without one.

use super::random_incarnation;
use crate::backup::Backup;
use crate::data_dir::members_file;
use crate::data_dir::moved_copy_file::{self, MovedCopy};
use crate::server::StartError;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;
use tenure_core::base::ids::{NodeId, Seed, SnapshotId};
use tenure_core::config::{SharedConfig, SnapshotOffer};
use tenure_core::groups::FounderDisk;
use tenure_core::machine::snapshot::SnapshotRestorer;
use tenure_core::machine::{Limits, Machine};
use tenure_core::wire::groups::{GroupMessage, GroupRequest};
use tenure_disk::{DirectoryOwner, Disk, DiskOptions};
use tenure_http::client::groups::GroupNetwork;
use tenure_rt::clock;

/// How long the source may take to send the next part of a snapshot.
const DOWNLOAD_PATIENCE: Duration = Duration::from_secs(2);

type CopyError = Box<dyn std::error::Error + Send + Sync>;

pub(super) struct FounderFiles<'a> {
    dir: &'a Path,
    network: &'a GroupNetwork,
    /// The first configuration of the group, or that of the copy.
    known: &'a SharedConfig,
    node: NodeId,
}

impl<'a> FounderFiles<'a> {
    pub(super) const fn new(
        dir: &'a Path,
        network: &'a GroupNetwork,
        known: &'a SharedConfig,
        node: NodeId,
    ) -> Self {
        Self {
            dir,
            network,
            known,
            node,
        }
    }

    const fn owner(&self) -> DirectoryOwner {
        DirectoryOwner {
            cluster: self.known.cluster(),
            node: self.node,
        }
    }

    /// Completes the data directory, after the commit.
    pub(super) fn start_from_copy(&self) -> Result<DirectoryOwner, StartError> {
        if let Some(copy) = moved_copy_file::load(self.dir)? {
            members_file::save_config(self.dir, &copy.shared);
        }
        Disk::finish_format(self.dir, &DiskOptions::default())?;
        moved_copy_file::remove(self.dir)?;
        tracing::info!("the move is committed, and this server starts from its copy");
        Ok(self.owner())
    }

    async fn download(&self, offer: &SnapshotOffer) -> Result<Machine, CopyError> {
        let request =
            GroupRequest::new(self.known.home_cluster(), GroupMessage::Snapshot(offer.id));
        let answer = self
            .network
            .download(&offer.http, &request, DOWNLOAD_PATIENCE);
        let mut answer = answer.await?;
        tenure_disk::create_private_folder(self.dir)?;
        let mut file = tempfile::tempfile_in(self.dir)?;
        while let Some(chunk) = clock::timeout(DOWNLOAD_PATIENCE, answer.next_chunk())
            .await
            .ok_or("the snapshot has stopped arriving")??
        {
            file.write_all(&chunk)?;
        }
        let backup = Backup::read_from_file(&file, Path::new("the snapshot"))?;
        if backup.header().id != offer.id {
            return Err("the snapshot is not of this move".into());
        }
        Ok(backup.into_machine())
    }

    fn store(&self, mut state: Machine) -> Result<u64, CopyError> {
        tenure_disk::create_private_folder(self.dir)?;
        let identity = self.owner().identity(random_incarnation()?);
        let options = DiskOptions::default();
        let (_lock, snapshot) = Disk::prepare_format(
            self.dir,
            identity,
            self.known.encode(),
            Some(&mut state),
            &options,
        )?;
        let copy = MovedCopy {
            node: self.node,
            hash: snapshot.unwrap_or_default().hash,
            shared: state.shared_config().clone(),
        };
        moved_copy_file::store(self.dir, &copy)?;
        // Freeing a large state would lengthen the pause.
        drop(std::thread::spawn(move || drop(state)));
        Ok(copy.hash)
    }
}

impl FounderDisk for FounderFiles<'_> {
    fn new_restorer(&self, id: SnapshotId) -> Result<SnapshotRestorer, String> {
        let seed = getrandom::u64().map_err(|error| error.to_string())?;
        Ok(SnapshotRestorer::new(
            id,
            Limits::default(),
            Seed::new(seed),
        ))
    }

    async fn download_snapshot(&self, offer: &SnapshotOffer) -> Result<Machine, String> {
        let state = self.download(offer).await;
        state.map_err(|error| format!("{}: {error}", offer.http))
    }

    async fn store_copy(&self, state: Machine) -> Result<u64, String> {
        self.store(state).map_err(|error| error.to_string())
    }

    fn remove_copy(&self) -> Result<(), String> {
        let removed = moved_copy_file::remove(self.dir);
        removed.map_err(|error| format!("the copy of a move can't be removed: {error}"))?;
        tracing::info!("a move was aborted, or has a newer snapshot, and its copy is discarded");
        Ok(())
    }
}
