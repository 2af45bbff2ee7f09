//! Backup, restore and recovery under load. The new cluster has exactly the changes up to the index
//! that the message names, and no token, session or fence of the old cluster comes again.

use crate::kill::assert_same_digests;
use crate::membership::wait_until_voter;
use serde_json::Value;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use tenure_tests::binary::tenure;
use tenure_tests::http::{Http, Response};
use tenure_tests::members::{Members, PATIENCE, wait_until};

mod refused;
mod scheduled;

const DAY_MS: u64 = 86_400_000;

/// A change that the old cluster answered, and its position in the log.
#[derive(Debug)]
struct AckedChange {
    index: u64,
    answer: Value,
}

/// One round of a client: a static lock, which every second round releases; an item; a session.
#[derive(Debug, Default)]
struct Round {
    name: String,
    granted: Option<AckedChange>,
    /// `Some(None)` if the release got no answer.
    released: Option<Option<AckedChange>>,
    pushed: Option<AckedChange>,
    session: Option<AckedChange>,
}

/// Clients that go on until their server gives no answer.
#[derive(Default)]
struct Load {
    rounds: Mutex<Vec<Round>>,
    begun: AtomicUsize,
}

fn request(http: &mut Http, method: &str, target: &str, headers: &[(&str, &str)]) -> Response {
    let answer = http.request(method, target, headers, PATIENCE);
    answer.expect("the server answers")
}

fn try_change(
    http: &mut Http,
    method: &str,
    target: &str,
    headers: &[(&str, &str)],
) -> Option<AckedChange> {
    let response = http.request(method, target, headers, PATIENCE).ok()?;
    let index = response.header("lock-index")?.parse().ok()?;
    let answer = (response.status < 300).then(|| response.json())?;
    Some(AckedChange { index, answer })
}

impl AckedChange {
    fn text(&self, field: &str) -> &str {
        self.answer[field].as_str().expect("it is a text")
    }

    fn fence(&self) -> u64 {
        self.answer["fence"].as_u64().expect("it is a grant")
    }
}

impl Round {
    fn run(&mut self, http: &mut Http, releases: bool) -> Option<()> {
        let lock = format!("/v1/locks/{}", self.name);
        let granted = try_change(http, "POST", &format!("{lock}?ttl=none"), &[])?;
        let token = [("Lock-Token", self.granted.insert(granted).text("token"))];
        if releases {
            self.released
                .insert(try_change(http, "DELETE", &lock, &token))
                .as_ref()?;
        }
        let push = format!("/v1/queues/{}/items?data=x", self.name);
        self.pushed = Some(try_change(http, "POST", &push, &[])?);
        self.session = Some(try_change(http, "POST", "/v1/sessions?ttl=1h", &[])?);
        Some(())
    }

    /// Whether the lock was held at this index of the log. `None` if an answer is missing.
    fn was_held_at(&self, index: u64) -> Option<bool> {
        match (self.granted.as_ref()?, &self.released) {
            (granted, _) if granted.index > index => Some(false),
            (_, None) => Some(true),
            (_, Some(released)) => Some(released.as_ref()?.index > index),
        }
    }
}

impl Load {
    /// Runs two clients at each server while `disaster` does, which must end all servers.
    fn during<T>(
        members: &mut Members,
        disaster: impl FnOnce(&mut Members, &Self) -> T,
    ) -> (T, Vec<Round>) {
        let load = Self::default();
        let result = thread::scope(|scope| {
            for member in [1, 2, 3, 1, 2, 3] {
                let (load, server) = (&load, members.http(member));
                scope.spawn(move || load.client(server));
            }
            disaster(members, &load)
        });
        (
            result,
            load.rounds.into_inner().expect("no client panicked"),
        )
    }

    fn client(&self, server: SocketAddr) {
        // The bound ends the clients of a test that has failed.
        while let number @ ..2000 = self.begun.fetch_add(1, Ordering::Relaxed)
            && let Ok(mut http) = Http::connect(server, PATIENCE)
        {
            let mut round = Round {
                name: format!("drill-{number}"),
                ..Round::default()
            };
            round.run(&mut http, number % 2 == 0);
            self.rounds.lock().expect("no client panicked").push(round);
        }
    }

    /// Waits for 20 more whole rounds, and returns the highest index that was answered.
    fn wait_for_progress(&self) -> u64 {
        let indexes = || {
            let rounds = self.rounds.lock().expect("no client panicked");
            let sessions = rounds.iter().filter_map(|round| round.session.as_ref());
            sessions.map(|done| done.index).collect::<Vec<_>>()
        };
        let goal = indexes().len() + 20;
        wait_until("the clients go on", || indexes().len() >= goal);
        indexes().into_iter().max().unwrap_or_default()
    }
}

