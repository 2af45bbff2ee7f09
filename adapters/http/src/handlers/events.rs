//! Past and future events of locks.

use crate::context::Context;
use crate::context::query_results::read;
use crate::request::cursor::PAGE_DEFAULT;
use crate::request::params::{Events, apply_reserved_filter};
use crate::response::json_document::{
    ModeBody, documents, fence_if_granted, ticket_if_waiting, utf8_lossy,
};
use crate::response::memory_limit::memory_full_error;
use crate::response::problem::{HandlerResult, Problem};
use bytes::Bytes;
use std::borrow::Cow;
use tenure_core::base::time::ClusterTime;
use tenure_core::base::value_parsers::ParsedDuration;
use tenure_core::node::input::{ClientRequest, Query, Watch, WatchTarget};
use tenure_core::protocol::key::{Key, encode_path_prefix};
use tenure_core::query::{Claimant, DetailedEventPage, EventQuery, LockEvent, Scope, Selector};
use tenure_rt::clock::millis;

pub(crate) mod history;
pub(crate) mod stream;

documents! {
    /// Events of locks, the oldest first.
    struct EventsBody<'a> of(page: &'a DetailedEventPage, now: ClusterTime) {
        events: Vec<EventBody<'a>> =
            page.events().map(|(event, claimant)| EventBody::of(event, claimant, now)).collect(),
        /// The position after these events. A request with this `since` misses none.
        since: String = page.upto.to_string(),
        /// There were more events in between than this server remembers. Read the current state of the
        /// locks.
        cut?: bool = page.is_cut,
    }

    /// One event of a lock.
    struct EventBody<'a> of(event: &'a LockEvent, claimant: &'a Claimant, now: ClusterTime) {
        event: &'static str = event.what.name(),
        lock: String = event.key.to_string(),
        #[serde(flatten)]
        mode: ModeBody = ModeBody::from_mode(event.mode),
        holder: Cow<'a, str> = utf8_lossy(&event.holder),
        fence?: Option<u64> = fence_if_granted(event.claim),
        ticket?: Option<String> = ticket_if_waiting(event.claim),
        lock_delay_ms?: Option<u64> = (event.delay_ms > 0).then_some(event.delay_ms),
        by?: Option<&'a str> = event.cause.as_ref().map(|cause| &*cause.by).filter(|by| !by.is_empty()),
        reason?: Option<&'a str> = event.cause.as_ref().map(|cause| &*cause.reason),
        /// The position of the event, which can be used as `since`.
        at: String = event.moment.to_string(),
        age_ms: u64 = millis(now.since(event.stamp)),
        /// The authenticated user of the claim, or the one who wrote.
        user?: Option<Cow<'a, str>> = (!claimant.user.is_empty()).then(|| utf8_lossy(&claimant.user)),
        owner?: Option<Cow<'a, str>> = (!claimant.owner.is_empty()).then(|| utf8_lossy(&claimant.owner)),
    }
}

/// Answers with a page of events, at once or when something happens.
pub(super) async fn list_page(context: Context, fields: Box<Events>) -> HandlerResult {
    let query = EventQuery {
        of: parse_lock_scope(
            fields.lock,
            fields.prefix.as_deref(),
            fields.selector.as_ref(),
            fields.reserved,
        )?,
        after: fields.since,
        limit: fields.limit.unwrap_or(PAGE_DEFAULT),
    };
    let request = match fields.wait.map_or(0, ParsedDuration::as_ms) {
        0 => Query::Events(query).into_request(fields.stale.unwrap_or_default()),
        // A second wait would begin after the events that have ended the first.
        _ if query.after.is_none() && context.is_repeated_attempt() => {
            return Err(memory_full_error());
        }
        wait_ms => ClientRequest::Watch(Watch {
            what: WatchTarget::Locks(query),
            wait_ms,
        }),
    };
    let seen = read!(context, request, Events)?;
    Ok(seen.respond(&EventsBody::of(&seen.value, seen.stamp)))
}

/// The locks whose events are wanted.
pub(super) fn parse_lock_scope(
    lock: Option<Key>,
    prefix: Option<&str>,
    selector: Option<&Selector>,
    reserved: Option<bool>,
) -> Result<Scope, Problem> {
    match lock {
        Some(_) if prefix.is_some() || selector.is_some() => {
            let detail = "name one lock or a selection, not both";
            Err(Problem::bad_value("lock", detail))
        }
        Some(key) => Ok(Scope::Lock(key)),
        None => Ok(Scope::Locks {
            prefix: prefix.map_or_else(Bytes::new, encode_path_prefix),
            selector: apply_reserved_filter(selector, reserved),
        }),
    }
}
