//! The shared configuration and the stored level, as the host publishes them to the connections.

use std::sync::Arc;
use tenure_core::base::feature_level::Level;
use tenure_core::config::Config;
use tenure_rt::sync::watch;

/// The publishing end, which the host has.
#[derive(Debug)]
pub struct Publisher(watch::Sender<(Arc<Config>, Level)>);

/// The reading end. Each connection has its own clone.
#[derive(Clone, Debug)]
pub struct PublishedConfig(watch::Receiver<(Arc<Config>, Level)>);

/// Makes a pair that begins with `config`, and without a stored level.
pub fn config_channel(config: Config) -> (Publisher, PublishedConfig) {
    let (publisher, published) = watch::channel((Arc::new(config), Level::FIRST));
    (Publisher(publisher), PublishedConfig(published))
}

impl Publisher {
    pub(crate) fn current(&self) -> Arc<Config> {
        Arc::clone(&self.0.borrow().0)
    }

    pub(crate) fn publish(&self, config: Config) {
        self.0.send_modify(|(now, _)| *now = Arc::new(config));
    }

    /// Publishes the level that the superblock has.
    pub fn set_stored_level(&self, level: Level) {
        self.0.send_modify(|(_, stored)| *stored = level);
    }
}

impl PublishedConfig {
    /// The current configuration.
    pub fn current(&self) -> Arc<Config> {
        Arc::clone(&self.0.borrow().0)
    }

    /// The level that peers and joining servers must know.
    pub fn stored_level(&self) -> Level {
        self.0.borrow().1
    }

    /// Waits for a new configuration or level. Returns false if the server is stopping.
    pub async fn changed(&mut self) -> bool {
        self.0.changed().await.is_ok()
    }
}
