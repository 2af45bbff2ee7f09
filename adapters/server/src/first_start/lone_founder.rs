//! A server that is told to join, but has founded a cluster alone.
//!
//! Its data may be left from a trial. But it may also be the first or the restored server of its cluster,
//! with the file of the later ones and a stale invitation. Its files do not tell these apart, so it starts.

use super::FOUNDER;
use super::cluster_mismatch::ANSWER_TIMEOUT;
use crate::data_dir::members_file;
use crate::join;
use crate::server::StartError;
use crate::settings::{JoinCredential, Settings};
use std::path::{Path, PathBuf};
use tenure_host::{HostError, NodeSender};

/// Whether the cluster of the data in `dir` never had another member, and expects none.
fn is_founded_alone(dir: &Path) -> bool {
    members_file::load_config(dir).is_some_and(|shared| {
        shared.highest_node_id() == FOUNDER
            && shared.invites().is_empty()
            && shared.directory().is_home()
    })
}

/// Whether the data is that of a server at the address of `settings`, whose cluster never had another member.
///
/// # Errors
///
/// The data is missing or unreadable.
pub fn is_lone_founder(settings: &Settings) -> Result<bool, StartError> {
    let known = super::listed_member::last_known_config(&settings.data)?;
    let is_here = known
        .members()
        .iter()
        .all(|member| member.peer == settings.member.peer);
    Ok(is_here && known.highest_node_id() == FOUNDER && known.directory().is_empty())
}

pub(super) fn warn_if_founded_alone(dir: &Path) {
    if is_founded_alone(dir) {
        tracing::warn!(
            "this server joins no cluster: it serves one that it founded alone. To join another, stop it, save its data \
             with `tenure snapshot save FILE --data DIR`, and empty the directory"
        );
    }
}

/// Stops such a server if the foreign cluster at `address` has the authority that its invitation names. The
/// start would have failed if that cluster had answered then.
pub(crate) async fn stop_if_invited_by(
    address: String,
    proof: Option<JoinCredential>,
    dir: PathBuf,
    node: NodeSender,
) {
    let Some(dialer) = proof.as_ref().and_then(join::dialer_to_inviter) else {
        return;
    };
    let is_invited = dialer.dial(&address, ANSWER_TIMEOUT).await.is_ok();
    if is_invited && is_founded_alone(&dir) {
        node.stop_with_error(HostError::InvitedElsewhere(address))
            .await;
    }
}
