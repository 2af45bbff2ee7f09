//! Static grants of which the client does not know. They end after a while, or with their session,
//! unless the client retries its request.

use super::{Nanos, RememberedRequest, RequestOutcome, RetryName, Ticket, Zone, dedup, nanos};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Fence, SessionId, TicketId};
use tenure_core::base::limits::{ANSWERED_MAX, POSITION_RETENTION};
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::{
    Acquire, Command, CommandId, Lifetime, Operation, RetryIdentity,
};
use tenure_core::protocol::lock_set::LockSet;

impl Ticket {
    /// Whether it matters which servers have the client. A session needs a connection only to learn
    /// of a static lock.
    pub(super) fn tracks_presence(&self) -> bool {
        let is_static =
            self.life == Lifetime::Static && self.converts.is_none() && self.owner.is_none();
        self.session.is_none() || is_static
    }
}

impl Zone {
    /// Records the request that was granted at once, if its client can ask again.
    pub(super) fn record_immediate_delivery(&mut self, command: &Command, fence: Fence) {
        if let Operation::Acquire(claim) = &command.operation
            && command.client != RetryIdentity::None
            && claim.owner.is_none()
        {
            self.record_delivery(claim.life, fence, vec![command.command_id]);
        }
    }

    /// Records the servers that have the client of a claim which waited, if it can ask again. Each
    /// of them answers all its requests for the claim together, so they count as its request 0.
    pub(super) fn record_queued_delivery(&mut self, ticket: &Ticket, fence: Fence) {
        if ticket.converts.is_none() && ticket.owner.is_none() && ticket.callers.keyed {
            let mut servers = self.present_servers(&ticket.callers);
            servers.iter_mut().for_each(|command_id| command_id.seq = 0);
            self.record_delivery(ticket.life, fence, servers);
        }
    }

    fn record_delivery(&mut self, life: Lifetime, fence: Fence, requests: Vec<CommandId>) {
        if life == Lifetime::Static && self.level >= Level::IN_TIME && !requests.is_empty() {
            self.deliveries.push((fence, requests));
        }
    }

    /// Whether a claim is offered its locks before it gets them. A session is asked only for a
    /// static lock, which outlives it, and only if a server has its client.
    pub(super) fn needs_offer(&mut self, ticket: &Ticket) -> bool {
        let is_static = self.level >= Level::IN_TIME && ticket.tracks_presence();
        ticket.session.is_none() || is_static && self.has_client(ticket.id)
    }

    /// The claim as it is granted to a session that was not asked. Without a client, a static lock
    /// lives with the session.
    pub(super) fn as_served(&self, ticket: Ticket, parts: LockSet) -> Ticket {
        let life = match self.level >= Level::IN_TIME && ticket.tracks_presence() {
            true => Lifetime::Session,
            false => ticket.life,
        };
        Ticket {
            parts,
            life,
            ..ticket
        }
    }

    /// Handles a server's report that no client got the answer to this request. The grant ends only
    /// if that is true of all requests that were answered with it.
    pub(super) fn on_undelivered(
        &mut self,
        fence: Fence,
        session: Option<SessionId>,
        request: CommandId,
        now: Nanos,
    ) -> Answer {
        let refused = Answer::Refused(Refusal::NotHeld);
        let mut all = self.deliveries.iter_mut();
        let Some((_, requests)) = all.find(|(of, _)| *of == fence) else {
            return refused;
        };
        let count = requests.len();
        requests.retain(|one| *one != request);
        let is_last = count > 0 && requests.is_empty();
        let is_known = requests.len() < count;
        let session = session.filter(|id| self.session(*id).is_some());
        let mut all = self.grants.iter_mut();
        let Some(grant) = all.find(|grant| grant.fence == fence && is_last && is_known) else {
            return refused;
        };
        if session.is_some() {
            self.deliveries.retain(|(of, _)| *of != fence);
            (grant.life, grant.session) = (Lifetime::Session, session);
        } else {
            grant.until = Some(now + nanos(POSITION_RETENTION));
        }
        let grant = grant.clone();
        Answer::Renewed {
            fence,
            ttl_ms: (self.end_of(&grant).expect("it has one") - now) / super::MS,
            revoked_ms: None,
            renewal: None,
            remaining_ms: None,
        }
    }

    /// The remembered result of this request.
    pub(super) fn remembered_request(&self, command: &Command) -> Option<&RememberedRequest> {
        let (remembered, name) = match command.client {
            RetryIdentity::None => return None,
            RetryIdentity::Key(id) => (&self.keyed, RetryName::Key(id)),
            RetryIdentity::Session { id, seq, .. } => {
                (&self.session(id)?.answers, RetryName::Seq(seq.get()))
            }
        };
        let known = remembered.iter().find(|remembered| remembered.name == name);
        known.filter(|remembered| dedup::is_retry_of(&remembered.operation, &command.operation))
    }

    /// The waiting claim that this request retries.
    pub(super) fn retried_ticket(&self, command: &Command) -> Option<TicketId> {
        match self.remembered_request(command)?.outcome {
            RequestOutcome::Waits(ticket) => Some(ticket),
            RequestOutcome::Answered(_) | RequestOutcome::Holds(_) => None,
        }
    }

    /// Records that a request which asks again is answered with a static grant. The grant then lasts
    /// as long as requested.
    pub(super) fn record_redelivery(&mut self, command: &Command) {
        let Some(RequestOutcome::Holds(fence)) = self
            .remembered_request(command)
            .map(|remembered| &remembered.outcome)
        else {
            return;
        };
        let fence = *fence;
        let is_static = matches!(
            command.operation,
            Operation::Acquire(Acquire {
                life: Lifetime::Static,
                ..
            })
        );
        let mut grants = self.grants.iter_mut();
        let Some(grant) = grants.find(|grant| grant.fence == fence && is_static) else {
            return;
        };
        let known = self.deliveries.iter().position(|(of, _)| *of == fence);
        let is_of_session = grant.life == Lifetime::Session;
        if grant.revoked.is_some() || known.is_none() && !is_of_session {
            return;
        }
        (grant.life, grant.session, grant.until) = (Lifetime::Static, None, None);
        let mut requests = known.map_or_else(Vec::new, |at| self.deliveries.remove(at).1);
        requests.push(command.command_id);
        if requests.len() <= ANSWERED_MAX {
            self.deliveries.push((fence, requests));
        }
    }
}
