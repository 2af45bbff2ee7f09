//! The handle through which a program uses the client.

use crate::connection_task::{
    self, CALLS_QUEUED_MAX, CallResult, DriverMessage, DriverOutputs, Handle, MESSAGES_QUEUED_MAX,
    grants_in_message,
};
use crate::election::Election;
use crate::error::Error;
use crate::guard::was_already_released;
use crate::lock_request::LockRequest;
use crate::options::Options;
use crate::released_types::{Grant, LockSet};
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_core::base::ids::{Fence, SessionId, TicketId, Version};
use tenure_core::base::token::{Bound, PrivateKey, PublicKey, SessionText};
use tenure_core::client::{CallId, ClientCall, Failed, HELD_GRANTS_MAX};
use tenure_core::config::ConfigVersion;
use tenure_core::node::input::{ClientRequest, Proof};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Force, Kill, Write};
use tenure_core::protocol::key::{Key, KeyError};
use tenure_core::protocol::tags::Tags;
use tenure_core::wire::client::ServerMessage;
use tenure_rt::clock::millis;
use tenure_rt::sync::mpsc::error::TrySendError;
use tenure_rt::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

/// How many guards of one client follow the events of their locks at the same time. Each takes one
/// of the connection's open requests. The other guards learn of a loss with their next renewal.
const GUARD_WATCHES_MAX: usize = 256;

/// A client of the lock service. A clone is another handle of the same connection. When the last
/// handle and all guards are gone, the client closes its session.
#[derive(Clone, Debug)]
pub struct Client {
    shared: Arc<HandleState>,
    /// `None` inside guards, elections and watches, so that [`Self::finish`] does not wait for
    /// unused ones.
    _handle: Option<Handle>,
}

#[derive(Debug)]
struct HandleState {
    commands: mpsc::Sender<DriverMessage>,
    next_call: AtomicU64,
    has_session: bool,
    key: Option<PublicKey>,
    outputs: DriverOutputs,
    /// One permit for each call that the client's task has not taken yet.
    call_permits: Arc<Semaphore>,
    /// One permit for each guard.
    guard_permits: Arc<Semaphore>,
    /// One permit for each guard that follows the events of its lock.
    watch_permits: Arc<Semaphore>,
}

/// The result of a forced unlock: a grant that an operator took from its holder, or revoked.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Forced {
    /// The fence of the grant.
    pub fence: Fence,
    /// The name of the holder.
    pub holder: Bytes,
    /// For a lock that was taken: how long its holder may still believe that it holds it, without
    /// limit if `None`. For a revoked lock: when the holder loses it at the latest.
    pub remaining: Option<Duration>,
    /// Whether the lock was taken at once.
    pub hard: bool,
}

/// A session that an operator ended, with all its locks.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Killed {
    /// The number of the session.
    pub session: SessionId,
    /// The identifier that its client chose. May be empty.
    pub identifier: Bytes,
    /// How long the client may still believe that it holds its locks.
    pub remaining: Duration,
}

impl Client {
    /// Starts a client on the current runtime. It connects in the background, and reconnects when
    /// needed. Calls wait for the connection, up to [`Options::patience`].
    ///
    /// # Errors
    ///
    /// There are no endpoints, the identifier is longer than 1 KiB, or the system gave no random
    /// numbers.
    pub fn connect(options: Options) -> Result<Self, Error> {
        Self::start(options, None)
    }

    pub(crate) fn start(options: Options, resumed: Option<SessionText>) -> Result<Self, Error> {
        let has_session = options.has_session();
        let key = options.settings.key.as_ref().map(PrivateKey::public);
        let (commands, inbox) = mpsc::channel(MESSAGES_QUEUED_MAX);
        let (handle, handles) = mpsc::channel(1);
        let outputs = connection_task::start(options, resumed, inbox, handles)?;
        let shared = HandleState {
            call_permits: Arc::new(Semaphore::new(CALLS_QUEUED_MAX)),
            guard_permits: Arc::new(Semaphore::new(HELD_GRANTS_MAX)),
            watch_permits: Arc::new(Semaphore::new(GUARD_WATCHES_MAX)),
            commands,
            next_call: AtomicU64::new(1),
            has_session,
            key,
            outputs,
        };
        Ok(Self {
            shared: Arc::new(shared),
            _handle: Some(handle),
        })
    }

