//! What servers ask of other groups, and when: copies of home's configuration, moves, restores, and the
//! stop of a group that was replaced. `config/groups.rs` has the state that these procedures change.
//!
//! | module | runs in | work |
//! |---|---|---|
//! | `link` | all | finds a server of another group that answers |
//! | `sync` | home | sends the configuration to the groups, and learns their servers |
//! | `follower` | other groups | asks home for missing changes |
//! | `heartbeats` | other groups | tell home which servers run, and where |
//! | `stopped` | home | refuses to give up a group that runs |
//! | `supersession` | all groups | finds out that this group was replaced or forgotten |
//! | `mover` | home, the source | begins, offers, ends and cancels a move |
//! | `founder` | a new server | copies the zones of a move |
//! | `restore_conflicts` | a server that restores a backup | refuses a second cluster |
//! | `restore_choice` | a server that restores a backup | chooses the kind of restore |
//! | `restorer` | a server that restores a backup | asks the other groups |
//! | `zone_removal` | home | asks all groups whether a zone is empty |
//! | `level_check` | home | refuses a change that a group of a lower level could not copy |
//! | `key_usage` | home | asks all servers when they last saw each API key |
//! | `responder` | all groups | answers all of these |
//!
//! The procedures are `async` functions, so that they read in the order of their steps. They are as pure as
//! the node: the compiler turns them into state machines, which need no runtime, and reach the time, the
//! network and the disk only through the traits below. A server implements those with HTTP, and the
//! simulator in virtual time. They store nothing, so any of them can be dropped at any point.

use crate::base::feature_level::Level;
use crate::base::ids::{ChangeId, ClusterId, ServerGroupId};
use crate::base::time::HostTime;
use crate::config::{Config, KeyUsage, Member};
use crate::node::input::ClientRequest;
use crate::node::output::Reply;
use crate::wire::groups::{GroupReply, GroupRequest};
use alloc::collections::BTreeMap;
use alloc::string::String;
use core::ops::Deref;
use core::time::Duration;

mod follower;
mod founder;
mod heartbeats;
mod key_usage;
mod lag;
mod level_check;
mod link;
mod mover;
mod own_node;
mod responder;
mod restore_choice;
mod restore_conflicts;
mod restorer;
mod stopped;
mod supersession;
mod sync;
mod tasks;
#[cfg(test)]
mod tests;
mod zone_removal;

pub use founder::{FounderDisk, FounderOutcome, FounderStart, wait_for_zones};
pub use key_usage::{CollectedKeyUsage, collect_key_usage};
pub use lag::GroupLag;
pub use level_check::{check_groups_can_copy, check_groups_have_level, learn_group_levels};
pub use mover::{cancel_move, check_founders};
pub use own_node::try_change;
pub use responder::answer;
pub use restore_choice::{RestoreAttempt, RestoreRefusal};
pub use restore_conflicts::{HostAnswer, HostCheck, HostVerdict};
pub use stopped::{StoppedGroup, require_stopped};
pub use supersession::{Superseded, check_standing};
pub use sync::{CopyAudience, copy_to_groups};
pub use tasks::{first_success, timeout};
pub use zone_removal::plan_zone_removal;

/// Why a request to a group has failed. The text is for operators.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum GroupError {
    /// Another attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The server has refused the request.
    #[error("{0}")]
    Refused(String),
}

/// A port of a server.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum ServerPort {
    /// For HTTP.
    Http,
    /// For native clients.
    Native,
    /// For the other servers of its group.
    Peer,
}

impl ServerPort {
    /// The address of this port of a server.
    pub fn address_of(self, server: &Member) -> &str {
        match self {
            Self::Http => &server.http,
            Self::Native => &server.client,
            Self::Peer => &server.peer,
        }
    }
}

/// What the procedures of one process remember. A restart may lose it.
#[derive(Debug, Default)]
pub struct GroupState {
    contacts: link::Contacts,
    heartbeats: heartbeats::Heartbeats,
    progress: BTreeMap<ServerGroupId, lag::CopyProgress>,
    offer: mover::OwnOffer,
    group_levels: BTreeMap<ClusterId, u16>,
}

/// What any process can do.
pub trait Network {
    /// The time of a monotonic clock.
    fn now(&self) -> HostTime;

    /// Waits.
    fn sleep(&self, time: Duration) -> impl Future<Output = ()>;

    /// Sends a request to the server with the address `http`, over a connection that stays open. It fails
    /// when nothing has arrived for the time `patience`.
    fn call(
        &self,
        http: &str,
        request: &GroupRequest,
        patience: Duration,
    ) -> impl Future<Output = Result<GroupReply, GroupError>>;

    /// Opens a connection to a port of a server, and closes it.
    fn probe(&self, server: &Member, port: ServerPort) -> impl Future<Output = Result<(), String>>;

    /// Asks a server for its cluster. One that waits for its zones answers without one.
    fn identify(&self, server: &Member) -> impl Future<Output = Result<Option<ClusterId>, String>>;

    /// Gives access to the state of this process.
    fn with_state<T>(&self, access: impl FnOnce(&mut GroupState) -> T) -> T;

    /// Tells the operator what this process waits for.
    fn report(&self, status: String);
}

/// What a running server can do besides.
pub trait OwnNode: Network {
    /// The configuration that the node has applied.
    fn config(&self) -> impl Deref<Target = Config>;

    /// Waits until that has another last change than `seen`.
    fn wait_for_change(&self, seen: ChangeId) -> impl Future<Output = ()>;

    /// The level that this server has stored.
    fn level(&self) -> Level;

    /// Sends the node a request of the server itself.
    fn ask(&self, request: ClientRequest) -> impl Future<Output = Reply>;

    /// When this server last saw each API key.
    fn key_usage(&self) -> KeyUsage {
        KeyUsage::default()
    }

    /// An answer to a founder has further chunks until it is this large. The simulator shrinks it.
    fn chunk_bytes_per_answer(&self) -> usize {
        4 << 20
    }
}

/// Does all that a running server does for the groups. It ends only if the server must stop for good.
pub async fn run(node: &impl OwnNode) -> Superseded {
    tasks::race(run_links(node), mover::run_at_source(node)).await
}

/// A restored group counts as home until its node has applied the backup.
async fn run_links(node: &impl OwnNode) -> Superseded {
    let left_home = async {
        let mut config = node.config();
        while config.shared().directory().is_home() {
            node.wait_for_change(config.shared().version().change).await;
            config = node.config();
        }
        None
    };
    let at_home = async { Some(tasks::race(sync::run(node), mover::run_at_home(node)).await) };
    match tasks::race(left_home, at_home).await {
        Some(superseded) => superseded,
        None => tasks::race(follower::run(node), heartbeats::send(node)).await,
    }
}
