//! Connects to the servers of other groups, for clients of their zones.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::ids::ServerGroupId;
use tenure_core::base::time::HostTime;
use tenure_core::config::{Config, Member};
use tenure_core::groups::first_success;
use tenure_rt::connection_limit::{ConnectionLimit, ConnectionPermit};
use tenure_rt::net::{Dialer, Stream};
use tenure_rt::{clock, lock};

/// How long one server may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// After this time the next server is tried too.
const NEXT_SERVER_DELAY: Duration = Duration::from_millis(250);
/// How long a server is tried last after a later one was faster.
const FAILURE_MEMORY: Duration = Duration::from_secs(30);
/// A forwarded client takes two places. So such clients take at most half of all.
const FORWARDED_SHARE: usize = 4;

/// Makes the forwarding connections of one protocol.
#[derive(Clone)]
pub struct GroupDialer {
    dialer: Dialer,
    all: ConnectionLimit,
    forwarded: ConnectionLimit,
    /// Each connection begins with another server, which spreads them, and lets a retry avoid one.
    turn: Arc<AtomicUsize>,
    failures: Arc<Mutex<BTreeMap<String, HostTime>>>,
}

/// The place of a forwarding connection. Dropping it frees the place.
pub type ForwardingPermit = [ConnectionPermit; 2];

impl GroupDialer {
    /// The connections count among those of `limit`.
    pub fn new(dialer: Dialer, limit: &ConnectionLimit) -> Self {
        let forwarded = limit.max_connections().div_ceil(FORWARDED_SHARE);
        Self {
            dialer,
            all: limit.clone(),
            forwarded: ConnectionLimit::for_one_protocol(forwarded),
            turn: Arc::default(),
            failures: Arc::default(),
        }
    }

    /// Connects to the `port` of the first server of a group with which `begin` succeeds.
    ///
    /// # Errors
    ///
    /// This server forwards too many connections, or no server accepts it in time.
    pub async fn connect<T, F: Future<Output = io::Result<T>>>(
        &self,
        config: &Config,
        group: ServerGroupId,
        port: fn(&Member) -> &str,
        begin: impl Fn(Stream) -> F,
    ) -> io::Result<(T, ForwardingPermit)> {
        let permit = self.forwarded.try_acquire().zip(self.all.try_acquire());
        let full = || io::Error::other("this server forwards the maximum number of connections");
        let permit = permit.ok_or_else(full)?;
        let addresses = self.order(
            config
                .shared()
                .directory()
                .servers_of(group)
                .iter()
                .map(port),
        );
        let mut attempts = Vec::new();
        for address in &addresses {
            let begin = &begin;
            attempts.push(async move {
                let attempt =
                    async { begin(self.dialer.dial(address, CONNECT_TIMEOUT).await?).await };
                let result = clock::timeout(CONNECT_TIMEOUT, attempt).await;
                let result = result.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()));
                result.map_err(|error| io::Error::new(error.kind(), format!("{address}: {error}")))
            });
        }
        let unknown = || io::Error::other("none of its servers is known");
        let found = first_success(attempts, || clock::sleep(NEXT_SERVER_DELAY)).await;
        let (index, connected) =
            found.map_err(|mut errors| errors.pop().unwrap_or_else(unknown))?;
        let failed = addresses[..index]
            .iter()
            .map(|address| (address.clone(), clock::now()));
        lock(&self.failures).extend(failed);
        Ok((connected, permit.into()))
    }

    /// The addresses that have not failed lately in turn, and then the others.
    fn order<'a>(&self, addresses: impl Iterator<Item = &'a str>) -> Vec<String> {
        let mut failures = lock(&self.failures);
        failures.retain(|_, at| clock::now().since(*at) < FAILURE_MEMORY);
        let (failed, mut good): (Vec<_>, Vec<_>) = addresses
            .map(str::to_owned)
            .partition(|address| failures.contains_key(address));
        let first = self.turn.fetch_add(1, Ordering::Relaxed) % good.len().max(1);
        good.rotate_left(first);
        good.extend(failed);
        good
    }
}
