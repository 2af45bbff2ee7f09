use super::*;
use tenure_core::protocol::key::Key;

fn call(client: usize, start: Nanos, end: Nanos, outcome: CallOutcome) -> Call {
    Call {
        client,
        key: Key::from_path("the/lock").expect("a key"),
        called: start,
        returned: (end > 0).then_some(end),
        outcome,
    }
}

fn granted(fence: u64) -> CallOutcome {
    CallOutcome::Granted {
        fence: Fence::new(fence),
        mode: Mode::Exclusive,
        endless: true,
    }
}

fn leased(fence: u64) -> CallOutcome {
    CallOutcome::Granted {
        fence: Fence::new(fence),
        mode: Mode::Exclusive,
        endless: false,
    }
}

fn released(fence: u64) -> CallOutcome {
    CallOutcome::Released {
        fence: Fence::new(fence),
        was_ended: false,
    }
}

fn read(fences: &[u64]) -> CallOutcome {
    CallOutcome::Read {
        fences: fences.iter().map(|fence| Fence::new(*fence)).collect(),
    }
}

fn is_wrong(calls: &[Call]) -> bool {
    matches!(check_calls(calls), Verdict::NotLinearizable(_))
}

#[test]
fn overlapping_calls_find_their_order() {
    let calls = [
        call(1, 0, 10, granted(1)),
        call(2, 2, 40, granted(2)),
        call(1, 20, 39, released(1)),
        call(3, 21, 22, read(&[1])),
        call(3, 23, 30, read(&[2])),
    ];
    assert_eq!(check_calls(&calls), Verdict::Linearizable);
    assert_eq!(check_calls(&[]), Verdict::Linearizable);
}

#[test]
fn two_holders_at_once_are_found() {
    let calls = [
        call(1, 0, 10, granted(1)),
        call(2, 20, 30, granted(2)),
        call(1, 40, 50, released(1)),
    ];
    assert!(is_wrong(&calls));
}

#[test]
fn an_unanswered_release_may_have_happened_or_not() {
    let mut calls = vec![
        call(1, 0, 10, granted(1)),
        call(1, 20, 0, released(1)),
        call(3, 21, 25, read(&[1])),
    ];
    assert_eq!(check_calls(&calls), Verdict::Linearizable);
    calls.push(call(2, 26, 30, granted(2)));
    assert_eq!(check_calls(&calls), Verdict::Linearizable);
    calls.push(call(3, 40, 50, read(&[1])));
    assert!(is_wrong(&calls), "it had happened");
}

#[test]
fn a_stale_read_is_found() {
    let calls = [
        call(1, 0, 10, granted(1)),
        call(1, 20, 30, released(1)),
        call(2, 40, 50, read(&[1])),
    ];
    assert!(is_wrong(&calls));
    let calls = [call(1, 0, 10, granted(1)), call(2, 40, 50, read(&[]))];
    assert!(is_wrong(&calls), "a lock without an end of its own is gone");
}

#[test]
fn fences_that_go_back_are_found() {
    let calls = [call(1, 0, 10, leased(7)), call(2, 20, 30, leased(6))];
    assert!(is_wrong(&calls));
    let calls = [call(1, 0, 25, leased(7)), call(2, 20, 30, leased(6))];
    assert_eq!(check_calls(&calls), Verdict::Linearizable);
}

#[test]
fn one_that_has_less_is_held_beside_another() {
    let (fence, mode, endless) = (Fence::new(2), Mode::Shared, true);
    let shared = CallOutcome::Granted {
        fence,
        mode,
        endless,
    };
    let fence = Fence::new(1);
    let less = CallOutcome::Converted { fence, mode };
    let mut calls = vec![
        call(1, 0, 10, granted(1)),
        call(2, 30, 40, shared),
        call(3, 50, 60, read(&[1, 2])),
    ];
    assert!(is_wrong(&calls));
    calls.push(call(1, 20, 0, less));
    assert_eq!(check_calls(&calls), Verdict::Linearizable);
}
