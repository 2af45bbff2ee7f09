//! Promise 8 from the outside: no holder may work at a time at which the next one has the lock.
//!
//! A lock is held in every way, directly and through another group, and a rival waits for each. The
//! holders know only the manual, and note until when it lets them work. The sleeps are the durations of
//! the faults.

use super::{Groups, HOME, PATIENCE};
use firewall::Firewall;
use holders::{Holder, Way, ZONE};
use rustix::process::Signal;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};
use tenure_tests::members::{wait_until, wait_within};
use tenure_tests::process::{find_descendant, signal_process};

mod firewall;
mod holders;

/// The servers of the group that owns the zone.
const OWNERS: [usize; 3] = [1, 2, 3];
/// A pause ends after this time, if the rivals that need not wait for its end have their locks.
const PAUSE_MIN: Duration = Duration::from_secs(9);

/// What pauses at a server.
#[derive(Clone, Copy, Debug)]
enum Paused {
    Process,
    Thread(&'static str),
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// Only the servers learn that the connections of the holders have ended.
    Reset,
    /// All syncs hang until the answers to renewals are almost too late. Then a server pauses.
    SlowRenewalThenPause(usize, Paused),
    /// A server pauses between its confirmation of the offers and its answers.
    PauseBeforeGrant(usize, Paused),
    /// These processes of `tenure lock` pause.
    PausedCommand(&'static [&'static str]),
}

impl Fault {
    /// The server of the holders that are not forwarded.
    const fn direct_server(self) -> usize {
        match self {
            Self::SlowRenewalThenPause(server @ 1.., _)
            | Self::PauseBeforeGrant(server @ 1.., _) => server,
            _ => OWNERS[0],
        }
    }

    /// Whether this holder cannot keep its lock. Others may lose theirs too.
    fn ends(self, contest: &Contest) -> bool {
        match self {
            Self::PausedCommand(names) => {
                contest.way == Way::Command && names.contains(&"tenure-keeper")
            }
            // It may connect to other servers than the one that it was given.
            _ if contest.way == Way::Command => false,
            Self::Reset => true,
            Self::SlowRenewalThenPause(server, _) | Self::PauseBeforeGrant(server, _) => {
                contest.server == server
            }
        }
    }
}

/// One lock with its holder and its rival.
struct Contest {
    way: Way,
    name: String,
    /// The server to which the holder connects.
    server: usize,
    firewall: Firewall,
    holder: Holder,
    rival_granted_at: OnceLock<Instant>,
}

struct Round {
    groups: Groups,
    fault: Fault,
    contests: Vec<Contest>,
    is_over: AtomicBool,
}

impl Round {
    /// Starts the servers, and lets the holders wait behind a session. Returns that session too.
    fn start(fault: Fault) -> (Self, serde_json::Value) {
        let groups =
            Groups::with_preloads(&["slow_disk.c", "paused_thread.c"]).with_perth(OWNERS.len());
        let blocker = groups
            .send(OWNERS[0], &format!("POST {ZONE}/sessions?ttl=1h"), &[])
            .json();
        let secret = [(
            "Lock-Session",
            blocker["secret"].as_str().expect("it has one"),
        )];
        let mut contests = Vec::new();
        for (way, server) in Way::ALL
            .into_iter()
            .flat_map(|way| [(way, fault.direct_server()), (way, HOME)])
        {
            let name = format!("n{}-{way:?}-at-{server}", contests.len()).to_lowercase();
            if way.takes_item() {
                groups.send(OWNERS[0], &format!("POST {ZONE}/queues/{name}/items"), &[]);
            }
            let claim = format!("POST {}?seq={}", way.claim_path(&name), contests.len() + 1);
            assert_eq!(groups.send(OWNERS[0], &claim, &secret).status, 200);
            let firewall = Firewall::before(match way {
                Way::Command => groups.client(server),
                _ => groups.http(server),
            });
            contests.push(Contest {
                holder: Holder::start(way, &name, firewall.address()),
                rival_granted_at: OnceLock::new(),
                way,
                name,
                server,
                firewall,
            });
        }
        wait_until("all holders wait", || {
            let tickets = groups
                .send(OWNERS[0], &format!("GET {ZONE}/tickets"), &[])
                .json();
            tickets["tickets"].as_array().map(Vec::len) == Some(contests.len())
        });
        let is_over = AtomicBool::new(false);
        (
            Self {
                groups,
                fault,
                contests,
                is_over,
            },
            blocker,
        )
    }

