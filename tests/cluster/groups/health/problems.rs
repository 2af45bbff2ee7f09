//! Causes the problem of each alert rule. `doctor` must report it, and the rule must fire.

use super::*;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use rustix::fs::{FallocateFlags, fallocate, fstatvfs};
use std::collections::BTreeSet;
use std::fs::{self, File};
use tenure_rt::clock;
use tenure_tests::network::in_network_namespace;
use tenure_tests::small_disk::{SmallDisk, with_small_disks};

/// Rules about the requests of clients, of which `doctor` knows nothing. `alerts_test.yml` has them.
const WITHOUT_CHECK: [&str; 3] = ["TenureFull", "TenureRefuses", "TenureWrongProofs"];

/// The rule that a test is about.
#[derive(Clone, Copy)]
struct Alert {
    name: &'static str,
    test: &'static str,
}

impl Alert {
    /// Checks `doctor`, and the rule on the scrapes of these servers.
    fn assert_reported(self, groups: &Groups, servers: Range<usize>) {
        self.assert_in_doctor(groups);
        self.assert_fires(&Scrapes::default(), || {
            Scrapes::take(groups, servers.clone(), None)
        });
    }

    /// Like [`Self::assert_reported`], for servers that require keys.
    fn assert_reported_to(self, bearer: &str, groups: &Groups, servers: Range<usize>) {
        self.assert_in_doctor(groups);
        let scrape = || Scrapes::take(groups, servers.clone(), Some(bearer));
        self.assert_fires(&Scrapes::default(), scrape);
    }

    fn assert_in_doctor(self, groups: &Groups) {
        wait_until("doctor reports it", || {
            let problems = groups.doctor_problems();
            println!("{problems:?}");
            problems.iter().any(|it| it["alert"] == self.name)
        });
    }

    /// `before` has the counters from before the problem.
    fn assert_fires(self, before: &Scrapes, scrape: impl Fn() -> Scrapes) {
        let rule = Rules::only(self.name);
        wait_until("the rule fires", || {
            let phases = [
                Phase::minutes(3, before.clone()),
                Phase::hours(27, scrape()),
            ];
            rule.fired_during(&phases) == [self.name]
        });
    }

    /// Runs `body` with a single server on a disk in memory, which has these options of `mount`.
    fn on_small_disk(self, size: &str, body: impl FnOnce(&Groups)) {
        with_small_disks(self.test, || {
            let groups = Groups::without_servers(Machines::Loopback(Vec::new()), tenure(), &[]);
            let _disk = SmallDisk::mount(&groups.data(HOME), size);
            body(&groups.with_home());
        });
    }

    /// Runs `body` with three servers whose connections can be cut.
    fn in_network(self, body: impl FnOnce(&Groups)) {
        in_network_namespace(self.test, || {
            let mut groups = Groups::home_on(Machines::plain(), tenure(), &[]);
            groups.add_two_home_servers();
            body(&groups);
        });
    }
}

fn add_prometheus_user(groups: &Groups) -> String {
    groups.add_bearer("prometheus --allow read+* --zone *")
}

/// Fills the disk of the first server, except for about this many bytes. The server may take some meanwhile.
fn leave_free(groups: &Groups, bytes: u64) {
    const STEP: u64 = 1 << 20;
    let ballast = File::create(groups.data(HOME).join("ballast")).expect("there is room");
    for offset in (0..).step_by(STEP as usize) {
        let disk = fstatvfs(&ballast).expect("it is mounted");
        let has_room = disk.f_bavail * disk.f_frsize > bytes;
        if !has_room || fallocate(&ballast, FallocateFlags::empty(), offset, STEP).is_err() {
            break;
        }
    }
}

/// Makes this many entries of the log.
fn write_entries(groups: &Groups, count: usize) {
    let mut http = Http::connect(groups.http(HOME), PATIENCE).expect("it listens");
    for value in 0..count {
        let target = format!("/v1/locks/a:write?value={value}");
        let answer = http.request("POST", &target, &[], PATIENCE);
        assert_eq!(answer.expect("it answers").status, 200);
    }
}

