//! Serves clients of the native protocol (`docs/internals/wire.md`). The protocol itself is in `core`, and
//! this module handles the sockets.

use bytes::BytesMut;
use forwarding::{Tunnel, identify_client, may_forward};
use std::convert::Infallible;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_core::config::Principal;
use tenure_core::node::input::{ClientRequest, Request};
use tenure_core::node::output::{Failure, NotReady, Reply};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::wire::client::{
    Handover, IncomingRequest, ServerConnection, StreamError, read_forwarded_for,
};
use tenure_host::metrics::ConnectionRefusal;
use tenure_host::{
    ArrivalClock, GroupDialer, NodeSender, PublishedConfig, Replies, log_refused_credential,
};
use tenure_rt::backlog::{Backlog, SlowClient};
use tenure_rt::connection_limit::ConnectionLimit;
use tenure_rt::net::{Dialer, Incoming, Listener};
use tenure_rt::sync::watch;
use tenure_rt::tls::{AuthenticatedUser, ForwardedClient};
use tenure_rt::write_through_socket::{self, OutputLimits, ReadEnd, WriteEnd};
use tenure_rt::{clock, lock, select, spawn, yield_now};

mod forwarding;

/// Limits for answers that a client has not read. Above `pause_read_bytes` the server reads no more
/// requests until the client reads. A client that reaches `output_bytes_max` has thousands of open
/// requests and reads nothing, so its connection is closed.
const LIMITS: OutputLimits = OutputLimits {
    output_bytes_max: 32 << 20,
    pause_read_bytes: Some(1 << 20),
};
/// While more bytes of answers than this are unsent, the queries of a connection wait.
const CONGESTED_ABOVE_BYTES: usize = 256 << 10;
/// An answer must be read within this time. A connection is closed within twice this time.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// So many bytes of a connection's registers do not count in its backlog: some of them always stay.
const KEPT_REGISTER_BYTES: usize = 8 << 10;
/// After a read of so many bytes, the node and other connections get their turn. Otherwise a client
/// with a full socket would keep the thread for megabytes.
const TURN_BYTES: usize = 8 << 10;
/// How long a client at a port with TLS may take to authenticate.
const AUTH_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a client that sent invalid data may take to read the error.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a connection notes the use of its API key.
const KEY_USE_INTERVAL: Duration = Duration::from_secs(10);

/// Serves native clients forever, up to the maximum of `limit`. While this server only votes, it
/// closes all connections. `dialer` connects to other groups.
pub async fn serve(
    listener: Listener,
    config: PublishedConfig,
    sender: NodeSender,
    limit: ConnectionLimit,
    dialer: Dialer,
) {
    serve_with_auth_timeout(listener, config, sender, limit, dialer, AUTH_TIMEOUT).await;
}

/// What all connections of a listener share.
struct NativeServer {
    config: PublishedConfig,
    sender: NodeSender,
    arrivals: ArrivalClock,
    groups: GroupDialer,
    auth_timeout: Duration,
}

/// Like [`serve`], with another timeout for authentication.
pub(crate) async fn serve_with_auth_timeout(
    listener: Listener,
    config: PublishedConfig,
    sender: NodeSender,
    limit: ConnectionLimit,
    dialer: Dialer,
    auth_timeout: Duration,
) {
    let server = Arc::new(NativeServer {
        config,
        sender,
        arrivals: ArrivalClock::start(listener.oldest_arrival()),
        groups: GroupDialer::new(dialer, &limit),
        auth_timeout,
    });
    loop {
        if listener.has_tls() {
            // In a crowd, the node and connected clients get a turn after each new connection. Without
            // TLS that would delay requests which have arrived already.
            yield_now().await;
        }
        let (incoming, from) = listener.accept().await;
        if !server.config.current().takes_clients() {
            tracing::debug!(%from, "a quorum-only server accepts no clients");
            continue;
        }
        let refused = server.sender.refused_connections_metric().clone();
        let Some(permit) = limit.try_acquire() else {
            refused.count(ConnectionRefusal::ClientsFull);
            let max = limit.max_connections();
            tracing::warn!(%from, "the limit of {max} native clients is reached: closing a new connection");
            continue;
        };
        let server = Arc::clone(&server);
        let backlog = limit.new_backlog();
        drop(spawn(async move {
            match serve_connection(server, incoming, from.ip(), backlog).await {
                Ok(()) => {}
                Err(CloseReason::Stream(error)) => {
                    refused.count(ConnectionRefusal::ClientBadProtocol);
                    tracing::warn!(%from, "closing the connection of a client: {error}");
                }
                Err(CloseReason::Slow(slow)) => slow.log(from),
                Err(CloseReason::Io(error)) => {
                    tracing::debug!(%from, %error, "a client disconnected")
                }
                Err(error @ (CloseReason::Unauthenticated | CloseReason::Tls)) => {
                    tracing::debug!(%from, "closing the connection of a client: {error}")
                }
                Err(CloseReason::Stopped(_)) => {}
            }
            drop(permit);
        }));
    }
}

