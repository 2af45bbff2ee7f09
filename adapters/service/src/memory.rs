//! The lock machine in this process, for tests of programs that take locks.

use crate::claim::Claim;
use crate::error::Error;
use crate::result_types::{Held, Holder, Lock, Verdict};
use crate::service::LockService;
use bytes::Bytes;
use state::{AnswerSender, InProcessState, release_operation};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tenure_core::base::ids::{TicketId, ZoneId};
use tenure_core::base::token::{PrivateKey, SignedAction, TokenText};
use tenure_core::node::input::{Proof, Verify};
use tenure_core::protocol::answer::{Answer, Grant, Refusal};
use tenure_core::protocol::command::{Acquire, Operation};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::query;
use tenure_core::wire::codes::{self, Outcome};
use tenure_rt::clock::millis;
use tenure_rt::sync::oneshot::error::TryRecvError;
use tenure_rt::sync::{oneshot, watch};

mod state;

/// The only zone.
const ZONE: ZoneId = ZoneId::new(0);

/// The lock machine in this process: the same code as in the servers, without log, disk and
/// network.
///
/// Time stands still until [`Memory::advance`] moves it, so tests of expiry need no sleeps. Clones
/// share the same locks. Fences begin at 1.
#[derive(Clone, Debug)]
pub struct Memory {
    shared: Arc<SharedMachine>,
    key: Option<PrivateKey>,
}

#[derive(Debug)]
struct SharedMachine {
    state: Mutex<InProcessState>,
    /// Counts the applied commands, to wake tasks that watch a lock.
    applied: watch::Sender<u64>,
}

impl Default for Memory {
    fn default() -> Self {
        Self::new()
    }
}

impl Memory {
    /// Starts without locks, at time zero.
    pub fn new() -> Self {
        let shared = SharedMachine {
            state: Mutex::new(InProcessState::new()),
            applied: watch::Sender::new(0),
        };
        Self {
            shared: Arc::new(shared),
            key: None,
        }
    }

    /// The same locks, with grants bound to this key, so that only its owner can renew and release
    /// them.
    #[must_use]
    pub fn proved_by(mut self, key: PrivateKey) -> Self {
        self.key = Some(key);
        self
    }

    /// Moves the time forward. Leases and waits that end on the way do so in their order.
    pub fn advance(&self, time: Duration) {
        self.lock_state().advance_time(time);
        self.notify_watchers();
    }

    fn lock_state(&self) -> MutexGuard<'_, InProcessState> {
        // The state is consistent after every step, so a panic of one caller does not harm the
        // others.
        tenure_rt::lock(&self.shared.state)
    }

    /// Wakes the tasks that watch a lock.
    fn notify_watchers(&self) {
        self.shared.applied.send_modify(|count| *count += 1);
    }

    fn execute(&self, operation: Operation, ended: Option<AnswerSender>) -> Result<Answer, Error> {
        let decided = self.lock_state().execute(operation, ended);
        self.notify_watchers();
        decided.map_err(|reason| Error::Invalid(reason.to_owned()))
    }

    /// Checks that a proof belongs to its grant, and signs it if this service has a key.
    fn verify_proof(&self, proof: &Proof, act: SignedAction<'_>) -> Result<(), Error> {
        let signed = self.key.as_ref().and_then(|key| proof.signed(key, act));
        let proof = signed.as_ref().unwrap_or(proof);
        let is_right = self.lock_state().proofs.is_valid_proof(ZONE, proof, act);
        is_right.then_some(()).ok_or(Error::BadProof)
    }

    fn held_from_grant(&self, grant: &Grant) -> Held {
        let token = self.lock_state().proofs.grant_token(grant);
        let key = self.key.as_ref().map(PrivateKey::public);
        let text = TokenText {
            fence: grant.fence,
            token: key.map_or(token, |key| token.bound_to(&key)),
            key,
        };
        Held::new(Proof::by_text(grant.key().clone(), text), grant.life)
    }
}

