//! Events as a continuous stream of server-sent events, which browsers read natively.
//!
//! The stream is a sequence of watches, like those of a client that repeats its request. The next
//! watch begins when the last page was sent. So the server stores nothing for a slow listener, and
//! tells it if there were more events than it remembers. Listeners at the same position share the
//! watch and its page.

use super::{EventBody, list_page, parse_lock_scope};
use crate::context::Context;
use crate::context::query_results::read;
use crate::request::cursor::PAGE_DEFAULT;
use crate::request::head::single_header_text;
use crate::request::params::{EventParams, EventStream, parse_since_header};
use crate::response::json_document::{NO_STORE, add_header_if_stale};
use crate::response::problem::{HandlerResult, Problem};
use crate::response::streamed_body::with_streamed_body;
use crate::state::event_cache::{EventText, ViewerKey};
use crate::transport::body::{Body, Response};
use bytes::Bytes;
use http::HeaderValue;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use std::fmt::Write;
use std::time::Duration;
use tenure_core::base::time::ClusterTime;
use tenure_core::node::input::{Watch, WatchTarget};
use tenure_core::node::output::Failure;
use tenure_core::query::{DetailedEventPage, EventId, EventQuery};
use tenure_rt::clock::millis;
use tenure_rt::sync::mpsc;
use tenure_rt::{clock, select, spawn};

const LAST_EVENT_ID: &str = "Last-Event-ID";
/// The longest pause without an event. Then a heartbeat is sent, so that each side notices when the
/// other is gone.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);
/// How long a browser waits before it reconnects, in milliseconds. An election takes less time.
const RETRY: &str = "retry: 2000\n\n";
/// Tells the listener that it has missed events, and must read the current state of the locks.
const CUT: &str = "event: cut\ndata: {\"event\":\"cut\"}\n\n";

pub(crate) async fn list_or_stream(context: Context, query: Box<EventParams>) -> HandlerResult {
    match *query {
        EventParams::Page(fields) => list_page(context, fields).await,
        EventParams::Stream(fields) => start_stream(context, fields).await,
    }
}

async fn start_stream(context: Context, fields: Box<EventStream>) -> HandlerResult {
    let sign = match fields.heartbeat.unwrap_or_default() {
        true => HeartbeatStyle::Event,
        false => HeartbeatStyle::Comment,
    };
    // A browser that reconnects uses its first address, with an old `since`.
    let last = single_header_text(context.headers(), LAST_EVENT_ID)?;
    let last = last
        .map(|id| parse_since_header(LAST_EVENT_ID, id))
        .transpose()?;
    let mut query = EventQuery {
        of: parse_lock_scope(
            fields.lock,
            fields.prefix.as_deref(),
            fields.selector.as_ref(),
            fields.reserved,
        )?,
        after: last.or(fields.since),
        limit: PAGE_DEFAULT,
    };
    // If this server cannot serve the listener, it says why now. It could not do so once the stream
    // has begun.
    let build = |_| fetch_initial_events(&context, &query, sign);
    let limit = &context.state().answer_limit;
    let first = limit.build_within_limit(context.reader(), build).await?;
    query.after = Some(first.upto);
    let (pages, more) = mpsc::channel(1);
    drop(spawn(stream_events(context, query, sign, pages)));
    let mut answer = Response::new(Body::from(first.text));
    let headers = answer.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    headers.insert(CACHE_CONTROL, NO_STORE);
    Ok(add_header_if_stale(with_streamed_body(answer, more), true))
}

/// Sends events until the listener disconnects, or this server can no longer serve it. Then the
/// listener reconnects to any server.
async fn stream_events(
    context: Context,
    mut query: EventQuery,
    sign: HeartbeatStyle,
    pages: mpsc::Sender<Bytes>,
) {
    let certificate = context.client_certificate();
    let client = (context.effective_identity(), context.zone());
    while let Ok(permit) = pages.reserve().await {
        let build = |_| await_next_events(&context, &client, &query);
        let page = select! { biased;
            () = pages.closed() => return,
            _ = certificate.wait_until_invalid() => return,
            page = context.state().answer_limit.build_within_limit(context.reader(), build) => page,
        };
        let Ok(page) = page else {
            return;
        };
        query.after = Some(page.upto);
        permit.send(sign.events_or_heartbeat(page));
    }
}

/// The beginning of the stream, with the events that have happened already.
async fn fetch_initial_events(
    context: &Context,
    query: &EventQuery,
    sign: HeartbeatStyle,
) -> Result<EventText, Problem> {
    let page = poll_events(context, query, Duration::ZERO).await?;
    let text = [RETRY.as_bytes(), &sign.events_or_heartbeat(page.clone())].concat();
    let text = text.into();
    Ok(EventText { text, ..page })
}

/// Waits for the next page, together with the listeners at the same position.
async fn await_next_events(
    context: &Context,
    client: &ViewerKey,
    query: &EventQuery,
) -> Result<EventText, Problem> {
    let since = clock::now();
    // The listener whose request this one shares may have disconnected meanwhile.
    let fetch = async {
        let wait = HEARTBEAT_INTERVAL.saturating_sub(clock::now().since(since));
        // Boxed, since only one of the listeners asks. The others would keep room for it.
        Box::pin(poll_events(context, query, wait)).await.ok()
    };
    let page = context
        .state()
        .event_cache
        .get_or_fetch(client, query, fetch)
        .await;
    page.ok_or_else(|| Problem::from_failure(&Failure::Busy))
}

/// How to tell a listener that nothing happened. Each heartbeat has an ID, which advances the
/// listener's position.
#[derive(Clone, Copy)]
enum HeartbeatStyle {
    /// A comment, which browsers ignore.
    Comment,
    /// An event, which scripts in a browser can see.
    Event,
}

impl HeartbeatStyle {
    fn events_or_heartbeat(self, page: EventText) -> Bytes {
        let upto = page.upto;
        match self {
            _ if !page.text.is_empty() => page.text,
            Self::Comment => heartbeat_comment(upto).into(),
            Self::Event => {
                format!("id: {upto}\nevent: heartbeat\ndata: {{\"event\":\"heartbeat\"}}\n\n")
                    .into()
            }
        }
    }
}

fn heartbeat_comment(upto: EventId) -> String {
    format!(":\nid: {upto}\n\n")
}

/// The events since the last page. The text is empty if there were none during `wait`.
async fn poll_events(
    context: &Context,
    query: &EventQuery,
    wait: Duration,
) -> Result<EventText, Problem> {
    let watch = Watch {
        what: WatchTarget::Locks(query.clone()),
        wait_ms: millis(wait),
    };
    let seen = read!(context, ClientRequest::Watch(watch), Events)?;
    Ok(EventText {
        text: format_events(&seen.value, seen.stamp).into(),
        upto: seen.value.upto,
        fetched_at: clock::now(),
    })
}

fn format_events(page: &DetailedEventPage, now: ClusterTime) -> String {
    let mut text = String::new();
    if page.is_cut {
        text.push_str(CUT);
        if page.transitions.is_empty() {
            text.push_str(&heartbeat_comment(page.upto));
        }
    }
    for (event, claimant) in page.events() {
        let id = event.moment;
        let name = event.what.name();
        let body = serde_json::to_string(&EventBody::of(event, claimant, now));
        let body = body.expect("an event is always JSON");
        write!(text, "id: {id}\nevent: {name}\ndata: {body}\n\n").expect("a string takes all");
    }
    text
}
