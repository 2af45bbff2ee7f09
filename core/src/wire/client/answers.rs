//! Encodes answers on the server, and decodes them on the client.

use super::client_connection::ServerMessage;
use super::fields::{Field, Fields, put_rows};
use super::limits_and_queues::{put_item, put_page};
use super::lock_events::put_event_page;
use super::lock_views::{put_lock_view, put_queue_position, put_verify_result};
use super::server_connection::OpenRequest;
use super::session_contents::put_session_contents;
use super::stream_registers::{RegisterError, Registers, bad_value};
use super::{
    StreamError, opcodes as n, put_execute, put_fixed, put_flag, put_int, put_text, truncate_text,
};
use crate::base::ids::{Fence, RequestId, Slot, Version};
use crate::base::token::Token;
use crate::config::{Config, SharedConfig};
use crate::node::input::Proof;
use crate::node::output::{Failure, LogPoint, QueryResult, Reply, ServerList, SessionHoldings};
use crate::protocol::answer::{Answer, Grant, Refusal};
use crate::protocol::schema::schema;
use crate::query::{DryRun, ItemView};
use crate::wire::codes::{self, Code};
use alloc::boxed::Box;
use alloc::string::ToString;
use bytes::{BufMut, BytesMut};

fields! {
    Grant {
        zone: ZONE
        parts: ADD_KEY
        fence: FENCE
        life: LIFE
        session: SESSION_ID
        holder: [HOLDER]
        remaining_ms: REMAINING_MS
        replayed: [REPLAYED]
        entered: [ENTERED]
        delay_ms: [LOCK_DELAY_MS]
    }
}

schema! { native_answers [messages!] {
    {
        UNLOCK Released { fence, already, entered }
            = fence:FENCE already:[ALREADY] entered:[ENTERED];
        RENEW Renewed { fence, ttl_ms, revoked_ms, renewal, remaining_ms }
            = fence:FENCE ttl_ms:TTL_MS revoked_ms:REVOKED_MS renewal:RENEWAL
              remaining_ms:REMAINING_MS;
        KEEP_ALIVE KeptAlive { session, ttl_ms, taken }
            = session:SESSION_ID ttl_ms:TTL_MS taken:[TAKEN];
        FORCE_UNLOCK Forced { fence, holder, remaining_ms, hard: true }
            = fence:FENCE HARD holder:HOLDER remaining_ms:REMAINING_MS;
        REVOKE Forced { fence, holder, remaining_ms, hard: false }
            = fence:FENCE holder:HOLDER remaining_ms:REMAINING_MS;
        KILL_SESSION Killed { session, identifier, remaining_ms }
            = session:OTHER_SESSION HARD identifier:[IDENTIFIER] remaining_ms:REMAINING_MS;
    }
    Answer: put_answer(out), answer(registers, end);
    put {
        Answer::Granted(grant) => {
            grant.put_fields(out);
            n::LOCKED
        }
        Answer::Queued { ticket, position } => {
            ticket.put(out, n::TICKET);
            position.put(out, n::POSITION);
            n::ACCEPTED
        }
        Answer::Offered { ticket } => {
            ticket.put(out, n::TICKET);
            n::ACCEPTED
        }
        Answer::Refused(refusal) => {
            put_refusal(out, refusal);
            n::REJECTED
        }
        // Only HTTP asks for this.
        Answer::Configured { config_version } => {
            config_version.change.get().put(out, n::CONFIG_ID);
            n::CONFIGURE
        }
    }
    get {
        n::LOCKED => Answer::Granted(Grant::get_fields(registers)?),
        n::ACCEPTED => {
            let ticket = Field::get(registers, n::TICKET)?;
            match registers.int(n::POSITION) {
                Some(position) => Answer::Queued { ticket, position },
                None => Answer::Offered { ticket },
            }
        }
        number => return Err(bad_value(number, "a client's command is no answer")),
    }
}}

pub(super) fn read_decided_answer(
    registers: &Registers,
    end: u16,
    item: Option<Box<ItemView>>,
) -> Result<ServerMessage, RegisterError> {
    let answer = answer(registers, end)?;
    let token = Option::<Token>::get(registers, n::UNLOCK_TOKEN)?;
    Ok(ServerMessage::Decided {
        answer,
        token: token.or(Field::get(registers, n::SESSION_SECRET)?),
        item,
        slot: Field::get(registers, n::LOG_INDEX)?,
    })
}

