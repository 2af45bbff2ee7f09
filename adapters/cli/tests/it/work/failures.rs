//! Failed items: their causes, and retrying or dropping many.

use crate::limits::words;
use crate::verbs::Service;
use serde_json::json;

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
        service.line(&format!("push jobs name=\"{name}\" --attempts 1"));
        let mut work = words("work jobs --once --holder ann -- sh -c");
        work.push(script);
        assert!(!service.run(&work).status.success());
    }
    let failed = service.values("items jobs --failed");
    let causes = failed.iter().map(|item| item["last_failure"].clone());
    let expected = [(3, "no \x1bdisk"), (4, "sh failed"), (5, &"é".repeat(127))].map(
        |(status, reason)| json!({ "worker": "ann", "exit_status": status, "reason": reason }),
    );
    assert_eq!(causes.collect::<Vec<_>>(), expected);
    assert_eq!(
        (&failed[0]["attempts_max"], &failed[0]["max_attempts"]),
        (&json!(1), &json!(1))
    );
    let table = service.line("items jobs");
    assert!(
        table.contains("ann") && table.contains("exit status 4: sh failed"),
        "{table}"
    );
    assert!(!table.contains('\x1b'), "{table}");
    let pointed = service.run(&words("queue jobs")).stderr;
    assert!(String::from_utf8_lossy(&pointed).contains("run: tenure items jobs"));

    service.line(r#"push jobs name="later" --delay 1h"#);
    let retried = service.values(r#"items jobs --retry name="b""#);
    assert_eq!(
        retried,
        [json!({ "queue": "jobs", "item": failed[1]["item"] })]
    );
    let retried = failed[1]["item"].as_str().expect("it is an ID");
    let line = format!("items jobs --failed --drop {retried}");
    service.fails(&line, 1, "is not among the failed items of jobs");
    assert_eq!(
        service
            .values(r#"items jobs --failed --drop name!="c""#)
            .len(),
        1
    );
    assert_eq!(service.values("items jobs --retry all").len(), 1);
    assert_eq!(
        super::states(&service),
        json!([["waiting", 0], ["waiting", 0], ["delayed", 0]])
    );
    assert!(
        service
            .line("items jobs --drop ALL")
            .starts_with("Dropped 3 items.")
    );
    service.fails("items jobs --drop everything", 2, "expected an item's ID");
}
