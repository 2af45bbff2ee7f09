//! Checks callers' requests and their proofs, and turns them into commands, queries or immediate
//! answers.

use super::Node;
use super::input::{
    Admin, ClientRequest, Convert, Proof, Query, Request, Watch, write_signing_text,
};
use super::output::{BadProofTarget, Failure, NotReady, OperatorEvent, Reply};
use super::pending_commands::{ProposedCommand, ReplyTo};
use super::rights::RateLimit;
use crate::base::collections::fair_queue::Lane;
use crate::base::feature_level::Level;
use crate::base::ids::{Tag, TraceId, ZoneId};
use crate::base::limits::REQUEST_TIMEOUT;
use crate::base::time::{ClusterTime, HostTime};
use crate::base::token::SignedAction;
use crate::config::{Identity, Principal};
use crate::node::output::{QueryResult, ServerList};
use crate::protocol::command::{self, Command, Operation, RetryIdentity, Validity};
use crate::protocol::log_codec;
use crate::protocol::schema::schema;
use crate::protocol::session_name::canonicalize;
use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::Bytes;
use outdated_refusals::Freshness;
use stale_requests::Deadline;

pub(super) mod leader_loss;
pub(super) mod outdated_refusals;
pub(super) mod rate_limiter;
pub(super) mod readiness;
mod served_zones;
pub(super) mod stale_requests;
pub(super) mod token_authority;

const NOT_EXPLAINED: &str = "only a request that changes something can be explained";

impl Node {
    pub(super) fn on_request(&mut self, tag: Tag, request: Box<Request>, freshness: Freshness) {
        let zone = request.zone;
        let before = self.out.len();
        let may_defer = freshness == Freshness::Unknown;
        let checked = self.check_request(&request);
        if may_defer && let Some(sender) = self.sender_to_defer(&request, checked.as_ref().err()) {
            self.out.truncate(before); // the audit log gets the second attempt
            return self.defer_request(tag, request, sender);
        }
        let copy = (may_defer && self.may_lack_current_level()).then(|| request.clone());
        let Err(stop) = checked.and_then(|admitted| self.route_request(tag, request, admitted))
        else {
            return;
        };
        if let Some(request) = copy
            && let Some(sender) = self.sender_to_defer(&request, Some(&stop))
        {
            self.out.truncate(before);
            return self.defer_request(tag, request, sender);
        }
        self.reject_request(tag, zone, stop);
    }

    /// Checks the age and the sender of a request.
    fn check_request(&mut self, request: &Request) -> Result<Admitted, RejectReason> {
        self.check_request_age(request)?;
        self.check_serves_request(request)?;
        let deadline = self.request_deadline(request);
        let user = if deadline == Deadline::MISSED {
            self.authorize_unlogged(request)?
        } else {
            self.authorize(request)?
        };
        if deadline == Deadline::MISSED && self.has_recent_entry() {
            return Err(self.too_late_failure().into());
        }
        // After the rights, so that a stranger cannot make the server check signatures.
        if request.has_bad_signature() {
            return Err(Failure::BadProof.into());
        }
        Ok(Admitted { user, deadline })
    }

    /// Checks the rights of a request, but writes only a refusal to the audit log.
    fn authorize_unlogged(&mut self, request: &Request) -> Result<Bytes, RejectReason> {
        let before = self.out.len();
        let user = self.authorize(request)?;
        self.out.truncate(before);
        Ok(user)
    }

    /// Answers a request that is not proposed.
    fn reject_request(&mut self, tag: Tag, zone: ZoneId, stop: RejectReason) {
        let reply = match stop {
            RejectReason::Failed(failure) => Reply::Failed(failure),
            RejectReason::Answered(reply) => *reply,
            RejectReason::UnappliedId(request) => {
                return self.defer_unapplied_id_reply(tag, request);
            }
            RejectReason::Unchecked(request) => return self.queue_for_session_check(tag, request),
            RejectReason::BadProof(of) => {
                self.report_bad_proof(zone, of);
                Reply::Failed(Failure::BadProof)
            }
        };
        self.reply(tag, reply);
    }

