//! Bookings that wait, long waits, and the device that a pool chooses.

use crate::commands::{Service, wait_until};
use crate::limits::words;
use crate::runner::tenure;
use crate::sharing::{run_as, start};
use crate::terminal::Terminal;
use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;
use tenure_tests::balancer::Balancer;

fn lab(devices: &[&str]) -> Service {
    let service = Service::start();
    for name in devices {
        service.run_line(&format!("label {name} os=14"));
    }
    service
}

/// Runs the command at the end of a message, and waits for a line with this text.
fn follow_advice(service: &Service, message: &str, expected: &str) {
    let (_, command) = message.trim().rsplit_once(" it: ").expect(message);
    start(service, command).line_with(expected);
}

#[test]
fn a_booking_waits_without_a_process_and_is_cancelled_at_each_stage() {
    let service = lab(&["a"]);
    for target in ["a", "--labels os=14"] {
        let book = |owner| format!("acquire {target} --ttl 1d --owner {owner} --when-free");
        let token = service.run_line(&book("ann"));
        let queued = &service.json_values(&book("bob"))[0];
        assert!(
            queued["queued"] == true && queued["position"] == 1,
            "{queued}"
        );
        service.assert_fails(&book("bob"), 73, "already waits");
        let notice = service.notices(&book("o'hara"));
        assert!(notice.contains("2nd in the queue"), "{notice}");
        follow_advice(&service, &notice, "Cancelled.");
        let ticket = queued["ticket"].as_str().expect("it waits");
        service.run_line(&format!("cancel {ticket}"));

        assert_eq!(service.run_line(&book("bob")), "");
        service.run_ok(&["release", "a", "--token", token.trim()]);
        service.run_line("verify a --owner bob");
        let cancel = format!("cancel {target} --owner bob");
        assert!(service.run_line(&cancel).starts_with("Released"));
        assert_eq!(service.run_line(&cancel), "Nothing to cancel.\n");
    }
}

#[test]
fn an_owner_is_reminded_of_its_waiting_bookings_and_the_holder_of_who_waits() {
    let service = lab(&["a"]);
    service.run_line("acquire a --ttl 1d --owner ann");
    for target in ["a", "--labels os=14"] {
        for line in ["ls --owner bob", "release a --owner bob"] {
            let rows = service.run_line(line);
            service.run_line(&format!(
                "acquire {target} --ttl 1d --owner bob --reason demo --when-free"
            ));
            assert_eq!(service.run_line(line), rows);
            assert_eq!(service.notices("ls --owner ann"), "");
            assert!(
                service
                    .notices("renew a --owner ann")
                    .contains("demo waits for this lock")
            );
            let notice = service.notices(line);
            assert!(notice.contains("a booking of bob waits for"), "{notice}");
            follow_advice(&service, &notice, "Cancelled");
        }
    }
}

/// A service in which ann holds `a` and bob waits for it, and a balancer for its native port.
fn lab_with_waiting_booking() -> (Service, Balancer) {
    let service = lab(&["a"]);
    service.run_line("acquire a --ttl 1d --owner ann");
    service.run_line("acquire a --ttl 1d --owner bob --reason demo --when-free");
    let native = Balancer::start(&[service.endpoint.parse().expect("it is an address")]);
    (service, native)
}

/// A command line that reaches the service only through balancers.
fn through_balancers(native: &Balancer, http: &Balancer, line: &str) -> Command {
    let mut command = tenure(&words(line));
    command
        .env("TENURE_DISCOVERY", "off")
        .env("TENURE_ENDPOINTS", native.name())
        .env("TENURE_URLS", format!("http://{}", http.name()));
    command
}

#[test]
fn waiting_bookings_are_shown_although_http_is_slow() {
    let (service, native) = lab_with_waiting_booking();
    let server = service.http().parse().expect("it is an address");
    let http = Balancer::start_with_delay(&[server], Duration::from_millis(1100));
    let cases = [
        ("ls --owner bob", "a booking of bob waits for a"),
        ("release a --owner bob", "a booking of bob waits for a"),
        ("show a", "bob"),
    ];
    let children = cases.map(|(line, _)| {
        let mut command = through_balancers(&native, &http, line);
        std::thread::spawn(move || command.output().expect("it runs"))
    });
    for (child, (line, expected)) in children.into_iter().zip(cases) {
        let output = child.join().expect("it has run");
        let said = String::from_utf8([output.stdout, output.stderr].concat()).expect("it is text");
        assert!(said.contains(expected), "{line}: {said}");
    }
}

