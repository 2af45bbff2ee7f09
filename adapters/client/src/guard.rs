//! The guard of a lock.

use crate::client_handle::Client;
use crate::connection_task::{DriverMessage, GrantState};
use crate::error::Error;
use crate::released_types::{Grant, LockSet};
use crate::renewal::Renewed;
use crate::watch::Watching;
use bytes::Bytes;
use std::future::{Future, pending, poll_fn};
use std::task::Poll;
use std::time::Duration;
use tenure_core::base::ids::{Fence, Slot, TicketId, Version};
use tenure_core::base::time::HostTime;
use tenure_core::client::{ClientCall, Failed, GrantEvent, Loss};
use tenure_core::node::input::{ClientRequest, Proof, Token, Verify};
use tenure_core::protocol::answer::{self, Answer};
use tenure_core::protocol::command::{Mode, Write};
use tenure_core::protocol::key::{Key, KeyKind};
use tenure_core::protocol::lock_set;
use tenure_core::query::{Claim, EventId, ItemView, LockEvent, LockEventKind, Scope};
use tenure_core::wire::client::ServerMessage;
use tenure_rt::clock::{self, millis};
use tenure_rt::sync::{OwnedSemaphorePermit, watch};
use tenure_rt::{lease_clock, select};

/// How long the holder of a lost lock waits for its release. Most losses come from an outage, and
/// the lock ends anyway.
const TIMEOUT_AFTER_LOSS: Duration = Duration::from_secs(1);

/// A lock that this program holds. Dropping the guard releases it; [`Guard::release`] also waits
/// for the answer. A re-entrant lock that was taken more than once is free when its last guard is
/// gone.
///
/// The service cannot stop a process that continues after it lost the lock. Stop when
/// [`Guard::lost`] returns, and let your storage check [`Guard::fence`].
#[must_use = "the lock is released when this is dropped"]
#[derive(Debug)]
pub struct Guard {
    client: Client,
    grant: Grant,
    token: Token,
    slot: Slot,
    events: watch::Receiver<GrantState>,
    /// The events of the lock. Requested only when a task waits for news, since they cost a call.
    watch: Option<GuardWatch>,
    held: bool,
    /// The minimum time that the release names.
    at_least_ms: Option<u64>,
    /// The item of a resumed grant, until [`Self::into_item`] takes it.
    resumed_item: Option<Box<ItemView>>,
    _permit: OwnedSemaphorePermit,
}

impl Guard {
    pub(crate) fn new(
        client: Client,
        permit: OwnedSemaphorePermit,
        grant: answer::Grant,
        token: Token,
        slot: Slot,
        news: watch::Receiver<GrantState>,
    ) -> Self {
        Self {
            client,
            grant: Grant::from_core(grant),
            token,
            slot,
            events: news,
            watch: None,
            held: true,
            at_least_ms: None,
            resumed_item: None,
            _permit: permit,
        }
    }

    pub(crate) const fn with_min_hold_time(mut self, at_least_ms: Option<u64>) -> Self {
        self.at_least_ms = at_least_ms;
        self
    }

    pub(crate) fn with_resumed_item(mut self, item: Option<&ItemView>) -> Self {
        self.resumed_item = item.cloned().map(Box::new);
        self
    }

    pub(crate) const fn take_resumed_item(&mut self) -> Option<Box<ItemView>> {
        self.resumed_item.take()
    }

    /// The number to send to your storage with each write. It is greater than that of every earlier
    /// grant of this lock.
    pub const fn fence(&self) -> Fence {
        self.grant.fence
    }

    /// The grant: the locks with their modes, and how long it lasts.
    pub const fn grant(&self) -> &Grant {
        &self.grant
    }

    /// The secret that renews and releases the lock.
    pub const fn token(&self) -> Token {
        self.token
    }

    /// The position of the grant in the log.
    pub const fn slot(&self) -> Slot {
        self.slot
    }

    /// The proof of the grant, with which any process can renew or release it at any server.
    pub fn proof(&self) -> Proof {
        Proof {
            key: self.grant.key().clone(),
            fence: self.grant.fence,
            session: self.grant.session,
            token: self.token,
            bound: self.client.token_binding_key(),
        }
    }

    /// Renews the lease for `ttl` from now, or for its own ttl if `None`. With
    /// [`no_renewal`](crate::LockRequest::no_renewal), call it after each step, so that a job that hangs
    /// loses its lock.
    ///
    /// # Errors
    ///
    /// The lock is lost or not a lease, or no server answered.
    pub async fn renew(&self, ttl: Option<Duration>) -> Result<Renewed, Error> {
        let check = || {
            self.is_held()
                .then_some(())
                .ok_or(Failed::NotMine(self.fence()))
        };
        check()?;
        let renewed = self.client.renew(self.proof(), ttl).await?;
        check()?;
        Ok(renewed)
    }

