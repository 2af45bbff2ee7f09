//! A client that, as an operator, takes locks from others and ends their sessions; and a client
//! that loses locks that way.

use super::operation::{Op, OpKind};
use super::{Client, ClientContext, ZONE};
use crate::run::coverage::Mark;
use tenure_core::base::ids::{Fence, SessionId};
use tenure_core::node::input::{ClientRequest, Query, Verify};
use tenure_core::protocol::answer::TakenGrant;
use tenure_core::protocol::command::{Cause, Force, Kill, RetryIdentity};
use tenure_core::protocol::key::Key;

/// How often an operator ends the session of a grant instead of the grant.
const KILL_PPM: u64 = 300_000;
/// How often an operator gives the holder time, and how much at most, in milliseconds.
const REVOKE_PPM: u64 = 500_000;
const AFTER_MS_MAX: u64 = 20_000;

impl Client {
    /// Takes a grant that the client saw, which may have ended since, or one of its own. If the
    /// grant belongs to a session, the client sometimes ends the session instead. Returns whether
    /// it did.
    pub(super) fn maybe_force_release(&mut self, scene: &mut ClientContext<'_>) -> bool {
        if self.knobs.force_ppm == 0 || !self.force_rand.chance(self.knobs.force_ppm) {
            return false;
        }
        let Some((key, fence, session)) = self.random_seen_grant() else {
            return false;
        };
        let cause = Cause {
            by: format!("client-{}", self.index),
            reason: "for a test".to_owned(),
        };
        let (doing, request) = match session.filter(|_| self.force_rand.chance(KILL_PPM)) {
            Some(session) => (OpKind::Kill, ClientRequest::Kill(Kill { session, cause })),
            None => {
                let force = Force {
                    key,
                    fence,
                    after_ms: self.random_revoke_delay_ms(),
                    cause,
                };
                (OpKind::Force, ClientRequest::Force(force))
            }
        };
        let name = RetryIdentity::Key(self.next_request_id());
        self.start_operation(doing, name, request, scene);
        true
    }

    /// Some clients of pools verify a grant that they have revoked.
    pub(super) fn maybe_verify_revoked(&mut self, op: &Op, scene: &mut ClientContext<'_>) {
        if let ClientRequest::Force(force) = &op.request.body
            && self.rand.chance(self.knobs.pool_ppm)
        {
            let verify = Verify::fence(force.key.clone(), force.fence);
            let request = ClientRequest::Read(Query::Verify(verify));
            self.start_operation(
                OpKind::Verify { until: 0 },
                RetryIdentity::None,
                request,
                scene,
            );
        }
    }

    /// The time that the holder gets; none if the operator takes the grant at once.
    fn random_revoke_delay_ms(&mut self) -> Option<u64> {
        let waits = self.force_rand.chance(REVOKE_PPM);
        waits.then(|| self.force_rand.below(AFTER_MS_MAX))
    }

    fn random_seen_grant(&mut self) -> Option<(Key, Fence, Option<SessionId>)> {
        let own = self.held.iter().map(|held| {
            let proof = &held.proof;
            (proof.key.clone(), held.fence, proof.session)
        });
        let all: Vec<_> = self.seen_grants.iter().cloned().chain(own).collect();
        let index = self.force_rand.index(all.len().max(1));
        all.get(index).cloned()
    }

    /// A keep-alive tells which grants of the session operators took or revoked.
    pub(super) fn on_grants_forced(&mut self, taken: &[TakenGrant], scene: &mut ClientContext<'_>) {
        if let Some(session) = &mut self.session {
            session.forced = taken.to_vec();
        }
        for taken in taken {
            let is_gone = taken.remaining_ms == 0;
            let mark = [Mark::ToldToGiveBack, Mark::ToldOfTaken][usize::from(is_gone)];
            scene.marks.hit(mark);
            if is_gone {
                scene.checkers.validity.on_abandoned(ZONE, taken.fence);
                self.held.retain(|held| held.fence != taken.fence);
            }
        }
    }
}
