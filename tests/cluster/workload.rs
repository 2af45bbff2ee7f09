//! The clients of the load. They take locks of all kinds, write to the store that the lock guards,
//! retry requests, write too late, and record what they see.

use crate::clients::{
    AcquireOutcome, Claim, Grant, HttpClient, NativeClient, Released, RepeatableClaim,
    RepeatableRequest, Servers, is_transient, usable_ttl,
};
use crate::http_oracle::{HttpOracle, KnownOutcome};
use crate::oracle::{Held, Oracle};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use tenure_core::base::ids::Seed;
use tenure_core::base::rng::Rng;
use tenure_core::protocol::command::{Lifetime, Mode};
use tenure_core::wire::codes;
use tenure_tests::members::Members;

const KEYS: u64 = 2_000;
const HOT_KEYS: u64 = 20;
const LEASE: Duration = Duration::from_secs(60);
/// The ttl of a holder that disappears without releasing its lock.
const SHORT_LEASE: Duration = Duration::from_millis(700);
/// How long a late writer waits until a later holder has written.
const LATE_WRITE_TIMEOUT: Duration = Duration::from_millis(1500);

/// The state that all clients share.
#[derive(Debug)]
pub(crate) struct Load {
    pub(crate) servers: Servers,
    pub(crate) oracle: Oracle,
    pub(crate) http_oracle: Arc<HttpOracle>,
    pub(crate) stop: AtomicBool,
    pub(crate) seed: u64,
    pub(crate) begin: Instant,
}

#[derive(Debug)]
enum ProtocolClient {
    Native(Box<NativeClient>),
    Http(HttpClient),
}

/// A request that was answered, in the form in which its client can repeat it.
#[derive(Debug)]
enum Retry {
    Native(Box<RepeatableClaim>),
    Http(RepeatableRequest),
}

/// Starts `clients` clients.
pub(crate) fn begin(servers: Servers, seed: u64, clients: u64) -> (Arc<Load>, Vec<JoinHandle<()>>) {
    let load = Arc::new(Load {
        servers,
        oracle: Oracle::default(),
        http_oracle: Arc::default(),
        stop: AtomicBool::new(false),
        seed,
        begin: Instant::now(),
    });
    let start = |number| {
        let load = Arc::clone(&load);
        let builder = thread::Builder::new().stack_size(256 << 10);
        let client = builder.spawn(move || run(&load, number));
        client.expect("a thread starts")
    };
    let clients = (0..clients).map(start).collect();
    (load, clients)
}

impl Load {
    /// Waits until the clients have finished.
    pub(crate) fn end(&self, clients: Vec<JoinHandle<()>>) {
        self.stop.store(true, Ordering::Relaxed);
        for client in clients {
            client.join().expect("a client does not panic");
        }
    }

    /// Checks that no promise was broken.
    pub(crate) fn assert_no_violations(&self, members: &Members) {
        let tally = self.oracle.tally();
        eprintln!("{:.1} s: {tally}", self.begin.elapsed().as_secs_f64());
        let mut wrong = self.oracle.violations();
        wrong.extend(self.http_oracle.contradictions());
        assert!(
            wrong.is_empty(),
            "seed {}:\n{}\n{}",
            self.seed,
            wrong.join("\n"),
            members.output()
        );
    }
}

/// Runs one client until it is told to stop.
pub(crate) fn run(load: &Arc<Load>, number: u64) {
    let seed = load.seed ^ (number << 32);
    let name = format!("c{number}");
    let mut client = Client {
        load: Arc::clone(load),
        rng: Rng::new(Seed::new(seed)),
        seat: if number.is_multiple_of(2) || load.servers.native.is_empty() {
            let oracle = Arc::clone(&load.http_oracle);
            ProtocolClient::Http(HttpClient::new(&load.servers, seed, name.clone(), oracle))
        } else {
            ProtocolClient::Native(Box::new(NativeClient::new(
                &load.servers,
                seed,
                name.clone(),
            )))
        },
        name,
    };
    // Half of the native clients have a session.
    if let ProtocolClient::Native(seat) = &mut client.seat
        && number % 4 == 1
        && let Err(reason) = seat.open_session(&client.name)
    {
        load.oracle.add_violation(reason);
        return;
    }
    while !load.stop.load(Ordering::Relaxed) {
        client.cycle();
    }
}

struct Client {
    load: Arc<Load>,
    rng: Rng,
    seat: ProtocolClient,
    name: String,
}

impl Client {
    fn oracle(&self) -> &Oracle {
        &self.load.oracle
    }

    fn one_in(&mut self, of: u64) -> bool {
        self.rng.below(of) == 0
    }

    fn has_session(&self) -> bool {
        match &self.seat {
            ProtocolClient::Native(seat) => seat.session().is_some(),
            ProtocolClient::Http(_) => false,
        }
    }

