use super::{ClusterFindings, run_checks};
use crate::commands::admin::doctor::{Check, Severity};
use crate::connect::cluster_status::ClusterState;
use bytes::BytesMut;
use serde_json::{Value, json};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use tenure_rt::net::{Dialer, Listener};
use tenure_rt::{block_on, spawn};
use tenure_server::bodies::ServerErrorKind;
use tenure_server::client::{HttpRequest, send_to_host};

/// Three servers without problems, and their shared data.
fn healthy_reports() -> Value {
    let server = |id: u64| {
        json!({
            "id": id, "http": format!("h{id}:7600"), "location": "", "role": "voter",
            "status": {
                "id": id, "peer": format!("h{id}:7602"), "version": "0.1.0", "program_level": 3, "state": "follower", "leader": 1,
                "uptime_ms": 7_200_000, "clock_ms": 1_000_000_000 + id, "change": 7, "hash": "abcd", "epoch": 1,
                "decided": 500, "applied": 500, "elections_won": 1, "locks": 3, "sync_ms": 0.5,
                "recent_sync_ms": 1.5, "longest_round_ms": id, "token_key": "k3y", "connections_max": 24_000,
                "disk": { "free_bytes": 1_u64 << 40, "full": false },
            },
        })
    };
    let member = |id: u64| json!({ "id": id, "peer": format!("h{id}:7602"), "role": "voter" });
    let used = json!({ "locks": 80, "tickets": 20, "sessions": 5 });
    json!({
        "servers": [server(1), server(2), server(3)],
        "config": {
            "members": [member(1), member(2), member(3)],
            "members_min": 0,
            "zones": [{ "id": 0, "name": "default", "locks": 1000, "tickets": null, "sessions": null, "used": used }],
        },
        "locks": [{ "lock": "a", "waiting": 2, "holders": [holder(3_600_000, Some(20_000))] }],
        "moved": [],
        "bounds": [{ "name": "permissions", "used": 89, "max": 100 }],
        "users": [{ "user": "ci", "rights": [], "api_keys": [{ "hash": "ab", "remaining_ms": 9_000_000_000_u64 }] }],
    })
}

fn holder(held_ms: u64, remaining_ms: Option<u64>) -> Value {
    json!({ "holder": "cron", "user": "ci", "owner": "db", "fence": 17, "held_ms": held_ms, "remaining_ms": remaining_ms })
}

fn checks(reports: &Value) -> Vec<Check> {
    let of = |name: &str| reports[name].clone();
    let servers = json!({ "servers": of("servers") });
    run_checks(&ClusterFindings {
        servers: ClusterState::merge(vec![
            serde_json::from_value(servers).expect("they are servers"),
        ]),
        elapsed: Duration::from_millis(20),
        config: serde_json::from_value(of("config")).expect("it is one"),
        locks: serde_json::from_value(of("locks")).expect("they are locks"),
        changed_addresses: serde_json::from_value(of("moved")).expect("it is a list"),
        bounds: serde_json::from_value(of("bounds")).expect("they are bounds"),
        users: serde_json::from_value(of("users")).expect("they are users"),
    })
}

/// The results without those that report no problem.
fn problems(reports: &Value) -> Vec<Check> {
    let checks = checks(reports).into_iter();
    checks
        .filter(|check| check.state != Severity::Good)
        .collect()
}

#[test]
fn a_healthy_cluster_is_reported_as_healthy() {
    assert_eq!(problems(&healthy_reports()), []);
    let good: Vec<String> = checks(&healthy_reports())
        .into_iter()
        .map(|check| check.what)
        .collect();
    let disks = "all have free space; the slowest sync takes 1.5 ms".to_owned();
    assert!(good.contains(&disks), "{good:?}");
    let rounds = "the longest recent round of a server took 3.0 ms".to_owned();
    assert!(good.contains(&rounds), "{good:?}");
}

/// A change of what the servers report, the expected state and text of the first result, and words
/// of its cause and of what to do.
type Fault = (
    &'static str,
    Value,
    Severity,
    &'static str,
    &'static str,
    &'static str,
);

/// A server that only returns this error.
fn down_server(error: &str) -> Value {
    json!({ "id": 2, "http": "h2:7600", "role": "voter", "error": error })
}

