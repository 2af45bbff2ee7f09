//! Applies a decided entry and answers this server's own callers.

use super::Node;
use super::output::{Failure, HaltReason, OperatorEvent, Output, Reply};
use super::pending_commands::{AbandonedTicket, ProposedCommand, ReplyTo, needs_offer_for_retry};
use crate::base::feature_level::Level;
use crate::base::ids::{Slot, Tag, TicketId, ZoneId};
use crate::entry::Entry;
use crate::machine::{ClaimRef, StateScope};
use crate::protocol::answer::{Answer, Event, Grant, Loss, Refusal};
use crate::protocol::command::{CommandId, Lifetime, Operation, RetryIdentity, UndeliveredGrant};
use crate::protocol::key::KeyKind;
use alloc::boxed::Box;
use alloc::vec::Vec;

pub(super) mod budget;
pub(super) mod state_digests;

/// The number of the request by which a server reports a claim that waited.
const QUEUED_CLAIM_REQUEST: u64 = 0;

impl Node {
    /// Answers the callers that wait for entries which were applied since `before`.
    pub(super) fn notify_after_apply(&mut self, before: Slot) {
        if self.machine.applied() != before && self.machine.unknown_level().is_none() {
            self.notify_replica_applied();
            self.serve_confirmed_reads();
            self.notify_watchers();
        }
    }

    /// Tells the replica the latest agreed time and the last leader. It passes them on to
    /// candidates.
    pub(super) fn notify_replica_applied(&mut self) {
        let stamp = self.machine.stamp();
        let started = self.machine.last_leader_start();
        self.replica.on_applied(stamp, started);
    }

    /// Announces a new configuration, whether it came by the log or by a snapshot.
    pub(super) fn announce_config_if_changed(&mut self) {
        let shared = self.machine.shared_config();
        let known = self.config.shared();
        // A server that has just joined knows the members from a newer configuration than its log
        // has reached.
        let is_newer = shared.version().change > known.version().change;
        let is_same = shared.version() == known.version()
            && shared.leaving_members() != known.leaving_members();
        if is_newer || is_same {
            self.replica.update_shared_config(shared.clone());
        } else if self.replica.config().epoch() == self.config.epoch() {
            return;
        }
        if self.replica.config().epoch() != self.config.epoch() {
            let membership = self.replica.config().membership().clone();
            self.report_operator_event(OperatorEvent::Epoch { membership });
        }
        self.config = self.replica.config().clone();
        self.out.push(Output::Configured {
            config: Box::new(self.config.clone()),
        });
        self.halt_if_removed();
        self.halt_if_role_changed();
    }

    /// Stops this server if an epoch has begun in which it has another role: it keeps the locks and
    /// did not before, or the other way round. The host then opens it again from its disk, in the
    /// new role. Nothing is lost, because no message depended on the old role.
    fn halt_if_role_changed(&mut self) {
        let me = self.config.me();
        let membership = self.config.membership();
        // A server that leaves the cluster does not need to change its role.
        let is_member = self.config.shared().member(me).is_some();
        let is_right = StateScope::for_node(membership, me) == self.machine.scope();
        if is_member && !is_right && !self.halted {
            let epoch = membership.epoch();
            self.halt(HaltReason::Role { epoch });
        }
    }

    /// Stops a server that was removed from the cluster, once the others no longer need its data
    /// (rule 30).
    fn halt_if_removed(&mut self) {
        let me = self.config.me();
        let shared = self.machine.shared_config();
        let mut known = shared.members().iter().chain(shared.leaving_members());
        let was_member = me <= shared.highest_node_id();
        if was_member && !known.any(|member| member.node == me) {
            let change = shared.version().change;
            self.halt(HaltReason::Removed { change });
        }
    }