    fn route_request(
        &mut self,
        tag: Tag,
        request: Box<Request>,
        Admitted { user, deadline }: Admitted,
    ) -> Result<(), RejectReason> {
        if let ClientRequest::Explain { body, is_stale } = request.body {
            let body = *body;
            return self.dry_run_request(tag, Request { body, ..*request }, user, is_stale);
        }
        let arrived = self.arrival_time(&request);
        let lane = request.lane();
        let zone = request.zone;
        let client_request = &request.body;
        if let ClientRequest::Admin(Admin::HandOver { to }) = client_request {
            self.replica
                .on_hand_over_request(self.now, *to, &mut self.effects);
        }
        let rates = if deadline == Deadline::MISSED {
            Vec::new() // its retry counts
        } else {
            self.rate_limits_for(
                &user,
                zone,
                user_scoped_client(&user, request.client),
                client_request,
            )
        };
        self.attach_session_early(zone, tag, client_request);
        let identity = request.identity();
        let to_check = request.depends_on_rights().then(|| request.clone());
        let has_lost_search = self.would_lose_search(&request.body);
        match self.plan_request(&identity, zone, request.body)? {
            RequestPlan::Propose(operation) => {
                let caller = ReplyTo {
                    tag: Some(tag),
                    zone,
                    lane,
                    client: user_scoped_client(&user, request.client),
                    identity,
                    recheck: to_check,
                    deadline,
                    follows: request.timing.follows,
                    asks_again: request.timing.asks_again,
                    is_request: true,
                    converts: matches!(operation, Operation::Convert(_) | Operation::Adopt { .. }),
                    returns: false,
                    has_lost_search,
                    trace: request.trace,
                };
                let operation = user_scoped_operation(&user, operation);
                self.propose_request(caller, user, operation, rates, arrived)?;
            }
            RequestPlan::Read(query) => {
                self.begin_linearizable_read(tag, &identity, zone, query)?
            }
            RequestPlan::StaleRead(query) => {
                self.serve_query(tag, &identity, zone, query, self.machine.stamp())
            }
            RequestPlan::Watch(watch) => self.begin_watch(tag, &identity, zone, watch)?,
            RequestPlan::Reply(reply) => self.reply(tag, reply),
        }
        Ok(())
    }

    /// Plans a request as usual, but queries the result that it would have instead of proposing it.
    fn dry_run_request(
        &mut self,
        tag: Tag,
        request: Request,
        user: Bytes,
        is_stale: bool,
    ) -> Result<(), RejectReason> {
        let zone = request.zone;
        let identity = request.identity();
        let RequestPlan::Propose(operation) = self.plan_request(&identity, zone, request.body)?
        else {
            return Err(Failure::Invalid(NOT_EXPLAINED).into());
        };
        let client = user_scoped_client(&user, request.client);
        let operation = user_scoped_operation(&user, operation);
        let command = self.build_command(zone, user, client, operation)?;
        let query = Query::Explain(Box::new(command));
        if is_stale {
            self.serve_query(tag, &identity, zone, query, self.machine.stamp());
        } else {
            self.begin_linearizable_read(tag, &identity, zone, query)?;
        }
        Ok(())
    }

    /// The command for a caller's request, as the log would have it. Before it is proposed, it gets
    /// its own `command_id`.
    fn build_command(
        &self,
        zone: ZoneId,
        principal: Bytes,
        client: RetryIdentity,
        operation: Operation,
    ) -> Result<Command, Failure> {
        let command = Command {
            zone,
            principal,
            client,
            command_id: self.pending.last_command_id(),
            validity: Validity::ALWAYS,
            operation,
        };
        command.check().map_err(Failure::Invalid)?;
        Ok(command)
    }

