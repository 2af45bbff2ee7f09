//! Prints the events that a server has in memory. They need only its native port, and every version
//! has them.

use super::events::{LastEvents, read_last_events};
use super::{EVENTS_DEFAULT, HistoryArgs, HistoryFormat};
use crate::commands::inspect::lock_events::{event_table, print_events};
use crate::commands::inspect::ls::read_with_reserved_locks;
use crate::connect::native_client::connect_client;
use crate::connect::{http, ingress};
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, warn_if_stale};
use serde::de::IgnoredAny;
use std::time::Duration;
use tenure_client::{DetailedEventPage, EventId, EventQuery, Seen};
use tenure_rt::clock;

/// How long the HTTP port may be silent, without `--patience`. A firewall may open only the native one.
const HTTP_TIMEOUT: Duration = Duration::from_secs(2);

/// Prints the last events: those on disk, or those in memory if the disk has fewer or can't be asked.
pub(super) async fn print_last_events(args: &HistoryArgs) -> Result<(), Exit> {
    let seen = read_events(args, None).await?;
    let count = seen.value.transitions.len();
    let reason = match read_last_events_if_reachable(args).await {
        Ok(lasting) if !lasting.may_lack_events(count) => return lasting.print(args).await,
        Ok(_) => "the history on disk lacks some of them".to_owned(),
        Err(exit) => exit.message,
    };
    eprintln!("tenure: these events are from a server's memory, without time of day: {reason}");
    print_page(args, &seen)?;
    if count >= args.limit.unwrap_or(EVENTS_DEFAULT) {
        eprintln!("tenure: these are the last {count} events; --limit shows more");
    }
    Ok(())
}

async fn read_last_events_if_reachable(args: &HistoryArgs) -> Result<LastEvents<'_>, Exit> {
    // A distant proxy takes longer than the search for a port below.
    if ingress::detect(&args.service.endpoints())
        .await
        .unwrap_or(false)
    {
        return read_last_events(args).await;
    }
    let timeout = args.service.patience.unwrap_or(HTTP_TIMEOUT);
    let health = clock::timeout(timeout, http::get::<IgnoredAny>(&args.service, "/healthz")).await;
    health.ok_or_else(|| Exit::refused("no HTTP port answers"))??;
    read_last_events(args).await
}

/// Prints the first events after a position.
pub(super) async fn print_events_after(args: &HistoryArgs, position: EventId) -> Result<(), Exit> {
    if args.needs_disk() {
        return Err(Exit::usage(
            "--since with a position can't be combined with options that read the history on disk, such as --user or --holders: give a time",
        ));
    }
    let seen = read_events(args, Some(position)).await?;
    // A server that answers alone may be behind the one that named the position.
    if position.slot > seen.slot && !seen.is_stale {
        return Err(Exit::usage(format!(
            "--since {position} is a position in the future: the log ends at {}. For a time, write 24h, \
             2026-12-25, 14:03, or @SECONDS since 1970",
            seen.slot
        )));
    }
    print_page(args, &seen)?;
    if seen.value.upto < EventId::end_of(seen.slot) {
        let upto = seen.value.upto;
        eprintln!("tenure: there are later events: --since {upto}");
    }
    Ok(())
}

async fn read_events(
    args: &HistoryArgs,
    after: Option<EventId>,
) -> Result<Seen<DetailedEventPage>, Exit> {
    let client = connect_client(&args.service)?;
    let read = async |selector| {
        let query = EventQuery {
            of: args.of.scope(selector),
            after,
            limit: args.limit.unwrap_or(EVENTS_DEFAULT),
        };
        client.history_detailed(query, args.freshness.stale).await
    };
    let selector = args.of.selector.as_ref();
    let format = output_format(args);
    Ok(read_with_reserved_locks(selector, args.of.kinds, format, read).await?)
}

fn print_page(args: &HistoryArgs, seen: &Seen<DetailedEventPage>) -> Result<(), Exit> {
    warn_if_stale(seen);
    print_events(seen, &mut event_table(), output_format(args))
}

const fn output_format(args: &HistoryArgs) -> OutputFormat {
    match args.output {
        HistoryFormat::Json => OutputFormat::Json,
        HistoryFormat::Table | HistoryFormat::Csv => OutputFormat::Table,
    }
}
