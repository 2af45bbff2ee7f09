//! HTTP clients, while servers are killed, stopped and cut off at random.

use crate::clients::{AcquireOutcome, Claim, HttpClient, Servers, is_transient};
use crate::faults::{log_step, wait_for_progress};
use crate::http_oracle::Event;
use crate::kill::{assert_same_digests, seed, servers};
use crate::workload::{self, Load};
use rustix::process::Signal;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use tenure_core::base::ids::Seed;
use tenure_core::base::rng::Rng;
use tenure_core::protocol::command::{Lifetime, Mode};
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE};
use tenure_tests::network::in_network_namespace;

const CLIENTS: u64 = 60;
/// When the last fault begins. For a longer search set `TENURE_FAULTS_S=600`.
const FAULTS_S: u64 = 24;
/// How long a server without contact still counts the leader as alive, at most.
const KNOWS_LATE: Duration = Duration::from_secs(1);
/// Longer than a server waits for the log before it reports that it got no answer.
const LONG: Duration = Duration::from_secs(11);

/// Checks that there is one holder at a time, that fences grow, that no acknowledged change is
/// lost, and that no read is outdated. Each problem document must tell the truth about its request.
#[test]
fn what_plain_http_clients_are_told_is_true_whatever_fails() {
    let name = "http_faults::what_plain_http_clients_are_told_is_true_whatever_fails";
    in_network_namespace(name, || {
        let seed = seed();
        eprintln!(
            "again with: TENURE_SEED={seed} cargo test -p tenure-cli --test cluster http_faults"
        );
        let mut members = Members::in_network(3);
        members.start_all();
        let servers = Servers {
            native: Arc::default(),
            ..servers(&members, 3)
        };
        let end = Arc::new(AtomicU64::new(u64::MAX));
        let events = listen(&servers, &end);
        let (load, clients) = workload::begin(servers, seed, CLIENTS);

        let mut nemesis = Nemesis::new(&mut members, &load);
        nemesis.isolate_follower();
        let setting = std::env::var("TENURE_FAULTS_S").ok();
        let seconds = setting.map_or(FAULTS_S, |text| text.parse().expect("it is a number"));
        while load.begin.elapsed() < Duration::from_secs(seconds) {
            nemesis.inject_random_fault();
        }
        load.end(clients);
        assert_same_digests(&members, &[1, 2, 3]);

        end.store(load.http_oracle.newest(), Ordering::SeqCst);
        let events = events.join().expect("a server reports the events");
        let wrong = load.http_oracle.violations(&events);
        let (text, output) = (wrong.join("\n"), members.output());
        assert!(wrong.is_empty(), "seed {seed}:\n{text}\n{output}");
        load.assert_no_violations(&members);
        for counter in [
            "granted", "released", "refused", "retried", "renewed", "over", "given up",
        ] {
            let tally = load.oracle.tally();
            assert!(load.oracle.counted(counter) > 0, "never {counter}: {tally}");
        }
    });
}

/// Reads all events of locks up to `end`, from any server that answers.
fn listen(servers: &Servers, end: &Arc<AtomicU64>) -> JoinHandle<Vec<Event>> {
    let (servers, end) = (servers.clone(), Arc::clone(end));
    thread::spawn(move || {
        let (mut events, mut since) = (Vec::new(), "0".to_owned());
        let mut last_seen = Instant::now();
        for at in 0_usize.. {
            let address = servers.http[at % servers.http.len()];
            while let Some((more, upto)) = next_page(address, &since) {
                events.extend(more);
                since = upto;
                last_seen = Instant::now();
                let slot = since.split('.').next().and_then(|slot| slot.parse().ok());
                if slot >= Some(end.load(Ordering::SeqCst)) {
                    return events;
                }
            }
            assert!(
                last_seen.elapsed() < PATIENCE,
                "no server reports what was after {since}"
            );
            thread::park_timeout(Duration::from_millis(10));
        }
        unreachable!("there is always another try")
    })
}

/// The events since this position, if the server still has all of them.
fn next_page(address: SocketAddr, since: &str) -> Option<(Vec<Event>, String)> {
    let timeout = Duration::from_secs(2);
    let target = format!("/v1/events?prefix=k/&limit=1000&wait=500ms&since={since}");
    let mut http = Http::connect(address, timeout).ok()?;
    let page = http.request("GET", &target, &[], timeout).ok()?;
    let page = (page.status == 200).then(|| page.json())?;
    let events = page["events"].as_array()?.iter().map(|row| {
        let event = Event::from_json(row);
        event.unwrap_or_else(|| panic!("no event: {row}"))
    });
    let since = page["since"].as_str()?.to_owned();
    (page["cut"] != true).then(|| (events.collect(), since))
}

/// A fault of a server.
#[derive(Clone, Copy, Debug)]
enum Fault {
    /// SIGKILL.
    Kill,
    /// SIGKILL to all servers.
    KillAll,
    /// SIGTERM: the server answers its clients first.
    End,
    /// SIGSTOP.
    Stop,
    /// The server is disconnected from clients and other servers.
    Cut,
    /// Clients reach the server, but the other servers do not.
    Part,
    /// The others get the messages of the server, but it gets none of theirs.
    Deafen,
}

