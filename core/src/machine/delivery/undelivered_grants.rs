//! Static grants that no client knows of.
//!
//! A client may disappear at the moment when a lock is granted to it. If its request had no key,
//! its server releases the lock. If it had a key, or belonged to a session, the client may ask
//! again, and then gets the grant. But if it never does, no client could ever release the lock.
//!
//! So a static grant remembers the requests that were answered with it, and a server reports each
//! answer that no client got. After the last such report the grant gets an end: with its session,
//! or after a fixed time. A client that resumes the session finds the grant in its list. A request
//! that asks for the grant again removes the end.
//!
//! A grant with an owner is left alone. Its user finds it without the answer, and may rely on it since.

use super::request_dedup::RequestSource;
use crate::base::collections::circular_list::RingLinks;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::base::limits::{ANSWERED_MAX, POSITION_RETENTION};
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::lock::grant::millis_rounded_down;
use crate::machine::store::records::{
    Expiry, Grant, GrantDelivery, GrantOptions, GrantState, RequestOutcome, Requester, Session,
    Ticket,
};
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::command::{Command, CommandId, Lifetime, Operation, UndeliveredGrant};
use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

impl GrantOptions {
    /// Whether the grant has no end, and can only be found by its answer.
    fn needs_delivery(&self) -> bool {
        self.lifetime == Lifetime::Static && self.owner.is_empty()
    }
}

impl Ticket {
    /// Whether it wants a grant without an end or an owner.
    pub(in crate::machine) fn wants_static_grant(&self) -> bool {
        self.options().is_some_and(GrantOptions::needs_delivery)
    }

    /// The requests that are answered when the claim is granted, as its grant remembers them.
    pub(in crate::machine) fn requests_to_answer(&self) -> Vec<CommandId> {
        let counts = self.wants_static_grant() && !matches!(self.requester, Requester::Anonymous);
        let callers = self.presence.iter().filter(|_| counts);
        let servers = callers.flat_map(|callers| &callers.servers);
        servers.map(|id| CommandId { seq: 0, ..*id }).collect()
    }
}

impl Machine {
    /// The request that is answered at once with a grant, as the grant remembers it.
    pub(in crate::machine) fn immediate_grant_requests(
        &self,
        options: &GrantOptions,
        from: RequestSource,
        command_id: CommandId,
    ) -> Vec<CommandId> {
        let counts = options.needs_delivery() && !matches!(from, RequestSource::Anonymous);
        if counts && self.level >= Level::IN_TIME {
            vec![command_id]
        } else {
            Vec::new()
        }
    }

    /// A server reports that no client got the answer to a request. If none got any answer with
    /// this grant, the grant gets an end.
    pub(in crate::machine) fn on_grant_undelivered(
        &mut self,
        zone: ZoneId,
        undelivered: UndeliveredGrant,
        by: CommandId,
    ) -> Result<Answer, Refusal> {
        let fence = undelivered.fence;
        let seq = undelivered.request;
        let request = CommandId { seq, ..by };
        let found = self.live_grant_by_fence(zone, fence);
        let unknown = found.filter(|at| self.remove_answered_request(*at, request));
        let at = unknown.ok_or(Refusal::NotHeld)?;
        if let Some(session) = undelivered
            .session
            .and_then(|id| self.find_live_session(zone, id))
        {
            self.bind_grant_to_session(at, session);
        } else {
            self.set_static_grant_deadline(at, self.stamp.plus(POSITION_RETENTION), Vec::new());
        }
        let end = self.grant_end_time(self.grants.at(at));
        Ok(Answer::Renewed {
            fence,
            ttl_ms: millis_rounded_down(end.unwrap_or(ClusterTime::MAX).since(self.stamp)),
            revoked_ms: None,
            renewal: None,
            remaining_ms: None,
        })
    }

    /// Takes it for granted that the clients got their static grants, because the servers that
    /// answered them are gone, and others will have their numbers.
    pub(in crate::machine) fn mark_static_grants_delivered(&mut self) {
        let answered = self
            .grants
            .iter()
            .filter_map(|(at, grant)| match &grant.state {
                GrantState::Answered(delivery) if !delivery.requests.is_empty() => {
                    Some((at, delivery.expiry.clone()))
                }
                GrantState::Answered(_)
                | GrantState::Held(_)
                | GrantState::Revoked(_)
                | GrantState::Lost { .. } => None,
            });
        for (at, expiry) in answered.collect::<Vec<_>>() {
            self.grants
                .update(at, |grant| grant.state = GrantState::Held(expiry));
        }
    }

    /// Forgets a request that was answered with a static grant. Returns whether it was the last.
    fn remove_answered_request(&mut self, at: Ref<Grant>, request: CommandId) -> bool {
        self.grants.update(at, |grant| {
            let GrantState::Answered(delivery) = &mut grant.state else {
                return false;
            };
            let known = delivery.requests.binary_search(&request);
            known.is_ok_and(|nth| {
                delivery.requests.remove(nth);
                delivery.requests.is_empty()
            })
        })
    }

    /// A client repeats a claim that was granted. It may know of the grant from now on, so a static
    /// grant has no end.
    pub(in crate::machine) fn on_granted_claim_retried(
        &mut self,
        from: RequestSource,
        command: &Command,
    ) {
        let is_static = matches!(&command.operation, Operation::Acquire(claim) if claim.life == Lifetime::Static);
        let Some(RequestOutcome::Granted { fence }) =
            self.request_outcome_mut(from).filter(|_| is_static)
        else {
            return;
        };
        let fence = *fence;
        let Some(at) = self.live_grant_by_fence(command.zone, fence) else {
            return;
        };
        let mut requests = match &self.grants.at(at).state {
            GrantState::Answered(delivery) => delivery.requests.clone(),
            GrantState::Held(Expiry::Session { .. }) => {
                self.grants.remove_from_session(at, &mut self.sessions);
                Vec::new()
            }
            GrantState::Held(Expiry::Lease(_) | Expiry::Static { .. })
            | GrantState::Revoked(_)
            | GrantState::Lost { .. } => return,
        };
        let index = requests.partition_point(|known| *known < command.command_id);
        requests.insert(index, command.command_id);
        self.set_static_grant_deadline(at, ClusterTime::MAX, requests);
    }

    /// Sets the end of a static grant, and the requests that were answered with it. If there are
    /// very many, its client surely knows of it.
    fn set_static_grant_deadline(
        &mut self,
        at: Ref<Grant>,
        until: ClusterTime,
        requests: Vec<CommandId>,
    ) {
        let expiry = Expiry::Static { until };
        let state = if requests.len() > ANSWERED_MAX {
            GrantState::Held(expiry)
        } else {
            GrantState::Answered(Box::new(GrantDelivery { expiry, requests }))
        };
        self.grants.update(at, |grant| grant.state = state);
    }

    /// Makes a static grant end with its session.
    fn bind_grant_to_session(&mut self, at: Ref<Grant>, session: Ref<Session>) {
        let beside = RingLinks::unlinked(at);
        let state = GrantState::Held(Expiry::Session {
            session,
            links: beside,
        });
        self.grants.update(at, |grant| grant.state = state);
        self.grants.add_to_session(at, &mut self.sessions);
    }
}