/// The error of a request to a port at which another program listens.
fn error_of_other_program() -> io::Error {
    let answer = block_on(async {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let program = Listener::bind(any).await.expect("a port is free");
        let address = program.local_addr().expect("it listens").to_string();
        drop(spawn(async move {
            let mut stream = program.accept().await.0.handshake().await.expect("no TLS");
            drop(stream.read(&mut BytesMut::new()).await);
            drop(stream.write_all(&mut BytesMut::from("SSH-2.0\r\n")).await);
        }));
        send_to_host(&Dialer::PLAIN, &address, &HttpRequest::get("/v1/server")).await
    });
    answer
        .expect("there is a runtime")
        .expect_err("it is not HTTP")
}

#[rustfmt::skip]
fn faults() -> Vec<Fault> {
    use Severity::{Warning, Wrong};
    let other_program = error_of_other_program();
    let mut with_kind = down_server("any words");
    with_kind["error_kind"] = json!(ServerErrorKind::of(&other_program));
    let full = "/config/zones/0/used";
    let used = |locks: u64| json!({ "locks": locks, "tickets": 0, "sessions": 0 });
    let joining = json!({ "id": 3, "peer": "h3:7602", "next": { "ask": "voter" } });
    vec![
        ("/servers/1", down_server("Connection refused (os error 111)"), Wrong, "server 2 does not answer", "no program listens", "start it"),
        ("/servers/1", down_server("no answer within 1 s"), Wrong, "server 2 does not answer", "hangs", "firewall"),
        ("/servers/1", down_server("No route to host (os error 113)"), Wrong, "server 2 does not answer", "machine is down", "member set 2 peer="),
        ("/servers/1", down_server("Network is unreachable (os error 101)"), Wrong, "server 2 does not answer", "machine is down", "member set 2 peer="),
        ("/servers/1", down_server("failed to lookup address information"), Wrong, "server 2 does not answer", "can't be resolved", "member set 2 http="),
        ("/servers/1", down_server("the answer is no HTTP with JSON in it"), Wrong, "server 2 does not answer", "another program", "member set 2 http="),
        ("/servers/1", down_server(&other_program.to_string()), Wrong, "server 2 does not answer", "another program", "member set 2 http="),
        ("/servers/1", with_kind, Wrong, "server 2 does not answer", "another program", "member set 2 http="),
        ("/servers/1", down_server("503 it waits for server 3"), Wrong, "server 2 does not answer", "it waits for server 3", "log"),
        ("/servers/2/status/id", json!(1), Wrong, "server 3 does not answer", "h3:7600: server 1 answers at its address", "member remove 3"),
        ("/servers/2/status/version", json!("0.2.0"), Warning, "the servers run different versions", "0.2.0 (level 3): server 3", "finish the upgrade"),
        ("/servers/2/status/program_level", json!(null), Warning, "the servers run different versions", "0.1.0: server 3", "finish the upgrade"),
        ("/servers/2/status/level", json!(2), Warning, "the cluster still uses level 2", "all members", "upgrade the other members"),
        ("/servers/1", down_server("it belongs to another cluster, ab"), Wrong, "server 2 does not answer", "another cluster", "restored"),
        ("/servers/2/status/token_key", json!("0ther"), Wrong, "server 3 has another token key", "refuses the tokens", "copy the token_key"),
        ("/config/members/1/drains", json!(true), Warning, "server 2 is draining", "operator", "member undrain 2"),
        ("/config/members/2", joining, Warning, "server 3 waits for an operator's approval", "invitation", "member approve 3"),
        ("/servers/1/status/refuses", json!("it is about to stop"), Wrong, "server 2 grants no new locks", "about to stop", "log"),
        ("/servers/1/status/connections_max", json!(300), Warning, "server 2 accepts only 300 connections", "open files", "LimitNOFILE"),
        ("/servers/1/status/certificate_remaining_ms", json!(950_400_000), Warning, "the certificate of server 2 expires in 11 days", "refuse", "renew tls.crt"),
        ("/servers/1/status/certificate_remaining_ms", json!(0), Wrong, "the certificate of server 2 has expired", "refuse", "renew tls.crt"),
        ("/users/0/api_keys/0/revoked", json!(true), Warning, "user ci has no working API key", "token key", "tenure user key 'ci'"),
        ("/users/0/api_keys/0/remaining_ms", json!(0), Warning, "user ci has no working API key", "expired", "tenure user rm 'ci'"),
        ("/bounds/0/used", json!(90), Warning, "the configuration has 90 of at most 100 permissions", "refused", "pattern"),
        ("/users/0/api_keys", json!([{ "hash": "cd", "id": "cd", "idle_ms": 5000, "refused": true }, { "remaining_ms": 9 }]), Warning, "a client of ci sends an expired API key", "key cd", "tenure user extend-key cd"),
        ("/users/0/rights", json!([{ "verb": "backup" }]), Warning, "no server knows of a backup", "permission", "snapshot save"),
        ("/servers/1/status/disk/free_inodes", json!(7), Warning, "the disk of server 2 is short of inodes: 7 free", "each file", "df -i"),
        ("/servers/1/status/disk", json!({ "free_inodes": 0, "full": true }), Wrong, "the disk of server 2 is short of inodes: 0 free", "refuses", "df -i"),
        ("/servers/1/status/history_evicted_bytes", json!(8192), Warning, "the history of server 2 was cut short by 8 KiB", "nearly full", "filled"),
        ("/servers/1/status/faults", json!({ "clock": 2 }), Warning, "server 2 found a wrong clock, 2 times", "leases", "clock"),
        ("/servers/1/status/faults", json!({ "lost_data": 1 }), Warning, "server 2 found that another server lost data", "older state", "member replace"),
        ("/servers/1/status/faults", json!({ "snapshot": 1 }), Warning, "server 2 failed to store a snapshot", "disk", "log"),
        ("/servers/2/status/leader", Value::Null, Wrong, "server 3 knows no leader, but server 1 leads", "majority", "network"),
        ("/servers/2/status/leader", json!(3), Wrong, "the servers report different leaders", "election", "network"),
        ("/config/members_min", json!(4), Wrong, "3 servers answer, and new locks need 4", "members_min", "members_min=0"),
        ("/servers/0/status/elections_won", json!(90), Warning, "92 elections in 2 h", "loses its leader", "sync times"),
        ("/servers/0/status/decided", json!(20_500), Warning, "server 1 is 20000 entries behind", "catching up", "disk"),
        ("/servers/1/status/hash", json!("dcba"), Wrong, "the servers have different histories of one cluster", "dcba: server 2", "copied or restored"),
        ("/servers/1/status/change", json!(6), Warning, "some servers have an older configuration", "change 6", "run this again"),
        ("/config/members/1/peer", json!("h2 :7602"), Wrong, "the peer address of server 2 is invalid", "host names can't have", "member set 2 peer="),
        ("/moved", json!([[2, "h9:7602", "h2:7602"]]), Warning, "server 2 listens for other servers at h2:7602", "moved", "member set 2 peer=h2:7602"),
        ("/config/zones/0/state", json!("frozen"), Wrong, "zone default grants no new locks: it is frozen", "operator", "zone default state=open"),
        ("/config/freeze_ms", json!(7_200_000), Wrong, "the zones grant no new locks for another 2 h", "restore", "freeze=off"),
        ("/config/zones/0/state", json!("draining"), Wrong, "zone default grants no new locks: it is draining", "waiting clients", "state=open"),
        (full, used(1_000), Wrong, "the quota of zone default is used up: 1000 of 1000 locks", "refused", "zone default locks=N"),
        ("/config/zones/0/used/crowded_by", json!("the prefix ci/"), Warning, "zone default has little or no room for values", "ci/", "tenure ls PREFIX"),
        (full, used(900), Warning, "the quota of zone default is nearly used up: 900 of 1000 locks", "refused", "ls --zone default"),
        ("/locks/0/holders/0", holder(7_200_000, None), Warning, "2 clients wait for a, which cron (user ci, owner db) has held for 2 h", "no ttl", "force-unlock a --fence 17"),
        ("/users/0/api_keys/0", json!({ "remaining_ms": 950_400_000, "ends_soon": true }), Warning, "an API key of ci expires in 11 days", "servers refuse", "tenure user key 'ci'"),
        ("/servers/1/status/clock_ms", json!(1_000_003_021_u64), Warning, "server 2 is 3 s ahead of the others", "logs", "chrony"),
        ("/servers/1/status/clock_ms", json!(999_997_000), Warning, "server 2 is 2 s behind the others", "logs", "chrony"),
        ("/servers/1/status/disk/full", json!(true), Wrong, "the disk of server 2 is full", "refuses new locks", "free space"),
        ("/servers/1/status/disk/free_bytes", json!(5 << 20), Warning, "the disk of server 2 is nearly full: 5 MiB free", "snapshots", "free space"),
        ("/servers/1/status/longest_round_ms", json!(340.2), Warning, "server 2 answered nothing for 340 ms in the last two minutes", "election", "free core"),
        ("/servers/1/status/recent_sync_ms", json!(150.0), Warning, "the disk of server 2 is slow: a sync takes 150.0 ms", "majority", "iostat"),
    ]
}