    pub(super) fn apply_entry(&mut self, slot: Slot, entry: &Entry) {
        let mut events = Vec::with_capacity(entry.commands().count());
        let change = self.machine.shared_config().version().change;
        self.entry_times
            .record(self.machine.applied(), self.machine.stamp());
        self.machine.apply(slot, entry, &mut events);
        if let Some(level) = self.machine.unknown_level() {
            return self.halt(HaltReason::UnknownLevel { level });
        }
        if self.replica.is_proposer_of(slot) {
            let ended = self.machine.ended_grants().iter().copied();
            self.out
                .extend(ended.map(|ended| Output::Event(OperatorEvent::Ended(ended))));
        }
        self.offer_timers.on_entry_applied(&self.machine, self.now);
        self.emit_history_if_due();
        self.begin_snapshot_if_due();
        self.record_digest();
        let has_new_rights = self.machine.has_rights_changed_since(change);
        if has_new_rights || self.is_reauthorizing() {
            self.dismiss_unchecked_timeouts(&events);
        }
        let sender = match events.as_slice() {
            [Event::Answered { command_id, .. }] => Some(command_id.node),
            _ => None,
        };
        self.replica.count_serial_entry(slot, sender);
        // Only answers are sure to be for a server with a recent request.
        let is_answer = |event: &Event| matches!(event, Event::Answered { .. });
        if has_new_rights || !events.iter().all(is_answer) {
            self.replica.send_deferred_accepts(&mut self.effects);
        }
        for event in events {
            self.on_machine_event(slot, event);
        }
        if self.machine.shared_config().directory().has_paused_at(slot) {
            self.reauthorize_waiters();
        }
        if has_new_rights {
            self.reauthorize_waiters();
            // Otherwise a restart would bring back the earlier rights, until a leader is heard.
            if slot > self.readiness.decided_slot_at_boot() {
                self.replica.persist_decided_slot(&mut self.effects);
            }
        }
    }

    /// Handles one event of an applied entry. Every server sees every event, and answers its own
    /// callers.
    fn on_machine_event(&mut self, slot: Slot, event: Event) {
        match event {
            Event::Answered { command_id, answer } => {
                self.on_local_command_applied(command_id);
                if let Some(waiting) = self.pending.take_answered(command_id) {
                    self.on_command_answered(slot, command_id, &waiting, answer);
                }
            }
            Event::Offered { ticket } | Event::PassedOver { ticket } => {
                self.confirm_caller_is_alive(slot, ticket);
            }
            Event::Ended { ticket, answer } => self.on_ticket_ended(slot, ticket, &answer),
            Event::Lost {
                keys,
                fence,
                loss: Loss::Forced(cause),
                ..
            } => self.report_operator_event(OperatorEvent::Forced { keys, fence, cause }),
            Event::Revoked {
                keys,
                fence,
                until,
                cause,
                ..
            } => self.report_operator_event(OperatorEvent::Revoked {
                keys,
                fence,
                left: until.since(self.machine.stamp()),
                cause,
            }),
            Event::SessionKilled { session, cause } => {
                self.report_operator_event(OperatorEvent::Killed { session, cause });
            }
            Event::Lost {
                loss: Loss::Expired | Loss::Killed,
                ..
            }
            | Event::SessionExpired { .. } => {}
        }
    }

