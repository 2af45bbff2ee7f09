//! The server's half of a connection: decodes requests, and encodes replies.

use super::answers::{self, ReplyAddress};
use super::fields::Field;
use super::opcodes::{self as n, CommandRole};
use super::proved_sessions::ProvedSessions;
use super::registers::{self, RegisterError, Registers};
use super::{Command, Param, REQUESTS_MAX, STREAMS_MAX, StreamError, lex, requests};
use crate::base::ids::SessionId;
use crate::base::time::HostTime;
use crate::base::token::PublicKey;
use crate::collections::sequence_map::SequenceMap;
use crate::config::{Config, KeyHash, Principal};
use crate::node::input::{ClientRequest, Request};
use crate::node::output::{Failure, Reply};
use crate::protocol::answer::{Answer, Refusal};
use crate::wire::codes;
use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::{Buf, BytesMut};

/// A request that arrived on the connection.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct IncomingRequest {
    /// The request's number on this connection, which is `Tag::request`. It is never used twice.
    pub number: u64,
    /// The decoded request.
    pub request: Box<Request>,
}

/// What the connection remembers of a request until its last answer.
#[derive(Debug)]
pub(super) struct OpenRequest {
    pub(super) to: ReplyAddress,
    pub(super) execute: u16,
    pub(super) session: Option<SessionId>,
    /// Whether the answer may come from this server alone, and be outdated.
    pub(super) is_stale: bool,
    /// Whether the answer may prove another session.
    may_prove: bool,
    /// The key that the tokens in the answer are bound to.
    bound: Option<PublicKey>,
}

/// The server's half of a connection.
///
/// The adapter reads bytes from a socket into a buffer, calls [`ServerConnection::read_requests`],
/// passes the requests to the node, and passes the node's replies to
/// [`ServerConnection::write_reply`]. Both write answers to `out`. If the adapter cannot send them
/// fast enough, it stops reading. After the connection is closed, it tells the node that no client
/// waits for the requests in [`ServerConnection::open_requests`] any more (`Input::Gone`).
#[derive(Debug)]
pub struct ServerConnection {
    principal: Principal,
    /// The node has answered by the API key that was sent last: it is a user's.
    is_known: bool,
    streams: Vec<Registers>,
    stream: u32,
    open: SequenceMap<OpenRequest>,
    next: u64,
    proved: ProvedSessions,
}

/// Whether the answer may give the connection the right to use another session.
const fn proves_session(request: &ClientRequest) -> bool {
    matches!(
        request,
        ClientRequest::OpenSession { .. } | ClientRequest::Resume { .. }
    )
}

/// A copy of `reply` whose tokens are bound to `key`. `None` if it has no tokens of grants.
fn bind_reply_tokens(key: &PublicKey, reply: &Reply) -> Option<Reply> {
    let has_tokens = matches!(
        reply,
        Reply::Decided { token: Some(_), .. } | Reply::SessionContents { .. }
    );
    let mut reply = has_tokens.then(|| reply.clone())?;
    let tokens = if let Reply::Decided {
        answer: Answer::Granted(_),
        token: Some(token),
        ..
    } = &mut reply
    {
        core::slice::from_mut(token)
    } else if let Reply::SessionContents { tokens, .. } = &mut reply {
        tokens
    } else {
        return None;
    };
    for token in tokens {
        *token = token.bound_to(key);
    }
    Some(reply)
}

impl ServerConnection {
    /// Sets the principal that the transport proved. An API key takes precedence.
    pub const fn set_principal(&mut self, principal: Principal) {
        if !matches!(self.principal, Principal::Key(_)) {
            self.principal = principal;
        }
    }

    /// Sets the time at which the next bytes are read.
    pub const fn set_time(&mut self, now: HostTime) {
        self.proved.set_time(now);
    }

    /// Whether the connection still has to prove a user. An API key proves one once the node has answered a request with it.
    pub const fn is_anonymous(&self) -> bool {
        match self.principal {
            Principal::Anonymous => true,
            Principal::Key(_) => !self.is_known,
            Principal::Local
            | Principal::Root
            | Principal::Server
            | Principal::Certificate(_)
            | Principal::Itself => false,
        }
    }

    /// Creates the server's half of a connection of `principal`, as the transport proved it, and
    /// writes the first `HELLO`.
    pub fn new(principal: Principal, config: &Config, out: &mut BytesMut) -> Self {
        let connection = Self {
            principal,
            is_known: false,
            streams: Vec::new(),
            stream: 0,
            open: SequenceMap::default(),
            next: 1,
            proved: ProvedSessions::default(),
        };
        answers::put_hello(out, connection.reply_address(), config);
        connection
    }