    /// The zone of the client's locks. It is final after the first answer: see
    /// [`crate::settings::ClientSettings::is_zone_optional`].
    pub fn zone(&self) -> String {
        match self.shared.outputs.zone.borrow().as_str() {
            "" => "default".to_owned(),
            zone => zone.to_owned(),
        }
    }

    /// Another reference to the same connection, for guards, elections and watches. It does not
    /// count as a handle of the program.
    pub(crate) fn uncounted_clone(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
            _handle: None,
        }
    }

    /// The public key to which the client's tokens are bound, if it has one.
    pub(crate) fn token_binding_key(&self) -> Option<Box<Bound>> {
        let signature = None;
        let bound = |key| Box::new(Bound { key, signature });
        self.shared.key.map(bound)
    }

    /// Begins a request for the lock with this path. Set its options, then call
    /// [`LockRequest::acquire`].
    pub fn lock(&self, path: &str) -> LockRequest {
        self.new_lock_request(Key::from_path(path))
    }

    /// Begins a request for the lock with this key. See [`Self::lock`].
    pub fn lock_key(&self, key: Key) -> LockRequest {
        self.new_lock_request(Ok(key))
    }

    pub(crate) fn new_lock_request(&self, key: Result<Key, KeyError>) -> LockRequest {
        LockRequest::new(self.clone(), key, self.shared.has_session)
    }

    /// Releases a grant by its proof, which may come from another client. Returns whether the grant
    /// had ended before.
    ///
    /// # Errors
    ///
    /// The proof is wrong, or no server answered.
    pub async fn release(&self, proof: Proof) -> Result<bool, Error> {
        was_already_released(&self.submit_change(ClientRequest::release(proof)).await?)
    }

    /// Like [`Self::release`], but no other client gets the lock until `time` after its grant, or until
    /// its lease would have ended if that is earlier. See [`LockRequest::at_least`].
    ///
    /// # Errors
    ///
    /// The proof is wrong, the grant is no lease, or no server answered.
    pub async fn release_at_least(&self, proof: Proof, time: Duration) -> Result<bool, Error> {
        let at_least_ms = millis(time);
        let request = ClientRequest::ReleaseAtLeast { proof, at_least_ms };
        was_already_released(&self.submit_change(request).await?)
    }

    /// Releases a grant by its proof and gives the lock to the waiting client with this ticket,
    /// ahead of the queue. For a guard of this client use
    /// [`Guard::transfer`](crate::Guard::transfer).
    ///
    /// # Errors
    ///
    /// The proof is wrong, the grant is not held, the ticket does not wait for this lock, or its
    /// client could not get everything that it waits for: then nothing changes. Or no server
    /// answered.
    pub async fn transfer(&self, proof: Proof, to: TicketId) -> Result<(), Error> {
        match self
            .submit_change(ClientRequest::Transfer { proof, to })
            .await?
        {
            Answer::Transferred { .. } => Ok(()),
            _ => Err(Error::Confused),
        }
    }

    /// Changes the mode or the permits of a grant, by its proof. For a guard of this client use
    /// [`Guard::convert`](crate::Guard::convert). If the grant has several locks, `parts` names
    /// those to change, and the first of them in the order of keys.
    ///
    /// A change to less, or to as much, takes effect at once and returns `None`. A change to more
    /// makes a new grant with its own fence and token. If other holders leave no room for it, it
    /// waits for up to `wait`. Until then, and after a refusal, the old grant stays.
    ///
    /// # Errors
    ///
    /// Others hold the lock; another conversion already waits for this grant to end
    /// (`codes::UPGRADE_DEADLOCK`); the proof is wrong; the grant is not held; or no server
    /// answered.
    pub async fn convert(
        &self,
        proof: Proof,
        parts: LockSet,
        wait: Duration,
    ) -> Result<Option<(Grant, Proof)>, Error> {
        let convert = proof.convert(parts.as_ref().clone(), millis(wait));
        let reply = self
            .call(ClientCall::Request(ClientRequest::Convert(convert)))
            .await?;
        let ServerMessage::Decided { answer, token, .. } = reply.message else {
            return Err(Error::Confused);
        };
        match (answer, token) {
            (Answer::Granted(grant), Some(token)) => {
                let mut proof = Proof::of(&grant, token);
                proof.bound = self.token_binding_key();
                Ok(Some((Grant::from_core(grant), proof)))
            }
            (Answer::Converted { .. }, _) => Ok(None),
            _ => Err(Error::Confused),
        }
    }

    /// Changes the capacity of a lock that is shared by permits. No holder loses its permits. After
    /// a reduction the lock grants nothing until the claim fits.
    ///
    /// # Errors
    ///
    /// The lock is not shared by permits (`codes::NO_PERMITS`), or no server answered.
    pub async fn resize(&self, key: Key, capacity: u32) -> Result<(), Error> {
        self.submit_change(ClientRequest::Resize { key, capacity })
            .await
            .map(drop)
    }

    /// Ends the wait of a claim, whichever client made it, except claims of another session. Its
    /// client gets a refusal (cancelled). [`Self::inspect`] lists the tickets.
    ///
    /// # Errors
    ///
    /// The ticket does not wait any more (`codes::NO_SUCH_TICKET`), or no server answered.
    pub async fn cancel(&self, ticket: TicketId) -> Result<(), Error> {
        self.submit_change(ClientRequest::Cancel { ticket })
            .await
            .map(drop)
    }

    /// Cancels the only wait of this client. The history records it as skipped for the run `newer`.
    ///
    /// # Errors
    ///
    /// No claim waits or several do, a server is older than version 0.4, or none answered.
    pub async fn skip_wait(&self, newer: Fence) -> Result<(), Error> {
        let result = self.call(ClientCall::SkipWait { newer }).await?;
        result.into_answer().map(drop)
    }

    /// Takes a lock from its holder. Without [`Force::after_ms`] this happens at once, while the
    /// holder may still believe that it has the lock: from then on only the fence protects the data
    /// that it writes to. A holder under another fence keeps the lock (`codes::FENCE_CHANGED`).
    ///
    /// # Errors
    ///
    /// The lock is not held under this fence; the lock is static and the request gives its holder
    /// time to finish (`codes::NOT_LEASED`); the request has no reason; or no server answered.
    pub async fn force_unlock(&self, force: Force) -> Result<Forced, Error> {
        match self.submit_change(ClientRequest::Force(force)).await? {
            Answer::Forced {
                fence,
                holder,
                remaining_ms,
                hard,
            } => Ok(Forced {
                fence,
                holder,
                hard,
                remaining: remaining_ms.map(Duration::from_millis),
            }),
            _ => Err(Error::Confused),
        }
    }

    /// Ends the session of another client at once, while that client may still believe in it. Its
    /// locks go to the next clients in their queues. Only the fences protect the data that the old
    /// holder writes to.
    ///
    /// # Errors
    ///
    /// There is no such session (`codes::NO_SUCH_SESSION`), the request has no reason, or no server
    /// answered.
    pub async fn kill_session(&self, kill: Kill) -> Result<Killed, Error> {
        match self.submit_change(ClientRequest::Kill(kill)).await? {
            Answer::Killed {
                session,
                identifier,
                remaining_ms,
            } => Ok(Killed {
                session,
                identifier,
                remaining: Duration::from_millis(remaining_ms),
            }),
            _ => Err(Error::Confused),
        }
    }

    /// Writes a value, labels or taints on a lock, which may be free. Fields that the request
    /// leaves out keep their content. Returns the new version. A write that
    /// [expects](Write::expect) another version is refused (`codes::VERSION_MOVED`). A holder
    /// writes with [`Guard::write`](crate::Guard::write).
    ///
    /// # Errors
    ///
    /// Another client wrote since the expected version, the quota of the zone for written data is
    /// used up, or no server answered.
    pub async fn write(&self, write: Write) -> Result<Version, Error> {
        self.write_with_proof(write, None).await
    }

    /// Replaces the taints of all paths that begin with `prefix`, such as `deploy/`. An empty set removes
    /// them. It needs the permission `force` on the whole prefix.
    ///
    /// # Errors
    ///
    /// The zone has 64 other prefixes with taints (`codes::QUOTA`), a server is older than version 0.3,
    /// or no server answered.
    pub async fn taint_prefix(&self, prefix: &str, taints: Tags) -> Result<Version, Error> {
        let prefix = Key::for_path_prefix(prefix)?;
        let request = ClientRequest::TaintPrefix { prefix, taints };
        match self.submit_change(request).await? {
            Answer::Written { version } => Ok(version),
            _ => Err(Error::Confused),
        }
    }

    pub(crate) async fn write_with_proof(
        &self,
        write: Write,
        proof: Option<Proof>,
    ) -> Result<Version, Error> {
        let write = Box::new(write);
        match self
            .submit_change(ClientRequest::Write { write, proof })
            .await?
        {
            Answer::Written { version } => Ok(version),
            _ => Err(Error::Confused),
        }
    }

    /// Checks a fence at the gate of a lock, for a storage that cannot remember the highest fence
    /// itself. Call it before each write. From then on the gate refuses all lower fences
    /// (`codes::FENCE_BEHIND`).
    ///
    /// # Errors
    ///
    /// A later holder passed the gate, the fence was never granted, or no server answered.
    pub async fn pass(&self, key: Key, fence: Fence) -> Result<(), Error> {
        let fence = Some(fence);
        self.submit_change(ClientRequest::Pass { key, fence })
            .await
            .map(drop)
    }

    /// Removes the gate of a lock. Earlier holders of the lock pass again.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn remove_gate(&self, key: Key) -> Result<(), Error> {
        let fence = None;
        self.submit_change(ClientRequest::Pass { key, fence })
            .await
            .map(drop)
    }

    /// A leader election on the lock with this path.
    ///
    /// # Errors
    ///
    /// The path is no valid name of a lock.
    pub fn election(&self, path: &str) -> Result<Election, Error> {
        Ok(self.election_key(Key::from_path(path)?))
    }

    /// A leader election on the lock with this key.
    pub fn election_key(&self, key: Key) -> Election {
        let client = self.uncounted_clone();
        Election { client, key }
    }

    /// The newest version of the servers' shared configuration that a server reported.
    pub fn config(&self) -> Option<ConfigVersion> {
        *self.shared.outputs.config.borrow()
    }

    /// Waits until the servers report another configuration than `known`. Then ask for
    /// [`Self::servers`] again. A client with a session learns of a change with its next
    /// keep-alive.
    ///
    /// # Errors
    ///
    /// The client has ended.
    pub async fn config_moved(&self, known: Option<ConfigVersion>) -> Result<ConfigVersion, Error> {
        let mut config = self.shared.outputs.config.clone();
        let moved =
            config.wait_for(|config_version| config_version.is_some() && *config_version != known);
        let config_version = moved.await.map_err(|_| Error::Closed)?;
        config_version.ok_or(Error::Closed)
    }

    /// The client's session as text, for [`Client::resume`]. It contains the session's secret, so
    /// store it like a password. Waits until the session is open.
    ///
    /// # Errors
    ///
    /// The client has no session, or has ended.
    pub async fn session(&self) -> Result<SessionText, Error> {
        if !self.shared.has_session {
            return Err(Error::Options("the client has no session"));
        }
        let mut session = self.shared.outputs.session.clone();
        let open = session.wait_for(Option::is_some).await;
        open.map_err(|_| Error::Closed)?.ok_or(Error::Closed)
    }

    /// Ends this client and leaves its session open, for another process to
    /// [resume](Client::resume) before it expires. The guards of this client are lost and release
    /// nothing.
    ///
    /// # Errors
    ///
    /// See [`Self::session`].
    pub async fn leave(self) -> Result<SessionText, Error> {
        let session = self.session().await?;
        let left = self.shared.commands.send(DriverMessage::Leave).await;
        left.map_err(|_| Error::Closed)?;
        self.finish().await;
        Ok(session)
    }

    /// Closes the session and releases all its locks. The next claim opens a new session.
    ///
    /// # Errors
    ///
    /// There is no session, or no server answered.
    pub async fn close_session(&self) -> Result<(), Error> {
        self.call(ClientCall::CloseSession)
            .await?
            .into_answer()
            .map(drop)
    }

    /// Waits until everything is settled: the locks of guards are released, the outcome of
    /// abandoned claims is known, and the session is closed.
    ///
    /// It waits for other handles of the client, for calls, and for guards whose locks are held. An
    /// [`Election`] or the guard of a lost lock may still exist, but is useless afterwards. If no
    /// server answers, it returns after [`Options::patience`].
    pub async fn finish(self) {
        let mut ended = self.shared.outputs.ended.clone();
        // The send fails if the client has ended. Then there is nothing to finish.
        drop(self.shared.commands.send(DriverMessage::Finish).await);
        drop(self);
        while ended.changed().await.is_ok() {}
    }

    pub(crate) async fn submit_change(&self, request: ClientRequest) -> Result<Answer, Error> {
        self.call(ClientCall::Request(request)).await?.into_answer()
    }

    /// Makes a call and waits for its result. If the caller drops the future, a waiting claim
    /// leaves the queue.
    pub(crate) async fn call(&self, request: ClientCall) -> Result<CallResult, Error> {
        self.start_call(request).await?.await_result().await
    }

    /// Passes a call to the client's task. The task makes it even if the caller does not wait for
    /// the result.
    pub(crate) async fn start_call(&self, request: ClientCall) -> Result<PendingCall, Error> {
        let permit = Arc::clone(&self.shared.call_permits).acquire_owned().await;
        let permit = permit.map_err(|_| Error::Closed)?;
        let call = CallId(self.shared.next_call.fetch_add(1, Ordering::Relaxed));
        let (answer, answered) = oneshot::channel();
        let command = DriverMessage::Call {
            call,
            request: Box::new(request),
            answer,
            permit,
        };
        let sent = self.shared.commands.send(command).await;
        sent.map_err(|_| Error::Closed)?;
        Ok(PendingCall {
            client: self.uncounted_clone(),
            call,
            result: answered,
            is_done: false,
        })
    }

    pub(crate) fn take_guard_permit(&self) -> Result<OwnedSemaphorePermit, Error> {
        let permit = Arc::clone(&self.shared.guard_permits).try_acquire_owned();
        permit.map_err(|_| Error::Failed(Failed::Busy))
    }

    /// Takes the permit to follow the events of a lock. `None` if all are taken.
    pub(crate) fn take_watch_permit(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.shared.watch_permits)
            .try_acquire_owned()
            .ok()
    }

    /// Sends a command that needs no answer. It never finds the queue full, which has room for one
    /// such command of each guard and each call.
    pub(crate) fn notify_driver(&self, command: DriverMessage) {
        let sent = self.shared.commands.try_send(command);
        let is_lost = matches!(sent, Err(TrySendError::Full(_)));
        debug_assert!(
            !is_lost,
            "the queue has room for the last commands of all guards and calls"
        );
    }
}

/// A call that the client's task has taken.
pub(crate) struct PendingCall {
    client: Client,
    call: CallId,
    result: oneshot::Receiver<Result<CallResult, Failed>>,
    /// Whether the result was received.
    is_done: bool,
}

impl PendingCall {
    /// Waits for the result of the call.
    pub(crate) async fn await_result(mut self) -> Result<CallResult, Error> {
        let reply = (&mut self.result).await;
        self.is_done = true;
        reply.map_err(|_| Error::Closed)?.map_err(Error::Failed)
    }
}

impl Drop for PendingCall {
    /// The caller does not wait any more. The result may already be here: then the locks that it
    /// granted are released.
    fn drop(&mut self) {
        if self.is_done {
            return;
        }
        self.result.close();
        let call = self.call;
        match self.result.try_recv() {
            Ok(reply) => {
                let grants = reply
                    .iter()
                    .flat_map(|reply| grants_in_message(&reply.message));
                for grant in grants {
                    self.client
                        .notify_driver(DriverMessage::Release(grant.fence));
                }
            }
            Err(_) => self.client.notify_driver(DriverMessage::Abandon(call)),
        }
    }
}
