//! Programs that take locks through the real client.

use crate::cluster::{dialer, endpoints};
use crate::recorder::Recorder;
use madsim::rand::{Rng as _, thread_rng};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tenure_client::{Client, Error, Failed, GrantEvent, Guard, Options, SessionOptions, codes};
use tenure_core::base::time::HostTime;
use tenure_rt::sync::watch;
use tenure_rt::{clock, select};

/// The number of locks that all clients compete for.
pub(crate) const KEYS: usize = 3;
/// How long a client tries a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(8);
/// The longest time of a call: the client's patience, the longest wait, and a margin.
pub(crate) const STUCK: Duration = Duration::from_secs(30);

/// The state that all clients of a run share.
#[derive(Clone)]
pub(crate) struct Shared {
    witness: Arc<Mutex<Recorder>>,
    stop: watch::Receiver<bool>,
    /// The number of acknowledged locks that are never released.
    static_grants: Arc<watch::Sender<u64>>,
}

impl Shared {
    pub(crate) fn new(stop: watch::Receiver<bool>) -> Self {
        Self {
            witness: Arc::default(),
            stop,
            static_grants: Arc::new(watch::Sender::new(0)),
        }
    }

    /// Returns at the moment when the next such lock is acknowledged.
    pub(crate) async fn await_static_grant(&self) {
        let mut grants = self.static_grants.subscribe();
        grants.changed().await.expect("it is kept here");
    }

    pub(crate) fn recorder(&self) -> MutexGuard<'_, Recorder> {
        self.witness.lock().expect("no test panics in it")
    }

    pub(crate) fn is_stopping(&self) -> bool {
        *self.stop.borrow()
    }
}

pub(crate) fn key(number: usize) -> String {
    format!("contended/{number}")
}

pub(crate) fn random_ms(from: u64, to: u64) -> Duration {
    Duration::from_millis(thread_rng().gen_range(from..to))
}

/// Awaits a call, which must return in time.
async fn await_in_time<T>(call: impl Future<Output = T>) -> T {
    let ended = clock::timeout(STUCK, call).await;
    ended.expect("no call is stuck")
}

/// Takes and releases locks until the run ends.
pub(crate) async fn contend(id: u64, shared: Shared, session: bool) {
    let mut options = Options::new(endpoints())
        .dialer(dialer())
        .patience(CALL_TIMEOUT);
    if session {
        options = options.session(SessionOptions {
            ttl: Duration::from_secs(3),
            identifier: format!("client {id}"),
            one_thread: false,
            grace: None,
        });
    }
    let client = Client::connect(options).expect("its options are right");
    while !shared.is_stopping() {
        let name = key(thread_rng().gen_range(0..KEYS));
        let reads = thread_rng().gen_bool(0.2);
        let mut request = client
            .lock(&name)
            .holder(&format!("client {id}"))
            .wait(random_ms(0, 4000));
        if !session {
            request = request.ttl(random_ms(1000, 4000));
        }
        if reads {
            request = request.shared();
        }
        match await_in_time(request.acquire()).await {
            Ok(guard) => hold(id, &shared, &name, reads, guard).await,
            Err(error) => count_error(&shared, &error),
        }
        clock::sleep(random_ms(1, 50)).await;
    }
}

fn guard_deadline(guard: &Guard) -> HostTime {
    guard.until().unwrap_or(HostTime::MAX)
}

/// Holds a lock for a while, at most as long as the client believes in it.
async fn hold(id: u64, shared: &Shared, name: &str, reads: bool, mut guard: Guard) {
    let (fence, until) = (guard.fence(), guard_deadline(&guard));
    shared
        .recorder()
        .on_granted(clock::now(), name, id, reads, fence, until);
    // Some clients hold a lock for longer than it lives without a renewal.
    let longest = if thread_rng().gen_bool(0.1) {
        8000
    } else {
        500
    };
    let end = clock::now().plus(random_ms(1, longest));
    loop {
        let news = select! { biased;
            news = guard.changed() => news,
            () = clock::sleep_until(end) => break,
        };
        let until = guard_deadline(&guard);
        shared
            .recorder()
            .on_validity_changed(clock::now(), name, id, until);
        if let GrantEvent::Lost(_) = news {
            shared.recorder().on_ended(clock::now(), name, id);
            shared.recorder().lost += 1;
            return;
        }
    }
    shared.recorder().on_ended(clock::now(), name, id);
    if let Err(error) = await_in_time(guard.release()).await {
        count_error(shared, &error);
    }
}

/// Counts an error that faults can cause. Any other is a bug.
fn count_error(shared: &Shared, error: &Error) {
    let mut witness = shared.recorder();
    match error {
        Error::Failed(Failed::Rejected(_)) if error.is_held() => witness.refused += 1,
        Error::Failed(Failed::Rejected(rejection)) => {
            let innocent = [codes::INVALID, codes::BAD_PROOF, codes::REQUEST_ID_REUSED];
            let wronged = innocent.iter().any(|code| code.number == rejection.code);
            assert!(!wronged, "a client of ours did no wrong: {rejection}");
            witness.unknown += 1;
        }
        Error::Failed(Failed::TimedOut { .. } | Failed::SessionLost | Failed::TooLate) => {
            witness.unknown += 1;
        }
        error => panic!("a client of ours can't get this: {error}"),
    }
}

/// Takes static locks, each with its own name, and leaves them.
pub(crate) async fn take_static_locks(shared: Shared) {
    let options = Options::new(endpoints())
        .dialer(dialer())
        .patience(CALL_TIMEOUT);
    let client = Client::connect(options).expect("its options are right");
    let mut number = 0;
    while !shared.is_stopping() {
        number += 1;
        let name = format!("kept/{number}");
        match await_in_time(client.lock(&name).forever().try_acquire()).await {
            Ok(guard) => {
                let proof = guard.leave();
                shared
                    .recorder()
                    .on_static_granted(clock::now(), &name, proof.fence);
                shared.static_grants.send_modify(|count| *count += 1);
            }
            Err(error) => count_error(&shared, &error),
        }
        clock::sleep(random_ms(5, 150)).await;
    }
}
