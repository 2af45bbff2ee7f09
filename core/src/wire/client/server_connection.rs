//! The server's half of a connection: decodes requests, and encodes replies.

use super::answers::{self, ReplyAddress};
use super::fields::Field;
use super::forwarding::{Handover, Prologue};
use super::member_lists::MemberListWriter;
use super::opcodes::{self as n, CommandRole};
use super::session_access::ProvedSessions;
use super::stream_registers::{self, RegisterError, Registers};
use super::{Command, Param, REQUESTS_MAX, STREAMS_MAX, StreamError, parse_next_command, requests};
use crate::base::collections::sequence_map::SequenceMap;
use crate::base::ids::{SessionId, ZoneId};
use crate::base::time::HostTime;
use crate::base::token::PublicKey;
use crate::config::{Config, Identity, KeyHash, Principal};
use crate::node::input::{ClientRequest, Request};
use crate::node::output::{Failure, QueryResult, Reply, SessionHoldings};
use crate::protocol::answer::{Answer, Refusal};
use crate::wire::codes;
use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::{Buf, BytesMut};
use core::time::Duration;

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
    bound_key: Option<PublicKey>,
}

/// The server's half of a connection.
///
/// The adapter reads bytes from a socket into a buffer, calls [`ServerConnection::read_requests`],
/// passes the requests to the node, and passes the node's replies to
/// [`ServerConnection::write_reply`]. Both write answers to `out`. If the adapter cannot send them
/// fast enough, it stops reading. After the connection is closed, it tells the node that no client
/// waits for the requests in [`ServerConnection::open_request_numbers`] any more (`Input::Gone`).
#[derive(Debug)]
pub struct ServerConnection {
    principal: Principal,
    /// The node has answered by the API key that was sent last: it is a user's.
    is_key_valid: bool,
    /// The name in the last signed key. It comes from the register, since the group to which a connection is
    /// forwarded gets no `AUTHENTICATE`. The node checks it.
    signed_name: Option<Box<str>>,
    streams: Vec<Registers>,
    stream: u32,
    open: SequenceMap<OpenRequest>,
    next_number: u64,
    proved: ProvedSessions,
    /// `None` once the connection belongs to a group, which it always does if there is only one.
    prologue: Option<Box<Prologue>>,
    handover: Option<Box<Handover>>,
    /// The zone of the first request that has needed one.
    first_zone: Option<ZoneId>,
    /// The earliest time at which the next bytes may have reached this server.
    arrived: Option<HostTime>,
    /// How long they have waited at the server that has forwarded them.
    forwarded_age: Duration,
    member_lists: MemberListWriter,
    silence_max: Option<Duration>,
}

/// Whether the answer may give the connection the right to use another session.
const fn can_prove_session(request: &ClientRequest) -> bool {
    matches!(
        request,
        ClientRequest::OpenSession { .. } | ClientRequest::Resume { .. }
    )
}

