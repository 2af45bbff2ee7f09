//! `push`, `work` and `items`.

use crate::commands::{Service, is_alive, wait_until};
use crate::limits::words;
use crate::runner::{RunningProcess, program, signal, signal_group};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::process::Stdio;

mod failures;
mod isolation;
mod views;

/// A script that prints its process number, and runs until it is ended.
const ENDLESS: &str = "echo began $$; exec sleep 600";

/// Starts a worker in a process group of its own. Its messages go to the file `log`.
fn worker(service: &Service, line: &str, script: &str) -> RunningProcess {
    let mut command = service.command_in_session(&words(line));
    command.args(["--", "sh", "-c", script]);
    RunningProcess::run(command.stderr(File::create(service.file("log")).expect("there is room")))
}

/// The state and the attempts of each item of the queue `jobs`.
fn states(service: &Service) -> Value {
    let items = service.json_values("items jobs").into_iter();
    items
        .map(|item| json!([item["state"], item["attempts"]]))
        .collect()
}

#[test]
fn a_worker_gets_the_items_in_order_with_their_data() {
    let service = Service::start();
    let first = service
        .json_values(r#"push jobs name="a" --data old"#)
        .remove(0);
    let replaced = service.run_line(r#"push jobs name="a" --data one --replace"#);
    assert!(replaced.starts_with("Replaced"), "{replaced}");
    service.run_line(r#"push jobs name="b" --data two"#);
    service.run_line(r#"push jobs name="c" --data urgent --priority 9"#);
    service.run_line(r#"push jobs name="d" --data later --delay 1h"#);
    assert_eq!(service.json_values("items")[0]["depth"], 4);
    assert!(service.run_line("top").contains("\njobs   4 "));
    assert_eq!(
        service.json_values(r#"items jobs --selector name="b""#)[0]["data"],
        "two"
    );
    assert_eq!(
        service.run_line("work jobs --once --order priority -- cat"),
        "urgent"
    );

    let script = "echo $(cat) $ITEM_ID $ITEM_CHANNEL $ITEM_ATTEMPT; \
                  $0 verify \"$LOCK_NAME\" --fence $LOCK_FENCE >&2";
    let mut drain = service.command(&words("work jobs --wait 0s -- sh -c"));
    let drained = drain.args([script, program()]).output();
    let drained = drained.expect("it runs");
    let printed = String::from_utf8_lossy(&drained.stdout);
    let id = first["item"].as_str().expect("it is text");
    assert!(
        printed.starts_with(&format!("one {id} {{name=\"a\"}} 1\ntwo ")),
        "{drained:?}"
    );
    assert_eq!(drained.status.code(), Some(73));
    assert_eq!(states(&service), json!([["delayed", 0]]));
    service.assert_fails("work jobs --once --wait 50ms -- true", 73, "no item");
}

#[test]
fn data_of_any_bytes_arrives_and_need_not_be_read() {
    let service = Service::start();
    let (file, data) = (
        service.file("bytes"),
        Vec::from_iter((0..=255).cycle().take(16 << 10)),
    );
    fs::write(&file, &data).expect("there is room");
    service.run_line(&format!("push jobs --data @{file}"));
    let mut push = service.command(&words("push jobs --data @-"));
    let pushed = push.stdin(File::open(&file).expect("it is there")).output();
    assert!(pushed.expect("it runs").status.success());
    service.run_line("work jobs --once -- true");
    assert_eq!(service.run(&words("work jobs --once -- cat")).stdout, data);
    assert_eq!(states(&service), json!([]));
}

#[test]
fn a_push_warns_of_input_that_it_does_not_read() {
    let service = Service::start();
    let file = service.file("input");
    fs::write(&file, "x").expect("there is room");
    let (pipe, _open) = std::io::pipe().expect("there are descriptors");
    for (line, input, warns) in [
        ("push jobs", Stdio::from(pipe), true),
        (
            "push jobs",
            File::open(&file).expect("it is there").into(),
            true,
        ),
        ("push jobs", Stdio::null(), false),
        ("push jobs --data x", Stdio::piped(), false),
    ] {
        let pushed = service.command(&words(line)).stdin(input).output();
        let pushed = pushed.expect("it runs");
        let errors = String::from_utf8_lossy(&pushed.stderr);
        assert!(pushed.status.success(), "{errors}");
        assert_eq!(errors.contains("no data; --data @-"), warns, "{errors}");
    }
}

#[test]
fn a_failed_item_is_retried_and_then_kept_for_an_operator() {
    let service = Service::start();
    let item = service.json_values("push jobs --attempts 2").remove(0);
    let id = item["item"].as_str().expect("it is text");
    service.assert_fails("work jobs -- ./missing", 127, "./missing");
    assert_eq!(states(&service), json!([["waiting", 0]]));
    let first = "in attempt 1 with exit status 1; the next one is in 1 s";
    service.assert_fails("work jobs --once -- false", 1, first);
    service.assert_fails("work jobs --once -- false", 1, "no attempts left");
    service.run_line("push jobs --delay 1h");
    assert_eq!(service.json_values("items jobs --failed").len(), 1);
    service.run_line(&format!("items jobs --retry {id}"));
    assert_eq!(states(&service), json!([["waiting", 0], ["delayed", 0]]));
    service.run_line(&format!("items jobs --drop {id}"));
    service.assert_fails(&format!("items jobs --drop {id}"), 1, "no such item");
}

#[test]
fn selectors_taints_and_limits_keep_items_from_a_worker() {
    let service = Service::start();
    service.run_line(r#"push jobs name="a" --data first"#);
    service.assert_fails(
        r#"work jobs -w 0s --selector name="b" -- cat"#,
        73,
        "no item",
    );
    service.run_line(r#"write {_queue="jobs",name="a"} --taints slow="yes""#);
    service.assert_fails("work jobs -w 0s -- cat", 73, "no item");
    service.run_line(r#"limit add pause --group _queue="jobs" --max 0"#);
    assert_eq!(service.json_values("items")[0]["ready"], 1);
    assert!(
        service
            .run_line(r#"show {_queue="jobs",name="a"}"#)
            .contains("slow")
    );
    service.assert_fails(
        r#"explain --limits _queue="jobs",name="a""#,
        1,
        "limit pause allows 0",
    );
    let mut tolerant = worker(&service, r#"work jobs --tolerates slow="yes""#, "cat; echo");
    wait_until("it waits", || {
        service.json_values("items")[0]["workers"] == 1
    });
    assert_eq!(states(&service), json!([["waiting", 0]]));
    service.run_line("limit rm pause");
    tolerant.line_with("first");
    assert!(tolerant.stop());
}

#[test]
fn a_worker_that_is_asked_to_end_puts_its_item_back_and_takes_no_other() {
    let service = Service::start();
    service.run_line(r#"push jobs name="a""#);
    service.run_line(r#"push jobs name="b""#);
    for send in [signal, signal_group] {
        let mut worker = worker(&service, "work jobs", ENDLESS);
        worker.line_with("began");
        send("-TERM", worker.child.id());
        assert!(worker.child.wait().expect("it is a child").success());
        assert_eq!(states(&service), json!([["waiting", 0], ["waiting", 0]]));
        let log = fs::read_to_string(service.file("log")).expect("it is there");
        assert!(log.contains("went back, and counts no attempt"), "{log}");
    }
    let finishes = "trap 'exit 0' TERM; echo began; while :; do sleep 0.01; done";
    let mut worker = worker(&service, "work jobs", finishes);
    worker.line_with("began");
    assert!(worker.stop());
    assert_eq!(states(&service), json!([["waiting", 0]]));
}

#[test]
fn a_lost_item_and_a_killed_worker_end_the_command_and_count_as_attempts() {
    let service = Service::start();
    service.run_line("push jobs --attempts 2");
    let mut worker = worker(&service, "work jobs", ENDLESS);
    let first = worker.line_with("began").replace("began ", "");
    let fence = &service.json_values("items jobs")[0]["fence"];
    service.run_line(&format!(
        r#"force-unlock {{_queue="jobs"}} --fence {fence} --reason test"#
    ));
    let second = worker.line_with("began").replace("began ", "");
    assert!(!is_alive(&first));
    signal("-KILL", worker.child.id());
    wait_until("it has failed", || {
        states(&service) == json!([["failed", 2]])
    });
    assert!(!is_alive(&second));
}

#[test]
fn a_worker_outlasts_a_restart_of_the_server() {
    let mut service = Service::start();
    let go = service.file("go");
    let script = format!("echo began $(cat); until [ -e {go} ]; do sleep 0.01; done");
    let mut command = service.command(&words("work jobs --patience 1s --ttl 5m -- sh -c"));
    let log = service.file("log");
    let errors = File::create(&log).expect("there is room");
    let has_logged = |text| fs::read_to_string(&log).is_ok_and(|all| all.contains(text));
    service.kill_server();
    let mut worker = RunningProcess::run(command.arg(script).stderr(errors));
    wait_until("it finds no server", || has_logged("keeps trying"));
    service.start_server();
    service.run_line("push jobs --data one");
    worker.line_with("began one");

    service.kill_server();
    fs::write(&go, "").expect("there is room");
    wait_until("its report waits", || {
        has_logged("no server has the result")
    });
    service.start_server();
    wait_until("it is done", || states(&service) == json!([]));

    service.run_line("push jobs --delay 1h");
    wait_until("it waits", || {
        service.json_values("items")[0]["workers"] == 1
    });
    service.kill_server();
    service.start_server();
    service.run_line("push jobs --data two");
    assert_eq!(worker.line_with("began"), "began two");
    assert!(worker.stop());
}

/// The servers also cancel the wait of a worker that was cut off for long.
#[test]
fn a_worker_waits_again_after_its_wait_was_cancelled() {
    let service = Service::start();
    let mut worker = worker(&service, "work jobs", "echo began $(cat)");
    let ticket = || {
        let view = service.json_values(r#"show {_queue="jobs",_take="oldest"}"#);
        view[0]["waiters"][0]["ticket"].clone()
    };
    wait_until("it waits", || ticket().is_string());
    service.run_ok(&["cancel", ticket().as_str().expect("it is text")]);
    service.run_line("push jobs --data one");
    assert_eq!(worker.line_with("began"), "began one");
    assert!(worker.stop());
}