impl LockService for Memory {
    async fn acquire(&self, claim: Claim) -> Result<Held, Error> {
        let invalid = |reason: &dyn fmt::Display| Error::Invalid(reason.to_string());
        let keys = if claim.overlaps {
            claim.key.each_pair().map_err(|reason| invalid(&reason))?
        } else {
            vec![claim.key]
        };
        let parts = LockSet::alike(keys, claim.mode).map_err(|reason| invalid(&reason))?;
        let acquire = Acquire {
            wait_ms: millis(claim.wait),
            holder: Bytes::from(claim.holder),
            ..Acquire::of(parts, claim.lifetime)
        };
        let (ended, end) = oneshot::channel();
        let mut answer = self.execute(Operation::Acquire(acquire), Some(ended))?;
        if let Answer::Queued { ticket, .. } = answer {
            let mut waiting = TicketGuard {
                memory: self,
                ticket,
                result: end,
            };
            answer = (&mut waiting.result)
                .await
                .map_err(|_| unexpected_answer())?;
        }
        match answer {
            Answer::Granted(grant) => Ok(self.held_from_grant(&grant)),
            answer => Err(answer_to_error(&answer)),
        }
    }

    async fn release(&self, held: &Held) -> Result<bool, Error> {
        self.verify_proof(&held.proof, SignedAction::Release { all: true })?;
        let Proof { key, fence, .. } = held.proof.clone();
        let all = true;
        match self.execute(Operation::Release { key, fence, all }, None)? {
            Answer::Released { already, .. } => Ok(already),
            answer => Err(answer_to_error(&answer)),
        }
    }

    async fn renew(&self, held: &Held, ttl: Option<Duration>) -> Result<Duration, Error> {
        let ttl_ms = ttl.map(millis);
        self.verify_proof(&held.proof, SignedAction::Renew(ttl_ms))?;
        let Proof { key, fence, .. } = held.proof.clone();
        match self.execute(Operation::Renew { key, fence, ttl_ms }, None)? {
            Answer::Renewed { ttl_ms, .. } => Ok(Duration::from_millis(ttl_ms)),
            answer => Err(answer_to_error(&answer)),
        }
    }

    async fn query(&self, key: &Key) -> Result<Lock, Error> {
        let state = self.lock_state();
        let view = query::inspect_lock(&state.machine, ZONE, key, state.now);
        Ok(Lock::from(&view))
    }

    async fn verify(&self, grant: Verify) -> Result<Verdict, Error> {
        let state = self.lock_state();
        if !state
            .proofs
            .is_presented_token_valid(&state.machine, ZONE, &grant)
        {
            return Err(Error::BadProof);
        }
        let key = &grant.key;
        let fence = grant.fence;
        let verdict = query::verify_fence(&state.machine, ZONE, key, fence, state.now);
        Ok(Verdict::from(&verdict))
    }

    async fn watch(&self, key: &Key, seen: &Lock) -> Result<Lock, Error> {
        let mut applied = self.shared.applied.subscribe();
        loop {
            applied.mark_unchanged();
            let now = self.query(key).await?;
            if now.is_other(seen) {
                return Ok(now);
            }
            applied.changed().await.map_err(|_| unexpected_answer())?;
        }
    }
}

/// A waiting claim. Dropping it leaves the queue.
struct TicketGuard<'a> {
    memory: &'a Memory,
    ticket: TicketId,
    result: oneshot::Receiver<Answer>,
}

impl Drop for TicketGuard<'_> {
    fn drop(&mut self) {
        let ticket = self.ticket;
        let operation = match self.result.try_recv() {
            // The claim was granted, and its caller did not read the answer.
            Ok(Answer::Granted(grant)) => release_operation(&grant),
            // The claim was refused, or its caller has the answer.
            Ok(_) | Err(TryRecvError::Closed) => return,
            Err(TryRecvError::Empty) => Operation::Cancel { ticket },
        };
        let decided = self.memory.execute(operation, None);
        debug_assert!(
            decided.is_ok(),
            "a claim of this program can be released or cancelled"
        );
    }
}

/// The error for an answer that is not the expected success.
fn answer_to_error(answer: &Answer) -> Error {
    let Answer::Refused(refusal) = answer else {
        return unexpected_answer();
    };
    let by = match refusal {
        Refusal::Held { by } | Refusal::WaitTimeout { by } => by.iter().map(Holder::from).collect(),
        _ => Vec::new(),
    };
    let code = codes::of_refusal(refusal);
    Error::from_code(Some(code), code.name, refusal.to_string(), by)
}

/// The error for an answer that does not match the request: a bug of the machine, not of the
/// caller.
fn unexpected_answer() -> Error {
    Error::Unavailable {
        outcome: Outcome::Unknown,
        text: "the machine's answer does not match the request".to_owned(),
    }
}
