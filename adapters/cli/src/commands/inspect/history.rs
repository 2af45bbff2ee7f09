//! `history`: past events, past holders, waits and closures, and statistics, from the history on a server's disk.

use crate::args::time::{parse_period_end, parse_period_start, parse_time};
use crate::args::{FreshnessArgs, ServiceArgs, parse_number, selector_parser};
use crate::commands::inspect::lock_events::EventScopeArgs;
use crate::output::exit::Exit;
use claims::ClaimList;
use clap::{ArgGroup, Args, ValueEnum};
use tenure_client::{EventId, Selector};
use tenure_core::base::limits::HISTORY_PAGE_MAX;
use tenure_core::base::value_parsers::{parse_integer, trim_pasted_value};
use tenure_server::typed_time::TypedTime;

mod claims;
mod closures;
mod events;
mod local_time;
mod neighbours;
mod pages;
mod recent_events;
mod rows;
mod statistics;
mod table;

/// The arguments of `history`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("subject").args(["of_limit", "of_queue"]).conflicts_with_all(["name", "prefix", "selector", "labels"])))]
pub(crate) struct HistoryArgs {
    #[command(flatten)]
    of: EventScopeArgs,
    /// Only the locks that have matching labels at present, such as kind=android.
    #[arg(long, value_name = "CONDITION", value_parser = selector_parser(), overrides_with = "labels", conflicts_with = "name")]
    labels: Option<Selector>,
    /// Show who held the locks, who waited and what closed them in this minute, second or day, such as 14:03, 'yesterday 14:03', 13:50-14:10 or 2h (ago).
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true, conflicts_with_all = ["from", "to", "since"])]
    at: Option<TypedTime>,
    /// Begin at this time, written as for --at.
    #[arg(long, value_name = "TIME", value_parser = parse_period_start, allow_hyphen_values = true)]
    from: Option<TypedTime>,
    /// End at this time. Without a date it is the first such time after the start.
    #[arg(
        long,
        visible_alias = "until",
        value_name = "TIME",
        allow_hyphen_values = true
    )]
    to: Option<String>,
    /// Like --from; or only recent events after a position, which is the `at` of an event in `--output json`.
    #[arg(long, value_name = "TIME|POSITION", value_parser = parse_since, allow_hyphen_values = true, conflicts_with = "from")]
    since: Option<Since>,
    /// Only the claims and changes of this authenticated user.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Only the claims with this text in the holder's name.
    #[arg(long, value_name = "TEXT")]
    holder: Option<String>,
    /// Only the grant with this fencing token.
    #[arg(long, value_name = "N", value_parser = parse_number, conflicts_with_all = ["waits", "stats"])]
    fence: Option<u64>,
    /// Only this item of a work queue, with its attempts.
    #[arg(long, value_name = "N", value_parser = parse_number, conflicts_with_all = ["waits", "stats"])]
    item: Option<u64>,
    /// Show who waited, and with what outcome: one row for each wait instead of events.
    #[arg(long, conflicts_with_all = ["holders", "stats"])]
    waits: bool,
    /// Show who held the locks: one row for each grant instead of events.
    #[arg(long, conflicts_with = "stats")]
    holders: bool,
    /// Show why a lock without a holder was unavailable: one row for each taint, minimum time, lock delay or rate limit.
    #[arg(long, conflicts_with_all = ["waits", "holders", "stats", "fence", "item"])]
    closed: bool,
    /// Print the number of grants, failed waits and refusals, wait and hold times, the utilisation, and the locks with the most waiting. Default period: 1h.
    #[arg(long, conflicts_with = "limit")]
    stats: bool,
    /// Only the claims that this limit counts.
    #[arg(long, value_name = "NAME")]
    of_limit: Option<String>,
    /// Only the items of this work queue.
    #[arg(long, value_name = "NAME")]
    of_queue: Option<String>,
    /// Maximum number of rows. Default: the last 20 events; all rows with --from, --at, --holders, --waits, --closed or CSV.
    #[arg(long, short = 'n', value_name = "N", value_parser = parse_row_count)]
    limit: Option<usize>,
    #[command(flatten)]
    freshness: FreshnessArgs,
    #[command(flatten)]
    service: ServiceArgs,
    /// Print a table, one JSON value per line, or CSV for a spreadsheet.
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = HistoryFormat::Table)]
    output: HistoryFormat,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq, ValueEnum)]
