//! Zones move to new groups while clients use them.

use super::*;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tenure_core::base::ids::Seed;
use tenure_core::base::rng::Rng;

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
fn run_under_lock(groups: &Groups, program: &Path, lock: &str, api_key: &str) -> Process {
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
            zones.iter().all(|it| it["used"]["locks"] == 0)
        });
    }
}

fn field<'a>(answer: &'a Value, name: &str) -> &'a str {
    answer[name].as_str().expect(name)
}

#[test]
fn all_that_clients_have_goes_on_after_two_moves() {
    let mut groups = Groups::home_only(&["--require-keys"]);
    groups.operate(HOME, "zone shop locks=1000");
    groups.operate(HOME, "zone ci locks=1000");
    groups.operate(HOME, "acquire stays --zone ci --ttl 1h");
    let (key, _) = groups.operate(HOME, "user add ci --admin");
    let (key, bearer) = (key.trim(), format!("Bearer {}", key.trim()));
    let shop = ShopClient { bearer };
    let lease = shop.send(&groups, HOME, "POST locks/lease?ttl=5m");
    let session = shop.create_records(&groups);
    let programs = Vec::from_iter(Release::built().into_iter().map(Release::program));
    let programs = programs.iter().map(PathBuf::as_path).chain([tenure()]);
    let hold = |(n, program): (usize, _)| run_under_lock(&groups, program, &n.to_string(), key);
    let mut holders = Vec::from_iter(programs.enumerate().map(hold));
    let mut waiter = groups.command(tenure(), HOME, "acquire lease --zone shop --wait 5m");
    let mut waiter = Process::start(waiter.env("TENURE_API_KEY", key));
    wait_until("it waits", || {
        shop.send(&groups, HOME, "GET locks/lease")["waiting"] == 1
    });

    groups.add_group("perth", 3);
    groups.move_zones("shop ci", "perth");
    let oslo = groups.add_group("oslo", 1).start;
    groups.move_zones("shop", "oslo");

    let token = [("Lock-Token", field(&lease, "token"))];
    let renewed = shop.send_with(&groups, oslo, "PATCH locks/lease", &token);
    assert_eq!(renewed["fence"], lease["fence"], "{renewed}");
    shop.assert_records_exist(&groups, &session);
    assert!(groups.operate(oslo, "ls --zone ci").0.contains("stays"));
    shop.send_with(&groups, HOME, "DELETE locks/lease", &token);
    let status = waiter.wait_for_exit(PATIENCE);
    assert!(status.success(), "{}", waiter.output());
    let next = shop.send(&groups, oslo, "GET locks/lease");
    assert!(next["holders"][0]["fence"].as_u64() > lease["fence"].as_u64());
    shop.wait_until_home_has_no_locks(&groups);
    std::fs::write(groups.folder.path().join("stop"), "").expect("there is room");
    for (number, holder) in holders.iter_mut().enumerate() {
        let status = holder.wait_for_exit(PATIENCE);
        assert!(status.success(), "{}", holder.output());
        let lock = shop.send(&groups, oslo, &format!("GET locks/ci/{number}"));
        assert_eq!(lock["state"], "free");
    }
}

#[test]
fn an_aborted_move_changes_nothing_and_can_be_repeated() {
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

/// Clients that check the zone `shop` from outside.
#[derive(Default)]
struct Load {
    is_over: AtomicBool,
    requests: AtomicU64,
    cycles: AtomicU64,
    /// The last grant: its fence, and until when its holder relies on it.
    holder: Mutex<Option<(u64, Instant)>>,
    open_items: Mutex<BTreeSet<String>>,
}

const TTL: Duration = Duration::from_secs(3);

impl Load {
    /// Repeats a request under one key until it has an outcome. Returns when it was first sent.
    fn send(&self, home: SocketAddr, request: &str, token: Option<&str>) -> (Value, Instant) {
        let key = self.requests.fetch_add(1, Ordering::Relaxed).to_string();
        let (method, target) = request.split_once(' ').expect("it has both");
        let mut headers = vec![("Idempotency-Key", key.as_str())];
        headers.extend(token.map(|it| ("Lock-Token", it)));
        let (answer, sent) = (Mutex::new(None), Instant::now());
        wait_until(request, || {
            let http = Http::connect(home, TTL);
            let got = http.and_then(|mut it| it.request(method, target, &headers, TTL));
            let got = got.ok().filter(|it| it.status < 500 && it.status != 429);
            let mut answer = answer.lock().expect("no test has failed");
            *answer = got.map(|it| (it.json(), sent));
            answer.is_some()
        });
        answer
            .into_inner()
            .expect("no test has failed")
            .expect("it has come")
    }

    fn hold_lock(&self, home: SocketAddr) {
        let (grant, sent) = self.send(home, "POST /v1/zones/shop/locks/a?ttl=3s&wait=1s", None);
        let (Some(fence), Some(token)) = (grant["fence"].as_u64(), grant["token"].as_str()) else {
            return;
        };
        let until = sent + TTL;
        let mut holder = self.holder.lock().expect("no test has failed");
        if Instant::now() < until {
            let before = holder.replace((fence, until));
            assert!(
                before.is_none_or(|it| it.0 < fence && it.1 <= Instant::now()),
                "{before:?}, {grant}"
            );
        }
        drop(holder);
        self.push_and_work(home);
        let mut holder = self.holder.lock().expect("no test has failed");
        *holder = holder.map(|it| {
            if it.0 == fence {
                (fence, Instant::now())
            } else {
                it
            }
        });
        drop(holder);
        self.send(home, "DELETE /v1/zones/shop/locks/a", Some(token));
        self.cycles.fetch_add(1, Ordering::Relaxed);
    }

    /// Pushes an item, and completes one if enough are left for the next move.
    fn push_and_work(&self, home: SocketAddr) {
        let items = || self.open_items.lock().expect("no test has failed");
        let data = self.requests.fetch_add(1, Ordering::Relaxed);
        items().insert(data.to_string());
        let (pushed, _) = self.send(
            home,
            &format!("POST /v1/zones/shop/queues/q/items?data={data}&attempts=none"),
            None,
        );
        assert!(pushed["item"].is_string(), "{pushed}");
        if items().len() < 20 {
            return;
        }
        let (taken, _) = self.send(home, "POST /v1/zones/shop/queues/q:take?ttl=3s", None);
        if let (Some(location), Some(token)) = (taken["location"].as_str(), taken["token"].as_str())
            && self
                .send(home, &format!("POST {location}:done"), Some(token))
                .0["item"]
                .is_string()
        {
            assert!(
                items().remove(taken["item"]["data"].as_str().expect("it has data")),
                "{taken}"
            );
        }
    }
}

/// Ends the load also if a check fails.
struct EndOnDrop<'a>(&'a Load);