    /// The channel on which the guard hears of its lock.
    #[cfg(test)]
    pub(crate) fn event_receiver(&self) -> watch::Receiver<GrantState> {
        self.events.clone()
    }

    /// The state of the lock, as the client knows it.
    pub fn news(&self) -> GrantEvent {
        self.events.borrow().news
    }

    /// Whether the program may rely on the lock at this moment. It reads the clock, so it is right
    /// even after a pause of the process, before the client's task has run again.
    pub fn is_held(&self) -> bool {
        let until = self.events.borrow().until;
        until.is_none_or(|until| lease_clock::now() < until)
    }

    /// The time until which the lock counts as held, on the clock of [`crate::now`].
    /// `None` means no limit. A lock that is in jeopardy or lost returns zero.
    pub fn until(&self) -> Option<HostTime> {
        match self.news() {
            GrantEvent::Until(until) => until,
            GrantEvent::Revoked { until, .. } => Some(until),
            GrantEvent::Jeopardy | GrantEvent::Lost(_) => Some(HostTime::ZERO),
        }
    }

    /// Waits until the lock is lost, and returns the reason. Until then it is held, as far as the
    /// client can know. While a task waits here, the client learns at once if an operator takes the
    /// lock, not only with the next renewal.
    pub async fn lost(&mut self) -> Loss {
        let mut news = self.events.borrow_and_update().news;
        loop {
            if let GrantEvent::Lost(loss) = news {
                return loss;
            }
            news = self.changed().await;
        }
    }

    /// Waits until the state of the lock changes. [`GrantEvent::Revoked`] asks the holder to release the
    /// lock: doing so early lets other clients in, and at the given time the lock is lost anyway.
    pub async fn changed(&mut self) -> GrantEvent {
        if self.watch.is_none() {
            self.watch = GuardWatch::for_guard(self);
        }
        let fence = self.grant.fence;
        loop {
            select! { biased;
                changed = self.events.changed() => return match changed {
                    Ok(()) => self.news(),
                    Err(_) => GrantEvent::Lost(Loss::Time), // the client has ended
                },
                () = wait_for_grant_end(fence, &mut self.watch) => {
                    self.client.notify_driver(DriverMessage::Check(fence));
                }
            }
        }
    }

    /// Waits until another client waits for the lock, so that a holder that can spare it may
    /// release it. Returns at once if a client waits already, and also when this grant ends. The
    /// future borrows nothing, so a task can wait for it beside [`Self::lost`].
    ///
    /// # Errors
    ///
    /// No server answered. It may be called again.
    pub fn contended(&self) -> impl Future<Output = Result<(), Error>> + Send + use<> {
        let keys = self.grant.parts.iter().map(|part| part.key.clone());
        let of_one = |key| {
            Box::pin(wait_until_contended(
                self.client.clone(),
                key,
                self.grant.fence,
            ))
        };
        let mut all: Vec<_> = keys.map(of_one).collect();
        // The first future that is ready decides.
        poll_fn(move |context| {
            let mut polled = all.iter_mut().map(|one| one.as_mut().poll(context));
            polled.find(Poll::is_ready).unwrap_or(Poll::Pending)
        })
    }

    /// Changes the mode of the lock, or the number of its permits. A change to less, or to as much,
    /// takes effect at once and keeps the fence. A change to more makes a new grant: from then on
    /// [`Self::fence`] returns a new fence, which your storage needs too. If other holders leave no
    /// room for it, it waits for up to `wait`, ahead of all clients that hold nothing. Until then,
    /// and after a refusal, the lock stays as it was. Of several locks it changes the one that
    /// [`Grant::key`] names.
    ///
    /// From the call on, [`Self::grant`] shows only what both modes allow, since the change may
    /// precede the answer. That stays so if no server answers or the future is dropped. Then the
    /// lock is lost ([`Loss::Converted`]) as soon as the client learns that it became a new grant,
    /// or that no server can tell.
    ///
    /// # Errors
    ///
    /// Others hold the lock; another conversion already waits for this grant to end
    /// (`codes::UPGRADE_DEADLOCK`); the lock is not held any more; or no server answered.
    pub async fn convert(&mut self, mode: Mode, wait: Duration) -> Result<(), Error> {
        let had = self.grant.parts.clone();
        let requested = with_first_mode(&had, mode)?;
        self.grant.parts = with_first_mode(&had, had.first().mode.common(mode))?;
        let call = ClientCall::Convert {
            fence: self.grant.fence,
            parts: lock_set::LockSet::one(self.grant.key().clone(), mode),
            wait_ms: millis(wait),
        };
        let mut reply = match self.client.call(call).await {
            Ok(reply) => reply,
            Err(error) => {
                if error.is_without_effect() {
                    self.grant.parts = had;
                }
                return Err(error);
            }
        };
        let ServerMessage::Decided {
            answer,
            token,
            slot,
            item: _,
        } = reply.message
        else {
            return Err(Error::Confused);
        };
        match (answer, token, reply.grant_events.pop()) {
            (Answer::Granted(grant), Some(token), Some(news)) => {
                self.grant = Grant::from_core(grant);
                self.token = token;
                self.slot = slot;
                self.events = news;
            }
            (Answer::Converted { .. }, _, _) => self.grant.parts = requested,
            _ => return Err(Error::Confused),
        }
        Ok(())
    }

