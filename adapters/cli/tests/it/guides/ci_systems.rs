//! The files for GitHub Actions, GitLab CI and Jenkins. Their scripts run in the shells that those
//! systems would start; nothing checks the rest of their syntax.

use super::freezes::OnCall;
use super::pages::{blocks, substitute};
use super::site::{Site, WAITS};
use rustix::process::Signal;
use tenure_tests::binary;

/// A CI system that runs the scripts of a file as one job. The job's URL ends with `$WHO`.
type Runner = fn(site: &Site, name: &str, file: &str) -> String;

/// Writes the scripts of a job into files, and returns their names.
fn install_steps(site: &Site, name: &str, scripts: &[&str]) -> Vec<String> {
    assert!(!scripts.is_empty(), "{name} has no steps");
    let install = |(index, script): (usize, &&str)| {
        let file = format!("{name}-{index}");
        site.install(&file, script);
        file
    };
    scripts.iter().enumerate().map(install).collect()
}

/// Each step is a child of the job's process, and gets the variables that earlier ones have written.
fn github(site: &Site, name: &str, file: &str) -> String {
    let steps = file
        .split("      - ")
        .filter_map(|it| it.split_once("run: "));
    let (conditions, scripts): (Vec<&str>, Vec<&str>) = steps
        .map(|(condition, script)| (condition.trim(), script.trim_start_matches('|')))
        .unzip();
    let mut job = vec![
        "export RUN_URL=https://ci.example/runs/$WHO RUNNER_TEMP=$PWD".to_owned(),
        "export GITHUB_ENV=./env-$WHO GITHUB_PATH=./path-$WHO; : >$GITHUB_ENV; code=0".to_owned(),
    ];
    for (condition, step) in conditions
        .into_iter()
        .zip(install_steps(site, name, &scripts))
    {
        let test = match condition {
            "" => "[ $code = 0 ]",
            "if: ${{ !cancelled() && env.TENURE_TOKEN != '' }}" => "[ -n \"$TENURE_TOKEN\" ]",
            other => panic!("unknown condition: {other}"),
        };
        job.push(format!("if {test}; then bash -e {step} || code=$?; fi"));
        job.push("set -a; . $GITHUB_ENV; set +a".to_owned());
    }
    job.join("\n") + "\nexit $code"
}

/// All lines run in one shell. The URL is longer than the name of a holder may be.
fn gitlab(site: &Site, name: &str, file: &str) -> String {
    let lines = file.lines().filter_map(|it| it.trim().strip_prefix("- "));
    site.install(name, &lines.collect::<Vec<_>>().join("\n"));
    let group = "long-name".repeat(20);
    format!("CI_JOB_URL=https://ci.example/{group}/runs/$WHO exec bash -eo pipefail {name}")
}

/// Each step has its own shell, which prints its commands. At the end, leftovers get SIGTERM.
fn jenkins(site: &Site, name: &str, file: &str) -> String {
    let file = file.replace("'''", "'");
    let starts = file.split("sh '").skip(1);
    let scripts: Vec<&str> = starts.filter_map(|it| it.split('\'').next()).collect();
    let steps = install_steps(site, name, &scripts).join(" ");
    format!(
        "export BUILD_URL=https://ci.example/runs/$WHO WORKSPACE_TMP=tmp-$WHO; mkdir -p $WORKSPACE_TMP
        trap 'trap \"\" TERM; kill 0' EXIT
        for step in {steps}; do sh -xe $step || exit; done"
    )
}

fn site_with_scripts(setup: &str) -> Site {
    let mut site = Site::behind_firewall(setup);
    OnCall::add_to(&mut site);
    site.install("deploy.sh", WAITS);
    site.install("migrate.sh", WAITS);
    site
}

/// Jobs deploy one at a time, name each other, and a cancelled one releases the lock.
fn check_one_step(site: &Site, runner: Runner, file: &str, look: &str) {
    let job = runner(site, "one-step", file);
    let first = site.start("a", &job);
    site.wait_until_started(1);
    let second = site.start("b", &job);
    second.wait_for_line("/runs/a");
    site.wait_for_waiters("deploy/prod", 1);
    site.expect_outputs(look, &["/runs/b", "/runs/a"]);
    assert_eq!(site.started(), ["a"]);
    first.signal(Signal::TERM);
    site.wait_until_started(2);
    site.end("b", 7);
    second.expect_exit(7);
    assert_eq!(site.ends("deploy/prod"), ["released", "released"]);
    site.run("rm started");
}

