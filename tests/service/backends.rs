//! The implementations under test: in memory, and clients of one real server, which all cases
//! share.

use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tenure_client::{Client, Options};
use tenure_rt::{block_on, clock};
use tenure_service::{Claim, Http, LockService, Memory, Native, PrivateKey};
use tenure_tests::members::{Members, PATIENCE};

/// The number of the next name, so that each case has its own.
static NAMES: AtomicU64 = AtomicU64::new(0);

/// An implementation under test, and its time.
pub(crate) trait World {
    type Service: LockService + Clone;

    /// The service under test.
    fn locks(&self) -> &Self::Service;

    /// Another connection to the same locks.
    fn connect(&self) -> Self::Service;

    /// Another connection, which proves its grants with this private key.
    fn connect_as(&self, key: PrivateKey) -> Self::Service;

    /// Lets agreed time pass, at once in memory. With a real server time passes by itself, while
    /// the case awaits the result.
    fn advance(&self, time: Duration);

    /// The name of a new lock.
    fn name(&self) -> String {
        let number = NAMES.fetch_add(1, Ordering::Relaxed);
        format!("conformance/{number}")
    }

    /// A claim of a new lock.
    fn claim(&self) -> Claim {
        Claim::new(&self.name()).expect("the name is short")
    }
}

/// Runs a case with a timeout.
fn run(case: impl Future<Output = ()>) {
    let done = block_on(clock::timeout(PATIENCE, case)).expect("the runtime starts");
    assert!(done.is_some(), "the case hangs");
}

/// The lock machine in memory.
pub(crate) struct Simulated {
    locks: Memory,
}

impl Simulated {
    pub(crate) fn run<F: Future<Output = ()>>(case: impl FnOnce(Self) -> F) {
        let locks = Memory::new();
        run(case(Self { locks }));
    }
}

impl World for Simulated {
    type Service = Memory;

    fn locks(&self) -> &Memory {
        &self.locks
    }

    fn connect(&self) -> Memory {
        self.locks.clone()
    }

    fn connect_as(&self, key: PrivateKey) -> Memory {
        self.locks.clone().proved_by(key)
    }

    fn advance(&self, time: Duration) {
        self.locks.advance(time);
    }
}

/// Clients of a real server.
pub(crate) struct Cluster<S> {
    locks: S,
    connect: Box<dyn Fn(Option<PrivateKey>) -> S>,
}

impl<S> Cluster<S> {
    fn new(connect: impl Fn(Option<PrivateKey>) -> S + 'static) -> Self {
        Self {
            locks: connect(None),
            connect: Box::new(connect),
        }
    }
}

/// The server that all running cases share. It ends with the last of them.
fn server() -> Arc<Members> {
    static SERVER: Mutex<Weak<Members>> = Mutex::new(Weak::new());
    let mut server = SERVER.lock().unwrap_or_else(PoisonError::into_inner);
    server.upgrade().unwrap_or_else(|| {
        let mut members = Members::new(1);
        members.start_all();
        let members = Arc::new(members);
        *server = Arc::downgrade(&members);
        members
    })
}

impl Cluster<Native> {
    pub(crate) fn run_native<F: Future<Output = ()>>(case: impl FnOnce(Self) -> F) {
        let server = server();
        let address = server.client(1).to_string();
        run(async {
            let connect = move |key| {
                let options = Options::new([&*address]);
                let options = match key {
                    Some(key) => options.key(key),
                    None => options,
                };
                Native::new(Client::connect(options).expect("the options are good"))
            };
            case(Self::new(connect)).await;
        });
    }
}

impl Cluster<Http> {
    pub(crate) fn run_http<F: Future<Output = ()>>(case: impl FnOnce(Self) -> F) {
        let server = server();
        let address = server.http(1).to_string();
        let connect = move |key| {
            let http = Http::new([&*address]).expect("there is a server");
            match key {
                Some(key) => http.proved_by(key),
                None => http,
            }
        };
        run(case(Self::new(connect)));
    }
}

impl<S: LockService + Clone> World for Cluster<S> {
    type Service = S;

    fn locks(&self) -> &S {
        &self.locks
    }

    fn connect(&self) -> S {
        (self.connect)(None)
    }

    fn connect_as(&self, key: PrivateKey) -> S {
        (self.connect)(Some(key))
    }

    fn advance(&self, _time: Duration) {}
}
