use super::*;

#[test]
#[ignore = "slow"]
fn one_ballot_is_searched_to_its_end() {
    let bounds = Bounds {
        ballots: 1,
        crashes: 0,
        time: Duration::from_secs(120),
        ..Bounds::default()
    };
    let found = search(&bounds);
    assert!(found.violation.is_none(), "{:?}", found.violation);
    assert!(found.is_complete, "{} states", found.states);
    assert!(found.states > 100, "{} states", found.states);
}

/// Messages without effect hide nothing: without them there are fewer states, and the same number
/// of situations.
#[test]
#[ignore = "slow"]
fn what_is_forgotten_changes_no_situation() {
    let bounds = Bounds {
        ballots: 1,
        crashes: 0,
        time: Duration::from_secs(120),
        ..Bounds::default()
    };
    let few = search(&bounds);
    let all = search(&Bounds {
        keeps_obsolete: true,
        ..bounds
    });
    assert!(few.is_complete && all.is_complete, "{} states", all.states);
    assert!(few.states < all.states, "{} states", few.states);
    assert_eq!(few.situations, all.situations);
}

#[test]
#[ignore = "slow"]
fn a_lie_is_found_out_by_a_shortest_schedule() {
    for (lie, steps) in [(InjectedBug::OmitReports, 7), (InjectedBug::OmitBases, 8)] {
        let bounds = Bounds {
            crashes: 0,
            bug: Some(lie),
            time: Duration::from_secs(120),
            ..Bounds::default()
        };
        let (invariant, schedule) = search(&bounds).violation.expect("the lie is found out");
        assert!(
            invariant.starts_with("a later ballot proposes what is chosen"),
            "{invariant}"
        );
        assert_eq!(schedule.len(), steps + 1, "{schedule:#?}");
    }
}

/// An epoch ends where its stop-sign is chosen. A candidate that does not learn of the stop-sign
/// proposes above it, or in its place.
#[test]
#[ignore = "slow"]
fn a_hidden_stop_sign_is_found_out() {
    let bounds = Bounds {
        crashes: 0,
        stop_signs: 1,
        bug: Some(InjectedBug::OmitStopSigns),
        time: Duration::from_secs(120),
        ..Bounds::default()
    };
    let (invariant, schedule) = search(&bounds).violation.expect("the lie is found out");
    assert!(
        invariant.starts_with("a later ballot proposes what is chosen"),
        "{invariant}"
    );
    assert_eq!(schedule.len(), 11, "{schedule:#?}");
}

#[test]
#[ignore = "slow"]
fn a_schedule_is_told_in_its_order() {
    let bounds = Bounds::default();
    let stands = Step {
        event: StepEvent::Campaign(1),
        crash_after: None,
    };
    let dies = Step {
        event: StepEvent::CrashOnly(0),
        crash_after: Some(0),
    };
    let words = describe_schedule(&bounds, &[stands, dies]);
    let expected = [
        "2 stands",
        "1 does nothing; crashes after 0 of what it stores",
    ];
    assert_eq!(words, expected);
}
