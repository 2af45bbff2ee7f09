//! Simulated servers name the holders of past moments as the log has them, also after faults.

use tenure_sim::run::coverage::Mark;
use tenure_sim::run::totals::Totals;
use tenure_sim::run::trace::Verbosity;
use tenure_sim::scenario::Scenario;

/// Together these have every fault of the history.
const SEEDS: [u64; 4] = [1, 2, 13, 17];

#[test]
fn a_thousand_answers_are_exact_and_some_survive_a_crash_or_come_from_a_peer() {
    let mut totals = Totals::default();
    for seed in SEEDS {
        let failure = totals.run_seed(Scenario::History, seed, Verbosity::Silent);
        assert!(failure.is_none(), "{failure:?}");
    }
    for (mark, least) in [
        (Mark::HistoryComplete, 1000),
        (Mark::HistorySurvived, 1),
        (Mark::HistoryFromPeer, 1),
        (Mark::HistoryIncomplete, 1),
    ] {
        let count = totals.marks.count(mark);
        assert!(count >= least, "{}: {count}", mark.name());
    }
}