#[test]
fn each_fault_is_named_with_its_cause_and_what_to_do() {
    for (pointer, value, state, summary, cause, act) in faults() {
        let mut reports = healthy_reports();
        match reports.pointer_mut(pointer) {
            Some(known) => *known = value,
            None => {
                let (pointer, field) = pointer.rsplit_once('/').expect("it is in something");
                reports.pointer_mut(pointer).expect("it is there")[field] = value;
            }
        }
        let found = problems(&reports);
        let first = found
            .first()
            .unwrap_or_else(|| panic!("nothing: {summary}"));
        assert_eq!(first.state, state, "{first:?}");
        assert!(first.what.starts_with(summary), "{summary}: {first:?}");
        assert!(first.why.contains(cause), "{cause}: {first:?}");
        assert!(first.act.contains(act), "{act}: {first:?}");
    }
}

#[test]
fn the_latest_backup_of_any_server_counts() {
    let mut reports = healthy_reports();
    reports["users"][0]["rights"] = json!([{ "verb": "backup" }]);
    reports["servers"][0]["status"]["last_backup_ms"] = json!(1_000_000_001 - 27 * 3_600_000);
    let old = &problems(&reports)[0].what;
    assert!(old.starts_with("the last backup was saved 27 h"), "{old}");
    reports["servers"][2]["status"]["last_backup_ms"] = json!(999_000_000);
    assert_eq!(problems(&reports), []);
    reports["servers"][2]["status"].take();
    assert!(!problems(&reports).iter().any(|it| it.group == "backups"));
}

