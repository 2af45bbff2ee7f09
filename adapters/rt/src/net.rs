//! TCP connections. No other module uses a socket of the runtime.

use crate::close_monitor::{CloseMonitor, CloseReporter};
use crate::sync::mpsc;
use crate::tls::{AuthenticatedUser, PeerIdentity, TlsAcceptor, TlsStream};
use crate::{clock, lock, select};
use bytes::{Buf, BytesMut};
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Mutex;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_core::base::value_parsers::Address;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tunnel::AcceptedTunnel;

pub(crate) mod dialer;
mod forward_proxy;
mod response_head;
mod routes;
mod socket;
pub(crate) mod sync_io;
pub mod tunnel;
mod websocket;

pub use dialer::{Dialer, OnLoopback};
pub use forward_proxy::ForwardProxy;
pub use routes::{Ingress, RouteError, Routes};
pub(crate) use socket::Socket;

/// How many tunnels may wait to be accepted. Further ones keep their places among the HTTP connections.
const TUNNELS_QUEUED_MAX: usize = 16;

/// The buffer space for one read. It is larger than what a socket usually contains. So one read
/// empties the socket, and the runtime need not check it again.
const READ_BYTES: usize = 32 << 10;

/// The pause after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(20);

/// How often a server that is starting notes that no connection waits.
const EMPTY_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How long a connection may be idle until the kernel checks whether the other machine is
/// reachable, and the interval of further checks. Three unanswered checks close the connection. A machine
/// that loses its power or its network does not close its connections.
#[cfg(not(madsim))]
const PROBE_AFTER: Duration = Duration::from_secs(9);
#[cfg(not(madsim))]
const PROBE_EVERY: Duration = Duration::from_secs(3);

/// Accepts connections.
pub struct Listener {
    inner: TcpListener,
    /// Makes the TLS handshake with clients. None if this port has no TLS.
    tls: Option<TlsAcceptor>,
    last_empty: Mutex<HostTime>,
    tunnels: Option<Mutex<mpsc::Receiver<AcceptedTunnel>>>,
}

/// An accepted connection before the handshake.
pub struct Incoming {
    inner: Socket,
    tls: Option<TlsAcceptor>,
}

impl Incoming {
    /// Restricts the connection to a single answer over HTTP/1.1.
    #[must_use]
    pub fn limit_to_one_response(self) -> Self {
        let tls = self.tls.as_ref().map(TlsAcceptor::limit_to_one_response);
        Self { tls, ..self }
    }

    /// Makes the handshake, if this port has TLS.
    ///
    /// # Errors
    ///
    /// The client does not use TLS, is too slow, or may not use this port.
    pub async fn handshake(self) -> io::Result<Stream> {
        let socket = match (self.inner, &self.tls) {
            (Socket::Tcp(socket), None) => return Ok(Stream::plain(socket)),
            (Socket::Tcp(socket), Some(tls)) => {
                if tls.is_allowed_plaintext(&socket).await? {
                    return Ok(Stream::anonymous(socket));
                }
                Socket::Tcp(socket)
            }
            // Its client may be anywhere, so it always needs the handshake.
            (tunnel @ Socket::Tunnel(_), _) => tunnel,
        };
        let tls = self.tls.ok_or(io::ErrorKind::Unsupported)?;
        let handshake = Box::pin(TlsStream::accept(socket, &tls));
        let (session, identity) = handshake.await?;
        Ok(Stream::tls(session, identity))
    }

    /// Like [`Incoming::handshake`], but a client that begins with `start` needs no TLS.
    ///
    /// # Errors
    ///
    /// As for [`Incoming::handshake`].
    pub async fn handshake_unless_plaintext(
        mut self,
        start: &[u8],
    ) -> io::Result<HandshakeOutcome> {
        if let Some(tls) = &self.tls
            && let Socket::Tcp(socket) = self.inner
        {
            if tls.has_plaintext_prefix(&socket, start).await? {
                return Ok(HandshakeOutcome::Plaintext(Stream::anonymous(socket)));
            }
            self.inner = Socket::Tcp(socket);
        }
        self.handshake().await.map(HandshakeOutcome::Client)
    }
}

