//! A connection with TLS, as a stream of bytes.

use super::client_hello::{ConnectionPurpose, read_client_hello};
use super::cluster_cert_verifier::CertificateRole;
use super::handshake_limit::{HandshakeClass, Turn};
use super::peer_identity::CertificateChecker;
use super::{AuthenticatedUser, Connector, PeerIdentity, Port, TlsAcceptor, handshake_error};
use crate::net::Socket;
use crate::net::sync_io::{SyncIoAdapter, to_poll};
use crate::{clock, run_blocking, select};
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, Connection, Error, InvalidMessage};
use std::future::poll_fn;
use std::io::{self, Read as _, Write as _};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;

/// How long a client may take to begin a handshake, and then to finish it.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a handshake may wait for its turn at a busy server.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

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
        let protocols = with.purpose.protocols();
        let tls = ClientConnection::new_with_alpn(with.config.clone(), name, protocols);
        let tls = tls.map_err(io::Error::other)?.into();
        let handshake = finish_handshake(socket, tls, HandshakeClass::Others);
        let session = with_timeout(TURN_TIMEOUT, handshake).await?;
        let server = match &with.checker {
            Some(checker) => session.verify_peer(checker, HandshakeClass::Others).await?,
            None => PeerIdentity::fixed(AuthenticatedUser::Server),
        };
        Ok((session, server))
    }

    /// Makes the handshake with a client, and returns its identity.
    pub(crate) async fn accept(
        mut socket: Socket,
        with: &TlsAcceptor,
    ) -> io::Result<(Self, PeerIdentity)> {
        let for_plain = (with.port == Port::Http).then_some(FOR_PLAIN_HTTP);
        let hello = read_client_hello(&mut socket, for_plain);
        let hello = with_timeout(HANDSHAKE_TIMEOUT, hello).await?;
        let class = HandshakeClass::of(with.port, ConnectionPurpose::of(&hello));
        let mut early_bytes = Vec::new();
        let turn = wait_for_turn(class, &mut socket, &mut early_bytes);
        let turn = with_timeout(TURN_TIMEOUT, turn).await?;
        let config = with.config.clone();
        let answered = run_blocking(move || hello.into_connection(config)).await?;
        drop(turn);
        let class = class.for_later_steps();
        let rest = async {
            match answered {
                Ok(mut tls) => {
                    if !early_bytes.is_empty() {
                        tls.read_tls(&mut &early_bytes[..])?;
                    }
                    finish_handshake(socket, tls.into(), class).await
                }
                Err((error, mut alert)) => {
                    let mut bytes = Vec::new();
                    alert.write_all(&mut bytes)?;
                    Err(send_handshake_error(&mut socket, &bytes, &error, None).await)
                }
            }
        };
        let session = with_timeout(HANDSHAKE_TIMEOUT, rest).await?;
        let caller = session.verify_peer(&with.checker, class).await?;
        Ok((session, caller))
    }

    /// The identity that the other end has proved in the handshake. The result does not borrow the
    /// session, because threads can't share the sockets of the simulator.
    fn verify_peer(
        &self,
        checker: &CertificateChecker,
        class: HandshakeClass,
    ) -> impl Future<Output = io::Result<PeerIdentity>> + use<> {
        let chain = self.tls.peer_certificates().map(<[_]>::to_vec);
        let at = clock::since_1970();
        let checker = checker.clone();
        async move {
            if chain.is_none() {
                return Ok(PeerIdentity::from_chain(None, at, &checker));
            }
            // Checking signatures takes time, too.
            let check = move || PeerIdentity::from_chain(chain.as_deref(), at, &checker);
            run_in_turn(class, check).await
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

async fn with_timeout<T>(
    timeout: Duration,
    step: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let late = || io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake takes too long");
    clock::timeout(timeout, step).await.ok_or_else(late)?
}

/// Fails as soon as the client has left, so that nothing is computed for it. Only a client with early
/// data sends anything meanwhile, and its first byte ends this check.
async fn wait_for_turn(
    class: HandshakeClass,
    socket: &mut Socket,
    early_bytes: &mut Vec<u8>,
) -> io::Result<Turn> {
    let mut turn = pin!(class.turn());
    select! { biased;
        byte = socket.read_u8() => early_bytes.push(byte?),
        turn = &mut turn => return Ok(turn),
    }
    Ok(turn.await)
}

async fn finish_handshake(
    mut socket: Socket,
    mut tls: Connection,
    class: HandshakeClass,
) -> io::Result<TlsStream> {
    let mut readable = 0;
    let mut ended = false;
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
        let computed = run_in_turn(class, move || {
            let state = tls.process_new_packets();
            (tls, state)
        });
        let (back, state) = computed.await?;
        tls = back;
        match state {
            Ok(state) => {
                readable = state.plaintext_bytes_to_read();
                ended = state.peer_has_closed();
            }
            Err(error) => {
                let mut alert = Vec::new();
                while tls.write_tls(&mut alert)? > 0 {}
                return Err(send_handshake_error(&mut socket, &alert, &error, None).await);
            }
        }
    }
}

/// Sends the reason for a failed handshake, in a form that the other side understands, and returns
/// it for this side.
pub(super) async fn send_handshake_error(
    socket: &mut Socket,
    alert: &[u8],
    error: &Error,
    for_plain: Option<&str>,
) -> io::Error {
    let is_plain = matches!(
        error,
        Error::InvalidMessage(InvalidMessage::InvalidContentType)
    );
    let send = async {
        match for_plain.filter(|_| is_plain) {
            Some(text) => answer_plaintext_request(socket, text).await,
            None => socket.write_all(alert).await.and(socket.flush().await),
        }
    };
    if let Err(error) = send.await {
        tracing::debug!(%error, "a client can't be told why its handshake failed");
    }
    handshake_error(error)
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

/// Computes a step of a handshake on another thread.
async fn run_in_turn<T: Send + 'static>(
    class: HandshakeClass,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    let _turn = class.turn().await;
    run_blocking(work).await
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
            if session.tls.wants_write() {
                let _sent = poll_send(&mut session.socket, &mut session.tls, context)?;
            }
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
