//! Each recipe of `docs/RECIPES.md` has the effect that its text promises.

mod environments;
mod site;

use crate::webhook_receiver::{head, header};
use rustix::process::Signal;
use serde_json::Value;
use site::{PAGE, RecipeRunner, SHORT, WAITS, blocks, substitute};
use std::io::{self, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};
use tenure_tests::members::{PATIENCE, wait_until};

#[test]
fn the_page_has_only_the_recipes_that_are_tested() {
    assert_eq!(PAGE.matches("\n## ").count(), 14);
}

#[test]
fn a_short_cron_job_runs_once_a_turn_although_clocks_differ() {
    let [recipe] = blocks("A cron job on one machine only");
    // `tests/packaging` runs the whole crontab.
    let (_, recipe) = recipe
        .split_once("0 3 * * * /usr/bin/")
        .expect("it has a job");
    let mut site = RecipeRunner::new("report.sh", SHORT);
    // The turn of yesterday ends by itself.
    site.start("old", &substitute(recipe, "10m", "500ms"))
        .expect_exit(0);
    let is_free = || site.show("cron/report")["lost"][0].is_null();
    wait_until("the turn ends", is_free);
    let punctual = ["a", "b", "c"].map(|who| {
        site.start(
            who,
            &format!(
                "{recipe}
echo $?"
            ),
        )
    });
    let mut codes = punctual.map(|shell| shell.expect_exit(0).trim().to_owned());
    codes.sort();
    assert_eq!(codes, ["0", "73", "73"]);
    assert_eq!(site.start("late", recipe).expect_exit(73), "");
    site.force_unlock("cron/report");
    site.run("tenure zone default state=draining");
    let closed = site.start("closed", recipe).expect_exit(73);
    assert!(closed.contains("zone-closed"), "{closed}");
    site.members.kill(1);
    assert_ne!(site.start("alone", recipe).expect_exit(75), "");
    assert_eq!(site.started().len(), 2, "{:?}", site.started());
}

#[test]
fn a_lock_on_a_folder_excludes_only_work_inside_it() {
    let [file, folder, reader] = blocks("A folder tree");
    let site = RecipeRunner::new("job.sh", WAITS);
    let _file = site.start("x", file);
    let _beside = site.start("y", &substitute(file, "data/a/x", "data/a/y"));
    let _other_folder = site.start("b", &substitute(folder, "data/a", "data/b"));
    site.wait_until_started(3);
    for excluded in [folder, reader] {
        site.start("no", &substitute(excluded, " -- ", " --try -- "))
            .expect_exit(73);
    }
    let _reader = site.start("reader", reader);
    site.end("x", 0);
    site.end("y", 0);
    site.wait_until_started(4);
    site.start("no", &substitute(file, " -- ", " --try -- "))
        .expect_exit(73);
}

#[test]
fn a_semaphore_runs_three_jobs_and_then_the_next() {
    let [recipe] = blocks("A semaphore");
    let site = RecipeRunner::new("transcode.sh", WAITS);
    let _first = ["a", "b", "c"].map(|who| site.start(who, recipe));
    site.wait_until_started(3);
    let _fourth = site.start("d", recipe);
    site.wait_for_waiters("transcoders", 1);
    let _fifth = site.start("e", recipe);
    site.wait_for_waiters("transcoders", 2);
    assert_eq!(site.started().len(), 3);
    site.end("b", 0);
    site.wait_until_started(4);
    assert_eq!(site.show("transcoders")["waiting"], 1);
    assert_eq!(site.started()[3..], ["d"]);
}

