//! The client's half of a connection: encodes requests, and decodes answers.

use super::answers::read_decided_answer;
use super::client_login::read_authenticated;
use super::fields::{Field, Fields};
use super::limits_and_queues::LimitAndQueueRows;
use super::lock_claim::put_claim_signature;
use super::lock_views::HolderRow;
use super::member_lists::{MemberList, MemberListReader};
use super::opcodes::{self as n, CommandRole};
use super::session_contents::SessionContentRows;
use super::stream_registers::{RegisterError, Registers, missing_register};
use super::{
    ANSWER_BYTES_MAX, Param, StreamError, lock_events, parse_next_command, put_execute, put_fixed,
    requests,
};
use crate::base::ids::{ChangeId, ClusterId, NodeId, RequestId, SessionId, Slot, TraceId};
use crate::base::time::ClusterTime;
use crate::base::token::{ApiKey, PrivateKey};
use crate::config::ConfigVersion;
use crate::node::input::{ClientRequest, Proof, Query, RequestTiming, Token};
use crate::protocol::answer::{Answer, Blocker};
use crate::protocol::command::RetryIdentity;
use crate::protocol::lock_set::LockSet;
use crate::query::{
    Claimant, DetailedEventPage, EventPage, ItemView, LimitView, LockEvent, LockView, Page,
    PositionView, QueueView, RowPage, SessionContents, Verdict, WaiterView,
};
use crate::wire::codes::{self, Outcome};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::{Buf, BytesMut};
use core::time::Duration;

/// What would become of a request that is only explained.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Explained {
    /// A claim would get these locks at once, or a conversion would change them to these modes.
    Get(LockSet),
    /// The claim would wait.
    Wait {
        /// Its position in the queue.
        position: u64,
        /// The holders that it would wait for, a few at most.
        by: Vec<Blocker>,
    },
    /// The request would be done.
    Do {
        /// The holders that would lose a lock by it, a few at most.
        ends: Vec<Blocker>,
    },
    /// The request would be refused.
    Fail(Rejection),
}

/// An answer of a server.
#[derive(Clone, Debug, PartialEq)]
pub struct Response {
    /// The request that it answers. Zero if it answers none.
    pub id: RequestId,
    /// The content of the answer.
    pub message: ServerMessage,
}

/// The point in the log at which the answer to a query is true.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ReadPoint {
    /// The slot.
    pub slot: Slot,
    /// The cluster's time at that slot.
    pub stamp: ClusterTime,
    /// Whether the server answered alone, so that the answer may be outdated.
    pub is_stale: bool,
}

/// The content of a server's answer.
#[derive(Clone, Debug, PartialEq)]
pub enum ServerMessage {
    /// Identifies the server.
    Hello {
        /// The server's cluster.
        cluster: ClusterId,
        /// The server's number.
        server: NodeId,
        /// The version of the protocol.
        version: u16,
    },
    /// Answers a ping.
    Pong,
    /// The server cleared the registers of the stream.
    Reset,
    /// The log's answer to a request. `Answer::Refused` arrives as [`ServerMessage::Rejected`] instead.
    Decided {
        /// The answer.
        answer: Answer,
        /// The grant's token, or the session's secret.
        token: Option<Token>,
        /// The item of a grant that holds a channel of a work queue.
        item: Option<Box<ItemView>>,
        /// The slot that decided the request.
        slot: Slot,
    },
    /// The session's secret is right, and the connection may use the session.
    Resumed {
        /// The resumed session.
        session: SessionId,
    },
    /// The state of one lock, with its holders and waiters.
    Lock(ReadPoint, LockView),
    /// Whether a grant holds.
    Verdict(ReadPoint, Verdict),
    /// One page of a list of locks.
    Locks(ReadPoint, Page),
    /// One page of a list of limits and overrides.
    Limits(ReadPoint, RowPage<LimitView>),
    /// One page of a list of items.
    Items(ReadPoint, RowPage<ItemView>),
    /// One page of a list of work queues.
    Queues(ReadPoint, RowPage<QueueView>),
    /// The position of a waiting claim. `None` if the claim does not wait any more.
    Position(ReadPoint, Option<PositionView>),
    /// What would become of a request.
    Explained(ReadPoint, Explained),
    /// Events of locks.
    Events {
        /// The events, and where to continue.
        page: DetailedEventPage,
        /// The last slot that the server has applied.
        slot: Slot,
        /// The cluster's time at that slot.
        stamp: ClusterTime,
    },
    /// The grant of an owner.
    OwnedGrant {
        /// Its proof. `None` if the owner does not hold the lock.
        proof: Option<Proof>,
        /// The slot at which this is true.
        slot: Slot,
    },
    /// What a session has.
    SessionContents {
        /// The session's grants and waiting claims.
        contents: SessionContents,
        /// The tokens of the grants, in the same order.
        tokens: Vec<Token>,
        /// The slot at which this is true.
        slot: Slot,
    },
    /// The servers of the cluster.
    Servers {
        /// All servers.
        servers: Vec<ServerRow>,
        /// The server that answers.
        by: NodeId,
        /// The last slot that it has applied.
        applied: Slot,
        /// The digest of its state at that slot.
        digest: u64,
    },
    /// The following requests of the connection have this user's rights.
    Authenticated {
        /// The user's name.
        user: String,
        /// The slot at which this is true.
        slot: Slot,
    },
    /// The request was refused.
    Rejected(Rejection),
}

