//! A minimal native client with a session, so that the bench measures the service and not the
//! client.

use bytes::BytesMut;
use std::io;
use std::net::SocketAddr;
use tenure_core::base::ids::{RequestId, RequestSeq, SessionId};
use tenure_core::base::time::HostTime;
use tenure_core::base::token::ApiKey;
use tenure_core::node::input::{ClientRequest, Proof};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{self, Lifetime, Mode};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::wire::client::{ClientConnection, ServerMessage};
use tenure_rt::clock;
use tenure_rt::net::{Dialer, Stream};

/// Longer than any run.
const SESSION_TTL_MS: u64 = 3_600_000;
/// How long a client waits for a contended lock.
const WAIT_MS: u64 = 600_000;

pub(super) struct NativeClient {
    conn: BenchConnection,
    acquire: ClientRequest,
    key: Key,
}

impl NativeClient {
    pub(super) async fn connect(endpoint: SocketAddr, path: &str) -> io::Result<Self> {
        Self::connect_with((&Dialer::PLAIN, &ApiKey::default()), endpoint, path).await
    }

    pub(super) async fn connect_with(
        (dialer, ApiKey(api_key)): (&Dialer, &ApiKey),
        endpoint: SocketAddr,
        path: &str,
    ) -> io::Result<Self> {
        let key = Key::from_path(path).map_err(io::Error::other)?;
        let mut conn = BenchConnection::connect(dialer, endpoint).await?;
        if !api_key.is_empty() {
            let id = RequestId::new(1);
            conn.codec.authenticate(id, api_key, &mut conn.output);
            match conn.read_final_answer().await? {
                ServerMessage::Authenticated { .. } => {}
                message => return Err(unexpected_answer(&message)),
            }
        }
        let open = ClientRequest::OpenSession {
            ttl_ms: SESSION_TTL_MS,
            identifier: bytes::Bytes::new(),
            threads: false,
            grace_ms: None,
        };
        conn.session = match conn.call(&open).await? {
            ServerMessage::Decided {
                answer: Answer::SessionOpened { session, .. },
                ..
            } => Some(session),
            message => return Err(unexpected_answer(&message)),
        };
        let acquire = acquire_request(key.clone());
        Ok(Self { conn, acquire, key })
    }

    /// Takes and releases the client's lock. Returns the time at which it held the lock.
    pub(super) async fn lock_and_release(&mut self) -> io::Result<HostTime> {
        let (fence, token) = match self.conn.call(&self.acquire).await? {
            ServerMessage::Decided {
                answer: Answer::Granted(grant),
                token: Some(token),
                ..
            } => (grant.fence, token),
            message => return Err(unexpected_answer(&message)),
        };
        let held = clock::now();
        let release = ClientRequest::release(Proof {
            key: self.key.clone(),
            fence,
            session: self.conn.session,
            token,
            bound: None,
        });
        match self.conn.call(&release).await? {
            ServerMessage::Decided {
                answer: Answer::Released { already: false, .. },
                ..
            } => Ok(held),
            message => Err(unexpected_answer(&message)),
        }
    }

    /// Takes another lock and keeps it.
    pub(super) async fn hold_lock(&mut self, path: &str) -> io::Result<()> {
        let key = Key::from_path(path).map_err(io::Error::other)?;
        match self.conn.call(&acquire_request(key)).await? {
            ServerMessage::Decided {
                answer: Answer::Granted(_),
                ..
            } => Ok(()),
            message => Err(unexpected_answer(&message)),
        }
    }
}

/// A connection with one request at a time.
struct BenchConnection {
    stream: Stream,
    codec: ClientConnection,
    input: BytesMut,
    output: BytesMut,
    session: Option<SessionId>,
    /// The number of the last request in the session.
    seq: u64,
}

impl BenchConnection {
    async fn connect(dialer: &Dialer, endpoint: SocketAddr) -> io::Result<Self> {
        let mut conn = Self {
            stream: dialer.connect(endpoint).await?,
            codec: ClientConnection::default(),
            input: BytesMut::new(),
            output: BytesMut::new(),
            session: None,
            seq: 0,
        };
        match conn.read_message().await? {
            ServerMessage::Hello { .. } => Ok(conn),
            message => Err(unexpected_answer(&message)),
        }
    }

    /// Sends a request, in the session if there is one. Returns its last answer.
    async fn call(&mut self, request: &ClientRequest) -> io::Result<ServerMessage> {
        let (mut id, mut client) = (RequestId::new(1), command::RetryIdentity::None);
        if let Some(session) = self.session {
            self.seq += 1;
            id = RequestId::new(self.seq.into());
            client = command::RetryIdentity::Session {
                id: session,
                seq: RequestSeq::new(self.seq),
                done_through: RequestSeq::new(self.seq - 1),
            };
        }
        self.codec
            .write_request(id, &client, request, &mut self.output);
        self.read_final_answer().await
    }

    /// Reads the last answer to the request.
    async fn read_final_answer(&mut self) -> io::Result<ServerMessage> {
        loop {
            match self.read_message().await? {
                ServerMessage::Decided {
                    answer: Answer::Queued { .. } | Answer::Offered { .. },
                    ..
                } => {}
                message => return Ok(message),
            }
        }
    }

    async fn read_message(&mut self) -> io::Result<ServerMessage> {
        loop {
            let response = self.codec.read_response(&mut self.input);
            if let Some(response) = response.map_err(io::Error::other)? {
                return Ok(response.message);
            }
            self.stream.write_all(&mut self.output).await?;
            if self.stream.read(&mut self.input).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}

/// The last log position that a server has applied, asked on a separate connection.
pub(super) async fn fetch_applied_slot(endpoint: SocketAddr) -> io::Result<u64> {
    let mut conn = BenchConnection::connect(&Dialer::PLAIN, endpoint).await?;
    match conn.call(&ClientRequest::Servers).await? {
        ServerMessage::Servers { applied, .. } => Ok(applied.get()),
        message => Err(unexpected_answer(&message)),
    }
}

fn acquire_request(key: Key) -> ClientRequest {
    ClientRequest::Acquire(command::Acquire {
        wait_ms: WAIT_MS,
        ..command::Acquire::of(LockSet::one(key, Mode::Exclusive), Lifetime::Session)
    })
}

fn unexpected_answer(message: &ServerMessage) -> io::Error {
    io::Error::other(format!("unexpected answer: {message:?}"))
}