    /// Decides how to handle `request`. Proofs are checked here, before anything is proposed. So the
    /// log gets no invalid commands, and applying an entry only compares values (rule 24).
    pub(super) fn plan_request(
        &self,
        identity: &Identity,
        zone: ZoneId,
        mut request: ClientRequest,
    ) -> Result<RequestPlan, RejectReason> {
        if let ClientRequest::OpenSession { identifier, .. } = &mut request {
            *identifier = canonicalize(identifier);
        }
        self.check_accepts_request(&request)?;
        if let Some((proof, act)) = request.proof() {
            self.check_grant_proof(zone, proof, act)?;
        }
        let operation = schema!(to_operation [match request] {
            ClientRequest::Acquire(mut acquire) => {
                acquire.adapt_to_level(self.machine.level());
                if let Principal::Signed(proof) = identity.principal {
                    acquire.trust_rule = acquire.detached.then(|| proof.rule());
                }
                Operation::Acquire(acquire)
            }
            ClientRequest::Convert(convert) => {
                let text = convert.bound.is_some().then(|| convert.signing_text());
                let act = SignedAction::Convert(text.as_deref().unwrap_or_default());
                self.check_grant_proof(zone, &convert.proof(), act)?;
                let Convert { fence, parts, wait_ms, .. } = convert;
                let wait_ms = command::wait_at_level(wait_ms, self.machine.level());
                Operation::Convert(command::Convert { fence, parts, wait_ms })
            }
            ClientRequest::ReportFailure { proof: Proof { key, fence, .. }, exit_status, reason } => {
                match self.machine.level() >= Level::SENDER_TIME {
                    true => Operation::ReportFailure { key, fence, exit_status, reason },
                    false => Operation::FailAttempt { key, fence },
                }
            }
            ClientRequest::Force(force) => Operation::Force(force),
            ClientRequest::Kill(kill) => Operation::Kill(kill),
            ClientRequest::Write { write, proof } => {
                if let Some(proof) = &proof {
                    let text = proof.bound.is_some().then(|| write_signing_text(&write));
                    self.check_grant_proof(zone, proof, SignedAction::Write(text.as_deref().unwrap_or_default()))?;
                }
                let fence = proof.map(|proof| proof.fence);
                Operation::Write(command::Write { fence, ..*write })
            }
            ClientRequest::Admin(Admin::Configure(configure)) => Operation::Configure(configure),
            ClientRequest::Admin(Admin::Unheard(unheard)) => Operation::Unheard(unheard),
            ClientRequest::Resume { session, secret } => {
                let is_right = self.tokens.is_valid_session_secret(zone, session, &secret);
                let resumed = is_right.then_some(RequestPlan::Reply(Reply::Resumed));
                return resumed.ok_or(RejectReason::BadProof(BadProofTarget::Session(session)));
            }
            ClientRequest::Read(query) => return Ok(RequestPlan::Read(query)),
            ClientRequest::Watch(watch) => return Ok(RequestPlan::Watch(watch)),
            ClientRequest::Explain { .. } => return Err(Failure::Invalid(NOT_EXPLAINED).into()),
            ClientRequest::Stale(query) => return Ok(RequestPlan::StaleRead(query)),
            ClientRequest::Servers | ClientRequest::Admin(Admin::HandOver { .. }) => {
                return Ok(RequestPlan::Reply(self.server_list_reply()));
            }
            ClientRequest::Me => return Ok(RequestPlan::Reply(self.whoami_reply(identity))),
            ClientRequest::Elsewhere { zone, body } => return self.plan_for_unknown_zone(identity, &zone, body.inner()),
        });
        self.check_cluster_level(operation.required_level())?;
        Ok(RequestPlan::Propose(operation))
    }

    /// The answer to a request for a zone that its adapter did not know. For a user, a request that needs
    /// no rule gets the same answer as in an existing zone.
    fn plan_for_unknown_zone(
        &self,
        identity: &Identity,
        zone: &str,
        request: &ClientRequest,
    ) -> Result<RequestPlan, RejectReason> {
        let exists = self.machine.shared_config().zone_named(zone).is_some();
        let is_proof = request.gives_back().is_some()
            || matches!(
                request,
                ClientRequest::Resume { .. }
                    | ClientRequest::CloseSession { .. }
                    | ClientRequest::Read(Query::SessionContents { .. })
            );
        if !exists && identity.principal == Principal::Local {
            Err(Failure::NoSuchZone.into())
        } else if *request == ClientRequest::Me {
            Ok(RequestPlan::Reply(self.whoami_reply(identity)))
        } else if *request == ClientRequest::Servers {
            Ok(RequestPlan::Reply(self.server_list_reply()))
        } else if exists {
            // The adapter must route it anew: the zone may belong to another group.
            Err(Failure::NotReady(NotReady::NewZone).into())
        } else if is_proof {
            Err(Failure::BadProof.into())
        } else {
            Err(Failure::NoSuchZone.into())
        }
    }

