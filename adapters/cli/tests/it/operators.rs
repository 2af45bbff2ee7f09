//! Commands by which operators take locks and sessions from clients.

use crate::commands::{Service, read, start_locked, token_of, wait_until};
use crate::limits::words;
use crate::runner::{RunningProcess, assert_fails};
use crate::suggested_commands::succeeds;
use crate::terminal::Terminal;
use std::time::Duration;
use tenure_client::{Client, Loss, Options, SessionOptions};
use tenure_tests::members::{Members, PATIENCE};

#[test]
fn an_operator_takes_the_grant_that_was_inspected() {
    let service = Service::start();
    let words = [
        "acquire",
        "backup/db",
        "--ttl",
        "none",
        "--holder",
        "cron",
        "-o",
        "json",
    ];
    let token = token_of(&service.run_ok(&words));
    let fence = token.split('.').next().expect("it begins with the fence");
    let take = |verb: &str, fence: &str| {
        let reason = ["--reason", "host-7 burnt down"];
        service.run(&[&[verb, "backup/db", "--fence", fence], &reason[..]].concat())
    };
    let revoked = take("revoke", fence);
    assert_fails(&revoked, 1, &["use `tenure force-unlock`"]);
    let changed = take("force-unlock", "7");
    assert_fails(
        &changed,
        1,
        &["not held under this fence", "cron under fence"],
    );
    let taken = take("force-unlock", fence);
    let text = String::from_utf8_lossy(&taken.stdout);
    assert!(taken.status.success(), "{text}");
    let expected = format!("backup/db   taken from cron   fence {fence}\n");
    assert!(
        text.starts_with(&expected) && text.contains("forever"),
        "{text}"
    );
    assert_eq!(service.run_ok(&["show", "backup/db"]), "backup/db   free\n");
    let words = ["release", "backup/db", "--token", &token];
    assert_fails(&service.run(&words), 74, &["it was taken by", "burnt down"]);
}

#[test]
fn a_command_whose_lock_is_wanted_back_is_told_and_ended_in_time() {
    let service = Service::start();
    let log = service.file("said");
    let script =
        format!("trap 'echo bye >>{log}; exit' TERM; echo hi >{log}; while :; do sleep 0.01; done");
    // If the lock were lost instead of released, no client would get it for a minute.
    let words = [
        "lock",
        "job",
        "--ttl",
        "8s",
        "--holder",
        "cron",
        "--lock-delay",
        "60s",
    ];
    let locked = start_locked(&service, &words, &script);
    wait_until("the command runs", || read(&log) == "hi");
    let view = service.run_ok(&["show", "job"]);
    let first = view.lines().next().expect("it has lines");
    let (_, fence) = first.rsplit_once(' ').expect("it has words");
    let reason = ["--reason", "host-7 is to be emptied"];
    let revoked = service.run_ok(&[&["revoke", "job", "--fence", fence], &reason[..]].concat());
    let expected = format!("job   revoked from cron   fence {fence}\n");
    assert!(revoked.starts_with(&expected), "{revoked}");
    let view = service.run_ok(&["show", "job"]);
    assert!(view.contains("revoked, ends in"), "{view}");
    let ended = locked.wait_with_output().expect("it is a child");
    let error = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(74), "{error}");
    assert!(error.contains("an operator revoked the lock"), "{error}");
    assert_eq!(read(&log), "hi\nbye");
    wait_until("it is free", || {
        service.run_ok(&["show", "job"]) == "job   free\n"
    });
}

#[test]
fn an_operator_ends_the_session_that_was_inspected() {
    let service = Service::start();
    let kill = |session: &str| {
        let words = ["kill", session, "--force", "--reason", "host-7 burnt down"];
        service.run(&words)
    };
    assert_eq!(kill("7").status.code(), Some(2), "no session");
    assert_fails(&kill(&"7".repeat(32)), 1, &["there is no such session"]);
    let ran = tenure_rt::block_on(async {
        let session = SessionOptions {
            // The commands below block the client's thread, so the session must outlast them.
            ttl: Duration::from_secs(12),
            identifier: "billing@host-7".to_owned(),
            one_thread: false,
            grace: None,
        };
        let client = Client::connect(Options::new([&*service.endpoint]).session(session));
        let client = client.expect("the options are good");
        let guard = client.lock("backup/db").acquire().await;
        let mut guard = guard.expect("it is free");
        let view = service.run_ok(&["show", "backup/db"]);
        let (_, session) = view.trim_end().rsplit_once(' ').expect("it has words");
        let listed = service.run_ok(&["sessions", "billing"]);
        let row = listed.lines().nth(1).expect("there is one");
        assert!(row.starts_with(session), "{listed}");
        assert!(row.ends_with("  billing@host-7  backup/db"), "{listed}");
        assert_eq!(service.run_ok(&["sessions", "host-8"]).lines().count(), 1);
        let killed = kill(session);
        let text = String::from_utf8_lossy(&killed.stdout);
        let expected = format!("session {session}   ended   billing@host-7\n");
        assert!(text.starts_with(&expected), "{text}");
        assert_eq!(service.run_ok(&["show", "backup/db"]), "backup/db   free\n");
        assert_eq!(guard.lost().await, Loss::Killed);
    });
    ran.expect("the runtime starts");
}