    /// Takes complete commands from the front of `bytes`. It adds requests to `requests`, and answers
    /// that the protocol gives by itself to `out`. After an error `out` names the reason. The
    /// caller sends it and closes the connection.
    pub fn read_requests(
        &mut self,
        config: &Config,
        bytes: &mut BytesMut,
        requests: &mut Vec<IncomingRequest>,
        out: &mut BytesMut,
    ) -> Result<(), StreamError> {
        let mut rest = bytes.as_ref();
        let mut take_all = || {
            while let Some((command, len)) = lex(rest)? {
                rest.advance(len);
                self.on_command(config, command, requests, out)?;
            }
            Ok(())
        };
        let read = take_all();
        bytes.advance(bytes.len() - rest.len());
        if let Err(error) = read {
            answers::put_stream_error(out, self.reply_address(), error);
        }
        read
    }

    /// Writes the reply to a request. Returns false if the request already had its last answer.
    pub fn write_reply(
        &mut self,
        config: &Config,
        number: u64,
        reply: &Reply,
        out: &mut BytesMut,
    ) -> bool {
        let Some(open) = self.open.get(number) else {
            return false;
        };

        let bound = open.bound.and_then(|key| bind_reply_tokens(&key, reply));
        answers::put_reply(out, open, config, bound.as_ref().unwrap_or(reply));
        self.update_proved_sessions(open.session, reply);
        // A server says these without looking at the API key.
        let is_silent = matches!(
            reply,
            Reply::Failed(
                Failure::NoQuorum
                    | Failure::CutOff
                    | Failure::Stalled
                    | Failure::Busy
                    | Failure::NotReady(_)
            )
        );
        if !is_silent {
            self.is_known = !matches!(reply, Reply::Failed(Failure::Unauthenticated(_)));
        }
        if answers::is_final_reply(reply) {
            self.open.remove(number);
        }
        true
    }

    /// The numbers of all requests that wait for their last answer.
    pub fn open_requests(&self) -> impl Iterator<Item = u64> {
        self.open.iter().map(|(number, _)| number)
    }

    /// Lets the connection use a session that it opened, or whose secret it sent.
    fn update_proved_sessions(&mut self, requested: Option<SessionId>, reply: &Reply) {
        if let (Reply::Resumed, Some(session)) = (reply, requested) {
            self.proved.insert(session, None);
        }
        let Reply::Decided { answer, .. } = reply else {
            return;
        };
        if let Answer::SessionOpened { session, ttl_ms } = answer {
            self.proved.insert(*session, Some(*ttl_ms));
        } else if let Answer::KeptAlive {
            session, ttl_ms, ..
        } = answer
        {
            self.proved.set_ttl(*session, *ttl_ms);
        } else if let Answer::SessionClosed { session } = answer {
            self.proved.remove(*session);
        } else if let (
            Answer::Refused(Refusal::SessionGone | Refusal::SessionKilled),
            Some(session),
        ) = (answer, requested)
        {
            self.proved.set_ttl(session, 0);
        }
    }

    /// The stream and request that an answer to the current command belongs to.
    fn reply_address(&self) -> ReplyAddress {
        let registers = usize::try_from(self.stream).ok();
        let registers = registers.and_then(|stream| self.streams.get(stream));
        ReplyAddress {
            stream: self.stream,
            id: registers.map(Registers::request_id).unwrap_or_default(),
        }
    }

    fn registers(&mut self) -> &mut Registers {
        let stream = usize::try_from(self.stream).unwrap_or_default();
        if self.streams.len() <= stream {
            self.add_streams(stream);
        }
        let registers = self.streams.get_mut(stream);
        registers.expect("the streams were just made as many")
    }

    #[cold]
    fn add_streams(&mut self, last: usize) {
        assert!(self.stream < STREAMS_MAX, "a stream is checked when chosen");
        self.streams.resize_with(last + 1, Registers::default);
    }

