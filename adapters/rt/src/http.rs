//! Adapters that let hyper use the clock and the tasks of this runtime.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

/// Measures hyper's timeouts on this runtime. The timer of `hyper-util` uses the real tokio, and
/// panics in the simulator.
#[derive(Clone, Copy, Debug, Default)]
pub struct Timer;

/// Runs hyper's tasks on this runtime, such as each request of an HTTP/2 connection. The executor
/// of `hyper-util` uses the real tokio, too.
#[derive(Clone, Copy, Debug, Default)]
pub struct Executor;

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, task: F) {
        drop(crate::spawn(task));
    }
}

/// A sleep of hyper.
struct HyperSleep(Pin<Box<dyn Future<Output = ()> + Send + Sync>>);

impl Future for HyperSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(context)
    }
}

impl hyper::rt::Sleep for HyperSleep {}

impl hyper::rt::Timer for Timer {
    fn sleep(&self, delay: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(HyperSleep(Box::pin(tokio::time::sleep(delay))))
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        self.sleep(deadline.saturating_duration_since(Instant::now()))
    }
}