    fn cycle(&mut self) {
        let is_hot = self.one_in(2);
        let key = self.rng.below(if is_hot { HOT_KEYS } else { KEYS });
        let goes_away = is_hot && !self.has_session() && self.one_in(12);
        let claim = Claim {
            key: format!("k/{key}"),
            mode: if self.one_in(3) && !goes_away {
                Mode::Shared
            } else {
                Mode::Exclusive
            },
            life: match (self.has_session(), goes_away) {
                (true, _) => Lifetime::Session,
                (false, true) => lease(SHORT_LEASE),
                (false, false) => lease(LEASE),
            },
            wait: if self.one_in(4) {
                Duration::ZERO
            } else {
                Duration::from_secs(3)
            },
        };
        let ticket_first = self.one_in(2) && !claim.wait.is_zero();
        let (ended, retry) = match &mut self.seat {
            ProtocolClient::Native(seat) => {
                let (ended, again) = seat.acquire(&claim);
                (ended, Retry::Native(Box::new(again)))
            }
            ProtocolClient::Http(seat) => {
                let (ended, again) = seat.acquire(&claim, ticket_first);
                (ended, Retry::Http(again))
            }
        };
        match ended {
            AcquireOutcome::Granted(grant) => self.hold(&claim, &grant, &retry, goes_away),
            AcquireOutcome::Refused(code) => self.check_refusal(&claim, code),
            AcquireOutcome::NoAnswer(reason) => self.oracle().add_violation(reason),
        }
        if self.one_in(4)
            && let ProtocolClient::Http(seat) = &mut self.seat
            && let Err(reason) = seat.inspect(&claim.key)
        {
            self.oracle().add_violation(reason);
        }
        if self.one_in(8)
            && let ProtocolClient::Native(seat) = &mut self.seat
            && let Err(reason) = seat.keep_alive()
        {
            self.oracle().add_violation(reason);
        }
    }

    fn check_refusal(&self, claim: &Claim, code: u16) {
        // A short lease may have ended before the request was repeated.
        let ended = matches!(claim.life, Lifetime::Lease { ttl_ms } if u128::from(ttl_ms) < 1000)
            && code == codes::OVER.number;
        let expected = [codes::HELD, codes::WAIT_TIMEOUT, codes::CANCELLED];
        if ended || expected.iter().any(|known| known.number == code) {
            self.oracle().count("refused");
        } else if matches!(self.seat, ProtocolClient::Http(_)) && is_transient(code) {
            self.oracle().count("given up");
        } else {
            self.oracle()
                .add_violation(format!("{}: refused with {code}: {claim:?}", self.name));
        }
    }

    fn hold(&mut self, claim: &Claim, grant: &Grant, retry: &Retry, goes_away: bool) {
        let from = Instant::now();
        let mut until = match claim.life {
            Lifetime::Lease { ttl_ms } => grant.sent + usable_ttl(Duration::from_millis(ttl_ms)),
            Lifetime::Session | Lifetime::Static | Lifetime::Fixed { .. } => self.session_until(),
        };
        if goes_away && let Ok(Some(renewed)) = self.renew(grant) {
            until = renewed + usable_ttl(SHORT_LEASE);
            self.oracle().count("renewed");
        }
        if from >= until {
            // The ttl, counted from the request, was over before the grant arrived.
            self.oracle().count("believed in nothing");
            drop(self.release(grant, false));
            return;
        }
        self.oracle().count("granted");
        self.work(claim, grant, until);
        if goes_away {
            self.record_hold(claim, grant, from, until);
            self.write_with_stale_fence(grant, until);
            return;
        }
        if self.one_in(8) {
            self.check_retry(claim, grant, retry, until);
        }
        if self.one_in(8) {
            self.check_renewal(grant, until);
        }
        self.work(claim, grant, until);
        let to = Instant::now().min(until);
        self.record_hold(claim, grant, from, to);
        self.release_and_check(grant, to < until);
        if self.one_in(8) {
            self.retry_after_release(claim, grant, retry);
        }
        if claim.mode == Mode::Exclusive && self.one_in(10) {
            self.write_with_stale_fence(grant, Instant::now());
        }
    }

    /// Releases a lock. If its holder still believes in it, the lock counts as held until then.
    fn release_and_check(&mut self, grant: &Grant, is_trusted: bool) {
        let (once, twice) = (self.one_in(8), self.one_in(8));
        let before = match &mut self.seat {
            ProtocolClient::Http(seat) if once => seat.release_once(grant),
            ProtocolClient::Http(_) | ProtocolClient::Native(_) => KnownOutcome::NotDone,
        };
        match self.release(grant, twice) {
            Ok(Released { already, .. }) => {
                let is_true = match before {
                    KnownOutcome::NotDone => !already,
                    KnownOutcome::Done => already,
                    KnownOutcome::Unknown => true,
                };
                if is_trusted && !is_true {
                    let (name, was) = (&self.name, if already { "lost" } else { "still there" });
                    self.oracle().add_violation(format!(
                        "{name}: a lock whose release was told {before:?} was {was}: {grant:?}"
                    ));
                }
                self.oracle().count("released");
            }
            Err(reason) => self
                .oracle()
                .add_violation(format!("{}: {reason}", self.name)),
        }
    }

