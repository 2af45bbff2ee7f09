//! The guides to scheduled jobs, elections and proxies.

use super::pages::{blocks, substitute};
use super::site::{SHORT, Site, WAITS, json_body, unit_setting};
use crate::webhook_receiver::{head, header};
use rustix::process::Signal;
use std::io::{self, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::channel;
use tenure_tests::binary::can_run_program;
use tenure_tests::members::{PATIENCE, wait_until};

#[test]
fn a_short_cron_job_runs_once_a_turn_and_is_recorded_as_released() {
    let [setup, crontab, take, release, look] = blocks("cron.md");
    // `tests/packaging` runs the crontab with its files.
    let job = format!("set -a\n{}", substitute(&crontab, "0 3 * * * ", ""));
    let mut site = Site::new(&setup);
    site.install("report.sh", SHORT);
    // The turn of yesterday ends by itself.
    site.start("old", &substitute(&job, "10m", "500ms"))
        .expect_exit(0);
    let is_free = || site.show("cron/report")["lost"][0].is_null();
    wait_until("the turn ends", is_free);
    let punctual = ["a", "b", "c"].map(|who| site.start(who, &format!("{job}echo $?")));
    let mut codes = punctual.map(|shell| shell.expect_exit(0));
    codes.sort();
    assert_eq!(codes, ["0", "73", "73"]);
    assert_eq!(site.start("late", &job).expect_exit(73), "");
    assert!(site.send(&take).starts_with("HTTP/1.1 423"));
    site.expect_outputs(&look, &["free in", "report.sh"]);
    assert_eq!(site.ends("cron/report"), ["released", "released"]);
    let statistics = site.run("tenure history cron/report --stats -o json");
    assert_eq!(json_body(&statistics)["expired"], 0);

    site.force_unlock("cron/report");
    let grant = json_body(&site.send(&take));
    let token = grant["token"].as_str().expect("it is granted");
    let released = site.send(&substitute(&release, "TOKEN", token));
    assert_eq!(json_body(&released)["already"], false);
    assert!(!site.is_held("cron/report"));
    site.start("late", &job).expect_exit(73);

    site.force_unlock("cron/report");
    site.run_as_operator("tenure zone default state=draining");
    let closed = site.start("closed", &job).expect_exit(73);
    assert!(closed.contains("zone-closed"), "{closed}");
    site.members.kill(1);
    assert_ne!(site.start("alone", &job).expect_exit(75), "");
    assert_eq!(site.started().len(), 2, "{:?}", site.started());
}

#[test]
fn a_failed_or_cancelled_cron_job_uses_up_the_turn_and_a_missing_script_does_not() {
    let [setup, crontab, _, _, _] = blocks("cron.md");
    let job = format!("set -a\n{}", substitute(&crontab, "0 3 * * * ", "exec "));
    let site = Site::behind_firewall(&setup);
    site.start("missing", &job).expect_exit(127);
    site.install("report.sh", WAITS);
    site.end("failing", 3);
    site.start("failing", &job).expect_exit(3);
    site.start("late", &job).expect_exit(73);
    site.force_unlock("cron/report");
    let cancelled = site.start("cancelled", &job);
    site.wait_until_started(2);
    cancelled.cancel();
    site.start("late", &job).expect_exit(73);
    assert_eq!(site.started(), ["failing", "cancelled"]);
}

#[test]
fn one_candidate_leads_and_the_next_follows_it() {
    let [setup, candidate, observer, look] = blocks("leader-election.md");
    let site = Site::new(&setup);
    site.install("scheduler.sh", WAITS);
    let candidate = format!("ADDRESS=$WHO:8080\n{candidate}");
    let first = site.start("a", &candidate);
    site.wait_until_started(1);
    let second = site.start("b", &candidate);
    site.wait_for_waiters("leader/scheduler", 1);
    let observer = site.start_as(1, "observer", &observer);
    observer.wait_for_line("a:8080");
    site.expect_outputs(&look, &["waiting", "scheduler.sh"]);
    assert_eq!(site.started(), ["a"]);
    site.end("a", 1);
    observer.wait_for_line("b:8080");
    site.wait_until_started(2);
    site.wait_for_waiters("leader/scheduler", 1);
    second.signal(Signal::KILL);
    site.wait_until_started(3);
    site.end("a", 0);
    first.expect_exit(0);
}

#[test]
fn the_units_hand_their_work_to_another_machine_when_they_stop() {
    let [setup, leader, worker, look] = blocks("systemd.md");
    let site = Site::new(&setup);
    let start = |user, who, unit: &str| {
        let variables = unit_setting(unit, "Environment");
        let command = unit_setting(unit, "ExecStart");
        site.start_as(user, who, &format!("export {variables}; exec {command}"))
    };
    site.install("scheduler.sh", WAITS);
    site.install("send-mail.sh", WAITS);
    let active = start(0, "a", &leader);
    site.wait_until_started(1);
    let standby = start(0, "b", &leader);
    site.wait_for_waiters("leader/scheduler", 1);
    standby.reload();
    active.signal(Signal::TERM);
    site.wait_until_started(2);

    site.run_as_operator("tenure push mails --data welcome --attempts 1");
    let first = start(1, "c", &worker);
    site.wait_until_started(3);
    first.signal(Signal::TERM);
    let _second = start(1, "d", &worker);
    site.wait_until_started(4);
    assert_eq!(site.started(), ["a", "b", "c", "d"]);
    let shown = site.run_as_operator(&look);
    assert!(
        shown.contains("scheduler.sh") && shown.contains("send-mail.sh"),
        "{shown}"
    );
}

#[test]
#[ignore = "needs curl"]
fn a_claim_that_a_proxy_ends_keeps_its_position() {
    if !can_run_program("curl") {
        return;
    }
    let [setup, claim, look] = blocks("nginx.md");
    let site = Site::new(&setup);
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
    let curl = site.start("a", &substitute(&claim, "https://locks.example", &url));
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
    let grant = json_body(&curl.expect_exit(0));
    assert!(grant["fence"].is_u64(), "{grant}");

    let curl = site.start("a", &format!("PROXY={url}\n{look}"));
    let (mut client, mut server, _) = forward();
    io::copy(&mut server, &mut client).expect("the server answers");
    let view = json_body(&curl.expect_exit(0));
    assert_eq!(view["holders"][0]["fence"], grant["fence"]);
}
