//! Refusals between servers, and when they stop this server.
//!
//! It stops only when so many voters refuse it that the others are no quorum. A single wrong voter
//! stops no server. It also stops when it meets a cluster that was restored from a backup of its own.

use super::{MeshState, lock};
use crate::peer_link::LinkError;
use std::collections::BTreeMap;
use tenure_core::base::ids::{ClusterId, NodeId};
use tenure_core::config::{Config, Membership};
use tenure_core::wire::peer::HelloRefusal;
use tenure_host::HostError;
use tenure_host::metrics::ConnectionRefusal;
use tenure_rt::tls::is_other_cluster_error;

/// How many refusals are remembered, so that each is logged only once. Unknown servers may use any
/// number.
const LOGGED_MAX: usize = 64;

/// The latest refusals.
#[derive(Debug, Default)]
pub(super) struct HelloRefusalLog {
    /// What was logged about each peer, since one that tries again is refused for the same reason.
    /// None stands for another token key.
    logged: Vec<(NodeId, Option<HelloRefusal>)>,
    /// The members that refuse this server, with the reason. A member is removed when it admits
    /// this server.
    refused_by: BTreeMap<NodeId, HelloRefusal>,
}

impl HelloRefusalLog {
    /// `peer` and this server have admitted each other.
    pub(super) fn clear_peer_refusals(&mut self, peer: NodeId) {
        self.logged.retain(|(node, _)| *node != peer);
        self.refused_by.remove(&peer);
    }

    /// Whether this has not been logged yet.
    fn mark_logged(&mut self, peer: NodeId, refusal: Option<HelloRefusal>) -> bool {
        let entry = (peer, refusal);
        if self.logged.contains(&entry) {
            return false;
        }
        if self.logged.len() >= LOGGED_MAX {
            self.logged.clear();
        }
        self.logged.push(entry);
        true
    }

    /// Why this server can never serve, if enough voters refuse it or are forked from it. Other
    /// servers that this one refuses do not count. Neither an unknown server nor a single forked or
    /// faulty voter must stop servers that agree.
    fn fatal_error(&self, config: &Config) -> Option<HostError> {
        // Until a new member's log has advanced, it counts the voters of the first configuration,
        // which may be gone. So the latest ones are checked, too.
        let latest = config.shared().membership();
        let mut voters = [config.membership(), &latest].into_iter();
        voters.find_map(|voters| self.fatal_error_for_voters(voters, config))
    }

    fn fatal_error_for_voters(&self, voters: &Membership, config: &Config) -> Option<HostError> {
        let me = config.me();
        let knows_itself = config.shared().member(me).is_some();
        let is_final = |refusal: &HelloRefusal| match refusal {
            // An operator may still approve this server.
            HelloRefusal::NotApproved { .. } => false,
            // Another server is at the member's address. The address is wrong, and can be
            // corrected.
            HelloRefusal::NotMe { .. } | HelloRefusal::Cluster { .. } => false,
            // A new member may connect before the others know of it.
            HelloRefusal::UnknownMember { .. } => knows_itself,
            HelloRefusal::Version { .. }
            | HelloRefusal::Incarnation { .. }
            | HelloRefusal::OldBoot { .. }
            | HelloRefusal::Forked { .. }
            | HelloRefusal::Removed { .. }
            | HelloRefusal::Stands { .. } => true,
        };
        let votes = |node| voters.role(node).is_some();
        let counts = |(node, cause): &(&NodeId, &HelloRefusal)| votes(**node) && is_final(cause);
        let refusing: Vec<_> = self.refused_by.iter().filter(counts).collect();
        if voters.seats().len() - refusing.len() >= voters.quorum() {
            return None;
        }
        let is_removed =
            |(_, cause): &&(_, &HelloRefusal)| matches!(cause, HelloRefusal::Removed { .. });
        let removed = refusing.iter().find(is_removed);
        let (_, cause) = removed.or_else(|| refusing.last())?;
        let reason = format!("{} members refuse server {me}: {cause}", refusing.len());
        Some(match removed {
            Some(_) => HostError::Removed(reason),
            None => HostError::Failed(reason),
        })
    }
}

