//! Outgoing connections: whether they use TLS, and whether they pass a forward proxy.

use super::forward_proxy::ForwardProxy;
use super::{RouteError, Routes, Socket, Stream, is_local, resolve_all, set_socket_options};
use crate::clock;
use crate::tls::{
    AuthorityId, ConnectionPurpose, Connector, TlsStream, authority_in_api_key, is_key_for_tls,
    is_peer_without_tls,
};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tenure_core::base::value_parsers::Address;
use tokio::net::TcpStream;

mod endpoints;

/// How long a dialer waits for a name look-up. By default the system waits 5 s for each name server
/// that is down, and has up to three. A slower look-up serves the next attempt.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);

/// Makes connections, with or without TLS.
#[derive(Clone, Debug, Default)]
pub struct Dialer {
    tls: Option<Connector>,
    on_loopback: OnLoopback,
    routes: Option<Arc<Routes>>,
}

/// How to connect to a program on this machine.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum OnLoopback {
    /// With TLS, as to other machines.
    #[default]
    Tls,
    /// Without TLS.
    Plain,
    /// With TLS, or without it if the other side does not support it. On loopback no other machine
    /// can pretend that.
    Either,
}

impl Dialer {
    /// A dialer without TLS.
    pub const PLAIN: Self = Self {
        tls: None,
        on_loopback: OnLoopback::Plain,
        routes: None,
    };

    /// A dialer with TLS for other machines.
    pub const fn with(tls: Connector, on_loopback: OnLoopback) -> Self {
        Self {
            tls: Some(tls),
            on_loopback,
            routes: None,
        }
    }

    /// A dialer without a certificate, for servers of the authority that an API key or an
    /// invitation names. `None` if `authority` is not the ID of one.
    pub fn trusting(authority: &str) -> Option<Self> {
        let connector = Connector::new(authority.parse().ok()?, None);
        Some(Self::with(connector, OnLoopback::Either))
    }

    /// A dialer for the user of this API key. `None` if the text is not one.
    pub fn for_api_key(api_key: &str) -> Option<Self> {
        let connector = Connector::new(authority_in_api_key(api_key)?, None);
        Some(Self::with(connector, OnLoopback::Either).protecting(api_key))
    }

    /// Connects in the same way, but only with TLS if the API key says that its cluster uses TLS.
    #[must_use]
    pub fn protecting(self, api_key: &str) -> Self {
        match authority_in_api_key(api_key).filter(|_| is_key_for_tls(api_key)) {
            Some(authority) => {
                let connector = self.tls.unwrap_or_else(|| Connector::new(authority, None));
                Self {
                    routes: self.routes,
                    ..Self::with(connector, OnLoopback::Tls)
                }
            }
            None => self,
        }
    }

    /// Whether it can use TLS.
    pub const fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Uses its TLS on loopback too. There any account may take the port while the server is down.
    #[must_use]
    pub fn without_fallback(self) -> Self {
        Self {
            on_loopback: OnLoopback::Tls,
            ..self
        }
    }

    /// Connects in the same way, but to servers of the cluster with this authority.
    #[must_use]
    pub fn to_cluster(&self, authority: AuthorityId) -> Self {
        Self {
            tls: self.tls.as_ref().map(|tls| tls.to_cluster(authority)),
            ..self.clone()
        }
    }

    /// Connects in the same way, and tells the servers why.
    #[must_use]
    pub fn with_purpose(self, purpose: ConnectionPurpose) -> Self {
        let tls = self.tls.map(|connector| connector.with_purpose(purpose));
        Self { tls, ..self }
    }

    /// Passes these proxies, unless it has routes already.
    #[must_use]
    pub fn or_routes(mut self, routes: &Arc<Routes>) -> Self {
        self.routes.get_or_insert_with(|| Arc::clone(routes));
        self
    }

    /// The proxies that it passes, if it was given any.
    pub fn routes(&self) -> Option<Arc<Routes>> {
        self.routes.clone()
    }

    /// Whether a forward proxy connects to `name`, and so resolves it.
    pub fn uses_proxy_for(&self, name: &str) -> bool {
        self.proxy_for(name).is_some()
    }

    /// A connection to loopback that may be plain passes no proxy. Elsewhere, no server accepts a plain one.
    fn proxy_for(&self, name: &str) -> Option<&ForwardProxy> {
        let routes = self.routes.as_ref()?;
        let address = Address::meant(name).ok()?;
        let has_tls = self.on_loopback == OnLoopback::Tls || !address.is_loopback();
        routes.proxy_for(&address).filter(|_| has_tls)
    }

