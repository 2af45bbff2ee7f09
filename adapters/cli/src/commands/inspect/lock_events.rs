//! `history`: the past events of locks. `watch`: their events as they happen.

use crate::args::{
    FreshnessArgs, ServiceOutputArgs, ShowReservedArgs, parse_lock_name, parse_lock_prefix,
    selector_parser,
};
use crate::commands::inspect::ls::read_with_reserved_locks;
use crate::connect::native_client::connect_client;
use crate::output::client_errors::tolerate_outage;
use crate::output::duration::{format_duration, to_millis};
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::lock_fields::{
    add_mode_to_json, format_event_cause, format_lock_name, format_mode,
};
use crate::output::print::{OutputFormat, print_lines, warn_if_stale};
use crate::output::table::TablePrinter;
use bytes::Bytes;
use clap::Args;
use serde_json::{Value, json};
use tenure_client::{
    Claim, ClusterTime, EventId, EventPage, EventQuery, Key, LockEvent, LockEventKind, Scope, Seen,
    Selector,
};
use tenure_core::base::limits::HISTORY_PAGE_MAX;
use tenure_core::base::value_parsers;
use tenure_core::protocol::key::encode_path_prefix;

/// The arguments of `history`.
#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    #[command(flatten)]
    of: EventScopeArgs,
    /// Maximum number of events.
    #[arg(long, short = 'n', value_name = "N", default_value_t = 20, value_parser = parse_event_count)]
    limit: usize,
    #[command(flatten)]
    freshness: FreshnessArgs,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

/// The arguments of `watch`.
#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    #[command(flatten)]
    of: EventScopeArgs,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

/// The locks whose events are read, and where to begin.
#[derive(Debug, Args)]
struct EventScopeArgs {
    /// Name of the lock. Default: all locks.
    #[arg(value_name = "NAME", value_parser = parse_lock_name, conflicts_with_all = ["prefix", "selector"])]
    name: Option<Key>,
    /// Only locks whose path begins with PREFIX.
    #[arg(long, value_name = "PREFIX", value_parser = parse_lock_prefix)]
    prefix: Option<String>,
    /// Only locks on matching pairs, such as 'env="prod" and shard>=5u8'.
    #[arg(long, value_name = "CONDITION", value_parser = selector_parser(), overrides_with = "selector")]
    selector: Option<Selector>,
    /// Only events after this position: the `at` of an event in `--output json`.
    #[arg(long, value_name = "MOMENT", value_parser = parse_event_id)]
    since: Option<EventId>,
    #[command(flatten)]
    kinds: ShowReservedArgs,
}

/// Prints the last events, or with `--since` the first ones after that position.
pub(crate) async fn print_lock_history(history: &HistoryArgs) -> Result<(), Exit> {
    let client = connect_client(&history.view.service)?;
    let read = async |selector| {
        let query = EventQuery {
            of: history.of.scope(selector),
            after: history.of.since,
            limit: history.limit,
        };
        match history.freshness.stale {
            true => client.history_stale(query).await,
            false => client.history(query).await,
        }
    };
    let seen = read_with_reserved_locks(
        history.of.selector.as_ref(),
        history.of.kinds,
        history.view.output,
        read,
    )
    .await?;
    warn_if_stale(&seen);
    print_events(&seen, &mut event_table(), history.view.output)?;
    let is_full = seen.value.transitions.len() >= history.limit;
    if history.of.since.is_none() && is_full {
        let limit = history.limit;
        eprintln!("tenure: these are the last {limit} events; --limit shows more");
    }
    if history.of.since.is_some() && seen.value.upto < EventId::end_of(seen.slot) {
        let upto = seen.value.upto;
        eprintln!("tenure: there are later events: --since {upto}");
    }
    Ok(())
}

/// Prints events as they happen, from now on or from the given position.
pub(crate) async fn watch_events(watch: &WatchArgs) -> Result<(), Exit> {
    let client = connect_client(&watch.view.service)?;
    let begin = async |selector| client.watch(watch.of.scope(selector), watch.of.since).await;
    let mut watching = read_with_reserved_locks(
        watch.of.selector.as_ref(),
        watch.of.kinds,
        watch.view.output,
        begin,
    )
    .await?;
    let mut table = event_table();
    loop {
        match watching.next().await {
            Ok(seen) => print_events(&seen, &mut table, watch.view.output)?,
            Err(error) => tolerate_outage(&error)?,
        }
    }
}