/// Closes all connections, forever, once this server `waits` for something. So clients go to
/// another server.
pub async fn reject_while_not_ready(
    listener: &Listener,
    mut waits: watch::Receiver<String>,
) -> Infallible {
    let waits = async { waits.wait_for(|reason| !reason.is_empty()).await.is_ok() };
    if !waits.await {
        std::future::pending::<()>().await;
    }
    loop {
        let (_, from) = listener.accept_while_starting().await;
        tracing::debug!(%from, "this server accepts no clients yet");
    }
}

/// The first bytes of a TLS client (RFC 8446, section 5.1). They also are an unknown command, which
/// a server must skip.
const TLS_HANDSHAKE: [u8; 2] = [22, 3];

/// Why the server closed a connection.
#[derive(Debug, thiserror::Error)]
enum CloseReason {
    #[error("it did not authenticate")]
    Unauthenticated,
    /// On loopback a client tries TLS first, and then connects again without it.
    #[error("it began a TLS handshake, and this server uses no TLS")]
    Tls,
    #[error(transparent)]
    Slow(#[from] SlowClient),
    #[error(transparent)]
    Stream(#[from] StreamError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Stopped(#[from] tenure_host::Stopped),
}

/// The state of a connection that the reading task and the node's replies share.
#[derive(Clone)]
struct NativeConnection {
    connection: Arc<Mutex<ServerConnection>>,
    server: Arc<NativeServer>,
    writer: WriteEnd,
    backlog: Backlog,
    /// Told of each round of replies, while the connection waits to be forwarded.
    replied: watch::Sender<()>,
    /// Whether the node has refused a request for a zone of another group, in this round of replies.
    has_foreign_zone: bool,
}

impl NativeConnection {
    /// Passes requests to the node, and refuses those for which it has no room.
    fn submit_requests(
        &self,
        requests: impl Iterator<Item = IncomingRequest>,
        from: IpAddr,
        conn: &tenure_host::Conn,
    ) {
        for IncomingRequest {
            number,
            mut request,
        } in requests
        {
            set_default_holder(&mut request, from);
            if conn.try_submit(number, request).is_err() {
                self.reply(number, &Reply::Failed(Failure::Busy));
            }
        }
        self.writer.flush();
    }

    /// Connects to the owner of the zone. If that fails, or the client may not use the zone, the node
    /// refuses the requests with the reason.
    async fn open_tunnel(&self, handover: &Handover, from: IpAddr) -> Option<Tunnel> {
        let arrived = self.server.arrivals.earliest_arrival();
        if !may_forward(&self.server, handover, from).await {
            return None;
        }
        self.backlog.set_user(handover.principal());
        let opened = Tunnel::open(&self.server, handover, from, arrived).await;
        let log = |error: &io::Error| tracing::debug!(%from, %error, "a client can't be forwarded");
        let tunnel = opened.inspect_err(log).ok()?;
        // The owner's bytes arrive in pieces, and no answer of this server may come between two.
        let mut replied = self.replied.subscribe();
        let is_settled = |(): &()| {
            lock(&self.connection)
                .open_request_numbers()
                .next()
                .is_none()
        };
        clock::timeout(AUTH_TIMEOUT, replied.wait_for(is_settled))
            .await?
            .ok()?;
        Some(tunnel)
    }

    /// Assigns the backlog to the user, once the client has proved one.
    fn update_backlog_user(&self) {
        let connection = lock(&self.connection);
        if !connection.is_anonymous() {
            self.backlog.set_user(connection.principal());
        }
    }

    fn reply(&self, request: u64, reply: &Reply) {
        let mut connection = lock(&self.connection);
        let answer = |out: &mut BytesMut| {
            connection.write_reply(&self.server.config.current(), request, reply, out);
        };
        if !self.writer.try_write(answer) {
            self.writer.close();
        }
    }
}

impl Replies for NativeConnection {
    fn deliver(&mut self, request: u64, reply: Reply) {
        self.has_foreign_zone |= matches!(
            reply,
            Reply::Failed(Failure::NotReady(NotReady::OtherGroup))
        );
        self.reply(request, &reply);
    }

    fn flush(&mut self) {
        self.update_backlog_user();
        self.writer.flush();
        if std::mem::take(&mut self.has_foreign_zone)
            && lock(&self.connection).is_at_wrong_group(&self.server.config.current())
        {
            self.writer.close();
        }
        let _ = self.replied.send(()); // it rarely has a receiver
    }

    fn is_congested(&mut self) -> bool {
        self.writer.is_congested(CONGESTED_ABOVE_BYTES)
    }
}

async fn serve_connection(
    server: Arc<NativeServer>,
    incoming: Incoming,
    from: IpAddr,
    backlog: Backlog,
) -> Result<(), CloseReason> {
    let stream = incoming.handshake().await?;
    let client = ForwardedClient {
        identity: stream.peer_identity().clone(),
        address: from,
    };
    let user = client.identity.user();
    if user == AuthenticatedUser::Root {
        tracing::info!(target: "audit", user = "root", %from, "an operator with the token key connected");
    }
    if let AuthenticatedUser::Refused(reason) = &user {
        log_refused_credential(Some(from), reason);
    }
    let (writer, mut reader) = write_through_socket::split(stream, LIMITS);
    writer.count_output(backlog.charge(0));
    let mut hello = BytesMut::new();
    // A client without a certificate may still send an API key.
    let mut connection =
        ServerConnection::new(user.principal(), &server.config.current(), &mut hello);
    connection.set_dev(server.config.is_dev());
    writer.try_write(|out| out.extend_from_slice(&hello));
    writer.flush();
    let shared = NativeConnection {
        connection: Arc::new(Mutex::new(connection)),
        server,
        writer,
        backlog,
        replied: watch::Sender::new(()),
        has_foreign_zone: false,
    };
    let replies = Box::new(shared.clone());
    let conn = shared.server.sender.open_connection(replies).await?;
    let ended = select! { biased;
        ended = read_requests(&shared, client, &mut reader, &conn) => ended,
        slow = shared.backlog.wait_until_evicted() => Err(slow.into()),
        () = shared.writer.wait_until_overdue(ANSWER_TIMEOUT) => Err(SlowClient::Overdue.into()),
    };
    conn.close().await;
    if matches!(ended, Err(CloseReason::Stream(_))) {
        let drained = clock::timeout(CLOSE_TIMEOUT, discard_until_closed(&mut reader));
        if drained.await.is_none() {
            tracing::debug!("a client that sent invalid data did not close its connection");
        }
    }
    ended
}

/// Passes the client's requests to the node, or its bytes to another group, until it disconnects.
async fn read_requests(
    shared: &NativeConnection,
    mut client: ForwardedClient,
    reader: &mut ReadEnd,
    conn: &tenure_host::Conn,
) -> Result<(), CloseReason> {
    let mut input = BytesMut::new();
    let mut requests = Vec::new();
    let mut registers = shared.backlog.charge(0);
    // When the client must have authenticated, if it has not done so yet.
    let mut deadline = None;
    // `None` until the first command has arrived.
    let mut began_as_tls = None;
    let mut last_key_use = None;
    loop {
        let read =
            shared.read_while_authenticated(reader, &mut input, &client, conn, &mut deadline);
        let count = read.await?;
        if count == 0 {
            return Ok(());
        }
        if began_as_tls.is_none() {
            let Poll::Ready(forwarded) = read_forwarded_for(&input) else {
                continue;
            };
            client = identify_client(&shared.server.config.current(), client, forwarded)?;
        }
        let is_tls = *began_as_tls.get_or_insert(input.starts_with(&TLS_HANDSHAKE));
        loop {
            let user = client.identity.user();
            let decoded = shared.decode_requests(&user, &mut input, &mut requests);
            shared.record_key_use(&mut last_key_use);
            shared.submit_requests(requests.drain(..), client.address, conn);
            let handover = match decoded {
                Err(CloseReason::Stream(_)) if is_tls => return Err(CloseReason::Tls),
                decoded => decoded?,
            };
            let Some(handover) = handover else { break };
            if let Some(tunnel) = Box::pin(shared.open_tunnel(&handover, client.address)).await {
                return Box::pin(tunnel.relay(reader, input, &client.identity, &user)).await;
            }
        }
        shared.update_backlog_user();
        let buffered = lock(&shared.connection).buffered_bytes();
        registers.resize(buffered.saturating_sub(KEPT_REGISTER_BYTES));
        if count >= TURN_BYTES {
            yield_now().await;
        }
    }
}

impl NativeConnection {
    /// Notes the use of the API key, and warns the client if it expires soon. `last` limits how often.
    fn record_key_use(&self, last: &mut Option<(Principal, HostTime)>) {
        let principal = lock(&self.connection).principal();
        if !principal.is_api_key() {
            return;
        }
        let now = clock::now();
        if last.is_some_and(|(known, at)| known == principal && now.since(at) < KEY_USE_INTERVAL) {
            return;
        }
        *last = Some((principal, now));
        if let Some(left) = self.server.config.record_key_use(principal) {
            self.writer
                .try_write(|out| lock(&self.connection).write_key_expiry(left, out));
        }
    }

    /// Takes the requests from `input`, up to one that another group must answer.
    fn decode_requests(
        &self,
        user: &AuthenticatedUser,
        input: &mut BytesMut,
        requests: &mut Vec<IncomingRequest>,
    ) -> Result<Option<Box<Handover>>, CloseReason> {
        let mut read = Ok(None);
        let take = |out: &mut BytesMut| {
            let mut connection = lock(&self.connection);
            connection.set_principal(user.principal());
            connection.set_time(clock::now());
            connection.set_arrival_time(self.server.arrivals.earliest_arrival());
            let taken =
                connection.read_requests(&self.server.config.current(), input, requests, out);
            read = taken.map(|()| connection.take_handover());
        };
        if !self.writer.try_write(take) {
            return Err(io::Error::from(io::ErrorKind::ConnectionAborted).into());
        }
        Ok(read?)
    }

    /// Waits for more bytes. A client must authenticate by `deadline`, and must stay authenticated.
    async fn read_while_authenticated(
        &self,
        reader: &mut ReadEnd,
        input: &mut BytesMut,
        client: &ForwardedClient,
        conn: &tenure_host::Conn,
        deadline: &mut Option<HostTime>,
    ) -> Result<usize, CloseReason> {
        let caller = &client.identity;
        loop {
            let user = caller.user();
            let (is_anonymous, silence_max) = {
                let mut connection = lock(&self.connection);
                connection.set_principal(user.principal());
                (connection.is_anonymous(), connection.silence_max())
            };
            *deadline = deadline.filter(|_| is_anonymous);
            if is_anonymous {
                deadline.get_or_insert(clock::now().plus(self.server.auth_timeout));
            }
            select! { biased;
                () = clock::sleep_until(deadline.unwrap_or(HostTime::MAX)), if is_anonymous => {
                    // The node may have accepted its API key meanwhile.
                    if lock(&self.connection).is_anonymous() {
                        return Err(CloseReason::Unauthenticated);
                    }
                }
                () = caller.wait_for_change(&user) => {
                    let mut connection = lock(&self.connection);
                    let user = caller.user();
                    connection.set_principal(user.principal());
                    if let AuthenticatedUser::Refused(why) = &user {
                        log_refused_credential(Some(client.address), why);
                    }
                    // Otherwise its waiting requests could still get locks.
                    if connection.is_anonymous() {
                        return Err(CloseReason::Unauthenticated);
                    }
                }
                () = self.writer.wait_drained() => conn.report_drained().await,
                read = reader.read(input) => return Ok(read?),
                () = async { clock::sleep(silence_max.unwrap_or_default()).await }, if silence_max.is_some() => {
                    return Err(io::Error::from(io::ErrorKind::TimedOut).into());
                }
            }
        }
    }
}

/// Uses the client's address as the name of a holder that did not choose one. A session has a name
/// already.
fn set_default_holder(request: &mut Request, from: IpAddr) {
    request.from = Some(from);
    if let ClientRequest::Acquire(acquire) = &mut request.body
        && acquire.holder.is_empty()
        && request.principal == Principal::Local
        && !matches!(request.client, RetryIdentity::Session { .. })
    {
        acquire.holder = from.to_string().into();
    }
}

/// Reads and ignores data until the client closes the connection. If a socket is closed with unread
/// data, the client may lose the last answer.
async fn discard_until_closed(reader: &mut ReadEnd) {
    let mut ignored = BytesMut::new();
    while matches!(reader.read(&mut ignored).await, Ok(1..)) {
        ignored.clear();
    }
}