#[test]
fn a_replacement_is_advised_only_with_a_majority() {
    for error in ["Connection refused", "no answer within 1 s"] {
        let mut reports = healthy_reports();
        reports["servers"][1] = down_server(error);
        assert!(
            problems(&reports)[0]
                .act
                .ends_with("tenure member replace 2")
        );
        reports["servers"][2]["status"].take();
        reports["config"] = json!({});
        let advice = &problems(&reports)[0].act;
        assert!(advice.ends_with("until a majority runs"), "{advice}");
    }
}

/// Any user chooses the name of a lock, and an operator pastes the command.
#[test]
fn the_name_of_a_stuck_lock_is_one_word_of_the_advised_command() {
    let mut reports = healthy_reports();
    reports["locks"][0]["lock"] = json!("a; $(b)");
    reports["locks"][0]["holders"][0] = holder(7_200_000, None);
    let advice = &problems(&reports)[0].act;
    assert!(advice.contains("unlock 'a; $(b)' --fence 17"), "{advice}");
}

/// The server that waits for approval hears no other server, so it knows no leader.
#[test]
fn a_server_that_waits_for_approval_is_no_network_fault() {
    let mut reports = healthy_reports();
    reports["config"]["members"][2]["next"] = json!({ "ask": "voter" });
    reports["servers"][2]["status"]["leader"] = Value::Null;
    let found: Vec<String> = problems(&reports)
        .into_iter()
        .map(|check| check.what)
        .collect();
    assert_eq!(found, ["server 3 waits for an operator's approval"]);
}

/// Server 1 hears no other server. The command asks both sides.
#[test]
fn a_server_that_is_cut_off_is_distinguished_from_a_cluster_without_a_leader() {
    let view = |down: &[usize]| {
        let mut reports = json!({ "servers": healthy_reports()["servers"] });
        for index in down {
            let server = &mut reports["servers"][*index];
            (server["status"], server["error"]) = (Value::Null, json!("no answer within 1 s"));
        }
        reports
    };
    let mut alone = view(&[1, 2]);
    alone["servers"][0]["status"]["leader"] = Value::Null;
    let mut others = view(&[0]);
    for index in [1, 2] {
        others["servers"][index]["status"]["leader"] = json!(2);
    }
    let views = [alone, others].map(|view| serde_json::from_value(view).expect("it is one"));
    let found = ClusterFindings {
        servers: ClusterState::merge(views.into()),
        elapsed: Duration::from_secs(1),
        config: super::ConfigBody::default(),
        locks: Vec::new(),
        changed_addresses: Vec::new(),
        users: Vec::new(),
        bounds: Vec::new(),
    };
    let bad = run_checks(&found).into_iter();
    let bad = bad.filter(|check| check.state != Severity::Good);
    let bad: Vec<String> = bad.map(|check| check.what).collect();
    assert_eq!(bad, ["server 1 knows no leader, but server 2 leads"]);
}

