//! The time by which a client decides how long it may rely on a lease.
//!
//! The service does not wait for a holder whose machine was suspended. The boot-time clock counts
//! suspends of the machine itself. But when a host suspends a virtual machine, the clock of that
//! machine does not notice. Its wall clock is corrected sooner or later, and then shows how long
//! the suspend was.
//!
//! A wall clock that steps forward may also have been wrong before, and then no time was lost. So a
//! client asks the service after such a step ([`wall_clock_steps`]), and this time runs twice as fast
//! until it has caught up. A lease that is renewed continues, and one that cannot be renewed ends
//! after half of its time. A wall clock that steps back changes nothing.
//!
//! Servers do not use this time. There the median outvotes a wrong clock.

use crate::clock;
use std::sync::Mutex;
use std::time::Duration;
use tenure_core::base::time::HostTime;

/// How often a waiting task reads the clocks, because timers stop while the machine is suspended.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// How far the wall clock must advance beyond the boot-time clock to count as a step. Smaller
/// differences are normal corrections.
const STEP: Duration = Duration::from_millis(500);

/// The last readings of the clocks, and the suspended time that is not counted yet.
struct SuspendAwareClock {
    boot: HostTime,
    wall: Duration,
    now: HostTime,
    uncounted: Duration,
    steps: u64,
}

impl SuspendAwareClock {
    const fn new(boot: HostTime, wall: Duration) -> Self {
        Self {
            boot,
            wall,
            now: boot,
            uncounted: Duration::ZERO,
            steps: 0,
        }
    }

    /// Advances the time by the difference to the last reading. If it used the difference to the
    /// first one, a wall clock that was once set back would hide every later suspend.
    fn advance(&mut self, boot: HostTime, wall: Duration) -> HostTime {
        let went = boot.since(self.boot);
        let ahead = wall.saturating_sub(self.wall).saturating_sub(went);
        (self.boot, self.wall) = (boot, wall);
        let caught_up = self.uncounted.min(went);
        self.now = self.now.plus(went + caught_up);
        self.uncounted = self
            .uncounted
            .saturating_sub(caught_up)
            .saturating_add(ahead);
        self.steps += u64::from(ahead >= STEP);
        self.now
    }
}

/// Reads the clocks. The whole process shares one time, so that a guard and the task that renews it
/// agree.
fn with_clock<T>(read: impl FnOnce(&SuspendAwareClock) -> T) -> T {
    static LONGER: Mutex<Option<SuspendAwareClock>> = Mutex::new(None);
    if cfg!(madsim) {
        // In the simulator both clocks are the same and make no steps, and its runs share no state.
        return read(&SuspendAwareClock::new(clock::now(), Duration::ZERO));
    }
    let mut longer = crate::lock(&LONGER);
    let boot = clock::now();
    let wall = clock::since_1970();
    let longer = longer.get_or_insert_with(|| SuspendAwareClock::new(boot, wall));
    longer.advance(boot, wall);
    read(longer)
}

/// The time by which a client relies on a lease. Only differences between two values have a
/// meaning.
pub fn now() -> HostTime {
    with_clock(|longer| longer.now)
}

/// How many steps forward the wall clock has made. After each step the client must ask the service
/// which locks it holds.
pub fn wall_clock_steps() -> u64 {
    with_clock(|longer| longer.steps)
}

/// How long a task may sleep until the clocks must be read again, if `left` remains.
fn max_sleep_interval(left: Duration) -> Duration {
    match with_clock(|longer| longer.uncounted < STEP) {
        true => left.min(POLL_EVERY),
        false => left.min(POLL_EVERY) / 2,
    }
}

/// Waits until [`now`] is at least `when`. After a suspend this takes at most a second longer.
pub async fn sleep_until(when: HostTime) {
    while sleep_one_interval(when).await {}
}

/// Like [`sleep_until`], but also returns when the wall clock makes a step forward.
pub async fn sleep_until_or_clock_step(when: HostTime) {
    let before = wall_clock_steps();
    while wall_clock_steps() == before && sleep_one_interval(when).await {}
}

/// Sleeps for a while. Returns whether `when` had not been reached before.
async fn sleep_one_interval(when: HostTime) -> bool {
    let left = when.since(now());
    if !left.is_zero() {
        clock::sleep(max_sleep_interval(left)).await;
    }
    !left.is_zero()
}

#[cfg(all(test, not(madsim)))]
mod tests;