impl Drop for EndOnDrop<'_> {
    fn drop(&mut self) {
        self.0.is_over.store(true, Ordering::Relaxed);
    }
}

impl Groups {
    /// Kills a server and starts it again, or stops it for a while.
    pub(super) fn disturb(&mut self, server: usize, kills: bool) {
        if !kills {
            self.servers[server].signal(Signal::STOP);
            std::thread::sleep(Duration::from_millis(700));
            return self.servers[server].signal(Signal::CONT);
        }
        self.servers[server].kill();
        self.servers[server] = match server {
            HOME => self.run_home(&[]),
            _ => self.run_join_line(server),
        };
    }
}

/// `TENURE_MOVES` sets the number of moves, and `TENURE_SEED` the faults.
#[test]
fn moves_under_faults_make_no_second_holder_and_lose_no_item() {
    let moves = std::env::var("TENURE_MOVES").map_or(3, |it| it.parse().expect("it is a number"));
    let mut rng = Rng::new(Seed::new(crate::kill::seed()));
    let mut groups = Groups::home_only(&[]);
    groups.operate(HOME, "zone shop locks=1000");
    let (load, home) = (Load::default(), groups.http(HOME));
    std::thread::scope(|scope| {
        let _end = EndOnDrop(&load);
        for _ in 0..3 {
            scope.spawn(|| {
                while !load.is_over.load(Ordering::Relaxed) {
                    load.hold_lock(home);
                }
            });
        }
        let mut source = HOME..HOME + 1;
        for number in 0..moves {
            let name = format!("group-{number}");
            let target = groups.add_group(&name, 3);
            while groups.state_of(&name) != "started" {
                // It is refused while an earlier attempt runs.
                let planned = groups.send(
                    HOME,
                    &format!("POST /v1/groups/{name}:move?zones=shop&max_pause=2s"),
                    &[],
                );
                for _ in 0..2 {
                    // A move takes about half a second.
                    std::thread::sleep(Duration::from_millis(rng.below(300)));
                    let servers =
                        Vec::from_iter(source.clone().chain(target.clone()).chain([HOME]));
                    let server = servers[rng.below(servers.len() as u64) as usize];
                    groups.disturb(server, rng.below(3) > 0);
                }
                wait_until(&planned.body, || groups.state_of(&name) != "receiving");
            }
            let cycles = load.cycles.load(Ordering::Relaxed);
            wait_until("clients go on", || {
                load.cycles.load(Ordering::Relaxed) > cycles + 3
            });
            if number > 0 {
                source.for_each(|server| groups.servers[server].kill());
                groups.operate(HOME, &format!("group forget group-{}", number - 1));
            }
            source = target;
        }
    });
    let stored = groups.operate(HOME, "items q --zone shop -o json").0;
    let data_of = |line| serde_json::from_str::<Value>(line).expect("it is JSON")["data"].take();
    let stored = Vec::from_iter(stored.lines().map(data_of));
    let open = load.open_items.into_inner().expect("no test has failed");
    assert_eq!(stored.len(), open.len());
    assert!(
        stored
            .iter()
            .all(|it| open.contains(it.as_str().expect("it is text")))
    );
}
