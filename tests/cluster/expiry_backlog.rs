//! A lease passes on while the log works off 100,000 locks that ended before it.

use std::process::Command;
use std::time::{Duration, Instant};
use tenure_core::base::ids::{RequestId, RequestSeq, Slot};
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Acquire, Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};
use tenure_core::wire::client::ServerMessage;
use tenure_tests::binary::tenure;
use tenure_tests::members::{Members, PATIENCE};
use tenure_tests::native::{Native, acquire};

/// The claims of the backlog, each for 64 locks. They take 400 entries to end.
const CLAIMS: u64 = 1600;
/// The claims that are sent at a time.
const BATCH: u64 = 40;
const WAIT: Duration = Duration::from_secs(300);

/// A server with the zones `default` and `quiet`.
fn start() -> Members {
    let mut members = Members::bootstrap(1);
    members.leader(PATIENCE);
    let mut command = Command::new(tenure());
    command.args(["zone", "quiet", "locks=10", "--endpoints"]);
    let output = command.arg(members.client(1).to_string()).output();
    let output = output.expect("it runs");
    assert!(output.status.success(), "{output:?}");
    members
}

fn connect(members: &Members, zone: &str) -> Native {
    let native = Native::connect(members.client(1), PATIENCE);
    native.expect("it listens").in_zone(zone)
}

/// The next answer of the log, with its position.
fn answer(native: &mut Native) -> (Answer, Slot) {
    let received = native.receive(Instant::now() + WAIT).expect("it answers");
    match received.message {
        ServerMessage::Decided { answer, slot, .. } => (answer, slot),
        other => panic!("{other:?}"),
    }
}

fn request(native: &mut Native, request: &ClientRequest) -> Answer {
    let sent = native.send_request(RequestId::default(), &RetryIdentity::None, request);
    sent.expect("it reads");
    answer(native).0
}

/// Takes the locks of the backlog. `terms` gives the client and the life of the claim with a number.
fn take_many(native: &mut Native, terms: impl Fn(u64) -> (RetryIdentity, Lifetime)) {
    for number in 1..=CLAIMS {
        let part = |nth| Part {
            key: Key::from_path(&format!("{number}/{nth}")).expect("it is a path"),
            mode: Mode::Exclusive,
        };
        let parts = LockSet::new((0..64).map(part).collect()).expect("they differ");
        let (client, life) = terms(number);
        let claim = ClientRequest::Acquire(Acquire::of(parts, life));
        let sent = native.send_request(RequestId::new(number.into()), &client, &claim);
        sent.expect("it reads");
        if number % BATCH == 0 {
            (0..BATCH).for_each(|_| assert!(matches!(answer(native).0, Answer::Granted(_))));
        }
    }
}

/// A connection on which a claim gets a lock after its holder.
struct Waiter(Native);

impl Waiter {
    /// Takes the lock with a lease, and then waits for it.
    fn after_lease(mut native: Native, path: &str, ttl_ms: u64) -> Self {
        for life in [Lifetime::Lease { ttl_ms }, Lifetime::Static] {
            let claim = acquire(path, Mode::Exclusive, life, WAIT, "quiet");
            let sent = native.send_request(RequestId::default(), &RetryIdentity::None, &claim);
            sent.expect("it reads");
        }
        assert!(matches!(answer(&mut native).0, Answer::Granted(_)));
        Self(native)
    }

    /// The position of its grant in the log.
    fn granted_at(mut self) -> Slot {
        loop {
            match answer(&mut self.0) {
                (Answer::Granted(_), slot) => return slot,
                (other, _) => assert!(matches!(other, Answer::Queued { .. }), "{other:?}"),
            }
        }
    }
}

#[test]
fn leases_of_all_zones_pass_on_before_the_last_lock_of_a_closed_session() {
    let members = start();
    let mut owner = connect(&members, "default");
    let open = ClientRequest::OpenSession {
        ttl_ms: 600_000,
        identifier: Vec::new().into(),
        threads: true,
        grace_ms: None,
    };
    let Answer::SessionOpened { session, .. } = request(&mut owner, &open) else {
        panic!("no session")
    };
    take_many(&mut owner, |number| {
        let client = RetryIdentity::Session {
            id: session,
            seq: RequestSeq::new(number),
            done_through: RequestSeq::new(number.saturating_sub(BATCH)),
        };
        (client, Lifetime::Session)
    });
    let mut last = connect(&members, "default");
    let path = format!("{CLAIMS}/0");
    let claim = acquire(&path, Mode::Exclusive, Lifetime::Static, WAIT, "last");
    assert!(matches!(request(&mut last, &claim), Answer::Queued { .. }));
    // The end of one lease tells when to close the session: shortly before the end of the others.
    let clock = Waiter::after_lease(connect(&members, "quiet"), "clock", 500);
    let zones = ["default", "quiet"];
    let quiet = zones.map(|zone| Waiter::after_lease(connect(&members, zone), "lease", 550));
    clock.granted_at();
    let closed = request(&mut owner, &ClientRequest::CloseSession { session });
    assert!(matches!(closed, Answer::SessionClosed { .. }), "{closed:?}");
    let (quiet, last) = (quiet.map(Waiter::granted_at), Waiter(last).granted_at());
    assert!(quiet.iter().all(|slot| *slot < last), "{quiet:?} {last:?}");
}

#[test]
fn a_lease_passes_on_before_the_earlier_leases_of_another_zone() {
    let members = start();
    let end = Instant::now() + Duration::from_secs(5);
    let ttl_ms = || (end.saturating_duration_since(Instant::now()).as_millis() as u64).max(500);
    take_many(&mut connect(&members, "default"), |_| {
        (RetryIdentity::None, Lifetime::Lease { ttl_ms: ttl_ms() })
    });
    let last = Waiter::after_lease(connect(&members, "default"), "last", ttl_ms() + 50);
    let quiet = Waiter::after_lease(connect(&members, "quiet"), "lease", ttl_ms() + 100);
    let (quiet, last) = (quiet.granted_at(), last.granted_at());
    assert!(quiet < last, "{quiet:?} {last:?}");
}
