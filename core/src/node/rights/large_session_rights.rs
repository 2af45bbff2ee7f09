//! Checks the rights for the locks of large sessions, some in each round, and remembers the result.
//!
//! A keep-alive or a kill needs a right for all locks of its session. If many of them are unchecked, the
//! request waits here, and is then handled like a new one.

use super::effective_user;
use crate::base::feature_level::Level;
use crate::base::ids::{Fence, SessionId, Tag, ZoneId};
use crate::config::{PermittedLocks, User, Verb};
use crate::machine::{ClaimRef, Machine};
use crate::node::Node;
use crate::node::admission::RejectReason;
use crate::node::admission::outdated_refusals::Freshness;
use crate::node::input::{ClientRequest, Request};
use crate::node::output::Failure;
use crate::protocol::command::{Command, Operation};
use crate::protocol::key::Key;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use core::mem::take;
use core::ops::Bound::{Excluded, Unbounded};
use core::task::Poll;

/// The keys that are checked when a request arrives. The result for fewer is not remembered.
const KEYS_AT_ONCE: usize = 64;
/// The keys that a round checks for all requests that wait.
const KEYS_A_ROUND: usize = 4 << 10;
/// Each of these takes about as long as one key.
const PATTERNS_A_KEY: usize = 16;
/// The turn of a request that waits takes about as long as this many keys.
const KEYS_A_TURN: usize = 16;
/// The checks that are remembered at least.
const CACHED_CHECKS_MIN: usize = 8 << 10;

type SessionKey = (ZoneId, SessionId);
/// A session, and the fingerprint of the reach that its locks must be in. So a change of other rights
/// keeps the check valid.
type CheckKey = (SessionKey, u64);

/// How far the grants of a session are known to be within a reach.
#[derive(Clone, Copy, Debug, Default)]
struct SessionCheck {
    /// All grants up to this fence are.
    upto: Fence,
    range: Option<CheckedRange>,
    /// The check is valid while this equals [`Machine::late_attached_grant_count`].
    late_joins: u64,
}

/// The grants above `next` and up to `top` are within the reach, too.
#[derive(Clone, Copy, Debug)]
struct CheckedRange {
    top: Fence,
    next: Fence,
}

impl SessionCheck {
    /// Checks further grants, the newest first. Stops at a lock outside of `reach`, and returns it.
    fn check_next_grants(
        &mut self,
        machine: &Machine,
        session: SessionKey,
        reach: &PermittedLocks<'_>,
        budget: &mut usize,
    ) -> Poll<Option<Key>> {
        loop {
            let walk = self.range.take();
            let upto = self.upto;
            let (zone, id) = session;
            let grants =
                machine.session_held_locks_descending(zone, id, walk.map(|walk| walk.next));
            let mut grants = grants.take_while(|(fence, _)| *fence > upto).peekable();
            let Some(&(first, _)) = grants.peek() else {
                return Poll::Ready(None);
            };
            // If the next grant has ended, the walk begins anew.
            let walk = walk.filter(|walk| walk.next == first);
            let top = walk.map_or(first, |walk| walk.top);
            for (next, keys) in grants {
                self.range = Some(CheckedRange { top, next });
                if *budget == 0 {
                    return Poll::Pending;
                }
                for key in keys {
                    *budget = budget.saturating_sub(1 + reach.pattern_count() / PATTERNS_A_KEY);
                    if !reach.contains(key) {
                        return Poll::Ready(Some(Key::copied(key)));
                    }
                }
            }
            (self.upto, self.range) = (top, None);
        }
    }
}

#[derive(Debug, Default)]
pub(in crate::node) struct CheckedSessions {
    recent: BTreeMap<CheckKey, SessionCheck>,
    /// What `recent` had when it was last full.
    older: BTreeMap<CheckKey, SessionCheck>,
    waiting: BTreeMap<Tag, Box<Request>>,
    /// The request that had the last turn.
    last: Option<Tag>,
}

impl CheckedSessions {
    fn get(&self, machine: &Machine, key: CheckKey) -> Option<SessionCheck> {
        let check = self.recent.get(&key).or_else(|| self.older.get(&key))?;
        let ((zone, session), _) = key;
        (check.late_joins == machine.late_attached_grant_count(zone, session)).then_some(*check)
    }

    fn insert(&mut self, key: CheckKey, check: SessionCheck) {
        self.recent.insert(key, check);
        if self.recent.len() >= CACHED_CHECKS_MIN {
            self.older = take(&mut self.recent);
        }
    }

    /// Forgets all checks, because a snapshot has replaced the state.
    pub(in crate::node) fn clear_checks(&mut self) {
        self.recent.clear();
        self.older.clear();
    }

    pub(in crate::node) fn remove_waiting_request(&mut self, tag: Tag) {
        self.waiting.remove(&tag);
    }