/// A client that uses a single server, and takes locks until that refuses.
fn spawn_pinned_client(
    load: &Arc<Load>,
    server: SocketAddr,
    number: u64,
    is_over: &Arc<AtomicBool>,
) -> JoinHandle<()> {
    let servers = Servers {
        native: Arc::default(),
        http: Arc::new([server]),
        ..load.servers.clone()
    };
    let (load, is_over) = (Arc::clone(load), Arc::clone(is_over));
    let (oracle, name) = (Arc::clone(&load.http_oracle), format!("lone{number}"));
    let mut seat = HttpClient::new(&servers, load.seed, name, oracle);
    thread::spawn(move || {
        for turn in 0_u64.. {
            let claim = Claim {
                key: format!("k/lone/{number}/{turn}"),
                mode: Mode::Exclusive,
                life: Lifetime::Static,
                wait: Duration::ZERO,
            };
            match seat.acquire(&claim, false).0 {
                AcquireOutcome::Granted(_) if !is_over.load(Ordering::SeqCst) => {}
                AcquireOutcome::Granted(_) => return,
                AcquireOutcome::Refused(code) if is_transient(code) => {
                    return load.oracle.count("given up");
                }
                ended => {
                    return load
                        .oracle
                        .add_violation(format!("at a lone server: {ended:?}"));
                }
            }
        }
    })
}

struct Nemesis<'a> {
    members: &'a mut Members,
    load: &'a Arc<Load>,
    rng: Rng,
}

impl<'a> Nemesis<'a> {
    fn new(members: &'a mut Members, load: &'a Arc<Load>) -> Self {
        let rng = Rng::new(Seed::new(load.seed));
        Self { members, load, rng }
    }

    /// Causes a fault that the seed chooses, and ends it after a random time.
    fn inject_random_fault(&mut self) {
        let faults = [
            Fault::Kill,
            Fault::KillAll,
            Fault::End,
            Fault::Stop,
            Fault::Cut,
            Fault::Part,
            Fault::Deafen,
        ];
        let index = usize::try_from(self.rng.below(faults.len() as u64)).expect("it is small");
        let lasts = Duration::from_millis(50 + self.rng.below(2_000));
        self.inject_fault(faults[index], lasts);
    }

    /// Cuts a follower off from all incoming messages until it has to refuse its clients. The
    /// leader still gets its messages, so earlier forwarded commands are executed.
    fn isolate_follower(&mut self) {
        let victim = 1 + self.members.leader(PATIENCE) % 3;
        log_step(self.load, &format!("{victim} hears no server"));
        let is_over = Arc::new(AtomicBool::new(false));
        let lone =
            |number| spawn_pinned_client(self.load, self.members.http(victim), number, &is_over);
        let mut clients: Vec<_> = (0..4).map(lone).collect();
        wait_for_progress(self.load, "before one is forsaken");
        self.members.network().drop_inbound(victim);
        // The duration of the fault.
        thread::sleep(KNOWS_LATE);
        clients.extend((4..8).map(lone));
        thread::sleep(LONG);
        self.members.network().reconnect(victim);
        is_over.store(true, Ordering::SeqCst);
        for one in clients {
            one.join().expect("it does not panic");
        }
        wait_for_progress(self.load, "after one was forsaken");
    }

    /// Causes a fault, in half of the cases at the leader.
    fn inject_fault(&mut self, fault: Fault, lasts: Duration) {
        let leader = self.members.leader(PATIENCE);
        let others = usize::try_from(self.rng.below(4)).expect("it is small");
        let victim = 1 + (leader - 1 + others.saturating_sub(1)) % 3;
        log_step(self.load, &format!("{fault:?} of {victim}, {lasts:.1?}"));
        self.begin(fault, victim);
        // The duration of the fault.
        thread::sleep(lasts);
        self.end(fault, victim);
        wait_for_progress(self.load, &format!("after {fault:?} of {victim}"));
    }

    fn begin(&mut self, fault: Fault, victim: usize) {
        match fault {
            Fault::Kill => self.members.kill(victim),
            Fault::KillAll => (1..=3).for_each(|member| self.members.kill(member)),
            Fault::End => {
                self.members.signal(victim, Signal::TERM);
                self.members.wait_for_exit(victim);
            }
            Fault::Stop => self.members.signal(victim, Signal::STOP),
            Fault::Cut => self.members.network().cut(victim),
            Fault::Part => self.members.network().isolate(victim),
            Fault::Deafen => self.members.network().drop_inbound(victim),
        }
    }

    fn end(&mut self, fault: Fault, victim: usize) {
        match fault {
            Fault::Kill | Fault::End => self.members.start(victim),
            Fault::KillAll => self.members.start_all(),
            Fault::Stop => self.members.signal(victim, Signal::CONT),
            Fault::Cut => self.members.network().heal(victim),
            Fault::Part | Fault::Deafen => self.members.network().reconnect(victim),
        }
    }
}
