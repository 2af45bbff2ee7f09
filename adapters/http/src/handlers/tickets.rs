//! Waiting claims: list them, show their positions, and cancel them.

use crate::answers::WaiterBody;
use crate::caller::has_number;
use crate::context::{Context, PAGE_DEFAULT, refused, unexpected};
use crate::cursor::Cursors;
use crate::document::{labelled, ok};
use crate::params::requests;
use crate::problem::{Answered, Problem};
use bytes::Bytes;
use schemars::JsonSchema;
use serde::Serialize;
use std::borrow::Cow;
use tenure_core::ids::{SessionId, TicketId};
use tenure_core::limits::SESSION_SHOWN_MAX;
use tenure_core::machine::answer::{Answer, Refusal};
use tenure_core::machine::key::path_prefix;
use tenure_core::node::input::{Ask, Query, Watch, Watched};
use tenure_core::node::output::Reply;
use tenure_core::query::{BlockedView, BlockerView, Claim, TicketPage, TicketQuery, WaitingView};
use tenure_core::values::Span;

requests! {
    Tickets { prefix, selector, limit, cursor, stale }
    /// The position of a claim in its queue.
    Place { stale, wait, position }
    Cancel { session, seq, done_through }
}

/// The position of a waiting claim.
#[derive(JsonSchema, Serialize)]
pub(crate) struct PlaceBody<'a> {
    ticket: String,
    position: u64,
    /// The claims directly before it in the queue.
    ahead: Vec<WaiterBody<'a>>,
    /// The estimated remaining wait. null if too little is known.
    eta_ms: Option<u64>,
}

/// A cancelled claim.
#[derive(JsonSchema, Serialize)]
pub(crate) struct CancelledBody {
    ticket: String,
}

/// A waiting claim.
#[derive(JsonSchema, Serialize)]
pub(crate) struct WaitingBody<'a> {
    /// The first ten locks for which it waits.
    locks: Vec<String>,
    position: u64,
    #[serde(flatten)]
    waiter: WaiterBody<'a>,
}

/// A waiting claim, with the clients that block it.
#[derive(JsonSchema, Serialize)]
pub(crate) struct BlockedBody<'a> {
    #[serde(flatten)]
    claim: WaitingBody<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<String>,
    blocked_by: Vec<InTheWayBody<'a>>,
}

/// A client that blocks a waiting claim.
#[derive(JsonSchema, Serialize)]
pub(crate) struct InTheWayBody<'a> {
    lock: String,
    holder: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<String>,
    /// The fence of its grant, if it holds the lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    fence: Option<u64>,
    /// Its ticket, if it does not hold the lock but is ahead in the queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    ticket: Option<String>,
}

/// A page of waiting claims.
#[derive(JsonSchema, Serialize)]
pub(crate) struct TicketsBody<'a> {
    tickets: Vec<BlockedBody<'a>>,
    /// The cursor of the next page, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    cursor: Option<String>,
}

impl<'a> WaitingBody<'a> {
    pub(crate) fn of(claim: &'a WaitingView) -> Self {
        Self {
            locks: claim
                .parts
                .iter()
                .take(SESSION_SHOWN_MAX)
                .map(|part| part.key.to_string())
                .collect(),
            position: claim.position,
            waiter: WaiterBody::of(&claim.waiter),
        }
    }
}

impl<'a> BlockedBody<'a> {
    fn of(view: &'a BlockedView) -> Self {
        Self {
            claim: WaitingBody::of(&view.claim),
            session: view.session.map(SessionId::to_hex),
            blocked_by: view.by.iter().map(InTheWayBody::of).collect(),
        }
    }
}

impl<'a> InTheWayBody<'a> {
    fn of(view: &'a BlockerView) -> Self {
        let (fence, ticket) = match view.claim {
            Claim::Grant(fence) => (Some(fence.get()), None),
            Claim::Ticket(ticket) => (None, Some(ticket.to_string())),
        };
        Self {
            lock: view.key.to_string(),
            holder: String::from_utf8_lossy(&view.holder),
            session: view.session.map(SessionId::to_hex),
            fence,
            ticket,
        }
    }
}