    /// Writes a value of at most 4 KiB on the lock, as its holder, for other clients to read. The
    /// value stays after the holder's grant.
    ///
    /// A write without an answer may still take effect, even after a later write. Where that
    /// matters, name the version that you saw, by [`Client::write`](crate::Client::write) with
    /// `expect`.
    ///
    /// # Errors
    ///
    /// The lock is not held any more, the quota of the zone for written data is used up, or no
    /// server answered.
    pub async fn write(&self, value: impl Into<Bytes> + Send) -> Result<Version, Error> {
        let write = Write {
            value: Some(value.into()),
            ..Write::on(self.grant.key().clone())
        };
        self.client
            .write_with_proof(write, Some(self.proof()))
            .await
    }

    /// Releases the lock. Returns whether it had ended before. The lock is released even if the
    /// future is dropped.
    ///
    /// # Errors
    ///
    /// No server answered in time, which is 1 s if the lock is lost. The client releases the lock as
    /// soon as one does.
    pub async fn release(self) -> Result<bool, Error> {
        self.release_one_or_all(false).await
    }

    /// Releases one entry of the grant, or `all`.
    async fn release_one_or_all(self, all: bool) -> Result<bool, Error> {
        let proof = self.proof();
        let request = match self.at_least_ms {
            Some(at_least_ms) => ClientRequest::ReleaseAtLeast { proof, at_least_ms },
            None => ClientRequest::Release { proof, all },
        };
        was_already_released(&self.send_grant_end_request(request).await?)
    }

    /// Sends a request that gives the grant back.
    pub(crate) async fn send_grant_end_request(
        mut self,
        request: ClientRequest,
    ) -> Result<Answer, Error> {
        let is_lost = matches!(self.news(), GrantEvent::Lost(_));
        let call = self.client.start_call(ClientCall::Request(request)).await?;
        self.held = false; // before that, dropping the guard releases it
        if !is_lost {
            return call.await_result().await?.into_answer();
        }
        let answer = clock::timeout(TIMEOUT_AFTER_LOSS, call.await_result()).await;
        answer
            .ok_or(Failed::TimedOut { sent: true })??
            .into_answer()
    }

    /// Gives the lock to the waiting client with this ticket, ahead of the queue, so that no other
    /// client gets it in between. [`Client::inspect`] lists the tickets.
    ///
    /// # Errors
    ///
    /// The ticket does not wait for this lock, or its client could not get everything that it waits
    /// for: then the lock stays as it was, and the error contains the guard. If the outcome is
    /// unknown, the lock is released.
    #[expect(
        clippy::result_large_err,
        reason = "programs take the error apart, and a box would break them"
    )]
    pub async fn transfer(mut self, to: TicketId) -> Result<(), NotTransferred> {
        let transferred = self.client.transfer(self.proof(), to).await;
        let Err(error) = transferred else {
            self.held = false;
            return Ok(());
        };
        self.held = error.is_without_effect();
        Err(NotTransferred {
            guard: self.held.then_some(self),
            error,
        })
    }

    /// Releases the lock at once, even if this client's session took it several times: its other
    /// guards are lost. Returns whether it had ended before.
    ///
    /// # Errors
    ///
    /// No server answered yet. The client releases the lock as soon as one does.
    pub async fn release_all(self) -> Result<bool, Error> {
        self.release_one_or_all(true).await
    }

    /// Keeps the lock after this process has ended. The client neither renews nor releases it: it
    /// lasts until its ttl ends, or without limit if it is static. Any process can release it by
    /// the returned proof.
    pub fn leave(mut self) -> Proof {
        self.held = false;
        self.client
            .notify_driver(DriverMessage::Forget(self.grant.fence));
        self.proof()
    }
}

