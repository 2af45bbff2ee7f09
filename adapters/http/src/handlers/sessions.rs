//! Sessions: open, show, list, keep alive and close them.
//!
//! This server stores nothing about the client of a session. A client that has the secret can use
//! the session at every server.
//!
//! The client numbers its requests, because only the client knows which of them is a retry. A
//! session's claims cannot name a `public_key`: any client with the secret of the session could
//! read the token.

use crate::context::{Context, heard, refused, respond, unexpected};
use crate::handlers::acquire::wait::location;
use crate::handlers::lock_bodies::GrantBody;
use crate::handlers::tickets::WaitingBody;
use crate::request::cursor::{Cursors, PAGE_DEFAULT};
use crate::request::params::{TtlParam, requests};
use crate::response::document::{documents, labelled, lossy, ok, texts};
use crate::response::problem::{HandlerResult, Problem};
use bytes::Bytes;
use std::borrow::Cow;
use tenure_core::base::ids::{Fence, SessionId};
use tenure_core::base::limits::TTL_MS_DEFAULT;
use tenure_core::base::token::{SessionText, Token, TokenText};
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::node::output::Reply;
use tenure_core::protocol::answer::{Answer, Grant, TakenGrant};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::session_name::{canonical, pairs};
use tenure_core::query::{SessionContents, SessionPage, SessionQuery, SessionView};

requests! {
    OpenSession { ttl, identifier, threads }
    ListSessions { prefix, selector, limit, cursor, stale }
    ShowSession { session, cursor }
    /// A client keeps its session alive, or closes it.
    InSession { session }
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
        identifier: Cow<'a, str> = lossy(identifier),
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
        identifier: Cow<'a, str> = lossy(&view.identifier),
        ttl_ms: u64 = view.ttl_ms,
        remaining_ms: u64 = view.remaining_ms,
        /// A number that no request has used so far.
        next_seq: u64 = view.next.get(),
        grants: Vec<GrantBody<'a>> =
            view.grants.iter().zip(tokens).map(|held| with_token(context, held)).collect(),
        tickets: Vec<WaitingBody<'a>> = view.waiting.iter().map(WaitingBody::of).collect(),
        cursor?: Option<String> = context.cursors().next(&view.grants, view.more, |last| last.fence),
    }

    /// A session with some of its locks and tickets.
    struct SessionBody<'a> of(view: &'a SessionView) {
        session: String = view.session.to_hex(),
        identifier: Cow<'a, str> = lossy(&view.identifier),
        ttl_ms: u64 = view.ttl_ms,
        remaining_ms: u64 = view.remaining_ms,
        /// The time since its last keep-alive. Missing until the first one after this server's start.
        last_heard_ms?: Option<u64> = view.last_heard_ms,
        /// The first ten locks that it holds.
        locks: Vec<String> = texts(&view.locks),
        /// The first ten tickets with which it waits.
        tickets: Vec<String> = texts(&view.tickets),
    }

    /// A page of sessions.
    struct SessionsBody<'a> of(page: &'a SessionPage, cursors: &Cursors) {
        sessions: Vec<SessionBody<'a>> = page.sessions.iter().map(SessionBody::of).collect(),
        /// The cursor of the next page, if there is one.
        cursor?: Option<String> = cursors.next(&page.sessions, page.more, |it| it.session.to_hex()),
    }
}

/// A grant of a session, whose token is never bound to a key.
fn with_token<'a>(context: &Context, (grant, &token): (&'a Grant, &Token)) -> GrantBody<'a> {
    let (fence, key) = (grant.fence, None);
    let body = GrantBody::of(grant, &TokenText { fence, token, key });
    body.at(location(context, grant))
}

/// Lists the sessions.
pub(crate) async fn list(context: Context, fields: Box<ListSessions>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let cursors = context.cursors();
    let after = cursors.read(fields.cursor.as_deref(), SessionId::from_hex)?;
    let query = Query::Sessions(SessionQuery {
        prefix: fields.prefix.map_or_else(Bytes::new, Bytes::from),
        selector: fields.selector,
        after: after.unwrap_or_default(),
        limit: fields.limit.unwrap_or(PAGE_DEFAULT),
    });
    match context.read(query.ask(is_stale)).await? {
        Reply::Sessions { page, slot } => {
            let body = SessionsBody::of(&page, cursors);
            Ok(labelled(ok(slot, &body), is_stale))
        }
        reply => Err(unexpected(reply)),
    }
}

pub(crate) async fn open(context: Context, fields: Box<OpenSession>) -> HandlerResult {
    let ttl_ms = match fields.ttl {
        None => TTL_MS_DEFAULT,
        Some(TtlParam::For(ttl)) => ttl.ms(),
        Some(TtlParam::Static | TtlParam::Connected) => {
            let detail = "a session needs a ttl, which keep-alives renew";
            return Err(Problem::bad_value("ttl", detail));
        }
    };
    let identifier = Bytes::from(fields.identifier.unwrap_or_default());
    let ask = ClientRequest::OpenSession {
        ttl_ms,
        identifier: identifier.clone(),
        threads: fields.threads.unwrap_or_default(),
        // Over HTTP there is no connection on which the session could depend.
        grace_ms: None,
    };
    let mut call = context.call(context.keyed()?, ask)?;
    match heard(&mut call).await? {
        (Answer::SessionOpened { session, ttl_ms }, Some(secret), _, slot) => {
            let mut warnings = Vec::new();
            if let Some(Err(why)) = pairs(&identifier) {
                warnings.push(format!("`identifier` is plain text, not pairs: {why}"));
            }
            let identifier = canonical(&identifier);
            let body = OpenedBody::of(session, secret, ttl_ms, &identifier, warnings);
            Ok(ok(slot, &body))
        }
        (answer, .., slot) => Err(refused(answer, slot)),
    }
}

/// Shows a session to its client.
pub(crate) async fn show(context: Context, fields: Box<ShowSession>) -> HandlerResult {
    let session = context.proved_session(fields.session).await?;
    let cursors = context.cursors();
    let fence = |text: &str| text.parse().map(Fence::new).ok();
    let after = cursors.read(fields.cursor.as_deref(), fence)?;
    let query = Query::SessionContents {
        session,
        after: after.unwrap_or_default(),
    };
    match context.read(query.ask(false)).await? {
        Reply::SessionContents {
            contents,
            tokens,
            slot,
        } => {
            let contents = contents.map_err(|why| Problem::refused(why, None, slot))?;
            Ok(ok(slot, &BelongingsBody::of(&contents, &tokens, &context)))
        }
        reply => Err(unexpected(reply)),
    }
}

/// Closes a session and ends its grants.
pub(crate) async fn close(context: Context, fields: Box<InSession>) -> HandlerResult {
    let session = context.proved_session(fields.session).await?;
    let ask = ClientRequest::CloseSession { session };
    let decided = context.decide(context.keyed()?, ask).await?;
    respond!(decided, Answer::SessionClosed { session } => ClosedBody::of(session))
}

pub(crate) async fn keep_alive(context: Context, fields: Box<InSession>) -> HandlerResult {
    // As a renewal, a keep-alive is never answered from a stored result (rule 15).
    context.keyed()?;
    let session = context.proved_session(fields.session).await?;
    let ask = ClientRequest::KeepAlive { session };
    let decided = context.decide(RetryIdentity::None, ask).await?;
    respond!(decided, Answer::KeptAlive { ttl_ms, taken, .. } =>
        KeptBody::of(session, ttl_ms, &taken))
}
