//! A client that claims again what it holds or already asks for.

use super::operation::{Op, OpKind};
use super::{Client, ClientContext};
use tenure_core::base::ids::Fence;
use tenure_core::node::input::Token;
use tenure_core::protocol::answer::Grant;
use tenure_core::protocol::command::{Acquire, Lifetime, Mode};
use tenure_core::protocol::key::KeyKind;
use tenure_core::protocol::lock_set::{LockSet, Part};

/// The most re-entrant claims that a client has in progress when it sends a further one.
const ENTERING_MAX: usize = 4;

/// The claim of an operation, if it is re-entrant.
fn reentrant_claim(op: &Op) -> Option<&Acquire> {
    match &op.kind {
        OpKind::Acquire(acquire) if acquire.reentrant => Some(acquire),
        _ => None,
    }
}

fn has_common_key(one: &LockSet, other: &LockSet) -> bool {
    one.iter().any(|part| other.of(&part.key).is_some())
}

impl Client {
    /// Claims again the locks of a re-entrant grant or claim, mostly in the same modes, and
    /// sometimes in weaker or stronger ones. Returns whether it did.
    pub(super) fn maybe_reenter(&mut self, scene: &mut ClientContext<'_>) -> bool {
        if self.knobs.reenter_ppm == 0 || !self.rand.chance(self.knobs.reenter_ppm) {
            return false;
        }
        let is_open =
            |held: &&super::HeldGrant| held.entries > 0 && !held.releasing && !held.forgotten;
        let held = self.held.iter().filter(is_open).map(|held| &held.parts);
        let claimed = self.ops.values().filter_map(reentrant_claim);
        let under_way = claimed.clone().count();
        let all: Vec<LockSet> = held
            .chain(claimed.map(|acquire| &acquire.parts))
            .cloned()
            .collect();
        let closing = self.session.as_ref().is_none_or(|session| session.closing);
        if closing || all.is_empty() || under_way >= ENTERING_MAX {
            return false;
        }
        let parts = all[self.rand.index(all.len())].clone();
        if let Some(parts) = self.vary_modes(&parts) {
            self.start_claim(parts.into(), Lifetime::Session, true, scene);
        }
        true
    }

    fn vary_modes(&mut self, parts: &LockSet) -> Option<LockSet> {
        const OTHERS: [Mode; 4] = [
            Mode::Exclusive,
            Mode::Shared,
            Mode::ConcurrentWrite,
            Mode::Null,
        ];
        let mut varied: Vec<Part> = parts.iter().cloned().collect();
        if self.rand.chance(200_000) {
            varied.truncate(1);
        }
        if self.rand.chance(200_000) {
            let index = self.rand.index(varied.len());
            varied[index].mode = OTHERS[self.rand.index(OTHERS.len())];
        }
        if self.rand.chance(100_000) {
            let key = self.keys[self.rand.index(self.keys.len())].clone();
            if parts.of(&key).is_none() && !self.is_holding_or_claiming(&key) {
                let mode = Mode::Shared;
                varied.push(Part { key, mode });
            }
        }
        LockSet::new(varied).ok()
    }

    /// Whether this is the first answer with this grant. Several claims may enter the same one.
    pub(super) fn is_first_grant_answer(&mut self, grant: &Grant) -> bool {
        grant.entered == 0 || self.reported.insert(grant.fence)
    }

    /// Whether a claim is in progress that may enter this grant.
    pub(super) fn is_reentering(&self, fence: Fence) -> bool {
        let held = self.held.iter().find(|held| held.fence == fence);
        let held = held.filter(|held| held.entries > 0);
        let mut ops = self.ops.values().filter_map(reentrant_claim);
        held.is_some_and(|held| ops.any(|acquire| has_common_key(&acquire.parts, &held.parts)))
    }

    /// A claim got a new grant, or entered an existing one.
    pub(super) fn on_granted(
        &mut self,
        grant: &Grant,
        token: Token,
        first_sent: u64,
        scene: &mut ClientContext<'_>,
    ) {
        let fence = grant.fence;
        let Some(held) = self.held.iter_mut().find(|held| held.fence == fence) else {
            self.record_held_grant(grant, token, first_sent, scene);
            if scene.draining && grant.key().kind() == KeyKind::Channel {
                self.release(fence, scene); // other items wait
            }
            return;
        };
        if held.entries > 0 {
            held.entries += 1;
            self.schedule_release(fence, scene);
        }
    }

    /// The operation, dated back to the first claim that may have made the grant. If the grant was
    /// entered before, a claim that is over may have made it at any earlier time.
    pub(super) fn backdate_to_first_claim(&self, op: &Op, grant: &Grant) -> Op {
        let claims = self.ops.values().filter(|other| {
            let entering = reentrant_claim(other);
            grant.entered > 0
                && entering.is_some_and(|other| has_common_key(&other.parts, &grant.parts))
        });
        let began = claims.map(|other| other.began).min();
        let began = began.map_or(op.began, |began| began.min(op.began));
        Op {
            began: if grant.entered > 1 { 0 } else { began },
            ..op.clone()
        }
    }
}