fn server_down(alert: Alert) {
    let mut groups = Groups::three(&[]);
    groups.servers[2].kill();
    alert.assert_reported(&groups, 0..3);
}

/// The server is also gone from Prometheus' targets.
fn member_silent(alert: Alert) {
    let mut groups = Groups::three(&[]);
    groups.servers[2].kill();
    alert.assert_reported(&groups, 0..2);
}

fn voter_missing(alert: Alert) {
    let groups = Groups::three(&[]);
    groups.operate(HOME, "member demote 3");
    alert.assert_reported(&groups, 0..3);
}

fn no_leader(alert: Alert) {
    let mut groups = Groups::three(&[]);
    groups.servers[1].kill();
    groups.servers[2].kill();
    alert.assert_reported(&groups, 0..3);
}

fn gives_no_locks(alert: Alert) {
    let mut groups = Groups::three(&[]);
    groups.operate(HOME, "config set members_min=3");
    groups.servers[2].kill();
    alert.assert_reported(&groups, 0..3);
}

fn cut_off(alert: Alert) {
    alert.in_network(|groups| {
        groups.machines.network().isolate(machines::namespace_of(2));
        alert.assert_reported(groups, 0..3);
    });
}

fn config_differs(alert: Alert) {
    alert.in_network(|groups| {
        groups.machines.network().isolate(machines::namespace_of(2));
        wait_until("the zone is made", || {
            groups.send(HOME, "PUT /v1/zones/late", &[]).status == 200
        });
        alert.assert_reported(groups, 0..3);
    });
}

fn server_refuses(alert: Alert) {
    alert.in_network(|groups| {
        groups.operate(HOME, "config set members_min=3");
        let network = groups.machines.network();
        network.separate(machines::namespace_of(1), machines::namespace_of(2));
        alert.assert_reported(groups, 0..3);
    });
}

fn drained(alert: Alert) {
    let groups = Groups::three(&["--require-keys"]);
    let bearer = add_prometheus_user(&groups);
    groups.operate(HOME, "member drain 3");
    alert.assert_reported_to(&bearer, &groups, 0..3);
}

fn elections(alert: Alert) {
    let groups = Groups::three(&[]);
    let before = Scrapes::take(&groups, 0..3, None);
    for round in 1..=7 {
        groups.operate(HOME, &format!("member transfer {}", 1 + round % 3));
    }
    alert.assert_in_doctor(&groups);
    alert.assert_fires(&before, || Scrapes::take(&groups, 0..3, None));
}

fn behind(alert: Alert) {
    let mut groups = Groups::with_preloads(&["slow_disk.c", "paused_thread.c"]);
    let observer = groups.add_member("observer");
    File::create(groups.data(observer).with_extension("main")).expect("there is room");
    write_entries(&groups, 10_100);
    alert.assert_reported(&groups, 0..2);
}

/// A snapshot finds no inode.
fn fault(alert: Alert) {
    alert.on_small_disk("2g,nr_inodes=100", |groups| {
        let before = Scrapes::take(groups, 0..1, None);
        write_entries(groups, 1);
        let mut names = (0..).map(|number| groups.data(HOME).join(format!("other-{number}")));
        while names.next().is_some_and(|name| File::create(name).is_ok()) {}
        assert_ne!(groups.send(HOME, "GET /v1/snapshot", &[]).status, 200);
        alert.assert_in_doctor(groups);
        alert.assert_fires(&before, || Scrapes::take(groups, 0..1, None));
    });
}

fn slow_disk(alert: Alert) {
    let groups = Groups::with_preloads(&["slow_disk.c"]);
    fs::write(groups.data(HOME).with_extension("ms"), "30").expect("there is room");
    write_entries(&groups, 15);
    alert.assert_reported(&groups, 0..1);
}

