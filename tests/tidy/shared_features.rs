//! Checks that the README's second command reuses the crates that its first has built.

use crate::source;
use std::collections::BTreeSet;
use std::process::Command;

/// With the features of the tests, these would add Unicode tables and unused engines to the program.
/// Of Tenure's crates, only `tenure-cli` depends on them.
const BUILT_TWICE: [&str; 2] = ["regex-automata", "regex-syntax"];

/// Each crate of a build, with its version and features.
fn crates(selection: &str, edges: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", selection, "--edges", edges])
        .args(["--prefix", "none", "--format", "{p} {f}"])
        .current_dir(source::root())
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).expect("cargo prints UTF-8");
    text.lines().map(|it| it.replace(" (*)", "")).collect()
}

#[test]
fn the_program_and_the_tests_enable_the_same_features() {
    let program = crates("--package=tenure-cli", "normal,build");
    let tests = crates("--workspace", "normal,build,dev");
    let different = program.difference(&tests);
    assert_eq!(
        Vec::from_iter(different.filter_map(|it| it.split(' ').next())),
        BUILT_TWICE,
        "enable the features of the tests in adapters/cli/Cargo.toml"
    );
}
