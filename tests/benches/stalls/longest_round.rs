//! The longest round, elections and memory, while a large state gets heavy requests of each kind.

use super::cluster::{Cluster, Server};
use super::connection::TIMEOUT;
use super::populate::{self, LIMITED, State, TAINTED, UNSELECTED, lock, set_tenant_limit};
use super::probe::{self, Peaks};
use super::requests::{
    SHORT_LEASE, claim, claim_parts, claim_permit, key, list_items, list_locks, order, push,
    selector, sort_locks, take,
};
use super::{Options, Print, millis, verdict};
use bytes::Bytes;
use std::thread;
use std::time::{Duration, Instant};
use tenure_core::base::limits::{CLAIM_KEYS_MAX, ITEM_BYTES_MAX, PAGE_MAX, SELECTOR_TERMS_MAX};
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::protocol::command::Mode;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::query::{EventQuery, LimitQuery, Paging, Scope};
use tenure_tests::http::Response;

const ROUND_MS_MAX: f64 = 5.0;
const MEMORY_MB_MAX: f64 = 100.0;

/// The HTTP targets. They have larger answers than native requests, or no native form.
const TARGETS: [(&str, &str); 5] = [
    ("HTTP: page of locks", "/v1/locks?limit=1000"),
    ("HTTP: sorted locks", "/v1/locks?sort=region,-shard"),
    ("HTTP: page of waiters", "/v1/tickets?limit=1000"),
    ("HTTP: waiters by prefix", "/v1/tickets?prefix=none"),
    ("HTTP: metrics", "/metrics"),
];

/// A kind of command, and the command with a number.
type Kind = (&'static str, fn(u32) -> ClientRequest);

const COMMANDS: [Kind; 8] = [
    ("take past a full limit", |_| {
        take(LIMITED, None, Duration::ZERO)
    }),
    ("take past taints", |_| take(TAINTED, None, Duration::ZERO)),
    ("take past 16 selectors", |n| {
        let selector = selector(&format!("host = {}u32", n % 16));
        take(UNSELECTED, selector.as_ref(), Duration::ZERO)
    }),
    ("limit raised and lowered", |n| set_tenant_limit(2 - n % 2)),
    ("claim among the limits", |n| {
        claim_permit(&format!("project={n}u32"), SHORT_LEASE)
    }),
    ("claim in the long queue", |_| {
        claim(lock(0), SHORT_LEASE, Duration::from_millis(100))
    }),
    ("claim of 64 locks", |n| {
        let keys = (0..CLAIM_KEYS_MAX).map(|part| key(&format!("part/{n}/{part}")));
        let parts = LockSet::alike(keys, Mode::Exclusive).expect("they differ");
        claim_parts(parts, SHORT_LEASE, Duration::ZERO)
    }),
    ("push of 16 KiB", |_| {
        push(key("{_queue=\"large\"}"), vec![b'd'; ITEM_BYTES_MAX].into())
    }),
];

fn queries(state: &State) -> Vec<(&'static str, ClientRequest)> {
    let terms = (0..SELECTOR_TERMS_MAX).map(|n| format!("region = \"us-{n}\""));
    let selector = selector(&terms.collect::<Vec<_>>().join(" or "));
    let events = EventQuery {
        of: Scope::Locks {
            prefix: Bytes::new(),
            selector: selector.clone(),
        },
        after: None,
        limit: PAGE_MAX,
    };
    let sorted = |by| Paging {
        order: order(by),
        ..Paging::default()
    };
    let limits = |name: Option<&str>| {
        ClientRequest::Read(Query::Limits(LimitQuery {
            name: name.map(String::from),
            ..LimitQuery::default()
        }))
    };
    let explain = ClientRequest::Explain {
        body: Box::new(take(TAINTED, None, Duration::ZERO)),
        is_stale: false,
    };
    let by_waiters = list_locks(PAGE_MAX, |it| it.order = order("waiting()"));
    let by_selector = list_locks(PAGE_MAX, |it| it.selector = selector);
    let ticket = state.last_ticket();
    vec![
        ("page of locks", list_locks(PAGE_MAX, |_| {})),
        ("sorted locks", sort_locks(PAGE_MAX)),
        ("locks by waiters", by_waiters),
        ("locks by 64 terms", by_selector),
        (
            "events by 64 terms",
            ClientRequest::Read(Query::Events(events)),
        ),
        (
            "the long queue",
            ClientRequest::Read(Query::Inspect { key: lock(0) }),
        ),
        (
            "its last position",
            ClientRequest::Read(Query::Position { ticket }),
        ),
        ("page of limits", limits(None)),
        ("limit by name", limits(Some("tenant"))),
        ("page of items", list_items(LIMITED, Paging::default())),
        ("sorted items", list_items(LIMITED, sorted("-n"))),
        (
            "page of queues",
            ClientRequest::Read(Query::Queues(Paging::default())),
        ),
        ("explained take", explain),
    ]
}

/// Fills the state and measures. Returns the state, without its waiters.
pub(super) fn run(cluster: &Cluster, options: &Options, print: Print<'_>) -> State {
    let mut table = Table::new(cluster, options, print);
    let mut state = table.fill();
    for (name, request) in queries(&state) {
        table.native(name, &state, |_| request.clone());
    }
    for (name, target) in TARGETS {
        table.http(name, &state, target);
    }
    for (name, request) in COMMANDS {
        table.native(name, &state, request);
        cluster.leader().connect().call(&set_tenant_limit(1));
    }
    let workers = populate::idle_workers(cluster);
    table.native("permit beside idle workers", &state, |n| {
        claim_permit(&format!("tenant={n}u32"), SHORT_LEASE)
    });
    drop(workers);
    table.once("backup", || cluster.leader().save_backup());
    let close = populate::open_large_session(cluster, options.many());
    table.once("large session closes", || {
        close();
        state.wait_until_idle(cluster);
    });
    state.let_leases_expire(cluster, options.many());
    table.once("leases expire", || state.wait_until_idle(cluster));
    table.once("waiters disconnect", || state.disconnect_waiters(cluster));
    table.print_goals();
    state
}

/// The highest figure so far, and the load that caused it.
#[derive(Clone, Copy, Default)]
struct Worst {
    figure: f64,
    cause: &'static str,
}

impl Worst {
    fn observe(&mut self, figure: f64, cause: &'static str) {
        if figure > self.figure {
            *self = Self { figure, cause };
        }
    }
}

/// Measures loads, and prints a row for each.
struct Table<'a> {
    cluster: &'a Cluster,
    options: &'a Options,
    print: Print<'a>,
    /// The memory of each server with the state alone.
    state_mb: Vec<f64>,
    elections_at_start: u64,
    /// The longest round that each server has reported.
    rounds_ms: Vec<Worst>,
    busy_ms: Worst,
    memory_mb: f64,
    /// The load that raised the peak most. A server keeps freed memory, so later loads show it too.
    memory_step_mb: Worst,
}