    /// A server of the owner that the fault spares.
    const fn healthy_server(&self) -> usize {
        self.fault.direct_server() % OWNERS.len() + 1
    }

    fn control_file(&self, server: usize, ending: &str) -> PathBuf {
        self.groups.data(server).with_extension(ending)
    }

    fn set_sync_ms(&self, ms: u64) {
        for server in OWNERS {
            let unfinished = self.control_file(server, "new");
            fs::write(&unfinished, ms.to_string()).expect("there is room");
            fs::rename(unfinished, self.control_file(server, "ms")).expect("it exists");
        }
    }

    fn set_paused(&self, server: usize, paused: Paused, is_paused: bool) {
        match (paused, is_paused) {
            (Paused::Process, true) => self.groups.servers[server].signal(Signal::STOP),
            (Paused::Process, false) => self.groups.servers[server].signal(Signal::CONT),
            (Paused::Thread(name), true) => {
                fs::write(self.control_file(server, name), "").expect("there is room")
            }
            (Paused::Thread(name), false) => {
                fs::remove_file(self.control_file(server, name)).expect("it exists")
            }
        }
    }

    fn signal_commands(&self, names: &[&str], signal: Signal) {
        for wrapper in self.contests.iter().filter_map(|it| it.holder.process()) {
            for name in names {
                let process = if *name == "wrapper" {
                    Some(wrapper)
                } else {
                    find_descendant(wrapper, name)
                };
                let signalled = process.map(|it| signal_process(it, signal));
                assert!(
                    signal == Signal::CONT || signalled == Some(Ok(())),
                    "{name}"
                );
            }
        }
    }

    fn close_session(&self, session: &serde_json::Value) {
        let text = |name: &str| session[name].as_str().expect("it has one");
        let request = format!("DELETE {ZONE}/sessions/{}", text("session"));
        let closed = self.groups.send(
            self.healthy_server(),
            &request,
            &[("Lock-Session", text("secret"))],
        );
        assert_eq!(closed.status, 200, "{closed:?}");
    }

    /// Gives the holders their locks, and begins the fault.
    fn begin_fault(&self, blocker: &serde_json::Value) {
        if let Fault::PauseBeforeGrant(server, paused @ Paused::Thread(_)) = self.fault {
            self.set_paused(server, paused, true);
            return self.close_session(blocker);
        }
        if let Fault::PauseBeforeGrant(server, Paused::Process) = self.fault {
            self.set_sync_ms(400);
            self.close_session(blocker);
            thread::sleep(Duration::from_millis(150));
            self.set_paused(server, Paused::Process, true);
            return self.set_sync_ms(0);
        }
        self.close_session(blocker);
        let granted_at = Instant::now();
        wait_until("all holders work", || {
            self.contests
                .iter()
                .all(|it| it.holder.works_until().is_some())
        });
        let sleep_until = |ms| {
            thread::sleep(
                (granted_at + Duration::from_millis(ms)).saturating_duration_since(Instant::now()),
            )
        };
        match self.fault {
            Fault::Reset => self
                .contests
                .iter()
                .for_each(|it| it.firewall.forget_connections()),
            Fault::SlowRenewalThenPause(server, paused) => {
                sleep_until(3_000);
                self.set_sync_ms(60_000);
                sleep_until(7_300);
                self.set_sync_ms(0);
                sleep_until(7_700);
                self.set_paused(server, paused, true);
            }
            Fault::PausedCommand(names) => self.signal_commands(names, Signal::STOP),
            Fault::PauseBeforeGrant(..) => {}
        }
    }

    fn end_fault(&self) {
        match self.fault {
            Fault::Reset => {}
            Fault::SlowRenewalThenPause(server, paused)
            | Fault::PauseBeforeGrant(server, paused) => {
                self.set_paused(server, paused, false);
            }
            Fault::PausedCommand(names) => self.signal_commands(names, Signal::CONT),
        }
    }

    fn wait_as_rival(&self, contest: &Contest) {
        let claim = format!(
            "POST {}?ttl=1h&wait=2s",
            contest.way.claim_path(&contest.name)
        );
        while !self.is_over.load(Ordering::SeqCst) {
            match self
                .groups
                .try_send(self.healthy_server(), &claim, &[])
                .map(|it| it.status)
            {
                Some(200) => {
                    return contest
                        .rival_granted_at
                        .set(Instant::now())
                        .expect("it is the first");
                }
                Some(404 | 423) => {}
                _ => thread::sleep(Duration::from_millis(100)),
            }
        }
    }

