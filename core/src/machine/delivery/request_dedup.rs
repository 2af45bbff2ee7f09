//! Executes each request once, and answers retries (docs/use/guarantees.md, promise 7, rule 38).

use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::hash::{hash64, hash64_seeded};
use crate::base::ids::{Fence, RequestId, RequestSeq, SessionId, Version, ZoneId};
use crate::base::limits::DEDUPE_MS;
use crate::base::time::ClusterTime;
use crate::machine::store::records::{
    KeyedRequest, NumberedOutcome, RequestOutcome, Requester, Session,
};
use crate::machine::{LogPosition, Machine, len_to_u64};
use crate::protocol::answer::{Answer, Refusal, Table as QuotaTable};
use crate::protocol::command::{
    Acquire, Command, Force, Operation, RetryIdentity, Write, claim_options,
};
use crate::protocol::lock_set::LockSet;
use crate::protocol::log_codec;
use crate::protocol::tags::Tags;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

/// The client of a request, as the operations need it.
#[derive(Clone, Copy, Debug)]
pub(in crate::machine) enum RequestSource {
    /// A client whose retries are not recognized.
    Anonymous,
    Key(Ref<KeyedRequest>),
    Session(Ref<Session>, RequestSeq),
}

impl RequestSource {
    /// The client's key, which stays in memory as long as its grant.
    pub(in crate::machine) const fn keyed_request(self) -> Option<Ref<KeyedRequest>> {
        match self {
            Self::Key(request) => Some(request),
            Self::Anonymous | Self::Session(..) => None,
        }
    }

    /// The session of the request, if any.
    pub(in crate::machine) const fn session(self) -> Option<Ref<Session>> {
        match self {
            Self::Session(session, _) => Some(session),
            Self::Anonymous | Self::Key(_) => None,
        }
    }
}

/// Remembered answers are forgotten at whole seconds, so that an idle cluster needs at most one
/// entry per second for it.
const FORGET_STEP: u64 = 1_000_000_000;

/// Stands for the hash of a request that has not arrived.
const NO_REQUEST_HASH: u64 = 0;