#[test]
fn one_candidate_leads_and_the_next_follows_it() {
    let [candidate, observer] = blocks("Leader election");
    let site = RecipeRunner::new("scheduler.sh", WAITS);
    let candidate = format!("ADDRESS=$WHO:8080\n{candidate}");
    let _first = site.start("a", &candidate);
    site.wait_until_started(1);
    let second = site.start("b", &candidate);
    site.wait_for_waiters("leader/scheduler", 1);
    let observer = site.start("observer", observer);
    observer.wait_for_line("a:8080");
    assert_eq!(site.started(), ["a"]);
    site.end("a", 1);
    observer.wait_for_line("b:8080");
    site.wait_until_started(2);
    site.wait_for_waiters("leader/scheduler", 1);
    second.signal(Signal::KILL);
    site.wait_until_started(3);
    assert_eq!(site.started(), ["a", "b", "a"]);
}

#[test]
fn a_standby_service_survives_a_reload_and_follows_the_active_one() {
    let [unit] = blocks("A systemd service");
    let start = unit
        .lines()
        .find_map(|line| line.strip_prefix("ExecStart=/usr/bin/"));
    let start = format!("exec {}", start.expect("it starts a program"));
    let site = RecipeRunner::new("scheduler.sh", WAITS);
    let active = site.start("a", &start);
    site.wait_until_started(1);
    let standby = site.start("b", &start);
    site.wait_for_waiters("leader/scheduler", 1);
    standby.reload();
    active.signal(Signal::TERM);
    site.wait_until_started(2);
    assert_eq!(site.started(), ["a", "b"]);
}

#[test]
fn no_worker_starts_before_the_last_one_has_come() {
    let [starter, worker] = blocks("A starting gun");
    let site = RecipeRunner::new("load.sh", WAITS);
    let starter = site.start("starter", starter);
    site.wait_until_held("load-test/go");
    site.run("tenure acquire load-test/go2 --ttl 1h");
    let _other = site.start("other", &substitute(worker, "/go", "/go2"));
    site.wait_for_waiters("load-test/go2", 1);
    let _early = ["a", "b", "c"].map(|who| site.start(who, worker));
    site.wait_for_waiters("load-test/go", 3);
    assert!(site.started().is_empty());
    let _last = site.start("d", worker);
    starter.expect_exit(0);
    // None of them ends, so all run at once.
    site.wait_until_started(4);
}

#[test]
fn a_call_above_the_rate_waits_until_a_permit_returns() {
    let [recipe] = blocks("A rate limit");
    let site = RecipeRunner::new("send.sh", SHORT);
    let recipe = substitute(recipe, "1/100", "1/3");
    let began = Instant::now();
    site.start("a", &substitute(&recipe, "1m", "2s"))
        .expect_exit(0);
    for who in ["b", "c", "d"] {
        site.start(who, &recipe).expect_exit(0);
    }
    assert!(began.elapsed() >= Duration::from_secs(2));
    site.start("e", &substitute(&recipe, "--wait 5m", ""))
        .expect_exit(73);
    assert_eq!(site.started(), ["a", "b", "c", "d"]);
}

#[test]
fn one_instance_migrates_and_a_failure_keeps_the_others_out() {
    let [recipe] = blocks("A database migration");
    let migrate = format!("[ -e schema ] && exit\n({WAITS}) && touch schema");
    let site = RecipeRunner::new("migrate.sh", &migrate);
    site.end("failing", 3);
    site.start("failing", recipe).expect_exit(3);
    site.start("next", &substitute(recipe, "15m", "200ms"))
        .expect_exit(124);
    let holder = &site.show("db/shop/migration")["holders"][0];
    assert!(holder["fence"].is_u64() && holder["remaining_ms"].is_null());

    site.force_unlock("db/shop/migration");
    let first = site.start("a", recipe);
    site.wait_until_started(2);
    let [second, third] = ["b", "c"].map(|who| site.start(who, recipe));
    site.wait_for_waiters("db/shop/migration", 2);
    site.end("a", 0);
    for instance in [first, second, third] {
        instance.expect_exit(0);
    }
    assert_eq!(site.started(), ["failing", "a"]);
    assert!(site.show("db/shop/migration")["holders"][0].is_null());
}