/// A server of the cluster, as another one describes it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ServerRow {
    /// The server's number.
    pub node: NodeId,
    /// The address for native clients.
    pub client: String,
    /// The address for HTTP clients.
    pub http: String,
    /// The server's location.
    pub location: String,
    /// Whether it leads, according to the server that answers.
    pub leader: bool,
}

/// A refusal, with its reason.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("{text} ({})", codes::by_number(*code).map_or("a newer code", |code| code.name))]
pub struct Rejection {
    /// The error code. `wire::codes` lists those that this version knows.
    pub code: u16,
    /// Whether the same request, unchanged, may succeed later.
    pub retryable: bool,
    /// Whether the request was applied.
    pub outcome: Outcome,
    /// Whether an operator ended the session. Only with the code for a session that is gone.
    pub hard: bool,
    /// The reason in words, for people.
    pub text: String,
    /// The holders that block the request, if that is the reason.
    pub by: Vec<Blocker>,
    /// The slot at which it was decided. `None` if the log did not decide it.
    pub slot: Option<Slot>,
}

/// Why an answer cannot be decoded.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum AnswerError {
    /// The stream of commands is broken, so nothing after this can be read either.
    #[error(transparent)]
    Stream(#[from] StreamError),
    /// An answer lacks a register or has an unknown value. The next answer may be readable.
    #[error("the answer {answer:#06x} is wrong: {reason} ({number:#06x})")]
    Answer {
        /// The request that it answers. Zero if it answers none.
        id: RequestId,
        /// The command that ends the answer.
        answer: u16,
        /// The register with the problem.
        number: u16,
        /// The problem.
        reason: &'static str,
    },
    /// An answer is longer than a client accepts.
    #[error("an answer of more than {ANSWER_BYTES_MAX} bytes")]
    TooLong,
}

fields! {
    ServerRow {
        node: SERVER_ID
        client: { CLIENT_ADDRESS or String::new() }
        http: { HTTP_ADDRESS or String::new() }
        location: { LOCATION_DOMAIN or String::new() }
        leader: [LEADER]
    }
}

