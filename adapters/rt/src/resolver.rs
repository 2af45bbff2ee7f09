//! Looks up host names, however slow the name servers are.
//!
//! If the first name server is down, each look-up takes seconds, which is longer than most callers
//! wait. So a look-up goes on when its caller has given up, and its result serves the next caller.
//! It runs on a thread of its own, because the runtime waits for its blocking tasks when it ends.

use crate::{clock, lock};
use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tokio::sync::watch;

/// How long a caller waits for a new result if there is a previous one.
const FRESH_RESULT_TIMEOUT: Duration = Duration::from_millis(200);
/// How long a result may stand in for a look-up that is slow.
const RESULT_LIFETIME: Duration = Duration::from_secs(60);

type LookupResult = Result<Vec<SocketAddr>, Arc<io::Error>>;

/// The addresses of `host`, with port 0.
pub(crate) async fn resolve_host(host: &str) -> io::Result<Vec<SocketAddr>> {
    static SYSTEM: LazyLock<Arc<Resolver>> =
        LazyLock::new(|| Resolver::new(|host| Ok((host, 0).to_socket_addrs()?.collect())));
    SYSTEM.resolve(host).await
}

/// A blocking call such as `getaddrinfo`.
type BlockingLookup = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;

/// Runs at most one look-up for each host at a time.
struct Resolver {
    lookup: Box<BlockingLookup>,
    hosts: Mutex<BTreeMap<String, HostLookup>>,
}

#[derive(Default)]
struct HostLookup {
    running: Option<watch::Receiver<Option<LookupResult>>>,
    /// The result of the last look-up if it succeeded, and when it expires.
    previous: Option<(Vec<SocketAddr>, HostTime)>,
}

impl Resolver {
    fn new(
        lookup: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static,
    ) -> Arc<Self> {
        Arc::new(Self {
            lookup: Box::new(lookup),
            hosts: Mutex::default(),
        })
    }

    /// Always asks the system, since the addresses of a name may change at any time.
    async fn resolve(self: &Arc<Self>, name: &str) -> io::Result<Vec<SocketAddr>> {
        let (mut running, previous) = {
            let mut hosts = lock(&self.hosts);
            let now = clock::now();
            hosts.retain(|_, host| {
                host.previous.take_if(|(_, expires)| *expires <= now);
                host.running.is_some() || host.previous.is_some()
            });
            let host = hosts.entry(name.to_owned()).or_default();
            let running = match &host.running {
                Some(running) => running.clone(),
                None => host.running.insert(self.start_lookup(name)?).clone(),
            };
            (running, host.previous.clone())
        };
        let fresh = async {
            let result = running.wait_for(Option::is_some).await;
            let result = result.ok().and_then(|result| result.clone());
            let result = result.ok_or_else(|| io::Error::other("the name look-up was aborted"))?;
            result.map_err(|error| io::Error::new(error.kind(), error))
        };
        match previous {
            None => fresh.await,
            Some((previous, _)) => {
                let fresh = clock::timeout(FRESH_RESULT_TIMEOUT, fresh).await;
                fresh.unwrap_or(Ok(previous))
            }
        }
    }

    fn start_lookup(
        self: &Arc<Self>,
        name: &str,
    ) -> io::Result<watch::Receiver<Option<LookupResult>>> {
        let (sender, receiver) = watch::channel(None);
        let resolver = Arc::clone(self);
        let name = name.to_owned();
        let thread = std::thread::Builder::new().name("name-lookup".to_owned());
        thread.spawn(move || {
            let result = (resolver.lookup)(&name).map_err(Arc::new);
            let expires = clock::now().plus(RESULT_LIFETIME);
            let host = HostLookup {
                running: None,
                previous: result.clone().ok().map(|addresses| (addresses, expires)),
            };
            lock(&resolver.hosts).insert(name, host);
            sender.send_replace(Some(result));
        })?;
        Ok(receiver)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::block_on;
    use std::sync::mpsc;

    /// A resolver whose look-ups each wait for the last byte of an address. 0 is a failure.
    fn scripted_resolver() -> (Arc<Resolver>, mpsc::Sender<u8>) {
        let (answers, receiver) = mpsc::channel();
        let receiver = Mutex::new(receiver);
        let resolver = Resolver::new(move |_| match lock(&receiver).recv() {
            Ok(0) | Err(_) => Err(io::ErrorKind::NotFound.into()),
            Ok(byte) => Ok(address(byte)),
        });
        (resolver, answers)
    }

    fn address(byte: u8) -> Vec<SocketAddr> {
        vec![SocketAddr::from(([127, 0, 0, byte], 0))]
    }

    /// The result of a caller that waits for a short time.
    async fn resolve_briefly(resolver: &Arc<Resolver>) -> Option<Vec<SocketAddr>> {
        let result = clock::timeout(2 * FRESH_RESULT_TIMEOUT, resolver.resolve("host")).await;
        result.and_then(Result::ok)
    }

    /// Answers the look-up that runs, and waits for its end.
    async fn finish_lookup(resolver: &Resolver, answers: &mpsc::Sender<u8>, byte: u8) {
        let running = lock(&resolver.hosts)["host"].running.clone();
        let mut running = running.expect("a look-up runs");
        answers.send(byte).expect("the resolver is there");
        running.wait_for(Option::is_some).await.expect("it ends");
    }

    #[test]
    fn the_result_of_a_slow_look_up_serves_the_next_caller() {
        let (resolver, answers) = scripted_resolver();
        let test = async {
            assert_eq!(resolve_briefly(&resolver).await, None);
            assert_eq!(resolve_briefly(&resolver).await, None);
            for byte in [1, 2] {
                finish_lookup(&resolver, &answers, byte).await;
                assert_eq!(resolve_briefly(&resolver).await, Some(address(byte)));
            }
            finish_lookup(&resolver, &answers, 0).await;
            assert_eq!(resolve_briefly(&resolver).await, None, "the name is gone");
        };
        // The runtime ends although a look-up still runs.
        block_on(test).expect("the runtime starts");
    }

    #[test]
    fn an_old_result_is_not_used() {
        let (resolver, _answers) = scripted_resolver();
        let host = HostLookup {
            running: None,
            previous: Some((address(1), clock::now())),
        };
        lock(&resolver.hosts).insert("host".to_owned(), host);
        let found = block_on(resolve_briefly(&resolver));
        assert_eq!(found.expect("the runtime starts"), None);
    }
}