    /// Keeps the fault until the rivals have their locks, ends it, and waits for what it has held up.
    fn wait_for_outcome(&self) {
        let ended = Vec::from_iter(self.contests.iter().filter(|it| self.fault.ends(it)));
        let have_new_holders = |contests: &[&Contest]| {
            contests
                .iter()
                .all(|it| it.rival_granted_at.get().is_some())
        };
        thread::sleep(PAUSE_MIN);
        // The owner renews the connection locks of a paused server that forwards them.
        let is_owner_affected = !matches!(
            self.fault,
            Fault::SlowRenewalThenPause(HOME, _) | Fault::PauseBeforeGrant(HOME, _)
        );
        if is_owner_affected {
            wait_within(PATIENCE, "the rivals have the locks", || {
                have_new_holders(&ended)
            });
        }
        self.end_fault();
        // A holder that has not got its lock yet may get it now, and keep it.
        let may_hold = matches!(self.fault, Fault::PauseBeforeGrant(..));
        wait_within(PATIENCE, "the holders have learned the outcome", || {
            ended.iter().all(|it| match it.rival_granted_at.get() {
                Some(_) => it.holder.has_ended() || may_hold && self.is_holder_waiting(it),
                None => may_hold && it.holder.works_until().is_some(),
            })
        });
    }

    /// Whether a holder whose rival has the lock is still in the queue, having missed its offer.
    fn is_holder_waiting(&self, contest: &Contest) -> bool {
        let tickets = self
            .groups
            .send(self.healthy_server(), &format!("GET {ZONE}/tickets"), &[]);
        tickets.body.contains(&contest.name)
    }

    fn overlaps(&self) -> Vec<String> {
        let overlap = |it: &Contest| {
            let time = it
                .holder
                .works_until()?
                .checked_duration_since(*it.rival_granted_at.get()?)?;
            Some(format!(
                "{:?}: {} worked for {time:?} beside its rival",
                self.fault, it.name
            ))
        };
        self.contests.iter().filter_map(overlap).collect()
    }
}

/// Ends the threads of a round, also after a panic.
struct StopOnDrop<'r>(&'r Round);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.is_over.store(true, Ordering::SeqCst);
        self.0.contests.iter().for_each(|it| it.holder.stop());
    }
}

fn overlaps_under(fault: Fault) -> Vec<String> {
    let (round, blocker) = Round::start(fault);
    round.begin_fault(&blocker);
    thread::scope(|scope| {
        let _stop = StopOnDrop(&round);
        for contest in &round.contests {
            scope.spawn(|| round.wait_as_rival(contest));
        }
        round.wait_for_outcome();
    });
    round.overlaps()
}

/// Runs each fault on servers of its own, since most of the time is spent waiting.
fn assert_no_overlap(faults: &[Fault]) {
    let overlaps = thread::scope(|scope| {
        let start = |fault: &Fault| {
            let fault = *fault;
            let thread = thread::Builder::new().name(format!("{fault:?}"));
            thread
                .spawn_scoped(scope, move || overlaps_under(fault))
                .expect("a thread starts")
        };
        let rounds = Vec::from_iter(faults.iter().map(start));
        Vec::from_iter(
            rounds
                .into_iter()
                .flat_map(|it| it.join().expect("the round ends")),
        )
    });
    assert!(overlaps.is_empty(), "{overlaps:#?}");
}

#[test]
fn holders_stop_first_after_a_reset_and_while_a_process_of_tenure_lock_is_paused() {
    assert_no_overlap(&[
        Fault::Reset,
        Fault::PausedCommand(&["wrapper", "tenure-keeper"]),
        Fault::PausedCommand(&["wrapper", "tenure-supervisor"]),
    ]);
}

#[test]
fn holders_stop_first_if_their_server_pauses_after_a_slow_renewal() {
    assert_no_overlap(&[HOME, 1, 2, 3].map(|it| Fault::SlowRenewalThenPause(it, Paused::Process)));
}

#[test]
fn holders_stop_first_if_one_thread_of_their_server_pauses() {
    let pause = |server, thread| Fault::SlowRenewalThenPause(server, Paused::Thread(thread));
    assert_no_overlap(&[pause(HOME, "http"), pause(2, "http"), pause(2, "main")]);
}

#[test]
fn a_grant_that_has_ended_during_a_pause_is_not_trusted() {
    assert_no_overlap(&[
        Fault::PauseBeforeGrant(HOME, Paused::Process),
        Fault::PauseBeforeGrant(2, Paused::Process),
        Fault::PauseBeforeGrant(2, Paused::Thread("http")),
    ]);
}