/// The stream and request that an answer belongs to. Every answer begins with them.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReplyAddress {
    pub(super) stream: u32,
    pub(super) id: RequestId,
}

impl ReplyAddress {
    pub(super) fn put_prefix(self, out: &mut BytesMut) {
        put_int(out, n::STREAM_ID, self.stream.into());
        put_fixed(out, n::REQUEST_ID, &self.id.get().to_be_bytes());
    }
}

/// Writes the first answer of a connection, which also answers `HELLO`.
pub(super) fn put_hello(out: &mut BytesMut, to: ReplyAddress, config: &Config) {
    to.put_prefix(out);
    config.shared().home_cluster().put(out, n::CLUSTER_ID);
    if !config.shared().directory().is_empty() {
        config.cluster().put(out, n::GROUP_ID);
    }
    put_int(out, n::SERVER_ID, config.me().get());
    put_int(out, n::VERSION, super::VERSION.into());
    for capability in [
        n::SET_LOCK_WAIT,
        n::OPEN_SESSION,
        n::QUERY,
        n::LIST,
        n::WATCH,
    ] {
        put_int(out, n::CAPABILITY, capability.into());
    }
    put_config_version(out, config.shared());
    put_execute(out, n::HELLO);
}

/// Writes the answer to `PING`.
pub(super) fn put_pong(out: &mut BytesMut, to: ReplyAddress, config: &Config) {
    to.put_prefix(out);
    put_config_version(out, config.shared());
    put_execute(out, n::PONG);
}

/// Writes an answer that consists of its last command alone.
pub(super) fn put_empty_answer(out: &mut BytesMut, to: ReplyAddress, execute: u16) {
    to.put_prefix(out);
    put_execute(out, execute);
}

/// Writes a refusal by the protocol itself.
pub(super) fn put_register_error(
    out: &mut BytesMut,
    to: ReplyAddress,
    execute: u16,
    bad: RegisterError,
) {
    to.put_prefix(out);
    if bad.code == codes::INVALID_COMMAND {
        put_int(out, n::INVALID_COMMAND, bad.number.into());
    }
    let text = alloc::format!(
        "{} {:#06x}: {}",
        command_name(bad.number),
        bad.number,
        bad.reason
    );
    put_error_code(out, bad.code, text.trim_start());
    put_execute(out, failure_opcode(execute));
}

/// Writes why the stream is not read any further.
pub(super) fn put_stream_error(out: &mut BytesMut, to: ReplyAddress, error: StreamError) {
    to.put_prefix(out);
    let (code, number) = match error {
        StreamError::TooLong { command, .. } => (codes::TOO_LONG, command),
        StreamError::BadStream { .. } => (codes::BAD_STREAM, n::STREAM_ID),
    };
    let text = alloc::format!("{}: {error}", command_name(number));
    put_error_code(out, code, text.trim_start_matches(": "));
    put_execute(out, n::REJECTED);
}

/// The name of the command with this number. Empty if this version does not know it.
fn command_name(number: u16) -> &'static str {
    let found = n::ALL.iter().find(|(known, ..)| *known == number);
    found.map_or("", |(_, name, _)| name)
}

/// Writes the answer to an open request.
pub(super) fn put_reply(out: &mut BytesMut, open: &OpenRequest, config: &Config, reply: &Reply) {
    open.to.put_prefix(out);
    let end = match reply {
        Reply::Decided {
            answer,
            token,
            item,
            slot,
            unheard: _,
        } => {
            put_item(out, item.as_deref());
            put_decided_answer(out, open.execute, answer, *token, *slot, config)
        }
        Reply::Resumed => {
            open.session.put(out, n::SESSION_ID);
            n::RESUME_SESSION
        }
        Reply::Read(point, result) => put_query_result(out, open, config, *point, result),
        Reply::Failed(failure) => {
            put_error_code(out, codes::of_failure(failure), &failure.to_string());
            if let Failure::Late { slot } = failure {
                slot.put(out, n::LOG_INDEX);
            }
            failure_opcode(open.execute)
        }
    };
    put_execute(out, end);
}

