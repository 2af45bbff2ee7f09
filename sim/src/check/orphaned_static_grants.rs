//! Checks that no static grant stays without a holder. It has no end of its own, so if no server
//! ever told a client of it, and its claim named no owner, the servers must end it.
//!
//! A server cannot do so for an answer that it never saw: it restarted, or a snapshot replaced the
//! entry. The client's retry or an operator settles such a grant, and it is not checked.

use super::Violations;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_core::base::ids::{Boot, Fence, NodeId};
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::answer::Grant;
use tenure_core::protocol::command::{Command, CommandId, Lifetime, Operation};

/// The agreed time within which healthy servers give such a grant an end.
const SOON: Duration = Duration::from_secs(4);

/// A static claim of which no client has heard that it was granted.
#[derive(Debug, Default)]
struct UndeliveredClaim {
    /// The servers that proposed it.
    servers: BTreeSet<(NodeId, Boot)>,
    /// Its grant while that has no end, and when the log last answered with it.
    endless: Option<(Fence, ClusterTime)>,
}

/// The static claims, by the names of their holders. Simulated clients use each name once.
#[derive(Debug, Default)]
pub struct StaticGrantChecker {
    claims: BTreeMap<Bytes, UndeliveredClaim>,
    unchecked: BTreeSet<Bytes>,
}

impl StaticGrantChecker {
    /// A command was chosen.
    pub fn on_command(&mut self, command: &Command) {
        if let Operation::Acquire(acquire) = &command.operation
            && acquire.life == Lifetime::Static
            && acquire.owner.is_none()
            && !self.unchecked.contains(&acquire.holder)
        {
            let CommandId { node, boot, .. } = command.command_id;
            let claim = self.claims.entry(acquire.holder.clone()).or_default();
            claim.servers.insert((node, boot));
        }
    }

    /// The log answered a claim with this grant, perhaps not for the first time.
    pub fn on_granted(&mut self, grant: &Grant, stamp: ClusterTime) {
        if let Some(claim) = self.claims.get_mut(&grant.holder) {
            claim.endless = grant.remaining_ms.is_none().then_some((grant.fence, stamp));
        }
    }

    /// The log gave a grant an end. Returns whether no client had heard of the grant.
    pub fn on_expiry_set(&mut self, fence: Fence) -> bool {
        let mut claims = self.claims.values_mut();
        claims.any(|claim| claim.endless.take_if(|(of, _)| *of == fence).is_some())
    }

    /// A server answered a client with this grant.
    pub fn on_delivered(&mut self, grant: &Grant) {
        if self.claims.remove(&grant.holder).is_some() {
            self.unchecked.insert(grant.holder.clone());
        }
    }

    /// A server installed a snapshot, and so did not see the answers to its commands.
    pub fn on_snapshot_installed(&mut self, node: NodeId) {
        let proposed = |claim: &UndeliveredClaim| claim.servers.iter().any(|(of, _)| *of == node);
        let skipped = self.claims.extract_if(.., |_, claim| proposed(claim));
        self.unchecked.extend(skipped.map(|(holder, _)| holder));
    }

    /// Checks the grants that are still held, and whose servers are healthy and have not restarted.
    pub fn check_no_ownerless_grant(
        &self,
        now: ClusterTime,
        is_held: impl Fn(Fence) -> bool,
        is_healthy: impl Fn(NodeId, Boot) -> bool,
        errors: &mut Violations,
    ) {
        for (holder, claim) in &self.claims {
            let is_late = |(fence, since)| is_held(fence) && now.since(since) > SOON;
            let mut servers = claim.servers.iter();
            let stays = claim.endless.is_some_and(is_late)
                && servers.all(|(node, boot)| is_healthy(*node, *boot));
            errors.check(!stays, "a static grant has an owner", || {
                format!("no client heard of the grant of {holder:?}: {claim:?}")
            });
        }
    }
}