/// The client's half of a connection.
#[derive(Debug, Default)]
pub struct ClientConnection {
    /// The key that the client's tokens are bound to, if any.
    key: Option<PrivateKey>,
    /// The trace identifier for the servers' logs.
    trace: TraceId,
    /// The tenant to send with the next request. Empty for the default one, and once it was sent.
    pub(super) zone: String,
    /// The API key to send with the next request. Empty once it was sent.
    pub(super) api_key: ApiKey,
    /// The client's own user to send with the next request. Empty once it was sent.
    pub(super) on_behalf_of: String,
    /// The session that the server has in its registers.
    session: Option<SessionId>,
    registers: Registers,
    holders: Vec<HolderRow>,
    waiters: Vec<WaiterView>,
    locks: Vec<LockView>,
    events: Vec<LockEvent>,
    claimants: Vec<Claimant>,
    /// Whether the answer has an event of a kind that this version does not know.
    is_event_skipped: bool,
    servers: Vec<ServerRow>,
    session_rows: SessionContentRows,
    work: LimitAndQueueRows,
    answer_bytes: usize,
    /// The first row that could not be decoded.
    row_error: Option<(u16, RegisterError)>,
    config_version: Option<ConfigVersion>,
    log_index: Option<Slot>,
    /// Whether the next request asks for the members.
    pub(super) wants_members: bool,
    member_lists: MemberListReader,
    key_expires_in: Option<Duration>,
}

impl ClientConnection {
    /// Creates the client's half of a connection. With a `key`, its claims ask for tokens that are
    /// useless without that key.
    pub fn with_signing_key(key: Option<PrivateKey>) -> Self {
        Self {
            key,
            ..Self::default()
        }
    }

    /// Uses the locks of this tenant. The server remembers the name for the whole connection.
    #[must_use]
    pub fn in_zone(self, zone: &str) -> Self {
        let zone = zone.into();
        Self { zone, ..self }
    }

    /// Sends this trace identifier with each request, for the servers' logs.
    #[must_use]
    pub fn with_trace(self, trace: TraceId) -> Self {
        Self { trace, ..self }
    }

    /// Asks the server to tell its members, for [`Self::take_member_list`].
    #[must_use]
    pub const fn with_member_lists(mut self) -> Self {
        self.wants_members = true;
        self
    }

    /// Writes a request. For `RetryIdentity::Key` the key is `id`. Panics if a request in a session
    /// proves a grant of another session.
    pub fn write_request(
        &mut self,
        id: RequestId,
        client: &RetryIdentity,
        request: &ClientRequest,
        out: &mut BytesMut,
    ) {
        self.write_timed_request(id, client, request, RequestTiming::default(), out);
    }

    /// Like [`Self::write_request`], for a request that names the answer and the renewal that it
    /// follows.
    pub fn write_timed_request(
        &mut self,
        id: RequestId,
        client: &RetryIdentity,
        request: &ClientRequest,
        timing: RequestTiming,
        out: &mut BytesMut,
    ) {
        self.write_preamble(out);
        timing.sent_after.put(out, n::SENT_AFTER);
        timing.follows.put(out, n::RENEWAL);
        let signed = self.key.as_ref().and_then(|key| request.signed(key));
        let gets_tokens = matches!(
            request,
            ClientRequest::Acquire(_) | ClientRequest::Read(Query::SessionContents { .. })
        );
        if let Some(key) = self.key.as_ref().filter(|_| gets_tokens) {
            key.public().put(out, n::UNLOCK_PUBLIC_KEY);
            put_claim_signature(out, request, key);
        }
        if let Some(trace) = self.trace.named() {
            put_fixed(out, n::TRACE, &trace.0.to_be_bytes());
        }
        let request = signed.as_ref().unwrap_or(request);
        requests::put_request(out, &mut self.session, id, client, request);
    }

    /// Lets the next ping ask the server to close the connection after this long without input.
    pub(crate) fn write_silence_limit(ms: u32, out: &mut BytesMut) {
        ms.put(out, n::SILENCE_MS);
    }

    /// Writes a ping.
    pub fn write_ping(&mut self, id: RequestId, out: &mut BytesMut) {
        put_fixed(out, n::REQUEST_ID, &id.get().to_be_bytes());
        put_execute(out, n::PING);
    }

    /// Asks the server to confirm that it belongs to `cluster`.
    pub fn write_hello(&mut self, id: RequestId, cluster: ClusterId, out: &mut BytesMut) {
        put_fixed(out, n::REQUEST_ID, &id.get().to_be_bytes());
        cluster.put(out, n::CLUSTER_ID);
        put_execute(out, n::HELLO);
    }