/// A hash of what makes two requests different. The wait does not count, because a retry may wait
/// for a shorter time. Neither does the holder's name, since a retry may come from another address.
///
/// Snapshots keep the hashes, so commands of the first release keep their forms. All others are hashed
/// as the log has them.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the list of the first release is complete"
)]
fn request_content_hash(command: &Command, scratch: &mut Vec<u8>) -> u64 {
    scratch.clear();
    match &command.operation {
        Operation::Acquire(acquire) => write_claim_hash_input(scratch, acquire),
        Operation::Release { key, fence, all } => {
            let kind = if *all { 11 } else { 2 };
            write_kind_and_numbers(scratch, kind, &[fence.get()]);
            scratch.extend_from_slice(key.as_bytes());
        }
        Operation::Transfer { key, fence, to } => {
            write_kind_and_numbers(scratch, 20, &[fence.get(), to.get()]);
            scratch.extend_from_slice(key.as_bytes());
        }
        Operation::Renew { key, fence, ttl_ms } => {
            write_kind_and_numbers(scratch, 3, &[fence.get(), ttl_ms.unwrap_or(u64::MAX)]);
            scratch.extend_from_slice(key.as_bytes());
        }
        Operation::Cancel { ticket } => write_kind_and_numbers(scratch, 4, &[ticket.get()]),
        Operation::Confirm { ticket } => write_kind_and_numbers(scratch, 5, &[ticket.get()]),
        Operation::OpenSession {
            ttl_ms,
            identifier,
            threads,
            grace_ms,
        } => {
            if let Some(grace_ms) = grace_ms {
                write_kind_and_numbers(scratch, 27, &[*grace_ms]);
            }
            write_kind_and_numbers(scratch, if *threads { 26 } else { 6 }, &[*ttl_ms]);
            scratch.extend_from_slice(identifier);
        }
        Operation::KeepAlive { session } => {
            scratch.push(7);
            scratch.extend_from_slice(&session.get().to_le_bytes());
        }
        Operation::CloseSession { session } => {
            scratch.push(8);
            scratch.extend_from_slice(&session.get().to_le_bytes());
        }
        Operation::Resize { key, capacity } => {
            write_kind_and_numbers(scratch, 9, &[u64::from(*capacity)]);
            scratch.extend_from_slice(key.as_bytes());
        }
        Operation::Convert(convert) => {
            let numbers = [convert.fence.get(), len_to_u64(convert.parts.count())];
            write_kind_and_numbers(scratch, 12, &numbers);
            write_lock_set(scratch, &convert.parts);
        }
        Operation::Force(force) => write_force_hash_input(scratch, force),
        Operation::Kill(kill) => {
            let cause = &kill.cause;
            write_kind_and_numbers(scratch, 16, &[len_to_u64(cause.by.len())]);
            scratch.extend_from_slice(&kill.session.get().to_le_bytes());
            scratch.extend_from_slice(cause.by.as_bytes());
            scratch.extend_from_slice(cause.reason.as_bytes());
        }
        Operation::Write(write) => write_metadata_hash_input(scratch, write),
        Operation::Pass { key, fence } => {
            write_kind_and_numbers(scratch, 24, &[fence.map_or(0, Fence::get)]);
            scratch.extend_from_slice(key.as_bytes());
        }
        // An earlier attempt of the same request may have lost the cause, below the third level.
        Operation::ReportFailure { key, fence, .. } => {
            let key = key.clone();
            let fence = *fence;
            write_log_encoding(scratch, &Operation::FailAttempt { key, fence });
        }
        operation => write_log_encoding(scratch, operation),
    }
    hash64_seeded(hash64(&command.principal), scratch)
}

/// The hashes by which a retry is recognized.
#[derive(Clone, Copy)]
struct RequestHashes {
    stored: u64,
    /// That of an attempt below level 5, which has lost its search.
    without_search: u64,
}

impl RequestHashes {
    fn of(command: &Command, scratch: &mut Vec<u8>) -> Self {
        let without_search = request_content_hash(command, scratch);
        let mut stored = without_search;
        if let Operation::Acquire(claim) = &command.operation
            && let Some(search) = claim.search_hash
        {
            stored = hash64_seeded(without_search, &search.to_le_bytes());
        }
        Self {
            stored,
            without_search,
        }
    }

    const fn contains(self, hash: u64) -> bool {
        hash == self.stored || hash == self.without_search
    }
}

fn write_log_encoding(scratch: &mut Vec<u8>, operation: &Operation) {
    let number = log_codec::encode_body(operation, scratch);
    write_kind_and_numbers(scratch, 0, &[number.into()]);
}

