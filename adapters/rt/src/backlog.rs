//! Limits the memory that slow clients keep: requests that they have not sent completely, and answers
//! that they have not read.
//!
//! Such bytes exist when they are counted, and the answer to a change cannot be refused. So beyond the
//! limit a connection is closed. It belongs to the user with the most bytes, and all strangers count as
//! one user. A client that keeps up has no backlog, and is never closed.

use crate::{clock, lock};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use tenure_core::base::time::HostTime;
use tenure_core::config::Principal;
use tokio::sync::Notify;

/// The most bytes in the backlogs of all connections of a server.
pub const BACKLOG_BYTES_MAX: usize = 40 << 20;

/// The backlogs of a server.
#[derive(Clone, Debug, Default)]
pub struct BacklogLimit(Arc<SharedLimit>);

#[derive(Debug, Default)]
struct SharedLimit {
    next_id: AtomicU64,
    usage: Mutex<Usage>,
}

#[derive(Debug, Default)]
struct Usage {
    bytes: usize,
    /// Only the connections that have a backlog.
    connections: BTreeMap<u64, ConnectionUsage>,
}

#[derive(Debug)]
struct ConnectionUsage {
    bytes: usize,
    /// When it last had no backlog.
    since: HostTime,
    state: Arc<ConnectionState>,
}

#[derive(Debug)]
struct ConnectionState {
    id: u64,
    user: Mutex<Principal>,
    is_evicted: AtomicBool,
    eviction: Notify,
}

/// The backlog of one connection.
#[derive(Clone, Debug)]
pub struct Backlog {
    limit: BacklogLimit,
    state: Arc<ConnectionState>,
}

/// Bytes that count in a backlog until this is dropped. The default belongs to no backlog.
#[derive(Debug, Default)]
pub struct Charge {
    backlog: Option<Backlog>,
    bytes: usize,
}

/// Why the connection of a slow client is closed.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum SlowClient {
    /// The backlogs of the server have reached their limit.
    #[error("too many requests are incomplete or answers unread, and its user has the most")]
    Evicted,
    /// An answer has missed its deadline.
    #[error("it has not read an answer for more than a minute")]
    Overdue,
    /// A holder over HTTP/2 has stopped reading.
    #[error("it holds a lock with ttl=connection, and has not answered a ping")]
    Silent,
}

impl SlowClient {
    /// Tells the operator.
    pub fn log(self, from: SocketAddr) {
        tracing::warn!(%from, "closing the connection of a slow client: {self}");
    }
}

impl BacklogLimit {
    /// The backlog of a new connection, which belongs to a stranger.
    pub fn new_backlog(&self) -> Backlog {
        let state = ConnectionState {
            id: self.0.next_id.fetch_add(1, Ordering::Relaxed),
            user: Mutex::new(Principal::Anonymous),
            is_evicted: AtomicBool::new(false),
            eviction: Notify::new(),
        };
        Backlog {
            limit: self.clone(),
            state: Arc::new(state),
        }
    }
}

impl Backlog {
    /// Assigns the connection to an authenticated user.
    pub fn set_user(&self, user: Principal) {
        *lock(&self.state.user) = user;
    }

    /// Counts `bytes` until the result is dropped.
    pub fn charge(&self, bytes: usize) -> Charge {
        let mut charge = Charge {
            backlog: Some(self.clone()),
            bytes: 0,
        };
        charge.resize(bytes);
        charge
    }

    /// Returns when the connection must be closed. Only its own task may wait for this.
    pub async fn wait_until_evicted(&self) -> SlowClient {
        self.state.eviction.notified().await;
        SlowClient::Evicted
    }
}

impl Charge {
    /// The bytes that it counts.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Counts `bytes` instead.
    pub fn resize(&mut self, bytes: usize) {
        let old = std::mem::replace(&mut self.bytes, bytes);
        if let Some(backlog) = self.backlog.as_ref().filter(|_| bytes != old) {
            lock(&backlog.limit.0.usage).replace(&backlog.state, old, bytes);
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl Usage {
    fn replace(&mut self, state: &Arc<ConnectionState>, old: usize, new: usize) {
        // Its memory is about to be freed, and must not evict others meanwhile.
        if state.is_evicted.load(Ordering::Relaxed) {
            return;
        }
        let first_usage = || ConnectionUsage {
            bytes: 0,
            since: clock::now(),
            state: Arc::clone(state),
        };
        let connection = self.connections.entry(state.id).or_insert_with(first_usage);
        connection.bytes = connection.bytes - old + new;
        if connection.bytes == 0 {
            self.connections.remove(&state.id);
        }
        self.bytes = self.bytes - old + new;
        while self.bytes > BACKLOG_BYTES_MAX
            && let Some(id) = self.choose_victim()
            && let Some(victim) = self.connections.remove(&id)
        {
            self.bytes -= victim.bytes;
            victim.state.is_evicted.store(true, Ordering::Relaxed);
            victim.state.eviction.notify_one();
        }
    }

    /// Of the user with the most bytes, the connection that has kept the most for the longest time. So
    /// neither a small old backlog is chosen, nor a large answer that has just begun.
    fn choose_victim(&self) -> Option<u64> {
        let user_of = |connection: &ConnectionUsage| lock(&connection.state.user).account();
        let mut users = BTreeMap::<Principal, usize>::new();
        for connection in self.connections.values() {
            *users.entry(user_of(connection)).or_default() += connection.bytes;
        }
        let now = clock::now();
        let victim = self.connections.values().max_by_key(|connection| {
            let age_ms = now.since(connection.since).as_millis() + 1;
            let user_bytes = users.get(&user_of(connection)).copied();
            (user_bytes, age_ms * connection.bytes as u128)
        });
        victim.map(|connection| connection.state.id)
    }
}

#[cfg(all(test, not(madsim)))]
mod tests;