impl<'a> Table<'a> {
    fn new(cluster: &'a Cluster, options: &'a Options, print: Print<'a>) -> Self {
        let servers = cluster.servers().len();
        Self {
            cluster,
            options,
            print,
            state_mb: Vec::new(),
            elections_at_start: cluster.elections(),
            rounds_ms: vec![Worst::default(); servers],
            busy_ms: Worst::default(),
            memory_mb: 0.0,
            memory_step_mb: Worst::default(),
        }
    }

    fn fill(&mut self) -> State {
        let (cluster, options, began) = (self.cluster, self.options, Instant::now());
        let (state, peaks) = probe::watch(cluster, &[], || State::fill(cluster, options));
        self.state_mb = cluster.servers().iter().map(Server::memory_mb).collect();
        let (locks, many, at_once) = (options.locks, options.many(), options.at_once);
        (self.print)(format!(
            "Rounds: {locks} locks, {many} waiters, 3 x {many} channels and {} limits, filled in \
             {:.1?}; the servers have {:.0?} MB",
            locks / 100,
            began.elapsed(),
            self.state_mb,
        ));
        (self.print)(format!(
            "{:<27}{:>9}{:>16}{:>8}{:>11}{:>7}{:>11}  longest rounds, ms",
            "load",
            "busy, ms",
            format!("{at_once} at once"),
            "served",
            "silent, ms",
            "+MB",
            "elections"
        ));
        self.print_row("filling", peaks, None);
        self.busy_ms = Worst::default();
        if options.pause_s > 0 {
            thread::sleep(Duration::from_secs(options.pause_s));
            self.rounds_ms.fill(Worst::default());
            self.once("the pause", || {});
        }
        state
    }

    fn native(&mut self, name: &'static str, state: &State, build: impl Fn(u32) -> ClientRequest) {
        let (cluster, numbers) = (self.cluster, 1..=self.options.at_once);
        let requests: Vec<ClientRequest> = numbers.map(&build).collect();
        let one = || drop(cluster.leader().connect().call(&build(0)));
        let connection = cluster.leader().connect();
        let many = |until| connection.burst(requests.into_iter(), until);
        self.one_and_many(name, state, one, many);
    }

