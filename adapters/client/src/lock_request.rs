//! The request for a lock.

use crate::client_handle::Client;
use crate::error::Error;
use crate::guard::Guard;
use crate::handover::owner_name;
use crate::queries::Seen;
use crate::released_types::Explained;
use booking::Booking;
use bytes::Bytes;
use pick::Pick;
use std::time::Duration;
use tenure_core::base::limits::{SHORT_WAIT_MS_MAX, TTL_MS_DEFAULT, TTL_MS_MAX, WAIT_MS_MAX};
use tenure_core::client::{ClientCall, Failed, VERDICT_TIMEOUT};
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::command::{Acquire, Lifetime, Mode};
use tenure_core::protocol::key::{Key, KeyError, KeyKind};
use tenure_core::protocol::lock_set::{LockSet, Part};
use tenure_core::protocol::pool::Pool;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::{ItemView, Selector};
use tenure_core::wire::codes;
use tenure_rt::clock::{self, millis};

pub(crate) mod booking;
pub(crate) mod pick;
pub(crate) mod pools;

/// A request for a lock, to be completed by its methods. By default it is exclusive. It lasts as
/// long as the client's session, or without a session for 30 s, renewed by the client.
#[must_use = "the request is sent only by `acquire`"]
#[derive(Clone, Debug)]
pub struct LockRequest {
    client: Client,
    key: Result<Key, KeyError>,
    mode: Mode,
    lifetime: Lifetime,
    wait: Duration,
    timeout: Option<Duration>,
    holder: Bytes,
    renew: bool,
    reentrant: bool,
    delay_ms: u64,
    priority: u8,
    tolerates: Tags,
    /// Further locks that the request takes together with the first, some with a mode of their own.
    extra_locks: Vec<(Result<Key, KeyError>, Option<Mode>)>,
    /// Alternatives to the first lock.
    alternatives: Vec<Result<Key, KeyError>>,
    overlaps: bool,
    value: Option<Bytes>,
    owner: Option<Bytes>,
    required_limits: Vec<String>,
    at_least_ms: Option<u64>,
    /// The labels of a pool, whose locks replace `key`.
    pool: Option<Selector>,
    count: u8,
    pick: Pick,
    /// After the search: the pool from which the servers may add locks.
    sent_pool: Option<Box<Pool>>,
    /// After the search: the lock that a claim for any tries first.
    first_index: Option<u8>,
}

impl LockRequest {
    pub(crate) fn new(client: Client, key: Result<Key, KeyError>, session: bool) -> Self {
        let lease = Lifetime::Lease {
            ttl_ms: TTL_MS_DEFAULT,
        };
        Self {
            client,
            key,
            mode: Mode::Exclusive,
            lifetime: if session { Lifetime::Session } else { lease },
            wait: Duration::ZERO,
            timeout: None,
            holder: Bytes::new(),
            renew: true,
            reentrant: false,
            delay_ms: 0,
            priority: 0,
            tolerates: Tags::NONE,
            extra_locks: Vec::new(),
            alternatives: Vec::new(),
            overlaps: false,
            value: None,
            owner: None,
            required_limits: Vec::new(),
            at_least_ms: None,
            pool: None,
            count: 1,
            pick: Pick::First,
            sent_pool: None,
            first_index: None,
        }
    }

    pub(crate) fn with_pool(mut self, labels: Selector) -> Self {
        self.pool = Some(labels);
        self
    }

    /// Takes this many locks of a [pool](Client::lock_from_pool) or of the [alternatives](Self::or) at
    /// once, as one grant. A server before version 0.4 refuses it with `codes::BAD_VALUE`.
    pub const fn count(mut self, count: u8) -> Self {
        self.count = count;
        self
    }

    /// Which lock of a [pool](Client::lock_from_pool) or of the [alternatives](Self::or) to take if
    /// several are free. The default is the first.
    pub const fn pick(mut self, pick: Pick) -> Self {
        self.pick = pick;
        self
    }

