//! The guide to freezes, beside the guides whose deployments it stops.

use super::pages::{blocks, substitute};
use super::site::{SHORT, Shell, Site, WAITS};

/// The user `oncall`, at a site whose first user is `ci`.
pub(super) struct OnCall<'a>(pub(super) &'a Site);

impl OnCall<'_> {
    /// Adds the user to the set-up of another guide.
    pub(super) fn add_to(site: &mut Site) {
        let [setup, ..] = blocks::<8>("deployment-freeze.md");
        let line = setup.lines().find(|line| line.contains("oncall"));
        site.add_users(line.expect("the guide adds this user"));
    }

    fn run(&self, block: &str) {
        self.0.start_as(1, "oncall", block).expect_exit(0);
    }

    pub(super) fn freeze(&self) {
        let [_, _, freeze, ..] = blocks::<8>("deployment-freeze.md");
        self.run(&freeze);
    }

    pub(super) fn lift(&self) {
        let [.., lift, _] = blocks::<8>("deployment-freeze.md");
        self.run(&lift);
    }

    pub(super) fn revoke(&self) {
        let [.., revoke, _, _, _] = blocks::<8>("deployment-freeze.md");
        self.run(&with_fence(self.0, &revoke));
    }
}

fn with_fence(site: &Site, block: &str) -> String {
    let fence = site.show("deploy/prod")["holders"][0]["fence"].to_string();
    substitute(block, "FENCE", &fence)
}

fn start_run(site: &Site, number: &str, block: &str) -> Shell {
    site.start(number, &format!("CI_PIPELINE_ID={number}; {block}"))
}

#[test]
fn no_older_run_replaces_a_hotfix_and_ci_lifts_no_freeze() {
    let [
        setup,
        deploy,
        freeze,
        freeze_prod,
        revoke,
        hotfix,
        lift,
        look,
    ] = blocks("deployment-freeze.md");
    let site = Site::behind_firewall(&setup);
    let oncall = OnCall(&site);
    site.install("deploy.sh", WAITS);
    let running = start_run(
        &site,
        "9",
        &substitute(&deploy, "--wait", "--ttl 5s --wait"),
    );
    site.wait_until_started(1);
    let waiting = start_run(&site, "10", &deploy);
    site.wait_for_waiters("deploy/prod", 1);

    site.start("ci", &freeze).expect_exit(77);
    oncall.run(&freeze);
    assert!(waiting.expect_exit(73).contains("release week"));
    for lock in ["deploy/prod", "deploy/never/used"] {
        let late = start_run(&site, "12", &substitute(&deploy, "deploy/prod", lock));
        assert!(late.expect_exit(73).contains("release week"));
    }
    site.start("ci", &lift).expect_exit(77);
    site.run("tenure taint deploy/prod freeze-");
    site.expect_outputs(&look, &["release week", "release week", "oncall"]);
    oncall.run(&with_fence(&site, &substitute(&revoke, "5m", "0s")));
    assert!(running.expect_exit(74).contains("revoked"));

    // The hotfix fails, is cancelled, meets a second freeze, and passes at last.
    site.end("11", 3);
    start_run(&site, "11", &hotfix).expect_exit(3);
    let cancelled = start_run(&site, "11", &hotfix);
    site.wait_until_started(3);
    cancelled.cancel();
    site.install("deploy.sh", SHORT);
    oncall.run(&freeze_prod);
    assert!(
        start_run(&site, "11", &hotfix)
            .expect_exit(73)
            .contains("4711")
    );
    let past_both = substitute(&hotfix, "week\"", "week\",incident=4711");
    start_run(&site, "11", &past_both).expect_exit(0);

    oncall.run(&lift);
    oncall.run(&substitute(&freeze_prod, "=4711", "-"));
    assert!(
        start_run(&site, "10", &deploy)
            .expect_exit(73)
            .contains("skipped")
    );
    start_run(&site, "12", &deploy).expect_exit(0);
    assert_eq!(site.started(), ["9", "11", "11", "11", "12"]);
}

