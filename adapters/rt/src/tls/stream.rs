//! A connection with TLS, as a stream of bytes.

use super::cluster_cert_verifier::CertificateRole;
use super::peer_identity::CertificateChecker;
use super::{AuthenticatedUser, Connector, PeerIdentity, Port, TlsAcceptor, handshake_error};
use crate::clock;
use crate::net::Socket;
use crate::net::sync_io::{SyncIoAdapter, to_poll};
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, Connection, Error, InvalidMessage, ServerConnection};
use std::future::poll_fn;
use std::io::{self, Read as _, Write as _};
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;

/// How long a handshake may take.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How many handshakes of each kind are computed at the same time. Each has its own thread. So they
/// do not block the thread that awaits them, and take little time from the others when thousands of
/// clients reconnect together.
#[cfg(not(madsim))]
const COMPUTED_AT_ONCE: usize = 2;

/// The kind of a handshake. Many clients must not delay the connections between servers.
#[derive(Clone, Copy)]
enum HandshakeClass {
    /// Clients of the ports for clients.
    Clients,
    /// The later steps of their handshakes. New clients must not delay those that are almost connected.
    InProgress,
    /// Servers that connect to this one, and all outgoing connections.
    Others,
}

/// The answer of an HTTP port to a client that does not use TLS.
const FOR_PLAIN_HTTP: &str = "this port uses TLS: use https://\n";

/// A connection after its handshake.
pub(crate) struct TlsStream {
    socket: Socket,
    tls: Connection,
    /// Bytes that were decrypted and not read yet.
    readable: usize,
    /// Whether the other side has announced the end of its data.
    ended: bool,
}

impl TlsStream {
    pub(crate) const fn is_tunnel(&self) -> bool {
        matches!(self.socket, Socket::Tunnel(_))
    }

    /// Makes the handshake with a server, and returns its identity.
    pub(crate) async fn connect(
        socket: Socket,
        with: &Connector,
    ) -> io::Result<(Self, PeerIdentity)> {
        let own = || ServerName::try_from(CertificateRole::Server.host_name());
        let name = with.host.clone().map_or_else(own, Ok);
        let name = name.map_err(io::Error::other)?;
        let tls = ClientConnection::new(with.config.clone(), name).map_err(io::Error::other)?;
        let session =
            handshake_with_timeout(socket, tls.into(), None, HandshakeClass::Others).await?;
        let server = match &with.checker {
            Some(checker) => session.verify_peer(checker, HandshakeClass::Others).await?,
            None => PeerIdentity::fixed(AuthenticatedUser::Server),
        };
        Ok((session, server))
    }

    /// Makes the handshake with a client, and returns its identity.
    pub(crate) async fn accept(
        socket: Socket,
        with: &TlsAcceptor,
    ) -> io::Result<(Self, PeerIdentity)> {
        let tls = ServerConnection::new(with.config.clone()).map_err(io::Error::other)?;
        let for_plain = (with.port == Port::Http).then_some(FOR_PLAIN_HTTP);
        let queue = match with.port {
            Port::Peers => HandshakeClass::Others,
            Port::Clients | Port::Http => HandshakeClass::Clients,
        };
        let session = handshake_with_timeout(socket, tls.into(), for_plain, queue).await?;
        let caller = session.verify_peer(&with.checker, queue).await?;
        Ok((session, caller))
    }

    /// The identity that the other end has proved in the handshake. The result does not borrow the
    /// session, because threads can't share the sockets of the simulator.
    fn verify_peer(
        &self,
        checker: &CertificateChecker,
        queue: HandshakeClass,
    ) -> impl Future<Output = io::Result<PeerIdentity>> + use<> {
        let chain = self.tls.peer_certificates().map(<[_]>::to_vec);
        let (at, checker) = (clock::since_1970(), checker.clone());
        async move {
            if chain.is_none() {
                return Ok(PeerIdentity::from_chain(None, at, &checker));
            }
            // Checking signatures takes time, too.
            let check = move || PeerIdentity::from_chain(chain.as_deref(), at, &checker);
            run_on_worker_thread(queue, check).await
        }
    }
}