#[test]
fn only_a_terminal_is_told_that_bookings_are_missing_without_http() {
    let (_service, native) = lab_with_waiting_booking();
    // A server that has ended. With this patience, the test hangs if a command waits for it.
    let mut ended = Service::start();
    ended.kill_server();
    let http = Balancer::start(&[ended.http().parse().expect("it is an address")]);
    let command = |line| through_balancers(&native, &http, &format!("{line} --patience 1h"));
    for line in ["ls --owner bob", "show a"] {
        let output = command(line).output().expect("it runs");
        assert!(
            output.status.success() && output.stderr.is_empty(),
            "{line}: {output:?}"
        );
    }
    Terminal::run(&mut command("ls --owner bob"))
        .wait_for("bookings that wait are not shown: no server answers over HTTP");
}

#[test]
fn all_views_agree_on_positions_free_devices_and_expected_ends() {
    let service = lab(&["a", "b"]);
    let token = service.run_line("acquire a --ttl 1h");
    service.run_line("acquire b --ttl 3d --owner ann");
    let holder = |name: &str| service.json_values(&format!("show {name}"))[0]["holders"][0].clone();
    assert!(holder("a")["expected_end_ms"].is_null() && holder("a")["remaining_ms"].is_u64());
    assert_eq!(
        holder("b")["expected_end_ms"]
            .as_u64()
            .map(|ms| ms / 3_600_000),
        Some(71)
    );

    let book = |target: &str, owner: &str| {
        service.json_values(&format!(
            "acquire {target} --ttl 1d --owner {owner} --when-free"
        ))[0]["position"]
            .clone()
    };
    assert_eq!(
        [
            book("b", "bob"),
            book("a", "bob"),
            book("--labels os=14", "cy")
        ],
        [1, 1, 2]
    );
    let queue = service.json_values("queue");
    assert!(
        queue
            .iter()
            .all(|claim| claim["earliest_start_ms"].is_u64())
    );
    service.run_ok(&["renew", "a", "--token", token.trim()]);
    let queue = service.json_values("queue");
    let has_start = Vec::from_iter(queue.iter().map(|it| it["earliest_start_ms"].is_u64()));
    assert_eq!(has_start, [true, false, false], "a job holds `a`");
    for claim in &queue {
        service.run_line(&format!(
            "cancel {}",
            claim["ticket"].as_str().expect("it waits")
        ));
    }

    service.run_ok(&["release", "a", "--token", token.trim()]);
    let _job = start(&service, "tenure lock --labels os=14 --count 2 -- true");
    wait_until("the job is set aside", || {
        service.run_line("queue").contains("long-lease")
    });
    let rows = service.run_line("ls --labels os=14");
    assert!(
        rows.contains("free") && !rows.contains("reserved"),
        "{rows}"
    );
    assert!(service.run_line("show a").starts_with("a   free"));
}

#[test]
fn options_that_do_not_fit_are_refused_with_their_cause() {
    let service = Service::start();
    for (line, cause) in [
        ("acquire a --when-free --ttl 1d", "--owner"),
        ("acquire a --when-free --owner bob", "--ttl"),
        ("acquire a --when-free --owner bob --ttl none", "--ttl none"),
        ("acquire a --when-free --owner bob --ttl 1d -w 0s", "--wait"),
        ("acquire a b --when-free --owner bob --ttl 1d", "one lock"),
        ("acquire a --pick random", "--labels"),
        ("acquire a --or b --pick best", "round-robin"),
        ("cancel a", "--owner"),
        ("cancel --labels os=14", "--owner"),
        ("renew a --owner bob --shorten", "--ttl"),
    ] {
        service.assert_fails(line, 2, cause);
    }
}

