use super::{ArrivalClock, DRAIN_TICKS, PAUSE_MIN, PauseDetector};
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::clock;

fn at(ms: u64) -> HostTime {
    HostTime::ZERO.plus(Duration::from_millis(ms))
}

#[test]
fn a_thread_that_runs_reads_requests_when_they_arrive() {
    let mut ticks = PauseDetector::new(at(0));
    ticks.tick(at(250));
    ticks.tick(at(900));
    assert_eq!(ticks.earliest_arrival(at(1_000)), at(1_000));
}

#[test]
fn what_is_read_after_a_pause_is_as_old_as_the_pause() {
    let mut ticks = PauseDetector::new(at(0));
    ticks.tick(at(250));
    assert_eq!(ticks.earliest_arrival(at(60_000)), at(250));
    let mut now = 60_000;
    for _ in 0..DRAIN_TICKS {
        ticks.tick(at(now));
        assert_eq!(ticks.earliest_arrival(at(now)), at(now - 59_750));
        now += 250;
    }
    ticks.tick(at(now));
    assert_eq!(ticks.earliest_arrival(at(now + 1)), at(now + 1));
}

#[test]
fn a_second_pause_does_not_hide_the_first() {
    let mut ticks = PauseDetector::new(at(0));
    ticks.tick(at(60_000));
    ticks.tick(at(62_000));
    assert_eq!(ticks.earliest_arrival(at(62_000)), at(2_000));
}

#[test]
fn an_overloaded_thread_dates_requests_back_by_one_gap() {
    let mut ticks = PauseDetector::new(at(0));
    (1..=30).for_each(|number| ticks.tick(at(number * 2_000)));
    assert_eq!(ticks.earliest_arrival(at(60_000)), at(58_000));
}

#[test]
fn requests_that_waited_for_a_slow_start_are_as_old_as_the_start() {
    let checked = tenure_rt::block_on(async {
        let bound = clock::now();
        clock::sleep(2 * PAUSE_MIN).await;
        let arrived = ArrivalClock::start(bound).earliest_arrival();
        assert!(clock::now().since(arrived) >= 2 * PAUSE_MIN);
    });
    checked.expect("the runtime starts");
}
