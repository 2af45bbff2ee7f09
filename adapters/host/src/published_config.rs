//! The shared configuration, the stored level and the agreed time, as the host publishes them to the
//! connections. In return, those note the use of API keys here.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::time::ClusterTime;
use tenure_core::config::{Config, KeySigner, KeyUsage, Principal, Rights, Unauthenticated, User};
use tenure_rt::sync::watch;
use tenure_rt::{clock, lock};

/// The publishing end, which the host has.
#[derive(Debug)]
pub struct Publisher {
    config: watch::Sender<(Arc<Config>, Level)>,
    time_ns: Arc<AtomicU64>,
    key_usage: Arc<Mutex<KeyUsage>>,
}

/// The reading end. Each connection has its own clone.
#[derive(Clone, Debug)]
pub struct PublishedConfig {
    config: watch::Receiver<(Arc<Config>, Level)>,
    time_ns: Arc<AtomicU64>,
    key_usage: Arc<Mutex<KeyUsage>>,
    key_signer: Arc<Mutex<Option<KeySigner>>>,
    max_level: Level,
    is_dev: bool,
}

/// Makes a pair that begins with `config`, and without a stored level.
pub fn config_channel(config: Config) -> (Publisher, PublishedConfig) {
    let publisher = Publisher {
        config: watch::Sender::new((Arc::new(config), Level::FIRST)),
        time_ns: Arc::default(),
        key_usage: Arc::default(),
    };
    let published = PublishedConfig {
        config: publisher.config.subscribe(),
        time_ns: Arc::clone(&publisher.time_ns),
        key_usage: Arc::clone(&publisher.key_usage),
        key_signer: Arc::default(),
        max_level: Level::LATEST,
        is_dev: false,
    };
    (publisher, published)
}

impl Publisher {
    pub(crate) fn current(&self) -> Arc<Config> {
        Arc::clone(&self.config.borrow().0)
    }

    pub(crate) fn publish(&self, config: Config) {
        self.config.send_modify(|(now, _)| *now = Arc::new(config));
    }

    pub(crate) fn key_usage(&self) -> KeyUsage {
        lock(&self.key_usage).clone()
    }

    pub(crate) fn set_time(&self, now: ClusterTime) {
        self.time_ns.store(now.as_nanos(), Ordering::Relaxed);
    }

    /// Publishes the level that the superblock has.
    pub fn set_stored_level(&self, level: Level) {
        self.config.send_modify(|(_, stored)| *stored = level);
    }
}

impl PublishedConfig {
    /// Sets [`Self::is_dev`].
    #[must_use]
    pub const fn with_dev(mut self, is_dev: bool) -> Self {
        self.is_dev = is_dev;
        self
    }

    /// Whether this is a development server. Clients without settings warn about any other.
    pub const fn is_dev(&self) -> bool {
        self.is_dev
    }

    /// Sets [`Self::max_level`].
    #[must_use]
    pub const fn with_max_level(mut self, level: Level) -> Self {
        self.max_level = level;
        self
    }

    /// The highest level that this server lets its cluster reach.
    pub fn max_level(&self) -> Level {
        self.max_level.max(self.stored_level())
    }

    /// Notes a request of this client. Returns the time that its API key has left, if that expires soon.
    pub fn record_key_use(&self, principal: Principal) -> Option<Duration> {
        let config = self.current();
        if let Principal::Signed(proof) = principal {
            return proof.time_left_if_expiring(config.shared().rights(), clock::time_of_day());
        }
        let key = config.shared().rights().api_key_of(principal)?;
        let time = clock::time_of_day();
        lock(&self.key_usage).record(key, time);
        let now = self.agreed_time();
        Some(key.time_left(now, time))
            .filter(|left| !left.is_zero() && key.is_expiring_soon(now, time))
    }

    /// When each API key was last used, as far as this server knows.
    pub fn key_usage(&self) -> KeyUsage {
        lock(&self.key_usage).clone()
    }

    /// Adds the times of other servers, or of an earlier start.
    pub fn merge_key_usage(&self, other: KeyUsage) {
        lock(&self.key_usage).merge(other);
    }

    /// Forgets the use of API keys that were removed.
    pub fn prune_key_usage(&self) {
        let config = self.current();
        lock(&self.key_usage).retain_keys_of(config.shared().rights());
    }

    /// The current configuration.
    pub fn current(&self) -> Arc<Config> {
        Arc::clone(&self.config.borrow().0)
    }

    /// Whether the client is a user, and `is_allowed` accepts it. This copy may be behind, so it can only
    /// save a question to the node: a refusal must come from there.
    pub fn accepts(
        &self,
        principal: Principal,
        is_allowed: impl FnOnce(&Rights, User<'_>) -> bool,
    ) -> bool {
        let config = self.current();
        let rights = config.shared().rights();
        let user = self.authenticate(rights, principal, self.agreed_time());
        user.is_ok_and(|user| is_allowed(rights, user))
    }

    /// Sets what checks signed keys. Until then, only the node accepts them.
    pub fn set_key_signer(&self, signer: KeySigner) {
        *lock(&self.key_signer) = Some(signer);
    }

    /// [`Rights::authenticate`], also for signed keys.
    ///
    /// # Errors
    ///
    /// The client is no user.
    pub fn authenticate<'a>(
        &self,
        rights: &'a Rights,
        principal: Principal,
        now: ClusterTime,
    ) -> Result<User<'a>, Unauthenticated> {
        if let Principal::Signed(proof) = &principal
            && let Some(signer) = &*lock(&self.key_signer)
        {
            return signer.authenticate(proof, rights, clock::time_of_day());
        }
        rights.authenticate(principal, now, clock::time_of_day())
    }

    /// The latest agreed time that this server has heard.
    pub fn agreed_time(&self) -> ClusterTime {
        ClusterTime::from_nanos(self.time_ns.load(Ordering::Relaxed))
    }

    /// [`Self::accepts`], for a user who may know that `zone` exists.
    pub fn is_zone_visible(&self, principal: Principal, zone: ZoneId) -> bool {
        self.accepts(principal, |rights, user| rights.is_zone_visible(user, zone))
    }

    /// The level that peers and joining servers must know.
    pub fn stored_level(&self) -> Level {
        self.config.borrow().1
    }

    /// Waits for a new configuration or level. Returns false if the server is stopping.
    pub async fn changed(&mut self) -> bool {
        self.config.changed().await.is_ok()
    }
}
