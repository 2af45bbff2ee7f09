//! Zones move to new groups while clients use them.

use super::*;
use serde_json::Value;
use std::sync::atomic::{AtomicBool, Ordering};
use tenure_tests::network::in_network_namespace;

impl Groups {
    /// Moves zones, and waits until their group answers through home.
    pub(super) fn move_zones(&self, zones: &str, to: &str) {
        let (moved, _) = self.operate(HOME, &format!("group move {zones} --to {to}"));
        assert!(moved.contains(&format!("to group {to} in ")), "{moved}");
        for zone in zones.split(' ') {
            self.operate(HOME, &format!("ls --zone {zone}"));
        }
    }
}

/// Starts `tenure lock` with a command that runs until the file `stop` exists.
pub(super) fn run_under_lock(
    groups: &Groups,
    program: &Path,
    lock: &str,
    api_key: &str,
) -> Process {
    let stop = groups.folder.path().join("stop");
    let mut command = groups.command(
        program,
        HOME,
        &format!("lock ci/{lock} --zone shop --ttl 15s --"),
    );
    command.args([
        "sh",
        "-c",
        "echo runs >&2; until [ -e \"$0\" ]; do sleep 0.1; done",
    ]);
    let process = Process::start(command.arg(stop).env("TENURE_API_KEY", api_key));
    process.wait_for_line(PATIENCE, "the command", |line| {
        line.contains("runs").then_some(())
    });
    process
}

/// An HTTP client of the zone `shop`, with an API key.
struct ShopClient {
    bearer: String,
}

impl ShopClient {
    fn send(&self, groups: &Groups, server: usize, request: &str) -> Value {
        self.send_with(groups, server, request, &[])
    }

    fn send_with(
        &self,
        groups: &Groups,
        server: usize,
        request: &str,
        more: &[(&str, &str)],
    ) -> Value {
        let request = request.replacen(' ', " /v1/zones/shop/", 1);
        let headers = [&[("Authorization", self.bearer.as_str())], more].concat();
        groups.send(server, &request, &headers).json()
    }

    /// Creates one record of each kind but leases, and returns the session.
    fn create_records(&self, groups: &Groups) -> Value {
        self.send(groups, HOME, "POST locks/static?ttl=none&value=v");
        self.send(groups, HOME, "PUT limits/per-repo?group=repo&max=2");
        self.send(groups, HOME, "POST queues/jobs/items?data=one");
        self.send(groups, HOME, "POST sessions?ttl=5m")
    }

    fn assert_records_exist(&self, groups: &Groups, session: &Value) {
        let send = |request| self.send(groups, HOME, request);
        let keepalive = format!("POST sessions/{}:keepalive", field(session, "session"));
        let secret = [("Lock-Session", field(session, "secret"))];
        let renewed = self.send_with(groups, HOME, &keepalive, &secret);
        assert_eq!(renewed["ttl_ms"], 300_000);
        assert_eq!(send("GET locks/static")["state"], "held");
        assert_eq!(send("GET limits/per-repo")["max"], 2);
        assert_eq!(send("POST queues/jobs:take")["item"]["data"], "one");
    }

    fn wait_until_home_has_no_locks(&self, groups: &Groups) {
        wait_until("home has removed the records", || {
            let bearer = [("Authorization", self.bearer.as_str())];
            let config = groups.send(HOME, "GET /v1/config", &bearer).json();
            let zones = config["zones"].as_array().expect("it has zones");
            let mut moved = zones.iter().filter(|it| it["group"] != "home");
            moved.all(|it| it["used"]["locks"] == 0)
        });
    }
}

fn field<'a>(answer: &'a Value, name: &str) -> &'a str {
    answer[name].as_str().expect(name)
}

#[test]
fn all_that_clients_have_goes_on_after_two_moves() {
    check_that_clients_go_on(Groups::home_only(&["--require-keys"]), |groups| {
        groups.add_group("perth", 3);
        groups.move_zones("shop ci", "perth");
        let oslo = groups.add_group("oslo", 1).start;
        groups.move_zones("shop", "oslo");
        oslo
    });
}