    /// Whether this server accepts such a request at the moment, as far as it can tell without
    /// looking at locks.
    fn check_accepts_request(&self, request: &ClientRequest) -> Result<(), Failure> {
        if let Some(reason) = self.not_ready_reason()
            && reason.refuses(request)
        {
            return Err(Failure::NotReady(reason));
        }
        if self.lacks_disk_space_for(request) {
            return Err(Failure::DiskFull);
        }
        Ok(())
    }

    fn check_grant_proof(
        &self,
        zone: ZoneId,
        proof: &Proof,
        act: SignedAction<'_>,
    ) -> Result<(), RejectReason> {
        if self.tokens.is_valid_proof(zone, proof, act) {
            Ok(())
        } else {
            let key = proof.key.clone();
            let fence = proof.fence;
            Err(RejectReason::BadProof(BadProofTarget::Grant { key, fence }))
        }
    }

    /// Reports a wrong proof to the operator. Further ones are reported at most once per second.
    pub(super) fn report_bad_proof(&mut self, zone: ZoneId, of: BadProofTarget) {
        if let Some(times) = self.bad_proof_alarms.record_and_take_count(zone, self.now) {
            self.report_operator_event(OperatorEvent::WrongProof { of, times });
        }
    }

    fn server_list_reply(&self) -> Reply {
        let members = self.config.members().iter().filter(|member| member.is_in());
        self.read_reply(QueryResult::Servers(ServerList {
            nodes: members.map(|member| member.node).collect(),
            leader: self.replica.leader(),
            digest: self.machine.digest(),
        }))
    }

    fn propose_request(
        &mut self,
        caller: ReplyTo,
        user: Bytes,
        operation: Operation,
        rates: Vec<RateLimit>,
        arrived: HostTime,
    ) -> Result<(), Failure> {
        self.check_leader_available()?;
        let queues = &self.limits.queues;
        if !self.pending.has_capacity(caller.lane, &operation, queues) {
            let leader = self.replica.leader();
            return Err(leader.map_or(Failure::NoQuorum, |_| Failure::Busy));
        }
        let command = self.build_command(caller.zone, user, caller.client, operation)?;
        self.consume_rate_limits(caller.zone, rates)?;
        self.propose_with_deadline(command, caller, arrived);
        Ok(())
    }

    /// Proposes a request that arrived at `born`. It takes effect before the caller gives up, or
    /// never.
    fn propose_with_deadline(&mut self, mut command: Command, caller: ReplyTo, born: HostTime) {
        command.command_id = self.pending.next_command_id();
        command.validity = self.command_validity(&command, &caller, born);
        let proposal = self.pending.add(&command, caller, born, self.now);
        self.replica.propose([proposal]);
    }

    fn command_validity(&self, command: &Command, caller: &ReplyTo, born: HostTime) -> Validity {
        if self.machine.level() < Level::IN_TIME {
            return Validity::ALWAYS;
        }
        let agreed = self.agreed_time();
        let left = REQUEST_TIMEOUT.saturating_sub(self.now.since(born));
        let renews = matches!(command.operation, Operation::Renew { .. });
        let counts_renewals = self.machine.level() >= Level::SENDER_TIME;
        let known = self.machine.shared_config().version().change;
        Validity {
            until: agreed.plus(left).min(caller.deadline.time()),
            // No lease has this end, so the earlier rules never shorten one.
            follows: (renews && !counts_renewals).then_some(ClusterTime::ZERO),
            renewal: caller.follows.filter(|_| renews && counts_renewals),
            checked_config: caller.recheck.is_some().then_some(known),
            checked_fence: self.rights_checked_fence(command),
        }
    }

