//! A minimal native client: one connection, one request at a time.

use bytes::{Bytes, BytesMut};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};
use tenure_core::base::ids::{ClusterId, NodeId, RequestId};
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Acquire, Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::wire::client::{ClientConnection, Response, ServerMessage};

/// A connection.
#[derive(Debug)]
pub struct Native {
    stream: TcpStream,
    caller: ClientConnection,
    inbox: BytesMut,
    cluster: ClusterId,
    server: NodeId,
}

/// An answer, and the intermediate answer before it.
#[derive(Clone, Debug, PartialEq)]
pub struct Answers {
    /// The intermediate answer, if the claim had to wait.
    pub queued: Option<ServerMessage>,
    /// The final answer.
    pub message: ServerMessage,
}

impl Native {
    /// Connects, and waits for the hello of the server.
    ///
    /// # Errors
    ///
    /// Nothing listens at the address, or there is no hello within `timeout`.
    pub fn connect(address: SocketAddr, timeout: Duration) -> io::Result<Self> {
        let until = Instant::now() + timeout;
        let stream = TcpStream::connect_timeout(&address, timeout)?;
        stream.set_nodelay(true)?;
        let mut native = Self {
            stream,
            caller: ClientConnection::default(),
            inbox: BytesMut::new(),
            cluster: ClusterId::default(),
            server: NodeId::new(0),
        };
        let received = native.receive(until)?;
        let ServerMessage::Hello {
            cluster, server, ..
        } = received.message
        else {
            return Err(io::Error::other(format!("not a first word: {received:?}")));
        };
        (native.cluster, native.server) = (cluster, server);
        Ok(native)
    }

    /// Makes all requests in this zone.
    #[must_use]
    pub fn in_zone(self, zone: &str) -> Self {
        let caller = self.caller.in_zone(zone);
        Self { caller, ..self }
    }

    /// Makes all requests with this API key.
    ///
    /// # Errors
    ///
    /// The connection is broken, or there is no answer within `timeout`. A refusal is none.
    pub fn authenticate(&mut self, api_key: &str, timeout: Duration) -> io::Result<()> {
        let mut out = BytesMut::new();
        self.caller
            .authenticate(RequestId::new(1), api_key, &mut out);
        self.stream.write_all(&out)?;
        self.receive(Instant::now() + timeout).map(drop)
    }

    /// The cluster of the server.
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The server's number.
    pub fn server(&self) -> NodeId {
        self.server
    }

    /// Sends a request and waits for the final answer.
    ///
    /// # Errors
    ///
    /// The connection can't be used any more, since an answer may still be on its way.
    pub fn request(
        &mut self,
        id: RequestId,
        client: &RetryIdentity,
        request: &ClientRequest,
        timeout: Duration,
    ) -> io::Result<Answers> {
        let until = Instant::now() + timeout;
        self.send_request(id, client, request)?;
        let mut queued = None;
        loop {
            let received = self.receive(until)?;
            if received.id != id {
                return Err(io::Error::other(format!("not asked for: {received:?}")));
            }
            match received.message {
                ServerMessage::Decided {
                    answer: Answer::Queued { .. } | Answer::Offered { .. },
                    ..
                } => queued = Some(received.message),
                message => return Ok(Answers { queued, message }),
            }
        }
    }

    /// Sends a request without waiting for the answer.
    ///
    /// # Errors
    ///
    /// The connection is broken.
    pub fn send_request(
        &mut self,
        id: RequestId,
        client: &RetryIdentity,
        request: &ClientRequest,
    ) -> io::Result<()> {
        self.send_all([(id, client, request)])
    }

    /// Sends requests in one write, without waiting for the answers.
    ///
    /// # Errors
    ///
    /// The connection is broken.
    pub fn send_all<'a>(
        &mut self,
        requests: impl IntoIterator<Item = (RequestId, &'a RetryIdentity, &'a ClientRequest)>,
    ) -> io::Result<()> {
        let mut out = BytesMut::new();
        for (id, client, request) in requests {
            self.caller.write_request(id, client, request, &mut out);
        }
        self.stream.write_all(&out)
    }

    /// Sends a ping, and waits for the answer.
    ///
    /// # Errors
    ///
    /// The connection is broken, or the next message within `timeout` is not that answer.
    pub fn ping(&mut self, timeout: Duration) -> io::Result<()> {
        let mut out = BytesMut::new();
        self.caller.write_ping(RequestId::new(1), &mut out);
        self.stream.write_all(&out)?;
        match self.receive(Instant::now() + timeout)?.message {
            ServerMessage::Pong => Ok(()),
            other => Err(io::Error::other(format!("not asked for: {other:?}"))),
        }
    }

    /// Sends raw bytes.
    ///
    /// # Errors
    ///
    /// The connection is broken.
    pub fn send_raw(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes)
    }

    /// Closes the sending half of the connection.
    ///
    /// # Errors
    ///
    /// The connection is broken.
    pub fn finish(&mut self) -> io::Result<()> {
        self.stream.shutdown(std::net::Shutdown::Write)
    }

    /// Asks the server whether it belongs to this cluster.
    ///
    /// # Errors
    ///
    /// The connection is broken, or there is no answer within `timeout`.
    pub fn hello(&mut self, cluster: ClusterId, timeout: Duration) -> io::Result<ServerMessage> {
        let mut out = BytesMut::new();
        self.caller
            .write_hello(RequestId::new(1), cluster, &mut out);
        self.stream.write_all(&out)?;
        self.receive(Instant::now() + timeout)
            .map(|received| received.message)
    }

    /// Reads the next message of the server.
    ///
    /// # Errors
    ///
    /// No message came in time, the connection ended, or the message is invalid.
    pub fn receive(&mut self, until: Instant) -> io::Result<Response> {
        loop {
            let read = self.caller.read_response(&mut self.inbox);
            if let Some(received) = read.map_err(io::Error::other)? {
                return Ok(received);
            }
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(ErrorKind::TimedOut.into());
            }
            self.stream.set_read_timeout(Some(left))?;
            let mut piece = [0; 4096];
            match self.stream.read(&mut piece) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(len) => self.inbox.extend_from_slice(&piece[..len]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// A claim for the lock with this path.
///
/// # Panics
///
/// The path is invalid.
pub fn acquire(
    path: &str,
    mode: Mode,
    life: Lifetime,
    wait: Duration,
    holder: &str,
) -> ClientRequest {
    ClientRequest::Acquire(Acquire {
        wait_ms: u64::try_from(wait.as_millis()).expect("it is short"),
        holder: Bytes::copy_from_slice(holder.as_bytes()),
        ..Acquire::of(
            LockSet::one(Key::from_path(path).expect("it is a path"), mode),
            life,
        )
    })
}
