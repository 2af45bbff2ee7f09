//! A server with another history than the rest of the cluster.

use std::fs;
use std::path::Path;
use std::time::Instant;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE};

const SERVERS: usize = 3;

/// Copies a directory with its content.
fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("the folder can be made");
    for entry in fs::read_dir(from).expect("it is there") {
        let entry = entry.expect("it can be read");
        let target = to.join(entry.file_name());
        if entry.file_type().expect("it has one").is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).expect("there is room");
        }
    }
}

fn replace_dir(from: &Path, to: &Path) {
    fs::remove_dir_all(to).expect("it is there");
    fs::rename(from, to).expect("it is there");
}

/// Changes the configuration, and waits until every server has the change.
fn change(members: &mut Members, by: &str) {
    let leader = members.leader(PATIENCE);
    let mut http = Http::connect(members.http(leader), PATIENCE).expect("it listens");
    let path = format!("/v1/zones/default?locks=100000&by={}", by.replace(' ', "+"));
    let answer = http.request("PUT", &path, &[], PATIENCE);
    assert_eq!(answer.expect("it answers").status, 200);
    let until = Instant::now() + PATIENCE;
    for member in 1..=SERVERS {
        let mut http = Http::connect(members.http(member), PATIENCE).expect("it listens");
        loop {
            let answer = http.request("GET", "/v1/config/history", &[], PATIENCE);
            if answer.expect("it answers").json()["changes"][0]["by"] == by {
                break;
            }
            assert!(Instant::now() < until, "{}", members.output());
        }
    }
}

/// Adds enough entries that a follower records how far they are decided: `HINT_SLOTS` of
/// `replica/acceptor.rs`.
fn work(members: &mut Members) {
    let leader = members.leader(PATIENCE);
    let mut http = Http::connect(members.http(leader), PATIENCE).expect("it listens");
    for number in 0..300 {
        let path = format!("/v1/locks/{number}?ttl=60s");
        let answer = http.request("POST", &path, &[], PATIENCE);
        assert_eq!(answer.expect("it answers").status, 200);
    }
}

fn stop_all(members: &mut Members) {
    for member in 1..=SERVERS {
        members.kill(member);
    }
}

/// The others recognize its configuration as one that they never had.
#[test]
fn a_server_that_was_not_put_back_with_the_others_is_refused() {
    restore_all_but_one(1, 8);
}

/// Its configuration seems newer to the others. Only the server itself can recognize that theirs is
/// not part of its history.
#[test]
fn a_server_that_was_not_put_back_and_had_changed_more_refuses_the_others_and_stops() {
    restore_all_but_one(8, 1);
}

/// All data was copied, the cluster continued, and all servers but one were restored from the copy.
/// `before` and `after` are the numbers of changes to the configuration before and after the copy.
fn restore_all_but_one(before: usize, after: usize) {
    let mut members = Members::new(SERVERS);
    members.start_all();
    members.leader(PATIENCE);
    stop_all(&mut members);
    let backup = |member: usize| members.path().join(format!("kept-{member}"));
    let backup: Vec<_> = (1..=SERVERS).map(backup).collect();
    for (member, backup) in (1..).zip(&backup) {
        copy(&members.data(member), backup);
    }
    members.start_all();
    for _ in 0..before {
        change(&mut members, "before");
    }
    work(&mut members);
    stop_all(&mut members);
    let forgotten = members.path().join("forgotten");
    copy(&members.data(3), &forgotten);
    for (member, backup) in (1..).zip(&backup) {
        replace_dir(backup, &members.data(member));
    }
    members.start_all();
    for _ in 0..after {
        change(&mut members, "after");
    }
    members.kill(3);
    replace_dir(&forgotten, &members.data(3));
    members.start(3);
    assert_excluded(&mut members, 3);
    members.leader(PATIENCE);
}

/// Mostly the others recognize the server at its hello, and it stops. If it has not read enough of
/// its log by then, it is accepted, and recognizes their history as another one.
fn assert_excluded(members: &mut Members, odd: usize) {
    let until = Instant::now() + PATIENCE;
    while !members.process(odd).has_exited() {
        assert!(Instant::now() < until, "{}", members.output());
        let http = Http::connect(members.http(odd), PATIENCE);
        let answer = http.and_then(|mut http| http.request("GET", "/readyz", &[], PATIENCE));
        if answer
            .is_ok_and(|answer| answer.status == 503 && answer.body.contains("different histories"))
        {
            return;
        }
    }
    let (code, output) = members.wait_for_exit(odd);
    assert_eq!(code, Some(70), "{output}");
    let last = output.lines().last().unwrap_or_default();
    let words = [
        "members refuse server 3",
        "the configurations have different histories",
    ];
    for word in words {
        assert!(last.contains(word), "`{word}` is not in: {output}");
    }
}