    /// Handles a command that reached the log too late and changed nothing. Its caller is still
    /// connected, so it is proposed again if there is time, and if the caller still has the right.
    pub(super) fn repropose_late_command(&mut self, tag: Tag, waiting: &ProposedCommand) {
        let caller = &waiting.caller;
        let born = waiting.arrived_at;
        let command = log_codec::decode(&waiting.command);
        let is_of_zone = |command: &Command| !matches!(command.operation, Operation::Configure(_));
        if let (Err(failure), true) = (
            self.check_serves(caller.zone),
            command.as_ref().is_ok_and(is_of_zone),
        ) {
            return self.reply_failure(tag, failure);
        }
        let request = caller.recheck.as_ref();
        let checked = request.map(|request| self.recheck_request(request));
        let is_in_time = self.now.since(born) < REQUEST_TIMEOUT;
        match (checked, command) {
            (Some(Err(stop)), _) => self.reject_request(tag, caller.zone, stop),
            _ if caller.deadline.time() < self.machine.stamp() => {
                self.reject_request(tag, caller.zone, self.too_late_failure().into());
            }
            (_, Ok(command)) if is_in_time => {
                self.propose_with_deadline(command, caller.clone(), born);
            }
            _ => self.reject_request(tag, caller.zone, Failure::NoQuorum.into()),
        }
    }

    /// Checks a request as if it were new, but writes only a refusal to the audit log.
    fn recheck_request(&mut self, request: &Request) -> Result<(), RejectReason> {
        self.authorize_unlogged(request)?;
        // `authorize` passes what `plan_request` refuses.
        self.plan_request(&request.identity(), request.zone, request.body.clone())
            .map(drop)
    }

    /// Proposes a command of this server's own, for example for a caller that disconnected. No
    /// caller waits for the answer, but the command is repeated until there is one.
    pub(super) fn propose_internal(&mut self, zone: ZoneId, operation: Operation) {
        let command_id = self.pending.next_command_id();
        let command = Command {
            zone,
            principal: Bytes::new(),
            client: RetryIdentity::None,
            command_id,
            validity: Validity::ALWAYS,
            operation,
        };
        let caller = ReplyTo {
            tag: None,
            zone,
            lane: Lane::new(zone, false),
            client: RetryIdentity::None,
            identity: Identity {
                principal: Principal::Itself,
                on_behalf_of: None,
            },
            recheck: None,
            deadline: Deadline::NONE,
            follows: None,
            asks_again: false,
            is_request: false,
            converts: false,
            returns: false,
            has_lost_search: false,
            trace: TraceId::default(),
        };
        let proposal = self.pending.add(&command, caller, self.now, self.now);
        self.replica.propose([proposal]);
    }

    fn begin_linearizable_read(
        &mut self,
        tag: Tag,
        identity: &Identity,
        zone: ZoneId,
        query: Query,
    ) -> Result<(), Failure> {
        self.check_leader_available()?;
        if self.reads.len() >= self.limits.queues.reads {
            return Err(Failure::Busy);
        }
        self.reads
            .add_query(tag, identity.clone(), zone, query, self.now);
        Ok(())
    }
}

/// What the checks of a request have found.
struct Admitted {
    /// The user's name for the log.
    user: Bytes,
    deadline: Deadline,
}

/// Why a request is not proposed.
pub(super) enum RejectReason {
    Failed(Failure),
    /// The answer is known already.
    Answered(Box<Reply>),
    /// The request names a ticket, session or fence that this server does not know yet.
    UnappliedId(Box<Request>),
    /// The request needs rights for many locks of a session, which are checked in later rounds.
    Unchecked(Box<Request>),
    /// The proof that the caller showed is wrong.
    BadProof(BadProofTarget),
}

/// The client as the log knows it. The request keys of different users never collide.
pub(super) fn user_scoped_client(user: &[u8], client: RetryIdentity) -> RetryIdentity {
    match client {
        RetryIdentity::Key(id) if !user.is_empty() => RetryIdentity::Key(id.of_user(user)),
        RetryIdentity::Key(_) | RetryIdentity::Session { .. } | RetryIdentity::None => client,
    }
}

/// The same for the key that a withdrawal names, so that users withdraw only their own claims.
fn user_scoped_operation(user: &[u8], mut operation: Operation) -> Operation {
    if let Operation::Withdraw { claim } = &mut operation
        && !user.is_empty()
    {
        *claim = claim.of_user(user);
    }
    operation
}

impl From<Failure> for RejectReason {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

pub(super) enum RequestPlan {
    Propose(Operation),
    Read(Query),
    /// Answered from this server's own state.
    StaleRead(Query),
    Watch(Watch),
    Reply(Reply),
}