impl TlsAcceptor {
    /// Whether this client begins without TLS, and may do so. Its first byte stays in the socket.
    #[cfg(not(madsim))]
    pub(crate) async fn is_allowed_plaintext(&self, socket: &TcpStream) -> io::Result<bool> {
        const HANDSHAKE: u8 = 22; // RFC 8446, section 5.1
        if !self.allows_plain_http || !socket.peer_addr()?.ip().is_loopback() {
            return Ok(false);
        }
        let mut first = [0];
        let peeked = clock::timeout(HANDSHAKE_TIMEOUT, socket.peek(&mut first)).await;
        peeked.ok_or(io::ErrorKind::TimedOut)??;
        Ok(first != [HANDSHAKE])
    }

    /// The sockets of the simulator cannot show a byte without taking it, and threads can't share
    /// them.
    #[cfg(madsim)]
    pub(crate) fn is_allowed_plaintext(
        &self,
        _: &TcpStream,
    ) -> std::future::Ready<io::Result<bool>> {
        assert!(!self.allows_plain_http, "a simulated port has one protocol");
        std::future::ready(Ok(false))
    }

    /// Whether the first packet of a client that should use TLS begins with `start`. Its bytes stay
    /// in the socket.
    #[cfg(not(madsim))]
    pub(crate) async fn has_plaintext_prefix(
        &self,
        socket: &TcpStream,
        start: &[u8],
    ) -> io::Result<bool> {
        if self.allows_plain_http && socket.peer_addr()?.ip().is_loopback() {
            return Ok(false);
        }
        let mut first = vec![0; start.len()];
        let peeked = clock::timeout(HANDSHAKE_TIMEOUT, socket.peek(&mut first)).await;
        peeked.ok_or(io::ErrorKind::TimedOut)??;
        Ok(first == start)
    }

    /// Never, for the reasons of `is_allowed_plaintext`.
    #[cfg(madsim)]
    pub(crate) fn has_plaintext_prefix(
        &self,
        socket: &TcpStream,
        _: &[u8],
    ) -> std::future::Ready<io::Result<bool>> {
        self.is_allowed_plaintext(socket)
    }
}

async fn handshake_with_timeout(
    socket: Socket,
    tls: Connection,
    for_plain: Option<&str>,
    queue: HandshakeClass,
) -> io::Result<TlsStream> {
    let greeted = clock::timeout(
        HANDSHAKE_TIMEOUT,
        run_handshake(socket, tls, for_plain, queue),
    );
    let late = || io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake takes too long");
    greeted.await.unwrap_or_else(|| Err(late()))
}

async fn run_handshake(
    mut socket: Socket,
    mut tls: Connection,
    for_plain: Option<&str>,
    mut queue: HandshakeClass,
) -> io::Result<TlsStream> {
    let (mut readable, mut ended) = (0, false);
    loop {
        poll_fn(|context| poll_send(&mut socket, &mut tls, context)).await?;
        if !tls.is_handshaking() {
            return Ok(TlsStream {
                socket,
                tls,
                readable,
                ended,
            });
        }
        if poll_fn(|context| poll_receive(&mut socket, &mut tls, context)).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let computed = run_on_worker_thread(queue, move || {
            let state = tls.process_new_packets();
            (tls, state)
        });
        let (back, state) = computed.await?;
        tls = back;
        if matches!(queue, HandshakeClass::Clients) {
            queue = HandshakeClass::InProgress;
        }
        match state {
            Ok(state) => {
                (readable, ended) = (state.plaintext_bytes_to_read(), state.peer_has_closed());
            }
            Err(error) => {
                send_handshake_error(&mut socket, &mut tls, &error, for_plain).await;
                return Err(handshake_error(&error));
            }
        }
    }
}

/// Sends the reason for a failed handshake, in a form that the other side understands.
async fn send_handshake_error(
    socket: &mut Socket,
    tls: &mut Connection,
    error: &Error,
    for_plain: Option<&str>,
) {
    let is_plain = matches!(
        error,
        Error::InvalidMessage(InvalidMessage::InvalidContentType)
    );
    let sent = match for_plain.filter(|_| is_plain) {
        Some(text) => answer_plaintext_request(socket, text).await,
        None => poll_fn(|context| poll_send(socket, tls, context)).await,
    };
    if let Err(error) = sent {
        tracing::debug!(%error, "a client can't be told why its handshake failed");
    }
}