#[test]
fn a_waiting_job_skips_a_relabelled_device_and_gets_a_new_one() {
    let service = lab(&["old"]);
    service.run_line("acquire old --ttl 1h --owner ann");
    let mut job = start(&service, "tenure lock --labels os=14 --wait 29d -- env");
    wait_until("it waits", || service.json_values("queue").len() == 1);
    service.run_line("label old os=15");
    service.run_line("release old --owner ann");
    service.run_line("label new os=14");
    assert_eq!(job.line_with("LOCK_NAME="), "LOCK_NAME=new");
    assert!(job.child.wait().expect("it ends").success());
    service.run_line("acquire new");
}

#[test]
fn jobs_spread_over_the_working_devices() {
    let service = lab(&["dev/1", "dev/2", "dev/3", "dev/4"]);
    service.run_line("taint dev/2 broken=yes");
    let key = service.run_ok(&["user", "add", "ci", "--allow=lock dev/*"]);
    let take = |pick| {
        let line = format!("lock --labels os=14 --pick {pick} -- printenv LOCK_NAME");
        let output = run_as(&service, &key, &line);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("it is text")
    };
    let picks = [
        "first",
        "round-robin",
        "round_robin",
        "Round-Robin",
        "first",
    ];
    assert_eq!(
        picks.map(take).concat(),
        "dev/1\ndev/3\ndev/4\ndev/1\ndev/1\n"
    );
    let mut seen = BTreeSet::new();
    assert!((0..100).any(|_| seen.insert(take("random")) && seen.len() == 3));
}

#[test]
fn a_refusal_names_the_claim_for_which_a_device_is_kept() {
    let service = lab(&["a", "b"]);
    service.run_line("acquire a --ttl 1h");
    service.run_line(
        "acquire --labels os=14 --count 2 --ttl 1h --owner qa --reason matrix --when-free",
    );
    let kept = "a free device is kept for the earlier claim of matrix";
    service.assert_fails("acquire b", 73, kept);
    service.assert_fails("acquire --labels os=14 --wait 10ms", 124, kept);
    service.assert_fails("explain b", 1, kept);
    let explained = &service.json_values("explain b --wait 1h")[0];
    assert!(
        explained["kept_for"] == "matrix" && explained["holders"][0].is_null(),
        "{explained}"
    );
    start(&service, "tenure lock b -- true").line_with(kept);
}

#[test]
fn an_operator_learns_of_bookings_that_stay_or_would_be_cancelled() {
    let service = Service::start();
    service.run_line("zone add lab");
    service.run_line("acquire b --ttl 1h");
    let key = service.run_ok(&["user", "add", "ann", "--allow=lock *", "--zone=*"]);
    for lock in ["a --zone lab", "b"] {
        let line = format!("acquire {lock} --ttl 30d --owner qa --when-free");
        assert!(run_as(&service, &key, &line).status.success());
    }
    wait_until("HTTP answers in time", || {
        service
            .run_line("show b")
            .contains("(user ann, owner qa)   waiting")
    });
    let backup = service.run_ok(&["snapshot", "save", &service.file("backup")]);
    let loss = r#"booking of "b" in zone default (owner "qa", user "ann") is cancelled"#;
    assert!(backup.contains(loss), "{backup}");

    let warning = service.notices("user rm ann");
    assert!(
        warning.contains("ann still holds a for ") && warning.lines().count() == 1,
        "{warning}"
    );
    follow_advice(&service, &warning, "");
    service.run_line("acquire a --zone lab");
}

#[test]
fn a_job_that_keeps_a_device_is_told_of_the_holder_of_the_other() {
    let service = lab(&["a", "b"]);
    service.run_line("acquire a --ttl 1h");
    start(&service, "tenure lock --labels os=14 --count 2 -- true")
        .line_with("waiting for 2 locks of the pool, held by");
}

#[test]
fn a_round_robin_continues_after_the_last_grant_of_a_large_pool() {
    let names = Vec::from_iter((100..200).map(|it| format!("dev/{it}")));
    let service = lab(&Vec::from_iter(names.iter().map(String::as_str)));
    let key = service.run_ok(&["user", "add", "ci", "--allow=lock dev/*"]);
    service.run_line("lock dev/195 -- true");
    for name in names.iter().cycle().skip(96).take(8) {
        service.run_line("lock dev/other -- true");
        let output = run_as(
            &service,
            &key,
            "lock --labels os=14 --pick round-robin -- printenv LOCK_NAME",
        );
        assert_eq!(output.stdout, format!("{name}\n").as_bytes(), "{output:?}");
    }
}
