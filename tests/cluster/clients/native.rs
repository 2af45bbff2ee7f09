//! A native client with a session or with request identifiers.

use super::{
    ATTEMPT_TIMEOUT, AcquireOutcome, Claim, Grant, REQUEST_TIMEOUT, Released, SESSION_TTL, Servers,
    ids, is_transient, usable_ttl,
};
use crate::oracle::Arrival;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tenure_core::base::ids::{Fence, RequestId, RequestSeq, SessionId, Slot};
use tenure_core::base::rng::Rng;
use tenure_core::node::input::{ClientRequest, Proof, Query, Token};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::key::Key;
use tenure_core::query::LockView;
use tenure_core::wire::client::{Rejection, ServerMessage};
use tenure_tests::native::{Answers, Native, acquire};

/// How the client identifies its requests.
#[derive(Clone, Copy, Debug)]
enum Identification {
    ByKeys,
    BySession {
        id: SessionId,
        secret: Token,
        seq: u64,
        /// When the last answered keep-alive was sent.
        alive: Instant,
    },
}

/// A native client.
#[derive(Debug)]
pub(crate) struct NativeClient {
    servers: Servers,
    at: usize,
    conn: Option<Native>,
    ids: Rng,
    known: Identification,
    name: String,
}

impl NativeClient {
    pub(crate) fn new(servers: &Servers, seed: u64, name: String) -> Self {
        let mut ids = ids(seed, &name);
        Self {
            servers: servers.clone(),
            at: usize::try_from(ids.below(64)).expect("it is small"),
            conn: None,
            ids,
            known: Identification::ByKeys,
            name,
        }
    }

    fn server(&self) -> SocketAddr {
        self.servers.native[self.at % self.servers.native.len()]
    }

    fn id(&mut self) -> RequestId {
        RequestId::new(u128::from(self.ids.next()) << 64 | u128::from(self.ids.next()))
    }

    pub(crate) const fn session(&self) -> Option<(SessionId, Token)> {
        match self.known {
            Identification::ByKeys => None,
            Identification::BySession { id, secret, .. } => Some((id, secret)),
        }
    }

    /// Until when the client may rely on the locks of its session.
    pub(crate) fn session_until(&self) -> Option<Instant> {
        match self.known {
            Identification::ByKeys => None,
            Identification::BySession { alive, .. } => Some(alive + usable_ttl(SESSION_TTL)),
        }
    }

    fn connected(&mut self, until: Instant) -> io::Result<&mut Native> {
        if self.conn.is_none() {
            let left = until.saturating_duration_since(Instant::now());
            let mut conn = Native::connect(self.server(), ATTEMPT_TIMEOUT.min(left))?;
            if let Identification::BySession { id, secret, .. } = self.known {
                let resume = ClientRequest::Resume {
                    session: id,
                    secret,
                };
                let message = conn.request(
                    RequestId::new(1),
                    &RetryIdentity::None,
                    &resume,
                    ATTEMPT_TIMEOUT,
                )?;
                if !matches!(message.message, ServerMessage::Resumed { .. }) {
                    return Err(io::Error::other(format!("not resumed: {message:?}")));
                }
            }
            self.conn = Some(conn);
        }
        Ok(self.conn.as_mut().expect("it is connected"))
    }

    /// Repeats a request until it is answered. Also returns whether the first try was answered.
    fn retry_until_answered(
        &mut self,
        id: RequestId,
        client: &RetryIdentity,
        request: &ClientRequest,
    ) -> Result<(Answers, bool), String> {
        let until = Instant::now() + REQUEST_TIMEOUT;
        let mut is_first = true;
        loop {
            let result = self
                .connected(until)
                .and_then(|conn| conn.request(id, client, request, ATTEMPT_TIMEOUT));
            let reason = match result {
                Ok(answered) => match &answered.message {
                    ServerMessage::Rejected(Rejection { code, .. }) if is_transient(*code) => {
                        format!("{:?}", answered.message)
                    }
                    _ => {
                        self.servers
                            .pauses
                            .record_answer(self.server(), Instant::now());
                        return Ok((answered, is_first));
                    }
                },
                Err(error) => error.to_string(),
            };
            is_first = false;
            self.conn = None;
            self.at += 1;
            if Instant::now() > until {
                return Err(format!("{}: {request:?}: {reason}", self.name));
            }
            std::thread::park_timeout(Duration::from_millis(10));
        }
    }

