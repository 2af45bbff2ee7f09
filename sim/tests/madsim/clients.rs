//! Programs that take locks through the real client.

use crate::cluster::endpoints;
use crate::marks::Mark;
use crate::operator::TABLET;
use crate::proxy;
use crate::recorder::Recorder;
use madsim::rand::{Rng as _, thread_rng};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tenure_client::{
    Client, Error, Failed, GrantEvent, Guard, Options, Selector, SessionOptions, codes,
};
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
    /// The clients that got a grant since [`Self::await_grants_to_all`] began.
    served: Arc<watch::Sender<BTreeSet<u64>>>,
}

impl Shared {
    pub(crate) fn new(stop: watch::Receiver<bool>) -> Self {
        Self {
            witness: Arc::default(),
            stop,
            static_grants: Arc::new(watch::Sender::new(0)),
            served: Arc::default(),
        }
    }

    /// Returns at the moment when the next such lock is acknowledged.
    pub(crate) async fn await_static_grant(&self) {
        let mut grants = self.static_grants.subscribe();
        grants.changed().await.expect("it is kept here");
    }

    pub(crate) fn on_served(&self, client: u64) {
        self.served.send_if_modified(|served| served.insert(client));
    }

    /// Checks that so many different clients get a new grant in time.
    pub(crate) async fn await_grants_to_all(&self, clients: usize, timeout: Duration) {
        self.served.send_modify(BTreeSet::clear);
        let mut served = self.served.subscribe();
        let all_served = clock::timeout(timeout, served.wait_for(|served| served.len() == clients))
            .await
            .is_some();
        assert!(all_served, "only {:?} get a lock again", *served.borrow());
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

/// How a native client reaches the servers.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Route {
    Direct,
    Tunnel,
}

pub(crate) fn options(route: Route, api_key: &str) -> Options {
    let options = match route {
        Route::Direct => Options::new(endpoints()),
        Route::Tunnel => Options::new(proxy::endpoints()).discovery(false),
    };
    options
        .api_key(api_key)
        .patience(CALL_TIMEOUT)
        .on_warning(|_| {})
}

/// Takes and releases locks until the run ends. Every third client has a session.
pub(crate) async fn contend(id: u64, shared: Shared, route: Route, api_key: String) {
    let session = id.is_multiple_of(3);
    let mut options = options(route, &api_key);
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
        let reads = thread_rng().gen_bool(0.2);
        let is_for_pool = thread_rng().gen_bool(0.3);
        let request = match is_for_pool {
            true => client.lock_from_pool(Selector::parse("kind=phone").expect("it is right")),
            false => client.lock(&key(thread_rng().gen_range(0..KEYS))),
        };
        let mut request = request
            .holder(&format!("client {id}"))
            .wait(random_ms(0, 4000));
        if !session {
            request = request.ttl(random_ms(1000, 4000));
        }
        if reads {
            request = request.shared();
        }
        match await_in_time(request.acquire()).await {
            Ok(guard) => {
                let name = guard.proof().key.to_string();
                assert!(
                    !is_for_pool || name != key(TABLET),
                    "a pool gives only its devices"
                );
                Mark::GrantFromPool.hit_if(is_for_pool);
                Mark::GrantThroughTunnel.hit_if(route == Route::Tunnel);
                shared.on_served(id);
                hold(id, &shared, &name, reads, guard).await;
            }
            Err(error) => check_error(&error),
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
            Mark::LockLost.hit();
            return;
        }
    }
    shared.recorder().on_ended(clock::now(), name, id);
    if let Err(error) = await_in_time(guard.release()).await {
        check_error(&error);
    }
}

/// Checks that faults can cause this error. Any other is a bug.
fn check_error(error: &Error) {
    match error {
        Error::Failed(Failed::Rejected(rejection)) => {
            let blames_client = [
                codes::INVALID,
                codes::BAD_PROOF,
                codes::REQUEST_ID_REUSED,
                codes::UNAUTHENTICATED,
                codes::FORBIDDEN,
            ];
            let is_blamed = blames_client
                .iter()
                .any(|code| code.number == rejection.code);
            assert!(!is_blamed, "a client of ours did no wrong: {rejection}");
        }
        Error::Failed(Failed::TimedOut { .. } | Failed::SessionLost | Failed::TooLate) => {}
        error => panic!("a client of ours can't get this: {error}"),
    }
}

/// Claims locks without the permission. No server may grant one, whatever it has missed or restored.
pub(crate) async fn claim_without_permission(shared: Shared, api_key: String) {
    let client = Client::connect(options(Route::Tunnel, &api_key)).expect("its options are right");
    while !shared.is_stopping() {
        match await_in_time(client.lock("forbidden").try_acquire()).await {
            Ok(_) => panic!("a lock was granted without the permission"),
            Err(error) if error.is(codes::FORBIDDEN) => Mark::ClaimForbidden.hit(),
            Err(error) => check_error(&error),
        }
        clock::sleep(random_ms(100, 500)).await;
    }
}

/// Takes static locks, each with its own name, and leaves them.
pub(crate) async fn take_static_locks(shared: Shared, api_key: String) {
    let client = Client::connect(options(Route::Direct, &api_key)).expect("its options are right");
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
            Err(error) => check_error(&error),
        }
        clock::sleep(random_ms(5, 150)).await;
    }
}
