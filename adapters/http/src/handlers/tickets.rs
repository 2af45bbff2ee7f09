//! Waiting claims: list them, show their positions, and cancel or withdraw them.

use crate::context::query_results::read;
use crate::context::retry_identity::require_sequence_number;
use crate::context::{Context, respond};
use crate::handlers::lock_bodies::WaiterBody;
use crate::request::cursor::{CursorCodec, PAGE_DEFAULT};
use crate::request::params::requests;
use crate::response::json_document::{documents, fence_if_granted, ticket_if_waiting, utf8_lossy};
use crate::response::problem::{HandlerResult, Problem};
use bytes::Bytes;
use std::borrow::Cow;
use tenure_core::base::ids::{SessionId, TicketId};
use tenure_core::base::limits::SESSION_SHOWN_MAX;
use tenure_core::base::value_parsers::ParsedDuration;
use tenure_core::node::input::{ClientRequest, Query, Watch, WatchTarget};
use tenure_core::protocol::answer::{Answer, LimitFull, Refusal};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::key::encode_path_prefix;
use tenure_core::query::{
    BlockedView, BlockerView, PositionView, RowPage, SetAsideReason, TicketQuery, WaitingView,
    selector_including_reserved,
};
use tenure_core::wire::codes;

requests! {
    Tickets { prefix, selector, booked_by, limit, cursor, stale }
    /// The position of a claim in its queue.
    PositionParams { stale, wait, position }
    CancelParams { session, seq, done_through }
}

documents! {
    /// The position of a waiting claim.
    struct PlaceBody<'a> of(place: &'a PositionView) {
        ticket: String = place.ticket.to_string(),
        position: u64 = place.position,
        /// The claims directly before it in the queue.
        ahead: Vec<WaiterBody<'a>> = place.ahead.iter().map(WaiterBody::of).collect(),
        /// The estimated remaining wait. null if too little is known.
        eta_ms: Option<u64> = place.eta_ms,
        /// The taints for whose removal the claim waits.
        taints?: Option<String> = (!place.taints.is_empty()).then(|| place.taints.to_string()),
    }

    /// A cancelled claim.
    struct CancelledBody of(ticket: TicketId) {
        ticket: String = ticket.to_string(),
    }

    /// A withdrawn claim.
    struct WithdrawnBody of(has_ended: bool) {
        /// Whether the claim waited or held its locks until this request.
        ended: bool = has_ended,
    }

    /// A waiting claim.
    pub struct WaitingBody<'a> of(claim: &'a WaitingView) {
        /// The first ten locks for which it waits.
        locks: Vec<String> =
            claim.parts.iter().take(SESSION_SHOWN_MAX).map(|part| part.key.to_string()).collect(),
        position: u64 = claim.position,
        #[serde(flatten)]
        waiter: WaiterBody<'a> = WaiterBody::of(&claim.waiter),
    }

    /// A waiting claim, with the clients that block it.
    pub struct BlockedBody<'a> of(view: &'a BlockedView) {
        #[serde(flatten)]
        claim: WaitingBody<'a> = WaitingBody::of(&view.claim),
        user?: Cow<'a, str> = utf8_lossy(&view.user),
        /// For a claim for any of its locks: how many it takes.
        count?: Option<usize> = view.count,
        /// For such a claim: the candidates that taints keep from it.
        tainted_locks?: Vec<String> = view.tainted_locks.iter().map(ToString::to_string).collect(),
        session?: Option<String> = view.session.map(SessionId::to_hex),
        blocked_by: Vec<InTheWayBody<'a>> = view.by.iter().map(InTheWayBody::of).collect(),
        /// The limit for which it waits.
        limit?: Option<AwaitedLimitBody<'a>> = view.limit.as_ref().map(AwaitedLimitBody::of),
        owner?: Cow<'a, str> = utf8_lossy(&view.owner),
        /// The claim is a booking, which waits without a client.
        detached?: bool = view.is_detached,
        /// The ID of the trust rule with which such a booking ends.
        trust_rule?: Option<String> = view.trust_rule.map(|id| id.to_string()),
        /// The labels of its pool. `locks` then has only some of the devices.
        labels?: Option<Cow<'a, str>> = view.labels.as_deref().map(Cow::from),
        /// Its `ttl` or `expires`.
        ttl_ms?: Option<u64> = view.lifetime_ms,
        wait_remaining_ms: u64 = view.wait_remaining_ms,
        /// The time until a booking begins, if earlier bookings keep their full time. Absent if unknown, as behind a job.
        earliest_start_ms?: Option<u64> = view.earliest_start_ms,
        /// Why all others go first: `too-few-devices` match, `frozen-zone`, or its `count` needs a device with a `long-lease`, which `blocked_by` names.
        set_aside?: Option<Cow<'static, str>> = view.set_aside.map(|reason| match reason {
            SetAsideReason::LongLease => "long-lease",
            SetAsideReason::TooFewDevices => "too-few-devices",
            SetAsideReason::FrozenZone => "frozen-zone",
        }).map(Cow::from),
        /// The free devices that it keeps idle until it has its `count`.
        kept_locks?: Vec<String> = view.kept_locks.iter().map(ToString::to_string).collect(),
        /// The `holder` of an earlier claim that keeps one of its locks idle.
        kept_for?: Option<Cow<'a, str>> = view.kept_for.as_deref().map(utf8_lossy),
    }

    /// A limit that has no room for a waiting claim.
    pub struct AwaitedLimitBody<'a> of(full: &'a LimitFull) {
        /// The name of the limit, or of the override as `LIMIT/OVERRIDE`.
        name: Cow<'a, str> = full.limit().into(),
        /// The values for which it is full.
        pairs?: Option<String> = full.counter.own_pairs().map(|pairs| pairs.to_string()),
        max: u32 = full.max,
        /// The permits in use for these values.
        used: u64 = full.used,
    }

    /// A client that blocks a waiting claim.
    pub struct InTheWayBody<'a> of(view: &'a BlockerView) {
        lock: String = view.key.to_string(),
        holder: Cow<'a, str> = utf8_lossy(&view.holder),
        /// The user who made the claim, if the client had an API key.
        user?: Cow<'a, str> = utf8_lossy(&view.user),
        /// The owner of its grant.
        owner?: Cow<'a, str> = utf8_lossy(&view.owner),
        session?: Option<String> = view.session.map(SessionId::to_hex),
        /// The fence of its grant, if it holds the lock.
        fence?: Option<u64> = fence_if_granted(view.claim),
        /// Its ticket, if it does not hold the lock but is ahead in the queue.
        ticket?: Option<String> = ticket_if_waiting(view.claim),
    }

    /// A page of waiting claims.
    struct TicketsBody<'a> of(page: &'a RowPage<BlockedView>, cursors: &CursorCodec) {
        tickets: Vec<BlockedBody<'a>> = page.rows.iter().map(BlockedBody::of).collect(),
        /// The cursor of the next page, if there is one.
        cursor?: Option<String> =
            cursors.encode_next_cursor(&page.rows, page.more, |blocked| blocked.claim.waiter.ticket),
    }
}