    /// The addresses to dial for a name. Each keeps the route of the name.
    ///
    /// # Errors
    ///
    /// As for [`resolve_all`].
    pub async fn resolve(&self, name: &str) -> io::Result<Vec<String>> {
        if self.uses_proxy_for(name) {
            return Ok(vec![name.to_owned()]);
        }
        let found = resolve_all(name).await?;
        if let Some(routes) = &self.routes {
            routes.on_resolved(name, &found);
        }
        Ok(found.iter().map(ToString::to_string).collect())
    }

    /// Connects to `address`, without any proxy.
    ///
    /// # Errors
    ///
    /// No program listens or answers there, or it is not a server of the cluster.
    pub async fn connect(&self, address: SocketAddr) -> io::Result<Stream> {
        self.connect_and_report(address, &|| {}).await
    }

    async fn connect_and_report(
        &self,
        address: SocketAddr,
        on_open: OnOpen<'_>,
    ) -> io::Result<Stream> {
        let on_loopback = is_local(address).then_some(self.on_loopback);
        let is_plain = on_loopback == Some(OnLoopback::Plain);
        if let Some(tls) = self.tls.as_ref().filter(|_| !is_plain) {
            let socket = Socket::Tcp(connect_socket(address).await?);
            on_open();
            // This is boxed, so that connections without TLS need no space for a handshake.
            match Box::pin(TlsStream::connect(socket, tls)).await {
                Err(error)
                    if on_loopback == Some(OnLoopback::Either) && is_peer_without_tls(&error) => {}
                greeted => {
                    return greeted.map(|(session, identity)| Stream::tls(session, identity));
                }
            }
        }
        connect_socket(address).await.map(Stream::plain)
    }

    /// Connects to the first address of `name` (`host:port`) that answers. Each address gets an
    /// equal part of `timeout`, so a silent one does not block the others. The name look-up has
    /// its own time.
    ///
    /// # Errors
    ///
    /// The host cannot be resolved in time, or none of its addresses answers. The error is that of
    /// the last address.
    pub async fn dial(&self, name: &str, timeout: Duration) -> io::Result<Stream> {
        self.dial_and_report(name, timeout, &|| {}).await
    }

    async fn dial_and_report(
        &self,
        name: &str,
        timeout: Duration,
        on_open: OnOpen<'_>,
    ) -> io::Result<Stream> {
        if self.uses_proxy_for(name) {
            let tls = self.tls.as_ref().ok_or_else(|| {
                RouteError::permanent(
                    "only TLS passes a proxy, and it needs an API key: set TENURE_API_KEY"
                        .to_owned(),
                )
            })?;
            let socket = self.open_socket(name, timeout).await?;
            on_open();
            return start_tls(socket, tls, timeout).await;
        }
        first_connected(&resolve_with_timeout(name).await?, timeout, |address| {
            self.connect_and_report(address, on_open)
        })
        .await
    }

    async fn open_socket(&self, name: &str, timeout: Duration) -> io::Result<Socket> {
        Ok(Socket::Tcp(match self.proxy_for(name) {
            Some(proxy) => Box::pin(proxy.connect(name, timeout)).await?,
            None => dial_socket(name, timeout).await?,
        }))
    }
}

/// Called when TCP is connected, and the TLS handshake begins.
type OnOpen<'a> = &'a (dyn Fn() + Sync);

async fn start_tls(socket: Socket, tls: &Connector, timeout: Duration) -> io::Result<Stream> {
    within(timeout, Box::pin(TlsStream::connect(socket, tls)))
        .await
        .map(|(session, identity)| Stream::tls(session, identity))
}

pub(super) async fn within<T>(
    timeout: Duration,
    step: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    clock::timeout(timeout, step)
        .await
        .ok_or(io::ErrorKind::TimedOut)?
}

async fn resolve_with_timeout(name: &str) -> io::Result<Vec<SocketAddr>> {
    let found = clock::timeout(LOOKUP_TIMEOUT, resolve_all(name)).await;
    found.ok_or_else(|| io::Error::new(io::ErrorKind::TimedOut, "no name server answers"))?
}

pub(crate) async fn first_connected<T, F: Future<Output = io::Result<T>>>(
    addresses: &[SocketAddr],
    timeout: Duration,
    connect: impl Fn(SocketAddr) -> F,
) -> io::Result<T> {
    let count = u32::try_from(addresses.len()).unwrap_or(u32::MAX);
    let mut last = io::Error::from(io::ErrorKind::NotFound);
    for address in addresses {
        match within(timeout / count, connect(*address)).await {
            Ok(connected) => return Ok(connected),
            Err(error) => last = error,
        }
    }
    Err(last)
}

pub(super) async fn dial_socket(name: &str, timeout: Duration) -> io::Result<TcpStream> {
    first_connected(&resolve_with_timeout(name).await?, timeout, connect_socket).await
}

async fn connect_socket(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpStream::connect(address).await?;
    set_socket_options(&socket);
    Ok(socket)
}