fn snapshot(words: &[&str], file: &Path) -> Output {
    let mut command = Command::new(tenure());
    let output = command.arg("snapshot").args(words).arg(file).output();
    output.expect("it runs")
}

/// Saves a backup, and returns its file and what `snapshot status` says of it.
fn save(members: &Members, from: [&str; 2]) -> (PathBuf, Value) {
    let file = members.path().join("tenure.backup");
    let saved = snapshot(&["save", from[0], from[1]], &file);
    let (stdout, errors) = (
        String::from_utf8_lossy(&saved.stdout),
        String::from_utf8_lossy(&saved.stderr),
    );
    assert!(stdout.contains("Keep it separately"), "{stdout}{errors}");
    let status = snapshot(&["status", "-o", "json"], &file).stdout;
    (file, serde_json::from_slice(&status).expect("it is JSON"))
}

fn index_of(status: &Value) -> u64 {
    status["index"].as_u64().expect("it is a number")
}

/// Restores a backup with the token key of `old`. The server names the same losses as `status`.
fn restore(count: usize, old: &Members, (file, status): &(PathBuf, Value)) -> Members {
    let mut new = Members::restored(count, file, &old.path().join("token.key"));
    for loss in status["losses"].as_array().expect("it is a list") {
        let loss = loss.as_str().expect("it is a text");
        new.process(1)
            .wait_for_line(PATIENCE, loss, |line| line.contains(loss).then_some(()));
    }
    new
}

/// Checks the state of a new cluster, and returns its highest fence.
fn assert_restored_up_to(index: u64, rounds: &[Round], server: SocketAddr) -> u64 {
    let http = &mut Http::connect(server, PATIENCE).expect("it listens");
    let granted = rounds.iter().filter_map(|round| round.granted.as_ref());
    let mut fence = granted
        .map(AckedChange::fence)
        .max()
        .expect("there were grants");
    for round in rounds {
        if let Some(pushed) = &round.pushed {
            let items = request(
                http,
                "GET",
                &format!("/v1/queues/{}/items", round.name),
                &[],
            );
            let is_there = items.body.contains(pushed.text("item"));
            assert_eq!(is_there, pushed.index <= index, "{round:?}");
        }
        let (Some(old), Some(was_held)) = (&round.granted, round.was_held_at(index)) else {
            continue;
        };
        let (lock, token) = (
            format!("/v1/locks/{}", round.name),
            [("Lock-Token", old.text("token"))],
        );
        let holder = |http: &mut Http| {
            request(http, "GET", &lock, &[]).json()["holders"][0]["fence"].as_u64()
        };
        assert_eq!(holder(http), was_held.then(|| old.fence()), "{round:?}");
        if was_held {
            assert_eq!(request(http, "DELETE", &lock, &token).status, 200);
        }
        let new =
            try_change(http, "POST", &format!("{lock}?ttl=none"), &[]).expect("the lock is free");
        assert!(new.fence() > fence, "{new:?} after {fence}");
        fence = new.fence();
        request(http, "DELETE", &lock, &token);
        assert_eq!(
            holder(http),
            Some(fence),
            "an old token releases no new lock"
        );
    }
    assert_no_session_reused(rounds, http);
    fence
}

fn assert_no_session_reused(rounds: &[Round], http: &mut Http) {
    let new = try_change(http, "POST", "/v1/sessions", &[]).expect("a session opens");
    for old in rounds.iter().filter_map(|round| round.session.as_ref()) {
        assert!(old.text("session") < new.text("session"), "{old:?} {new:?}");
        let target = format!("/v1/sessions/{}:keepalive", old.text("session"));
        let renewed = request(
            http,
            "POST",
            &target,
            &[("Lock-Session", old.text("secret"))],
        );
        assert_eq!(renewed.status, 410, "{renewed:?}");
    }
}

fn book_and_freeze(server: SocketAddr) {
    let http = &mut Http::connect(server, PATIENCE).expect("it listens");
    for target in [
        "/v1/locks/staging?ttl=30d&owner=ann",
        "/v1/locks:taint?prefix=deploy/&set=freeze=week",
    ] {
        let answer = request(http, "POST", target, &[]);
        assert_eq!(answer.status, 200, "{answer:?}");
    }
}

