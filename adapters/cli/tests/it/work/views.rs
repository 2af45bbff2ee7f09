//! Every kind of claim in every view. `ls`, `show` and `history` use the native protocol, `queue` and
//! `top` use HTTP.

use crate::commands::{Service, token_of, wait_until};
use crate::limits::words;
use crate::runner::RunningProcess;

/// For each kind: its name, the flags of its claims, the lock in whose queue they wait, and what
/// `queue` names as the blocker.
const KINDS: [[&str; 4]; 4] = [
    ["lock", "plain", "plain", "lock-holder"],
    ["permits", "pool --permits 1/1", "pool", "permits-holder"],
    [
        "limits",
        r#"--limits repo="web""#,
        r#"{_limit="per-repo",repo="web"}"#,
        "limit per-repo (1 of 1 in use): limits-holder",
    ],
    [
        "item",
        "",
        r#"{_queue="jobs",_take="oldest"}"#,
        "no item is ready in jobs",
    ],
];

#[test]
fn every_kind_of_claim_is_in_every_view() {
    let service = Service::start();
    service.run_line("limit add per-repo --group repo --max 1");
    service.run_line("push jobs");
    let mut running = Vec::new();
    for [kind, flags, ..] in KINDS {
        let verb = match flags {
            "" => "work jobs --once".to_owned(),
            flags => format!("lock {flags}"),
        };
        for (role, view) in [("holder", "ls"), ("waiter", "queue")] {
            let name = format!("{kind}-{role}");
            let line = format!("{verb} --holder {name} -- sleep 600");
            running.push(RunningProcess::run(&mut service.command(&words(&line))));
            wait_until(&name, || service.run_line(view).contains(&name));
        }
    }
    let [queue, top, history] =
        ["queue", "top", "history -n 100"].map(|view| service.run_line(view));
    let listed = service.run_line("ls --reserved -o json");
    for [kind, _, lock, blocker] in KINDS {
        let [holder, waiter] = ["holder", "waiter"].map(|role| format!("{kind}-{role}"));
        let row = queue.lines().find(|row| row.contains(&waiter));
        assert!(row.is_some_and(|row| row.ends_with(blocker)), "{queue}");
        assert!(
            top.contains(&holder) && top.contains(&lock.replace(',', ", ")),
            "{top}"
        );
        assert!(
            history.contains(&holder) && history.contains(&waiter),
            "{history}"
        );
        assert!(
            listed.contains(&holder) && listed.contains(&waiter),
            "{listed}"
        );
        assert!(service.run_line(&format!("show {lock}")).contains(&waiter));
    }
    assert!(
        top.contains("1 for items of jobs") && top.contains("1 for limit per-repo"),
        "{top}"
    );
    assert_eq!(
        service
            .json_values(r#"ls --reserved --selector repo="web""#)
            .len(),
        2
    );
    assert!(
        service
            .json_values(r#"ls --reserved --selector repo="api""#)
            .is_empty()
    );
    // Each waiter ends before its holder, so that no further command starts.
    running.into_iter().rev().for_each(|it| _ = it.stop());
}

#[test]
fn a_reader_learns_of_the_writer_whose_grant_writes_its_value() {
    let service = Service::start();
    let read = service.run_line("acquire data --shared --holder reader -o json");
    let line = "lock data --holder writer --value here -- sleep 600";
    let writer = RunningProcess::run(&mut service.command(&words(line)));
    wait_until("it waits", || service.run_line("queue").contains("writer"));
    service.assert_fails("acquire data --shared", 73, "writer waits to write");
    service.run_line(&format!("release data --token {}", token_of(&read)));
    wait_until("it writes", || {
        service.run_line("show data").contains("written   here")
    });

    let events = service.json_values("history data");
    let entry =
        |event: &serde_json::Value| Some(event["at"].as_str()?.split_once('.')?.0.to_owned());
    let [.., left, granted, written] = &*events else {
        panic!("{events:?}");
    };
    assert_eq!(
        [&left["event"], &granted["event"], &written["event"]],
        ["left", "granted", "written"]
    );
    assert_eq!(entry(granted), entry(written));
    assert!(!service.run_line("history data").contains("left"));
    writer.stop();
}
