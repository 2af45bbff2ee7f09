//! The request for a lock.

use crate::error::Error;
use std::time::Duration;
use tenure_core::base::limits::TTL_MS_DEFAULT;
use tenure_core::protocol::command::{Lifetime, Mode};
use tenure_core::protocol::key::Key;
use tenure_rt::clock::millis;

/// A request for a lock. By default it is exclusive, leased for 30 s, and does not wait.
#[must_use = "the request is sent only by `acquire`"]
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Claim {
    pub(crate) key: Key,
    pub(crate) mode: Mode,
    pub(crate) lifetime: Lifetime,
    pub(crate) wait: Duration,
    pub(crate) holder: String,
    pub(crate) overlaps: bool,
}

impl Claim {
    /// Requests the lock with this path.
    ///
    /// # Errors
    ///
    /// The path is empty, or longer than 1 KiB.
    pub fn new(path: &str) -> Result<Self, Error> {
        let key = Key::from_path(path).map_err(|error| Error::Invalid(error.to_string()))?;
        Ok(Self::of(key))
    }

    /// Requests the lock with this key.
    pub const fn of(key: Key) -> Self {
        Self {
            key,
            mode: Mode::Exclusive,
            lifetime: Lifetime::Lease {
                ttl_ms: TTL_MS_DEFAULT,
            },
            wait: Duration::ZERO,
            holder: String::new(),
            overlaps: false,
        }
    }

    /// The lock that is requested.
    pub const fn key(&self) -> &Key {
        &self.key
    }

    /// Locks each pair of the key by itself, all at once. So the claim excludes each other
    /// overlapping claim that has one of the pairs. [`Held::key`](crate::Held::key) is then the
    /// first of these locks.
    pub const fn overlapping(mut self) -> Self {
        self.overlaps = true;
        self
    }

    /// The mode, or the permits.
    pub const fn mode(mut self, mode: Mode) -> Self {
        self.mode = mode;
        self
    }

    /// A lease that lasts for `ttl` after the grant and each renewal: 0.5 s to 30 days.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        let ttl_ms = millis(ttl);
        self.lifetime = Lifetime::Lease { ttl_ms };
        self
    }

    /// A static lock, which lasts until it is released.
    pub const fn forever(mut self) -> Self {
        self.lifetime = Lifetime::Static;
        self
    }

    /// How long to wait for the lock at most.
    pub const fn wait(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }

    /// The holder's name, for people, of at most 128 bytes. Over HTTP an empty one becomes the
    /// caller's address.
    pub fn holder(mut self, holder: impl Into<String>) -> Self {
        self.holder = holder.into();
        self
    }
}
