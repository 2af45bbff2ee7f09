//! A minimal native client with a session, so that the bench measures the service and not the
//! client.

use super::pipeline::Pipeline;
use bytes::BytesMut;
use std::io;
use std::net::SocketAddr;
use tenure_core::base::ids::{RequestId, RequestSeq, SessionId};
use tenure_core::base::token::ApiKey;
use tenure_core::node::input::{ClientRequest, Proof};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{self, Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::wire::client::{ClientConnection, Response, ServerMessage};
use tenure_rt::net::Stream;

/// Longer than any run.
const SESSION_TTL_MS: u64 = 3_600_000;
/// How long a client waits for a contended lock.
const WAIT_MS: u64 = 600_000;

/// A connection with a session for each of its clients.
pub(super) struct NativeClient {
    conn: BenchConnection,
    sessions: Vec<Session>,
}

struct Session {
    id: SessionId,
    /// The number of the last request.
    seq: u64,
    key: Key,
    acquire: ClientRequest,
    /// Present while the session holds its lock.
    release: Option<ClientRequest>,
}

impl Session {
    const fn next_identity(&mut self) -> RetryIdentity {
        self.seq += 1;
        RetryIdentity::Session {
            id: self.id,
            seq: RequestSeq::new(self.seq),
            done_through: RequestSeq::new(self.seq - 1),
        }
    }

    fn on_answer(&mut self, message: ServerMessage) -> io::Result<()> {
        self.release = match message {
            ServerMessage::Decided {
                answer: Answer::Granted(grant),
                token: Some(token),
                ..
            } => Some(ClientRequest::release(Proof {
                key: self.key.clone(),
                fence: grant.fence,
                session: Some(self.id),
                token,
                bound: None,
            })),
            ServerMessage::Decided {
                answer: Answer::Released { already: false, .. },
                ..
            } => None,
            message => return Err(unexpected_answer(&message)),
        };
        Ok(())
    }
}

impl NativeClient {
    pub(super) async fn connect(endpoint: SocketAddr, path: &str) -> io::Result<Self> {
        Self::start(
            Stream::connect(endpoint).await?,
            &ApiKey::default(),
            &[path.to_owned()],
        )
        .await
    }

    /// `paths` has the lock of each client.
    pub(super) async fn start(
        stream: Stream,
        ApiKey(api_key): &ApiKey,
        paths: &[String],
    ) -> io::Result<Self> {
        let mut conn = BenchConnection::start(stream).await?;
        if !api_key.is_empty() {
            conn.codec
                .authenticate(request_id(0), api_key, &mut conn.output);
            match conn.read_final_answer().await?.message {
                ServerMessage::Authenticated { .. } => {}
                message => return Err(unexpected_answer(&message)),
            }
        }
        let mut sessions = Vec::new();
        for path in paths {
            let key = Key::from_path(path).map_err(io::Error::other)?;
            sessions.push(Session {
                id: conn.open_session().await?,
                seq: 0,
                acquire: acquire_request(key.clone()),
                key,
                release: None,
            });
        }
        Ok(Self { conn, sessions })
    }

    /// Takes another lock and keeps it.
    pub(super) async fn hold_lock(&mut self, path: &str) -> io::Result<()> {
        let key = Key::from_path(path).map_err(io::Error::other)?;
        let identity = self.sessions[0].next_identity();
        match self.conn.call(&identity, &acquire_request(key)).await? {
            ServerMessage::Decided {
                answer: Answer::Granted(_),
                ..
            } => Ok(()),
            message => Err(unexpected_answer(&message)),
        }
    }
}

impl Pipeline for NativeClient {
    fn queue_request(&mut self, client: usize) {
        let session = &mut self.sessions[client];
        let identity = session.next_identity();
        let request = session.release.as_ref().unwrap_or(&session.acquire);
        let BenchConnection { codec, output, .. } = &mut self.conn;
        codec.write_request(request_id(client), &identity, request, output);
    }

    async fn read_answer(&mut self) -> io::Result<usize> {
        let Response { id, message } = self.conn.read_final_answer().await?;
        let client = (0..self.sessions.len()).find(|client| request_id(*client) == id);
        let client = client.ok_or_else(|| unexpected_answer(&message))?;
        self.sessions[client].on_answer(message)?;
        Ok(client)
    }
}

/// A client has one request at a time, so it needs only one id.
const fn request_id(client: usize) -> RequestId {
    RequestId::new(client as u128 + 1)
}

struct BenchConnection {
    stream: Stream,
    codec: ClientConnection,
    input: BytesMut,
    output: BytesMut,
}

impl BenchConnection {
    async fn start(stream: Stream) -> io::Result<Self> {
        let mut conn = Self {
            stream,
            codec: ClientConnection::default(),
            input: BytesMut::new(),
            output: BytesMut::new(),
        };
        match conn.read_response().await?.message {
            ServerMessage::Hello { .. } => Ok(conn),
            message => Err(unexpected_answer(&message)),
        }
    }

    async fn open_session(&mut self) -> io::Result<SessionId> {
        let open = ClientRequest::OpenSession {
            ttl_ms: SESSION_TTL_MS,
            identifier: bytes::Bytes::new(),
            threads: false,
            grace_ms: None,
        };
        match self.call(&RetryIdentity::None, &open).await? {
            ServerMessage::Decided {
                answer: Answer::SessionOpened { session, .. },
                ..
            } => Ok(session),
            message => Err(unexpected_answer(&message)),
        }
    }

    /// Sends a request while no other is open. Returns its last answer.
    async fn call(
        &mut self,
        identity: &RetryIdentity,
        request: &ClientRequest,
    ) -> io::Result<ServerMessage> {
        self.codec
            .write_request(request_id(0), identity, request, &mut self.output);
        Ok(self.read_final_answer().await?.message)
    }

    /// Reads the next answer that ends a request.
    async fn read_final_answer(&mut self) -> io::Result<Response> {
        loop {
            let response = self.read_response().await?;
            match response.message {
                ServerMessage::Decided {
                    answer: Answer::Queued { .. } | Answer::Offered { .. },
                    ..
                } => {}
                _ => return Ok(response),
            }
        }
    }

    async fn read_response(&mut self) -> io::Result<Response> {
        loop {
            let response = self.codec.read_response(&mut self.input);
            if let Some(response) = response.map_err(io::Error::other)? {
                return Ok(response);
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
    let mut conn = BenchConnection::start(Stream::connect(endpoint).await?).await?;
    match conn
        .call(&RetryIdentity::None, &ClientRequest::Servers)
        .await?
    {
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
