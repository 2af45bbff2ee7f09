//! The file `key-usage`, with the time at which each API key was last used.

use crate::data_dir::small_files::{replace_durably, with_checksum};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::config::KeyUsage;
use tenure_host::PublishedConfig;
use tenure_rt::{clock, lock, run_blocking};

pub(crate) const NAME: &str = "key-usage";
/// A crash loses the uses of this time.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);
/// A disk that hangs must not keep a server from stopping.
const SAVE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub(crate) struct KeyUsageFile {
    dir: PathBuf,
    config: PublishedConfig,
    /// What the file has. Locked during a write.
    saved: Arc<Mutex<KeyUsage>>,
}

impl KeyUsageFile {
    /// Adds the stored times to `config`. If the file is missing or damaged, no use is known.
    pub(crate) fn open(dir: &Path, config: PublishedConfig) -> Self {
        let bytes = std::fs::read(dir.join(NAME)).unwrap_or_default();
        let content = bytes
            .get(8..)
            .filter(|content| with_checksum(content) == bytes);
        let saved = content.and_then(KeyUsage::parse).unwrap_or_default();
        config.merge_key_usage(saved.clone());
        Self {
            dir: dir.to_owned(),
            config,
            saved: Arc::new(Mutex::new(saved)),
        }
    }

    /// Saves the times while `server` runs, and when it has stopped.
    pub(crate) async fn save_during<T>(self, server: impl Future<Output = T>) -> T {
        let file = self.clone();
        let timer = tenure_rt::spawn(async move {
            loop {
                clock::sleep(SAVE_INTERVAL).await;
                file.config.prune_key_usage();
                file.save().await;
            }
        });
        let stopped = server.await;
        timer.abort();
        clock::timeout(SAVE_TIMEOUT, self.save()).await;
        stopped
    }

    async fn save(&self) {
        let file = self.clone();
        let write = move || {
            let mut saved = lock(&file.saved);
            let usage = file.config.key_usage();
            if usage != *saved {
                replace_durably(&file.dir, NAME, &with_checksum(&usage.encode()))?;
                *saved = usage;
            }
            Ok(())
        };
        if let Err(error) = run_blocking(write).await.flatten() {
            tracing::warn!(%error, "the last use of API keys can't be stored, and is lost at a restart");
        }
    }
}
