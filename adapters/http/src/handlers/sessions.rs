//! Sessions: open, show, list, keep alive and close them.
//!
//! This server stores nothing about the client of a session. A client that has the secret can use
//! the session at every server.
//!
//! The client numbers its requests, because only the client knows which of them is a retry. A
//! session's claims cannot name a `public_key`: any client with the secret of the session could
//! read the token.

use crate::answers::GrantBody;
use crate::claims::warnings;
use crate::context::{Context, PAGE_DEFAULT, heard, refused, unexpected};
use crate::cursor::Cursors;
use crate::document::{labelled, ok};
use crate::handlers::tickets::WaitingBody;
use crate::params::{Lives, requests};
use crate::problem::{Answered, Problem};
use bytes::Bytes;
use schemars::JsonSchema;
use serde::Serialize;
use std::borrow::Cow;
use tenure_core::ids::{Fence, SessionId};
use tenure_core::limits::TTL_MS_DEFAULT;
use tenure_core::machine::answer::{Answer, Grant, Taken};
use tenure_core::machine::command::Client;
use tenure_core::node::input::{Ask, Query};
use tenure_core::node::output::Reply;
use tenure_core::query::{SessionContents, SessionPage, SessionQuery, SessionView};
use tenure_core::token::{SessionText, Token, TokenText};

requests! {
    OpenSession { ttl, identifier, threads }
    ListSessions { prefix, limit, cursor, stale }
    ShowSession { session, cursor }
    /// A client keeps its session alive, or closes it.
    InSession { session }
}

/// A new session.
#[derive(JsonSchema, Serialize)]
pub(crate) struct OpenedBody<'a> {
    /// The ID of the session, which is not secret.
    session: String,
    /// The secret that proves the session, in the header `Lock-Session`.
    secret: String,
    ttl_ms: u64,
    identifier: Cow<'a, str>,
    /// Warnings about the request.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// A session after a keep-alive.
#[derive(JsonSchema, Serialize)]
pub(crate) struct KeptBody {
    session: String,
    ttl_ms: u64,
    /// Grants that operators took or revoked.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    taken: Vec<TakenBody>,
}

/// A grant that an operator took or revoked.
#[derive(JsonSchema, Serialize)]
pub(crate) struct TakenBody {
    /// The fence of the grant.
    fence: u64,
    /// The time until the grant ends. 0 if it has ended.
    remaining_ms: u64,
}

/// A closed session.
#[derive(JsonSchema, Serialize)]
pub(crate) struct ClosedBody {
    session: String,
}

/// The state of a session, for a client that knows only the secret.
#[derive(JsonSchema, Serialize)]
pub(crate) struct BelongingsBody<'a> {
    session: String,
    identifier: Cow<'a, str>,
    ttl_ms: u64,
    remaining_ms: u64,
    /// A number that no request has used so far.
    next_seq: u64,
    grants: Vec<GrantBody<'a>>,
    tickets: Vec<WaitingBody<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cursor: Option<String>,
}

impl<'a> BelongingsBody<'a> {
    fn of(of: &'a SessionContents, tokens: &[Token], cursors: &Cursors) -> Self {
        let grant = |(grant, token): (&'a Grant, &Token)| {
            let text = TokenText {
                fence: grant.fence,
                token: *token,
                key: None,
            };
            GrantBody::of(grant, &text)
        };
        let last = of.grants.last().filter(|_| of.more);
        Self {
            session: of.session.to_hex(),
            identifier: String::from_utf8_lossy(&of.identifier),
            ttl_ms: of.ttl_ms,
            remaining_ms: of.remaining_ms,
            next_seq: of.next.get(),
            grants: of.grants.iter().zip(tokens).map(grant).collect(),
            tickets: of.waiting.iter().map(WaitingBody::of).collect(),
            cursor: last.map(|last| cursors.after(last.fence)),
        }
    }
}

/// A session with some of its locks and tickets.
#[derive(JsonSchema, Serialize)]
pub(crate) struct SessionBody<'a> {
    session: String,
    identifier: Cow<'a, str>,
    ttl_ms: u64,
    remaining_ms: u64,
    /// The first ten locks that it holds.
    locks: Vec<String>,
    /// The first ten tickets with which it waits.
    tickets: Vec<String>,
}

/// A page of sessions.
#[derive(JsonSchema, Serialize)]
pub(crate) struct SessionsBody<'a> {
    sessions: Vec<SessionBody<'a>>,
    /// The cursor of the next page, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    cursor: Option<String>,
}

impl<'a> SessionBody<'a> {
    fn of(view: &'a SessionView) -> Self {
        Self {
            session: view.session.to_hex(),
            identifier: String::from_utf8_lossy(&view.identifier),
            ttl_ms: view.ttl_ms,
            remaining_ms: view.remaining_ms,
            locks: view.locks.iter().map(ToString::to_string).collect(),
            tickets: view.tickets.iter().map(ToString::to_string).collect(),
        }
    }
}

