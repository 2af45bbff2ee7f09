//! Tells when a request may have arrived, also if this thread was paused or blocked meanwhile.
//!
//! The kernel accepts connections and data for a process that does not run. Whatever a thread reads
//! right after a pause may therefore be as old as the pause.

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::{clock, lock, spawn};

/// How often the thread notes that it runs.
const TICK: Duration = Duration::from_millis(250);
/// A longer time between two ticks is a pause.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// For how many ticks after a pause the thread may still read what was queued. These are counted
/// instead of timed, because a tick waits behind all connections that have data.
const DRAIN_TICKS: usize = 4;

/// The clock for the requests that one thread reads from its connections.
#[derive(Clone)]
pub struct ArrivalClock(Arc<Mutex<PauseDetector>>);

impl ArrivalClock {
    /// Starts a task on the current thread that detects its pauses, until the clock is dropped. The time
    /// since `unread_since` counts as a pause, too.
    #[must_use]
    pub fn start(unread_since: HostTime) -> Self {
        let mut detector = PauseDetector::new(unread_since);
        detector.tick(clock::now());
        let ticks = Arc::new(Mutex::new(detector));
        drop(spawn(run_pause_detector(Arc::downgrade(&ticks))));
        Self(ticks)
    }

    /// The earliest time at which the data that the thread reads at the moment may have arrived.
    #[must_use]
    pub fn earliest_arrival(&self) -> HostTime {
        lock(&self.0).earliest_arrival(clock::now())
    }
}

async fn run_pause_detector(ticks: Weak<Mutex<PauseDetector>>) {
    loop {
        clock::sleep(TICK).await;
        let Some(ticks) = ticks.upgrade() else {
            return;
        };
        lock(&ticks).tick(clock::now());
    }
}

struct PauseDetector {
    last: HostTime,
    /// The times between the latest ticks.
    gaps: [Duration; DRAIN_TICKS],
}

impl PauseDetector {
    const fn new(now: HostTime) -> Self {
        Self {
            last: now,
            gaps: [Duration::ZERO; DRAIN_TICKS],
        }
    }

    fn tick(&mut self, now: HostTime) {
        self.gaps.rotate_right(1);
        self.gaps[0] = now.since(self.last);
        self.last = now;
    }

    /// Only the longest gap counts. The ticks of an overloaded thread are late, too, but it reads its
    /// connections between them: a sum would make it refuse requests that are new.
    fn earliest_arrival(&self, now: HostTime) -> HostTime {
        // After a pause, a connection's task may run before the tick.
        let open_gap = now.since(self.last);
        let longest = self.gaps.into_iter().fold(open_gap, Duration::max);
        if longest <= PAUSE_MIN {
            return now;
        }
        HostTime::ZERO.plus(now.since(HostTime::ZERO).saturating_sub(longest))
    }
}

#[cfg(test)]
mod tests;
