//! Connects to the servers of other groups, for clients of their zones.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tenure_core::base::ids::ServerGroupId;
use tenure_core::config::{Config, Member};
use tenure_rt::clock;
use tenure_rt::connection_limit::{ConnectionLimit, ConnectionPermit};
use tenure_rt::net::{Dialer, Stream};

/// How long one server may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);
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
        }
    }

    /// Connects to the `port` of the first server of a group with which `begin` succeeds.
    ///
    /// # Errors
    ///
    /// This server forwards too many connections, or no server accepts it in time.
    pub async fn connect<T, F: Future<Output = io::Result<T>>>(
        &self,
        (config, group): (&Config, ServerGroupId),
        port: fn(&Member) -> &str,
        begin: impl Fn(Stream) -> F,
    ) -> io::Result<(T, ForwardingPermit)> {
        let permit = self.forwarded.try_acquire().zip(self.all.try_acquire());
        let full = || io::Error::other("this server forwards the maximum number of connections");
        let permit = permit.ok_or_else(full)?;
        let servers = config.shared().directory().servers_of(group);
        let first = self.turn.fetch_add(1, Ordering::Relaxed) % servers.len().max(1);
        let mut last = io::Error::other("none of its servers is known");
        for server in servers[first..].iter().chain(&servers[..first]) {
            let address = port(server);
            let attempt = async { begin(self.dialer.dial(address, CONNECT_TIMEOUT).await?).await };
            let result = clock::timeout(CONNECT_TIMEOUT, attempt).await;
            match result.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into())) {
                Ok(connected) => return Ok((connected, permit.into())),
                Err(error) => last = io::Error::new(error.kind(), format!("{address}: {error}")),
            }
        }
        Err(last)
    }
}