    /// Prepares a claim for any of several locks. The search counts towards the timeout.
    async fn resolve_candidates(&mut self) -> Result<(), Error> {
        if !self.is_for_any() {
            return Ok(());
        }
        let began = clock::now();
        let found = within(self.timeout, Box::pin(self.find_candidates())).await;
        found.ok_or(Failed::TimedOut { sent: false })??;
        self.timeout = self
            .timeout
            .map(|timeout| timeout.saturating_sub(clock::now().since(began)));
        Ok(())
    }

    async fn find_candidates(&mut self) -> Result<(), Error> {
        let mut found = pools::Candidates::default();
        if let Some(labels) = self.pool.clone() {
            // A server would skip the alternatives that are not in the pool.
            if self.alternatives.is_empty() {
                self.sent_pool = Pool::with_labels(labels.clone()).map(Box::new);
            }
            let tolerates = self.tolerates.clone();
            found = self
                .client
                .find_pool_locks(labels, tolerates, self.count, self.pick)
                .await?;
            let mut keys = found.keys.drain(..).map(Ok);
            self.key = keys.next().ok_or(Error::Confused)?;
            self.alternatives.extend(keys);
        }
        let locks = self.lock_set()?;
        self.first_index = Some(self.pick.first_index(&self.client, &locks, found).await?);
        Ok(())
    }

    const fn is_for_any(&self) -> bool {
        self.pool.is_some() || !self.alternatives.is_empty()
    }

    /// The same request for another first lock.
    pub(crate) fn with_first_lock_key(mut self, key: Key) -> Self {
        self.key = Ok(key);
        self
    }

    /// Requests the lock in shared mode.
    pub const fn shared(mut self) -> Self {
        self.mode = Mode::Shared;
        self
    }

    /// Requests the lock in this mode. The default is exclusive. `docs/use/advanced-locks.md` shows which modes
    /// are compatible.
    pub const fn mode(mut self, mode: Mode) -> Self {
        self.mode = mode;
        self
    }

    /// Requests `n` permits of a lock with this capacity. The first claim sets the capacity, and
    /// all others must name the same.
    pub const fn permits(self, n: u32, capacity: u32) -> Self {
        self.mode(Mode::Permits { n, capacity })
    }