    pub(super) fn has_waiting_requests(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Removes the request whose turn it is.
    fn pop_request(&mut self) -> Option<(Tag, Box<Request>)> {
        let from = self.last.map_or(Unbounded, Excluded);
        let later = self.waiting.range((from, Unbounded));
        let (&tag, _) = later.chain(&self.waiting).next()?;
        self.last = Some(tag);
        self.waiting.remove_entry(&tag)
    }
}

/// The session for whose locks a request needs a right, and the verb of that.
fn session_and_verb(request: &ClientRequest) -> Option<(SessionId, Verb)> {
    if let ClientRequest::KeepAlive { session } = request {
        Some((*session, Verb::Lock))
    } else if let ClientRequest::Kill(kill) = request {
        Some((kill.session, Verb::Force))
    } else {
        None
    }
}

impl Node {
    /// Stops a request if many locks of its session are unchecked.
    pub(super) fn check_session_rights(&mut self, request: &Request) -> Result<(), RejectReason> {
        let mut budget = KEYS_AT_ONCE;
        if self.resume_session_check(request, &mut budget).is_pending() {
            return Err(RejectReason::Unchecked(Box::new(request.clone())));
        }
        Ok(())
    }

    /// Lets such a request wait.
    pub(in crate::node) fn queue_for_session_check(&mut self, tag: Tag, mut request: Box<Request>) {
        if self.checked_sessions.waiting.len() >= self.limits.queues.reads {
            return self.reply_failure(tag, Failure::Busy);
        }
        request.timing.arrived = Some(self.arrival_time(&request));
        self.checked_sessions.waiting.insert(tag, request);
    }

    /// Gives turns to the requests that wait, within the budget of a round.
    pub(in crate::node) fn continue_session_checks(&mut self) {
        let mut budget = KEYS_A_ROUND;
        while budget > 0
            && let Some((tag, request)) = self.checked_sessions.pop_request()
        {
            if let Err(failure) = self.check_request_age(&request) {
                self.reply_failure(tag, failure);
            } else if self.resume_session_check(&request, &mut budget).is_ready() {
                self.on_request(tag, request, Freshness::Unknown);
            } else {
                self.checked_sessions.waiting.insert(tag, request);
            }
            budget = budget.saturating_sub(KEYS_A_TURN);
        }
    }

    fn resume_session_check(&mut self, request: &Request, budget: &mut usize) -> Poll<()> {
        let Some((id, verb)) = session_and_verb(request.body.inner()) else {
            return Poll::Ready(());
        };
        let Ok(User::Named(name)) = self.authenticate(request.principal) else {
            return Poll::Ready(());
        };
        let machine = &self.machine;
        let session = (request.zone, id);
        let name = request.identity().effective_name(name);
        let user = effective_user(&name, &request.body);
        let reach = machine
            .shared_config()
            .rights()
            .permitted_locks(user, verb, Some(session.0));
        if reach.contains_all() {
            return Poll::Ready(());
        }
        let key = (session, reach.fingerprint());
        let known = self.checked_sessions.get(machine, key);
        let mut check = known.unwrap_or_default();
        let before = *budget;
        let result = check.check_next_grants(machine, session, &reach, budget);
        if known.is_some() || before - *budget >= KEYS_AT_ONCE {
            check.late_joins = machine.late_attached_grant_count(request.zone, id);
            self.checked_sessions.insert(key, check);
        }
        result.map(drop)
    }

    fn cached_session_check(
        &self,
        session: SessionKey,
        reach: &PermittedLocks<'_>,
    ) -> Option<SessionCheck> {
        let key = (session, reach.fingerprint());
        self.checked_sessions.get(&self.machine, key)
    }

    /// For the kill of a large session, the fence up to which the log need not check its grants again.
    pub(in crate::node) fn rights_checked_fence(&self, command: &Command) -> Option<Fence> {
        let Operation::Kill(kill) = &command.operation else {
            return None;
        };
        let user = core::str::from_utf8(&command.principal).ok()?;
        let rights = self.machine.shared_config().rights();
        let reach = rights.permitted_locks(user, Verb::Force, Some(command.zone));
        let check = self.cached_session_check((command.zone, kill.session), &reach)?;
        (self.machine.level() >= Level::SENDER_TIME).then_some(check.upto)
    }

    /// A lock of `found` that is outside of `reach`, if there is one. For a session,
    /// [`Self::check_session_rights`] has left little to do.
    pub(super) fn find_lock_out_of_scope(
        &self,
        reach: &PermittedLocks<'_>,
        zone: ZoneId,
        found: ClaimRef,
    ) -> Option<Key> {
        let (ClaimRef::HeldBy(id) | ClaimRef::Session(id)) = found else {
            return self
                .machine
                .find_unmatched_lock(zone, found, |key| reach.contains(key));
        };
        let session = (zone, id);
        let mut budget = usize::MAX;
        let mut check = self
            .cached_session_check(session, reach)
            .unwrap_or_default();
        if let Poll::Ready(Some(key)) =
            check.check_next_grants(&self.machine, session, reach, &mut budget)
        {
            return Some(key);
        }
        let requested = self.machine.session_requested_locks(zone, id);
        let mut requested = requested.take_while(|_| found == ClaimRef::Session(id));
        requested.find(|key| !reach.contains(key)).map(Key::copied)
    }
}
