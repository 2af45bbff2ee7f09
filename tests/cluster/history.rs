//! The history on disk, while servers are killed and replaced, and while a disk is full or damaged.

use crate::membership::wait_until_voter;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant, SystemTime};
use std::{fs, thread};
use tenure_core::base::ids::Seed;
use tenure_core::base::rng::Rng;
use tenure_tests::binary::tenure;
use tenure_tests::http::{Http, Response};
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::small_disk::{SmallDisk, with_small_disks};

mod clock_steps;
mod waits;

const CLIENTS: u64 = 4;
/// The locks that each client holds at once.
const HELD: usize = 5;
const MOMENTS: usize = 1000;
/// The leader corrects the time of day when it is 100 ms off, and its host when it is 10 ms off.
const CLOCK_ERROR_MS: i64 = 115;

/// A grant as its client saw it. It began between the first two times, and ended between the others.
#[derive(Debug)]
struct Seen {
    lock: String,
    began: [i64; 2],
    ended: [i64; 2],
}

#[derive(Default)]
struct Load {
    grants: AtomicU64,
    stops: AtomicBool,
}

fn now_ms() -> i64 {
    let since_1970 = SystemTime::UNIX_EPOCH.elapsed().expect("it is later");
    since_1970.as_millis() as i64
}

fn millis_of(time: &Value) -> i64 {
    let time: jiff::Timestamp = time.as_str().expect("a text").parse().expect("a time");
    time.as_millisecond()
}

/// Sends a request to one server after the other, until one has decided it.
fn send(servers: &[SocketAddr], method: &str, target: &str, headers: &[(&str, &str)]) -> Response {
    let until = Instant::now() + PATIENCE;
    for server in servers.iter().cycle() {
        let connected = Http::connect(*server, PATIENCE);
        match connected.and_then(|mut http| http.request(method, target, headers, PATIENCE)) {
            Ok(answer) if answer.status < 429 => return answer,
            failed => assert!(Instant::now() < until, "{target}: {failed:?}"),
        }
        thread::park_timeout(Duration::from_millis(5));
    }
    unreachable!("there are servers")
}

fn get(members: &Members, member: usize, target: &str) -> Value {
    let answer = send(&[members.http(member)], "GET", target, &[]);
    assert_eq!(answer.status, 200, "{answer:?}");
    answer.json()
}

/// Takes locks and releases the oldest ones, until the load stops. Returns the grants by fence.
fn run_client(client: u64, servers: &[SocketAddr], load: &Load) -> BTreeMap<u64, Seen> {
    let (mut seen, mut held) = (BTreeMap::new(), Vec::new());
    for number in 0.. {
        let stops = load.stops.load(Relaxed);
        if !stops {
            // Clients share these locks with each other.
            let (lock, key) = (format!("jobs/{}", number % 7), format!("{client}-{number}"));
            let (target, before) = (format!("/v1/locks/{lock}?mode=shared&ttl=1h"), now_ms());
            let grant = send(servers, "POST", &target, &[("Idempotency-Key", &key)]).json();
            held.push((lock, grant, [before, now_ms()]));
            load.grants.fetch_add(1, Relaxed);
        }
        while held.len() > if stops { 0 } else { HELD } {
            let (lock, grant, began) = held.remove(0);
            let (token, before) = (grant["token"].as_str().expect("it was granted"), now_ms());
            send(
                servers,
                "DELETE",
                &format!("/v1/locks/{lock}"),
                &[("Lock-Token", token)],
            );
            let (fence, ended) = (
                grant["fence"].as_u64().expect("it has one"),
                [before, now_ms()],
            );
            seen.insert(fence, Seen { lock, began, ended });
        }
        if stops {
            break;
        }
    }
    seen
}

/// Leaves what a power cut may leave: bytes behind the last sync, and files that were never listed.
fn add_unsynced_garbage(members: &Members, member: usize) {
    let folder = members.data(member).join("history");
    for file in fs::read_dir(&folder).expect("it has a history") {
        let path = file.expect("it is there").path();
        if !path.ends_with("manifest") {
            let bytes = [fs::read(&path).expect("it is there"), vec![0xa5; 700]].concat();
            fs::write(path, bytes).expect("there is room");
        }
    }
    for name in ["manifest.new", "zone-0-0000000001"] {
        if !folder.join(name).exists() {
            fs::write(folder.join(name), [0xa5; 3000]).expect("there is room");
        }
    }
}