    /// Answers the callers of a claim that no longer waits. A caller that lost its right to the
    /// locks meanwhile gets no grant. A caller that converts a grant is always answered: its old
    /// token is void, and it needs the new one to release the lock.
    fn on_ticket_ended(&mut self, slot: Slot, ticket: TicketId, answer: &Answer) {
        let waiters = self.pending.take_ticket_waiters(ticket);
        let abandoned = self.pending.take_abandoned_ticket(ticket);
        let granted = if let Answer::Granted(grant) = answer {
            Some(grant)
        } else {
            None
        };
        // A server that leaves the cluster loses its clients, and each may ask another one.
        let is_left = *answer == Answer::Refused(Refusal::Cancelled)
            && !self.machine.shared_config().takes_clients(self.config.me());
        let is_unknown = is_left || self.is_concealed(waiters.zone, slot);
        // The last caller may have disconnected between the confirm and this event. Then no client
        // knows of the grant.
        let mut undelivered = abandoned.filter(|_| waiters.tags.is_empty());
        let mut is_delivered = false;
        // A report of a lost answer speaks for all that waited here, so none of several may make it.
        let is_alone = waiters.tags.len() == 1;
        for (tag, (client, identity)) in waiters.tags {
            let found = granted.filter(|_| !waiters.converts);
            let found = found.map(|grant| ClaimRef::Grant(grant.fence));
            let barred =
                found.and_then(|found| self.recheck_rights(&identity, waiters.zone, found));
            // A refusal says that nothing was changed, and only an anonymous grant is released at once.
            let barred = barred.map(|failure| match client {
                RetryIdentity::None => failure,
                RetryIdentity::Key(_) | RetryIdentity::Session { .. } => Failure::Unknown,
            });
            if let Some(failure) = barred.or(is_unknown.then_some(Failure::Unknown)) {
                self.reply_failure(tag, failure);
                // Another server may have told the client.
                undelivered = Some(client);
            } else {
                is_delivered = true;
                let mut answer = answer.clone();
                if let Answer::Refused(refusal) = &mut answer {
                    let visible = self.visible_locks(&identity, waiters.zone);
                    self.adapt_refusal(refusal, waiters.zone, &visible);
                }
                self.reply_with_log_answer(
                    slot,
                    waiters.zone,
                    tag,
                    if is_alone {
                        client
                    } else {
                        RetryIdentity::None
                    },
                    QUEUED_CLAIM_REQUEST,
                    answer,
                );
            }
        }
        if let (Some(client), Some(grant), false) = (undelivered, granted, is_delivered) {
            self.on_grant_undelivered(client, grant, QUEUED_CLAIM_REQUEST);
        }
    }

    fn on_command_answered(
        &mut self,
        slot: Slot,
        command_id: CommandId,
        waiting: &ProposedCommand,
        mut answer: Answer,
    ) {
        let caller = &waiting.caller;
        if let (false, Answer::Queued { ticket, .. }) = (caller.is_request, &answer) {
            self.dismiss_overtaken_callers(caller.zone, *ticket, caller.tag);
        }
        let Some(tag) = caller.tag else {
            return self.on_answer_without_caller(caller, command_id.seq, &answer);
        };
        if !caller.is_request {
            // The caller of a waiting claim leaves with this answer.
            self.pending.remove_ticket_waiter(tag);
            return self.reply_to_leaving_caller(
                slot,
                caller.zone,
                tag,
                caller.client,
                command_id.seq,
                answer,
            );
        }
        if answer == Answer::Refused(Refusal::Outdated) {
            return self.repropose_late_command(tag, waiting);
        }
        // Another attempt may have overtaken this one after the level rose. A retry keeps its search.
        if caller.has_lost_search
            && answer == Answer::Refused(Refusal::RequestIdReused)
            && self.machine.level() >= Level::VERSION_0_4
        {
            return self.reply_failure(tag, Failure::Unknown);
        }
        // A server that has applied no entry proposes without a deadline. A paused zone accepts such a
        // release, but its copy may lack it.
        if matches!(answer, Answer::Released { .. }) && self.is_concealed(caller.zone, slot) {
            return self.reply_failure(tag, Failure::Unknown);
        }
        if let Answer::Refused(refusal) = &mut answer {
            let visible = self.visible_locks(&caller.identity, caller.zone);
            self.adapt_refusal(refusal, caller.zone, &visible);
        }
        self.attach_session_connection(caller.zone, tag, &answer);
        if let Answer::Queued { ticket, .. } | Answer::Offered { ticket } = &answer {
            let queued_at = self
                .machine
                .is_ticket_of_last_entry(*ticket)
                .then_some(self.now);
            self.pending
                .add_ticket_waiter(*ticket, tag, caller, command_id.seq, queued_at);
        }
        if let Answer::Offered { ticket } = answer {
            self.propose_internal(caller.zone, Operation::Confirm { ticket });
        } else {
            self.reply_with_log_answer(
                slot,
                caller.zone,
                tag,
                caller.client,
                command_id.seq,
                answer,
            );
        }
    }