    /// The last version of the shared configuration that the server reported.
    pub const fn config_version(&self) -> Option<ConfigVersion> {
        self.config_version
    }

    /// The log index of the last answer that had one.
    pub const fn last_log_index(&self) -> Option<Slot> {
        self.log_index
    }

    /// The next list of servers that has arrived.
    pub fn take_member_list(&mut self) -> Option<MemberList> {
        self.member_lists.take()
    }

    /// The ID of the group that answers, if there are several.
    pub const fn group(&self) -> Option<ClusterId> {
        self.member_lists.group()
    }

    /// The time that the API key has left, once for each warning of the server.
    pub const fn take_key_expiry(&mut self) -> Option<Duration> {
        self.key_expires_in.take()
    }

    /// Whether the server has said that it runs with `--dev`.
    pub const fn is_dev(&self) -> bool {
        self.member_lists.is_dev()
    }

    /// Takes the next complete answer from the front of `bytes`. It may be called again after an
    /// [`AnswerError::Answer`].
    pub fn read_response(&mut self, bytes: &mut BytesMut) -> Result<Option<Response>, AnswerError> {
        while let Some((command, len)) = parse_next_command(bytes)? {
            self.answer_bytes += len;
            if self.answer_bytes > ANSWER_BYTES_MAX {
                return Err(AnswerError::TooLong);
            }
            let number = command.number;
            let kind = n::kind(number).unwrap_or(CommandRole::Reserved);
            if kind != CommandRole::Reserved {
                if let (n::KEY_EXPIRES_IN_MS, Param::Int(ms)) = (number, command.param) {
                    self.key_expires_in = Some(Duration::from_millis(ms));
                }
                self.member_lists.read(command);
                self.registers.set(command);
            } else if command.param == Param::Nothing {
                // An answer of a later version, which this one cannot decode.
                self.clear_answer_state();
            }
            bytes.advance(len);
            if kind == CommandRole::Row
                && let Err(bad) = self.decode_row(number)
            {
                self.row_error.get_or_insert((number, bad));
                self.registers.clear_row();
            }
            if matches!(kind, CommandRole::Execute | CommandRole::Answer) {
                return self.decode_response(number).map(Some);
            }
        }
        Ok(None)
    }

    /// Decodes the answer that the command `end` ends.
    fn decode_response(&mut self, end: u16) -> Result<Response, AnswerError> {
        let id = self.registers.request_id();
        self.config_version = read_config_version(&self.registers).or(self.config_version);
        let log_index = self.registers.int(n::LOG_INDEX).map(Slot::new);
        // These may come from a group that only forwards the zone's requests, and has another log.
        let is_of_zone = !matches!(end, n::AUTHENTICATE | n::SERVERS);
        self.log_index = log_index.filter(|_| is_of_zone).or(self.log_index);
        // A refusal is usable without its rows, which name only some of the holders.
        let is_refusal = matches!(end, n::REJECTED | n::LOCK_FAILED);
        let message = match self.row_error {
            Some(wrong) if !is_refusal => Err(wrong),
            Some(_) | None => self.decode_message(end).map_err(|bad| (end, bad)),
        };
        self.clear_answer_state();
        let message = message.map_err(|(answer, bad)| AnswerError::Answer {
            id,
            answer,
            number: bad.number,
            reason: bad.reason,
        })?;
        Ok(Response { id, message })
    }

    fn clear_answer_state(&mut self) {
        self.registers.clear();
        self.holders.clear();
        self.waiters.clear();
        self.locks.clear();
        self.events.clear();
        self.claimants.clear();
        self.is_event_skipped = false;
        self.row_error = None;
        self.servers.clear();
        self.session_rows = SessionContentRows::default();
        self.work = LimitAndQueueRows::default();
        self.answer_bytes = 0;
    }