    fn renew(&mut self, grant: &Grant) -> Result<Option<Instant>, String> {
        match &mut self.seat {
            ProtocolClient::Native(seat) => seat.renew(grant),
            ProtocolClient::Http(seat) => seat.renew(grant),
        }
    }

    /// Checks that the answer to a renewal matches the state of the lock.
    fn check_renewal(&mut self, grant: &Grant, until: Instant) {
        if let ProtocolClient::Http(seat) = &mut self.seat
            && let Err(reason) = seat.renew_once(grant, LEASE)
            && Instant::now() < until
        {
            self.oracle().add_violation(reason);
        }
    }

    /// Repeats the request of a released grant. The answer must report that grant, and no new one.
    fn retry_after_release(&mut self, claim: &Claim, grant: &Grant, retry: &Retry) {
        let (ProtocolClient::Http(seat), Retry::Http(request)) = (&mut self.seat, retry) else {
            return;
        };
        match seat.repeat_elsewhere(claim, request) {
            Some(AcquireOutcome::Granted(second)) => self.oracle().add_violation(format!(
                "{}: {grant:?} was given back, and retried: {second:?}",
                self.name
            )),
            Some(AcquireOutcome::Refused(_) | AcquireOutcome::NoAnswer(_)) => {
                self.oracle().count("over")
            }
            None => {}
        }
    }

    fn session_until(&self) -> Instant {
        match &self.seat {
            ProtocolClient::Native(seat) => seat.session_until().expect("it has a session"),
            ProtocolClient::Http(_) => unreachable!("HTTP clients have no sessions yet"),
        }
    }

    /// Writes to the store. A holder that believes in its lock must succeed.
    fn work(&self, claim: &Claim, grant: &Grant, until: Instant) {
        let highest = self.oracle().highest(&grant.key);
        let is_through = match claim.mode {
            Mode::Exclusive => self.oracle().write(&grant.key, grant.fence),
            // Shared holders only read. No later exclusive holder can have written yet.
            Mode::Shared => highest <= grant.fence,
            mode => unreachable!("{mode:?} is not drawn"),
        };
        if !is_through && Instant::now() < until {
            let name = &self.name;
            self.oracle().add_violation(format!(
                "{name}: a holder was refused by the store, which has seen {highest}: {grant:?}"
            ));
        }
    }

    fn record_hold(&self, claim: &Claim, grant: &Grant, from: Instant, to: Instant) {
        let held = Held {
            fence: grant.fence,
            mode: claim.mode,
            from,
            to: to.max(from),
            entered: grant.entered,
            who: self.name.clone(),
        };
        self.oracle().record_hold(&grant.key, held);
    }

    fn release(&mut self, grant: &Grant, twice: bool) -> Result<Released, String> {
        match &mut self.seat {
            ProtocolClient::Native(seat) => seat.release(grant, twice),
            ProtocolClient::Http(seat) => seat.release(grant, twice),
        }
    }

    /// Repeats a request. The answer must equal the first, and be marked as a retry.
    fn check_retry(&mut self, claim: &Claim, grant: &Grant, retry: &Retry, until: Instant) {
        let ended = match (&mut self.seat, retry) {
            (ProtocolClient::Native(seat), Retry::Native(again)) => {
                seat.repeat_elsewhere(claim, again)
            }
            (ProtocolClient::Http(seat), Retry::Http(again)) => seat.repeat_elsewhere(claim, again),
            (ProtocolClient::Native(_), Retry::Http(_))
            | (ProtocolClient::Http(_), Retry::Native(_)) => {
                unreachable!("a client retries its own requests")
            }
        };
        let is_same = match &ended {
            None => return,
            Some(AcquireOutcome::Granted(second)) => {
                second.fence == grant.fence && second.token == grant.token && second.is_replayed
            }
            Some(AcquireOutcome::Refused(_) | AcquireOutcome::NoAnswer(_)) => false,
        };
        if is_same {
            self.oracle().count("retried");
        } else if Instant::now() < until {
            self.oracle().add_violation(format!(
                "{}: {grant:?} was retried, and became {ended:?}",
                self.name
            ));
        }
    }

    /// Waits until another holder has written, and then tries to write with the old fence.
    fn write_with_stale_fence(&self, grant: &Grant, over: Instant) {
        let until = over + LATE_WRITE_TIMEOUT;
        while self.oracle().highest(&grant.key) <= grant.fence {
            if Instant::now() > until || self.load.stop.load(Ordering::Relaxed) {
                return;
            }
            thread::park_timeout(Duration::from_millis(5));
        }
        if self.oracle().write(&grant.key, grant.fence) {
            self.oracle().add_violation(format!(
                "{}: a late write got through: {grant:?}",
                self.name
            ));
        }
        self.oracle().count("refused late");
    }
}

fn lease(ttl: Duration) -> Lifetime {
    Lifetime::Lease {
        ttl_ms: u64::try_from(ttl.as_millis()).expect("it is short"),
    }
}
