//! `tenure history`: holders at a time, periods, exports and statistics.

use crate::ambiguous_lines::shell;
use crate::commands::{Service, token_of};
use crate::terminal::Terminal;

mod sharing;

/// Takes a lock and releases it. Returns when the grant has lasted for a millisecond, which the start of
/// a process takes.
fn take_and_release(service: &Service, lock: &str, holder: &str) {
    let taken = service.run_ok(&["acquire", lock, &format!("--holder={holder}"), "-o", "json"]);
    service.run_ok(&["release", lock, "--token", &token_of(&taken)]);
}

#[test]
fn a_time_from_the_table_finds_its_holder_after_a_restart_in_any_time_zone() {
    let mut service = Service::start();
    take_and_release(&service, "deploy/prod", "alice");
    service.run_ok(&["snapshot", "save", &service.file("backup")]);
    take_and_release(&service, "deploy/prod", "bob");
    service.kill_server();
    service.start_server();
    let in_perth = |words: &[&str]| {
        let output = service
            .command(words)
            .env("TZ", "AWST-8")
            .output()
            .expect("it runs");
        let notes = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success() && !notes.contains("incomplete"),
            "{words:?}: {notes}"
        );
        String::from_utf8(output.stdout).expect("it is text")
    };
    let table = in_perth(&["history", "deploy/prod", "--patience=30s"]);
    let rows: Vec<&str> = table.lines().skip(1).collect();
    assert_eq!(rows.len(), 4, "{table}");
    let time_of = |row: usize| &rows[row][.."2026-12-25 14:03:00.000".len()];
    for (row, holder) in [(0, "alice"), (2, "bob")] {
        let holders = in_perth(&["history", "deploy/prod", "--at", time_of(row)]);
        assert_eq!(holders.lines().count(), 2, "{holders}");
        assert!(
            holders.contains(holder) && holders.contains("released"),
            "{holders}"
        );
    }
    assert_eq!(
        in_perth(&["history", "--at", time_of(3)]).lines().count(),
        1
    );
    assert_eq!(in_perth(&["history", "--since", "24h"]), table);
    assert_eq!(
        in_perth(&["history", "--from", time_of(2), "--to", "now"])
            .lines()
            .count(),
        3
    );
    assert!(in_perth(&["history", "--stats"]).contains("grants     2, of which 0 waited"));
    assert_eq!(service.json_values("history --holders").len(), 2);
}

#[test]
fn json_keeps_the_fields_of_events_in_memory() {
    let service = Service::start();
    take_and_release(&service, "a", "alice");
    service.run_line("push mail");
    assert_eq!(
        service
            .json_values("history --reserved --patience=30s")
            .len(),
        2
    );
    assert_eq!(service.json_values("history --reserved --from=1h").len(), 3);
    let (lasting, recent) = (
        service.json_values("history --patience=30s"),
        service.json_values("history --since 0"),
    );
    assert_eq!((lasting.len(), recent.len()), (2, 2));
    for (lasting, recent) in lasting.iter().zip(&recent) {
        assert!(
            lasting["time"].is_string() && lasting["age_ms"].is_u64(),
            "{lasting}"
        );
        for (name, value) in recent
            .as_object()
            .expect("an object")
            .iter()
            .filter(|(name, _)| *name != "age_ms")
        {
            assert_eq!(lasting.get(name), Some(value), "{name}");
        }
    }
}

