//! `cargo stalls` runs at a tiny size. It checks its state and each answer itself.

#[expect(dead_code, reason = "only the benchmark's own program calls `main`")]
#[path = "../benches/stalls/main.rs"]
mod stalls;

use clap::Parser as _;

#[test]
#[ignore = "runs a benchmark"]
fn each_part_gives_a_figure_for_each_goal() {
    let words = "stalls --locks 200 --at-once 4 --crowd 100 --load-ms 50 --turns 1";
    let options = stalls::Options::parse_from(words.split(' '));
    let mut lines = Vec::new();
    stalls::run(&options, &mut |line| lines.push(line));
    let report = lines.join("\n");
    let goals = ["5:", "0:", "100:", "3:", "2:", "2000:", "1.5:", "12:"];
    let counts = goals.map(|goal| report.matches(&format!("at most {goal}")).count());
    assert_eq!(counts, [4, 5, 1, 6, 8, 2, 1, 1], "{report}");
    assert!(!report.contains("NaN"), "{report}");
}