/// Reads the answer to a release.
pub(crate) const fn was_already_released(answer: &Answer) -> Result<bool, Error> {
    match answer {
        Answer::Released { already, .. } => Ok(*already),
        _ => Err(Error::Confused),
    }
}

impl Client {
    /// Makes a call that is answered with a grant. A claim for an item also gets that item.
    pub(crate) async fn call_for_guard(
        &self,
        call: ClientCall,
    ) -> Result<(Guard, Option<Box<ItemView>>), Error> {
        let permit = self.take_guard_permit()?;
        let mut reply = self.call(call).await?;
        let ServerMessage::Decided {
            answer: Answer::Granted(grant),
            token: Some(token),
            slot,
            item,
        } = reply.message
        else {
            return Err(Error::Confused);
        };
        let news = reply.grant_events.pop().ok_or(Error::Confused)?;
        let guard = Guard::new(self.uncounted_clone(), permit, grant, token, slot, news);
        Ok((guard, item))
    }
}

/// The same locks, the first of them in another mode.
fn with_first_mode(locks: &LockSet, mode: Mode) -> Result<LockSet, Failed> {
    let mut parts = Vec::from_iter(locks.iter().cloned());
    parts[0].mode = mode;
    LockSet::new(parts).map_err(|_| Failed::Invalid("the lock can't have this mode"))
}

/// The events of a guard's lock. They only trigger a renewal or a check, and never change the state
/// by themselves: their server may be behind or disconnected.
#[derive(Debug)]
struct GuardWatch {
    watching: Watching,
    _permit: OwnedSemaphorePermit,
}

impl GuardWatch {
    /// Follows one lock of the claim, since all are lost together. `None` if too many guards follow
    /// events already.
    fn for_guard(guard: &Guard) -> Option<Self> {
        let lock = Scope::Lock(guard.grant.key().clone());
        let after = EventId::end_of(guard.slot);
        Some(Self {
            _permit: guard.client.take_watch_permit()?,
            watching: Watching::new(guard.client.clone(), lock, after),
        })
    }
}

/// Waits until a server reports an event that ended the grant, or that it may have missed one.
async fn wait_for_grant_end(fence: Fence, watch: &mut Option<GuardWatch>) {
    let concerns = |transition: &LockEvent| {
        let ends = matches!(
            transition.what,
            LockEventKind::Released
                | LockEventKind::Revoked
                | LockEventKind::Expired
                | LockEventKind::Forced
                | LockEventKind::Killed
        );
        ends && transition.claim == Claim::Grant(fence)
    };
    if let Some(watch) = watch {
        while let Ok(seen) = watch.watching.next().await {
            if seen.value.is_cut || seen.value.transitions.iter().any(concerns) {
                return;
            }
        }
    }
    pending().await // the next renewal tells
}

/// Waits until a client waits for the lock, or the lock is not held under this fence any more.
async fn wait_until_contended(client: Client, key: Key, fence: Fence) -> Result<(), Error> {
    loop {
        let seen = client.inspect(key.clone()).await?;
        // The view shows only the first holders, so it may lack this grant.
        let held = client.verify(Verify::fence(key.clone(), fence)).await?;
        if seen.value.waiting > 0 || held.value.held.is_none() {
            return Ok(());
        }
        let after = EventId::end_of(seen.slot);
        let mut watching = Watching::new(client.clone(), Scope::Lock(key.clone()), after);
        watching.next().await?;
    }
}

/// The error of [`Guard::transfer`].
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
pub struct NotTransferred {
    /// The reason.
    #[source]
    pub error: Error,
    /// The guard, if the lock is still held.
    pub guard: Option<Guard>,
}

impl Drop for Guard {
    fn drop(&mut self) {
        if self.held && !matches!(self.news(), GrantEvent::Lost(_)) {
            let fence = self.grant.fence;
            let give_back = |request| DriverMessage::GiveBack(fence, Box::new(request));
            let message = if self.grant.key().kind() == KeyKind::Channel {
                // A release would retry an item at once and for ever, if its worker always gives up.
                give_back(ClientRequest::FailAttempt {
                    proof: self.proof(),
                })
            } else if let Some(at_least_ms) = self.at_least_ms {
                give_back(ClientRequest::ReleaseAtLeast {
                    proof: self.proof(),
                    at_least_ms,
                })
            } else {
                DriverMessage::Release(fence)
            };
            self.client.notify_driver(message);
        }
    }
}