/// Writes what a query has read, and returns the command that ends the answer.
fn put_query_result(
    out: &mut BytesMut,
    open: &OpenRequest,
    config: &Config,
    point: LogPoint,
    result: &QueryResult,
) -> u16 {
    let end = match result {
        QueryResult::Lock(view) => {
            put_lock_view(out, view);
            n::QUERY
        }
        QueryResult::Verdict(verification) => {
            put_verify_result(out, &verification.verdict);
            n::VERIFY
        }
        QueryResult::Locks(page) => {
            page.locks.iter().for_each(|lock| put_lock_view(out, lock));
            put_flag(out, n::MORE, page.more);
            n::LIST
        }
        QueryResult::Position(position) => {
            put_queue_position(out, position.as_ref());
            n::PLACE
        }
        QueryResult::DryRun(outcome) => {
            put_dry_run(out, outcome);
            n::EXPLAIN
        }
        QueryResult::Events(page) => {
            put_event_page(out, page);
            n::WATCH
        }
        QueryResult::Limits(Ok(page)) => {
            put_page(out, page, n::LIMIT_ROW);
            n::LIST_LIMITS
        }
        QueryResult::Limits(Err(refusal)) => {
            put_refusal(out, refusal);
            n::REJECTED
        }
        QueryResult::Items(page) => {
            put_page(out, page, n::ITEM_ROW);
            n::LIST_ITEMS
        }
        QueryResult::Queues(page) => {
            put_page(out, page, n::QUEUE_ROW);
            n::LIST_QUEUES
        }
        // These answers have no agreed time.
        QueryResult::Servers(servers) => return put_server_list(out, config, servers, point.slot),
        QueryResult::SessionContents(holdings) => {
            return put_session_answer(out, holdings, point.slot);
        }
        QueryResult::OwnedGrant(proof) => return put_owned_grant(out, proof.as_ref(), point.slot),
        QueryResult::Me(me) => return put_authenticated_user(out, &me.user, point.slot),
        // Only HTTP asks for these.
        QueryResult::Config(_)
        | QueryResult::Snapshot(_)
        | QueryResult::Extract(_)
        | QueryResult::WaiterNames(_)
        | QueryResult::RequestState(_)
        | QueryResult::Sessions(_)
        | QueryResult::Waiting(_)
        | QueryResult::History(_) => return n::CONFIGURE,
    };
    put_read_point(out, point, open.is_stale);
    end
}

fn put_owned_grant(out: &mut BytesMut, proof: Option<&Proof>, slot: Slot) -> u16 {
    if let Some(proof) = proof {
        proof.put(out, n::UNLOCK_TOKEN);
    }
    slot.put(out, n::LOG_INDEX);
    n::FIND_OWNED
}

fn put_authenticated_user(out: &mut BytesMut, user: &str, slot: Slot) -> u16 {
    put_text(
        out,
        n::USERNAME,
        truncate_text(n::USERNAME, user.as_bytes()),
    );
    slot.put(out, n::LOG_INDEX);
    n::AUTHENTICATE
}

/// Writes what a session has, or that there is no such session.
fn put_session_answer(out: &mut BytesMut, holdings: &SessionHoldings, slot: Slot) -> u16 {
    let end = match &holdings.contents {
        Ok(contents) => put_session_contents(out, contents, &holdings.tokens),
        Err(refusal) => {
            put_refusal(out, refusal);
            n::REJECTED
        }
    };
    put_int(out, n::LOG_INDEX, slot.get());
    end
}

/// Writes the slot and the time at which a read is true, and whether it may be outdated.
fn put_read_point(out: &mut BytesMut, point: LogPoint, is_stale: bool) {
    put_flag(out, n::STALE, is_stale);
    put_int(out, n::LOG_INDEX, point.slot.get());
    put_int(out, n::AGREED_TIME_NS, point.stamp.as_nanos());
}

/// Whether a reply is the last one to its request.
pub(super) const fn is_final_reply(reply: &Reply) -> bool {
    !matches!(
        reply,
        Reply::Decided {
            answer: Answer::Queued { .. } | Answer::Offered { .. },
            ..
        }
    )
}

/// Writes the version of the shared configuration that the server has. A client with an earlier
/// version then asks for the servers.
pub(super) fn put_config_version(out: &mut BytesMut, shared: &SharedConfig) {
    let config_version = shared.version();
    put_int(out, n::CONFIG_ID, config_version.change.get());
    put_int(out, n::CONFIG_HASH, config_version.hash);
}

const fn failure_opcode(execute: u16) -> u16 {
    match execute {
        n::SET_LOCK
        | n::SET_LOCK_WAIT
        | n::SET_OWNED_LOCK
        | n::SET_COUNTED_LOCKS
        | n::SET_LIMITED_LOCK
        | n::SET_DETACHED_LOCK => n::LOCK_FAILED,
        _ => n::REJECTED,
    }
}

