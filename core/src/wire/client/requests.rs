//! Encodes requests on the client, and decodes them on the server.

use super::fields::{Field, Fields};
use super::limits_and_queues::{put_failure_cause, read_failure_report};
use super::lock_claim::{put_acquire, read_acquire, read_claim_signature};
use super::lock_events::{put_event_query, put_watch, read_event_query, read_watch};
use super::lock_metadata::{put_write_request, read_write_request};
use super::stream_registers::{RegisterError, Registers, bad_value, missing_register};
use super::{opcodes as n, put_execute, put_fixed, put_flag, put_int};
use crate::base::ids::{RequestId, RequestSeq, SessionId, TraceId, ZoneId};
use crate::base::limits::{ATTEMPTS_DEFAULT, PAGE_MAX, TTL_MS_DEFAULT};
use crate::base::token::PublicKey;
use crate::config::{Principal, SharedConfig};
use crate::node::input::{ClientRequest, Convert, Query, Request, RequestTiming, Verify};
use crate::protocol::command::{Force, Kill, RetryIdentity};
use crate::protocol::schema::schema;
use crate::query::{ItemQuery, LimitQuery, Listing, Paging};
use crate::wire::codes;
use alloc::boxed::Box;
use alloc::string::String;
use bytes::BufMut;

schema! { native_requests [messages!] {
    {
        CONVERT Convert(Convert { parts, fence, session, token, bound, wait_ms })
            = parts:ADD_KEY fence:FENCE session:(SESSION_ID) token:UNLOCK_TOKEN
              bound:UNLOCK_PUBLIC_KEY wait_ms:[LOCK_WAIT_TIMEOUT_MS];
        RESUME_SESSION Resume { session, secret } = session:(SESSION_ID) secret:SESSION_SECRET;
        FORCE_UNLOCK Force(Force { key, fence, after_ms: None, cause })
            = key:LOCK_NAME fence:FENCE HARD cause:REASON;
        REVOKE Force(Force { key, fence, after_ms: Some(after_ms), cause })
            = key:LOCK_NAME fence:FENCE after_ms:{LOCK_WAIT_TIMEOUT_MS or 0} cause:REASON;
        KILL_SESSION Kill(Kill { session, cause }) = session:OTHER_SESSION HARD cause:REASON;
        SERVERS Servers {} = ;
        // `ClientConnection::authenticate` writes the API key with it.
        AUTHENTICATE Me {} = ;
    }
    ClientRequest: put_operation(out), read_operation(registers, execute);
    put {
        ClientRequest::Acquire(acquire) => put_acquire(out, acquire),
        ClientRequest::Write { write, proof } => put_write_request(out, write, proof.as_ref()),
        ClientRequest::ReportFailure { proof, exit_status, reason } => {
            proof.put(out, n::UNLOCK_TOKEN);
            put_failure_cause(out, *exit_status, reason);
            n::ITEM_FAILED
        }
        ClientRequest::Read(query) => put_query(out, query),
        ClientRequest::Stale(query) => {
            put_flag(out, n::STALE, true);
            put_query(out, query)
        }
        ClientRequest::Explain { body, is_stale } => {
            let explained = put_operation(out, body);
            put_int(out, n::EXPLAINED, explained.into());
            put_flag(out, n::STALE, *is_stale);
            n::EXPLAIN
        }
        ClientRequest::Watch(watch) => put_watch(out, watch),
        // The zone was written before.
        ClientRequest::Elsewhere { body, .. } => put_operation(out, body),
        // Servers refuse this command, because operators use HTTP.
        ClientRequest::Admin(_) => n::CONFIGURE,
    }
    get {
        n::SET_LOCK | n::SET_LOCK_WAIT | n::SET_OWNED_LOCK | n::SET_COUNTED_LOCKS | n::SET_DETACHED_LOCK | n::SET_LIMITED_LOCK => {
            ClientRequest::Acquire(read_acquire(registers, execute)?)
        }
        n::LIST if registers.int(n::POOL_SEED).is_some() => {
            Query::Pool(Box::new(Fields::get_fields(registers)?)).into_request(registers.flag(n::STALE)?)
        }
        n::WRITE => read_write_request(registers)?,
        n::EXPLAIN => ClientRequest::Explain {
            body: Box::new(read_request_body(registers, read_explained_opcode(registers)?)?),
            is_stale: registers.flag(n::STALE)?,
        },
        n::PLACE | n::WATCH if registers.int(n::LOCK_WAIT_TIMEOUT_MS) > Some(0) => {
            registers.flag(n::STALE)?;
            ClientRequest::Watch(read_watch(registers, execute)?)
        }
        // The client relies on the answer, so it is never stale.
        n::BELONGINGS | n::FIND_OWNED => ClientRequest::Read(query(registers, execute)?),
        _ => query(registers, execute)?.into_request(registers.flag(n::STALE)?),
    }
}}