fn stalls(alert: Alert) {
    let groups = Groups::with_preloads(&["slow_memory.c"]);
    let control = groups.data(HOME).with_extension("memory");
    File::create(&control).expect("there is room");
    // The request may be too late to succeed.
    drop(groups.try_send(HOME, "POST /v1/locks/a", &[]));
    fs::remove_file(control).expect("it is there");
    alert.assert_reported(&groups, 0..1);
}

fn upgrade_unfinished(alert: Alert) {
    let Some(release) = Release::built().pop() else {
        return;
    };
    let mut groups = Groups::home_on(Machines::Loopback(Vec::new()), &release.program(), &[]);
    groups.add_two_home_servers();
    groups.upgrade(HOME);
    alert.assert_reported(&groups, 0..3);
    // The servers that answer have one version, but the level does not rise.
    groups.upgrade(1);
    groups.servers[2].kill();
    alert.assert_reported(&groups, 0..3);
}

fn awaits_approval(alert: Alert) {
    let mut groups = Groups::home_only(&[]);
    groups.start_invited("member invite approve=true", "");
    alert.assert_reported(&groups, 0..1);
    let problems = groups.lasting_problems();
    assert!(
        problems.iter().all(|it| it["alert"] != "TenureServerDown"),
        "{problems:?}"
    );
}

fn wrong_address(alert: Alert) {
    let groups = Groups::home_only(&[]);
    groups.operate(HOME, "member set 1 peer=127.0.0.1:1");
    alert.assert_reported(&groups, 0..1);
}

fn few_connections(alert: Alert) {
    let mut groups = Groups::home_only(&[]);
    groups.servers[HOME].kill();
    let mut command = Command::new("prlimit");
    command.arg("--nofile=1024").arg(tenure());
    command.args([
        "serve",
        "--listen",
        &groups.http(HOME).to_string(),
        "--data",
    ]);
    groups.servers[HOME] = Process::start(command.arg(groups.data(HOME)));
    groups.wait_until_ready(HOME);
    alert.assert_reported(&groups, 0..1);
}

fn clocks_differ(alert: Alert) {
    let mut groups = Groups::with_preloads(&["shifted_clock.c"]);
    let shifted = groups.add_member("observer");
    let control = groups.data(shifted).with_extension("shift");
    std::os::unix::fs::symlink("60000", control).expect("there is room");
    alert.assert_reported(&groups, 0..2);
}

fn certificate_ends(alert: Alert) {
    let mut groups = Groups::home_only(&["--require-keys"]);
    let bearer = add_prometheus_user(&groups);
    groups.servers[HOME].kill();
    let key = KeyPair::generate().expect("there are random numbers");
    let mut params = CertificateParams::new(["locks.example".to_owned()]).expect("it is a host");
    params.not_after = date_time_ymd(1970, 1, 11) + clock::since_1970();
    let certificate = params.self_signed(&key).expect("it is whole");
    let folder = groups.folder.path();
    fs::write(folder.join("tls.crt"), certificate.pem()).expect("there is room");
    fs::write(folder.join("tls.key"), key.serialize_pem()).expect("there is room");
    let port = groups.http(HOME).port();
    let [http, client, peer] = [0, 1, 2].map(|it| format!("\"127.0.0.1:{}\"", port + it));
    let settings = format!(
        "data = \"0\"\ntls = \".\"\nrequire_keys = true\n[listen]\nhttp = {http}\nclient = {client}\npeer = {peer}\n"
    );
    fs::write(folder.join("tenure.toml"), settings).expect("there is room");
    let mut command = Command::new(tenure());
    command
        .args(["serve", "--config"])
        .arg(folder.join("tenure.toml"));
    groups.servers[HOME] = Process::start(&mut command);
    groups.wait_until_ready(HOME);
    alert.assert_reported_to(&bearer, &groups, 0..1);
}