    /// The identifiers of the next request.
    fn next(&mut self) -> (RequestId, RetryIdentity) {
        let id = self.id();
        match &mut self.known {
            Identification::ByKeys => (id, RetryIdentity::Key(id)),
            Identification::BySession {
                id: session, seq, ..
            } => {
                *seq += 1;
                let client = RetryIdentity::Session {
                    id: *session,
                    seq: RequestSeq::new(*seq),
                    done_through: RequestSeq::new(*seq - 1),
                };
                (id, client)
            }
        }
    }

    /// Opens a session for all further requests.
    pub(crate) fn open_session(&mut self, identifier: &str) -> Result<(), String> {
        let (id, client) = self.next();
        let sent = Instant::now();
        let request = ClientRequest::OpenSession {
            ttl_ms: u64::try_from(SESSION_TTL.as_millis()).expect("it is short"),
            identifier: bytes::Bytes::copy_from_slice(identifier.as_bytes()),
            threads: false,
            grace_ms: None,
        };
        match self.retry_until_answered(id, &client, &request)?.0.message {
            ServerMessage::Decided {
                answer: Answer::SessionOpened { session, .. },
                token: Some(secret),
                ..
            } => {
                self.known = Identification::BySession {
                    id: session,
                    secret,
                    seq: 0,
                    alive: sent,
                };
                // The next connection proves the session. This one may not be the one that opened
                // it.
                self.conn = None;
                Ok(())
            }
            message => Err(format!("no session: {message:?}")),
        }
    }

    /// Keeps the session alive.
    pub(crate) fn keep_alive(&mut self) -> Result<(), String> {
        let Identification::BySession { id: session, .. } = self.known else {
            return Ok(());
        };
        let id = self.id();
        let sent = Instant::now();
        let request = ClientRequest::KeepAlive { session };
        match self
            .retry_until_answered(id, &RetryIdentity::None, &request)?
            .0
            .message
        {
            ServerMessage::Decided {
                answer: Answer::KeptAlive { .. },
                ..
            } => {
                if let Identification::BySession { alive, .. } = &mut self.known {
                    *alive = sent;
                }
                Ok(())
            }
            message => Err(format!("{}: not kept alive: {message:?}", self.name)),
        }
    }

    /// Takes a lock. Also returns the request, so that it can be repeated.
    pub(crate) fn acquire(&mut self, claim: &Claim) -> (AcquireOutcome, RepeatableClaim) {
        let (id, client) = self.next();
        let request = acquire(&claim.key, claim.mode, claim.life, claim.wait, &self.name);
        let sent = Instant::now();
        let again = RepeatableClaim {
            id,
            client,
            request: request.clone(),
        };
        let ended = match self.retry_until_answered(id, &client, &request) {
            Ok((answered, is_first)) => {
                // A claim of a session is granted without an offer, and so is one that does not wait.
                let needs_no_offer = self.session().is_some() || claim.wait.is_zero();
                let in_order =
                    needs_no_offer || self.servers.pauses.has_no_pause_since(self.server(), sent);
                acquire_outcome(&claim.key, answered, is_first && in_order, sent)
            }
            Err(reason) => AcquireOutcome::NoAnswer(reason),
        };
        (ended, again)
    }

    /// Repeats the request on a new connection to another server. `None` if that does not answer
    /// now.
    pub(crate) fn repeat_elsewhere(
        &mut self,
        claim: &Claim,
        again: &RepeatableClaim,
    ) -> Option<AcquireOutcome> {
        self.conn = None;
        self.at += 1;
        let sent = Instant::now();
        let conn = self.connected(sent + ATTEMPT_TIMEOUT).ok()?;
        let answered = conn.request(again.id, &again.client, &again.request, ATTEMPT_TIMEOUT);
        let Ok(answered) = answered else {
            self.conn = None;
            return None;
        };
        match answered.message {
            ServerMessage::Rejected(Rejection { code, .. }) if is_transient(code) => None,
            _ => Some(acquire_outcome(&claim.key, answered, false, sent)),
        }
    }

    /// Releases a lock. With `twice` it repeats the request at another server, whose answer must be
    /// the same.
    pub(crate) fn release(&mut self, grant: &Grant, twice: bool) -> Result<Released, String> {
        let (id, client) = self.next();
        let request = ClientRequest::release(proof(grant));
        let first = released(&self.retry_until_answered(id, &client, &request)?.0.message)?;
        if twice {
            self.conn = None;
            self.at += 1;
            let second = released(&self.retry_until_answered(id, &client, &request)?.0.message)?;
            if first != second {
                return Err(format!("a retried release: {first:?}, then {second:?}"));
            }
        }
        Ok(first)
    }

