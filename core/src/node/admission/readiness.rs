//! Decides whether this server may take clients. This depends on how many peers it hears, and on
//! their configurations.
//!
//! A server that is behind, forked or alone could grant nothing without a quorum. It refuses early,
//! so that its clients go to another server instead of waiting here.

use crate::base::ids::{NodeId, Slot};
use crate::base::limits::CONFIG_TIMEOUT;
use crate::base::time::HostTime;
use crate::config::{ConfigRelation, ConfigVersion, Role, SharedConfig};
use crate::machine::StateScope;
use crate::node::Node;
use crate::node::input::ClientRequest;
use crate::node::output::NotReady;
use alloc::collections::BTreeMap;

/// The last report of one peer.
#[derive(Clone, Copy, Debug)]
struct PeerReport {
    /// When the peer counts as gone, unless it reports again.
    expires_at: HostTime,
    version: ConfigVersion,
    /// Since when the peer has reported a newer configuration than this server's.
    ahead_since: Option<HostTime>,
}

/// The reports of all peers.
#[derive(Debug, Default)]
pub(in crate::node) struct PeerReports {
    reports: BTreeMap<NodeId, PeerReport>,
    pub(in crate::node) draining: bool,
    /// The slot up to which entries were decided when this server started. Until it is applied
    /// again, this server's configuration may be outdated.
    decided_at_boot: Slot,
}

impl PeerReports {
    /// For a server that starts with entries decided up to `begun_at`.
    pub(in crate::node) fn new(begun_at: Slot) -> Self {
        Self {
            decided_at_boot: begun_at,
            ..Self::default()
        }
    }

    pub(in crate::node) const fn decided_slot_at_boot(&self) -> Slot {
        self.decided_at_boot
    }

    /// Records the report in a member's ping.
    pub(in crate::node) fn on_ping(
        &mut self,
        now: HostTime,
        peer: NodeId,
        config_version: ConfigVersion,
        shared: &SharedConfig,
    ) {
        if shared.member(peer).is_none() {
            return;
        }
        let is_ahead = shared.relation_of(config_version) == ConfigRelation::Ahead;
        let before = self
            .reports
            .get(&peer)
            .and_then(|report| report.ahead_since);
        let report = PeerReport {
            expires_at: now.plus(shared.election_timeout().silence_max()),
            version: config_version,
            ahead_since: is_ahead.then_some(before.unwrap_or(now)),
        };
        self.reports.insert(peer, report);
    }

    /// The reports of the peers that this server hears.
    fn recent_reports(&self, now: HostTime) -> impl Iterator<Item = (&NodeId, &PeerReport)> {
        let all = self.reports.iter();
        all.filter(move |(_, report)| now < report.expires_at)
    }

    /// Whether this server hears `peer`.
    pub(in crate::node) fn is_reachable(&self, now: HostTime, peer: NodeId) -> bool {
        self.recent_reports(now).any(|(node, _)| *node == peer)
    }

    /// Whether this server hears another one that takes clients, or would if it could.
    fn has_serving_peer(&self, now: HostTime, shared: &SharedConfig) -> bool {
        self.recent_reports(now).any(|(node, _)| {
            let member = shared.member(*node);
            let serves = member.is_some_and(|member| member.role != Role::QuorumOnly);
            serves && !shared.is_draining(*node)
        })
    }

    /// Whether a peer that this server hears has a newer configuration.
    pub(in crate::node) fn has_newer_config(&self, now: HostTime, shared: &SharedConfig) -> bool {
        let mut recent = self.recent_reports(now);
        recent.any(|(_, report)| shared.relation_of(report.version) == ConfigRelation::Ahead)
    }

    /// Why this server takes no clients. None if it does.
    fn not_ready_reason(
        &self,
        now: HostTime,
        shared: &SharedConfig,
        quorum: usize,
    ) -> Option<NotReady> {
        if self.draining {
            return Some(NotReady::Draining);
        }
        // This server counts as a member that agrees.
        let mut members = 1;
        let mut agree = 1;
        let mut mismatch = None;
        for (_, report) in self.recent_reports(now) {
            members += 1;
            match shared.relation_of(report.version) {
                ConfigRelation::Same | ConfigRelation::Behind => agree += 1,
                ConfigRelation::Forked => {
                    mismatch = Some(NotReady::Forked {
                        other: report.version,
                    })
                }
                ConfigRelation::Ahead => {
                    let since = report.ahead_since.unwrap_or(now);
                    if now.since(since) >= shared.election_timeout().extend(CONFIG_TIMEOUT) {
                        mismatch = mismatch.or(Some(NotReady::Behind {
                            newer: report.version,
                        }));
                    }
                }
            }
        }
        // A single peer with another configuration does not stop a quorum that agrees.
        if agree < quorum && mismatch.is_some() {
            return mismatch;
        }
        let required = usize::from(shared.policy().members_min);
        (members < required).then_some(NotReady::Alone {
            members,
            wanted: required,
        })
    }
}

impl NotReady {
    /// Whether this is a reason to refuse `request`. Existing grants must not end because a server
    /// hears too few members. Agreed time goes on, and the other servers may hear as few.
    pub(in crate::node) const fn refuses(&self, request: &ClientRequest) -> bool {
        match self {
            Self::Alone { .. } => request.is_new_work(),
            // A holder can release a lock here, and need not do so at another server.
            Self::Draining | Self::Drained { .. } => {
                request.is_clients() && request.gives_back().is_none()
            }
            Self::Behind { .. } | Self::Forked { .. } | Self::NoFirstCopy => request.is_clients(),
            // This server keeps no claims or sessions, so it would list none.
            Self::OnlyVotes => request.is_clients() || request.lists_live_claims(),
            Self::OtherGroup | Self::NewZone | Self::ZoneMoving => request.is_of_zone(),
        }
    }
}

impl Node {
    /// Why this server takes no clients. None if it does. Linearizable requests would be safe
    /// anyway, but this refuses early, and refuses all requests.
    pub fn not_ready_reason(&self) -> Option<NotReady> {
        if self.machine.scope() == StateScope::Witness {
            return Some(NotReady::OnlyVotes);
        }
        let shared = self.machine.shared_config();
        if !shared.directory().has_first_copy() {
            return Some(NotReady::NoFirstCopy);
        }
        let quorum = self.config.quorum();
        let node = self.config.me();
        // If no other server takes clients, this one serves although it is drained. Otherwise all
        // grants would end.
        let drains = shared.is_draining(node) && self.readiness.has_serving_peer(self.now, shared);
        let drained = drains.then_some(NotReady::Drained { node });
        drained.or_else(|| self.readiness.not_ready_reason(self.now, shared, quorum))
    }
}

#[cfg(test)]
mod tests;