/// The result of [`Incoming::handshake_unless_plaintext`].
pub enum HandshakeOutcome {
    /// A client that speaks the protocol of the port.
    Client(Stream),
    /// A client without TLS at a port with TLS. Nothing secret may be sent to it.
    Plaintext(Stream),
}

impl Listener {
    /// Listens at `address`. Port 0 selects a free port.
    ///
    /// # Errors
    ///
    /// The address is in use, or does not belong to this machine.
    pub async fn bind(address: SocketAddr) -> io::Result<Self> {
        let inner = TcpListener::bind(address).await?;
        // The runtime lets only 128 connections wait, and a further client loses a second or more. The
        // kernel lowers this number to `net.core.somaxconn` (`listen(2)`).
        #[cfg(not(madsim))]
        rustix::net::listen(&inner, i32::MAX)?;
        let last_empty = Mutex::new(clock::now());
        Ok(Self {
            inner,
            tls: None,
            last_empty,
            tunnels: None,
        })
    }

    /// Uses TLS at this port from now on.
    #[must_use]
    pub fn with_tls(self, tls: Option<TlsAcceptor>) -> Self {
        Self { tls, ..self }
    }

    /// Also accepts the tunnels that the result is given. `None` at a port without TLS, whose clients
    /// have all permissions.
    pub fn accept_tunnels(&mut self) -> Option<tunnel::TunnelSender> {
        self.tls.as_ref()?;
        let (sender, receiver) = mpsc::channel(TUNNELS_QUEUED_MAX);
        self.tunnels = Some(Mutex::new(receiver));
        Some(tunnel::TunnelSender(sender))
    }

    /// The next connection, with the address of the client. A connection may break before it is
    /// accepted, or there may be no descriptor for it. Then this logs a warning, and accepts
    /// another one after a pause.
    pub async fn accept(&self) -> (Incoming, SocketAddr) {
        let tunnel = poll_fn(|context| {
            self.tunnels
                .as_ref()
                .map_or(Poll::Pending, |receiver| lock(receiver).poll_recv(context))
        });
        select! { biased;
            Some(tunnel) = tunnel => (Incoming { inner: tunnel.socket, tls: self.tls.clone() }, tunnel.from),
            accepted = self.accept_socket() => accepted,
        }
    }

