//! Failed items: their causes, and retrying or dropping many.

use crate::commands::{Service, wait_until};
use crate::limits::words;
use crate::runner::{RunningProcess, signal};
use serde_json::{Value, json};
use std::fs;
use tenure_tests::process::find_descendant;

#[test]
fn failed_items_name_their_cause_and_are_retried_or_dropped_together() {
    let service = Service::start();
    let scripts = [
        (
            "a",
            "printf 'first\\nno \\033disk\\n\\n' >$ITEM_REASON_FILE; exit 3",
        ),
        ("b", "exit 4"),
        ("c", "printf 'é%.0s' $(seq 200) >$ITEM_REASON_FILE; exit 5"),
    ];
    for (name, script) in scripts {
        service.run_line(&format!("push jobs name=\"{name}\" --attempts 1"));
        let mut work = words("work jobs --once --holder ann -- sh -c");
        work.push(script);
        assert!(!service.run(&work).status.success());
    }
    let failed = service.json_values("items jobs --failed");
    let causes = failed.iter().map(|item| item["last_failure"].clone());
    let expected = [(3, "no \x1bdisk"), (4, "sh failed"), (5, &"é".repeat(127))].map(
        |(status, reason)| json!({ "worker": "ann", "exit_status": status, "reason": reason }),
    );
    assert_eq!(causes.collect::<Vec<_>>(), expected);
    assert_eq!(
        (&failed[0]["attempts_max"], &failed[0]["max_attempts"]),
        (&json!(1), &json!(1))
    );
    let table = service.run_line("items jobs");
    assert!(
        table.contains("ann") && table.contains("exit status 4: sh failed"),
        "{table}"
    );
    assert!(!table.contains('\x1b'), "{table}");
    let pointed = service.run(&words("queue jobs")).stderr;
    assert!(String::from_utf8_lossy(&pointed).ends_with("run: tenure items jobs\n"));

    service.run_line(r#"push jobs name="later" --delay 1h"#);
    let retried = service.json_values(r#"items jobs --retry name="b""#);
    assert_eq!(
        retried,
        [json!({ "queue": "jobs", "item": failed[1]["item"] })]
    );
    let retried = failed[1]["item"].as_str().expect("it is an ID");
    let line = format!("items jobs --failed --drop {retried}");
    service.assert_fails(&line, 1, "is not among the failed items of jobs");
    assert_eq!(
        service
            .json_values(r#"items jobs --failed --drop name!="c""#)
            .len(),
        1
    );
    assert_eq!(service.json_values("items jobs --retry all").len(), 1);
    assert_eq!(
        super::states(&service),
        json!([["waiting", 0], ["waiting", 0], ["delayed", 0]])
    );
    assert!(
        service
            .run_line("items jobs --drop ALL")
            .starts_with("Dropped 3 items.")
    );
    service.assert_fails("items jobs --drop everything", 2, "expected an item's ID");
}

fn last_reason(service: &Service, queue: &str) -> Value {
    service.json_values(&format!("items {queue}"))[0]["last_failure"]["reason"].take()
}

#[test]
fn the_reason_is_the_start_of_the_last_line_however_the_file_was_written() {
    let service = Service::start();
    for (queue, script, expected) in [
        ("renamed", "echo why >$F.new; mv $F.new $F", "why"),
        ("long", "printf 'a\\nERROR%9000s\\n' x >$F", "ERROR "),
        ("endless", "printf 'ERROR%02000000d' 0 >$F", "…000"),
        ("removed", "rm $F", "sh failed"),
        ("pipe", "rm $F; mkfifo $F", "sh failed"),
    ] {
        service.run_line(&format!("push {queue} --attempts 1"));
        let script = format!("F=$ITEM_REASON_FILE; {script}; exit 3");
        service.run(&["work", queue, "--once", "--", "sh", "-c", &script]);
        let reason = last_reason(&service, queue);
        let is_expected = reason.as_str().is_some_and(|it| it.starts_with(expected));
        assert!(is_expected, "{queue}: {reason}");
    }
}

#[test]
fn a_killed_worker_leaves_no_file_and_its_last_note_is_not_the_reason() {
    let service = Service::start();
    let folder = tempfile::tempdir().expect("there is room");
    let files = || fs::read_dir(&folder).expect("it exists").count();
    let script = "echo step 1 ok >$ITEM_REASON_FILE; echo began; exec sleep 600";
    for process in ["wrapper", "tenure-supervisor", "tenure-keeper"] {
        service.run_line(&format!("push {process} --attempts 1"));
        let mut work = service.command(&["work", process, "--once", "--", "sh", "-c", script]);
        let mut worker = RunningProcess::run(work.env("TMPDIR", folder.path()));
        worker.line_with("began");
        assert_eq!(files(), 1);
        let wrapper = worker.child.id();
        signal(
            "-KILL",
            find_descendant(wrapper, process).unwrap_or(wrapper),
        );
        wait_until("the file is gone", || files() == 0);
        // Without its keeper, the item fails only after the ttl.
        if process != "tenure-keeper" {
            wait_until("it has failed", || {
                !last_reason(&service, process).is_null()
            });
            assert_eq!(last_reason(&service, process), "the worker was killed");
        }
    }
}

#[test]
fn the_advice_to_list_items_has_only_the_flags_that_were_given() {
    let service = Service::start();
    service.run_line("zone z locks=none");
    service.run_line("push jobs --zone z");
    for (line, end) in [
        ("queue jobs", "items jobs\n"),
        ("queue jobs --zone z", "items jobs --zone z\n"),
    ] {
        let output = service
            .command(&words(line))
            .env("TENURE_ZONE", "z")
            .output();
        let errors = String::from_utf8(output.expect("it runs").stderr).expect("it is text");
        assert!(errors.ends_with(end), "{errors}");
    }
}