/// Answers a request without TLS, and reads the rest of it. If a socket is closed with unread
/// bytes, the other side may lose the answer.
async fn answer_plaintext_request(socket: &mut Socket, text: &str) -> io::Result<()> {
    const REST_BYTES_MAX: usize = 64 << 10;
    let answer = format!(
        "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain\r\n\
         Content-Length: {}\r\n\r\n{text}",
        text.len(),
    );
    socket.write_all(answer.as_bytes()).await?;
    socket.flush().await?;
    socket.shutdown().await?;
    let mut rest = [0; 4096];
    for _ in 0..REST_BYTES_MAX / rest.len() {
        if socket.read(&mut rest).await? == 0 {
            break;
        }
    }
    Ok(())
}

/// Computes something on another thread.
#[cfg(not(madsim))]
async fn run_on_worker_thread<T: Send + 'static>(
    queue: HandshakeClass,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    use super::handshake_limit::LifoSemaphore;
    /// One for each kind of handshake.
    static TURNS: [LifoSemaphore; 3] = [const { LifoSemaphore::new(COMPUTED_AT_ONCE) }; 3];
    let _place = TURNS[queue as usize].acquire().await;
    crate::run_blocking(work).await
}

/// The simulator has only one thread.
#[cfg(madsim)]
async fn run_on_worker_thread<T>(_: HandshakeClass, work: impl FnOnce() -> T) -> io::Result<T> {
    Ok(work())
}

/// Sends all pending TLS records.
fn poll_send(
    socket: &mut Socket,
    tls: &mut Connection,
    context: &mut Context<'_>,
) -> Poll<io::Result<()>> {
    while tls.wants_write() {
        let written = tls.write_tls(&mut SyncIoAdapter::new(socket, context));
        if ready!(to_poll(written))? == 0 {
            return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
        }
    }
    Pin::new(socket).poll_flush(context)
}

/// Reads TLS records. Returns 0 at the end of the connection.
fn poll_receive(
    socket: &mut Socket,
    tls: &mut Connection,
    context: &mut Context<'_>,
) -> Poll<io::Result<usize>> {
    to_poll(tls.read_tls(&mut SyncIoAdapter::new(socket, context)))
}

impl AsyncRead for TlsStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let session = &mut *self;
        while session.readable == 0 {
            if session.ended {
                return Poll::Ready(Ok(()));
            }
            if ready!(poll_receive(&mut session.socket, &mut session.tls, context))? == 0 {
                // The connection ended without an announcement, so some data may be missing.
                return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
            }
            let state = session.tls.process_new_packets();
            let state = state.map_err(|error| handshake_error(&error))?;
            session.readable = state.plaintext_bytes_to_read();
            session.ended = state.peer_has_closed();
            // TLS itself may have to answer, for example with new keys. If the socket is full, the
            // answer leaves with the next write.
            let _sent = poll_send(&mut session.socket, &mut session.tls, context)?;
        }
        let count = session.readable.min(buffer.remaining());
        let unfilled = buffer.initialize_unfilled_to(count);
        let read = session.tls.reader().read(unfilled)?;
        buffer.advance(read);
        session.readable -= read;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for TlsStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let session = &mut *self;
        loop {
            // TLS encrypts as much as its buffer has space for.
            let written = session.tls.writer().write(bytes)?;
            if written > 0 || bytes.is_empty() {
                return Poll::Ready(Ok(written));
            }
            ready!(poll_send(&mut session.socket, &mut session.tls, context))?;
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let session = &mut *self;
        poll_send(&mut session.socket, &mut session.tls, context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.tls.send_close_notify();
        ready!(self.as_mut().poll_flush(context))?;
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

impl Drop for TlsStream {
    /// Announces the end of the data, if the socket accepts that at once. Without it the other side
    /// could not distinguish the end from a broken network.
    fn drop(&mut self) {
        self.tls.send_close_notify();
        let mut context = Context::from_waker(Waker::noop());
        if poll_send(&mut self.socket, &mut self.tls, &mut context).is_pending() {
            tracing::trace!("a connection was closed without a TLS close_notify");
        }
    }
}