    fn on_command(
        &mut self,
        config: &Config,
        command: Command<'_>,
        requests: &mut Vec<IncomingRequest>,
        out: &mut BytesMut,
    ) -> Result<(), StreamError> {
        let number = command.number;
        if let (n::STREAM_ID, Param::Int(stream)) = (number, command.param) {
            let found = u32::try_from(stream).unwrap_or(u32::MAX);
            if found >= STREAMS_MAX {
                return Err(StreamError::BadStream { found });
            }
            self.stream = found;
            return Ok(());
        }
        let reason = "this version does not serve it";
        let unsupported = RegisterError::new(codes::UNSUPPORTED, number, reason);
        match (n::kind(number), command.param) {
            (Some(CommandRole::Reserved), Param::Nothing) => {
                answers::put_register_error(out, self.reply_address(), number, unsupported);
                self.registers().clear_claim();
            }
            // A claim must not be granted without a part that this version cannot read.
            (Some(CommandRole::Reserved), _) => self.registers().set_error(unsupported),
            (_, Param::Nothing) => self.execute(config, number, requests, out),
            (Some(_), _) => self.registers().set(command),
            (None, _) => {} // a register of a later version
        }
        Ok(())
    }

    fn execute(
        &mut self,
        config: &Config,
        execute: u16,
        requests: &mut Vec<IncomingRequest>,
        out: &mut BytesMut,
    ) {
        if execute == n::ADD_KEY {
            let registers = self.registers();
            if let Err(bad) = registers.add_key_to_claim() {
                registers.set_error(bad);
            }
            return;
        }
        let to = self.reply_address();
        match execute {
            n::PING => answers::put_pong(out, to, config),
            n::RESET => {
                self.registers().clear();
                answers::put_empty_answer(out, to, n::RESET);
            }
            n::HELLO => self.on_hello(config, to, out),
            _ => match self.open_request(config, execute, to) {
                Ok(request) => requests.push(request),
                Err(bad) => answers::put_register_error(out, to, execute, bad),
            },
        }
        self.registers().clear_claim();
    }

    fn on_hello(&mut self, config: &Config, to: ReplyAddress, out: &mut BytesMut) {
        let meant = self.registers().bytes16(n::CLUSTER_ID);
        if meant.is_some_and(|meant| meant != config.cluster().0) {
            let reason = "this server belongs to another cluster";
            let bad = RegisterError::new(codes::WRONG_CLUSTER, n::CLUSTER_ID, reason);
            answers::put_register_error(out, to, n::HELLO, bad);
        } else {
            answers::put_hello(out, to, config);
        }
    }

    fn open_request(
        &mut self,
        config: &Config,
        execute: u16,
        to: ReplyAddress,
    ) -> Result<IncomingRequest, RegisterError> {
        if execute == n::AUTHENTICATE {
            // If the API key cannot be read, the connection must not go on as it was.
            (self.principal, self.is_known) = (Principal::Key(KeyHash::default()), false);
        }
        let hides = self.principal != Principal::Local;
        let mut request =
            requests::read_request(self.registers(), config.shared(), execute, hides)?;
        if self.open.len() >= REQUESTS_MAX {
            let reason = "too many requests of this connection are waiting for an answer";
            return Err(RegisterError::new(codes::BUSY, execute, reason));
        }
        self.check_session(&request, execute)?;
        if execute == n::AUTHENTICATE {
            let key = self.registers().text(n::PASSWORD).cloned();
            let key = key.ok_or(registers::missing_register(n::PASSWORD))?;
            self.principal = Principal::Key(KeyHash::of(&key));
        }
        request.principal = self.principal;
        let (number, session) = (self.next, Field::get(self.registers(), n::SESSION_ID)?);
        self.next += 1;
        let open = OpenRequest {
            to,
            execute,
            session,
            is_stale: matches!(
                request.ask,
                ClientRequest::Stale(_)
                    | ClientRequest::Watch(_)
                    | ClientRequest::Explain { is_stale: true, .. }
            ),
            may_prove: proves_session(&request.ask),
            bound: Field::get(self.registers(), n::UNLOCK_PUBLIC_KEY)?,
        };
        self.open.insert(number, open);
        Ok(IncomingRequest { number, request })
    }

    /// Checks that this connection proved the session that the request uses.
    fn check_session(&mut self, request: &Request, execute: u16) -> Result<(), RegisterError> {
        let body = request.ask.inner();
        let requested = || self.open.values().filter(|open| open.may_prove).count();
        if proves_session(body) && !self.proved.try_reserve(requested()) {
            let reason = "a connection has at most 64 sessions";
            return Err(RegisterError::new(codes::BUSY, execute, reason));
        }
        let session = body.session().filter(|_| !proves_session(body));
        let session = session.or(request.client.session());
        if session.is_some_and(|session| !self.proved.record_use(session)) {
            let reason = "open or resume the session on this connection first";
            return Err(RegisterError::new(
                codes::UNPROVED_SESSION,
                n::SESSION_ID,
                reason,
            ));
        }
        Ok(())
    }
}
