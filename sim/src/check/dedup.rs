//! A request takes effect once, whichever server carried it and however often it was sent.

use super::Violations;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_core::base::ids::{RequestId, SessionId, ZoneId};
use tenure_core::base::limits::{DEDUPE_MS, POSITION_RETENTION};
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Command, CommandId, RetryIdentity};

/// What makes two commands the same request.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum RequestIdentity {
    CommandId(CommandId),
    Key(ZoneId, RequestId),
    Session(SessionId, u64),
}

pub(super) fn request_identity(command: &Command) -> RequestIdentity {
    match command.client {
        RetryIdentity::None => RequestIdentity::CommandId(command.command_id),
        RetryIdentity::Key(id) => RequestIdentity::Key(command.zone, id),
        RetryIdentity::Session { id, seq, .. } => RequestIdentity::Session(id, seq.get()),
    }
}

/// The effects of requests.
#[derive(Debug, Default)]
pub struct DedupChecker {
    effects: BTreeMap<RequestIdentity, (Effect, ClusterTime)>,
    ends: BTreeMap<RequestIdentity, Answer>,
    /// Requests that were refused.
    refused: BTreeSet<RequestIdentity>,
    /// The names of dry runs.
    dry_runs: BTreeSet<RequestIdentity>,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Effect {
    Granted(u64),
    Queued(u64),
    Opened(u128),
}

fn effect_of(answer: &Answer) -> Option<Effect> {
    match answer {
        Answer::Granted(grant) if !grant.replayed => Some(Effect::Granted(grant.fence.get())),
        Answer::Queued { ticket, .. } | Answer::BookingQueued { ticket, .. } => {
            Some(Effect::Queued(ticket.get()))
        }
        Answer::SessionOpened { session, .. } => Some(Effect::Opened(session.get())),
        _ => None,
    }
}

impl DedupChecker {
    /// Whether this is a remembered answer to a retry, which changes nothing.
    pub fn is_replayed_answer(
        &mut self,
        command: &Command,
        answer: &Answer,
        errors: &mut Violations,
    ) -> bool {
        errors.check(
            !self.dry_runs.contains(&request_identity(command)),
            "a dry run changes nothing",
            || format!("{command:?} was answered {answer:?}"),
        );
        let ends = !matches!(
            answer,
            Answer::Granted(_)
                | Answer::Queued { .. }
                | Answer::BookingQueued { .. }
                | Answer::Offered { .. }
                | Answer::Renewed { .. }
                | Answer::SessionOpened { .. }
                | Answer::KeptAlive { .. }
                | Answer::Configured { .. }
                | Answer::Refused(_)
        );
        if !ends {
            return false;
        }
        let identity = request_identity(command);
        let Some(before) = self.ends.get(&identity) else {
            self.ends.insert(identity, answer.clone());
            return false;
        };
        errors.check(before == answer, "a retry gets its answer", || {
            format!("{identity:?}: {before:?}, then {answer:?}")
        });
        true
    }

    /// Whether the request has had an answer that retries get from memory.
    pub fn has_final_answer(&self, command: &Command) -> bool {
        self.ends.contains_key(&request_identity(command))
    }

    /// Whether a request is refused for the first time. When the refusal is repeated from memory,
    /// its reason may be gone.
    pub fn is_first_refusal(&mut self, command: &Command) -> bool {
        self.refused.insert(request_identity(command))
    }

    /// A claim was cancelled. If its client has not repeated it for a long time, its key may queue again.
    pub fn on_wait_cancelled(&mut self, command: &Command, stamp: ClusterTime) {
        let identity = request_identity(command);
        if let (RequestIdentity::Key(..), Some((_, last))) = (identity, self.effects.get(&identity))
            && last.plus(POSITION_RETENTION) <= stamp
        {
            self.effects.remove(&identity);
        }
    }

    /// A client asks for a dry run. Without a name it can't be told from a real command.
    pub fn on_dry_run_requested(&mut self, command: &Command) {
        if command.client != RetryIdentity::None {
            self.dry_runs.insert(request_identity(command));
        }
    }

    /// A command was answered. Checks that an earlier copy of it had no other effect, and that it came
    /// in time.
    pub fn on_answer(
        &mut self,
        command: &Command,
        answer: &Answer,
        stamp: ClusterTime,
        errors: &mut Violations,
    ) {
        let Some(effect) = effect_of(answer) else {
            return;
        };
        let identity = request_identity(command);
        if let Some((before, when)) = self.effects.get(&identity) {
            let window = Duration::from_millis(DEDUPE_MS);
            let remembered = match identity {
                RequestIdentity::Key(..) => stamp < when.plus(window),
                RequestIdentity::CommandId(_) | RequestIdentity::Session(..) => true,
            };
            let again = remembered && *before != effect;
            errors.check(!again, "a request has its effect once", || {
                format!("{identity:?}: {before:?}, and again {effect:?}")
            });
        }
        let before = self.effects.insert(identity, (effect, stamp));
        let is_known = before.is_some_and(|(before, _)| before == effect);
        errors.check(
            is_known || command.validity.until >= stamp,
            "nothing takes effect after its time",
            || format!("{command:?}: {effect:?} at {stamp:?}"),
        );
    }
}