/// Kills the leader, restarts all servers after snapshots, and replaces server 2 by server 4.
fn inject_faults(members: &mut Members, load: &Load) {
    let progress = || {
        let goal = load.grants.load(Relaxed) + 25;
        wait_until("clients get locks", || load.grants.load(Relaxed) >= goal);
    };
    progress();
    let leader = members.leader(PATIENCE);
    members.kill(leader);
    progress();
    members.start(leader);
    for member in 1..=3 {
        make_snapshot(members, member);
        progress();
    }
    for member in 1..=3 {
        members.kill(member);
        add_unsynced_garbage(members, member);
    }
    members.start(1);
    members.start(3);
    progress();
    members.run_member_command(&["remove", "2"], &[]);
    // The others copy from a drained server, too.
    members.run_member_command(&["drain", "3"], &[]);
    wait_until("it is drained", || {
        get(members, 3, "/v1/config")["members"]
            .to_string()
            .contains("drains")
    });
    let copied = send(
        &[members.http(3)],
        "GET",
        "/v1/history/extract?entries=0.0.9.0",
        &[],
    );
    assert!(
        copied.status == 200 && !copied.body.is_empty(),
        "{copied:?}"
    );
    members.run_member_command(&["undrain", "3"], &[]);
    members.invite(4, &[]);
    members.start(4);
    wait_until_voter(members, 4);
    progress();
}

/// The start and the end of all grants in a server's history, by fence.
fn listed_grants(members: &Members, member: usize) -> BTreeMap<u64, (String, [i64; 2])> {
    let (mut grants, mut cursor) = (BTreeMap::new(), Some(String::new()));
    while let Some(suffix) = cursor {
        let page = get(
            members,
            member,
            &format!("/v1/history/grants?prefix=jobs/&limit=97{suffix}"),
        );
        assert_eq!(page["complete"], true, "{}", page["coverage"]);
        for grant in page["grants"].as_array().expect("a list") {
            let lock = grant["lock"].as_str().expect("a name").to_owned();
            let times = [&grant["began"], &grant["ended"]].map(millis_of);
            let earlier = grants.insert(grant["fence"].as_u64().expect("a fence"), (lock, times));
            assert_eq!(earlier, None, "no grant is listed twice");
        }
        cursor = page["cursor"].as_str().map(|it| format!("&cursor={it}"));
    }
    grants
}

#[test]
fn every_server_knows_who_held_and_who_waited_at_any_moment() {
    let mut members = Members::bootstrap(4);
    for member in [2, 3] {
        members.invite(member, &[]);
        members.start(member);
        wait_until_voter(&members, member);
    }
    let (servers, load) = ([1, 2, 3, 4].map(|it| members.http(it)), Load::default());
    assert_eq!(take(&members, waits::GATE), 200);
    let mut seen_waits = BTreeMap::new();
    let seen: BTreeMap<u64, Seen> = thread::scope(|scope| {
        scope.spawn(|| seen_waits = waits::run_waiter(&servers, &load));
        let start = |client| {
            scope.spawn({
                let (servers, load) = (&servers, &load);
                move || run_client(client, servers, load)
            })
        };
        let clients = Vec::from_iter((0..CLIENTS).map(start));
        let stop = StopOnDrop(&load);
        inject_faults(&mut members, &load);
        drop(stop);
        clients
            .into_iter()
            .flat_map(|it| it.join().expect("it ends"))
            .collect()
    });
    let fetched = members
        .process(4)
        .output()
        .contains("a snapshot from another server was stored");
    assert!(
        fetched,
        "server 4 lacks the log, so it must copy the history"
    );
    let is_whole = |member| get(&members, member, "/v1/history")["complete"] == true;
    wait_until("the gaps are filled", || {
        [1, 3, 4].into_iter().all(is_whole)
    });

    let listed = listed_grants(&members, 4);
    assert!(listed.keys().eq(seen.keys()), "{listed:?}\n{seen:?}");
    for ((lock, times), seen) in listed.values().zip(seen.values()) {
        let is_within = |time: i64, [from, to]: [i64; 2]| {
            (from - CLOCK_ERROR_MS..=to + CLOCK_ERROR_MS).contains(&time)
        };
        assert!(
            *lock == seen.lock
                && is_within(times[0], seen.began)
                && is_within(times[1], seen.ended),
            "{lock} {times:?} {seen:?}"
        );
    }
    // A server that answers alone vouches only for times before its last entry.
    assert_eq!(take(&members, "last"), 200);
    assert!([1, 3, 4].into_iter().all(is_whole));
    assert_holders_at_random_moments(&members, &listed);
    waits::assert_waits_at_random_moments(&members, &seen_waits);
}