impl EventScopeArgs {
    fn scope(&self, selector: Option<Selector>) -> Scope {
        match &self.name {
            Some(name) => Scope::Lock(name.clone()),
            None => Scope::Locks {
                prefix: self
                    .prefix
                    .as_deref()
                    .map_or_else(Bytes::new, encode_path_prefix),
                selector,
            },
        }
    }
}

/// Prints events, the oldest first.
fn print_events(
    seen: &Seen<EventPage>,
    table: &mut TablePrinter<7>,
    output: OutputFormat,
) -> Result<(), Exit> {
    let (page, now) = (&seen.value, seen.stamp);
    if page.is_cut {
        eprintln!("tenure: the server no longer has some earlier events");
    }
    let events = page.transitions.iter();
    match output {
        OutputFormat::Table => {
            let mut rest = events.clone();
            let visible = events.filter(|event| {
                rest.next();
                !is_dequeued_by_grant(event, rest.as_slice())
            });
            table.print_page(visible.map(|event| event_row(event, now)))
        }
        OutputFormat::Json => print_lines(events.map(|event| event_to_json(event, now))),
    }
}

/// Whether a claim left the queue because it was granted. In a table, `left` would read as "gave up".
fn is_dequeued_by_grant(event: &LockEvent, later: &[LockEvent]) -> bool {
    let mut same_entry = later
        .iter()
        .take_while(|next| next.moment.slot == event.moment.slot);
    event.what == LockEventKind::Left
        && same_entry
            .find(|next| next.claim != event.claim)
            .is_some_and(|next| next.what == LockEventKind::Granted && next.holder == event.holder)
}

fn event_table() -> TablePrinter<7> {
    TablePrinter::new(["AGO", "EVENT", "LOCK", "MODE", "CLAIM", "HOLDER", "WHY"])
}

fn event_row(event: &LockEvent, now: ClusterTime) -> [String; 7] {
    let claim = match event.claim {
        Claim::Grant(fence) => format!("fence {fence}"),
        Claim::Ticket(ticket) => format!("ticket {ticket}"),
    };
    [
        format_duration(to_millis(now.since(event.stamp))),
        event.what.name().to_owned(),
        format_lock_name(&event.key),
        format_mode(event.mode),
        claim,
        terminal_safe_text(&event.holder),
        event
            .cause
            .as_ref()
            .map(format_event_cause)
            .unwrap_or_default(),
    ]
}

fn event_to_json(event: &LockEvent, now: ClusterTime) -> Value {
    let (fence, ticket) = match event.claim {
        Claim::Grant(fence) => (Some(fence.get()), None),
        Claim::Ticket(ticket) => (None, Some(ticket.to_string())),
    };
    let cause = event.cause.as_ref();
    let value = json!({
        "event": event.what.name(),
        "lock": event.key.to_string(),
        "holder": crate::output::text::utf8_lossy(&event.holder),
        "fence": fence,
        "ticket": ticket,
        "lock_delay_ms": event.delay_ms,
        "by": cause.map(|cause| crate::output::text::utf8_lossy(&cause.by)),
        "reason": cause.map(|cause| crate::output::text::utf8_lossy(&cause.reason)),
        "at": event.moment.to_string(),
        "age_ms": to_millis(now.since(event.stamp)),
    });
    add_mode_to_json(value, event.mode)
}

fn parse_event_id(text: &str) -> Result<EventId, String> {
    EventId::parse(text).ok_or_else(|| "expected a position such as 4711.2".to_owned())
}

fn parse_event_count(text: &str) -> Result<usize, String> {
    let count = value_parsers::parse_integer(text);
    let count = count.filter(|count| (1..=HISTORY_PAGE_MAX).contains(count));
    count.ok_or_else(|| format!("expected a number from 1 to {HISTORY_PAGE_MAX}"))
}