    /// Ends a row, and clears its registers. The request stays.
    fn decode_row(&mut self, number: u16) -> Result<(), RegisterError> {
        if number == n::ADD_KEY {
            return self.registers.add_key_to_claim();
        }
        let registers = &self.registers;
        match number {
            n::HOLDER_ROW => self.holders.push(HolderRow::get(registers)?),
            n::WAITER_ROW => self.waiters.push(Fields::get_fields(registers)?),
            n::LOCK_ROW => {
                let rows = core::mem::take(&mut self.holders).into_iter();
                let (holders, delays): (Vec<_>, Vec<_>) =
                    rows.partition(|row| row.blocker.delay_ms.is_none());
                self.locks.push(LockView {
                    key: Field::get(registers, n::LOCK_NAME)?,
                    holders: holders.into_iter().map(|row| row.view).collect(),
                    delays: delays.into_iter().map(|row| row.blocker).collect(),
                    waiters: core::mem::take(&mut self.waiters),
                    waiting: Field::get(registers, n::WAITERS)?,
                    card: Field::get(registers, n::CARD_VERSION)?,
                    tainted_prefix: registers
                        .text(n::PREFIX_TAINTS)
                        .map(|_| Fields::get_fields(registers))
                        .transpose()?,
                });
            }
            n::LIMIT_ROW | n::ITEM_ROW | n::QUEUE_ROW => {
                let holders = self.take_blockers();
                self.work.add(&self.registers, number, holders)?;
            }
            n::GRANT_ROW => self.session_rows.add_grant(registers)?,
            n::TICKET_ROW => self.session_rows.add_waiting_claim(registers)?,
            n::EVENT_ROW => match lock_events::read_lock_event(registers)? {
                Some(event) => {
                    self.claimants.push(Fields::get_fields(registers)?);
                    self.events.push(event);
                }
                None => self.is_event_skipped = true,
            },
            _ => self.servers.push(Fields::get_fields(registers)?),
        }
        self.registers.clear_row();
        Ok(())
    }

    fn take_event_page(&mut self) -> Result<DetailedEventPage, RegisterError> {
        let page = EventPage {
            upto: Field::get(&self.registers, n::MOMENT)?,
            // The caller must then read the locks themselves.
            is_cut: self.registers.flag(n::CUT)? || self.is_event_skipped,
            transitions: core::mem::take(&mut self.events),
        };
        let claimants = core::mem::take(&mut self.claimants);
        Ok(DetailedEventPage::new(page, claimants))
    }

    fn decode_message(&mut self, end: u16) -> Result<ServerMessage, RegisterError> {
        let registers = &self.registers;
        Ok(match end {
            n::HELLO => ServerMessage::Hello {
                cluster: Field::get(registers, n::CLUSTER_ID)?,
                server: Field::get(registers, n::SERVER_ID)?,
                version: Field::get(registers, n::VERSION)?,
            },
            n::PONG => ServerMessage::Pong,
            n::RESET => ServerMessage::Reset,
            n::RESUME_SESSION => ServerMessage::Resumed {
                session: Field::get(registers, n::SESSION_ID)?,
            },
            n::QUERY => {
                let view = self.locks.pop().ok_or(missing_register(n::LOCK_ROW))?;
                ServerMessage::Lock(decode_read_point(registers)?, view)
            }
            n::VERIFY => {
                ServerMessage::Verdict(decode_read_point(registers)?, self.decode_verify_result()?)
            }
            n::FIND_OWNED => ServerMessage::OwnedGrant {
                proof: registers
                    .int(n::FENCE)
                    .map(|_| Field::get(registers, n::UNLOCK_TOKEN))
                    .transpose()?,
                slot: Field::get(registers, n::LOG_INDEX)?,
            },
            n::LIST => {
                ServerMessage::Locks(decode_read_point(registers)?, self.decode_lock_page()?)
            }
            n::PLACE => ServerMessage::Position(
                decode_read_point(registers)?,
                self.decode_queue_position()?,
            ),
            n::EXPLAIN => {
                ServerMessage::Explained(decode_read_point(registers)?, self.decode_dry_run()?)
            }
            n::WATCH => ServerMessage::Events {
                slot: Field::get(registers, n::LOG_INDEX)?,
                stamp: Field::get(registers, n::AGREED_TIME_NS)?,
                page: self.take_event_page()?,
            },
            n::LIST_LIMITS | n::LIST_ITEMS | n::LIST_QUEUES => {
                let more = registers.flag(n::MORE)?;
                self.work.finish(end, decode_read_point(registers)?, more)
            }
            n::BELONGINGS => self
                .session_rows
                .finish(registers, self.work.take_items())?,
            n::SERVERS => ServerMessage::Servers {
                by: Field::get(registers, n::SERVER_ID)?,
                applied: Field::get(registers, n::LOG_INDEX)?,
                digest: Field::get(registers, n::DIGEST)?,
                servers: core::mem::take(&mut self.servers),
            },
            n::AUTHENTICATE => read_authenticated(registers)?,
            n::REJECTED | n::LOCK_FAILED => ServerMessage::Rejected(self.decode_rejection()?),
            _ => read_decided_answer(registers, end, self.work.take_item())?,
        })
    }

