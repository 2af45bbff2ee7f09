//! Clients that send the requests of `tenure bench`, and read each answer in a separate step.

use super::cluster::TIMEOUT;
use bytes::Bytes;
use clap::ValueEnum;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tenure_core::base::ids::{RequestId, RequestSeq, SessionId};
use tenure_core::node::input::{ClientRequest, Proof};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{self, Lifetime, Mode};
use tenure_core::protocol::key::Key;
use tenure_core::wire::client::ServerMessage;
use tenure_tests::http::Http;
use tenure_tests::native::{Native, acquire};

/// Longer than any run.
const SESSION_TTL_MS: u64 = 3_600_000;
const WAIT: Duration = Duration::from_secs(600);

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Protocol {
    Native,
    Http,
}

impl Protocol {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Native => "native",
            Self::Http => "http",
        }
    }
}

/// A client that acquires and releases its own lock in turn.
pub(crate) enum Client {
    Native(Box<NativeClient>),
    Http(HttpClient),
}

impl Client {
    pub(crate) fn connect(
        protocol: Protocol,
        native: SocketAddr,
        http: SocketAddr,
        number: u32,
    ) -> Self {
        let lock = format!("bench/{number}");
        match protocol {
            Protocol::Native => Self::Native(NativeClient::connect(native, lock).into()),
            Protocol::Http => Self::Http(HttpClient {
                connection: Http::connect(http, TIMEOUT).expect("it listens"),
                acquire: format!("/v1/locks/{lock}?holder=bench-{number}&wait=600s&ttl=600s"),
                release: format!("/v1/locks/{lock}"),
                token: None,
            }),
        }
    }

    /// Sends the next request.
    pub(crate) fn send(&mut self) {
        match self {
            Self::Native(client) => client.send(),
            Self::Http(client) => client.send(),
        }
    }

    /// Waits for the answer, and checks it.
    pub(crate) fn receive(&mut self) {
        match self {
            Self::Native(client) => client.receive(),
            Self::Http(client) => client.receive(),
        }
    }
}

pub(crate) struct NativeClient {
    connection: Native,
    lock: String,
    session: SessionId,
    /// The number of the last request in the session.
    seq: u64,
    /// Present while the client holds its lock.
    proof: Option<Proof>,
}

impl NativeClient {
    fn connect(address: SocketAddr, lock: String) -> Self {
        let mut connection = Native::connect(address, TIMEOUT).expect("it listens");
        let open = ClientRequest::OpenSession {
            ttl_ms: SESSION_TTL_MS,
            identifier: Bytes::new(),
            threads: false,
            grace_ms: None,
        };
        let answered = connection.request(
            RequestId::new(1),
            &command::RetryIdentity::None,
            &open,
            TIMEOUT,
        );
        match answered.expect("it answers").message {
            ServerMessage::Decided {
                answer: Answer::SessionOpened { session, .. },
                ..
            } => Self {
                connection,
                lock,
                session,
                seq: 0,
                proof: None,
            },
            message => panic!("no session: {message:?}"),
        }
    }

    fn send(&mut self) {
        let request = match self.proof.clone() {
            Some(proof) => ClientRequest::release(proof),
            None => acquire(&self.lock, Mode::Exclusive, Lifetime::Session, WAIT, ""),
        };
        self.seq += 1;
        let client = command::RetryIdentity::Session {
            id: self.session,
            seq: RequestSeq::new(self.seq),
            done_through: RequestSeq::new(self.seq - 1),
        };
        let id = RequestId::new(self.seq.into());
        self.connection
            .send_request(id, &client, &request)
            .expect("it is open");
    }

    fn receive(&mut self) {
        let received = self.connection.receive(Instant::now() + TIMEOUT);
        self.proof = match received.expect("it answers").message {
            ServerMessage::Decided {
                answer: Answer::Granted(grant),
                token: Some(token),
                ..
            } => Some(Proof {
                key: Key::from_path(&self.lock).expect("it is a path"),
                fence: grant.fence,
                session: Some(self.session),
                token,
                bound: None,
            }),
            ServerMessage::Decided {
                answer: Answer::Released { already: false, .. },
                ..
            } => None,
            message => panic!("neither granted nor released: {message:?}"),
        };
    }
}

pub(crate) struct HttpClient {
    connection: Http,
    acquire: String,
    release: String,
    /// Present while the client holds its lock.
    token: Option<String>,
}

impl HttpClient {
    fn send(&mut self) {
        let http = &mut self.connection;
        let sent = match &self.token {
            Some(token) => http.send_request("DELETE", &self.release, &[("Lock-Token", token)], ""),
            None => http.send_request("POST", &self.acquire, &[], ""),
        };
        sent.expect("it is open");
    }

    fn receive(&mut self) {
        let received = self.connection.receive(Instant::now() + TIMEOUT);
        let body = received.expect("it answers").json();
        if self.token.take().is_some() {
            assert_eq!(body["already"], false, "not released: {body}");
        } else {
            self.token = body["token"].as_str().map(str::to_owned);
            assert!(self.token.is_some(), "not granted: {body}");
        }
    }
}
