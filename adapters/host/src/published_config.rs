//! The shared configuration, the stored level and the agreed time, as the host publishes them to the
//! connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::time::ClusterTime;
use tenure_core::config::{Config, Principal, Rights, User};
use tenure_rt::sync::watch;

/// The publishing end, which the host has.
#[derive(Debug)]
pub struct Publisher {
    config: watch::Sender<(Arc<Config>, Level)>,
    time_ns: Arc<AtomicU64>,
}

/// The reading end. Each connection has its own clone.
#[derive(Clone, Debug)]
pub struct PublishedConfig {
    config: watch::Receiver<(Arc<Config>, Level)>,
    time_ns: Arc<AtomicU64>,
    is_dev: bool,
}

/// Makes a pair that begins with `config`, and without a stored level.
pub fn config_channel(config: Config) -> (Publisher, PublishedConfig) {
    let publisher = Publisher {
        config: watch::Sender::new((Arc::new(config), Level::FIRST)),
        time_ns: Arc::default(),
    };
    let published = PublishedConfig {
        config: publisher.config.subscribe(),
        time_ns: Arc::clone(&publisher.time_ns),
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
        let user = rights.authenticate(principal, self.agreed_time());
        user.is_ok_and(|user| is_allowed(rights, user))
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
