//! The runtime below the adapters: tokio on real machines, and the madsim simulator with
//! `--cfg madsim`. Only this crate knows which of the two it is. The others use `tenure_rt::spawn`,
//! `tenure_rt::net` and `tenure_rt::clock`, and run unchanged on both.
//!
//! The simulator differs from a kernel in a few ways, which this crate hides:
//!
//! - Bytes leave only on a flush, and a flush without bytes sends an empty packet. So
//!   [`net::Stream`] flushes only if it has written something.
//! - A stream has no half-close and cannot be split. So [`net::Stream::exchange`] reads and writes
//!   in one task.
//! - `SystemTime` and `Instant` are simulated, but raw system calls are not. So all code uses
//!   [`clock::now`].

pub mod backlog;
pub mod blocking_calls;
pub mod clock;
pub mod close_monitor;
pub mod connection_limit;
pub mod hyper_executor;
pub mod lease_clock;
pub mod net;
#[cfg(unix)]
pub mod open_file_limit;
#[cfg(not(madsim))]
mod resolver;
#[cfg(unix)]
pub mod signal;
mod start;
#[cfg(not(madsim))]
mod system;
pub mod tls;
pub mod write_through_socket;

// The name under which earlier versions of the Rust client document the clock of `Guard::until`.
#[doc(hidden)]
pub use lease_clock as belief;
pub use start::block_on;
pub use tokio::task::{JoinHandle, yield_now};
pub use tokio::{select, sync};

use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex whose value is consistent at every step, so that a panic while it was locked does
/// no harm.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs `task` concurrently with the others, on the thread of the runtime.
pub fn spawn<F>(task: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    // With one type, tokio's code for tasks is compiled once, not for each task.
    let task: Pin<Box<dyn Future<Output = F::Output> + Send>> = Box::pin(task);
    tokio::spawn(task)
}

/// Runs `work`, which may block, on a thread of a pool. The runtime waits for it when it ends.
///
/// # Errors
///
/// `work` panicked.
#[cfg(not(madsim))]
pub async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> std::io::Result<T> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(std::io::Error::other)
}

/// The simulator has only one thread. The work takes as long as at a busy server, so that others queue behind it.
///
/// # Errors
///
/// None.
#[cfg(madsim)]
pub async fn run_blocking<T>(work: impl FnOnce() -> T) -> std::io::Result<T> {
    clock::sleep(std::time::Duration::from_millis(10)).await;
    Ok(work())
}

#[cfg(all(test, not(madsim)))]
mod tests;
