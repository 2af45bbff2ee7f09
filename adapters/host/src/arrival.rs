//! Tells when a request may have arrived, also if this thread was paused or blocked meanwhile.
//!
//! The kernel accepts connections and data for a process that does not run. Whatever a thread reads
//! right after a pause may therefore be as old as the pause.

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tenure_core::time::HostTime;
use tenure_rt::{clock, lock, spawn};

/// How often the thread notes that it runs.
const TICK: Duration = Duration::from_millis(250);
/// A longer time between two ticks is a pause.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// For how many ticks after a pause the thread may still read what was queued. These are counted
/// instead of timed, because a tick waits behind all connections that have data.
const DRAIN_TICKS: u32 = 4;

/// The clock for the requests that one thread reads from its connections.
#[derive(Clone)]
pub struct ArrivalClock(Arc<Mutex<Ticks>>);

impl ArrivalClock {
    /// Starts a task on the current thread that detects its pauses, until the clock is dropped.
    #[must_use]
    pub fn start() -> Self {
        let ticks = Arc::new(Mutex::new(Ticks::new(clock::now())));
        drop(spawn(keep_ticking(Arc::downgrade(&ticks))));
        Self(ticks)
    }

    /// The earliest time at which the data that the thread reads at the moment may have arrived.
    #[must_use]
    pub fn earliest(&self) -> HostTime {
        lock(&self.0).earliest_arrival(clock::now())
    }
}

async fn keep_ticking(ticks: Weak<Mutex<Ticks>>) {
    loop {
        clock::sleep(TICK).await;
        let Some(ticks) = ticks.upgrade() else {
            return;
        };
        lock(&ticks).tick(clock::now());
    }
}

struct Ticks {
    last: HostTime,
    /// The last tick before the latest pause.
    paused_at: HostTime,
    /// The ticks until all that was queued in that pause has been read.
    draining: u32,
}

impl Ticks {
    const fn new(now: HostTime) -> Self {
        Self {
            last: now,
            paused_at: now,
            draining: 0,
        }
    }

    fn was_paused(&self, now: HostTime) -> bool {
        now.since(self.last) > PAUSE_MIN
    }

    fn tick(&mut self, now: HostTime) {
        if self.was_paused(now) {
            self.paused_at = self.earliest_arrival(now);
            self.draining = DRAIN_TICKS;
        } else {
            self.draining = self.draining.saturating_sub(1);
        }
        self.last = now;
    }

    fn earliest_arrival(&self, now: HostTime) -> HostTime {
        if self.draining > 0 {
            self.paused_at
        } else if self.was_paused(now) {
            self.last // a connection's task runs before the tick
        } else {
            now
        }
    }
}

#[cfg(test)]
mod tests;
