//! Turns the events of the node into log lines, metrics and the published configuration.

use super::{Host, NodeInterface, Status};
use crate::peer_transport::Peers;
use crate::storage_traits::Log;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Ballot, NodeId, Slot, TraceId};
use tenure_core::config::{Config, Membership};
use tenure_core::node::NodeView;
use tenure_core::node::output::{BadProofTarget, OperatorEvent};
use tenure_core::protocol::key::Key;
use tenure_rt::clock;

impl<N: NodeInterface, L: Log, P: Peers> Host<N, L, P> {
    pub(super) fn on_config_changed(&mut self, config: Config) {
        let shared = config.shared();
        self.callers.metrics.zones.update_zone_series(shared);
        let config_version = shared.version();
        let by = shared.history().next_back().map_or("", |past| &past.by);
        tracing::info!(%config_version, by, "the shared configuration changed");
        self.audit.log_changes(shared);
        if let Some(publisher) = &self.publisher {
            publisher.publish(config);
        }
    }

    pub(super) fn on_operator_event(&mut self, note: OperatorEvent) {
        // A crash may have come before the first line about an entry, so these are marked and not left out.
        let replayed = self.replays_upto.map(|_| true);
        match note {
            OperatorEvent::Reverted { peer, acked, upto } => tracing::error!(
                %peer, %acked, %upto,
                "a server lost data that its disk had acknowledged: replace it. Its acknowledgements do not count"
            ),
            OperatorEvent::Epoch { membership } => log_new_epoch(&membership),
            OperatorEvent::HandingOver { to, why: reason } => {
                tracing::info!(%to, why = ?reason, "this leader transfers its lead");
            }
            OperatorEvent::Decided { slot, took, traces } => log_slot_latency(slot, took, &traces),
            OperatorEvent::Ended(ended) => self.callers.metrics.zones.on_grant_ended(&ended),
            OperatorEvent::WrongProof { of, times } => log_bad_proofs(&of, times),
            OperatorEvent::Audited(audited) => self.audit.log(&audited, clock::now()),
            // Every server logs the commands of operators.
            OperatorEvent::Forced { keys, fence, cause } => tracing::warn!(
                locks = ?lock_names(&keys), %fence, by = ?cause.by, reason = ?cause.reason, replayed,
                "an operator took a lock from its holder, which may still rely on it"
            ),
            OperatorEvent::Revoked {
                keys,
                fence,
                left,
                cause,
            } => tracing::info!(
                locks = ?lock_names(&keys), %fence, ?left, by = ?cause.by, reason = ?cause.reason, replayed,
                "an operator revoked a lock: its holder has time to finish"
            ),
            OperatorEvent::Killed { session, cause } => tracing::warn!(
                session = %session.to_hex(), by = ?cause.by, reason = ?cause.reason, replayed,
                "an operator ended a session, whose client may still rely on its locks"
            ),
            OperatorEvent::ClockOff { node, ahead_ms } => {
                tracing::error!(%node, ahead_ms, "the clock of a server is wrong: correct it");
            }
            OperatorEvent::KeepsLeading { to } => {
                let to = to.map(NodeId::get);
                tracing::warn!(to, "this leader stays: no other server can take over");
                self.keeps_leading = true;
            }
            OperatorEvent::Fetching { id, from } => {
                tracing::info!(%id, %from, "this server fetches a snapshot from another one");
            }
            OperatorEvent::Installed { id } => {
                tracing::info!(%id, "a snapshot replaces the log up to its slot");
            }
            OperatorEvent::BadSnapshot { id, from } => {
                tracing::error!(%id, %from, "a snapshot from another server does not match its id");
            }
            OperatorEvent::SnapshotFailed { id } => {
                tracing::warn!(%id, "a snapshot was not stored: the log can't be truncated");
            }
            OperatorEvent::Leading { ballot } => {
                tracing::info!(%ballot, "this server leads");
                self.publish_leader_status(Some(self.me), Some(ballot));
            }
            OperatorEvent::Following { leader } => {
                match leader {
                    Some(leader) => tracing::info!(%leader, "this server follows"),
                    None => tracing::info!("no leader is known"),
                }
                self.publish_leader_status(leader, None);
            }
        }
    }

    fn publish_leader_status(&self, leader: Option<NodeId>, leading: Option<Ballot>) {
        self.status.send_replace(Status { leader, leading });
    }
}

/// Logs the level of the machine, unless it was `logged` already. It is not known before the first
/// entry, and outdated while the log is applied again.
pub(super) fn log_machine_level(logged: &mut Option<Level>, view: &NodeView<'_>) {
    let is_current = view.applied > Slot::default() && view.applied == view.decided;
    let level = view.machine.level();
    if is_current && logged.replace(level) != Some(level) {
        tracing::info!(
            cluster_level = level.get(),
            program_level = Level::LATEST.get(),
            version = env!("CARGO_PKG_VERSION"),
            "the cluster uses the rules of this level"
        );
    }
}

/// Logs that an epoch begins, with its voters.
fn log_new_epoch(membership: &Membership) {
    let voters = membership.seats().iter().map(|seat| seat.node.get());
    let voters: Vec<u64> = voters.collect();
    tracing::info!(epoch = %membership.epoch(), ?voters, "an epoch begins");
}

/// Logs the time that a slot took, for each request in it that has a trace.
fn log_slot_latency(slot: Slot, took: Duration, traces: &[TraceId]) {
    let took_ms = took.as_secs_f64() * 1e3;
    for request in traces {
        tracing::debug!(%request, %slot, took_ms, "a majority has stored the request");
    }
}

/// Logs wrong tokens or secrets, which may be guesses of an attacker.
fn log_bad_proofs(of: &BadProofTarget, times: u64) {
    match of {
        BadProofTarget::Grant { key, fence } => {
            let lock = key.to_string();
            tracing::warn!(lock, %fence, times, "a client sent a wrong token for a lock");
        }
        BadProofTarget::Session(session) => {
            tracing::warn!(%session, times, "a client sent a wrong secret for a session");
        }
    }
}

fn lock_names(keys: &[Key]) -> Vec<String> {
    keys.iter().map(Key::to_string).collect()
}
