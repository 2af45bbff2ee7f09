use super::*;
use crate::scenario::{Fault, SECOND, Scenario};

#[test]
fn ddmin_leaves_only_what_is_needed() {
    let mut runs = 0;
    let left = minimize_failing_list((0..200).collect(), |items| {
        runs += 1;
        items.contains(&17) && items.contains(&150)
    });
    assert_eq!(left, [17, 150]);
    assert!(runs < 100, "{runs} runs");
    assert!(minimize_failing_list(vec![1, 2, 3], |_| true).is_empty());
}

/// A short run with a condition that is too strict, so that there is something to reduce: leases
/// must end in true time although leaders crash all the time.
fn failing_case() -> RunCase {
    let case = (1..1_000).map(|seed| {
        let mut case = RunCase::draw(Scenario::Lite, seed);
        let plan = &mut case.plan;
        plan.lateness = true;
        plan.safety = 8 * SECOND;
        plan.liveness = 4 * SECOND;
        plan.load.clients = 3;
        plan.wishes.truncate(3);
        for wishes in &mut plan.wishes {
            wishes.0.retain(|at| *at < 9 * SECOND);
        }
        case
    });
    let mut failing = case.filter(|case| {
        let broken = case.run(Verbosity::Silent).violation;
        broken.is_some_and(|broken| broken.property == "leases end in true time")
    });
    failing.next().expect("some seed fails")
}

#[test]
#[ignore = "slow"]
fn a_run_that_fails_gets_smaller_and_fails_again_from_its_file() {
    let case = failing_case();
    let before = (case.plan.faults.len(), case.decision_count());
    let small = shrink(case, Duration::from_secs(5)).expect("it fails");
    let after = (small.case.plan.faults.len(), small.case.decision_count());
    // The machine's speed decides how small the run gets in that time.
    let is_smaller = after.0 + after.1 < before.0 + before.1;
    assert!(is_smaller, "{before:?} to {after:?}");
    let text = small.case.to_toml("test");
    let again = RunCase::from_toml(&text).expect("the file can be read");
    let broken = again
        .run(Verbosity::Silent)
        .violation
        .expect("it fails again");
    assert_eq!(Some(broken.property), again.law);
    assert_eq!(broken.at, small.violation.at);
}

#[test]
#[ignore = "slow"]
fn an_item_more_or_less_moves_no_draw_of_the_others() {
    let (calm, mut mended) = (
        RunCase::draw(Scenario::Calm, 3),
        RunCase::draw(Scenario::Calm, 3),
    );
    let (at, trouble) = (SECOND, Fault::Mend);
    mended.plan.faults.push(PlannedFault { at, trouble });
    let [calm, mended] = [calm, mended].map(|case| case.run(Verbosity::Silent).outcome);
    let (calm, mended) = (calm.expect("no panic"), mended.expect("no panic"));
    assert_eq!((calm.acked, calm.events + 1), (mended.acked, mended.events));
    assert_eq!(calm.marks, mended.marks);
}