messages! {
    {
        QUERY Inspect { key } = key:LOCK_NAME;
        VERIFY Verify(Verify { key, fence, token, bound, session })
            = key:LOCK_NAME fence:FENCE token:UNLOCK_TOKEN bound:UNLOCK_PUBLIC_KEY
              session:(SESSION_ID);
        LIST List(Listing { prefix, selector, labels, tolerates, order, after, limit })
            = prefix:[KEY_PREFIX] selector:SELECTOR labels:LABEL_SELECTOR tolerates:TOLERATES
              order:{ORDER or Default::default()} after:KEY_AFTER limit:{LIMIT or PAGE_MAX};
        LIST_LIMITS Limits(LimitQuery { name, pairs, paging: Paging { selector, order, after, limit } })
            = name:LIMIT_NAME pairs:LIMIT_PAIRS
              selector:SELECTOR order:{ORDER or Default::default()} after:KEY_AFTER
              limit:{LIMIT or PAGE_MAX};
        LIST_ITEMS Items(ItemQuery { queue, state, paging: Paging { selector, order, after, limit } })
            = queue:KEY_VALUES state:ITEM_STATE
              selector:SELECTOR order:{ORDER or Default::default()} after:KEY_AFTER
              limit:{LIMIT or PAGE_MAX};
        LIST_QUEUES Queues(Paging { selector, order, after, limit })
            = selector:SELECTOR order:{ORDER or Default::default()} after:KEY_AFTER
              limit:{LIMIT or PAGE_MAX};
        FIND_OWNED OwnedGrant { key, owner } = key:LOCK_NAME owner:OWNER;
        FIND_HOLDER Holder { fence } = fence:FENCE;
        PLACE Position { ticket } = ticket:TICKET;
        BELONGINGS SessionContents { session, after } = session:(SESSION_ID) after:[FENCE];
    }
    Query: put_query(out), query(registers, execute);
    put {
        Query::Events(query) => put_event_query(out, query),
        // An earlier server skips the registers of a pool, and lists its first locks.
        Query::Pool(search) => {
            search.put_fields(out);
            n::LIST
        }
        // An earlier server skips the filter. Only HTTP searches for words.
        Query::Search(search) => {
            search.held_by().put_fields(out);
            put_query(out, &Query::List(search.listing().clone()))
        }
        // Only HTTP asks these, except that `EXPLAIN` is encoded as a request.
        Query::Config
        | Query::Snapshot
        | Query::PausedZones
        | Query::Sessions(_)
        | Query::Waiting(_)
        | Query::History(_)
        | Query::BarePosition { .. }
        | Query::WaiterNames { .. }
        | Query::RequestState(_)
        | Query::Explain(_) => n::CONFIGURE,
    }
    get {
        n::WATCH => Query::Events(read_event_query(registers)?),
        number => {
            let what = "this server does not know the command";
            return Err(RegisterError::new(codes::INVALID_COMMAND, number, what));
        }
    }
}

/// Writes one request. `stays` is the session in the server's registers, and is updated.
///
/// Panics if a request in a session proves a grant of another session, since the registers cannot
/// express that.
pub(super) fn put_request<B: BufMut>(
    out: &mut B,
    stays: &mut Option<SessionId>,
    id: RequestId,
    client: &RetryIdentity,
    request: &ClientRequest,
) {
    let session = required_session(client, request);
    if session != *stays {
        session.unwrap_or_default().put(out, n::SESSION_ID);
        *stays = session;
    }
    put_fixed(out, n::REQUEST_ID, &id.get().to_be_bytes());
    match client {
        RetryIdentity::None => put_int(out, n::REMEMBER, 0),
        RetryIdentity::Key(key) => assert!(*key == id, "the key is the request's id"),
        RetryIdentity::Session {
            id,
            seq,
            done_through,
        } => {
            assert!(session == Some(*id), "one session in one request");
            put_int(out, n::REQUEST_SEQ, seq.get());
            put_int(out, n::DONE_THROUGH, done_through.get());
        }
    }
    let execute = put_operation(out, request);
    put_execute(out, execute);
}

/// The session that the request needs in `SESSION_ID`.
fn required_session(client: &RetryIdentity, request: &ClientRequest) -> Option<SessionId> {
    let request = request.inner();
    if let ClientRequest::Read(Query::Verify(verify))
    | ClientRequest::Stale(Query::Verify(verify)) = request
    {
        return verify.session;
    }
    let session = request.proved_in().flatten().or(request.session());
    session.or(client.session())
}