/// Lists the waiting claims, the oldest first.
pub(crate) async fn list(context: Context, fields: Box<Tickets>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let number = |text: &str| text.parse().map(TicketId::new).ok();
    let cursors = context.cursors();
    let after = cursors.decode(fields.cursor.as_deref(), number)?;
    let prefix = fields.prefix.as_deref();
    let query = Query::Waiting(TicketQuery {
        prefix: prefix.map_or_else(Bytes::new, encode_path_prefix),
        selector: selector_including_reserved(fields.selector.as_ref()),
        booked_by: fields.booked_by.clone(),
        after: after.unwrap_or_default(),
        limit: fields.limit.unwrap_or(PAGE_DEFAULT),
    });
    let seen = read!(context, query.into_request(is_stale), Waiting)?;
    Ok(seen.respond(&TicketsBody::of(&seen.value, cursors)))
}

/// Shows the position of a claim, or waits until it changes.
pub(crate) async fn show_position(context: Context, fields: Box<PositionParams>) -> HandlerResult {
    let ticket = ticket_in_path(&context)?;
    let wait_ms = fields.wait.map(ParsedDuration::as_ms);
    let request = match wait_ms {
        None if fields.position.is_some() => {
            let detail = "`position` needs `wait`: how long to wait for another position";
            return Err(Problem::missing_field("wait", detail));
        }
        None | Some(0) => Query::Position { ticket }.into_request(fields.stale.unwrap_or_default()),
        Some(wait_ms) => {
            let position = fields.position.unwrap_or_default();
            let target = WatchTarget::Position { ticket, position };
            ClientRequest::Watch(Watch {
                what: target,
                wait_ms,
            })
        }
    };
    let waits = matches!(request, ClientRequest::Watch(_));
    let mut result = read!(context, request, Position);
    if waits
        && result
            .as_ref()
            .is_err_and(|problem| problem.has_code(codes::NO_QUORUM))
    {
        // This server may only not know the ticket yet. Then the log does.
        result = read!(
            context,
            ClientRequest::Read(Query::Position { ticket }),
            Position
        );
    }
    let seen = result?;
    match &seen.value {
        Some(view) => Ok(seen.respond(&PlaceBody::of(view))),
        None => Err(Problem::from_refusal(
            Refusal::NoSuchTicket,
            None,
            seen.slot,
        )),
    }
}

pub(crate) async fn cancel(context: Context, fields: Box<CancelParams>) -> HandlerResult {
    let ticket = ticket_in_path(&context)?;
    let client = context
        .retry_identity(fields.session, fields.seq, fields.done_through)
        .await?;
    if fields.session.is_some() {
        require_sequence_number(client)?;
    }
    let decided = context
        .submit_change(client, ClientRequest::Cancel { ticket })
        .await?;
    respond!(decided, Answer::Cancelled { ticket } => CancelledBody::of(ticket))
}

/// Ends what the claim with the key of this request has got.
pub(crate) async fn withdraw(context: Context, _: Box<()>) -> HandlerResult {
    let RetryIdentity::Key(claim) = context.idempotency_identity()? else {
        let detail = "send the key of the claim to withdraw";
        return Err(Problem::missing_field("Idempotency-Key", detail));
    };
    let request = ClientRequest::Withdraw { claim };
    let (answer, slot) = context.submit_change(RetryIdentity::None, request).await?;
    let has_ended = !matches!(answer, Answer::Released { already: true, .. });
    respond!((answer, slot), Answer::Cancelled { .. } | Answer::Released { .. } => WithdrawnBody::of(has_ended))
}

fn ticket_in_path(context: &Context) -> Result<TicketId, Problem> {
    let ticket = context.path_name()?.parse().ok().map(TicketId::new);
    let detail = "expected the `ticket` of a waiting claim: a number";
    ticket.ok_or_else(|| Problem::bad_value("ticket", detail))
}
