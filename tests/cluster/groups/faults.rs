//! Zones move while servers are killed, stopped and cut off, right after each step of a move.

use super::machines::namespace_of;
use super::*;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tenure_core::base::ids::Seed;
use tenure_core::base::rng::Rng;
use tenure_tests::network::in_network_namespace_within;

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

/// Ends a load also if a check fails.
pub(super) struct EndOnDrop<'a>(pub(super) &'a AtomicBool);

impl Drop for EndOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// The steps of a move, each with a text that a server logs when it is made.
const STEPS: [(&str, &str); 7] = [
    ("plan", "zones to group"),
    ("begin", "all groups have the plan"),
    ("ready", "is ready"),
    ("pause", "the new servers copy snapshot"),
    ("copy", "has its copy"),
    ("start", "the move is committed"),
    ("election", "this server leads ballot=1."),
];

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Fault {
    KillOne,
    KillAll,
    StopOne,
    CutOne,
    /// The servers reach neither each other nor another group.
    CutAll,
}

const FAULTS: [Fault; 5] = [
    Fault::KillOne,
    Fault::CutOne,
    Fault::KillAll,
    Fault::StopOne,
    Fault::CutAll,
];

/// Makes moves, and the faults in them.
struct Mover {
    groups: Groups,
    rng: Rng,
    attempts: usize,
    /// How often each step was followed by each fault.
    faults: BTreeMap<(&'static str, Fault), u32>,
}

impl Mover {
    /// Repeats a move until it is done. Successive attempts go through all pairs of a step and a fault.
    fn move_shop(&mut self, source: &Range<usize>, name: &str) -> Range<usize> {
        let target = self.groups.add_group(name, 3);
        let parties = [HOME..HOME + 1, source.clone(), target.clone()];
        while self.groups.state_of(name) != "started" {
            let servers = parties.iter().cloned().flatten();
            let seen =
                BTreeMap::from_iter(servers.map(|it| (it, self.groups.servers[it].line_count())));
            for founder in target.clone() {
                wait_until("it listens", || {
                    self.groups.try_send(founder, "GET /healthz", &[]).is_some()
                });
            }
            let request = format!("POST /v1/groups/{name}:move?zones=shop&max_pause=2s");
            let planned = self.groups.send(HOME, &request, &[]);
            assert_eq!(planned.status, 200, "{}", planned.body);
            let (step, logged) = STEPS[self.attempts % STEPS.len()];
            if self.wait_for_step(&seen, logged) {
                let fault = FAULTS[self.attempts % FAULTS.len()];
                let party = parties[self.rng.below(3) as usize].clone();
                self.inject(fault, party);
                *self.faults.entry((step, fault)).or_default() += 1;
                self.attempts += 1;
            }
            wait_until("the move ends", || {
                self.groups.state_of(name) != "receiving"
            });
        }
        target
    }

    /// Waits for a line after those that were `seen`. Returns false if the move is aborted before.
    fn wait_for_step(&self, seen: &BTreeMap<usize, usize>, logged: &str) -> bool {
        let has_logged = |text: &str| {
            seen.iter().any(|(server, count)| {
                let output = self.groups.servers[*server].output();
                output.lines().skip(*count).any(|line| line.contains(text))
            })
        };
        let is_aborted = || has_logged("the copy took too long") || has_logged("and move again");
        wait_until(logged, || has_logged(logged) || is_aborted());
        has_logged(logged)
    }

    fn inject(&mut self, fault: Fault, party: Range<usize>) {
        let one = party.start + self.rng.below(party.len() as u64) as usize;
        // Some faults outlast the longest pause, and an election.
        let duration = Duration::from_millis(300 + self.rng.below(2_200));
        let cut = |servers: Range<usize>| {
            let network = self.groups.machines.network();
            servers.clone().for_each(|it| network.cut(namespace_of(it)));
            std::thread::sleep(duration);
            servers.for_each(|it| network.heal(namespace_of(it)));
        };
        match fault {
            Fault::CutOne => cut(one..one + 1),
            Fault::CutAll => cut(party),
            Fault::KillOne => self.groups.restart(one),
            Fault::KillAll => {
                party.clone().for_each(|it| self.groups.servers[it].kill());
                party.for_each(|it| self.groups.restart(it));
            }
            Fault::StopOne => {
                self.groups.servers[one].signal(Signal::STOP);
                std::thread::sleep(duration);
                self.groups.servers[one].signal(Signal::CONT);
            }
        }
    }
}

/// `TENURE_MOVES` sets the number of moves, and `TENURE_SEED` the faults.
#[test]
fn moves_under_faults_make_no_second_holder_and_lose_no_item() {
    let name = "groups::faults::moves_under_faults_make_no_second_holder_and_lose_no_item";
    let moves = std::env::var("TENURE_MOVES").map_or(3, |it| it.parse().expect("it is a number"));
    in_network_namespace_within(name, PATIENCE * 3 * moves, || check_moves(moves));
}

fn check_moves(moves: u32) {
    let groups = Groups::home_on(Machines::plain(), tenure(), &[]);
    groups.operate(HOME, "zone shop locks=1000");
    let (load, home) = (Load::default(), groups.http(HOME));
    let mut rng = Rng::new(Seed::new(crate::kill::seed()));
    let mut mover = Mover {
        groups,
        attempts: rng.below(1_000) as usize,
        rng,
        faults: BTreeMap::new(),
    };
    std::thread::scope(|scope| {
        let _end = EndOnDrop(&load.is_over);
        for _ in 0..3 {
            scope.spawn(|| {
                while !load.is_over.load(Ordering::Relaxed) {
                    load.hold_lock(home);
                }
            });
        }
        let mut source = HOME..HOME + 1;
        for number in 0..moves {
            let target = mover.move_shop(&source, &format!("group-{number}"));
            let cycles = load.cycles.load(Ordering::Relaxed);
            wait_until("clients go on", || {
                load.cycles.load(Ordering::Relaxed) > cycles + 3
            });
            if number > 0 {
                source.for_each(|server| mover.groups.servers[server].kill());
                mover
                    .groups
                    .operate(HOME, &format!("group forget group-{}", number - 1));
            }
            source = target;
        }
    });
    println!("{:?} cycles; faults: {:?}", load.cycles, mover.faults);
    let pairs = (STEPS.len() * FAULTS.len()).min(moves as usize);
    assert!(mover.faults.len() >= pairs);
    let stored = mover.groups.operate(HOME, "items q --zone shop -o json").0;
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