/// A copy of `reply` whose tokens are bound to `key`. `None` if it has no tokens of grants.
fn bind_reply_tokens(key: &PublicKey, reply: &Reply) -> Option<Reply> {
    let has_tokens = matches!(
        reply,
        Reply::Decided { token: Some(_), .. } | Reply::Read(_, QueryResult::SessionContents(_))
    );
    let mut reply = has_tokens.then(|| reply.clone())?;
    let tokens = if let Reply::Decided {
        answer: Answer::Granted(_),
        token: Some(token),
        ..
    } = &mut reply
    {
        core::slice::from_mut(token)
    } else if let Reply::Read(_, QueryResult::SessionContents(SessionHoldings { tokens, .. })) =
        &mut reply
    {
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
        if !self.principal.is_api_key() {
            self.principal = principal;
        }
    }

    /// Sets whether the server runs with `--dev`, which the client learns with the members.
    pub const fn set_dev(&mut self, is_dev: bool) {
        self.member_lists.set_dev(is_dev);
    }

    /// Tells the client that its API key has only this time left, if it accepts registers between answers.
    pub fn write_key_expiry(&self, left: Duration, out: &mut BytesMut) {
        if self.member_lists.is_wanted() {
            let left_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
            left_ms.put(out, n::KEY_EXPIRES_IN_MS);
        }
    }

    /// Sets the time at which the next bytes are read.
    pub const fn set_time(&mut self, now: HostTime) {
        self.proved.set_time(now);
    }

    /// Sets the earliest time at which the next bytes may have reached this server.
    pub const fn set_arrival_time(&mut self, arrived: HostTime) {
        self.arrived = Some(arrived);
    }

    /// The principal of the next request.
    pub const fn principal(&self) -> Principal {
        self.principal
    }

    /// After how long without input the client's last ping wants the connection closed.
    pub const fn silence_max(&self) -> Option<Duration> {
        self.silence_max
    }

    /// About how much memory the commands take that are not executed yet.
    pub fn buffered_bytes(&self) -> usize {
        let recorded = self
            .prologue
            .as_ref()
            .map_or(0, |prologue| prologue.recorded_bytes());
        recorded
            + self
                .streams
                .iter()
                .map(Registers::memory_bytes)
                .sum::<usize>()
    }

    /// Whether the connection still has to prove a user. An API key proves one once the node has answered a request with it.
    pub const fn is_anonymous(&self) -> bool {
        match self.principal {
            Principal::Anonymous => true,
            Principal::Key(_) | Principal::Signed(_) => !self.is_key_valid,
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
            is_key_valid: false,
            signed_name: None,
            silence_max: None,
            streams: Vec::new(),
            stream: 0,
            open: SequenceMap::default(),
            next_number: 1,
            proved: ProvedSessions::default(),
            prologue: (!config.shared().directory().is_empty()).then(Box::default),
            handover: None,
            first_zone: None,
            arrived: None,
            forwarded_age: Duration::ZERO,
            member_lists: MemberListWriter::default(),
        };
        answers::put_hello(out, connection.reply_address(), config);
        connection
    }

    /// Takes complete commands from the front of `bytes`. It adds requests to `requests`, and answers
    /// that the protocol gives by itself to `out`. After an error `out` names the reason. The
    /// caller sends it and closes the connection. It stops before a request that is to be forwarded:
    /// see [`Self::take_handover`].
    pub fn read_requests(
        &mut self,
        config: &Config,
        bytes: &mut BytesMut,
        requests: &mut Vec<IncomingRequest>,
        out: &mut BytesMut,
    ) -> Result<(), StreamError> {
        let mut rest = bytes.as_ref();
        let mut take_all = || {
            while let Some((command, len)) = parse_next_command(rest)? {
                if self.prologue.is_some()
                    && self.choose_group(config, command, rest.split_at(len).0)
                {
                    break;
                }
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

    /// What another group needs to continue this connection, if the next request is for its zone. If
    /// the caller reads on instead, this server refuses the requests for that zone.
    pub const fn take_handover(&mut self) -> Option<Box<Handover>> {
        self.handover.take()
    }

    /// Whether the zone for which the client has come belongs to another group, as after its move. Only a
    /// new connection can be forwarded there.
    pub fn is_at_wrong_group(&self, config: &Config) -> bool {
        let directory = config.shared().directory();
        self.first_zone.is_some_and(|zone| !directory.owns(zone))
    }

    /// Records a command, or lets it decide the group of the connection. Returns whether that is
    /// another group.
    #[cold]
    fn choose_group(&mut self, config: &Config, command: Command<'_>, bytes: &[u8]) -> bool {
        let Some(mut prologue) = self.prologue.take() else {
            return false;
        };
        let needs_no_zone = [
            n::ADD_KEY,
            n::PING,
            n::RESET,
            n::HELLO,
            n::AUTHENTICATE,
            n::SERVERS,
        ];
        let uses_zone = command.param == Param::Nothing && !needs_no_zone.contains(&command.number);
        let zone = requests::read_zone(self.current_stream_registers(), config.shared());
        let Some(zone) = zone.filter(|_| uses_zone && self.principal != Principal::Anonymous)
        else {
            self.prologue = prologue.record(command, bytes).then_some(prologue);
            return false;
        };
        let directory = config.shared().directory();
        if directory.owner_of(zone) == directory.own_group() {
            return false;
        }
        let registers = self.current_stream_registers();
        let request = requests::read_request(registers, config.shared(), command.number).ok();
        let mut request =
            request.filter(|request| self.check_session_proved(request, command.number).is_ok());
        if let Some(request) = &mut request {
            self.set_identity_of(request);
        }
        let handover = prologue.into_handover(zone, self.principal, request);
        self.handover = Some(Box::new(handover));
        true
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
        self.member_lists.on_reply(reply);
        let is_local = self.principal == Principal::Local;
        self.member_lists.write_if_due(config, is_local, out);
        let bound = open
            .bound_key
            .and_then(|key| bind_reply_tokens(&key, reply));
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
            self.is_key_valid = !matches!(reply, Reply::Failed(Failure::Unauthenticated(_)));
        }
        if answers::is_final_reply(reply) {
            self.open.remove(number);
        }
        true
    }

    /// The numbers of all requests that wait for their last answer.
    pub fn open_request_numbers(&self) -> impl Iterator<Item = u64> {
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

    fn current_stream_registers(&mut self) -> &mut Registers {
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
        if let (n::FORWARDED_AGE_MS, Param::Int(age_ms)) = (number, command.param) {
            self.forwarded_age = Duration::from_millis(age_ms);
            return Ok(());
        }
        if let (n::MEMBERS_WANTED, Param::Int(flag)) = (number, command.param) {
            self.member_lists.set_wanted(flag == 1);
            self.write_members_if_due(config, out);
            return Ok(());
        }
        if let (n::PASSWORD, Param::Text(key)) = (number, command.param) {
            self.signed_name = Identity::of_api_key(key).on_behalf_of;
        }
        let reason = "this version does not serve it";
        let unsupported = RegisterError::new(codes::UNSUPPORTED, number, reason);
        match (n::kind(number), command.param) {
            (Some(CommandRole::Reserved), Param::Nothing) => {
                answers::put_register_error(out, self.reply_address(), number, unsupported);
                self.current_stream_registers().clear_transient();
            }
            // A claim must not be granted without a part that this version cannot read.
            (Some(CommandRole::Reserved), _) => {
                self.current_stream_registers().set_error(unsupported)
            }
            (_, Param::Nothing) => self.execute(config, number, requests, out),
            (Some(_), _) => self.current_stream_registers().set(command),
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
            let registers = self.current_stream_registers();
            if let Err(bad) = registers.add_key_to_claim() {
                registers.set_error(bad);
            }
            return;
        }
        let to = self.reply_address();
        match execute {
            n::PING => {
                let silence_ms = self.current_stream_registers().int(n::SILENCE_MS);
                self.silence_max = silence_ms.filter(|ms| *ms > 0).map(Duration::from_millis);
                self.write_members_if_due(config, out);
                answers::put_pong(out, to, config);
            }
            n::RESET => {
                self.current_stream_registers().clear();
                answers::put_empty_answer(out, to, n::RESET);
            }
            n::HELLO => self.on_hello(config, to, out),
            _ => match self.read_and_track_request(config, execute, to) {
                Ok(incoming) => {
                    if self.first_zone.is_none() && incoming.request.body.is_of_zone() {
                        self.first_zone = Some(incoming.request.zone);
                    }
                    requests.push(incoming);
                }
                Err(bad) => answers::put_register_error(out, to, execute, bad),
            },
        }
        self.current_stream_registers().clear_transient();
    }

    fn write_members_if_due(&mut self, config: &Config, out: &mut BytesMut) {
        let is_local = self.principal == Principal::Local;
        self.member_lists.write_if_due(config, is_local, out);
    }

    fn on_hello(&mut self, config: &Config, to: ReplyAddress, out: &mut BytesMut) {
        let meant = self.current_stream_registers().bytes16(n::CLUSTER_ID);
        if meant.is_some_and(|meant| meant != config.shared().home_cluster().0) {
            let reason = "this server belongs to another cluster";
            let bad = RegisterError::new(codes::WRONG_CLUSTER, n::CLUSTER_ID, reason);
            answers::put_register_error(out, to, n::HELLO, bad);
        } else {
            answers::put_hello(out, to, config);
        }
    }

    fn read_and_track_request(
        &mut self,
        config: &Config,
        execute: u16,
        to: ReplyAddress,
    ) -> Result<IncomingRequest, RegisterError> {
        if execute == n::AUTHENTICATE {
            // If the API key cannot be read, the connection must not go on as it was.
            (self.principal, self.is_key_valid) = (Principal::Key(KeyHash::default()), false);
        }
        let mut request =
            requests::read_request(self.current_stream_registers(), config.shared(), execute)?;
        if self.open.len() >= REQUESTS_MAX {
            let reason = "too many requests of this connection are waiting for an answer";
            return Err(RegisterError::new(codes::BUSY, execute, reason));
        }
        self.check_session_proved(&request, execute)?;
        if execute == n::AUTHENTICATE {
            let key = self.current_stream_registers().text(n::PASSWORD).cloned();
            let key = key.ok_or(stream_registers::missing_register(n::PASSWORD))?;
            self.principal = Identity::of_api_key(&key).principal;
        }
        self.set_identity_of(&mut request);
        request.timing.arrived = self
            .arrived
            .map(|arrived| arrived.minus(self.forwarded_age));
        let number = self.next_number;
        let session = Field::get(self.current_stream_registers(), n::SESSION_ID)?;
        self.next_number += 1;
        let open = OpenRequest {
            to,
            execute,
            session,
            is_stale: matches!(
                request.body,
                ClientRequest::Stale(_)
                    | ClientRequest::Watch(_)
                    | ClientRequest::Explain { is_stale: true, .. }
            ),
            may_prove: can_prove_session(&request.body),
            bound_key: Field::get(self.current_stream_registers(), n::UNLOCK_PUBLIC_KEY)?,
        };
        self.open.insert(number, open);
        Ok(IncomingRequest { number, request })
    }

    fn set_identity_of(&self, request: &mut Request) {
        request.principal = self.principal;
        if matches!(self.principal, Principal::Signed(_)) && request.on_behalf_of.is_none() {
            request.on_behalf_of.clone_from(&self.signed_name);
        }
    }

    fn check_session_proved(
        &mut self,
        request: &Request,
        execute: u16,
    ) -> Result<(), RegisterError> {
        let body = request.body.inner();
        let requested = || self.open.values().filter(|open| open.may_prove).count();
        if can_prove_session(body) && !self.proved.try_reserve(requested()) {
            let reason = "a connection has at most 64 sessions";
            return Err(RegisterError::new(codes::BUSY, execute, reason));
        }
        let session = body.session().filter(|_| !can_prove_session(body));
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