fn assert_booked_and_frozen(http: &mut Http) {
    let booking = request(http, "GET", "/v1/locks/staging", &[]).json();
    let left = booking["holders"][0]["remaining_ms"].as_u64();
    assert!(left > Some(29 * DAY_MS), "{booking}");
    let renewed = request(http, "PATCH", "/v1/locks/staging?owner=ann", &[]).json();
    assert_eq!(renewed["ttl_ms"], 30 * DAY_MS, "{renewed}");
    let deploy = |http: &mut Http| request(http, "POST", "/v1/locks/deploy/prod", &[]);
    assert_eq!(deploy(http).json()["code"], "tainted");
    request(
        http,
        "POST",
        "/v1/locks:taint?prefix=deploy/&remove=freeze",
        &[],
    );
    assert_eq!(deploy(http).status, 200);
}

#[test]
fn a_backup_of_a_busy_cluster_is_restored_twice_and_the_new_cluster_grows() {
    let mut old = Members::new(3);
    old.start_all();
    book_and_freeze(old.http(1));
    let (backup, rounds) = Load::during(&mut old, |old, load| {
        let answered = load.wait_for_progress();
        let backup = save(old, ["--endpoints", &old.client(2).to_string()]);
        assert!(index_of(&backup.1) >= answered);
        load.wait_for_progress();
        (1..=3).for_each(|member| old.kill(member));
        backup
    });
    let index = index_of(&backup.1);
    let fence = assert_restored_up_to(index, &rounds, restore(1, &old, &backup).http(1));

    let mut new = restore(3, &old, &backup);
    new.kill(1);
    new.start(1);
    new.leader(PATIENCE);
    let http = &mut Http::connect(new.http(1), PATIENCE).expect("it listens");
    let first = try_change(http, "POST", "/v1/locks/first", &[]).expect("the lock is free");
    assert!(first.fence() > fence, "the first restore gave {fence}");
    assert_booked_and_frozen(http);
    for newcomer in [2, 3] {
        new.invite(newcomer, &[]);
        new.start(newcomer);
        wait_until_voter(&new, newcomer);
    }
    assert_same_digests(&new, &[1, 2, 3]);
    new.kill(1);
    let leader = new.leader(PATIENCE);
    assert_restored_up_to(index, &rounds, new.http(leader));
}

/// The survivor is a follower that missed the last changes.
#[test]
fn one_survivor_gives_all_that_it_has_and_says_what_is_lost() {
    let mut old = Members::new(3);
    old.start_all();
    let survivor = 1 + old.leader(PATIENCE) % 3;
    let ((), rounds) = Load::during(&mut old, |old, load| {
        load.wait_for_progress();
        old.kill(survivor);
        load.wait_for_progress();
        (1..=3)
            .filter(|it| *it != survivor)
            .for_each(|it| old.kill(it));
    });
    let backup = save(&old, ["--data", &old.data(survivor).to_string_lossy()]);
    let index = index_of(&backup.1);
    let held = |index| {
        rounds
            .iter()
            .filter(move |it| it.was_held_at(index) == Some(true))
    };
    assert!((1..held(u64::MAX).count()).contains(&held(index).count()));
    assert_restored_up_to(index, &rounds, restore(1, &old, &backup).http(1));
}

/// A log records its decisions late, also those that changed the voters. A server that only votes
/// keeps no locks in memory.
#[test]
fn the_leader_and_a_quorum_only_server_have_the_last_answered_change() {
    let mut old = Members::new(3);
    old.start_all();
    let leader = old.leader(PATIENCE);
    let (survivor, other) = (1 + leader % 3, 1 + (leader + 1) % 3);
    old.run_member_command(&["promote", &survivor.to_string(), "--quorum-only"], &[]);
    wait_until("it only votes", || {
        !crate::membership::is_listening(&old, survivor)
    });
    // So the survivor is part of every majority.
    old.kill(other);
    let leader = old.leader(PATIENCE);
    let last = std::cell::OnceCell::new();
    wait_until("a lock is granted", || {
        let http = &mut Http::connect(old.http(leader), PATIENCE).expect("it listens");
        let granted = try_change(
            http,
            "POST",
            "/v1/locks/last?ttl=none",
            &[("Idempotency-Key", "last")],
        );
        granted.is_some_and(|granted| last.set(granted).is_ok())
    });
    old.kill(survivor);
    old.kill(leader);
    for survivor in [survivor, leader] {
        let backup = save(&old, ["--data", &old.data(survivor).to_string_lossy()]);
        let new = restore(1, &old, &backup);
        let http = &mut Http::connect(new.http(1), PATIENCE).expect("it listens");
        let held = request(http, "GET", "/v1/locks/last", &[]).json();
        assert_eq!(
            held["holders"][0]["fence"].as_u64(),
            last.get().map(AckedChange::fence)
        );
    }
}
