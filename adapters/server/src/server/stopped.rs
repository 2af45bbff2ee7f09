//! A server that has stopped, and still has its data directory.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use tenure_host::{HostError, OpenStorage};

/// How long the last writes may take before the operator is told.
const SLOW_CLOSE: Duration = Duration::from_secs(1);

/// Closing it waits for the disk, which may hang. So end the runtime first, which closes the ports.
pub struct StoppedServer {
    result: Result<(), HostError>,
    _storage: OpenStorage,
    /// Dropped last, which ends the watch for a slow close.
    _closing: mpsc::Sender<()>,
}

impl StoppedServer {
    pub(super) fn new(result: Result<(), HostError>, storage: OpenStorage) -> Self {
        let (closing, closed) = mpsc::channel();
        let watch = move || {
            if closed.recv_timeout(SLOW_CLOSE) == Err(RecvTimeoutError::Timeout) {
                tracing::warn!(
                    "this server has stopped, and exits when its disk has finished a write"
                );
            }
        };
        // Without the thread only the warning is missing.
        drop(
            std::thread::Builder::new()
                .name("closing".into())
                .spawn(watch),
        );
        Self {
            result,
            _storage: storage,
            _closing: closing,
        }
    }

    /// Waits for the last writes, and releases the data directory.
    ///
    /// # Errors
    ///
    /// The server has stopped by itself. After `HaltReason::Role`, start it again at once from
    /// [`Settings::for_restart`](crate::Settings::for_restart), in a new runtime.
    pub fn close(self) -> Result<(), HostError> {
        self.result
    }
}