    /// Tells the callers of a claim to ask again if the log does not know of them. That happens when
    /// a later copy of their request overtook them, and its caller left: the report of that covers
    /// all earlier requests. The claim keeps its position.
    fn dismiss_overtaken_callers(&mut self, zone: ZoneId, ticket: TicketId, leaving: Option<Tag>) {
        if self.machine.lacks_caller_at(zone, ticket, self.config.me()) {
            let mut tags = self.pending.remaining_waiters(ticket);
            tags.retain(|tag| Some(*tag) != leaving);
            tags.iter()
                .for_each(|tag| self.pending.remove_ticket_waiter(*tag));
            self.reply_outcome_unknown(tags);
        }
    }

    /// Handles the answer to a request whose caller has disconnected, and takes back what is of no
    /// use without the caller. A converted grant is kept: it replaces the one that the client held,
    /// and lasts as long as that would have.
    fn on_answer_without_caller(&mut self, caller: &ReplyTo, number: u64, answer: &Answer) {
        if !caller.is_request {
            return;
        }
        self.report_if_session_detached(caller.zone, answer);
        let comes_back = needs_offer_for_retry(caller.client, caller.returns);
        if let Answer::Granted(grant) = answer {
            if !caller.converts && !comes_back {
                self.on_grant_undelivered(caller.client, grant, number);
            }
        } else if let Answer::Queued { ticket, .. } | Answer::Offered { ticket } = answer {
            // Another caller of this server may wait for the same claim.
            self.pending.record_last_ticket_request(*ticket, number);
            if self.pending.awaited_ticket_zone(*ticket).is_some() {
                return;
            }
            if !caller.converts && !comes_back {
                self.pending
                    .mark_ticket_abandoned(caller.zone, *ticket, caller.client);
            }
            let abandoned = AbandonedTicket {
                zone: caller.zone,
                ticket: *ticket,
                last_request: number,
                client: caller.client,
            };
            self.report_abandoned_ticket(abandoned, caller.returns);
        }
    }

    /// Tells a caller that stops waiting where its claim stands, unless its zone is paused.
    fn reply_to_leaving_caller(
        &mut self,
        slot: Slot,
        zone: ZoneId,
        tag: Tag,
        client: RetryIdentity,
        request: u64,
        answer: Answer,
    ) {
        match self.is_concealed(zone, slot) {
            true => self.reply_failure(tag, Failure::Unknown),
            false => self.reply_with_log_answer(slot, zone, tag, client, request, answer),
        }
    }

    /// Answers a caller. `request` is its client with the number of its request.
    fn reply_with_log_answer(
        &mut self,
        slot: Slot,
        zone: ZoneId,
        tag: Tag,
        client: RetryIdentity,
        request: u64,
        mut answer: Answer,
    ) {
        let mut token = None;
        let mut undelivered = None;
        let mut item = None;
        if let Answer::Granted(grant) = &answer
            && grant.key().kind() == KeyKind::Channel
        {
            item = self
                .machine
                .item_view_by_fence(zone, grant.fence)
                .map(Box::new);
            if item.is_none() {
                answer = Answer::Refused(Refusal::Over); // a later command of the entry ended it
            }
        }
        if let Answer::Granted(grant) = &answer {
            token = Some(self.tokens.grant_token(grant));
            undelivered = self.undelivered_grant_report(client, request, grant);
        } else if let Answer::SessionOpened { session, .. } = &answer {
            token = Some(self.tokens.session_secret(zone, *session));
        }
        let reply = Reply::Decided {
            answer,
            token,
            item,
            slot,
            unheard: undelivered,
        };
        self.reply(tag, reply);
    }