#[test]
fn a_freeze_of_production_spares_staging_and_outlasts_the_lift_of_another() {
    let [setup, deploy, freeze, freeze_prod, _, _, lift, _] = blocks("deployment-freeze.md");
    let site = Site::behind_firewall(&setup);
    site.install("deploy.sh", SHORT);
    OnCall(&site).run(&freeze_prod);
    // Each command can be repeated.
    for block in [&freeze, &freeze, &lift, &lift] {
        OnCall(&site).run(&substitute(block, "deploy/*", "deploy/prod*"));
    }
    site.start("ci", &substitute(&freeze_prod, "=4711", "-"))
        .expect_exit(77);
    assert!(
        start_run(&site, "1", &deploy)
            .expect_exit(73)
            .contains("4711")
    );
    start_run(&site, "2", &substitute(&deploy, "/prod", "/staging")).expect_exit(0);
    assert_eq!(site.started(), ["2"]);
}

#[test]
fn a_skipped_run_passes_and_a_frozen_one_fails_and_overtakes_no_other() {
    let [setup, deploy, _, _] = blocks("newest-deployment.md");
    let mut site = Site::behind_firewall(&setup);
    OnCall::add_to(&mut site);
    site.install("deploy.sh", WAITS);
    let cancelled = start_run(&site, "5", &deploy);
    site.wait_until_started(1);
    assert!(
        start_run(&site, "4", &deploy)
            .expect_exit(0)
            .contains("skipped")
    );
    let waiting = start_run(&site, "6", &deploy);
    site.wait_for_waiters("deploy/prod", 1);
    OnCall(&site).freeze();
    waiting.expect_exit(73);
    start_run(&site, "7", &deploy).expect_exit(73);
    start_run(&site, "8", &substitute(&deploy, "deploy/prod", "billing")).expect_exit(77);
    cancelled.cancel();
    OnCall(&site).lift();
    site.end("6", 0);
    start_run(&site, "6", &deploy).expect_exit(0);
    assert_eq!(site.started(), ["5", "6"]);
}

#[test]
fn a_revoked_job_begins_no_further_step_and_the_hotfix_waits_for_it() {
    let [setup, job, _] = blocks("ci-steps.md");
    let [.., hotfix, _, _] = blocks::<8>("deployment-freeze.md");
    let job = substitute(&job, "--ttl 30s", "--ttl 5s");
    let mut site = Site::behind_firewall(&setup);
    OnCall::add_to(&mut site);
    site.install("migrate.sh", WAITS);
    site.install("deploy.sh", "echo $WHO-deploys >>started");
    let revoked = site.start("a", &job);
    site.wait_until_started(1);
    OnCall(&site).freeze();
    OnCall(&site).revoke();
    let hotfix = start_run(&site, "11", &hotfix);
    site.wait_for_waiters("deploy/prod", 1);
    site.end("a", 0);
    assert!(revoked.expect_exit(1).contains("revoked"));
    site.start("a", &job).expect_exit(73);
    hotfix.expect_exit(0);

    OnCall(&site).lift();
    for code in [0, 3] {
        site.end("b", code);
        site.start("b", &job).expect_exit(code);
    }
    assert_eq!(site.started(), ["a", "11-deploys", "b", "b-deploys", "b"]);
}

#[test]
fn the_views_name_a_written_taint_that_holds_back_a_waiting_claim() {
    let site = Site::new("tenure user add ci --allow 'lock deploy/*'");
    site.run("tenure acquire deploy/prod --ttl 1h --owner ann");
    let waiting = site.start("a", "tenure lock deploy/prod -- true");
    site.wait_for_waiters("deploy/prod", 1);
    site.run_as_operator("tenure write 'deploy/*' --taints freeze=week");
    site.run("tenure release deploy/prod --owner ann");
    site.expect_outputs("tenure queue\ntenure top --once", &["a taint", "a taint"]);
    site.run_as_operator("tenure write 'deploy/*' --taints ''");
    waiting.expect_exit(0);
}

#[test]
fn a_write_of_all_taints_of_a_prefix_tells_what_it_replaced_and_what_stays() {
    let [setup, ..] = blocks::<8>("deployment-freeze.md");
    let site = Site::new(&setup);
    let write = |arguments: &str| site.run_as_operator(&format!("tenure write {arguments}"));
    write("'deploy/*' --taints freeze=week");
    for (arguments, expected) in [
        ("'deploy*' --taints ''", "deploy* had no taints"),
        ("'*' --taints ''", "deploy/* stays tainted"),
        ("'deploy/eu/*' --taints freeze=bug", "both values of freeze"),
        ("'deploy/*' --taints incident=7", "replaces its taints"),
    ] {
        let output = write(arguments);
        assert!(output.contains(expected), "{arguments}: {output}");
    }
    assert!(site.run("tenure ls deploy/").contains("tainted"));
}
