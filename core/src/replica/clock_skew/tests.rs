use super::*;

const MS: Duration = Duration::from_millis(1);
const ME: NodeId = NodeId::new(1);

fn at(ms: u64) -> HostTime {
    HostTime::from_nanos(ms * 1_000_000)
}

/// Ten seconds of rounds. `own` gives the start of each round by the server's own clock, and
/// `others` what the other clocks show then, in ms of real time.
fn detect_skew(own: impl Fn(u64) -> u64, others: &[&dyn Fn(u64) -> u64]) -> Vec<(u64, i64)> {
    let mut watch = SkewDetector::new(at(0));
    let mut found = Vec::new();
    for round in 0..=600_u64 {
        let now = at(own(round * 40));
        found = watch.find_skewed_clocks(ME, now);
        if now >= at(10_000) {
            break;
        }
        for (node, clock) in (2..).zip(others) {
            let clock_ns = 77_000_000_000 + clock(round * 40) * 1_000_000;
            watch.on_peer_clock(NodeId::new(node), clock_ns, round, now, now);
        }
    }
    found
        .into_iter()
        .map(|(node, ms)| (node.get(), ms))
        .collect()
}

const fn exact_clock(ms: u64) -> u64 {
    ms
}

#[test]
fn clocks_that_keep_their_specification_raise_no_alarm() {
    let slow = |ms| ms - ms / 2000;
    let fast = |ms| ms + ms / 2000;
    assert_eq!(detect_skew(exact_clock, &[&slow, &fast]), []);
}

#[test]
fn a_followers_wrong_clock_is_named() {
    let found = |wrong: &dyn Fn(u64) -> u64| detect_skew(exact_clock, &[&exact_clock, wrong]);
    assert_eq!(found(&|ms| ms * 12 / 10), [(3, 1_992)]);
    assert_eq!(found(&|ms| ms * 10), [(3, 89_640)]);
    assert_eq!(found(&|_| 0), [(3, -9_960)], "it stands still");
    let jumps = |ms| if ms > 5000 { ms + 3_600_000 } else { ms };
    assert_eq!(found(&jumps), [(3, 3_600_000)]);
}

#[test]
fn the_leaders_own_wrong_clock_is_named() {
    assert_eq!(
        detect_skew(|ms| ms * 2, &[&exact_clock, &exact_clock]),
        [(1, 4_960)]
    );
}

#[test]
fn of_two_clocks_no_server_can_tell_which_is_wrong() {
    assert_eq!(detect_skew(exact_clock, &[&|ms| ms * 3]), []);
}

/// Rounds as they happen: which servers answer, and what their clocks show.
fn rounds(samples: &[(u64, &[(u64, u64)])]) -> Vec<(NodeId, i64)> {
    let mut watch = SkewDetector::new(at(0));
    for (number, (own, peer_clocks)) in (1..).zip(samples) {
        for (node, clock_ms) in *peer_clocks {
            let clock_ns = clock_ms * 1_000_000;
            watch.on_peer_clock(NodeId::new(*node), clock_ns, number, at(*own), at(*own));
        }
    }
    watch.find_skewed_clocks(ME, at(10_000))
}

#[test]
fn a_clock_that_was_heard_only_lately_is_no_witness() {
    let samples: [(u64, &[(u64, u64)]); 2] = [(0, &[(2, 0)]), (9_900, &[(2, 5_000), (3, 0)])];
    assert_eq!(rounds(&samples), []);
}

/// The server's own clock is wrong while server 3 answers and server 2 does not. Neither of them
/// must be blamed for that.
#[test]
fn clocks_are_compared_over_the_same_time() {
    let samples: [(u64, &[(u64, u64)]); 3] = [
        (0, &[(3, 0)]),
        (1_000, &[(2, 300), (3, 300)]),
        (9_900, &[(2, 9_200), (3, 9_200)]),
    ];
    assert_eq!(rounds(&samples), []);
    // Its own clock stands still for seven seconds, and server 3 answers only after six of them.
    let samples: [(u64, &[(u64, u64)]); 3] = [
        (0, &[(2, 0)]),
        (0, &[(2, 6_000), (3, 6_000)]),
        (9_900, &[(2, 16_900), (3, 16_900)]),
    ];
    assert_eq!(rounds(&samples), [(ME, -1_000)]);
}

/// On a slow network, answers arrive after later rounds have started. A round with missing answers
/// counts no more than a full one.
#[test]
fn answers_belong_to_their_rounds() {
    let mut watch = SkewDetector::new(at(0));
    for number in 0..249_u64 {
        let receive_pong = |watch: &mut SkewDetector, node, number: u64, late| {
            let sent_at = at(number * 40);
            let clock_ns = number * 40_000_000 + u64::from(node == 3) * number * 4_000_000;
            let now = sent_at.plus(MS * late);
            watch.on_peer_clock(NodeId::new(node), clock_ns, number, sent_at, now);
        };
        if let Some(earlier) = number.checked_sub(2) {
            receive_pong(&mut watch, 3, earlier, 85);
        }
        receive_pong(&mut watch, 2, number, 10);
    }
    let found = watch.find_skewed_clocks(ME, at(10_000));
    assert_eq!(found, [(NodeId::new(3), 984)]);
}

#[test]
fn a_server_that_restarted_is_no_witness() {
    let mut watch = SkewDetector::new(at(0));
    for (number, own) in [(1, 0), (2, 9_900)] {
        for (node, clock_ms) in [(2, own), (3, own + own / 2)] {
            let clock_ns = clock_ms * 1_000_000;
            watch.on_peer_clock(NodeId::new(node), clock_ns, number, at(own), at(own));
        }
        watch.exclude_restarted_peer(NodeId::new(3));
    }
    assert_eq!(watch.find_skewed_clocks(ME, at(10_000)), []);
}

#[test]
fn an_answer_that_came_late_says_nothing() {
    let mut watch = SkewDetector::new(at(0));
    watch.on_peer_clock(NodeId::new(2), 5, 1, at(10), at(111));
    assert!(watch.open.is_empty());
}

#[test]
fn a_higher_election_timeout_lets_distant_clocks_be_compared() {
    for (timeout_ms, round_trip_ms, alarms) in [(150, 250, 0), (1_000, 250, 2), (1_000, 600, 0)] {
        let mut watch = SkewDetector::new(at(0));
        watch.set_election_timeout(ElectionTimeout::from_ms(timeout_ms).unwrap());
        let mut found = Vec::new();
        for ms in (0..21_000).step_by(40) {
            let now = at(ms + round_trip_ms);
            watch.on_peer_clock(NodeId::new(2), ms * 1_000_000, ms, at(ms), now);
            watch.on_peer_clock(NodeId::new(3), ms * 2_000_000, ms, at(ms), now);
            found.extend(watch.find_skewed_clocks(ME, now));
        }
        assert_eq!(found.len(), alarms, "{timeout_ms}, {round_trip_ms}");
    }
}
