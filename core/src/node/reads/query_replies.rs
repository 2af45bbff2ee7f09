//! Builds the answer to a query, as far as its reader may see.

use super::backlog::ReadyQuery;
use crate::base::ids::ZoneId;
use crate::base::limits::PACE_EVENTS_MAX;
use crate::config::{Identity, Verb};
use crate::machine::ReadBudget;
use crate::node::Node;
use crate::node::admission::user_scoped_client;
use crate::node::input::{Proof, Query, Verify};
use crate::node::output::{
    ConfigView, Failure, LogPoint, QueryResult, Reply, SessionHoldings, Verification,
};
use crate::node::rights::redact_lock_view;
use crate::protocol::answer::Refusal;
use crate::protocol::command::{Command, Operation, RetryIdentity};
use crate::protocol::key::Key;
use crate::query::{self, DryRun, Page, QueryProgress, QueryReader, RequestState, SessionContents};
use alloc::boxed::Box;
use core::task::{Poll, ready};

/// The work of any slice: its turn, the check of its rights, and a small reply.
const SLICE_WORK: usize = 32;
/// The work of copying a large configuration.
const CONFIG_WORK: usize = 1024;
/// The work of computing a token.
const TOKEN_WORK: usize = 16;

impl Node {
    /// Does one slice of a query.
    pub(super) fn resume_query(
        &self,
        ready: &mut ReadyQuery,
        budget: &mut ReadBudget,
    ) -> Poll<Reply> {
        budget.charge(SLICE_WORK);
        let identity = &ready.requester.0;
        let zone = ready.requester.1;
        // The zone may have been paused since the query arrived.
        if ready.query.is_of_zone()
            && let Err(failure) = self.check_serves_reader(identity.principal, zone)
        {
            return Poll::Ready(Reply::Failed(failure));
        }
        let visible = match self.visible_locks_for_query(identity, zone, &ready.query) {
            Ok(visible) => visible,
            Err(failure) => return Poll::Ready(Reply::Failed(failure)),
        };
        // The reader may have lost the right to see what the search has found.
        let change = self.machine.shared_config().version().change;
        ready.progress.take_if(|(under, _)| *under != change);
        let (_, progress) = ready
            .progress
            .get_or_insert_with(|| (change, Box::default()));
        let reader = QueryReader {
            machine: &self.machine,
            zone,
            visible: &visible,
            now: ready.stamp.max(self.machine.stamp()),
        };
        let point = LogPoint {
            slot: self.machine.applied(),
            stamp: reader.now,
        };
        let result = ready!(self.poll_query(identity, reader, &ready.query, progress, budget));
        Poll::Ready(result.map_or_else(Reply::Failed, |result| Reply::Read(point, result)))
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each query")]
    fn poll_query(
        &self,
        identity: &Identity,
        reader: QueryReader<'_>,
        query: &Query,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<Result<QueryResult, Failure>> {
        let zone = reader.zone;
        Poll::Ready(Ok(match query {
            Query::Config => QueryResult::Config(self.view_config(budget)),
            Query::Snapshot => {
                QueryResult::Snapshot(self.up_to_date_snapshot().ok_or(Failure::Busy)?)
            }
            Query::PausedZones => return Poll::Ready(Err(Failure::Busy)), // there are none
            Query::Inspect { key } => {
                let mut view = ready!(reader.poll_lock_view(key, progress, budget));
                budget.charge_row(query::lock_text_bytes(&view));
                redact_lock_view(&mut view, reader.visible);
                QueryResult::Lock(view)
            }
            Query::Verify(verify) => {
                budget.charge_row(verify.key.as_bytes().len());
                QueryResult::Verdict(self.verify_grant(reader, verify)?)
            }
            Query::OwnedGrant { key, owner } => {
                QueryResult::OwnedGrant(self.find_owned_grant(identity, zone, key, owner, budget)?)
            }
            Query::Position { ticket } => {
                budget.charge(PACE_EVENTS_MAX / 4);
                let position = self.machine.position_view(zone, *ticket, reader.now);
                QueryResult::Position(
                    position.filter(|_| !self.is_ticket_hidden(identity, zone, *ticket)),
                )
            }
            Query::BarePosition { ticket } => {
                let keys = self.machine.lock_keys_of_ticket(zone, *ticket);
                budget.charge(keys.map_or(0, Iterator::count));
                let position = self.machine.bare_position_view(zone, *ticket);
                QueryResult::Position(
                    position.filter(|_| !self.is_ticket_hidden(identity, zone, *ticket)),
                )
            }
            Query::WaiterNames { key } => {
                let names = self.machine.waiter_names(zone, key);
                names.iter().for_each(|_| budget.charge_record());
                QueryResult::WaiterNames(names)
            }
            Query::RequestState(client) => {
                QueryResult::RequestState(self.find_request_state(identity, zone, *client, budget)?)
            }
            Query::Explain(command) => {
                QueryResult::DryRun(ready!(self.poll_dry_run(command, reader, progress, budget)))
            }
            Query::Sessions(query) => {
                QueryResult::Sessions(ready!(reader.poll_session_list(query, progress, budget)))
            }
            Query::SessionContents { session, after } => {
                let contents =
                    ready!(reader.poll_session_contents(*session, *after, progress, budget));
                QueryResult::SessionContents(self.add_grant_tokens(contents, budget))
            }
            Query::Waiting(query) => {
                QueryResult::Waiting(ready!(reader.poll_waiting_claims(query, progress, budget)))
            }
            Query::Limits(query) => {
                QueryResult::Limits(ready!(reader.poll_limit_list(query, progress, budget)))
            }
            Query::Items(query) => {
                QueryResult::Items(ready!(reader.poll_item_list(query, progress, budget)))
            }
            Query::Queues(paging) => {
                QueryResult::Queues(ready!(reader.poll_queue_list(paging, progress, budget)))
            }
            Query::Events(query) => {
                QueryResult::Events(ready!(reader.poll_lock_events(query, progress, budget)))
            }
            Query::History(query) => {
                let live = ready!(reader.poll_live_claims(query, progress, budget));
                budget.charge(reader.visible.pattern_count());
                QueryResult::History(self.history_access(identity, reader.visible, live))
            }
            Query::List(listing) => {
                let page = ready!(reader.poll_lock_list(listing, None, progress, budget));
                redacted_locks(reader, page)
            }
            Query::Search(search) => {
                let page = reader.poll_lock_list(search.listing(), Some(search), progress, budget);
                redacted_locks(reader, ready!(page))
            }
            Query::Pool(search) => {
                let lockable = self.permitted_locks(identity, zone, Verb::Lock);
                let page =
                    reader.poll_pool(search, &lockable.unwrap_or_default(), progress, budget);
                redacted_locks(reader, ready!(page))
            }
            Query::Holder { fence } => redacted_locks(reader, reader.find_holder(*fence, budget)),
        }))
    }

    fn view_config(&self, budget: &mut ReadBudget) -> ConfigView {
        budget.charge(CONFIG_WORK);
        ConfigView {
            shared: Box::new(self.machine.shared_config().clone()),
            used: self.machine.zone_usage(),
            was_founded_with_tunnel: self.machine.was_founded_with_tunnel(),
        }
    }

    fn add_grant_tokens(
        &self,
        contents: Result<SessionContents, Refusal>,
        budget: &mut ReadBudget,
    ) -> SessionHoldings {
        let grants = contents.iter().flat_map(|contents| &contents.grants);
        let grants = grants.inspect(|_| budget.charge(TOKEN_WORK));
        SessionHoldings {
            tokens: grants.map(|grant| self.tokens.grant_token(grant)).collect(),
            contents,
        }
    }

    fn find_owned_grant(
        &self,
        identity: &Identity,
        zone: ZoneId,
        key: &Key,
        owner: &[u8],
        budget: &mut ReadBudget,
    ) -> Result<Option<Proof>, Failure> {
        budget.charge_row(key.as_bytes().len());
        budget.charge(TOKEN_WORK);
        let user = self
            .authenticate(identity.principal)
            .map_err(Failure::Unauthenticated)?;
        let name = identity.effective_name(user.name());
        let grant = self.machine.owned_grant(zone, name.as_bytes(), owner, key);
        Ok(grant.map(|grant| Proof::of(&grant, self.tokens.grant_token(&grant))))
    }

    fn find_request_state(
        &self,
        identity: &Identity,
        zone: ZoneId,
        client: RetryIdentity,
        budget: &mut ReadBudget,
    ) -> Result<RequestState, Failure> {
        let user = self
            .authenticate(identity.principal)
            .map_err(Failure::Unauthenticated)?;
        let client = user_scoped_client(identity.effective_name(user.name()).as_bytes(), client);
        let mut state = self.machine.request_state(zone, client);
        match &mut state {
            RequestState::Unknown | RequestState::Released(_) => {}
            RequestState::Live(keys) => {
                let lockable = self
                    .permitted_locks(identity, zone, Verb::Lock)
                    .unwrap_or_default();
                keys.retain(|key| {
                    budget.charge_record();
                    budget.charge_byte_scans(key.as_bytes(), lockable.pattern_count());
                    lockable.contains(key.as_bytes())
                });
            }
            RequestState::Ended(refusal) => {
                self.adapt_refusal(refusal, zone, &self.visible_locks(identity, zone));
            }
        }
        Ok(state)
    }

    fn verify_grant(
        &self,
        reader: QueryReader<'_>,
        verify: &Verify,
    ) -> Result<Verification, Failure> {
        let zone = reader.zone;
        if !self
            .tokens
            .is_presented_token_valid(&self.machine, zone, verify)
        {
            return Err(Failure::BadProof);
        }
        let mut verdict =
            query::verify_fence(&self.machine, zone, &verify.key, verify.fence, reader.now);
        if let Some(held) = &mut verdict.held {
            held.others
                .retain(|key| reader.visible.contains(key.as_bytes()));
        }
        Ok(Verification {
            verdict,
            lock_delay_ms: self.machine.lock_delay_ms(zone, verify.fence),
        })
    }

    fn poll_dry_run(
        &self,
        command: &Command,
        reader: QueryReader<'_>,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<DryRun> {
        if matches!(command.operation, Operation::Configure(_)) {
            budget.charge(CONFIG_WORK);
        }
        let mut outcome = ready!(reader.poll_dry_run(command, progress, budget));
        if let DryRun::Fail(refusal) = &mut outcome {
            self.adapt_refusal(refusal, command.zone, reader.visible);
        }
        Poll::Ready(outcome)
    }
}

fn redacted_locks(reader: QueryReader<'_>, mut page: Page) -> QueryResult {
    for view in &mut page.locks {
        redact_lock_view(view, reader.visible);
    }
    QueryResult::Locks(page)
}