#[test]
fn an_operator_selects_sessions_by_their_pairs() {
    let service = Service::start();
    let ran = tenure_rt::block_on(async {
        let mut guards = Vec::new();
        for (lock, identifier) in [("a", r#"{pid=7u32,app="web"}"#), ("b", "web")] {
            let session = SessionOptions {
                ttl: Duration::from_secs(60),
                identifier: identifier.to_owned(),
                one_thread: false,
                grace: None,
            };
            let client = Client::connect(Options::new([&*service.endpoint]).session(session));
            let claim = client.expect("the options are good").lock(lock);
            guards.push(claim.acquire().await.expect("it is free"));
        }
        for selector in [r#"app="web" and pid>5u32"#, r#"{app="web"}"#] {
            let listed = service.run_ok(&["sessions", "--selector", selector]);
            assert_eq!(listed.lines().count(), 2, "{listed}");
            assert!(listed.contains(r#"{app="web", pid=7u32}"#), "{listed}");
        }
        let listed = service.run_ok(&["ls", "--sort", "round-robin(a)"]);
        let names = listed.lines().skip(1).filter_map(|row| row.chars().next());
        assert_eq!(names.collect::<String>(), "ba", "{listed}");
    });
    ran.expect("the runtime starts");
}

#[test]
fn the_dry_run_of_a_kill_counts_all_locks_of_the_session() {
    let service = Service::start();
    service.run_line("acquire other");
    let names = Vec::from_iter((0..15).map(|number| format!("job/{number}")));
    let nested = format!("lock {} --grace 30s -- sh -c", names.join(" "));
    let mut command = service.command(&words(&nested));
    let mut holder = RunningProcess::run(command.arg("echo began; exec sleep 600"));
    holder.line_with("began");
    let session = service.json_values("sessions")[0]["session"].take();
    let kill = format!(
        "kill {} --force --reason test --explain",
        session.as_str().expect("it is text")
    );
    let printed = service.run_line(&kill);
    assert!(
        printed.ends_with("The session holds 15 locks.\n"),
        "{printed}"
    );
    assert_eq!(service.json_values(&kill)[0]["locks"], 15);
}

#[test]
fn a_zone_is_added_by_a_verb_and_listed_with_what_it_uses() {
    let service = Service::start();
    service.run_line("zone add shop locks=7");
    service.run_line("zone create shop");
    service.run_line("acquire a --zone shop");
    let table = service.run_line("zone ls");
    let row = table
        .lines()
        .find(|row| row.starts_with("shop"))
        .expect("it is listed");
    assert_eq!(row.split_whitespace().nth(1), Some("7"));
    Terminal::run(&mut service.command(&["zone", "ls"])).wait_for("1 of 7");
}

#[test]
fn rows_name_the_owner_of_a_lock_on_a_terminal_and_not_in_a_pipe() {
    let service = Service::start();
    let command = |line: &str| service.command(&Vec::from_iter(line.split(' ')));
    let piped = |line: &str| service.run_ok(&Vec::from_iter(line.split(' ')));
    piped("limit add l --group k --max 2");
    let token = piped("acquire a --limits k=v --ttl 1h --holder job --owner qa");
    let fence = token.split('.').next().expect("it begins with the fence");
    let mut waiter = Terminal::run(&mut command("acquire a --wait 1h --holder b"));
    waiter.wait_for("waiting for a, held by job (owner qa) under fence");
    Terminal::run(&mut command("observe a")).wait_for("job (owner qa)   fence");
    let revoke = format!("revoke a --fence {fence} --reason test");
    for line in ["queue", "explain --limits k=v", &revoke] {
        Terminal::run(&mut command(line)).wait_for("job (owner qa)");
        let text = piped(line);
        assert!(text.contains("job") && !text.contains("owner"), "{text}");
    }
}

#[test]
fn a_restart_does_not_log_an_old_forced_unlock_as_new() {
    let mut members = Members::new(1);
    let force = |members: &Members, reason: &str| {
        let token = succeeds(members.path(), "tenure acquire job --ttl 1h --root 1.toml");
        let (fence, _) = token.split_once('.').expect("it begins with the fence");
        let line =
            format!("tenure force-unlock job --fence {fence} --reason {reason} --root 1.toml");
        succeeds(members.path(), &line);
    };
    members.start_all();
    force(&members, "ticket-1");
    members.kill(1);
    members.start_all();
    force(&members, "ticket-2");
    for (reason, is_old) in [("ticket-1", true), ("ticket-2", false)] {
        let find = |line: &str| line.contains(reason).then(|| line.to_owned());
        let line = members.process(1).wait_for_line(PATIENCE, reason, find);
        assert_eq!(line.contains("replayed=true"), is_old, "{line}");
    }
}