/// The cluster of the other server, if a connection ended because it is not this one's.
const fn foreign_cluster_id(ended: &LinkError) -> Option<ClusterId> {
    match ended {
        LinkError::Refused(HelloRefusal::Cluster { found: other, .. })
        | LinkError::RefusedByPeer {
            refusal: HelloRefusal::Cluster {
                expected: other, ..
            },
            ..
        } => Some(*other),
        _ => None,
    }
}

impl MeshState {
    /// Logs why a connection ended. A refusal is an error in a configuration and is logged once. If
    /// no quorum admits this server, it stops.
    pub(super) async fn report_link_end(
        &self,
        peer: Option<NodeId>,
        address: impl std::fmt::Display,
        ended: &LinkError,
    ) {
        let name = peer.map(|peer| format!("server {peer}"));
        let name = name.as_deref().unwrap_or("an unknown server");
        let own = self.published.current().cluster();
        let other = foreign_cluster_id(ended);
        if let Some(successor) = other.filter(|other| other.succeeds(own)) {
            return self
                .sender
                .stop_with_error(HostError::Superseded(successor))
                .await;
        }
        let is_predecessor = other.is_some_and(|other| own.succeeds(other));
        match ended {
            LinkError::Refused(refusal) | LinkError::RefusedByPeer { refusal, .. } => {
                let is_news =
                    lock(&self.refusals).mark_logged(peer.unwrap_or_default(), Some(*refusal));
                let waits = matches!(refusal, HelloRefusal::NotApproved { .. });
                match (is_news, waits) {
                    (true, true) => tracing::warn!("{name} at {address}: {ended}"),
                    (true, false) if is_predecessor => tracing::error!(
                        "{name} at {address} belongs to the cluster that this one was restored from, and may grant the \
                         same locks: make sure that it has stopped. If this restore is only a test, stop this server instead"
                    ),
                    (true, false) => tracing::error!("{name} at {address}: {ended}"),
                    (false, _) => {}
                }
                if let LinkError::Refused(_) = ended {
                    self.sender
                        .refused_connections_metric()
                        .count(ConnectionRefusal::PeerRefused);
                }
                if let (LinkError::RefusedByPeer { refusal, .. }, Some(peer)) = (ended, peer) {
                    self.on_refused_by(peer, *refusal).await;
                }
            }
            LinkError::Stopped(_) => {}
            LinkError::Io(error) if is_other_cluster_error(error) => {
                // This is an error in a configuration too, and is logged once.
                if lock(&self.refusals).mark_logged(peer.unwrap_or_default(), None) {
                    tracing::error!("{name} at {address}: {error}");
                }
            }
            LinkError::Io(_)
            | LinkError::TimedOut
            | LinkError::Closed
            | LinkError::CertificateInvalid => {
                tracing::debug!("{name} at {address}: {ended}");
            }
            LinkError::Frame(_) | LinkError::UnexpectedFrame => {
                self.sender
                    .refused_connections_metric()
                    .count(ConnectionRefusal::PeerBadProtocol);
                tracing::warn!("{name} at {address}: {ended}");
            }
        }
    }

    /// Records that a member refuses this server. Stops this server if so many members do that it
    /// can never serve.
    pub(super) async fn on_refused_by(&self, at: NodeId, refusal: HelloRefusal) {
        let config = self.published.current();
        let verdict = {
            let mut refusals = lock(&self.refusals);
            refusals.refused_by.insert(at, refusal);
            refusals.fatal_error(&config)
        };
        if let Some(error) = verdict {
            self.sender.stop_with_error(error).await;
        }
    }
}

#[cfg(test)]
mod tests;