fn keys_not_required(alert: Alert) {
    let mut groups = Groups::home_only(&["--require-keys"]);
    let bearer = add_prometheus_user(&groups);
    let open = groups.add_member("observer");
    groups.join_lines[open] =
        groups.join_lines[open].replace("--require-keys", "--no-require-keys");
    // Without TLS it reaches no peer, so its own log must have the user. It is ready before that write.
    wait_until("its log has the user", || {
        let log = fs::read(groups.data(open).join("wal/00000001.seg")).expect("it is there");
        text(&log).contains("prometheus")
    });
    groups.servers[open].signal(Signal::TERM);
    assert!(groups.servers[open].wait_for_exit(PATIENCE).success());
    groups.restart(open);
    alert.assert_reported_to(&bearer, &groups, 0..2);
}

/// Takes a step of a rotation at the first server alone.
fn rotate_at_home(groups: &mut Groups, step: &str) {
    let file = groups.data(HOME).join("token.key");
    groups.operate(HOME, &format!("token-key {step} {}", file.display()));
    groups.restart(HOME);
    groups.wait_until_ready(HOME);
}

fn token_keys_differ(alert: Alert) {
    let mut groups = Groups::home_only(&["--require-keys"]);
    let bearer = add_prometheus_user(&groups);
    groups.add_member("observer");
    rotate_at_home(&mut groups, "--add");
    alert.assert_reported_to(&bearer, &groups, 0..2);

    // A single server differs from its own file.
    let groups = Groups::home_only(&["--look-every", "50ms"]);
    fs::write(groups.data(HOME).join("token.key"), "12".repeat(32)).expect("there is room");
    alert.assert_reported(&groups, 0..1);
}

fn rotation_unfinished(alert: Alert) {
    let mut groups = Groups::home_only(&[]);
    rotate_at_home(&mut groups, "--add");
    alert.assert_reported(&groups, 0..1);
}

fn api_key_ends(alert: Alert) {
    let groups = Groups::home_only(&[]);
    groups.operate(HOME, "user add ci --ttl 5min");
    alert.assert_reported(&groups, 0..1);
}

/// First a key expires. Then another is lost with the token key.
fn user_without_key(alert: Alert) {
    let mut groups = Groups::home_only(&[]);
    groups.operate(HOME, "user add ci --ttl 1s");
    alert.assert_reported(&groups, 0..1);
    groups.operate(HOME, "user key ci");
    assert_eq!(groups.lasting_problems(), [Value::Null; 0]);
    let file = groups.data(HOME).join("token.key");
    fs::remove_file(&file).expect("it is there");
    let made = Command::new(tenure()).arg("token-key").arg(file).output();
    assert!(made.expect("it runs").status.success());
    groups.restart(HOME);
    groups.wait_until_ready(HOME);
    alert.assert_reported(&groups, 0..1);
    assert!(groups.operate(HOME, "user ls").0.contains("revoked"));
}

/// First there is no backup. Then the server's clock passes a day after one.
fn backup_old(alert: Alert) {
    let mut groups = Groups::with_preloads(&["shifted_clock.c"]);
    groups.operate(HOME, "user add backup --allow backup");
    alert.assert_reported(&groups, 0..1);
    groups.save_backup(HOME);
    groups.restart(HOME);
    groups.wait_until_ready(HOME);
    assert_eq!(groups.lasting_problems(), [Value::Null; 0]);
    let control = groups.data(HOME).with_extension("shift");
    std::os::unix::fs::symlink((27 * 3_600_000).to_string(), control).expect("there is room");
    alert.assert_reported(&groups, 0..1);
    // A backup with that time lies in the future when the clock is corrected.
    groups.save_backup(HOME);
    fs::remove_file(groups.data(HOME).with_extension("shift")).expect("it is there");
    alert.assert_reported(&groups, 0..1);
}

fn zone_closed(alert: Alert) {
    let groups = Groups::home_only(&[]);
    groups.operate(HOME, "zone default state=frozen");
    alert.assert_reported(&groups, 0..1);
}

