//! `tenure history`: holders at a time, periods, exports and statistics.

use crate::commands::{Service, token_of};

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
        assert_eq!(String::from_utf8_lossy(&output.stderr), "", "{words:?}");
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
    assert_eq!(
        errors,
        "tenure: the time zone TZ=Mars/Olympus is not installed, so times are in UTC\n"
    );
}