    fn http(&mut self, name: &'static str, state: &State, target: &str) {
        let (cluster, at_once) = (self.cluster, self.options.at_once);
        let leader = cluster.leader();
        let mut connections: Vec<_> = (0..at_once).map(|_| leader.connect_http()).collect();
        let many = move |until| {
            for http in &mut connections {
                http.send_request("GET", target, &[], "").expect("it reads");
            }
            let answers = connections
                .iter_mut()
                .filter_map(|it| it.receive(until).ok());
            answers.filter(is_served).count() as u32
        };
        self.one_and_many(name, state, || get(cluster, target), many);
    }

    /// Measures one request, and then many at once. `many` returns how many were served in time.
    fn one_and_many(
        &mut self,
        name: &'static str,
        state: &State,
        one: impl FnOnce(),
        many: impl FnOnce(Instant) -> u32,
    ) {
        let ((), of_one) = probe::watch(self.cluster, &self.state_mb, one);
        let of_many = probe::watch(self.cluster, &self.state_mb, || {
            let served = many(Instant::now() + self.options.load_time());
            state.wait_until_idle(self.cluster);
            served
        });
        self.print_row(name, of_one, Some(of_many));
    }

    fn once(&mut self, name: &'static str, load: impl FnOnce()) {
        let ((), peaks) = probe::watch(self.cluster, &self.state_mb, load);
        self.print_row(name, peaks, None);
    }

    fn print_row(&mut self, name: &'static str, one: Peaks, many: Option<(u32, Peaks)>) {
        let both = many.map_or(one, |(_, many)| one.max(many));
        self.busy_ms.observe(millis(both.busy), name);
        let step_mb = both.memory_mb - self.memory_mb;
        self.memory_step_mb.observe(step_mb, name);
        self.memory_mb = self.memory_mb.max(both.memory_mb);
        let mut rounds = Vec::new();
        for (server, worst) in self.cluster.servers().iter().zip(&mut self.rounds_ms) {
            let round_ms = server.status()["longest_round_ms"].as_f64();
            worst.observe(round_ms.unwrap_or(0.0), name);
            rounds.push(round_ms.map_or("-".into(), |ms| format!("{ms:.1}")));
        }
        let (served, busy) = many.map_or_else(Default::default, |(served, many)| {
            (served.to_string(), format!("{:.1}", millis(many.busy)))
        });
        let elections = self.elections();
        (self.print)(format!(
            "{name:<27}{:>9.1}{busy:>16}{served:>8}{:>11.1}{:>7.0}{elections:>11}  {}",
            millis(one.busy),
            millis(both.silent),
            both.memory_mb,
            rounds.join(" "),
        ));
    }

    fn elections(&self) -> u64 {
        self.cluster.elections() - self.elections_at_start
    }

    fn print_goals(self) {
        let elections = Worst {
            figure: self.elections() as f64,
            cause: "",
        };
        let memory = Worst {
            figure: self.memory_mb,
            ..self.memory_step_mb
        };
        // A build that reports no rounds has no figure.
        let rounds = (1..).zip(self.rounds_ms).filter(|(_, it)| it.figure > 0.0);
        let rounds = rounds.map(|(n, it)| (format!("round of server {n}, ms"), it, ROUND_MS_MAX));
        let others = [
            ("busy after filling, ms".into(), self.busy_ms, ROUND_MS_MAX),
            ("elections".into(), elections, 0.0),
            ("MB over the state".into(), memory, MEMORY_MB_MAX),
        ];
        (self.print)(format!("\n{:<27}{:>9}  {:<21}cause", "most", "", "goal"));
        for (name, Worst { figure, cause }, goal) in rounds.chain(others) {
            let verdict = verdict(figure, goal);
            (self.print)(format!("{name:<27}{figure:>9.1}  {verdict:<21}{cause}"));
        }
        (self.print)(String::new());
    }
}

/// Repeats a request until the leader serves it.
fn get(cluster: &Cluster, target: &str) {
    let until = Instant::now() + TIMEOUT;
    loop {
        let mut http = cluster.leader().connect_http();
        let answer = http
            .request("GET", target, &[], TIMEOUT)
            .expect("it answers");
        if is_served(&answer) {
            return;
        }
        assert!(Instant::now() < until, "never served: {answer:?}");
    }
}

/// False if the server was overloaded or had no leader. Panics if the request was wrong.
fn is_served(answer: &Response) -> bool {
    assert!(matches!(answer.status, 200 | 429 | 500 | 503), "{answer:?}");
    answer.status == 200
}