/// Below level 7, a permission with a quota reaches no one who signs in.
fn faulty_trust_rule(alert: Alert) {
    let groups = Groups::home_only(&["--max-level", "6"]);
    groups.operate(HOME, "user allow ci lock+* --max-locks 1");
    let rule = "--issuer https://login.example --audience locks --claim groups=ci --name sub";
    let warnings = groups.operate(HOME, &format!("user trust ci {rule}")).1;
    assert!(warnings.contains("quota"), "{warnings}");
    alert.assert_reported(&groups, 0..1);
}

/// The bound of level 5 is reached sooner.
fn config_full(alert: Alert) {
    let groups = Groups::home_only(&["--max-level", "5"]);
    groups.add_permissions(231);
    alert.assert_reported(&groups, 0..1);
}

fn quota(alert: Alert) {
    let groups = Groups::home_only(&[]);
    groups.operate(HOME, "zone default locks=1");
    groups.operate(HOME, "acquire a --ttl 1h");
    alert.assert_reported(&groups, 0..1);
}

/// `doctor` reports it after ten minutes, so its own tests check that.
fn stuck_lock(alert: Alert) {
    let groups = Groups::home_only(&[]);
    let contend = |lock: &str, ttl: &str, waiters: usize| {
        groups.operate(HOME, &format!("acquire {lock} --ttl {ttl}"));
        for waiter in 0..waiters {
            let waits = format!("POST /v1/locks/{lock}?wait=1h&async=true");
            let key = format!("{lock}-{waiter}");
            assert_eq!(
                groups
                    .send(HOME, &waits, &[("Idempotency-Key", &key)])
                    .status,
                202
            );
        }
    };
    for busy in 0..10 {
        contend(&format!("busy-{busy}"), "1h", 2);
    }
    contend("stuck", "none", 1);
    alert.assert_fires(&Scrapes::default(), || Scrapes::take(&groups, 0..1, None));
}

fn disk_low(alert: Alert) {
    alert.on_small_disk("600m", |groups| alert.assert_reported(groups, 0..1));
}

fn few_inodes(alert: Alert) {
    alert.on_small_disk("2g,nr_inodes=500", |groups| {
        alert.assert_reported(groups, 0..1)
    });
}

fn disk_full(alert: Alert) {
    alert.on_small_disk("400m", |groups| {
        leave_free(groups, 0);
        let mut http = Http::connect(groups.http(HOME), PATIENCE).expect("it listens");
        let item = format!("{{\"data\":\"{}\"}}", "x".repeat(16_000));
        loop {
            http.send_request("POST", "/v1/queues/q/items", &[], &item)
                .expect("it listens");
            let answer = http.receive(Instant::now() + PATIENCE).expect("it answers");
            if answer.status != 200 {
                assert_eq!(answer.json()["code"], "disk-full");
                break;
            }
        }
        alert.assert_reported(groups, 0..1);
    });
}

fn history_cut_short(alert: Alert) {
    alert.on_small_disk("400m", |groups| {
        leave_free(groups, 80 << 20);
        groups.operate(HOME, "acquire a --ttl 1h");
        alert.assert_reported(groups, 0..1);
    });
}

fn no_history(alert: Alert) {
    let mut groups = Groups::home_only(&[]);
    groups.servers[HOME].kill();
    let history = groups.data(HOME).join("history");
    fs::create_dir_all(&history).expect("there is room");
    fs::write(history.join("manifest"), "damaged").expect("there is room");
    groups.restart(HOME);
    groups.wait_until_ready(HOME);
    alert.assert_reported(&groups, 0..1);
}