impl<'a> SessionsBody<'a> {
    fn of(page: &'a SessionPage, cursors: &Cursors) -> Self {
        let last = page.sessions.last().filter(|_| page.more);
        Self {
            sessions: page.sessions.iter().map(SessionBody::of).collect(),
            cursor: last.map(|last| cursors.after(last.session.to_hex())),
        }
    }
}

/// Lists the sessions.
pub(crate) async fn list(context: Context, fields: Box<ListSessions>) -> Answered {
    let is_stale = fields.stale.unwrap_or_default();
    let cursors = context.cursors();
    let after = cursors.read(fields.cursor.as_deref(), SessionId::from_hex)?;
    let question = Query::Sessions(SessionQuery {
        prefix: fields.prefix.map_or_else(Bytes::new, Bytes::from),
        after: after.unwrap_or_default(),
        limit: fields.limit.unwrap_or(PAGE_DEFAULT),
    });
    match context.read(question.ask(is_stale)).await? {
        Reply::Sessions { page, slot } => {
            let body = SessionsBody::of(&page, cursors);
            Ok(labelled(ok(slot, &body), is_stale))
        }
        reply => Err(unexpected(reply)),
    }
}

pub(crate) async fn open(context: Context, fields: Box<OpenSession>) -> Answered {
    let ttl_ms = match fields.ttl {
        None => TTL_MS_DEFAULT,
        Some(Lives::For(ttl)) => ttl.ms(),
        Some(Lives::Static | Lives::Connected) => {
            let detail = "a session needs a ttl, which keep-alives renew";
            return Err(Problem::bad_value("ttl", detail));
        }
    };
    let identifier = fields.identifier.unwrap_or_default();
    let ask = Ask::OpenSession {
        ttl_ms,
        identifier: Bytes::from(identifier.clone()),
        threads: fields.threads.unwrap_or_default(),
        // Over HTTP there is no connection on which the session could depend.
        grace_ms: None,
    };
    let mut call = context.call(context.keyed()?, ask)?;
    match heard(&mut call).await? {
        (Answer::SessionOpened { session, ttl_ms }, Some(secret), slot) => {
            let body = OpenedBody {
                session: session.to_hex(),
                secret: SessionText { session, secret }.to_string(),
                ttl_ms,
                identifier: identifier.into(),
                warnings: warnings([("ttl", fields.ttl.and_then(Lives::span))]),
            };
            Ok(ok(slot, &body))
        }
        (answer, _, slot) => Err(refused(answer, slot)),
    }
}

/// Shows a session to its client.
pub(crate) async fn show(context: Context, fields: Box<ShowSession>) -> Answered {
    let session = context.proved_session(fields.session).await?;
    let cursors = context.cursors();
    let fence = |text: &str| text.parse().map(Fence::new).ok();
    let after = cursors.read(fields.cursor.as_deref(), fence)?;
    let question = Query::SessionContents {
        session,
        after: after.unwrap_or_default(),
    };
    match context.read(question.ask(false)).await? {
        Reply::SessionContents {
            belongings: Ok(of),
            tokens,
            slot,
        } => {
            let body = BelongingsBody::of(&of, &tokens, cursors);
            Ok(ok(slot, &body))
        }
        Reply::SessionContents {
            belongings: Err(why),
            slot,
            ..
        } => Err(Problem::refused(why, None, slot)),
        reply => Err(unexpected(reply)),
    }
}

/// Closes a session and ends its grants.
pub(crate) async fn close(context: Context, fields: Box<InSession>) -> Answered {
    let session = context.proved_session(fields.session).await?;
    let ask = Ask::CloseSession { session };
    match context.decide(context.keyed()?, ask).await? {
        (Answer::SessionClosed { session }, slot) => {
            let session = session.to_hex();
            Ok(ok(slot, &ClosedBody { session }))
        }
        (answer, slot) => Err(refused(answer, slot)),
    }
}

pub(crate) async fn keep_alive(context: Context, fields: Box<InSession>) -> Answered {
    // As a renewal, a keep-alive is never answered from a stored result (rule 15).
    context.keyed()?;
    let session = context.proved_session(fields.session).await?;
    let ask = Ask::KeepAlive { session };
    match context.decide(Client::None, ask).await? {
        (Answer::KeptAlive { ttl_ms, taken, .. }, slot) => {
            let body = |taken: Taken| TakenBody {
                fence: taken.fence.get(),
                remaining_ms: taken.remaining_ms,
            };
            let body = KeptBody {
                session: session.to_hex(),
                ttl_ms,
                taken: taken.into_iter().map(body).collect(),
            };
            Ok(ok(slot, &body))
        }
        (answer, slot) => Err(refused(answer, slot)),
    }
}
