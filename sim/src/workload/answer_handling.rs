//! How a client reacts to answers.

use super::operation::{Op, OpKind};
use super::pools::keeps_search_hashes;
use super::{Client, ClientAction, ClientContext, Session, WakeReason, ZONE, lease_validity_ns};
use crate::Nanos;
use crate::check::Checkers;
use crate::check::call_history::{Call, CallOutcome};
use crate::run::coverage::Mark;
use crate::scenario::MS;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Fence, SessionId, Slot, Tag, TicketId};
use tenure_core::config::Principal;
use tenure_core::node::input::{ClientRequest, Token};
use tenure_core::node::output::{Failure, QueryResult, Reply};
use tenure_core::protocol::answer::{Answer, Refusal, TakenGrant};
use tenure_core::protocol::command::{Lifetime, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::query::{LockView, Verdict};

/// How soon a client asks another server if one is not ready.
const ELSEWHERE_AFTER: Nanos = 20 * MS;

/// A claim that waits gets further replies.
const fn is_last_reply(reply: &Reply) -> bool {
    !matches!(
        reply,
        Reply::Decided {
            answer: Answer::Queued { .. } | Answer::Offered { .. },
            ..
        }
    )
}

impl Client {
    /// An answer arrived. The client reacts, and shows it to the checkers.
    pub fn on_reply(&mut self, tag: Tag, reply: &Reply, scene: &mut ClientContext<'_>) {
        self.rand.seek_to_time(scene.now);
        let Some(attempt) = self.attempts.get(&tag.request).copied() else {
            return;
        };
        if tag.conn != self.connection_id() {
            return;
        }
        if is_last_reply(reply) {
            self.attempts.remove(&tag.request);
        }
        match reply {
            Reply::Decided {
                answer,
                token,
                slot,
                ..
            } => {
                self.last_slot = self.last_slot.max(*slot);
                self.check_log_order(attempt.op, *slot, scene);
                self.on_log_answer(attempt.op, answer, *token, *slot, scene);
            }
            Reply::Resumed => {
                scene.marks.hit(Mark::SessionResumed);
                self.finish_operation(attempt.op, scene);
            }
            Reply::Read(point, result) => {
                self.on_query_result(attempt.op, attempt.min_slot, point.slot, result, scene)
            }
            Reply::Failed(failure) => self.on_request_failed(attempt.op, failure, scene),
        }
    }

    fn on_query_result(
        &mut self,
        id: u64,
        began: Slot,
        slot: Slot,
        result: &QueryResult,
        scene: &mut ClientContext<'_>,
    ) {
        match result {
            QueryResult::Lock(view) => {
                self.on_lock_read(view, began, slot, scene);
                let fences = view.holders.iter().map(|holder| holder.fence).collect();
                if let Some(op) = self.finish_operation(id, scene) {
                    self.record_call(&view.key, &op, CallOutcome::Read { fences }, scene);
                }
            }
            QueryResult::Verdict(checked) => {
                self.on_verified(id, &checked.verdict, began, slot, scene);
                self.finish_operation(id, scene);
            }
            QueryResult::Events(page) => self.on_lock_event_page(id, page, scene),
            QueryResult::Position(position) => self.on_queue_position(id, position.as_ref(), scene),
            QueryResult::DryRun(outcome) => {
                self.on_dry_run_answered(id, outcome, began, slot, scene)
            }
            QueryResult::Locks(page) => self.on_list_page(id, page, began, slot, scene),
            QueryResult::OwnedGrant(proof) => {
                self.on_owned_grant_found(id, proof.as_ref(), slot, scene)
            }
            _ => drop(self.finish_operation(id, scene)),
        }
    }

    /// An answer to a request that began after another answer comes later in the log.
    fn check_log_order(&self, id: u64, slot: Slot, scene: &mut ClientContext<'_>) {
        if let Some(op) = self.ops.get(&id) {
            scene.checkers.errors.check(
                slot > op.min_slot,
                "what is asked after an answer stands behind it",
                || format!("{:?} at {slot}, asked after {}", op.kind, op.min_slot),
            );
        }
    }

    /// Reports a call to the linearizability checker, which does not see the log.
    fn record_call(&self, key: &Key, op: &Op, outcome: CallOutcome, scene: &mut ClientContext<'_>) {
        scene.checkers.calls.on_answer(Call {
            client: self.index,
            key: key.clone(),
            called: op.began,
            returned: Some(scene.now),
            outcome,
        });
    }

    pub(super) fn finish_operation(
        &mut self,
        id: u64,
        scene: &mut ClientContext<'_>,
    ) -> Option<Op> {
        self.acked += 1;
        self.abandon_operation(id, scene)
    }

    pub(super) fn on_lock_read(
        &mut self,
        view: &LockView,
        began: Slot,
        slot: Slot,
        scene: &mut ClientContext<'_>,
    ) {
        scene.marks.hit(Mark::ReadAnswered);
        scene
            .marks
            .hit_if(!view.holders.is_empty(), Mark::ReadOfHeld);
        let checkers = &mut *scene.checkers;
        checkers
            .replay
            .reads
            .on_read(began, slot, ZONE, view, &mut checkers.errors);
        checkers
            .replay
            .check_metadata_read(slot, ZONE, view, &mut checkers.errors);
        if let Some(metadata) = &view.card {
            self.versions.insert(view.key.clone(), metadata.version);
        }
        self.remember_last_waiter(view);
        for holder in &view.holders {
            if self.seen_grants.len() < 8 && self.held.iter().all(|held| held.fence != holder.fence)
            {
                self.seen_grants
                    .push((view.key.clone(), holder.fence, holder.session));
            }
        }
    }

    /// A client asked whether a grant holds. The answer must agree with the log, and show no grant
    /// to a client with a forged proof.
    fn on_verified(
        &mut self,
        id: u64,
        verdict: &Verdict,
        began: Slot,
        slot: Slot,
        scene: &mut ClientContext<'_>,
    ) {
        scene.marks.hit(Mark::Verified);
        let checkers = &mut *scene.checkers;
        let reads = &checkers.replay.reads;
        let errors = &mut checkers.errors;
        reads.on_verify_answered(began, slot, ZONE, verdict, errors);
        checkers
            .replay
            .check_revocation_reported(slot, ZONE, verdict, errors, scene.marks);
        let Some(op) = self.ops.get(&id) else {
            return;
        };
        errors.check(
            !matches!(op.kind, OpKind::Forge) || verdict.held.is_none(),
            "only a client with the proof releases",
            || format!("a forged token was answered {verdict:?}"),
        );
        let local = self.clock.read(scene.now).as_nanos() + errors.clock_slack;
        let (OpKind::Verify { until }, None) = (&op.kind, &verdict.held) else {
            return;
        };
        // If the client believed in the grant when it asked and still does, the grant held in
        // between.
        let held = |held: &super::HeldGrant| {
            held.fence == verdict.fence && held.until > local && !held.releasing
        };
        let is_taken = checkers.validity.is_forced(ZONE, verdict.fence);
        errors.check(
            *until <= local || !self.held.iter().any(held) || is_taken,
            "nothing ends while its holder relies on it",
            || format!("{} holds no more for a third party", verdict.fence),
        );
    }

    fn on_queued(&mut self, id: u64, ticket: TicketId, slot: Slot, scene: &mut ClientContext<'_>) {
        let Some(op) = self.ops.get_mut(&id) else {
            return;
        };
        op.ticket = Some(ticket);
        op.queued = slot;
        if op.request.timing.asks_again {
            scene
                .checkers
                .replay
                .offers
                .on_repeatable_queued(ticket, slot, scene.now);
        }
    }

    /// Repeats the claim. Some clients of pools are slow, and do so only with their next retry.
    fn on_offered(&mut self, id: u64, scene: &mut ClientContext<'_>) {
        if self.knobs.pool_ppm == 0 || self.rand.chance(600_000) {
            scene.marks.hit(Mark::ClaimRepeatedForOffer);
            self.send_attempt(id, scene);
        }
    }

    fn on_log_answer(
        &mut self,
        id: u64,
        answer: &Answer,
        token: Option<Token>,
        slot: Slot,
        scene: &mut ClientContext<'_>,
    ) {
        match answer {
            Answer::Queued { ticket, .. } => return self.on_queued(id, *ticket, slot, scene),
            Answer::Offered { .. } => return self.on_offered(id, scene),
            _ => {}
        }
        let Some(op) = self.finish_operation(id, scene) else {
            return;
        };
        if matches!(op.kind, OpKind::Booking) {
            return;
        }
        self.record_answer_as_calls(&op, answer, scene);
        if let OpKind::Convert(change) = &op.kind {
            self.on_converted(change, answer, token, op.first_sent, scene);
        } else if let OpKind::ConvertToSame(fence) = op.kind {
            self.on_converted_to_same(fence);
        }
        let errors = &mut scene.checkers.errors;
        errors.check(
            !matches!(op.kind, OpKind::Forge) || matches!(answer, Answer::Refused(_)),
            "only a client with the proof releases",
            || format!("a forged proof was answered {answer:?}"),
        );
        match answer {
            Answer::Granted(grant) => {
                scene.marks.hit(Mark::Granted);
                match token {
                    Some(_) if matches!(op.kind, OpKind::Convert(_)) => {}
                    Some(token) => self.on_granted(grant, token, op.first_sent, scene),
                    None => errors.record("a grant has its token", grant.fence.to_string()),
                }
                self.maybe_reuse_key(&op, scene);
            }
            Answer::Renewed {
                fence,
                ttl_ms,
                renewal,
                ..
            } => self.on_renewed(*fence, *ttl_ms, *renewal, op.first_sent, slot, scene),
            Answer::Released { entered: 1.., .. } => {}
            Answer::Released { fence, already, .. } => {
                let mark = [Mark::Released, Mark::ReleasedAlready][usize::from(*already)];
                scene.marks.hit(mark);
                self.held.retain(|held| held.fence != *fence);
            }
            Answer::Transferred { fence, .. } => {
                scene.marks.hit(Mark::HandedOn);
                self.held.retain(|held| held.fence != *fence);
            }
            Answer::Cancelled { .. } => scene.marks.hit(Mark::Cancelled),
            Answer::SessionOpened { session, ttl_ms } => {
                self.on_session_opened(*session, *ttl_ms, token, op.first_sent, scene);
            }
            Answer::KeptAlive {
                session,
                ttl_ms,
                taken,
            } => {
                self.on_kept_alive(*session, taken, op.first_sent, *ttl_ms, slot, scene);
            }
            Answer::SessionClosed { session } => self.on_session_closed(*session, scene),
            Answer::Configured { config_version } => {
                self.config_seen = self.config_seen.max(config_version.change)
            }
            Answer::Forced { hard: false, .. } => self.maybe_verify_revoked(&op, scene),
            Answer::Refused(refusal) => self.on_refused(&op, refusal, scene),
            _ => self.on_item_answer(&op, answer, scene),
        }
    }

    fn record_answer_as_calls(&mut self, op: &Op, answer: &Answer, scene: &mut ClientContext<'_>) {
        match (answer, &op.request.body) {
            // Of a re-entrant grant only the first entry counts as a grant, and only the last
            // release as a release.
            (Answer::Granted(grant), _) if !self.is_first_grant_answer(grant) => {}
            (Answer::Released { entered: 1.., .. }, _) => {}
            // No client may have been told of the grant. The release stays a call without an answer.
            (Answer::Released { .. }, _) if matches!(op.kind, OpKind::ReleaseWithoutBelief) => {}
            (Answer::Granted(grant), _) => {
                let op = &self.backdate_to_first_claim(op, grant);
                for part in grant.parts.iter() {
                    let outcome = CallOutcome::Granted {
                        fence: grant.fence,
                        mode: part.mode,
                        endless: grant.life == Lifetime::Static && grant.remaining_ms.is_none(),
                    };
                    self.record_call(&part.key, op, outcome, scene);
                }
            }
            (Answer::Converted { .. }, _) if matches!(op.kind, OpKind::ConvertToSame(_)) => {}
            (Answer::Converted { fence }, ClientRequest::Convert(convert)) => {
                for part in convert.parts.iter() {
                    let fence = *fence;
                    let mode = part.mode;
                    self.record_call(&part.key, op, CallOutcome::Converted { fence, mode }, scene);
                }
            }
            (
                Answer::Released { fence, .. } | Answer::Transferred { fence, .. },
                ClientRequest::Release { proof, .. }
                | ClientRequest::ReleaseAtLeast { proof, .. }
                | ClientRequest::Transfer { proof, .. },
            ) => {
                let fence = *fence;
                let already = matches!(answer, Answer::Released { already: true, .. });
                let outcome = || CallOutcome::Released {
                    fence,
                    was_ended: already,
                };
                let held = self.held.iter().find(|held| held.fence == fence);
                match held {
                    Some(held) => {
                        for part in held.parts.iter() {
                            self.record_call(&part.key, op, outcome(), scene);
                        }
                    }
                    None => self.record_call(&proof.key, op, outcome(), scene),
                }
            }
            (
                Answer::Completed { .. } | Answer::AttemptFailed { .. },
                ClientRequest::Complete { proof }
                | ClientRequest::FailAttempt { proof }
                | ClientRequest::ReportFailure { proof, .. },
            ) => {
                let fence = proof.fence;
                let already = false;
                self.record_call(
                    &proof.key,
                    op,
                    CallOutcome::Released {
                        fence,
                        was_ended: already,
                    },
                    scene,
                );
            }
            (_, _) => {}
        }
    }

    pub(super) fn extend_grant_validity(
        &mut self,
        fence: Fence,
        until: u64,
        slot: Slot,
        scene: &mut ClientContext<'_>,
    ) {
        let until_true = self.valid_until(scene, until);
        if let Some(held) = self.held.iter_mut().find(|held| held.fence == fence)
            && !held.releasing
        {
            held.until = held.until.max(until);
            let checkers = &mut *scene.checkers;
            checkers
                .validity
                .on_extended(ZONE, fence, until_true, slot, &mut checkers.errors);
        }
    }

    /// Whether this is the client's present session. A late answer may be about an earlier one.
    fn is_current_session(&self, session: SessionId) -> bool {
        self.session.as_ref().is_some_and(|mine| mine.id == session)
    }

    fn on_kept_alive(
        &mut self,
        id: SessionId,
        taken: &[TakenGrant],
        first_sent: u64,
        ttl_ms: u64,
        slot: Slot,
        scene: &mut ClientContext<'_>,
    ) {
        scene.marks.hit(Mark::KeptAlive);
        if !self.is_current_session(id) {
            return;
        }
        self.on_grants_forced(taken, scene);
        let Some(session) = &mut self.session else {
            return;
        };
        let until = |ms| first_sent.saturating_add(lease_validity_ns(ms));
        session.until = session.until.max(until(ttl_ms));
        let mine = self
            .held
            .iter()
            .filter(|held| held.life == Lifetime::Session);
        let fences: Vec<Fence> = mine.map(|held| held.fence).collect();
        for fence in fences {
            // The client may believe in a revoked grant until its end.
            let revoked = taken.iter().find(|taken| taken.fence == fence);
            let ms = revoked.map_or(ttl_ms, |revoked| revoked.remaining_ms.min(ttl_ms));
            self.extend_grant_validity(fence, until(ms), slot, scene);
        }
    }

    fn on_session_opened(
        &mut self,
        id: SessionId,
        ttl_ms: u64,
        secret: Option<Token>,
        first_sent: u64,
        scene: &mut ClientContext<'_>,
    ) {
        scene.marks.hit(Mark::SessionOpened);
        // The server may have lost the connection to this client since it opened the session. Until
        // the first keep-alive the client can rely only on the grace period.
        let grace_ms = self.session_grace_ms();
        let sure_ms = ttl_ms.min(grace_ms.unwrap_or(ttl_ms));
        self.session = Some(Session {
            id,
            secret,
            ttl_ms,
            until: first_sent.saturating_add(lease_validity_ns(sure_ms)),
            closing: false,
            forced: Vec::new(),
        });
        self.next_seq = 0;
        self.open_seqs.clear();
        let pause_ms = grace_ms.map_or(ttl_ms / 4, |_| 0);
        let at = scene.now + pause_ms * 1_000_000;
        let reason = WakeReason::KeepAlive;
        scene.actions.push(ClientAction::Wake { at, reason });
    }

    fn on_session_closed(&mut self, session: SessionId, scene: &mut ClientContext<'_>) {
        scene.marks.hit(Mark::SessionClosed);
        if self.is_current_session(session) {
            self.on_session_ended(scene);
        }
    }

    /// The zone had no room for the answer. The client leaves its session to expire, and goes on without it.
    fn on_close_refused(&mut self, op: &Op, scene: &mut ClientContext<'_>) {
        if let ClientRequest::CloseSession { session } = op.request.body
            && self.is_current_session(session)
        {
            self.on_session_ended(scene);
        }
    }

    /// The session has ended, with all its grants and requests.
    fn on_session_ended(&mut self, scene: &mut ClientContext<'_>) {
        self.session = None;
        let mine = self
            .held
            .iter()
            .filter(|held| held.life == Lifetime::Session);
        for held in mine {
            scene.checkers.validity.on_abandoned(ZONE, held.fence);
        }
        self.held.retain(|held| held.life != Lifetime::Session);
        let named = |op: &Op| matches!(op.request.client, RetryIdentity::Session { .. });
        let ended: Vec<u64> = self
            .ops
            .iter()
            .filter(|(_, op)| named(op))
            .map(|(id, _)| *id)
            .collect();
        for id in ended {
            self.abandon_operation(id, scene);
        }
        self.open_seqs.clear();
    }

    /// Whether the session of a request, if it has one, is still open for the client.
    fn is_op_session_open(&self, op: &Op) -> bool {
        let RetryIdentity::Session { id, .. } = op.request.client else {
            return true;
        };
        let session = self.session.as_ref();
        session.is_some_and(|session| session.id == id && !session.closing)
    }

    /// Checks that a wait was cancelled only because the client cancelled it, disconnected or
    /// closed its session. A claim from level 1 also ends if its server misses an offer.
    fn check_cancellation(&self, op: &Op, checkers: &mut Checkers) {
        let is_requested = op.cancelling || op.disconnected || !self.is_op_session_open(op);
        checkers.errors.check(
            is_requested || checkers.replay.was_at_level_1(op.min_slot),
            "a client that waits is not cancelled",
            || format!("client {} waited, and never hung up", self.index),
        );
    }

    fn on_refused(&mut self, op: &Op, refusal: &Refusal, scene: &mut ClientContext<'_>) {
        let may_reuse_keys = keeps_search_hashes(scene);
        let errors = &mut scene.checkers.errors;
        let local = self.clock.read(scene.now).as_nanos() + errors.clock_slack;
        match (&op.kind, refusal) {
            (
                OpKind::Renew { fence } | OpKind::Release { fence } | OpKind::Transfer { fence },
                Refusal::NotHeld,
            ) => {
                let is_relied_on = |held: &super::HeldGrant| {
                    held.fence == *fence && held.until > local && !held.releasing
                };
                errors.check(
                    !self.held.iter().any(is_relied_on)
                        || scene.checkers.validity.is_forced(ZONE, *fence),
                    "nothing ends while its holder relies on it",
                    || format!("client {} was told that {fence} is not held", self.index),
                );
                self.held.retain(|held| held.fence != *fence);
            }
            (OpKind::Acquire(_), Refusal::Cancelled) => self.check_cancellation(op, scene.checkers),
            (OpKind::Open, Refusal::SessionGone) => {}
            (_, Refusal::SessionGone | Refusal::SessionKilled) => {
                self.on_session_refused(op, refusal, local, scene);
            }
            (
                OpKind::Transfer { fence },
                Refusal::Held { .. }
                | Refusal::NoSuchTicket
                | Refusal::TicketHasLimits
                | Refusal::Entered { .. }
                | Refusal::Converting
                | Refusal::Revoked
                | Refusal::Tainted { .. }
                | Refusal::Owned { .. }
                | Refusal::ZoneClosed,
            ) => {
                scene.marks.hit(Mark::NotHandedOn);
                self.on_transfer_refused(*fence, scene);
            }
            (OpKind::Configure, Refusal::ConfigMoved { now }) => {
                self.config_seen = self.config_seen.max(now.change);
            }
            (OpKind::Close, Refusal::Quota { .. }) => self.on_close_refused(op, scene),
            (OpKind::Forge, _) => {}
            (_, Refusal::RequestIdReused) => errors.check(
                may_reuse_keys,
                "an upgrade does not turn a retry into another request",
                || format!("client {}: {:?}", self.index, op.kind),
            ),
            (_, Refusal::Forgotten) => errors.record(
                "a retry gets its answer",
                format!("client {}: {:?} was forgotten", self.index, op.kind),
            ),
            (_, _) => {}
        }
    }

    /// The client was told that its session is gone.
    fn on_session_refused(
        &mut self,
        op: &Op,
        refusal: &Refusal,
        local: u64,
        scene: &mut ClientContext<'_>,
    ) {
        let errors = &mut scene.checkers.errors;
        let named = match (&op.request.body, op.request.client) {
            (ClientRequest::KeepAlive { session } | ClientRequest::CloseSession { session }, _) => {
                Some(*session)
            }
            (_, RetryIdentity::Session { id, .. }) => Some(id),
            (_, RetryIdentity::None | RetryIdentity::Key(_)) => None,
        };
        let Some(session) = &self.session else {
            return;
        };
        if named.is_some_and(|id| id != session.id) {
            return;
        }
        let is_killed = scene.checkers.replay.is_session_killed(session.id);
        errors.check(
            session.closing || session.until <= local || is_killed,
            "nothing ends while its holder believes",
            || format!("client {} was told that its session is gone", self.index),
        );
        let is_notified = *refusal == Refusal::SessionKilled;
        scene.marks.hit_if(is_notified, Mark::ToldOfKill);
        errors.check(
            !is_notified || is_killed,
            "a client is told that an operator ended its session",
            || format!("client {} was told that an operator did it", self.index),
        );
        self.on_session_ended(scene);
    }

    /// Clients send only valid requests, but do not know the level of their cluster.
    fn on_refused_as_invalid(&mut self, id: u64, reason: &str, scene: &mut ClientContext<'_>) {
        let is_too_early = reason.contains("upgrade them first")
            && scene.checkers.replay.first_level() < Level::LATEST;
        scene.marks.hit_if(is_too_early, Mark::RefusedBeforeUpgrade);
        let kind = self.abandon_operation(id, scene).map(|op| op.kind);
        let errors = &mut scene.checkers.errors;
        errors.check(is_too_early, "a right request is taken", || {
            format!("{kind:?}: {reason}")
        });
    }

    fn on_request_failed(&mut self, id: u64, failure: &Failure, scene: &mut ClientContext<'_>) {
        let Some(op) = self.ops.get(&id) else {
            return;
        };
        let forged = matches!(op.kind, OpKind::Forge);
        let errors = &mut scene.checkers.errors;
        match failure {
            Failure::BadProof => {
                scene.marks.hit_if(forged, Mark::BadProofRefused);
                errors.check(forged, "the right proof is taken", || {
                    format!("{:?}", op.kind)
                });
                self.finish_operation(id, scene);
                return;
            }
            Failure::Invalid(reason) => return self.on_refused_as_invalid(id, reason, scene),
            Failure::Forbidden(_) if op.ends_if_forbidden() => {
                scene.marks.hit(match op.kind {
                    OpKind::EditTags { .. } => Mark::EditForbidden,
                    _ => Mark::PrefixForbidden,
                });
                self.finish_operation(id, scene);
                return;
            }
            // The client retries until it has the right, or gives up.
            Failure::Unauthenticated(_) | Failure::Forbidden(_)
                if self.principal != Principal::Local =>
            {
                scene
                    .marks
                    .hit(crate::scenario::sign_in::mark_of_refusal(failure));
            }
            Failure::Unauthenticated(_) | Failure::Forbidden(_) | Failure::NoSuchZone => {
                let detail = format!("{:?}: {failure}", op.kind);
                errors.record(
                    "clients that need no rights are refused nothing for want of them",
                    detail,
                );
                return;
            }
            Failure::Busy => {
                scene.marks.hit(Mark::AnsweredBusy);
                // A server accepts few watches. Clients that insist would keep each other waiting.
                if matches!(op.request.body, ClientRequest::Watch(_)) {
                    self.finish_operation(id, scene);
                    return;
                }
            }
            Failure::DiskFull => scene.marks.hit(Mark::AnsweredDiskFull),
            Failure::TooFast | Failure::UserTooFast(_) => {}
            Failure::NotReady(_) | Failure::CutOff => {
                scene.marks.hit(match failure {
                    Failure::CutOff => Mark::AnsweredCutOff,
                    _ => Mark::AnsweredNotReady,
                });
                // Another server may be ready: the client asks it soon, without waiting for its
                // patience to end.
                let attempts = op.sent;
                scene.actions.push(ClientAction::Wake {
                    at: scene.now + ELSEWHERE_AFTER,
                    reason: WakeReason::Retry { op: id, attempts },
                });
            }
            Failure::Late { slot } => return self.on_refused_as_late(id, *slot, scene),
            Failure::Stalled => scene.marks.hit(Mark::AnsweredStalled),
            Failure::NoQuorum => scene.marks.hit(Mark::AnsweredNoQuorum),
            Failure::Unknown => scene.marks.hit(Mark::AnsweredUnknown),
        }
        if op.request.client == RetryIdentity::None && !op.kind.is_read() {
            self.abandon_operation(id, scene);
        }
    }
}