    /// Requests a lease that lasts for `ttl` after each renewal.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        let ttl_ms = millis(ttl);
        self.lifetime = Lifetime::Lease { ttl_ms };
        self
    }

    /// Requests a lock that lasts as long as the client's session. This is the default if the
    /// client has one.
    pub const fn in_session(mut self) -> Self {
        self.lifetime = Lifetime::Session;
        self
    }

    /// Requests a static lock: it lasts until it is released, even if the client dies.
    pub const fn forever(mut self) -> Self {
        self.lifetime = Lifetime::Static;
        self
    }

    /// Requests a static lock, as [`Self::forever`], that ends at the latest after this time: up to
    /// ten years, from the grant on. It cannot be renewed.
    pub fn expires(mut self, after: Duration) -> Self {
        self.lifetime = Lifetime::Fixed { ms: millis(after) };
        self
    }

    /// Also requests the lock with this path: the claim gets all its locks or none, under one
    /// fence. It has at most 64 locks.
    pub fn and(mut self, path: &str) -> Self {
        self.extra_locks.push((Key::from_path(path), None));
        self
    }

    /// Also requests the lock with this key, in this mode. See [`Self::and`].
    pub fn and_key(mut self, key: Key, mode: Mode) -> Self {
        self.extra_locks.push((Ok(key), Some(mode)));
        self
    }

    /// Also requests `permits` permits of each limit that applies to these pairs: the claim gets
    /// them and its locks, or nothing. See [`Client::limits`]. The pairs may be the grant's first
    /// key, on which [`Guard::write`] writes; [`Client::write`] writes on any lock.
    pub fn limits(mut self, pairs: &Key, permits: u32) -> Self {
        self.extra_locks.push((pairs.limited(permits), None));
        self
    }

    /// Fails with `codes::NO_SUCH_LIMIT` unless this limit applies to the claim's pairs, so that a
    /// misspelled pair cannot bypass it. May be repeated. Servers before version 0.5 refuse the claim.
    pub fn require_limit(mut self, name: &str) -> Self {
        self.required_limits.push(name.to_owned());
        self
    }

    /// Names an alternative, by its path: the claim gets whichever lock is free first, and
    /// [`Guard::grant`] tells which. If several are free, [`Self::pick`] decides. A
    /// claim names at most 64 locks in total.
    pub fn or(mut self, path: &str) -> Self {
        self.alternatives.push(Key::from_path(path));
        self
    }

    /// Names an alternative, by its key. See [`Self::or`].
    pub fn or_key(mut self, key: Key) -> Self {
        self.alternatives.push(Ok(key));
        self
    }

    /// Locks each pair of the key by itself, all at once. So the claim excludes each other
    /// overlapping claim that has one of the pairs. It does not exclude claims that lock the whole
    /// key without this option.
    pub const fn overlapping(mut self) -> Self {
        self.overlaps = true;
        self
    }

    /// Takes the lock even if it has these taints.
    pub fn tolerates(mut self, taints: Tags) -> Self {
        self.tolerates = taints;
        self
    }

    /// How long to wait for the lock, at most 30 days. The default is not to wait. While a server is older
    /// than version 0.5, exactly 30 days stand for 24 hours, and other waits above 24 hours are refused.
    pub const fn wait(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }

    /// How long the whole call may take, with its [wait](Self::wait) and with retries in an outage. A
    /// claim that waits by then gets another second for the server's verdict. So the error tells a
    /// held lock ([`Error::is_held`]) from an outage ([`Error::is_no_service`]). Without a timeout,
    /// the call may take the client's [patience](crate::Options::patience) in addition to its wait.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// The holder's name, for people. At most 128 bytes.
    pub fn holder(mut self, holder: &str) -> Self {
        self.holder = Bytes::copy_from_slice(holder.as_bytes());
        self
    }

    /// Names an owner, of at most 128 bytes. Any client of the same user then finds the grant by
    /// [`Client::find_owned`], without its token. A claim for a lock that its owner holds is refused
    /// (`codes::OWNED`). A session lock cannot have an owner.
    pub fn owner(mut self, owner: &str) -> Self {
        self.owner = Some(owner_name(owner));
        self
    }

    /// Keeps other clients out until `time` after the grant, however early the guard is released, so that a
    /// scheduled job runs once. The lock is a lease whose ttl is raised to this time, at most 24 h, so that
    /// also holds after a crash.
    pub fn at_least(mut self, time: Duration) -> Self {
        self.at_least_ms = Some(millis(time));
        self
    }

    /// A value of at most 4 KiB to write on the lock. Of several locks it is written on the one that
    /// sorts first, which [`Grant::key`](crate::Grant::key) names.
    ///
    /// The grant writes the value in the same step, so
    /// that no client sees the holder without it. It is written right after the grant if the claim is
    /// re-entrant, for limits or for any of several locks, or if a server still runs version 0.1. If it
    /// can't be written, the lock is released and [`Self::acquire`] fails.
    pub fn value(mut self, value: impl Into<Bytes>) -> Self {
        self.value = Some(value.into());
        self
    }

    /// Makes the lock re-entrant: later claims of the client's session can take it again, if they
    /// are re-entrant too and want nothing stronger. All get the same fence, and the lock is free
    /// when the last of their guards is gone. Every task that uses this client gets in, so the lock
    /// does not protect the tasks from each other.
    pub const fn reentrant(mut self) -> Self {
        self.reentrant = true;
        self
    }

    /// The lock delay, at most a minute. If the lock expires or an operator takes it, no other
    /// client gets it for this time. Use it for work that cannot be stopped at once, or that writes
    /// to a storage without fences. A released lock is free at once.
    pub fn lock_delay(mut self, delay: Duration) -> Self {
        self.delay_ms = millis(delay);
        self
    }

    /// The priority, from 0 to 9. Each level counts as an arrival one minute earlier. So the claim
    /// can only overtake clients with a lower priority that came shortly before it.
    pub const fn priority(mut self, priority: u8) -> Self {
        self.priority = priority;
        self
    }

    /// Switches off renewals by the client. The caller renews the lock, or lets it expire.
    pub const fn no_renewal(mut self) -> Self {
        self.renew = false;
        self
    }

    /// Takes the lock, and waits for it as long as [`LockRequest::wait`] says. Dropping the future
    /// leaves the queue.
    ///
    /// # Errors
    ///
    /// Another client has the lock ([`Error::is_held`]), or no server answered.
    pub async fn acquire(self) -> Result<Guard, Error> {
        let Some(value) = self.value.clone() else {
            return Ok(self.send_claim().await?.0);
        };
        let timeout = self.timeout;
        let acquire = Box::pin(self.acquire_with_value(value));
        let Some(timeout) = timeout else {
            return acquire.await;
        };
        let acquired = clock::timeout(timeout.saturating_add(VERDICT_TIMEOUT), acquire).await;
        acquired.ok_or(Failed::TimedOut { sent: true })?
    }

    async fn acquire_with_value(self, value: Bytes) -> Result<Guard, Error> {
        let client = self.client.clone();
        let mut plain = self.clone();
        plain.value = None;
        let (guard, _) = match self.send_claim().await {
            // The cluster may be at a level without such claims. Any other cause shows again.
            Err(error) if error.is(codes::INVALID) => plain.send_claim().await?,
            granted => granted?,
        };
        // Servers of version 0.1 skip the value without a word.
        let seen = client.inspect_stale(guard.grant().key().clone()).await;
        let metadata = seen.ok().and_then(|seen| seen.value.card);
        if !metadata
            .is_some_and(|metadata| metadata.fence == guard.fence() && metadata.value == value)
            && let Err(error) = guard.write(value).await
        {
            drop(guard.release().await);
            return Err(error);
        }
        Ok(guard)
    }

    /// Makes the claim. A claim for an item of a work queue also gets that item.
    pub(crate) async fn send_claim(mut self) -> Result<(Guard, Option<Box<ItemView>>), Error> {
        self.resolve_candidates().await?;
        let client = self.client.clone();
        let renew = self.renew;
        let at_least_ms = self.at_least_ms;
        let timeout = self.timeout;
        let value = self.value.clone().filter(|value| !value.is_empty());
        let mut acquire = self.into_acquire_request()?;
        if value.is_some() && acquire.may_have_value() {
            acquire.value = value;
        }
        let call = ClientCall::Acquire {
            acquire,
            renew,
            timeout,
        };
        let (guard, item) = client.call_for_guard(call).await?;
        Ok((guard.with_min_hold_time(at_least_ms), item))
    }

    /// Takes one lock, or locks of a pool, for an [owner](Self::owner). If they are not free, the claim
    /// waits without this client, for 30 days unless [`Self::wait`] sets a time. Its [ttl](Self::ttl)
    /// starts at the grant, and the client does not renew it.
    ///
    /// # Errors
    ///
    /// The owner holds the lock or waits for it already (`codes::OWNED`), a server is older than
    /// version 0.5, or no server answered. In the last case, or if the future is dropped, the booking
    /// may exist: repeat or [cancel](Client::cancel_booking) it.
    pub async fn book_when_free(mut self) -> Result<Booking, Error> {
        self.resolve_candidates().await?;
        let client = self.client.clone();
        let timeout = self.timeout;
        let value = self.value.clone();
        let claim = Acquire {
            value,
            ..self.into_acquire_request()?
        };
        let booked = within(timeout, Box::pin(client.send_booking(claim))).await;
        booked.ok_or(Failed::TimedOut { sent: true })?
    }

    /// Tells what this request would result in if a client without a session made it: whether it
    /// would get the lock, wait or be refused, and why. The answer is linearizable and adds no log
    /// entry.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn explain(mut self) -> Result<Seen<Explained>, Error> {
        self.resolve_candidates().await?;
        if millis(self.wait) == WAIT_MS_MAX {
            self.wait = Duration::from_millis(SHORT_WAIT_MS_MAX); // the same result, from older servers too
        }
        let client = self.client.clone();
        client
            .dry_run(ClientRequest::Acquire(self.into_acquire_request()?))
            .await
    }

    fn into_acquire_request(self) -> Result<Acquire, Error> {
        let life = self.effective_lifetime()?;
        let required = &self.required_limits;
        let parts = self.lock_set()?;
        Ok(Acquire {
            any: self.first_index,
            pool: self.sent_pool,
            owner: self.owner,
            required_limits: (!required.is_empty()).then(|| required.join(",").into()),
            count: (self.count != 1).then_some(self.count),
            wait_ms: millis(self.wait),
            holder: self.holder,
            reentrant: self.reentrant,
            delay_ms: self.delay_ms,
            priority: self.priority,
            tolerates: self.tolerates,
            ..Acquire::of(parts, life)
        })
    }

    fn effective_lifetime(&self) -> Result<Lifetime, Error> {
        let lease = |ttl_ms| Ok(Lifetime::Lease { ttl_ms });
        match (self.lifetime, self.at_least_ms) {
            (lifetime, None) => Ok(lifetime),
            (_, Some(ms)) if ms > TTL_MS_MAX => {
                Err(Failed::Invalid("the minimum time of a lock is at most 24 h").into())
            }
            (Lifetime::Lease { ttl_ms }, Some(ms)) => lease(ttl_ms.max(ms)),
            (Lifetime::Session, Some(ms)) => lease(TTL_MS_DEFAULT.max(ms)),
            (Lifetime::Static | Lifetime::Fixed { .. }, Some(_)) => {
                Err(Failed::Invalid("a static lock can't have a minimum time").into())
            }
        }
    }

    /// The locks that the request names, each with its mode.
    fn lock_set(&self) -> Result<LockSet, Error> {
        let invalid = |detail| Error::Failed(Failed::Invalid(detail));
        if self.is_for_any() && (self.overlaps || !self.extra_locks.is_empty()) {
            let detail = "a claim for any one of several locks can't also take other locks or overlapping pairs";
            return Err(invalid(detail));
        }
        let first = std::iter::once((&self.key, None));
        let beside = self.extra_locks.iter().map(|(key, mode)| (key, *mode));
        let instead = self.alternatives.iter().map(|key| (key, None));
        let mut parts = Vec::new();
        for (key, mode) in first.chain(beside).chain(instead) {
            let key = key.clone()?;
            if key.kind() == KeyKind::Limited {
                let mode = Mode::Shared;
                parts.push(Part { key, mode });
                continue;
            }
            let keys = match self.overlaps {
                true => key.each_pair()?,
                false => vec![key],
            };
            let mode = mode.unwrap_or(self.mode);
            parts.extend(keys.into_iter().map(|key| Part { key, mode }));
        }
        let detail = "a claim can name at most 64 different locks, of 16 KiB in total";
        LockSet::new(parts).map_err(|_| invalid(detail))
    }

    /// Takes the lock if it is free, without waiting.
    ///
    /// # Errors
    ///
    /// Another client has the lock ([`Error::is_held`]), or no server answered.
    pub async fn try_acquire(self) -> Result<Guard, Error> {
        self.wait(Duration::ZERO).acquire().await
    }
}

/// `None` if there is a timeout, and it has passed.
async fn within<T>(timeout: Option<Duration>, work: impl Future<Output = T>) -> Option<T> {
    match timeout {
        Some(timeout) => clock::timeout(timeout, work).await,
        None => Some(work.await),
    }
}