/// Stops the clients, also if the test fails.
struct StopOnDrop<'a>(&'a Load);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.stops.store(true, Relaxed);
    }
}

/// Half of the moments are anywhere, which includes the outages. The others are at the edges of grants.
fn assert_holders_at_random_moments(members: &Members, listed: &BTreeMap<u64, (String, [i64; 2])>) {
    let edges = BTreeSet::from_iter(listed.values().flat_map(|(_, times)| *times));
    let (edges, mut rng) = (
        Vec::from_iter(edges),
        Rng::new(Seed::new(crate::kill::seed())),
    );
    let mut servers =
        [1, 3, 4].map(|it| Http::connect(members.http(it), PATIENCE).expect("it listens"));
    for number in 0..MOMENTS {
        let moment = match number % 2 {
            0 => edges[0] + rng.below((edges[edges.len() - 1] - edges[0]) as u64) as i64,
            _ => edges[rng.below(edges.len() as u64) as usize] - rng.below(2) as i64,
        };
        let lock = format!("jobs/{}", rng.below(7));
        let holds = |(name, [began, ended]): &(String, [i64; 2])| {
            *name == lock && (*began..*ended).contains(&moment)
        };
        let expected = Vec::from_iter(
            listed
                .iter()
                .filter(|(_, it)| holds(it))
                .map(|(fence, _)| *fence),
        );
        let at = jiff::Timestamp::from_millisecond(moment).expect("a time");
        // Each server has applied all releases, since it has answered a linearizable read.
        let target = format!("/v1/history/grants?lock={lock}&at={at:.3}&stale=true");
        for server in &mut servers {
            let answer = server
                .request("GET", &target, &[], PATIENCE)
                .expect("it answers")
                .json();
            let grants = answer["grants"].as_array().expect("a list").iter();
            let found = Vec::from_iter(grants.map(|it| it["fence"].as_u64().expect("a fence")));
            assert_eq!(
                (found, &answer["complete"]),
                (expected.clone(), &true.into()),
                "{target}"
            );
        }
    }
}

/// Makes a snapshot, which commits the history.
fn make_snapshot(members: &Members, member: usize) {
    let answer = send(&[members.http(member)], "GET", "/v1/snapshot", &[]);
    assert_eq!(answer.status, 200, "{answer:?}");
}

fn take(members: &Members, lock: &str) -> u16 {
    send(
        &[members.http(1)],
        "POST",
        &format!("/v1/locks/{lock}?ttl=1h"),
        &[],
    )
    .status
}

#[test]
fn a_nearly_full_disk_costs_no_event_and_no_lock() {
    with_small_disks(
        "history::a_nearly_full_disk_costs_no_event_and_no_lock",
        || {
            let mut members = Members::new(1);
            let _disk = SmallDisk::mount(&members.data(1), "400m");
            members.start_all();
            assert_eq!(take(&members, "before"), 200);
            make_snapshot(&members, 1);
            let ballast = fs::File::create(members.data(1).join("ballast")).expect("there is room");
            rustix::fs::fallocate(&ballast, rustix::fs::FallocateFlags::empty(), 0, 300 << 20)
                .expect("there is room");
            wait_until("the server notices", || {
                get(&members, 1, "/v1/server")["history_short_of_space"] == true
            });
            assert_eq!(take(&members, "after"), 200);
            let answer = get(&members, 1, "/v1/history");
            assert_eq!(answer["complete"], true, "{answer}");
            assert_eq!(
                answer["events"].as_array().map(Vec::len),
                Some(2),
                "{answer}"
            );
            let report = run_tenure(&members, &[1], &["doctor"]).stdout;
            assert!(
                String::from_utf8_lossy(&report)
                    .contains("the history of server 1 has no room to grow")
            );
        },
    );
}

fn run_tenure(members: &Members, servers: &[usize], words: &[&str]) -> std::process::Output {
    let endpoints = Vec::from_iter(servers.iter().map(|it| members.client(*it).to_string()));
    let mut command = std::process::Command::new(tenure());
    command
        .args(words)
        .args(["--endpoints", &endpoints.join(",")])
        .output()
        .expect("it runs")
}