fn put_decided_answer(
    out: &mut BytesMut,
    execute: u16,
    answer: &Answer,
    token: Option<Token>,
    slot: Slot,
    config: &Config,
) -> u16 {
    let end = put_answer(out, answer);
    let opens = matches!(answer, Answer::SessionOpened { .. });
    let register = match opens {
        true => n::SESSION_SECRET,
        false => n::UNLOCK_TOKEN,
    };
    token.put(out, register);
    if matches!(answer, Answer::KeptAlive { .. }) {
        put_config_version(out, config.shared());
    }
    slot.put(out, n::LOG_INDEX);
    if end == n::REJECTED {
        failure_opcode(execute)
    } else {
        end
    }
}

/// Writes what would become of a request. A position of 0 means that it would get the locks.
fn put_dry_run(out: &mut BytesMut, outcome: &DryRun) {
    match outcome {
        DryRun::Get(parts) => {
            parts.put(out, n::ADD_KEY);
            put_int(out, n::POSITION, 0);
        }
        DryRun::Wait { position, by } => {
            put_rows(out, by, n::HOLDER_ROW);
            put_int(out, n::POSITION, *position);
        }
        // Neither a position nor an error code marks this case.
        DryRun::Do { ends } => put_rows(out, ends, n::HOLDER_ROW),
        DryRun::Fail(refusal) => put_refusal(out, refusal),
    }
}

fn put_refusal<B: BufMut>(out: &mut B, refusal: &Refusal) {
    if let Refusal::Held { by }
    | Refusal::WaitTimeout { by }
    | Refusal::NotCovered { by }
    | Refusal::Owned { by }
    | Refusal::UpgradeDeadlock { by }
    | Refusal::FenceChanged { by }
    | Refusal::Deadlock { by } = refusal
    {
        put_rows(out, by, n::HOLDER_ROW);
    } else if let Refusal::Limited { limit, by } = refusal {
        put_rows(out, by, n::HOLDER_ROW);
        put_text(out, n::LIMIT_NAME, limit.limit().as_bytes());
        limit.max.put(out, n::CAPACITY);
        limit.used.put(out, n::PERMITS_USED);
    } else if let Refusal::HasCapacity { capacity } = refusal {
        capacity.put(out, n::CAPACITY);
    } else if let Refusal::Entered { entered } = refusal {
        entered.put(out, n::ENTERED);
    } else if let Refusal::Tainted { taints } = refusal {
        taints.put(out, n::TAINTS);
    } else if let Refusal::FenceBehind { gate } = refusal {
        gate.put(out, n::GATE);
    } else if let Refusal::VersionMoved { now } = refusal {
        now.put(out, n::CARD_VERSION);
    }
    put_flag(out, n::HARD, matches!(refusal, Refusal::SessionKilled));
    put_error_code(out, codes::of_refusal(refusal), &refusal.to_string());
}

fn put_error_code<B: BufMut>(out: &mut B, code: Code, text: &str) {
    put_int(out, n::ERROR_CODE, code.number.into());
    put_int(out, n::RETRYABLE, code.retryable.into());
    put_int(out, n::OUTCOME, code.outcome.number().into());
    put_text(
        out,
        n::ERROR_TEXT,
        truncate_text(n::ERROR_TEXT, text.as_bytes()),
    );
}

fn put_server_list(
    out: &mut BytesMut,
    config: &Config,
    servers: &ServerList,
    applied: Slot,
) -> u16 {
    let ServerList {
        nodes,
        leader,
        digest,
    } = servers;
    for node in nodes {
        let member = config.members().iter().find(|member| member.node == *node);
        node.put(out, n::SERVER_ID);
        if let Some(member) = member {
            member.client.put(out, n::CLIENT_ADDRESS);
            member.http.put(out, n::HTTP_ADDRESS);
            member.location.put(out, n::LOCATION_DOMAIN);
        }
        put_flag(out, n::LEADER, *leader == Some(*node));
        put_execute(out, n::SERVER_ROW);
    }
    config.me().put(out, n::SERVER_ID);
    applied.put(out, n::LOG_INDEX);
    digest.put(out, n::DIGEST);
    put_config_version(out, config.shared());
    n::SERVERS
}
