//! `history`: past events, past holders and statistics, from the history on a server's disk.

use crate::args::time::{TimeArg, parse_time};
use crate::args::{FreshnessArgs, ServiceArgs};
use crate::commands::inspect::lock_events::EventScopeArgs;
use crate::output::exit::Exit;
use clap::{ArgGroup, Args, ValueEnum};
use tenure_client::EventId;
use tenure_core::base::limits::HISTORY_PAGE_MAX;
use tenure_core::base::value_parsers::{parse_integer, trim_pasted_value};

mod events;
mod grants;
mod pages;
mod recent_events;
mod rows;
mod statistics;

/// The arguments of `history`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("subject").args(["of_limit", "of_queue"]).requires("stats").conflicts_with_all(["name", "prefix", "selector"])))]
pub(crate) struct HistoryArgs {
    #[command(flatten)]
    of: EventScopeArgs,
    /// Show who held the locks at this time, such as 14:03, 'yesterday 14:03', '2026-12-25 14:03' or 2h (ago).
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true, conflicts_with_all = ["from", "to", "since", "stats"])]
    at: Option<TimeArg>,
    /// Begin at this time, written as for --at.
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    from: Option<TimeArg>,
    /// End at this time.
    #[arg(long, visible_alias = "until", value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    to: Option<TimeArg>,
    /// Like --from; or only recent events after a position, which is the `at` of an event in `--output json`.
    #[arg(long, value_name = "TIME|POSITION", value_parser = parse_since, allow_hyphen_values = true, conflicts_with = "from")]
    since: Option<Since>,
    /// Only the claims and changes of this authenticated user.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Print one row for each grant, instead of events.
    #[arg(long, conflicts_with = "stats")]
    holders: bool,
    /// Print the number of grants, wait and hold times, and the locks with the most waiting. Default period: 1h.
    #[arg(long, conflicts_with = "limit")]
    stats: bool,
    /// With --stats: the claims that this limit counts.
    #[arg(long, value_name = "NAME")]
    of_limit: Option<String>,
    /// With --stats: the items of this work queue.
    #[arg(long, value_name = "NAME")]
    of_queue: Option<String>,
    /// Maximum number of rows. Default: the last 20 events; all rows with --from, --at, --holders or CSV.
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
    Time(TimeArg),
}

/// The events that are printed without a period.
const EVENTS_DEFAULT: usize = 20;

pub(crate) async fn print_history(args: &HistoryArgs) -> Result<(), Exit> {
    if let Some(Since::Position(position)) = args.since {
        return recent_events::print_events_after(args, position).await;
    }
    if args.start().is_some() && args.start() == args.to {
        return Err(Exit::usage(
            "the period is empty: a date alone is its midnight, so end with the next day; for one moment use --at",
        ));
    }
    if args.stats {
        statistics::print_statistics(args).await
    } else if args.holders || args.at.is_some() {
        grants::print_grants(args).await
    } else if args.start().is_some() || args.limit.is_none() && args.output == HistoryFormat::Csv {
        events::print_first_events(args).await
    } else if args.needs_disk() {
        events::read_last_events(args).await?.print(args)
    } else {
        recent_events::print_last_events(args).await
    }
}

impl HistoryArgs {
    fn start(&self) -> Option<TimeArg> {
        match self.since {
            Some(Since::Time(time)) => Some(time),
            Some(Since::Position(_)) | None => self.from,
        }
    }

    /// Whether it asks for more than the events in a server's memory can tell.
    fn needs_disk(&self) -> bool {
        let is_csv = self.output == HistoryFormat::Csv;
        self.to.is_some() || self.user.is_some() || self.holders || self.stats || is_csv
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
        None => parse_time(text)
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