#[test]
fn a_cancelled_run_of_terraform_keeps_the_lock_until_it_has_saved_its_state() {
    let [recipe] = blocks("Terraform");
    let terraform = format!("trap 'echo $WHO-saves >>started' TERM\n{WAITS}");
    let site = RecipeRunner::new("terraform", &terraform);
    let first = site.start("a", &format!("exec {recipe}"));
    site.wait_until_started(1);
    let second = site.start("b", recipe);
    site.wait_for_waiters("terraform/prod", 1);
    first.signal(Signal::TERM);
    site.wait_until_started(2);
    assert_eq!(site.show("terraform/prod")["waiting"], 1);
    site.end("a", 3);
    site.end("b", 0);
    first.expect_exit(3);
    second.expect_exit(0);
    assert_eq!(site.started(), ["a", "a-saves", "b"]);
}

#[test]
fn ci_jobs_deploy_one_at_a_time_and_a_cancelled_one_releases() {
    let [job] = blocks("A CI job");
    let script = job.lines().find_map(|line| line.trim().strip_prefix("- "));
    let site = RecipeRunner::new("deploy.sh", WAITS);
    let (key, script) = (site.api_key(), script.expect("it has a script"));
    let group = "long-name".repeat(20);
    let job = format!("{key}CI_JOB_URL=https://ci.example/{group}/jobs/$WHO\n{script}");
    let first = site.start("a", &job);
    site.wait_until_started(1);
    let second = site.start("b", &job);
    second.wait_for_line("/jobs/a");
    assert_eq!(site.started(), ["a"]);
    first.signal(Signal::TERM);
    site.wait_until_started(2);
    site.end("b", 7);
    second.expect_exit(7);
}

#[test]
fn a_claim_that_a_proxy_ends_keeps_its_position() {
    let [recipe] = blocks("Behind nginx");
    let site = RecipeRunner::new("deploy.sh", SHORT);
    let proxy = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let url = format!("http://{}", proxy.local_addr().expect("it listens"));
    let (sender, clients) = channel();
    std::thread::spawn(move || {
        proxy
            .incoming()
            .flatten()
            .try_for_each(|it| sender.send(it))
    });
    let forward = || {
        let client = clients.recv_timeout(PATIENCE).expect("curl connects");
        let head = head(&mut BufReader::new(&client)).expect("it asks");
        let host = header(&head, "Host").expect("it has one");
        // nginx sends the name of its `upstream`.
        let head = head.replace(host, "tenure\r\nConnection: close");
        let mut server = TcpStream::connect(site.members.http(1)).expect("it listens");
        server.set_read_timeout(Some(PATIENCE)).expect("it is open");
        server.write_all(head.as_bytes()).expect("it reads");
        (client, server, head)
    };
    site.run("tenure acquire deploy/prod --ttl 10m");
    let curl = site.start("a", &format!("{}PROXY={url}\n{recipe}", site.api_key()));
    let (mut client, server, first) = forward();
    site.wait_for_waiters("deploy/prod", 1);
    let ticket = || site.show("deploy/prod")["waiters"][0]["ticket"].clone();
    let before = ticket();
    let late = b"HTTP/1.1 504 Gateway Time-out\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
    client.write_all(late).expect("curl reads");
    drop((client, server));
    let (mut client, mut server, second) = forward();
    assert_eq!((first, before), (second, ticket()));
    site.force_unlock("deploy/prod");
    io::copy(&mut server, &mut client).expect("the server answers");
    let stdout = curl.expect_exit(0);
    let grant = stdout
        .lines()
        .find(|line| line.starts_with('{'))
        .expect(&stdout);
    let grant: Value = serde_json::from_str(grant).expect("it is JSON");
    let holder = &site.show("deploy/prod")["holders"][0];
    assert_eq!(
        holder["fence"].as_u64(),
        Some(grant["fence"].as_u64().expect(&stdout))
    );
}
