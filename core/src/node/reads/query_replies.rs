//! Builds the answer to a query, as far as its reader may see.

use super::backlog::ReadyQuery;
use crate::base::ids::ZoneId;
use crate::base::limits::PACE_EVENTS_MAX;
use crate::base::time::ClusterTime;
use crate::config::{Identity, PermittedLocks, Verb};
use crate::machine::ReadBudget;
use crate::node::Node;
use crate::node::admission::user_scoped_client;
use crate::node::input::{Proof, Query, Verify};
use crate::node::output::{Failure, Reply};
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
        let (identity, zone) = (&ready.requester.0, ready.requester.1);
        // The zone may have been paused since the query arrived.
        if ready.query.is_of_zone()
            && let Err(failure) = self.check_serves_reader(identity.principal, zone)
        {
            return Poll::Ready(Reply::Failed(failure));
        }
        let sight = match self.visible_locks_for_query(identity, zone, &ready.query) {
            Ok(sight) => sight,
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
            visible: &sight,
            now: ready.stamp.max(self.machine.stamp()),
        };
        self.answer_query(identity, reader, &ready.query, progress, budget)
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each query")]
    fn answer_query(
        &self,
        identity: &Identity,
        reader: QueryReader<'_>,
        query: &Query,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<Reply> {
        let zone = reader.zone;
        let sight = reader.visible;
        let slot = self.machine.applied();
        let stamp = reader.now;
        Poll::Ready(match query {
            Query::Config => self.config_reply(stamp, budget),
            Query::Snapshot => self.backup_reply(),
            Query::PausedZones => Reply::Failed(Failure::Busy), // there are none
            Query::Inspect { key } => {
                let mut view = ready!(reader.poll_lock_view(key, progress, budget));
                budget.charge_row(query::lock_text_bytes(&view));
                redact_lock_view(&mut view, sight);
                Reply::Lock { view, slot, stamp }
            }
            Query::Verify(verify) => {
                budget.charge_row(verify.key.as_bytes().len());
                self.grant_verification_reply((zone, sight), verify, stamp)
            }
            Query::OwnedGrant { key, owner } => {
                self.owned_grant_reply(identity, zone, key, owner, budget)
            }
            Query::Position { ticket } => {
                budget.charge(PACE_EVENTS_MAX / 4);
                let place = self.machine.position_view(zone, *ticket, stamp);
                let place = place.filter(|_| !self.is_ticket_hidden(identity, zone, *ticket));
                Reply::Position { place, slot, stamp }
            }
            Query::BarePosition { ticket } => {
                budget.charge(
                    self.machine
                        .lock_keys_of_ticket(zone, *ticket)
                        .map_or(0, Iterator::count),
                );
                let place = self.machine.bare_position_view(zone, *ticket);
                let place = place.filter(|_| !self.is_ticket_hidden(identity, zone, *ticket));
                Reply::Position { place, slot, stamp }
            }
            Query::WaiterNames { key } => {
                let names = self.machine.waiter_names(zone, key);
                names.iter().for_each(|_| budget.charge_record());
                Reply::WaiterNames(names)
            }
            Query::RequestState(client) => {
                self.request_state_reply(identity, zone, *client, budget)
            }
            Query::Explain(command) => {
                ready!(self.dry_run_reply(command, reader, progress, budget))
            }
            Query::Sessions(query) => {
                let page = ready!(reader.poll_session_list(query, progress, budget));
                Reply::Sessions { page, slot }
            }
            Query::SessionContents { session, after } => {
                let contents =
                    ready!(reader.poll_session_contents(*session, *after, progress, budget));
                self.session_contents_reply(contents, budget)
            }
            Query::Waiting(query) => {
                let page = ready!(reader.poll_waiting_claims(query, progress, budget));
                Reply::Waiting { page, slot }
            }
            Query::Limits(query) => {
                let page = ready!(reader.poll_limit_list(query, progress, budget));
                Reply::Limits { page, slot, stamp }
            }
            Query::Items(query) => {
                let page = ready!(reader.poll_item_list(query, progress, budget));
                Reply::Items { page, slot, stamp }
            }
            Query::Queues(paging) => {
                let page = ready!(reader.poll_queue_list(paging, progress, budget));
                Reply::Queues { page, slot, stamp }
            }
            Query::Events(query) => {
                let page = ready!(reader.poll_lock_events(query, progress, budget));
                Reply::Events { page, slot, stamp }
            }
            Query::History(query) => {
                let live = ready!(reader.poll_live_claims(query, progress, budget));
                budget.charge(sight.pattern_count());
                self.history_reply(identity, sight, live)
            }
            Query::List(listing) => {
                let page = ready!(reader.poll_lock_list(listing, None, progress, budget));
                locks_reply(reader, page)
            }
            Query::Search(search) => {
                let page = reader.poll_lock_list(search.listing(), Some(search), progress, budget);
                locks_reply(reader, ready!(page))
            }
            Query::Pool(search) => {
                let lockable = self.permitted_locks(identity, zone, Verb::Lock);
                let page =
                    reader.poll_pool(search, &lockable.unwrap_or_default(), progress, budget);
                locks_reply(reader, ready!(page))
            }
            Query::Holder { fence } => locks_reply(reader, reader.find_holder(*fence, budget)),
        })
    }

    fn config_reply(&self, stamp: ClusterTime, budget: &mut ReadBudget) -> Reply {
        budget.charge(CONFIG_WORK);
        Reply::Config {
            shared: Box::new(self.machine.shared_config().clone()),
            slot: self.machine.applied(),
            stamp,
            used: self.machine.zone_usage(),
            was_founded_with_tunnel: self.machine.was_founded_with_tunnel(),
        }
    }

    fn session_contents_reply(
        &self,
        contents: Result<SessionContents, Refusal>,
        budget: &mut ReadBudget,
    ) -> Reply {
        let grants = contents.iter().flat_map(|of| &of.grants);
        let grants = grants.inspect(|_| budget.charge(TOKEN_WORK));
        Reply::SessionContents {
            tokens: grants.map(|grant| self.tokens.grant_token(grant)).collect(),
            contents,
            slot: self.machine.applied(),
        }
    }

    fn owned_grant_reply(
        &self,
        identity: &Identity,
        zone: ZoneId,
        key: &Key,
        owner: &[u8],
        budget: &mut ReadBudget,
    ) -> Reply {
        budget.charge_row(key.as_bytes().len());
        budget.charge(TOKEN_WORK);
        let user = match self.authenticate(identity.principal) {
            Ok(user) => identity.effective_name(user.name()).into_owned(),
            Err(reason) => return Reply::Failed(Failure::Unauthenticated(reason)),
        };
        let grant = self.machine.owned_grant(zone, user.as_bytes(), owner, key);
        Reply::OwnedGrant {
            proof: grant.map(|grant| Proof::of(&grant, self.tokens.grant_token(&grant))),
            slot: self.machine.applied(),
        }
    }

    fn request_state_reply(
        &self,
        identity: &Identity,
        zone: ZoneId,
        client: RetryIdentity,
        budget: &mut ReadBudget,
    ) -> Reply {
        let client = match self.authenticate(identity.principal) {
            Ok(user) => user_scoped_client(identity.effective_name(user.name()).as_bytes(), client),
            Err(reason) => return Reply::Failed(Failure::Unauthenticated(reason)),
        };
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
        Reply::RequestState {
            state,
            slot: self.machine.applied(),
        }
    }

    fn grant_verification_reply(
        &self,
        (zone, sight): (ZoneId, &PermittedLocks<'_>),
        verify: &Verify,
        stamp: ClusterTime,
    ) -> Reply {
        let (key, fence) = (&verify.key, verify.fence);
        if !self
            .tokens
            .is_presented_token_valid(&self.machine, zone, verify)
        {
            return Reply::Failed(Failure::BadProof);
        }
        let mut verdict = query::verify_fence(&self.machine, zone, key, fence, stamp);
        if let Some(held) = &mut verdict.held {
            held.others.retain(|key| sight.contains(key.as_bytes()));
        }
        Reply::Verdict {
            verdict,
            lock_delay_ms: self.machine.lock_delay_ms(zone, fence),
            slot: self.machine.applied(),
            stamp,
        }
    }

    fn dry_run_reply(
        &self,
        command: &Command,
        reader: QueryReader<'_>,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<Reply> {
        if matches!(command.operation, Operation::Configure(_)) {
            budget.charge(CONFIG_WORK);
        }
        let mut outcome = ready!(reader.poll_dry_run(command, progress, budget));
        if let DryRun::Fail(refusal) = &mut outcome {
            self.adapt_refusal(refusal, command.zone, reader.visible);
        }
        Poll::Ready(Reply::DryRun {
            outcome,
            slot: self.machine.applied(),
            stamp: reader.now,
        })
    }
}

fn locks_reply(reader: QueryReader<'_>, mut page: Page) -> Reply {
    for view in &mut page.locks {
        redact_lock_view(view, reader.visible);
    }
    Reply::Locks {
        page,
        slot: reader.machine.applied(),
        stamp: reader.now,
    }
}