/// Reads the request that the command `execute` makes with these registers.
/// The node decides how to answer one for an unknown zone.
pub(super) fn read_request(
    registers: &Registers,
    shared: &SharedConfig,
    execute: u16,
) -> Result<Box<Request>, RegisterError> {
    if let Some(bad) = registers.pending_error() {
        return Err(bad);
    }
    let zone = read_zone(registers, shared);
    let body = read_request_body(registers, execute)?;
    let client = read_retry_identity(registers, matches!(body, ClientRequest::Acquire(_)))?;
    let trace = registers.bytes16(n::TRACE).map_or(0, u128::from_be_bytes);
    Ok(Box::new(Request {
        zone: zone.unwrap_or_default(),
        principal: Principal::default(),
        on_behalf_of: read_on_behalf_of(registers),
        client,
        trace: TraceId(trace),
        from: None,
        claimant: read_claim_signature(registers, &body)?,
        timing: RequestTiming {
            arrived: None,
            sent_after: Field::get(registers, n::SENT_AFTER)?,
            follows: Field::get(registers, n::RENEWAL)?,
            asks_again: false,
        },
        body: if zone.is_none() {
            let zone = registers.text(n::ZONE).cloned().unwrap_or_default();
            let zone = String::from_utf8_lossy(&zone).into_owned();
            let body = Box::new(body);
            ClientRequest::Elsewhere { zone, body }
        } else {
            body
        },
    }))
}

fn read_on_behalf_of(registers: &Registers) -> Option<Box<str>> {
    let name = registers.text(n::ON_BEHALF_OF)?;
    (!name.is_empty()).then(|| String::from_utf8_lossy(name).into())
}

/// The command that `EXPLAIN` asks about.
fn read_explained_opcode(registers: &Registers) -> Result<u16, RegisterError> {
    let Some(number) = registers.int(n::EXPLAINED) else {
        return Ok(n::SET_LOCK_WAIT);
    };
    let number = u16::try_from(number).unwrap_or(n::EXPLAIN);
    if number == n::EXPLAIN {
        return Err(bad_value(n::EXPLAINED, "another command was expected"));
    }
    Ok(number)
}

/// Reads a request whose keys suit it.
fn read_request_body(registers: &Registers, execute: u16) -> Result<ClientRequest, RegisterError> {
    let may_have_many = [
        n::SET_LOCK,
        n::SET_LOCK_WAIT,
        n::SET_OWNED_LOCK,
        n::SET_COUNTED_LOCKS,
        n::SET_DETACHED_LOCK,
        n::SET_LIMITED_LOCK,
        n::CONVERT,
        n::EXPLAIN,
    ]
    .contains(&execute);
    if registers.has_added_keys() && !may_have_many {
        return Err(bad_value(n::ADD_KEY, "only a claim can name several locks"));
    }
    let mut request = read_operation(registers, execute)?;
    if let ClientRequest::FailAttempt { proof } = request {
        return read_failure_report(registers, proof);
    }
    if let ClientRequest::Read(Query::List(listing)) | ClientRequest::Stale(Query::List(listing)) =
        &mut request
    {
        listing.limit = listing.limit.min(PAGE_MAX);
        let query = Query::list_held_by(core::mem::take(listing), Fields::get_fields(registers)?);
        return Ok(query.into_request(registers.flag(n::STALE)?));
    }
    Ok(request)
}

/// The zone that the registers name, if this server knows it.
pub(super) fn read_zone(registers: &Registers, shared: &SharedConfig) -> Option<ZoneId> {
    match registers.text(n::ZONE) {
        Some(name) => shared.zone_named(core::str::from_utf8(name).ok()?),
        None => Some(ZoneId::new(0)),
    }
}

/// How the server recognizes a retry: by its number in the session, or otherwise by its identifier.
fn read_retry_identity(
    registers: &Registers,
    claims: bool,
) -> Result<RetryIdentity, RegisterError> {
    let seq = Option::<RequestSeq>::get(registers, n::REQUEST_SEQ)?;
    let session = Option::<SessionId>::get(registers, n::SESSION_ID)?;
    let id = registers.request_id();
    let remember = match registers.int(n::REMEMBER) {
        None | Some(1) => id != RequestId::default(),
        Some(0) => false,
        Some(_) => return Err(bad_value(n::REMEMBER, "0 or 1 was expected")),
    };
    match (session, seq) {
        (Some(_), Some(seq)) if seq.get() == 0 => {
            Err(bad_value(n::REQUEST_SEQ, "the first request is number 1"))
        }
        (Some(id), Some(seq)) => Ok(RetryIdentity::Session {
            id,
            seq,
            done_through: RequestSeq::new(registers.int(n::DONE_THROUGH).unwrap_or(0)),
        }),
        (None, Some(_)) => Err(missing_register(n::SESSION_ID)),
        (_, None) if remember => {
            let key = Option::<PublicKey>::get(registers, n::UNLOCK_PUBLIC_KEY)?;
            let key = key.filter(|_| claims);
            Ok(RetryIdentity::Key(key.map_or(id, |key| id.bound_to(&key))))
        }
        (_, None) => Ok(RetryIdentity::None),
    }
}
