use super::SuspendAwareClock;
use std::time::Duration;
use tenure_core::base::time::HostTime;

const HOUR: u64 = 3600;

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Two clocks, and the time that started with them.
struct Clocks {
    longer: SuspendAwareClock,
    boot: HostTime,
    wall: Duration,
    begun: HostTime,
}

impl Clocks {
    fn new() -> Self {
        let (boot, wall) = (HostTime::ZERO.plus(seconds(100)), seconds(50 * HOUR));
        Self {
            longer: SuspendAwareClock::new(boot, wall),
            boot,
            wall,
            begun: boot,
        }
    }

    /// Advances each clock by this many seconds. The wall clock may go back.
    fn advance(&mut self, boot: u64, wall: i64) -> Duration {
        self.boot = self.boot.plus(seconds(boot));
        let by = seconds(wall.unsigned_abs());
        self.wall = if wall < 0 {
            self.wall - by
        } else {
            self.wall + by
        };
        self.longer.advance(self.boot, self.wall).since(self.begun)
    }
}

#[test]
fn a_step_of_the_wall_clock_is_caught_up_with_in_as_much_time() {
    let mut clocks = Clocks::new();
    assert_eq!(clocks.advance(5, 5), seconds(5));
    // The wall clock may have been wrong before. The client asks the service, and has time to renew
    // the lease.
    assert_eq!(
        (clocks.advance(0, 60), clocks.longer.steps),
        (seconds(5), 1)
    );
    assert_eq!(clocks.advance(40, 40), seconds(85));
    assert_eq!(clocks.advance(40, 40), seconds(145), "20 of them twice");
    assert_eq!(
        (clocks.advance(5, 5), clocks.longer.steps),
        (seconds(150), 1)
    );
}

#[test]
fn a_wall_clock_that_is_set_back_changes_nothing_and_hides_nothing() {
    let mut clocks = Clocks::new();
    assert_eq!(clocks.advance(5, -7200), seconds(5));
    assert_eq!(
        (clocks.advance(5, 5), clocks.longer.steps),
        (seconds(10), 0)
    );
    clocks.advance(0, 60);
    assert_eq!(
        clocks.advance(100, 100),
        seconds(170),
        "the next suspend counts"
    );
    clocks.advance(0, 7200);
    assert_eq!(clocks.longer.steps, 2, "forward is forward");
}