    async fn accept_socket(&self) -> (Incoming, SocketAddr) {
        loop {
            match self.inner.accept().await {
                Ok((inner, from)) => {
                    set_socket_options(&inner);
                    let tls = self.tls.clone();
                    return (
                        Incoming {
                            inner: Socket::Tcp(inner),
                            tls,
                        },
                        from,
                    );
                }
                Err(error) => {
                    let at = self.local_addr().ok();
                    tracing::warn!(?at, %error, "a connection can't be accepted");
                    clock::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// Like [`Self::accept`], for a server that only turns clients away. It keeps
    /// [`Self::oldest_arrival`] current.
    pub async fn accept_while_starting(&self) -> (Incoming, SocketAddr) {
        let mut accept = pin!(self.accept());
        loop {
            let poll = poll_fn(|context| {
                let polled = accept.as_mut().poll(context);
                if polled.is_pending() {
                    *lock(&self.last_empty) = clock::now();
                }
                polled
            });
            if let Some(accepted) = clock::timeout(EMPTY_CHECK_INTERVAL, poll).await {
                return accepted;
            }
        }
    }

    /// No connection that waits to be accepted is older than this. The kernel takes connections and their
    /// requests also while a server loads its data.
    pub fn oldest_arrival(&self) -> HostTime {
        *lock(&self.last_empty)
    }

    /// Whether this port uses TLS.
    pub const fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// The address of the listener.
    ///
    /// # Errors
    ///
    /// The system does not report it.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }
}

/// Resolves `name` (`host:port`) to an address. If there are several, this returns the first.
///
/// # Errors
///
/// The name has no port, or the host is unknown.
pub async fn resolve(name: &str) -> io::Result<SocketAddr> {
    let first = resolve_all(name).await?.first().copied();
    first.ok_or_else(|| io::ErrorKind::NotFound.into())
}

/// All addresses of `name`. An earlier version may have stored the name in the shared configuration
/// without a check, so quotes around it, and the scheme and path of a URL, are ignored.
///
/// # Errors
///
/// The name has no port, or the host is unknown.
pub async fn resolve_all(name: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = name.parse() {
        return Ok(vec![address]);
    }
    let address = Address::meant(name);
    let address = address.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    resolve_address(&address).await
}

/// Whether two addresses have the same text, or resolve to a common one.
pub async fn is_same_address(one: &str, other: &str) -> bool {
    if one == other {
        return true;
    }
    let first = resolve_all(one).await.unwrap_or_default();
    let second = resolve_all(other).await.unwrap_or_default();
    first.iter().any(|address| second.contains(address))
}

#[cfg(not(madsim))]
async fn resolve_address(address: &Address) -> io::Result<Vec<SocketAddr>> {
    let host = address.host().trim_matches(['[', ']']);
    let mut found = crate::resolver::resolve_host(host).await?;
    for one in &mut found {
        one.set_port(address.port());
    }
    Ok(found)
}

#[cfg(madsim)]
async fn resolve_address(address: &Address) -> io::Result<Vec<SocketAddr>> {
    let found = tokio::net::lookup_host(address.to_string()).await?;
    Ok(found.collect())
}

/// Whether only this machine can reach `address`. In the simulator that is every address: its
/// network has no other hosts, and its machines have no common loopback.
pub const fn is_local(address: SocketAddr) -> bool {
    cfg!(madsim) || address.ip().is_loopback()
}

/// The result of [`Stream::exchange`].
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Exchange {
    /// This many bytes were read.
    Read(usize),
    /// All output was written.
    Written,
    /// The other side closed the connection.
    Ended,
}

fn set_socket_options(stream: &TcpStream) {
    // Without this a small message waits until the previous one is acknowledged. A socket that
    // refuses an option still works.
    drop(stream.set_nodelay(true));
    #[cfg(not(madsim))]
    drop(enable_keepalive(stream));
}

/// The transport below a connection.
enum PlainOrTls {
    Plain(TcpStream),
    Tls(Box<TlsStream>),
}

/// The operations that both kinds of transport have.
trait Transport: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Transport for T {}

/// A connection.
pub struct Stream {
    inner: PlainOrTls,
    /// The identity of the other end.
    identity: PeerIdentity,
    /// Whether bytes were written and not flushed. In the simulator a flush without any bytes sends
    /// an empty packet, and two servers that flush after each read would do so forever.
    dirty: bool,
    close_reporter: Option<CloseReporter>,
}

impl Stream {
    const fn new(inner: PlainOrTls, caller: PeerIdentity) -> Self {
        Self {
            inner,
            identity: caller,
            dirty: false,
            close_reporter: None,
        }
    }

    /// Begins to follow how the connection ends.
    pub fn close_monitor(&mut self) -> CloseMonitor {
        // A port with TLS accepts plain bytes for proxies. Their close says nothing about their client.
        let is_plain = matches!(self.inner, PlainOrTls::Plain(_));
        if is_plain && self.identity.user() == AuthenticatedUser::Anonymous {
            return CloseMonitor::default();
        }
        self.close_reporter
            .get_or_insert_with(CloseReporter::new)
            .monitor()
    }

    fn plain(socket: TcpStream) -> Self {
        Self::new(
            PlainOrTls::Plain(socket),
            PeerIdentity::fixed(AuthenticatedUser::Local),
        )
    }

    fn anonymous(socket: TcpStream) -> Self {
        Self::new(
            PlainOrTls::Plain(socket),
            PeerIdentity::fixed(AuthenticatedUser::Anonymous),
        )
    }

    fn tls(session: TlsStream, caller: PeerIdentity) -> Self {
        Self::new(PlainOrTls::Tls(Box::new(session)), caller)
    }

    fn transport(&mut self) -> Pin<&mut dyn Transport> {
        Pin::new(match &mut self.inner {
            PlainOrTls::Plain(socket) => socket as &mut dyn Transport,
            PlainOrTls::Tls(session) => session,
        })
    }

    /// Connects to `address` without TLS.
    ///
    /// # Errors
    ///
    /// No program listens or answers there.
    pub async fn connect(address: SocketAddr) -> io::Result<Self> {
        Dialer::PLAIN.connect(address).await
    }

    /// Whether the connection uses TLS.
    pub const fn has_tls(&self) -> bool {
        matches!(self.inner, PlainOrTls::Tls(_))
    }

    /// Whether a WebSocket carries the connection.
    pub fn is_tunnel(&self) -> bool {
        matches!(&self.inner, PlainOrTls::Tls(session) if session.is_tunnel())
    }

    /// The identity of the other end.
    pub const fn peer_identity(&self) -> &PeerIdentity {
        &self.identity
    }

    /// Writes `output`, and meanwhile appends received bytes to `input`. Returns as soon as
    /// something was read, or everything was written. The future may be dropped at any time and
    /// called again, since the buffers contain its progress.
    ///
    /// Because it does both at once, two sides that both send much data never wait for each other.
    ///
    /// # Errors
    ///
    /// The connection is broken.
    pub async fn exchange(
        &mut self,
        input: &mut BytesMut,
        output: &mut BytesMut,
    ) -> io::Result<Exchange> {
        poll_fn(|context| self.poll_exchange(context, input, output)).await
    }

    /// Like [`Stream::exchange`], for a caller that also waits for other events.
    pub fn poll_exchange(
        &mut self,
        context: &mut Context<'_>,
        input: &mut BytesMut,
        output: &mut BytesMut,
    ) -> Poll<io::Result<Exchange>> {
        let had = !output.is_empty();
        let written = self.poll_write_all(context, output)?;
        input.reserve(READ_BYTES);
        Poll::Ready(Ok(match pin!(self.read_buf(input)).poll(context)? {
            Poll::Ready(0) => Exchange::Ended,
            Poll::Ready(read) => Exchange::Read(read),
            Poll::Pending if had && written.is_ready() => Exchange::Written,
            Poll::Pending => return Poll::Pending,
        }))
    }

    /// Writes as much of `output` as the kernel accepts, and removes it from the buffer. Ready when
    /// all of it was written.
    pub fn poll_write_all(
        &mut self,
        context: &mut Context<'_>,
        output: &mut BytesMut,
    ) -> Poll<io::Result<()>> {
        while !output.is_empty() {
            match ready!(Pin::new(&mut *self).poll_write(context, output))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => output.advance(count),
            }
        }
        Pin::new(self).poll_flush(context)
    }

    /// Writes all of `output`.
    ///
    /// # Errors
    ///
    /// The connection is broken.
    pub async fn write_all(&mut self, output: &mut BytesMut) -> io::Result<()> {
        poll_fn(|context| self.poll_write_all(context, output)).await
    }

    /// Appends received bytes to `input`. Returns 0 at the end of the connection.
    ///
    /// # Errors
    ///
    /// The connection is broken.
    pub async fn read(&mut self, input: &mut BytesMut) -> io::Result<usize> {
        input.reserve(READ_BYTES);
        self.read_buf(input).await
    }
}

/// Lets the kernel close the connection if the other machine is gone.
#[cfg(not(madsim))]
fn enable_keepalive(stream: &TcpStream) -> io::Result<()> {
    use rustix::net::sockopt;
    crate::system::close_when_unanswered(stream)?;
    sockopt::set_tcp_keepidle(stream, PROBE_AFTER)?;
    sockopt::set_tcp_keepintvl(stream, PROBE_EVERY)?;
    Ok(sockopt::set_socket_keepalive(stream, true)?)
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let room = buffer.remaining();
        let read = self.transport().poll_read(context, buffer);
        if let Some(reporter) = self.close_reporter.as_ref().filter(|_| room > 0) {
            reporter.on_read(&read, buffer.remaining() < room);
        }
        read
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = self.transport().poll_write(context, bytes);
        self.dirty |= matches!(written, Poll::Ready(Ok(_)));
        self.close_reporter
            .iter()
            .for_each(|reporter| reporter.on_write(&written));
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.dirty {
            return Poll::Ready(Ok(()));
        }
        let flushed = self.transport().poll_flush(context);
        self.dirty = !matches!(flushed, Poll::Ready(Ok(())));
        self.close_reporter
            .iter()
            .for_each(|reporter| reporter.on_write(&flushed));
        flushed
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(context))?;
        self.transport().poll_shutdown(context)
    }
}