#[test]
fn a_server_whose_history_can_not_be_opened_serves_locks() {
    let mut members = Members::bootstrap(1);
    assert_eq!(take(&members, "before"), 200);
    make_snapshot(&members, 1);
    members.kill(1);
    fs::write(members.data(1).join("history/manifest"), "garbage").expect("there is room");
    members.start(1);
    assert_eq!(take(&members, "after"), 200);
    let mut http = Http::connect(members.http(1), PATIENCE).expect("it listens");
    let refused = http
        .request("GET", "/v1/history", &[], PATIENCE)
        .expect("it answers");
    assert_eq!(
        (refused.status, &refused.json()["code"]),
        (503, &"not-ready".into())
    );
    let doctor = std::process::Command::new(tenure())
        .args(["doctor", "--endpoints", &members.client(1).to_string()])
        .output();
    let report = String::from_utf8(doctor.expect("it runs").stdout).expect("it is text");
    assert!(report.contains("server 1 keeps no history"), "{report}");
    wait_until("it says why", || {
        members.output().contains("its manifest is damaged")
    });
}

#[test]
fn a_file_that_could_not_be_read_for_a_while_is_no_lasting_gap() {
    let members = Members::bootstrap(1);
    assert_eq!(take(&members, "before"), 200);
    make_snapshot(&members, 1);
    let segment = members.data(1).join("history/zone-0-0000000000");
    let (hidden, has_lost) = (members.path().join("hidden"), |count: usize| {
        let metrics = send(&[members.http(1)], "GET", "/metrics", &[]).body;
        metrics.contains(&format!("gaps{{state=\"lost\"}} {count}"))
    });
    fs::rename(&segment, &hidden).expect("it can be moved");
    assert_eq!(get(&members, 1, "/v1/history")["complete"], false);
    wait_until("the gap is reported", || has_lost(1));
    fs::rename(&hidden, &segment).expect("it can be moved");
    wait_until("the gap is gone", || has_lost(0));
}

#[test]
fn the_time_between_a_backup_and_its_restore_is_a_gap_also_with_the_old_history() {
    let mut old = Members::bootstrap(1);
    assert_eq!(take(&old, "early"), 200);
    let (backup, endpoint) = (old.path().join("backup"), old.client(1).to_string());
    let saved = std::process::Command::new(tenure())
        .args(["snapshot", "save", "--endpoints", &endpoint])
        .arg(&backup)
        .output();
    assert!(saved.expect("it runs").status.success());
    assert_eq!(take(&old, "late"), 200);
    let late = get(&old, 1, "/v1/history?lock=late")["events"][0]["time"].clone();
    assert_eq!(take(&old, "last"), 200);
    old.signal(1, Signal::TERM);
    old.wait_for_exit(1);

    let mut new = Members::restored(1, &backup, &old.path().join("token.key"));
    let question = format!("/v1/history/grants?at={}", late.as_str().expect("a time"));
    assert_eq!(get(&new, 1, &question)["complete"], false);
    new.kill(1);
    let folder = new.data(1).join("history");
    drop(fs::remove_dir_all(&folder)); // it may not exist yet
    fs::rename(old.data(1).join("history"), folder).expect("it can be moved");
    new.start(1);
    assert_eq!(get(&new, 1, &question)["complete"], false);
    let events = get(&new, 1, "/v1/history")["events"].clone();
    assert_eq!(
        events[2]["lock"], "last",
        "a server that stops writes its last events"
    );
}

#[test]
fn the_command_line_asks_the_other_servers_if_one_lacks_the_history() {
    with_small_disks(
        "history::the_command_line_asks_the_other_servers_if_one_lacks_the_history",
        || {
            let mut members = Members::new(3);
            let _disk = SmallDisk::mount(&members.data(1), "800m");
            members.start_all();
            assert_eq!(take(&members, "first"), 200);
            let free = rustix::fs::statvfs(members.data(1)).expect("it is mounted");
            let ballast = fs::File::create(members.data(1).join("ballast")).expect("there is room");
            let len = free.f_bavail * free.f_frsize - (90 << 20);
            rustix::fs::fallocate(&ballast, rustix::fs::FallocateFlags::empty(), 0, len)
                .expect("there is room");
            wait_until("it stops recording", || {
                members.output().contains("records no history")
            });
            assert_eq!(take(&members, "second"), 200);
            make_snapshot(&members, 1);
            wait_until("it has a gap", || {
                get(&members, 1, "/v1/history")["complete"] == false
            });
            let output = run_tenure(&members, &[1, 2, 3], &["history", "--from=1h"]);
            let [rows, notes] =
                [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
            assert!(
                rows.contains("second") && !notes.contains("incomplete"),
                "{rows}{notes}"
            );
        },
    );
}