#[test]
fn bookings_freezes_rates_and_minimum_times_go_on_after_a_move() {
    let mut groups = Groups::home_only(&["--require-keys"]);
    for words in [
        "zone add lab",
        "acquire staging --zone lab --ttl 30d --owner ann",
        "write deploy/* --zone lab --taints freeze=week",
        "taint deploy/* incident=fire --zone lab",
        "limit add calls --zone lab --group repo --max 1 --per 1h",
        "lock --zone lab --limits repo=web -- true",
        "lock cron --zone lab --at-least 1h -- true",
    ] {
        groups.operate(HOME, words);
    }
    groups.add_group("perth", 1);
    groups.move_zones("lab", "perth");
    for (words, cause) in [
        ("acquire staging --zone lab --owner ann", "owner"),
        ("acquire deploy/prod --zone lab", "freeze"),
        (
            "acquire deploy/prod --zone lab --tolerates freeze=week",
            "incident",
        ),
        ("acquire --zone lab --limits repo=web", "calls"),
        ("acquire cron --zone lab", "held"),
    ] {
        let refused = groups.try_operate(HOME, &format!("{words} --wait 0s"));
        let message = text(&refused.stderr);
        assert!(
            !refused.status.success() && message.contains(cause),
            "{words}: {message}"
        );
    }
    let booking = groups.operate(HOME, "ls staging --zone lab").0;
    assert!(booking.contains("29 d"), "{booking}");
    groups.operate(HOME, "renew staging --zone lab --ttl 30d --owner ann");
    groups.operate(HOME, "taint deploy/* incident- --zone lab");
    groups.operate(
        HOME,
        "acquire deploy/prod --zone lab --tolerates freeze=week",
    );
    groups.operate(HOME, "release staging --zone lab --owner ann");
}

#[test]
fn a_group_estimates_what_a_setting_deletes_of_its_own_history() {
    let mut groups = Groups::home_only(&["--require-keys"]);
    groups.operate(HOME, "zone add lab");
    let perth = groups.add_group("perth", 1).start;
    groups.move_zones("lab", "perth");
    groups.operate(perth, "config set history_age=0");
    groups.operate(perth, "config set history_age=1d");
    groups.operate(HOME, "config set history_age=0");
    groups.operate(perth, "lock a --zone lab -- true");
    let notes = groups.operate(perth, "config set history_age=0").1;
    assert!(notes.contains("deletes about"), "{notes}");
}

#[test]
fn two_commands_and_three_joins_move_a_zone_of_a_secure_cluster_under_load() {
    let name =
        "groups::moves::two_commands_and_three_joins_move_a_zone_of_a_secure_cluster_under_load";
    in_network_namespace(name, || {
        let mut groups = Groups::home_on(Machines::secure(), tenure(), &[]);
        groups.add_two_home_servers();
        check_that_clients_go_on(groups, |groups| {
            let key = groups.operate(HOME, "user add ann").0.trim().to_owned();
            groups.operate(HOME, "user allow ann lock+ann/* --zone shop");
            let perth = groups.add_group("perth", 3);
            move_under_load(groups, &key);
            each_program_has_its_rights_at_each_server(groups, &key);
            perth.start
        });
    });
}

/// This version's program, and those of the releases.
pub(super) fn client_programs() -> Vec<PathBuf> {
    let released = Release::built_from_level(USERS_LEVEL)
        .into_iter()
        .map(Release::program);
    released.chain([tenure().to_owned()]).collect()
}

fn run_as_user(groups: &Groups, program: &Path, key: &str, server: usize, words: &str) -> Output {
    let mut command = groups.command(program, server, words);
    command
        .env("TENURE_API_KEY", key)
        .output()
        .expect("it runs")
}

/// All programs take one lock again and again during the move. Two holders would fail to make the folder.
fn move_under_load(groups: &Groups, key: &str) {
    let (is_over, folder) = (AtomicBool::new(false), groups.folder.path().join("held"));
    let words = format!(
        "lock ann/a --zone shop -- sh -c mkdir+$0+&&+rmdir+$0 {}",
        folder.display()
    );
    std::thread::scope(|scope| {
        let _end = faults::EndOnDrop(&is_over);
        for (server, program) in client_programs().into_iter().enumerate() {
            let (is_over, words) = (&is_over, &words);
            scope.spawn(move || {
                while !is_over.load(Ordering::Relaxed) {
                    let output = run_as_user(groups, &program, key, server, words);
                    assert!(output.status.success(), "{program:?}: {output:?}");
                }
            });
        }
        groups.move_zones("shop", "perth");
    });
}

fn each_program_has_its_rights_at_each_server(groups: &Groups, key: &str) {
    for program in client_programs() {
        for server in 0..groups.servers.len() {
            let run = |words| run_as_user(groups, &program, key, server, words);
            let allowed = run("lock ann/a --zone shop -- true");
            assert!(
                allowed.status.success(),
                "{program:?} at {server}: {allowed:?}"
            );
            for words in ["acquire ci/a --zone shop", "acquire ann/a"] {
                let refusal = text(&run(words).stderr);
                assert!(refusal.contains("user ann may not lock"), "{refusal}");
            }
        }
    }
}