    fn decode_verify_result(&mut self) -> Result<Verdict, RegisterError> {
        Ok(Verdict {
            key: Field::get(&self.registers, n::LOCK_NAME)?,
            fence: Field::get(&self.registers, n::FENCE)?,
            highest: Field::get(&self.registers, n::HIGHEST_FENCE)?,
            held: self.holders.pop().map(|row| row.view),
        })
    }

    fn decode_lock_page(&mut self) -> Result<Page, RegisterError> {
        let more = self.registers.flag(n::MORE)?;
        let locks = core::mem::take(&mut self.locks);
        Ok(Page { more, locks })
    }

    /// The position of a ticket. `None` if it does not wait any more.
    fn decode_queue_position(&mut self) -> Result<Option<PositionView>, RegisterError> {
        let Some(position) = self.registers.int(n::POSITION) else {
            return Ok(None);
        };
        Ok(Some(PositionView {
            ticket: Field::get(&self.registers, n::TICKET)?,
            position,
            ahead: core::mem::take(&mut self.waiters),
            eta_ms: self.registers.int(n::ETA_MS),
            taints: Field::get_optional(&self.registers, n::TAINTS)?.unwrap_or_default(),
        }))
    }

    fn decode_dry_run(&mut self) -> Result<Explained, RegisterError> {
        Ok(match self.registers.int(n::POSITION) {
            Some(0) => Explained::Get(Field::get(&self.registers, n::ADD_KEY)?),
            Some(position) => Explained::Wait {
                position,
                by: self.take_blockers(),
            },
            None if self.registers.int(n::ERROR_CODE).is_none() => Explained::Do {
                ends: self.take_blockers(),
            },
            None => Explained::Fail(self.decode_rejection()?),
        })
    }

    fn take_blockers(&mut self) -> Vec<Blocker> {
        self.holders.drain(..).map(|row| row.blocker).collect()
    }

    fn decode_rejection(&mut self) -> Result<Rejection, RegisterError> {
        let by = self.take_blockers();
        let registers = &self.registers;
        Ok(Rejection {
            code: Field::get(registers, n::ERROR_CODE)?,
            retryable: registers.flag(n::RETRYABLE)?,
            outcome: Outcome::from_number(Field::get(registers, n::OUTCOME)?),
            hard: registers.flag(n::HARD)?,
            text: Field::get_optional(registers, n::ERROR_TEXT)?.unwrap_or_default(),
            by,
            slot: Field::get(registers, n::LOG_INDEX)?,
        })
    }
}

fn decode_read_point(registers: &Registers) -> Result<ReadPoint, RegisterError> {
    Ok(ReadPoint {
        slot: Field::get(registers, n::LOG_INDEX)?,
        stamp: Field::get(registers, n::AGREED_TIME_NS)?,
        is_stale: registers.flag(n::STALE)?,
    })
}

/// A server without `CONFIG_HASH` is of an earlier version and reports no configuration.
fn read_config_version(registers: &Registers) -> Option<ConfigVersion> {
    Some(ConfigVersion {
        change: ChangeId::new(registers.int(n::CONFIG_ID)?),
        hash: registers.int(n::CONFIG_HASH)?,
    })
}
