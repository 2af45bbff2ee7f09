//! `--explain`: reports what would happen, and changes nothing.

use crate::commands::{Service, token_of};
use crate::runner::assert_fails;

#[test]
fn an_operator_asks_first() {
    let service = Service::start();
    let words = ["acquire", "backup/db", "--holder", "cron", "-o", "json"];
    let token = token_of(&service.run_ok(&words));
    let fence = token.split('.').next().expect("it begins with the fence");
    let explained = |words: &[&str]| {
        let words = [words, &["--explain"]].concat();
        service.run_ok(&words)
    };
    let ends = format!(
        "The request would succeed, and end this grant:\n  held by   cron   fence {fence}\n"
    );
    let args = ["backup/db", "--reason", "late", "--explain", "--fence"];
    for verb in ["revoke", "force-unlock"] {
        let words = [&[verb], &args[..]].concat();
        assert_eq!(service.run_ok(&[&words[..], &[fence]].concat()), ends);
        let refused = service.run(&[&words[..], &["7"]].concat());
        assert_fails(&refused, 1, &["it would be refused: ", "cron under fence"]);
    }
    let held = service.run(&["explain", "backup/db", "-o", "json"]);
    assert_fails(&held, 1, &["it would be refused: the lock is held"]);
    let stdout = String::from_utf8_lossy(&held.stdout);
    assert!(stdout.contains(r#""would":"fail""#), "{stdout}");
    let release = ["release", "backup/db", "--token"];
    assert_eq!(explained(&[&release[..], &[&token]].concat()), ends);
    let free = "The request would succeed, and no holder would lose a lock.\n";
    assert_eq!(explained(&["write", "backup/db", "--value", "x"]), free);
    let wrong = service.run(&[&release[..], &[&format!("1{token}"), "--explain"]].concat());
    assert_fails(&wrong, 1, &["proof"]);

    let view = service.run_ok(&["show", "backup/db"]);
    assert!(view.contains("cron") && !view.contains("written"), "{view}");
}