/// The lock lasts over all steps, and the log has no token.
/// Returns how the lock of a failed job has ended.
fn check_several_steps(site: &Site, runner: Runner, file: &str) -> String {
    let job = runner(site, "steps", &substitute(file, "--ttl 30s", "--ttl 5s"));
    site.install("deploy.sh", "echo $WHO-deploys >>started");
    let first = site.start("c", &job);
    site.wait_until_started(1);
    let failing = site.start("d", &job);
    site.wait_for_waiters("deploy/prod", 1);
    site.wait_for_renewal("deploy/prod");
    let token_start = format!("{}.", site.show("deploy/prod")["holders"][0]["fence"]);
    site.end("c", 0);
    let log = first.expect_exit(0);
    let with_token = log.lines().filter(|line| line.contains(&token_start));
    let masks: Vec<bool> = with_token
        .map(|it| it.starts_with("::add-mask::"))
        .collect();
    // GitHub prints the variables of each step, so there the token needs a mask.
    let expected = Vec::from_iter(file.contains("GITHUB_ENV").then_some(true));
    assert_eq!(masks, expected, "{log}");

    site.end("d", 3);
    failing.expect_exit(3);
    let cancelled = site.start("e", &job);
    site.wait_until_started(4);
    cancelled.signal(Signal::KILL);
    check_incident(site, &job);
    assert_eq!(site.started(), ["c", "c-deploys", "d", "e", "f", "f", "g"]);
    let ends = site.ends("deploy/prod");
    let [_, _, succeeded, failed, killed, ..] = &ends[..] else {
        panic!("three jobs have ended: {ends:?}");
    };
    assert_eq!([succeeded, killed], ["released", "expired"]);
    failed.clone()
}

/// A freeze ends a waiting job. A job fails if it loses the lock in its last step, and begins no
/// further step if the lock is revoked.
fn check_incident(site: &Site, job: &str) {
    let before = site.started().len();
    site.install("deploy.sh", WAITS);
    site.end("f", 0);
    let forced = site.start("f", job);
    site.wait_until_started(before + 2);
    let frozen = site.start("g", job);
    site.wait_for_waiters("deploy/prod", 1);
    OnCall(site).freeze();
    assert!(frozen.expect_exit(73).contains("release week"));
    site.force_unlock("deploy/prod");
    site.end("f", 0);
    forced.expect_exit(74);

    OnCall(site).lift();
    let repeated = site.start("g", job);
    site.wait_until_started(before + 3);
    OnCall(site).revoke();
    site.end("g", 0);
    repeated.expect_exit(1);
}

#[test]
#[ignore = "needs curl"]
fn the_steps_for_github_actions_deploy_one_at_a_time() {
    if !binary::can_run_program("curl") {
        return;
    }
    let [setup, install, one_step, several_steps, look] = blocks("github-actions.md");
    let site = site_with_scripts(&setup);
    site.install(
        "download",
        &format!("exec {} \"$@\"", binary::tenure().display()),
    );
    let install = substitute(
        &install,
        "https://files.example/tenure",
        "file://$PWD/download",
    );
    site.run(&github(&site, "install", &install));
    site.run("\"$(cat path-test)/tenure\" whoami");
    check_one_step(&site, github, &one_step, &look);
    assert_eq!(
        check_several_steps(&site, github, &several_steps),
        "released"
    );
}

#[test]
fn the_jobs_for_gitlab_deploy_one_at_a_time() {
    let [setup, one_step, several_steps, look] = blocks("gitlab-ci.md");
    let site = site_with_scripts(&setup);
    check_one_step(&site, gitlab, &one_step, &look);
    assert_eq!(
        check_several_steps(&site, gitlab, &several_steps),
        "expired"
    );
}

#[test]
fn the_stages_for_jenkins_deploy_one_at_a_time() {
    let [setup, one_step, several_steps, look] = blocks("jenkins.md");
    let site = site_with_scripts(&setup);
    check_one_step(&site, jenkins, &one_step, &look);
    assert_eq!(
        check_several_steps(&site, jenkins, &several_steps),
        "expired"
    );
    assert_eq!(site.run("stat -c %a tmp-c/token"), "600");
}