#[test]
fn it_is_said_how_many_may_still_fail() {
    let without = |count: usize| {
        let mut reports = healthy_reports();
        if count > 1 {
            reports["config"] = json!({}); // no majority confirms it
        }
        for index in 0..count {
            reports["servers"][index] = down_server("gone");
            reports["servers"][index]["id"] = json!(index + 1);
        }
        let found = problems(&reports).into_iter();
        found
            .map(|check| (check.state, check.what))
            .collect::<Vec<_>>()
    };
    let one = without(1);
    let spare = "2 of 3 voters answer, and no more may fail".to_owned();
    assert!(one.contains(&(Severity::Warning, spare)), "{one:?}");
    let two = without(2);
    let lost = "1 of 3 voters answer, and 2 are needed".to_owned();
    assert!(two.contains(&(Severity::Wrong, lost)), "{two:?}");
}

/// A single clock cannot be compared.
#[test]
fn one_clock_agrees_with_itself() {
    let mut reports = healthy_reports();
    reports["servers"]
        .as_array_mut()
        .expect("it is a list")
        .truncate(1);
    assert!(!checks(&reports).iter().any(|check| check.group == "clocks"));
}

/// Such a server reports only the average duration of syncs, and not its token key.
#[test]
fn a_server_of_an_earlier_version_is_not_blamed_for_it() {
    let mut reports = healthy_reports();
    let status = reports["servers"][1]["status"]
        .as_object_mut()
        .expect("it is one");
    for field in [
        "recent_sync_ms",
        "longest_round_ms",
        "token_key",
        "connections_max",
        "peer",
    ] {
        status.remove(field);
    }
    assert_eq!(problems(&reports), []);
}

#[test]
fn a_rotation_is_named_with_its_next_step_and_the_servers_that_missed_one() {
    let old = ("old", None);
    let added = ("old+new", Some("added"));
    let swapped = ("new+old", Some("swapped"));
    let new = ("new", None);
    let lacks = |id| format!("server {id} lacks the newest token key file");
    let rotated = |how| format!("the token key is being rotated: all servers {how} the new key");
    for (keys, expected) in [
        ([old, added, old], vec![lacks(1), lacks(3)]),
        ([added; 3], vec![rotated("accept")]),
        ([swapped, added, added], vec![lacks(2), lacks(3)]),
        ([swapped; 3], vec![rotated("sign with")]),
        ([new, swapped, swapped], vec![lacks(2), lacks(3)]),
        ([new; 3], vec![]),
    ] {
        let mut reports = healthy_reports();
        for (at, (token_key, rotation)) in keys.into_iter().enumerate() {
            let status = &mut reports["servers"][at]["status"];
            status["token_key"] = json!(token_key);
            status["rotation"] = json!(rotation);
        }
        let named: Vec<String> = problems(&reports)
            .into_iter()
            .map(|check| check.what)
            .collect();
        assert_eq!(named, expected);
    }
}

#[test]
fn elections_and_stalls_get_the_advice_of_a_higher_election_timeout() {
    for (timeout_ms, stall_ms, count, advised) in [
        (Some(150), 3, 1, Some("1s")),
        (Some(150), 1_200, 2, Some("3s")),
        (Some(1_000), 500, 1, Some("2s")),
        (Some(1_000), 9_000, 2, Some("5s")),
        (Some(5_000), 9_000, 2, None),
        (None, 500, 2, None),
    ] {
        let mut reports = healthy_reports();
        reports["config"]["election_timeout_ms"] = json!(timeout_ms);
        reports["servers"][0]["status"]["elections_won"] = json!(90);
        reports["servers"][1]["status"]["longest_round_ms"] = json!(stall_ms);
        let found = problems(&reports);
        assert_eq!(found.len(), count, "{timeout_ms:?}, {stall_ms}");
        for check in found {
            let advice = check.act.split_once("election_timeout=");
            assert_eq!(advice.map(|(_, rest)| &rest[..2]), advised);
        }
    }
}