enum HistoryFormat {
    Table,
    #[value(alias = "jsonl")]
    Json,
    Csv,
}

#[derive(Clone, Copy, Debug)]
enum Since {
    Position(EventId),
    Time(TypedTime),
}

/// The events that are printed without a period.
const EVENTS_DEFAULT: usize = 20;

pub(crate) async fn print_history(args: &HistoryArgs) -> Result<(), Exit> {
    if let Some(Since::Position(position)) = args.since {
        return recent_events::print_events_after(args, position).await;
    }
    if args.start().is_some() && args.start() == args.end()? {
        return Err(Exit::usage(
            "the period is empty: a date alone is its midnight, so end with the next day; for that day or minute use --at",
        ));
    }
    if args.stats {
        statistics::print_statistics(args).await
    } else if args.waits {
        claims::print_list(args, ClaimList::Waits).await
    } else if args.closed {
        claims::print_list(args, ClaimList::Closures).await
    } else if args.holders {
        claims::print_list(args, ClaimList::Grants).await
    } else if args.at.is_some() {
        claims::print_moment(args).await
    } else if args.start().is_some()
        || args.fence.or(args.item).is_some()
        || args.limit.is_none() && args.output == HistoryFormat::Csv
    {
        events::print_first_events(args).await
    } else if args.needs_disk() {
        events::read_last_events(args).await?.print(args).await
    } else {
        recent_events::print_last_events(args).await
    }
}

impl HistoryArgs {
    fn start(&self) -> Option<TypedTime> {
        match self.since {
            Some(Since::Time(time)) => Some(time),
            Some(Since::Position(_)) | None => self.from,
        }
    }

    fn end(&self) -> Result<Option<TypedTime>, Exit> {
        let end = self
            .to
            .as_ref()
            .map(|text| parse_period_end(text, self.start()));
        end.transpose()
            .map_err(|error| Exit::usage(format!("--to: {error}")))
    }

    /// Whether it selects claims in a way that released scripts do not use.
    fn has_claim_filter(&self) -> bool {
        let has_name = [&self.holder, &self.of_limit, &self.of_queue]
            .iter()
            .any(|option| option.is_some());
        has_name || self.fence.or(self.item).is_some()
    }

    /// Released scripts do not expect the claims of limits and work queues in JSON.
    fn includes_reserved(&self) -> bool {
        self.output != HistoryFormat::Json
            || self.of.kinds.reserved
            || self.stats
            || self.waits
            || self.closed
            || self.has_claim_filter()
    }

    /// Whether it asks for more than the events in a server's memory can tell.
    fn needs_disk(&self) -> bool {
        let is_csv = self.output == HistoryFormat::Csv;
        let is_other_view = self.holders || self.waits || self.closed || self.stats;
        self.to.is_some()
            || self.user.is_some()
            || self.labels.is_some()
            || self.has_claim_filter()
            || is_other_view
            || is_csv
    }
}

fn parse_since(text: &str) -> Result<Since, String> {
    let text = trim_pasted_value(text);
    match EventId::parse(text) {
        Some(_) if text.contains(".0") && !text.ends_with(".0") => Err(format!(
            "{text} is no position: for a time of day write {}",
            text.replace('.', ":")
        )),
        Some(position) => Ok(Since::Position(position)),
        None => parse_period_start(text)
            .map(Since::Time)
            .map_err(|expected| format!("{expected}; or a position, such as 4711.2")),
    }
}

fn parse_row_count(text: &str) -> Result<usize, String> {
    let count = parse_integer(text).filter(|count| (1..=HISTORY_PAGE_MAX).contains(count));
    count.ok_or_else(|| {
        format!(
            "expected a number from 1 to {HISTORY_PAGE_MAX}; --from prints all rows of a period"
        )
    })
}