#[test]
fn names_stay_text_in_tables_and_spreadsheets() {
    let service = Service::start();
    take_and_release(&service, "=cmd|'/c calc'!A1", "@x\u{1b}[2J\n,\"y\"");
    for view in ["--holders", "--from=1h"] {
        let table = service.run_ok(&["history", view]);
        assert!(table.contains(r#"@x\u001b[2J\n,"y""#), "{table}");
        let csv = service.run_ok(&["history", view, "-o", "csv"]);
        assert!(
            csv.starts_with('\u{feff}') && csv.ends_with("\r\n"),
            "{csv}"
        );
        let cells = [r#""'=cmd|'/c calc'!A1""#, r#","'@x\u001b[2J\n,""y""","#];
        assert!(
            csv.lines()
                .skip(1)
                .all(|row| cells.iter().all(|cell| row.contains(cell))),
            "{csv}"
        );
        assert!(csv.lines().count() > 1, "{csv}");
    }
}

#[test]
fn a_position_or_time_in_the_future_is_named_as_such() {
    let service = Service::start();
    service.assert_fails("history --since 1798285864", 2, "a position in the future");
    service.assert_fails("history --since 14.00", 2, "write 14:00");
    service.assert_fails(
        "history --from 2020-01-01 --to 2020-01-01",
        2,
        "the period is empty",
    );
    service.assert_fails("history --at 2999-01-01", 2, "is in the future");
    service.assert_fails("history --from 1798285864", 2, "write @1798285864");
}

#[test]
fn without_a_history_on_disk_the_recent_events_are_shown_and_answers_say_so() {
    let service = Service::start();
    service.run_line("config set history_age=0");
    take_and_release(&service, "a", "alice");
    assert!(service.run_line("history a").contains("released"));
    let holders = service.run(&["history", "a", "--at", "1m"]);
    let warning = String::from_utf8_lossy(&holders.stderr);
    assert!(
        holders.status.success() && warning.contains("the history is turned off"),
        "{warning}"
    );
    assert!(
        service
            .run_line("config show")
            .contains("history_age 0 ms\nhistory_size 1024 MiB")
    );
}

#[test]
fn an_unknown_time_zone_is_not_silently_taken_for_utc() {
    let service = Service::start();
    let mut command = service.command(&["history", "--at", "yesterday 14:03"]);
    let output = command.env("TZ", "Mars/Olympus").output().expect("it runs");
    let errors = String::from_utf8_lossy(&output.stderr);
    let warning = "tenure: the time zone TZ=Mars/Olympus is not installed, so times are in UTC\n";
    assert!(
        errors.starts_with(warning) && errors.contains("14:03:59.999 UTC"),
        "{errors}"
    );
}

fn output_and_notes(service: &Service, line: &str) -> [String; 2] {
    let output = service.run(&Vec::from_iter(line.split(' ')));
    assert!(output.status.success(), "{line}: {output:?}");
    [output.stdout, output.stderr].map(|it| String::from_utf8(it).expect("it is text"))
}

const STUCK: &str = "https://gitlab.example.com/shop/payments/-/jobs/881977";

/// A stuck holder makes a deployment time out, until an operator ends it. Returns when the wait began.
fn run_incident(service: &Service) -> String {
    let taken = service.json_values(&format!(
        "acquire deploy/payments/production --holder {STUCK}"
    ));
    let late = service.run(&[
        "acquire",
        "deploy/payments/production",
        "--holder=deploy-2",
        "--wait=20ms",
    ]);
    assert!(!late.status.success());
    let fence = &taken[0]["fence"];
    service.run_line(&format!(
        "force-unlock deploy/payments/production --fence {fence} --reason hangs"
    ));
    let began = &service.json_values("history --waits")[0]["began"];
    began.as_str().expect("it is a time").to_owned()
}

#[test]
fn one_command_in_80_columns_tells_who_held_who_was_hurt_and_who_ended_it() {
    let service = Service::start();
    let began = run_incident(&service);
    let minute = &began[.."2026-12-25T14:03".len()];
    let line = format!("stty cols 80; tenure history deploy/payments/production --at {minute}Z");
    let screen = Terminal::run(&mut shell(&service, "--ctty sh", &line)).wait_for("status 0");
    for part in [
        "jobs/881977",
        "forced",
        ": hangs",
        "deploy-2",
        "timed_out",
        "UNTIL",
    ] {
        assert!(screen.contains(part), "{part}: {screen}");
    }
    let mut rows = screen.lines().filter(|line| !line.starts_with("tenure: "));
    assert!(
        rows.all(|row| row.trim_end().chars().count() <= 80),
        "{screen}"
    );

    let [json, notes] = output_and_notes(&service, &format!("history --at {minute}Z -o json"));
    assert!(
        json.lines().count() == 1 && notes.contains("--waits lists them"),
        "{json}{notes}"
    );
    assert!(
        service
            .run_line("history --stats")
            .contains("gave up    1, of which 1 timed out")
    );
}

#[test]
fn an_empty_answer_names_its_time_and_the_holders_before_and_after() {
    let service = Service::start();
    take_and_release(&service, "a", "alice");
    take_and_release(&service, "a", "bob");
    let ended = &service.json_values("history a --holders")[0]["ended"];
    let [_, notes] = output_and_notes(
        &service,
        &format!("history a --at {}", ended.as_str().expect("a time")),
    );
    for part in ["no holder", "before: alice until", "after:  bob from"] {
        assert!(notes.contains(part), "{notes}");
    }
}

#[test]
fn every_format_has_the_same_rows_or_says_what_it_leaves_out() {
    let service = Service::start();
    service.run_line("limit add per-repo --group repo --max 2");
    service.run_line("acquire --limits repo=web --holder build-1");
    service.run_line("acquire other --holder other-1");
    for format in ["table", "csv", "json"] {
        let [rows, _] = output_and_notes(
            &service,
            &format!("history --of-limit per-repo --at now -o {format}"),
        );
        assert!(
            rows.contains("build-1") && !rows.contains("other-1"),
            "{rows}"
        );
    }
    assert!(
        service
            .run_line("history --holders")
            .contains("limits repo=web  build-1")
    );
    let [rows, notes] = output_and_notes(&service, "history --selector repo=web --at now -o json");
    assert!(
        rows.is_empty() && notes.contains("add --reserved"),
        "{rows}{notes}"
    );
}

#[test]
fn a_setting_that_deletes_events_says_how_many_and_asks_at_a_terminal() {
    let service = Service::start();
    take_and_release(&service, "a", "alice");
    let mut terminal = Terminal::run(&mut shell(
        &service,
        "--ctty bash --norc -i",
        "tenure config set history_age=0",
    ));
    assert!(
        terminal
            .wait_for("[y/N]")
            .contains("deletes about 2 events")
    );
    terminal.press("n\n");
    terminal.wait_for("status 2");
    assert_eq!(service.json_values("history a --holders").len(), 1);
    assert_eq!(
        output_and_notes(&service, "config set history_age=90d")[1],
        ""
    );
    assert!(
        output_and_notes(&service, "config set history_size=0")[1]
            .contains("deletes about 3 events")
    );
}
