//! Sessions: open, show, list, keep alive and close them.
//!
//! This server stores nothing about the client of a session. A client that has the secret can use
//! the session at every server.
//!
//! The client numbers its requests, because only the client knows which of them is a retry. A
//! session's claims cannot name a `public_key`: any client with the secret of the session could
//! read the token.

use crate::context::query_results::read;
use crate::context::{Context, answer_to_problem, next_answer_with_secret, respond};
use crate::handlers::acquire::wait::chosen_lock_url;
use crate::handlers::lock_bodies::GrantBody;
use crate::handlers::tickets::WaitingBody;
use crate::request::cursor::{CursorCodec, PAGE_DEFAULT};
use crate::request::params::{TtlParam, requests};
use crate::response::json_document::{documents, json_ok_at_slot, to_strings, utf8_lossy};
use crate::response::problem::{HandlerResult, Problem};
use bytes::Bytes;
use std::borrow::Cow;
use tenure_core::base::ids::{Fence, SessionId};
use tenure_core::base::limits::{TTL_MS_DEFAULT, TTL_MS_MAX};
use tenure_core::base::token::{SessionText, Token, TokenText};
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::protocol::answer::{Answer, Grant, TakenGrant};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::session_name::{canonicalize, parse_identifier_pairs};
use tenure_core::query::{RowPage, SessionContents, SessionQuery, SessionView};

requests! {
    OpenSession { ttl, identifier, threads }
    ListSessions { prefix, selector, limit, cursor, stale }
    ShowSession { session, cursor }
    /// A client keeps its session alive, or closes it.
    SessionParams { session }
}

documents! {
    /// A new session.
    struct OpenedBody<'a> of(
        session: SessionId,
        secret: Token,
        ttl_ms: u64,
        identifier: &'a [u8],
        warnings: Vec<String>,
    ) {
        /// The ID of the session, which is not secret.
        session: String = session.to_hex(),
        /// The secret that proves the session, in the header `Lock-Session`.
        secret: String = SessionText { session, secret }.to_string(),
        ttl_ms: u64,
        identifier: Cow<'a, str> = utf8_lossy(identifier),
        /// Warnings about the request.
        warnings?: Vec<String>,
    }

    /// A session after a keep-alive.
    struct KeptBody of(session: SessionId, ttl_ms: u64, taken: &[TakenGrant]) {
        session: String = session.to_hex(),
        ttl_ms: u64,
        /// Grants that operators took or revoked.
        taken?: Vec<TakenBody> = taken.iter().map(TakenBody::of).collect(),
    }

    /// A grant that an operator took or revoked.
    struct TakenBody of(taken: &TakenGrant) {
        /// The fence of the grant.
        fence: u64 = taken.fence.get(),
        /// The time until the grant ends. 0 if it has ended.
        remaining_ms: u64 = taken.remaining_ms,
    }

    /// A closed session.
    struct ClosedBody of(session: SessionId) {
        session: String = session.to_hex(),
    }

    /// The state of a session, for a client that knows only the secret.
    struct BelongingsBody<'a> of(view: &'a SessionContents, tokens: &[Token], context: &Context) {
        session: String = view.session.to_hex(),
        identifier: Cow<'a, str> = utf8_lossy(&view.identifier),
        ttl_ms: u64 = view.ttl_ms,
        remaining_ms: u64 = view.remaining_ms,
        /// A number that no request has used so far.
        next_seq: u64 = view.next.get(),
        grants: Vec<GrantBody<'a>> =
            view.grants.iter().zip(tokens)
                .map(|(grant, token)| session_grant_body(context, grant, *token).with_item(view.item_of(grant)))
                .collect(),
        tickets: Vec<WaitingBody<'a>> = view.waiting.iter().map(WaitingBody::of).collect(),
        cursor?: Option<String> = context.cursors().encode_next_cursor(&view.grants, view.more, |last| last.fence),
    }

    /// A session with some of its locks and tickets.
    pub struct SessionBody<'a> of(view: &'a SessionView) {
        session: String = view.session.to_hex(),
        identifier: Cow<'a, str> = utf8_lossy(&view.identifier),
        ttl_ms: u64 = view.ttl_ms,
        remaining_ms: u64 = view.remaining_ms,
        /// The time since its last keep-alive. Missing until the first one after this server's start.
        last_heard_ms?: Option<u64> = view.last_heard_ms,
        /// The first ten locks that it holds.
        locks: Vec<String> = to_strings(&view.locks),
        /// The first ten tickets with which it waits.
        tickets: Vec<String> = to_strings(&view.tickets),
    }

    /// A page of sessions.
    struct SessionsBody<'a> of(page: &'a RowPage<SessionView>, cursors: &CursorCodec) {
        sessions: Vec<SessionBody<'a>> = page.rows.iter().map(SessionBody::of).collect(),
        /// The cursor of the next page, if there is one.
        cursor?: Option<String> = cursors.encode_next_cursor(&page.rows, page.more, |view| view.session.to_hex()),
    }
}

