use super::*;

const MS: Duration = Duration::from_millis(1);

fn at(ms: u32) -> HostTime {
    HostTime::ZERO.plus(MS * ms)
}

fn fit(disk_ms: u32) -> Fitness {
    Fitness {
        reaches_quorum: true,
        disk_us: disk_ms * 1000,
        ..Fitness::default()
    }
}

#[test]
fn a_disk_is_slow_only_beside_a_much_faster_one() {
    assert!(fit(100).is_much_slower_than(fit(1)));
    assert!(!fit(100).is_much_slower_than(fit(50)), "both are slow");
    assert!(
        !fit(20).is_much_slower_than(fit(1)),
        "no client would notice"
    );
    assert!(!fit(1).is_much_slower_than(fit(100)));
}

#[test]
fn a_server_that_is_low_on_space_or_stops_or_hears_too_few_is_not_fit() {
    assert!(fit(1).is_fit());
    let low = Fitness {
        space: DiskSpace::Low,
        ..fit(1)
    };
    let stops = Fitness {
        stops: true,
        ..fit(1)
    };
    assert!(!low.is_fit() && !stops.is_fit() && !Fitness::default().is_fit());
}

#[test]
fn one_slow_sync_is_no_slow_disk_but_many_are() {
    let mut pace = DiskLatency::default();
    for (record, start) in (1..).zip((0..).step_by(200)).take(20) {
        pace.on_appended(RecordNo::new(record), at(start));
        pace.on_durable(RecordNo::new(record), at(start + 100));
        if record == 1 {
            assert!(pace.mean_latency(at(start + 100)) < MS * 20);
        }
    }
    assert!(pace.mean_latency(at(10_000)) > MS * 80);
}

#[test]
fn a_disk_that_hangs_counts_by_how_long_it_does() {
    let mut pace = DiskLatency::default();
    pace.on_appended(RecordNo::new(1), at(0));
    pace.on_appended(RecordNo::new(2), at(900));
    assert!(!pace.is_hanging(at(200)));
    assert!(pace.is_hanging(at(1000)));
    assert_eq!(pace.mean_latency(at(1000)), MS * 1000);
    pace.on_durable(RecordNo::new(2), at(1001));
    assert!(!pace.is_hanging(at(2000)));
}