    /// Queues a claim and disconnects. Returns its ticket.
    pub(crate) fn queue(&mut self, claim: &Claim) -> Result<(u64, RepeatableClaim), String> {
        let (id, client) = self.next();
        let request = acquire(&claim.key, claim.mode, claim.life, claim.wait, &self.name);
        let until = Instant::now() + REQUEST_TIMEOUT;
        loop {
            let result = self.connected(until).and_then(|conn| {
                conn.send_request(id, &client, &request)?;
                conn.receive(Instant::now() + ATTEMPT_TIMEOUT)
            });
            self.conn = None;
            self.at += 1;
            match result.map(|received| received.message) {
                Ok(ServerMessage::Decided {
                    answer: Answer::Queued { ticket, .. },
                    ..
                }) => {
                    return Ok((
                        ticket.get(),
                        RepeatableClaim {
                            id,
                            client,
                            request,
                        },
                    ));
                }
                Ok(message) if Instant::now() > until => {
                    return Err(format!("no ticket: {message:?}"));
                }
                Err(error) if Instant::now() > until => return Err(format!("no ticket: {error}")),
                Ok(_) | Err(_) => std::thread::park_timeout(Duration::from_millis(10)),
            }
        }
    }

    /// Repeats a request until it is answered.
    pub(crate) fn resume_claim(
        &mut self,
        claim: &Claim,
        again: &RepeatableClaim,
    ) -> AcquireOutcome {
        let sent = Instant::now();
        match self.retry_until_answered(again.id, &again.client, &again.request) {
            Ok((answered, _)) => acquire_outcome(&claim.key, answered, false, sent),
            Err(reason) => AcquireOutcome::NoAnswer(reason),
        }
    }

    /// The state of a lock.
    pub(crate) fn inspect(&mut self, key: &str) -> Result<LockView, String> {
        let id = self.id();
        let request = ClientRequest::Read(Query::Inspect {
            key: Key::from_path(key).expect("it is a path"),
        });
        match self
            .retry_until_answered(id, &RetryIdentity::None, &request)?
            .0
            .message
        {
            ServerMessage::Lock(_, view) => Ok(view),
            message => Err(format!("not inspected: {message:?}")),
        }
    }

    /// Renews a lease. Returns the time from which the new ttl counts.
    pub(crate) fn renew(&mut self, grant: &Grant) -> Result<Option<Instant>, String> {
        let id = self.id();
        let request = ClientRequest::Renew {
            proof: proof(grant),
            ttl_ms: None,
        };
        let sent = Instant::now();
        let message = self
            .retry_until_answered(id, &RetryIdentity::None, &request)?
            .0
            .message;
        Ok(match message {
            ServerMessage::Decided {
                answer: Answer::Renewed { .. },
                ..
            } => Some(sent),
            _ => None,
        })
    }
}

/// A request that can be repeated.
#[derive(Clone, Debug)]
pub(crate) struct RepeatableClaim {
    id: RequestId,
    client: RetryIdentity,
    request: ClientRequest,
}

fn proof(grant: &Grant) -> Proof {
    Proof {
        key: Key::from_path(&grant.key).expect("it is a path"),
        fence: Fence::new(grant.fence),
        session: grant.session,
        token: grant.token,
        bound: None,
    }
}

fn released(message: &ServerMessage) -> Result<Released, String> {
    match message {
        ServerMessage::Decided {
            answer: Answer::Released { fence, already, .. },
            ..
        } => Ok(Released {
            fence: fence.get(),
            already: *already,
        }),
        message => Err(format!("not released: {message:?}")),
    }
}

fn acquire_outcome(key: &str, answered: Answers, is_placed: bool, sent: Instant) -> AcquireOutcome {
    let queued = match answered.queued {
        Some(ServerMessage::Decided {
            answer: Answer::Queued { ticket, .. },
            slot,
            ..
        }) => Some((ticket.get(), slot)),
        _ => None,
    };
    match answered.message {
        ServerMessage::Decided {
            answer: Answer::Granted(grant),
            token: Some(token),
            slot,
            item: _,
        } => AcquireOutcome::Granted(Grant {
            key: key.to_owned(),
            fence: grant.fence.get(),
            token,
            session: grant.session,
            sent,
            // A later try reports its own slot, and not the one at which the claim came.
            entered: is_placed.then(|| arrival(queued, slot)),
            is_replayed: grant.replayed,
        }),
        ServerMessage::Rejected(rejection) => AcquireOutcome::Refused(rejection.code),
        message => AcquireOutcome::NoAnswer(format!("no answer to an acquire: {message:?}")),
    }
}

fn arrival(queued: Option<(u64, Slot)>, granted: Slot) -> Arrival {
    match queued {
        Some((ticket, slot)) => Arrival::Queued {
            slot: slot.get(),
            ticket,
        },
        None => Arrival::Granted {
            slot: granted.get(),
        },
    }
}