macro_rules! define_option_hash {
    ($($(#[$doc:meta])* $name:ident: $type:ty, since: $since:tt, log: $log:tt, native: $native:tt, hash: [$(text $text_kind:literal ($text:expr))? $(number $kind:literal ($number:expr))?];)*) => {
        /// Writes the texts before the numbers. An empty text and a zero are left out.
        fn write_options_hash_input(scratch: &mut Vec<u8>, claim: &Acquire) {
            $($(let $name = &claim.$name;
            if let text @ [_, ..] = $text {
                write_kind_and_numbers(scratch, $text_kind, &[len_to_u64(text.len())]);
                scratch.extend_from_slice(text);
            })?)*
            $($(let $name = claim.$name;
            if let number @ 1.. = u64::from($number) {
                write_kind_and_numbers(scratch, $kind, &[number]);
            })?)*
        }
    };
}

claim_options!(define_option_hash);

fn write_claim_hash_input(scratch: &mut Vec<u8>, acquire: &Acquire) {
    let life = acquire.life.to_hash_field();
    write_options_hash_input(scratch, acquire);
    if acquire.any.is_some() {
        // The available locks may have changed since, and the first one to try is random.
        let modes = acquire
            .parts
            .iter()
            .map(|part| 1 << part.mode.to_hash_fields().0);
        let modes = modes.fold(0, |all: u64, mode: u64| all | mode);
        return write_kind_and_numbers(scratch, 22, &[life, modes]);
    }
    let kind = if acquire.reentrant { 10 } else { 1 };
    write_kind_and_numbers(scratch, kind, &[life, len_to_u64(acquire.parts.count())]);
    write_lock_set(scratch, &acquire.parts);
}

fn write_force_hash_input(scratch: &mut Vec<u8>, force: &Force) {
    let key = force.key.as_bytes();
    let cause = &force.cause;
    let key_len = len_to_u64(key.len());
    let by_len = len_to_u64(cause.by.len());
    if let Some(after_ms) = force.after_ms {
        write_kind_and_numbers(scratch, 18, &[after_ms]);
    }
    write_kind_and_numbers(scratch, 15, &[force.fence.get(), key_len, by_len]);
    let all = [key, cause.by.as_bytes(), cause.reason.as_bytes()];
    all.iter()
        .for_each(|bytes| scratch.extend_from_slice(bytes));
}

fn write_metadata_hash_input(scratch: &mut Vec<u8>, write: &Write) {
    let numbers = [
        write.fence.map_or(0, Fence::get),
        write.expect.map_or(u64::MAX, Version::get),
    ];
    write_kind_and_numbers(scratch, 23, &numbers);
    let texts = [
        Some(write.key.as_bytes()),
        write.value.as_deref(),
        write.labels.as_ref().map(Tags::as_bytes),
        write.taints.as_ref().map(Tags::as_bytes),
    ];
    for text in texts {
        let len = text.map_or(u64::MAX, |text| len_to_u64(text.len()));
        write_kind_and_numbers(scratch, 0, &[len]);
        scratch.extend_from_slice(text.unwrap_or_default());
    }
}

fn write_kind_and_numbers(scratch: &mut Vec<u8>, kind: u8, numbers: &[u64]) {
    scratch.push(kind);
    let bytes = numbers.iter().map(|number| number.to_le_bytes());
    bytes.for_each(|bytes| scratch.extend_from_slice(&bytes));
}

fn write_lock_set(scratch: &mut Vec<u8>, parts: &LockSet) {
    for part in parts.iter() {
        let (mode, n, capacity) = part.mode.to_hash_fields();
        let key = part.key.as_bytes();
        let numbers = [n.into(), capacity.into(), len_to_u64(key.len())];
        write_kind_and_numbers(scratch, mode, &numbers);
        scratch.extend_from_slice(key);
    }
}

impl Answer {
    /// Whether the command is proposed again, so that its retry must find no answer.
    const fn needs_reproposal(&self) -> bool {
        matches!(self, Self::Refused(Refusal::Outdated))
    }
}

impl RequestOutcome {
    fn from_answer(answer: &Answer) -> Self {
        if let Answer::Released {
            fence,
            already,
            entered,
        } = *answer
        {
            return Self::Released {
                fence,
                already,
                entered,
            };
        }
        assert!(
            !matches!(
                answer,
                Answer::Granted(_)
                    | Answer::Queued { .. }
                    | Answer::Offered { .. }
                    | Answer::Renewed { .. }
                    | Answer::KeptAlive { .. }
            ),
            "what goes on changing is never answered from a copy"
        );
        Self::Final(Box::new(answer.clone()))
    }

    /// Whether a grant or ticket keeps this outcome in memory.
    const fn is_pinned_by_claim(&self) -> bool {
        matches!(self, Self::Granted { .. } | Self::Waiting(_))
    }
}

impl Machine {
    /// Applies a command, unless it was applied before.
    pub(in crate::machine) fn execute_once(
        &mut self,
        origin: LogPosition,
        command: &Command,
    ) -> Answer {
        // The configuration does not depend on locks or sessions, and witnesses must reach the same
        // result.
        if let Operation::Configure(configure) = &command.operation {
            return self.apply_config_change(origin, command, configure);
        }
        // An invalid command is never remembered: snapshots cannot store its refusal.
        if let Operation::Write(write) = &command.operation
            && let Err(invalid) = self.check_writes_no_prefix(write)
        {
            return Answer::Refused(invalid);
        }
        if !self.is_zone_open_for(command, origin.slot) {
            return Answer::Refused(Refusal::Outdated);
        }
        if let Err(refusal) = self.ensure_zone_record(command.zone) {
            return Answer::Refused(refusal);
        }
        // Servers send confirmations themselves, and a repeated one finds the result of the first.
        if matches!(command.operation, Operation::Confirm { .. }) {
            let (answer, _) = self.execute_operation(origin, command, RequestSource::Anonymous);
            return answer;
        }
        if let Err(refusal) = self.expire_before_command(command) {
            return Answer::Refused(refusal);
        }
        match command.client {
            RetryIdentity::None if self.is_command_outdated(command) => {
                Answer::Refused(Refusal::Outdated)
            }
            // A booking is found by the record of its request, so it needs a key.
            RetryIdentity::None if matches!(&command.operation, Operation::Acquire(claim) if claim.detached) =>
            {
                let id = RequestId::new(origin.to_u64().into()).of_user(b"");
                self.execute_keyed_request(origin, command, id)
            }
            RetryIdentity::None => {
                let (answer, outcome) =
                    self.execute_operation(origin, command, RequestSource::Anonymous);
                self.record_waiter_presence(outcome.as_ref(), command, false);
                answer
            }
            RetryIdentity::Key(id) => self.execute_keyed_request(origin, command, id),
            RetryIdentity::Session {
                id,
                seq,
                done_through,
            } => self.execute_session_request(origin, command, id, seq, done_through),
        }
    }

    fn ensure_zone_record(&mut self, zone: ZoneId) -> Result<(), Refusal> {
        if !self.zones.contains_key(&zone) {
            self.check_room_for_zone(zone)?;
            let fence = self.highest_fence_in(zone);
            self.zones.entry(zone).or_default().fence = fence;
        }
        Ok(())
    }

    fn execute_keyed_request(
        &mut self,
        origin: LogPosition,
        command: &Command,
        id: RequestId,
    ) -> Answer {
        let hashes = RequestHashes::of(command, &mut self.scratch);
        let zone = command.zone;
        if let Some(at) = self.requests.find(zone, &id) {
            let request = self.requests.at(at);
            if request.forget_at <= self.stamp {
                self.requests.remove_expired(at);
            } else if !hashes.contains(request.hash) {
                return Answer::Refused(Refusal::RequestIdReused);
            } else if self.is_late_claim_retry(&request.outcome, command) {
                return Answer::Refused(Refusal::Outdated);
            } else {
                self.requests.set_token_unissued(at, false);
                self.on_granted_claim_retried(RequestSource::Key(at), command);
                let outcome = self.requests.at(at).outcome.clone();
                self.record_waiter_presence(Some(&outcome), command, true);
                return self.replay_answer(&self.requests.at(at).outcome, command);
            }
        }
        if self.is_command_outdated(command) {
            return Answer::Refused(Refusal::Outdated);
        }
        if let Err(refusal) = self.check_room_for_answer(zone) {
            return Answer::Refused(refusal);
        }
        let at = self.requests.insert(zone, id, hashes.stored);
        let (answer, outcome) = self.execute_operation(origin, command, RequestSource::Key(at));
        if answer.needs_reproposal() {
            self.start_request_expiry(at);
            self.requests.remove_expired(at);
            return answer;
        }
        let outcome = outcome.unwrap_or_else(|| RequestOutcome::from_answer(&answer));
        let bound = outcome.is_pinned_by_claim();
        *self.requests.outcome_mut(at) = outcome.clone();
        if !bound {
            self.start_request_expiry(at);
        }
        self.record_waiter_presence(Some(&outcome), command, false);
        answer
    }

    pub(in crate::machine) fn check_room_for_answer(&self, zone: ZoneId) -> Result<(), Refusal> {
        let what = QuotaTable::Answers;
        let has_room = self.requests.expiring_count_in(zone) < self.limits.answers;
        has_room.then_some(()).ok_or(Refusal::Quota { what })
    }

    /// What a retry with this key would be answered from.
    pub(in crate::machine) fn remembered_outcome(
        &self,
        zone: ZoneId,
        id: RequestId,
    ) -> Option<&RequestOutcome> {
        let known = self.requests.get(zone, &id);
        let known = known.filter(|known| known.forget_at > self.stamp);
        known.map(|known| &known.outcome)
    }

    /// Reserves a key that is unknown, so that a request with it is refused as a reuse.
    pub(in crate::machine) fn refuse_late_copies(&mut self, zone: ZoneId, id: RequestId) {
        if self.remembered_outcome(zone, id).is_some() {
            return;
        }
        if let Some(expired) = self.requests.find(zone, &id) {
            self.requests.remove_expired(expired);
        }
        let at = self.requests.insert(zone, id, NO_REQUEST_HASH);
        *self.requests.outcome_mut(at) =
            RequestOutcome::from_answer(&Answer::Refused(Refusal::Cancelled));
        self.start_request_expiry(at);
    }

    fn execute_session_request(
        &mut self,
        origin: LogPosition,
        command: &Command,
        id: SessionId,
        seq: RequestSeq,
        done_through: RequestSeq,
    ) -> Answer {
        let Some(at) = self.find_live_session(command.zone, id) else {
            return Answer::Refused(self.missing_session_refusal(command.zone, id));
        };
        self.sessions.forget_confirmed_answers(at, done_through);
        let session = self.sessions.at(at);
        if seq <= session.done_through {
            return Answer::Refused(Refusal::Forgotten);
        }
        if seq.get() - session.done_through.get() > self.limits.session_window {
            return Answer::Refused(Refusal::SessionBusy);
        }
        let hashes = RequestHashes::of(command, &mut self.scratch);
        let answers = &self.sessions.at(at).answers;
        if let Ok(found) = answers.binary_search_by_key(&seq, |answer| answer.seq)
            && let Some(known) = answers.get(found)
        {
            if !hashes.contains(known.hash) {
                return Answer::Refused(Refusal::RequestIdReused);
            }
            if self.is_late_claim_retry(&known.outcome, command) {
                return Answer::Refused(Refusal::Outdated);
            }
            let from = RequestSource::Session(at, seq);
            let outcome = known.outcome.clone();
            self.record_waiter_presence(Some(&outcome), command, true);
            self.on_granted_claim_retried(from, command);
            // The claim may have ended since.
            let outcome = self.request_outcome_mut(from).cloned().unwrap_or(outcome);
            return self.replay_answer(&outcome, command);
        }
        if self.is_command_outdated(command) {
            return Answer::Refused(Refusal::Outdated);
        }
        let (answer, outcome) =
            self.execute_operation(origin, command, RequestSource::Session(at, seq));
        // The session may have closed itself.
        if self.find_live_session(command.zone, id) == Some(at) && !answer.needs_reproposal() {
            let outcome = outcome.unwrap_or_else(|| RequestOutcome::from_answer(&answer));
            let answers = self.sessions.answers_mut(at);
            let index = answers.partition_point(|answer| answer.seq < seq);
            let numbered = outcome.clone();
            answers.insert(
                index,
                NumberedOutcome {
                    seq,
                    hash: hashes.stored,
                    outcome,
                },
            );
            self.record_waiter_presence(Some(&numbered), command, false);
        }
        answer
    }

    /// Whether the retry of a claim comes too late. It would keep the grant or the queue position,
    /// although its server may have forgotten it, and would never report that its client is gone.
    fn is_late_claim_retry(&self, outcome: &RequestOutcome, command: &Command) -> bool {
        outcome.is_pinned_by_claim() && self.is_command_outdated(command)
    }

    /// Notes that the server of a request has a client of the waiting claim.
    fn record_waiter_presence(
        &mut self,
        outcome: Option<&RequestOutcome>,
        command: &Command,
        is_retry: bool,
    ) {
        if let Some(RequestOutcome::Waiting(ticket)) = outcome {
            self.on_waiter_request(*ticket, command.command_id, is_retry);
        }
    }

    /// The answer to a retry, which is the present state of the request.
    fn replay_answer(&self, outcome: &RequestOutcome, command: &Command) -> Answer {
        match outcome {
            RequestOutcome::Undecided => panic!("a request is decided before the next one"),
            RequestOutcome::Granted { fence } => {
                let Some(at) = self.live_grant_by_fence(command.zone, *fence) else {
                    return Answer::Refused(Refusal::Over);
                };
                Answer::Granted(self.describe_grant(at, self.held_lock_set(at), true))
            }
            RequestOutcome::Waiting(at) => {
                let ticket = self.tickets.at(*at);
                if !self.is_ticket_alive(ticket) {
                    // The outcome itself follows as an event, when an entry has room for it.
                    return Answer::Refused(if self.level < Level::IN_TIME {
                        Refusal::Cancelled
                    } else {
                        self.wait_end_refusal(ticket)
                    });
                }
                if ticket.offered {
                    return Answer::Offered { ticket: ticket.id };
                }
                self.queued_answer(ticket)
            }
            RequestOutcome::Released {
                fence,
                already,
                entered,
            } => Answer::Released {
                fence: *fence,
                already: *already,
                entered: *entered,
            },
            RequestOutcome::Final(answer) => (**answer).clone(),
        }
    }

    /// Sets the answer for retries of a claim's request, because its ticket ended.
    pub(in crate::machine) fn set_final_outcome(
        &mut self,
        requester: &Requester,
        outcome: RequestOutcome,
    ) {
        let from = match requester {
            Requester::Anonymous => RequestSource::Anonymous,
            Requester::Key(request) => RequestSource::Key(*request),
            Requester::Session { session, seq, .. } => RequestSource::Session(*session, *seq),
        };
        if let Some(known) = self.request_outcome_mut(from) {
            *known = outcome;
        }
    }

    /// The remembered outcome from which retries of a request are answered.
    pub(in crate::machine) fn request_outcome_mut(
        &mut self,
        from: RequestSource,
    ) -> Option<&mut RequestOutcome> {
        match from {
            RequestSource::Anonymous => None,
            RequestSource::Key(request) => Some(self.requests.outcome_mut(request)),
            RequestSource::Session(session, seq) => {
                let answers = self.sessions.answers_mut(session);
                let found = answers.binary_search_by_key(&seq, |answer| answer.seq);
                let answer = answers.get_mut(found.ok()?)?;
                Some(&mut answer.outcome)
            }
        }
    }

    /// Starts the time after which a remembered answer is forgotten, because no grant or ticket
    /// needs it any more.
    pub(in crate::machine) fn start_request_expiry(&mut self, at: Ref<KeyedRequest>) {
        let forget_at = self.stamp.plus(Duration::from_millis(DEDUPE_MS)).as_nanos();
        let forget_at =
            ClusterTime::from_nanos(forget_at.div_ceil(FORGET_STEP).saturating_mul(FORGET_STEP));
        self.requests.set_expiry(at, forget_at);
    }
}
