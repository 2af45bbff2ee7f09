//! Pings a client of HTTP/2 while it holds a lock with `ttl=connection`, to notice if it stops reading.
//!
//! Other clients get no pings: one would wait behind all of a download that is in the buffers of the
//! network. Hyper has the same settings for a whole connection, so its timer makes the difference.

use crate::transport::disconnect::RequestCounter;
use hyper::rt::{Sleep, Timer};
use hyper_util::server::conn::auto;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use tenure_rt::hyper_executor::Executor;

/// The least time for the answer to a ping.
const PING_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// Disconnects a client that has been silent for `timeout`, while it has `locks`.
pub(crate) fn ping_holders(
    builder: &mut auto::Builder<Executor>,
    locks: RequestCounter,
    timeout: Duration,
) {
    builder
        .http2()
        .timer(HolderTimer(locks))
        .keep_alive_interval(timeout / 3)
        .keep_alive_timeout(PING_TIMEOUT_MIN.max(timeout - timeout / 3));
}

/// A timer that fires only while the connection has locks.
struct HolderTimer(RequestCounter);

struct HolderSleep(Pin<Box<dyn Future<Output = ()> + Send + Sync>>);

impl HolderTimer {
    fn wait_for_lock_after(&self, sleep: Pin<Box<dyn Sleep>>) -> Pin<Box<dyn Sleep>> {
        let locks = self.0.clone();
        Box::pin(HolderSleep(Box::pin(async move {
            sleep.await;
            locks.wait_for_any().await;
        })))
    }
}

impl Timer for HolderTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        self.wait_for_lock_after(Executor.sleep(duration))
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>> {
        self.wait_for_lock_after(Executor.sleep_until(deadline))
    }
}

impl Future for HolderSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(context)
    }
}

impl Sleep for HolderSleep {}