/// A grant of a session, whose token is never bound to a key.
fn session_grant_body<'a>(context: &Context, grant: &'a Grant, token: Token) -> GrantBody<'a> {
    let fence = grant.fence;
    let body = GrantBody::of(
        grant,
        &TokenText {
            fence,
            token,
            key: None,
        },
    );
    body.with_location(chosen_lock_url(context, grant))
}

pub(crate) async fn list(context: Context, fields: Box<ListSessions>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let cursors = context.cursors();
    let after = cursors.decode(fields.cursor.as_deref(), SessionId::from_hex)?;
    let query = Query::Sessions(SessionQuery {
        prefix: fields.prefix.map_or_else(Bytes::new, Bytes::from),
        selector: fields.selector,
        after: after.unwrap_or_default(),
        limit: fields.limit.unwrap_or(PAGE_DEFAULT),
    });
    let seen = read!(context, query.into_request(is_stale), Sessions)?;
    Ok(seen.respond(&SessionsBody::of(&seen.value, cursors)))
}

pub(crate) async fn open(context: Context, fields: Box<OpenSession>) -> HandlerResult {
    let ttl_ms = match fields.ttl {
        None => TTL_MS_DEFAULT,
        Some(TtlParam::For(ttl)) if ttl.as_ms() > TTL_MS_MAX => {
            return Err(Problem::bad_value(
                "ttl",
                "the ttl of a session is at most 24 h",
            ));
        }
        Some(TtlParam::For(ttl)) => ttl.as_ms(),
        Some(TtlParam::Static | TtlParam::Connected) => {
            let detail = "a session needs a ttl, which keep-alives renew";
            return Err(Problem::bad_value("ttl", detail));
        }
    };
    let identifier = Bytes::from(fields.identifier.unwrap_or_default());
    let request = ClientRequest::OpenSession {
        ttl_ms,
        identifier: identifier.clone(),
        threads: fields.threads.unwrap_or_default(),
        // Over HTTP there is no connection on which the session could depend.
        grace_ms: None,
    };
    let mut call = context.start_node_call(context.idempotency_identity()?, request)?;
    match next_answer_with_secret(&mut call).await? {
        (Answer::SessionOpened { session, ttl_ms }, Some(secret), _, slot) => {
            let mut warnings = Vec::new();
            if let Some(Err(reason)) = parse_identifier_pairs(&identifier) {
                warnings.push(format!("`identifier` is plain text, not pairs: {reason}"));
            }
            let identifier = canonicalize(&identifier);
            let body = OpenedBody::of(session, secret, ttl_ms, &identifier, warnings);
            Ok(json_ok_at_slot(slot, &body))
        }
        (answer, .., slot) => Err(answer_to_problem(answer, slot)),
    }
}

/// Shows a session to its client.
pub(crate) async fn show(context: Context, fields: Box<ShowSession>) -> HandlerResult {
    let session = context.verified_session(fields.session).await?;
    let cursors = context.cursors();
    let fence = |text: &str| text.parse().map(Fence::new).ok();
    let after = cursors.decode(fields.cursor.as_deref(), fence)?;
    let query = Query::SessionContents {
        session,
        after: after.unwrap_or_default(),
    };
    let seen = read!(context, ClientRequest::Read(query), SessionContents)?;
    match &seen.value.contents {
        Ok(contents) => {
            Ok(seen.respond(&BelongingsBody::of(contents, &seen.value.tokens, &context)))
        }
        Err(refusal) => Err(Problem::from_refusal(refusal.clone(), None, seen.slot)),
    }
}

/// Closes a session and ends its grants.
pub(crate) async fn close(context: Context, fields: Box<SessionParams>) -> HandlerResult {
    let session = context.verified_session(fields.session).await?;
    let request = ClientRequest::CloseSession { session };
    let decided = context
        .submit_change(context.idempotency_identity()?, request)
        .await?;
    respond!(decided, Answer::SessionClosed { session } => ClosedBody::of(session))
}

pub(crate) async fn keep_alive(context: Context, fields: Box<SessionParams>) -> HandlerResult {
    // As a renewal, a keep-alive is never answered from a stored result (rule 15).
    context.idempotency_identity()?;
    let session = context.verified_session(fields.session).await?;
    let request = ClientRequest::KeepAlive { session };
    let decided = context.submit_change(RetryIdentity::None, request).await?;
    respond!(decided, Answer::KeptAlive { ttl_ms, taken, .. } =>
        KeptBody::of(session, ttl_ms, &taken))
}