    /// What to report if a client does not get the answer with this grant. Only a grant without a
    /// timeout needs it, because that would otherwise never end.
    fn undelivered_grant_report(
        &self,
        client: RetryIdentity,
        request: u64,
        grant: &Grant,
    ) -> Option<UndeliveredGrant> {
        let is_retryable = client != RetryIdentity::None && self.machine.level() >= Level::IN_TIME;
        let has_no_end = grant.life == Lifetime::Static && grant.remaining_ms.is_none();
        (is_retryable && has_no_end).then_some(UndeliveredGrant {
            fence: grant.fence,
            session: client.session(),
            request,
        })
    }

    /// Handles a grant for which this server has no caller. Without a key or session no client can
    /// ask for the grant again, so it is released, unless its owner can find it.
    fn on_grant_undelivered(&mut self, client: RetryIdentity, grant: &Grant, request: u64) {
        if self.machine.has_owner(grant.zone, grant.fence) {
            return;
        }
        let operation = if client == RetryIdentity::None {
            Some(Operation::Release {
                key: grant.key().clone(),
                fence: grant.fence,
                all: true,
            })
        } else {
            let report = self.undelivered_grant_report(client, request, grant);
            report.map(Operation::Unheard)
        };
        if let Some(operation) = operation {
            self.propose_internal(grant.zone, operation);
        }
    }

    /// A caller disconnected. If it `returns`, it gets one more answer once the log knows: from
    /// then on its claim does not depend on this server. Until then it still waits here, and may get
    /// the lock.
    pub(super) fn on_caller_disconnected(&mut self, tag: Tag, returns: bool) {
        self.reads.cancel_query(tag);
        self.watches.remove(tag);
        self.backups.remove_caller(tag);
        self.abandon_extract_of(tag);
        self.checked_sessions.remove_waiting_request(tag);
        let Some(abandoned) = self.pending.on_caller_disconnected(tag, returns) else {
            return;
        };
        if !returns {
            return self.queue_abandoned_report(abandoned);
        }
        let AbandonedTicket { zone, ticket, .. } = abandoned;
        let is_ordered = self.report_abandoned_ticket(abandoned, returns);
        // A session's claim stays without this server. Its caller must not get the grant meanwhile:
        // without a caller, the log grants a static lock only for as long as the session lives.
        if is_ordered && abandoned.client.session().is_none() {
            return self.pending.set_last_command_caller(tag);
        }
        self.pending.remove_ticket_waiter(tag);
        let view = self.machine.ticket_view(zone, ticket);
        let answer = view.map_or(Answer::Refused(Refusal::NoSuchTicket), |view| {
            let position = view.position;
            Answer::Queued { ticket, position }
        });
        let slot = self.machine.applied();
        self.reply_to_leaving_caller(
            slot,
            zone,
            tag,
            RetryIdentity::None,
            QUEUED_CLAIM_REQUEST,
            answer,
        );
    }

    /// No caller of this server waits for a ticket any more. The log decides what happens to it,
    /// unless this server is sure already. The ticket of a session stays.
    pub(super) fn report_abandoned_ticket(
        &mut self,
        abandoned: AbandonedTicket,
        returns: bool,
    ) -> bool {
        let zone = abandoned.zone;
        let ticket = abandoned.ticket;
        let client = abandoned.client;
        let is_of_session = client.session().is_some();
        if is_of_session && !self.machine.is_presence_tracked(zone, ticket) {
            return false;
        }
        if self.machine.level() >= Level::IN_TIME {
            self.propose_callers_left(
                zone,
                ticket,
                abandoned.last_request,
                needs_offer_for_retry(client, returns),
            );
        } else if client == RetryIdentity::None {
            self.propose_internal(zone, Operation::Cancel { ticket });
        } else {
            return false;
        }
        true
    }
}
