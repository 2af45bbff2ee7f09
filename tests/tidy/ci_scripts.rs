//! Checks how the scripts in `.ci` choose their work, and which files they check.

use crate::{skip, source};
use std::io::Write as _;
use std::process::{Command, Stdio};

/// The words that a script prints for this input.
fn run(script: &str, arguments: &[&str], input: &str) -> Vec<String> {
    let mut command = Command::new(source::root().join(script));
    command.args(arguments).stdin(Stdio::piped());
    let mut child = command.stdout(Stdio::piped()).spawn().expect("it starts");
    let mut stdin = child.stdin.take().expect("it is a pipe");
    writeln!(stdin, "{input}").expect("it reads its input");
    drop(stdin);
    let output = child.wait_with_output().expect("it ends");
    assert!(output.status.success(), "{script}: {output:?}");
    let text = String::from_utf8(output.stdout).expect("it is text");
    text.split_whitespace().map(str::to_owned).collect()
}

#[test]
fn a_change_selects_its_checks_and_those_of_its_users() {
    for (file, expected) in [
        ("", ""),
        (
            "adapters/tcp/src/mesh.rs",
            "tenure-cli tenure-fuzz tenure-server tenure-tcp",
        ),
        ("adapters/clients/go/lock.go", "driver:go"),
        ("adapters/clients/java/pom.xml", "driver:java"),
        ("adapters/packaging/build", "step:packaging step:scripts"),
        ("docs/use/command-line.md", "tenure-cli"),
        ("docs/reference/http.md", "step:ui tenure-cli tenure-http"),
        ("docs/operate/installing.md", "step:packaging tenure-cli"),
        ("docs/guides/cron.md", "step:packaging tenure-cli"),
        ("tests/vectors/digests.txt", "tenure-core"),
    ] {
        let mut checks = run(".ci/affected", &[], file);
        assert_eq!(checks.pop().as_deref(), Some("tenure-tidy"), "{file}");
        assert_eq!(checks.join(" "), expected, "{file}");
    }
}

#[test]
fn every_package_is_checked_after_a_change_of_its_own_or_of_the_dependencies() {
    let all = run(".ci/affected", &[], "Cargo.lock");
    for (folder, manifest) in source::manifests() {
        let name = manifest["package"]["name"].as_str().expect("it has a name");
        let own = run(".ci/affected", &[], &format!("{folder}/Cargo.toml"));
        assert!(own.iter().any(|it| it == name), "{name}: {own:?}");
        assert!(all.iter().any(|it| it == name), "{name}: {all:?}");
    }
}

#[test]
#[ignore = "needs python3"]
fn the_verdict_follows_the_sources_and_adds_up_the_time_of_searches() {
    let is_installed = || Command::new("python3").arg("-V").output().is_ok();
    if !skip::can_run("python3", is_installed) {
        return;
    }
    let folder = format!("{}/verdict", env!("CARGO_TARGET_TMPDIR"));
    run("tests/tidy/verdict", &[&folder], "");
}

/// With other features, CI could pass while the README's command fails.
#[test]
fn the_checks_build_with_the_features_of_the_readme() {
    assert!(source::read("README.md").contains("\ncargo test --workspace  "));
    for script in [".ci/run", ".ci/steps.sh"] {
        assert!(!source::read(script).contains("-features"), "{script}");
    }
}

#[test]
fn the_shared_checkout_gets_the_files_of_each_caller_and_keeps_the_times_of_the_others() {
    let folder = format!("{}/shared-checkout", env!("CARGO_TARGET_TMPDIR"));
    run("tests/tidy/shared_checkout", &[&folder], "");
}

/// Otherwise each step of `.ci/run` would run all tests, and without its settings.
#[test]
fn the_runner_recognizes_the_test_programs_that_cargo_builds() {
    let lists_tests = |part| {
        let mut runner = Command::new(source::root().join(".ci/test-runner"));
        runner.arg(std::env::current_exe().expect("a process knows its program"));
        runner.arg("--list").env("TENURE_TEST_PART", part);
        runner.env("CARGO_PKG_NAME", env!("CARGO_PKG_NAME"));
        let output = runner.env_remove("TENURE_TEST_PACKAGES").output();
        !output.expect("it runs").stdout.is_empty()
    };
    assert!(lists_tests("others"));
    assert!(!lists_tests("core"));
}
