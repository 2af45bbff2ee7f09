//! Closures, refusals, pools and owners in `tenure history`.

use super::{output_and_notes, take_and_release};
use crate::ambiguous_lines::shell;
use crate::commands::{Service, wait_until};
use crate::terminal::Terminal;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use tenure_tests::members::PATIENCE;

/// Adds a user with one permission, and runs a command as that user.
fn run_as_new_user(service: &Service, user: &str, permission: &str, line: &str) {
    let key = service.run_ok(&["user", "add", user, "--allow", permission]);
    let mut command = service.command(&Vec::from_iter(line.split(' ')));
    let output = command
        .env("TENURE_API_KEY", key.trim())
        .output()
        .expect("it runs");
    assert!(output.status.success(), "{output:?}");
}

#[track_caller]
fn assert_prints(service: &Service, line: &str, parts: &[&str]) {
    let output = service.run_line(line);
    for part in parts {
        assert!(output.contains(part), "no {part:?} in\n{output}");
    }
}

#[test]
fn a_freeze_is_in_each_view_of_a_lock_with_its_user_and_its_victims() {
    let service = Service::start();
    take_and_release(&service, "deploy/prod", "before");
    run_as_new_user(
        &service,
        "rita",
        "force deploy/*",
        "taint deploy/* freeze=week",
    );
    for holder in ["job-1", "job\u{1b}[2J"] {
        service.assert_fails(
            &format!("acquire deploy/prod --holder {holder}"),
            73,
            "freeze",
        );
    }
    service.run_line("taint deploy/* freeze-");
    take_and_release(&service, "deploy/prod", "after");

    let closures = service.json_values("history deploy/prod --closed");
    assert_eq!(closures.len(), 1);
    let began = closures[0]["began"].as_str().expect("it is a time");
    let ended = closures[0]["ended"].as_str().expect("it is a time");
    let history = |options: &str| format!("history deploy/prod --patience=30s {options}");
    for view in [&format!("--at {began}"), "--closed"] {
        assert_prints(
            &service,
            &history(view),
            &["deploy/*", r#"closed: freeze="week", by rita"#],
        );
    }
    assert_prints(
        &service,
        &history("--closed -o csv"),
        &[began, "deploy/", "rita"],
    );
    let [json, notes] = output_and_notes(&service, &history(&format!("--at {began} -o json")));
    assert!(
        json.is_empty() && notes.contains("--closed lists them"),
        "{json}{notes}"
    );
    let victims = r#"tainted by freeze="week": job-1, job\u001b[2J"#;
    assert_prints(&service, &history("--stats"), &["refused    2\n", victims]);

    for (options, expected) in [
        ("-n 20", "granted released frozen thawed granted released"),
        ("-n 1", "released"),
        ("--from 1h -n 1", "granted"),
        ("--holder after", "granted released"),
        (&format!("--to {began}"), "granted released frozen"),
        (&format!("--from {began} --to {ended}"), "frozen thawed"),
    ] {
        let table = service.run_line(&history(options));
        let events = table
            .lines()
            .skip(1)
            .filter_map(|row| row.split_whitespace().nth(2));
        assert_eq!(Vec::from_iter(events).join(" "), expected, "{options}");
    }
    assert_eq!(service.json_values(&history("--from 1h")).len(), 4);
}

#[test]
fn used_permits_and_skipped_runs_are_no_failures() {
    let service = Service::start();
    service.run_line("limit add calls --group customer --max 1 --per 10m");
    service.run_line("acquire --limits customer=acme --holder greedy --ttl 1s");
    service.assert_fails("acquire --limits customer=acme --holder late", 73, "calls");
    service.run_line("lock cron --at-least 10m --holder early -- true");
    assert_prints(
        &service,
        "history cron --at now",
        &["closed: minimum time, by early"],
    );
    service.run_line("lock deploy --newest runs=7 -- true");
    service.assert_fails("lock deploy --newest runs=6 -- true", 73, "skipped");
    let parts = [
        "refused    1, and 1 skipped",
        "skipped: overtaken by 7",
        "limited by calls: late",
    ];
    assert_prints(&service, "history --stats", &parts);
    assert_prints(
        &service,
        "history --of-limit calls --at now",
        &["a permit of the rate, by greedy"],
    );
    wait_until("the permit has expired", || {
        service
            .run_line("history --of-limit calls --holders")
            .contains("used")
    });
    assert_prints(
        &service,
        "history --of-limit calls --stats",
        &["expired    0"],
    );
}

#[test]
fn a_pool_has_one_row_for_a_wait_and_counts_holds_that_still_last() {
    let service = Service::start();
    service.run_line("acquire dev/other --ttl 1h");
    for device in ["dev/1", "dev/2"] {
        service.run_line(&format!("label {device} kind=android"));
        service.run_line(&format!("acquire {device} --ttl 1h"));
    }
    service.assert_fails(
        "acquire --labels kind=android --holder victim --wait 200ms",
        124,
        "",
    );
    let pool = "history --labels kind=android";
    let table = service.run_line(&format!("{pool} --waits"));
    assert!(
        table.lines().count() == 2 && table.contains("dev/1  victim"),
        "{table}"
    );
    let waits = service.json_values(&format!("{pool} --waits"));
    assert_eq!(waits.len(), 1);
    assert!(!service.run_line(pool).contains("dev/other"));

    service.run_line("label dev/3 kind=android");
    let began = waits[0]["began"].as_str().expect("it is a time");
    assert_prints(
        &service,
        &format!("{pool} --stats --from {began}"),
        &["grants     0", "utilised   67 %"],
    );
    service.assert_fails("history --labels kind=ios", 2, "no lock has these labels");
}

#[test]
fn statistics_up_to_the_present_have_the_items_that_still_wait() {
    let service = Service::start();
    service.run_line("push mail");
    let line = "history --of-queue mail --stats";
    assert_prints(
        &service,
        line,
        &["unfinished 1 waiting, 0 taken; the oldest is "],
    );
    assert!(
        !service
            .run_line(&format!("{line} --to 1m"))
            .contains("unfinished")
    );
}

#[test]
fn events_name_the_user_and_the_owner_and_a_pipe_keeps_its_columns() {
    let service = Service::start();
    run_as_new_user(
        &service,
        "ann",
        "lock a",
        "acquire a --ttl 1h --owner qa --holder demo",
    );
    for (view, cell) in [
        ("--since 0", "demo (user ann, owner qa)"),
        ("--from 1h", "ann (owner qa)"),
        ("--holders", "ann (owner qa)"),
    ] {
        let line = format!("history a {view}");
        let row = &service.json_values(&line)[0];
        assert!(row["user"] == "ann" && row["owner"] == "qa", "{row}");
        assert!(!service.run_line(&line).contains("qa"));
        let line = format!("stty cols 120; tenure {line}");
        let screen = Terminal::run(&mut shell(&service, "--ctty sh", &line)).wait_for("status 0");
        assert!(screen.contains(cell), "{screen}");
    }
    assert_prints(
        &service,
        "history --holders -o csv",
        &[",attempt,owner\r\n", "qa"],
    );
    for format in ["application/json", "text/event-stream"] {
        let host = service.http();
        let mut socket = TcpStream::connect(&host).expect("it listens");
        socket.set_read_timeout(Some(PATIENCE)).expect("it is open");
        let headers = format!("Host: {host}\r\nAccept: {format}\r\nConnection: close");
        write!(
            socket,
            "GET /v1/events?since=0 HTTP/1.1\r\n{headers}\r\n\r\n"
        )
        .expect("it is open");
        let mut lines = BufReader::new(socket).lines().map_while(Result::ok);
        let event = lines.find(|it| it.contains("demo")).expect(format);
        assert!(event.contains(r#""user":"ann","owner":"qa""#), "{event}");
    }
}