/// `move_shop` moves that zone, and returns a server of its last group.
fn check_that_clients_go_on(mut groups: Groups, move_shop: impl FnOnce(&mut Groups) -> usize) {
    groups.operate(HOME, "zone shop locks=1000");
    groups.operate(HOME, "zone ci locks=1000");
    groups.operate(HOME, "acquire stays --zone ci --ttl 1h");
    let (key, _) = groups.operate(HOME, "user add ci --admin");
    let (key, bearer) = (key.trim(), format!("Bearer {}", key.trim()));
    let shop = ShopClient { bearer };
    let lease = shop.send(&groups, HOME, "POST locks/lease?ttl=5m");
    let session = shop.create_records(&groups);
    let hold =
        |(n, program): (usize, PathBuf)| run_under_lock(&groups, &program, &n.to_string(), key);
    let mut holders = Vec::from_iter(client_programs().into_iter().enumerate().map(hold));
    let mut waiter = groups.command(tenure(), HOME, "acquire lease --zone shop --wait 5m");
    let mut waiter = Process::start(waiter.env("TENURE_API_KEY", key));
    wait_until("it waits", || {
        shop.send(&groups, HOME, "GET locks/lease")["waiting"] == 1
    });

    let owner = move_shop(&mut groups);

    let token = [("Lock-Token", field(&lease, "token"))];
    let renewed = shop.send_with(&groups, owner, "PATCH locks/lease", &token);
    assert_eq!(renewed["fence"], lease["fence"], "{renewed}");
    shop.assert_records_exist(&groups, &session);
    assert!(groups.operate(owner, "ls --zone ci").0.contains("stays"));
    shop.send_with(&groups, HOME, "DELETE locks/lease", &token);
    let status = waiter.wait_for_exit(PATIENCE);
    assert!(status.success(), "{}", waiter.output());
    let next = shop.send(&groups, owner, "GET locks/lease");
    assert!(next["holders"][0]["fence"].as_u64() > lease["fence"].as_u64());
    shop.wait_until_home_has_no_locks(&groups);
    wait_until("the history has the time before the move", || {
        let history = shop.send(&groups, owner, "GET history?lock=lease");
        let events = history["events"].as_array().expect("it is a list").iter();
        let events = Vec::from_iter(events.map(|it| field(it, "event")));
        history["complete"] == true
            && events.starts_with(&["granted", "waits"])
            && events.contains(&"released")
    });
    std::fs::write(groups.folder.path().join("stop"), "").expect("there is room");
    for (number, holder) in holders.iter_mut().enumerate() {
        let status = holder.wait_for_exit(PATIENCE);
        assert!(status.success(), "{}", holder.output());
        let lock = shop.send(&groups, owner, &format!("GET locks/ci/{number}"));
        assert_eq!(lock["state"], "free");
    }
}

#[test]
fn an_aborted_move_leaves_the_zones_and_can_be_repeated() {
    let mut groups = Groups::home_only(&[]);
    groups.operate(HOME, "zone shop locks=1000");
    groups.operate(HOME, "acquire a --zone shop --ttl 1h");
    groups.add_group("perth", 2);
    let aborted = groups.try_operate(HOME, "group move shop --to perth --max-pause 1ms");
    assert_eq!(aborted.status.code(), Some(1));
    assert!(
        text(&aborted.stderr).contains("the copy took too long"),
        "{aborted:?}"
    );
    assert_eq!(groups.state_of("perth"), "waiting");
    groups.operate(HOME, "acquire b --zone shop --ttl 1h");
    groups.move_zones("shop", "perth");
    let locks = groups.send(1, "GET /v1/zones/shop/locks", &[]).json();
    assert_eq!(locks["locks"].as_array().map(Vec::len), Some(2), "{locks}");
}

#[test]
fn doctor_warns_of_a_pause_and_the_list_of_all_zones_waits_for_its_end() {
    let mut groups = Groups::home_only(&[]);
    groups.operate(HOME, "zone shop locks=1000");
    groups.operate(HOME, "acquire a --zone shop --ttl 1h");
    let (mover, stopped) = groups.pause_move_to("perth", HOME);
    mover.wait_for_line(PATIENCE, "a note", |line| {
        line.contains("the move goes on").then_some(())
    });
    let mut list = Process::start(&mut groups.command(tenure(), HOME, "ls --zone *"));
    let report = text(&groups.try_operate(HOME, "doctor").stdout);
    assert!(report.contains("may be paused: shop"), "{report}");
    groups.servers[stopped].signal(Signal::CONT);
    assert!(list.wait_for_exit(PATIENCE).success(), "{}", list.output());
    assert!(list.output().contains("shop  a"), "{}", list.output());
}