/// A server has lost its history, and has a wrong HTTP address of the other one.
fn history_gaps(alert: Alert) {
    let mut groups = Groups::home_only(&[]);
    groups.add_member("observer");
    groups.operate(HOME, "acquire a --ttl 1h");
    groups.operate(HOME, "member set 2 http=127.0.0.1:1");
    groups.save_backup(HOME);
    groups.servers[HOME].kill();
    fs::remove_dir_all(groups.data(HOME).join("history")).expect("it is there");
    groups.restart(HOME);
    groups.wait_until_ready(HOME);
    groups.operate(HOME, "acquire b --ttl 1h");
    alert.assert_reported(&groups, 0..1);
}

/// The job is that of the other group.
fn group_down(alert: Alert) {
    let mut groups = Groups::start(&[], 1);
    groups.servers[1].kill();
    alert.assert_reported(&groups, 1..2);
}

fn group_lags(alert: Alert) {
    let mut groups = Groups::start(&[], 1);
    groups.servers[1].kill();
    alert.assert_reported(&groups, 0..1);
}

fn move_stuck(alert: Alert) {
    let mut groups = Groups::home_only(&[]);
    groups.operate(HOME, "zone shop locks=1000");
    let _paused = groups.pause_move_to("perth", HOME);
    alert.assert_reported(&groups, 0..1);
}

fn zone_without_group(alert: Alert) {
    let mut groups = Groups::start(&[], 1);
    groups.servers[1].kill();
    groups.operate(HOME, "group forget perth");
    alert.assert_reported(&groups, 0..1);
}

/// Makes a test for each rule, from the function that causes its problem.
macro_rules! problems {
    ($($rule:literal: $cause:ident,)*) => {
        const TESTED: &[&str] = &[$($rule),*];

        mod reported {$(
            #[test]
            fn $cause() {
                if super::can_run_program("promtool") {
                    let test = concat!("groups::health::problems::reported::", stringify!($cause));
                    super::$cause(super::Alert { name: $rule, test });
                }
            }
        )*}
    };
}

problems! {
    "TenureApiKeyEnds": api_key_ends,
    "TenureAwaitsApproval": awaits_approval,
    "TenureBackupOld": backup_old,
    "TenureBehind": behind,
    "TenureCertificateEnds": certificate_ends,
    "TenureClocksDiffer": clocks_differ,
    "TenureConfigDiffers": config_differs,
    "TenureConfigFull": config_full,
    "TenureCutOff": cut_off,
    "TenureDiskFull": disk_full,
    "TenureDiskLow": disk_low,
    "TenureDrained": drained,
    "TenureElections": elections,
    "TenureFault": fault,
    "TenureFaultyTrustRule": faulty_trust_rule,
    "TenureFewConnections": few_connections,
    "TenureFewInodes": few_inodes,
    "TenureGivesNoLocks": gives_no_locks,
    "TenureGone": group_down,
    "TenureGroupLags": group_lags,
    "TenureHistoryCutShort": history_cut_short,
    "TenureHistoryGaps": history_gaps,
    "TenureKeysNotRequired": keys_not_required,
    "TenureMemberSilent": member_silent,
    "TenureMoveStuck": move_stuck,
    "TenureNoHistory": no_history,
    "TenureNoLeader": no_leader,
    "TenureQuota": quota,
    "TenureRotationUnfinished": rotation_unfinished,
    "TenureServerDown": server_down,
    "TenureServerRefuses": server_refuses,
    "TenureSlowDisk": slow_disk,
    "TenureStalls": stalls,
    "TenureStuckLock": stuck_lock,
    "TenureTokenKeysDiffer": token_keys_differ,
    "TenureUpgradeUnfinished": upgrade_unfinished,
    "TenureUserWithoutKey": user_without_key,
    "TenureVoterMissing": voter_missing,
    "TenureWrongAddress": wrong_address,
    "TenureZoneClosed": zone_closed,
    "TenureZoneWithoutGroup": zone_without_group,
}

/// A test of `doctor` checks that each of its problems has a rule.
#[test]
fn every_rule_has_a_test() {
    let tested = BTreeSet::from_iter(TESTED.iter().copied().chain(WITHOUT_CHECK));
    assert_eq!(Rules::all().names(), tested);
}
