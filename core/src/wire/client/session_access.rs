//! The sessions that a connection may use.

use super::SESSIONS_MAX;
use crate::base::ids::SessionId;
use crate::base::limits::TTL_MS_DEFAULT;
use crate::base::time::HostTime;
use alloc::collections::BTreeMap;
use core::time::Duration;

/// The sessions that a connection has opened or resumed.
///
/// The connection does not learn when a session expires. If the table is full, it therefore drops
/// those that it has not used for their ttl. A client can resume one that lives through another
/// connection.
#[derive(Debug, Default)]
pub(super) struct ProvedSessions {
    now: HostTime,
    sessions: BTreeMap<SessionId, SessionUsage>,
}

#[derive(Debug)]
struct SessionUsage {
    last_used: HostTime,
    ttl_ms: u64,
}

impl ProvedSessions {
    pub(super) const fn set_time(&mut self, now: HostTime) {
        self.now = now;
    }

    /// Adds a session, with its ttl if that is known.
    pub(super) fn insert(&mut self, session: SessionId, ttl_ms: Option<u64>) {
        let last = self.now;
        let ttl_ms = ttl_ms.unwrap_or(TTL_MS_DEFAULT);
        self.sessions.insert(
            session,
            SessionUsage {
                last_used: last,
                ttl_ms,
            },
        );
    }

    pub(super) fn remove(&mut self, session: SessionId) {
        self.sessions.remove(&session);
    }

    /// Notes the ttl that an answer states. It is 0 for a session that has ended.
    pub(super) fn set_ttl(&mut self, session: SessionId, ttl_ms: u64) {
        if let Some(usage) = self.sessions.get_mut(&session) {
            usage.ttl_ms = ttl_ms;
        }
    }

    /// Notes that a request uses a session. Returns false if it was not proved.
    pub(super) fn record_use(&mut self, session: SessionId) -> bool {
        let usage = self.sessions.get_mut(&session);
        usage.map(|usage| usage.last_used = self.now).is_some()
    }

    /// Whether another session fits, besides `requested` ones whose answers are due.
    pub(super) fn try_reserve(&mut self, requested: usize) -> bool {
        if self.sessions.len() + requested >= SESSIONS_MAX {
            let is_in_use = |usage: &SessionUsage| {
                self.now.since(usage.last_used) < Duration::from_millis(usage.ttl_ms)
            };
            self.sessions.retain(|_, usage| is_in_use(usage));
        }
        self.sessions.len() + requested < SESSIONS_MAX
    }
}
