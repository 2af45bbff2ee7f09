//! When a client last confirmed a backup at this server.
//!
//! Each server keeps its own time, and the latest one counts for the cluster. The time is not in the
//! log, because it decides nothing: a server that loses it only causes an early alert.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_rt::sync::Mutex as AsyncMutex;
use tenure_rt::{clock, lock, run_blocking};

/// How far the clock may be set back without the loss of a time.
const CLOCK_STEP_MAX: Duration = Duration::from_hours(1);

type StoreTime = dyn Fn(Duration) -> io::Result<()> + Send + Sync;

/// The time of the last backup, since 1970.
pub struct LastBackup {
    time: Mutex<Option<Duration>>,
    /// Locked during a write, so that writes neither overlap nor use up the threads.
    store: AsyncMutex<Arc<StoreTime>>,
}

impl LastBackup {
    /// Begins with the `stored` time. `store` writes a new one to the disk, and may block.
    pub fn new(
        stored: Option<Duration>,
        store: impl Fn(Duration) -> io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        Self {
            time: Mutex::new(stored),
            store: AsyncMutex::new(Arc::new(store)),
        }
    }

    /// A time in the future comes from a wrong clock, and would silence the alert until then.
    pub(crate) fn time(&self) -> Option<Duration> {
        lock(&self.time).filter(|time| *time <= clock::since_1970() + CLOCK_STEP_MAX)
    }

    /// Records a backup at the present time, and returns that time.
    pub(crate) async fn record(&self) -> Duration {
        let guard = self.store.lock().await;
        let store = Arc::clone(&guard);
        let now = clock::since_1970();
        *lock(&self.time) = Some(now);
        if let Err(error) = run_blocking(move || store(now)).await.flatten() {
            tracing::warn!(%error, "the time of the last backup can't be stored, and is lost at a restart");
        }
        now
    }
}

/// For a server without a disk.
impl Default for LastBackup {
    fn default() -> Self {
        Self::new(None, |_| Ok(()))
    }
}
