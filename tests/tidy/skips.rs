//! Checks that no test passes without running, unless its skip is asked for and shown.

use crate::skip::can_run;
use crate::source;
use std::process::Command;

/// Set in a child process, in which the test lacks what it needs.
const INSIDE: &str = "TENURE_INSIDE_SKIP";

#[test]
fn a_test_that_cannot_run_fails_or_shows_its_skip() {
    if std::env::var_os(INSIDE).is_some() {
        return assert!(!can_run("tape", || false));
    }
    let name = "skips::a_test_that_cannot_run_fails_or_shows_its_skip";
    let run = |skipped: &str| {
        let mut test = Command::new(std::env::current_exe().expect("it knows its program"));
        test.args(["--exact", name]).env(INSIDE, "yes");
        let output = test.env("TENURE_SKIP", skipped).output().expect("it runs");
        let line = format!("SKIPPED (tape): {name}\n");
        let is_printed = String::from_utf8_lossy(&output.stderr).contains(&line);
        (output.status.success(), is_printed)
    };
    assert_eq!(run(""), (false, false));
    assert_eq!(run("tapes,root"), (false, false));
    assert_eq!(run("root,tape"), (true, true));
}

/// Whether a line prints and leaves, alone or with the next line.
fn prints_and_returns(line: &str, next: &str) -> bool {
    let leaves =
        line.trim().starts_with("return ") || ["return;", "continue;"].contains(&next.trim());
    line.contains("println!(") && leaves
}

#[test]
fn no_test_returns_with_a_mere_message() {
    assert!(prints_and_returns("return println!(\"not tested\");", "}"));
    assert!(prints_and_returns("eprintln!(\"no java\");", "continue;"));
    let mut found = Vec::new();
    for file in source::all() {
        let is_driver = file.path.starts_with("tests/conformance");
        if !file.path.contains("tests") || is_driver {
            continue;
        }
        let lines: Vec<&str> = file.text.lines().collect();
        for (index, pair) in lines.windows(2).enumerate() {
            if prints_and_returns(pair[0], pair[1]) {
                found.push(format!("{}:{}", file.path, index + 1));
            }
        }
    }
    assert!(
        found.is_empty(),
        "use `can_run` of tests/src/skip.rs:\n{}",
        found.join("\n")
    );
}