impl<'a> TicketsBody<'a> {
    fn of(page: &'a TicketPage, cursors: &Cursors) -> Self {
        let last = page.claims.last().filter(|_| page.more);
        Self {
            tickets: page.claims.iter().map(BlockedBody::of).collect(),
            cursor: last.map(|last| cursors.after(last.claim.waiter.ticket)),
        }
    }
}

/// Lists the waiting claims, the oldest first.
pub(crate) async fn list(context: Context, fields: Box<Tickets>) -> Answered {
    let is_stale = fields.stale.unwrap_or_default();
    let number = |text: &str| text.parse().map(TicketId::new).ok();
    let cursors = context.cursors();
    let after = cursors.read(fields.cursor.as_deref(), number)?;
    let prefix = fields.prefix.as_deref();
    let question = Query::Waiting(TicketQuery {
        prefix: prefix.map_or_else(Bytes::new, path_prefix),
        selector: fields.selector,
        after: after.unwrap_or_default(),
        limit: fields.limit.unwrap_or(PAGE_DEFAULT),
    });
    match context.read(question.ask(is_stale)).await? {
        Reply::Waiting { page, slot } => {
            let body = TicketsBody::of(&page, cursors);
            Ok(labelled(ok(slot, &body), is_stale))
        }
        reply => Err(unexpected(reply)),
    }
}

/// Shows the position of a claim, or waits until it changes.
pub(crate) async fn show(context: Context, fields: Box<Place>) -> Answered {
    let ticket = ticket_of(&context)?;
    let wait_ms = fields.wait.map(Span::ms);
    let ask = match wait_ms {
        None if fields.position.is_some() => {
            let detail = "`position` needs `wait`: how long to wait for another position";
            return Err(Problem::missing("wait", detail));
        }
        None | Some(0) => Query::Position { ticket }.ask(fields.stale.unwrap_or_default()),
        Some(wait_ms) => {
            let position = fields.position.unwrap_or_default();
            let what = Watched::Position { ticket, position };
            Ask::Watch(Watch { what, wait_ms })
        }
    };
    // Only this server answers a request that waits.
    let mut is_stale = matches!(ask, Ask::Stale(_) | Ask::Watch(_));
    let waits = matches!(ask, Ask::Watch(_));
    let mut heard = context.read(ask).await;
    if waits && heard.as_ref().is_err_and(Problem::is_no_quorum) {
        // This server may only not know the ticket yet. Then the log does.
        is_stale = false;
        heard = context.read(Query::Position { ticket }.ask(false)).await;
    }
    match heard? {
        Reply::Position {
            place: Some(place),
            slot,
            ..
        } => {
            let body = PlaceBody {
                ticket: place.ticket.to_string(),
                position: place.position,
                ahead: place.ahead.iter().map(WaiterBody::of).collect(),
                eta_ms: place.eta_ms,
            };
            Ok(labelled(ok(slot, &body), is_stale))
        }
        Reply::Position { slot, .. } => Err(Problem::refused(Refusal::NoSuchTicket, None, slot)),
        reply => Err(unexpected(reply)),
    }
}

/// Cancels a claim.
pub(crate) async fn cancel(context: Context, fields: Box<Cancel>) -> Answered {
    let ticket = ticket_of(&context)?;
    let numbered = (fields.session, fields.seq, fields.done_through);
    let client = context.caller(numbered).await?;
    if fields.session.is_some() {
        has_number(client)?;
    }
    match context.decide(client, Ask::Cancel { ticket }).await? {
        (Answer::Cancelled { ticket }, slot) => {
            let ticket = ticket.to_string();
            Ok(ok(slot, &CancelledBody { ticket }))
        }
        (answer, slot) => Err(refused(answer, slot)),
    }
}

fn ticket_of(context: &Context) -> Result<TicketId, Problem> {
    let ticket = context.name()?.parse().ok().map(TicketId::new);
    let detail = "expected the `ticket` of a waiting claim: a number";
    ticket.ok_or_else(|| Problem::bad_value("ticket", detail))
}
