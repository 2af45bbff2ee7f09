//! `push`: adds an item to a work queue.

use crate::args::{ServiceOutputArgs, pairs_parser, parse_duration, parse_short_name};
use crate::connect::native_client::connect_client;
use crate::output::exit::{Code, Exit};
use crate::output::print::{OutputFormat, print_line};
use clap::{Args, ValueEnum};
use serde_json::json;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileTypeExt as _;
use std::time::Duration;
use tenure_client::Key;
use tenure_core::base::limits::{ATTEMPTS_DEFAULT, ITEM_BYTES_MAX, PRIORITY_MAX};
use tenure_core::base::value_parsers;

/// The arguments of `push`.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:  tenure push deploys kind=web,name=cart --data @manifest.yaml")]
pub(crate) struct PushArgs {
    /// Name of the work queue. It exists while it has items.
    #[arg(value_name = "QUEUE", value_parser = parse_short_name)]
    queue: String,
    /// Pairs that name the channel. Workers get one item of a channel at a time; all items without pairs share one channel.
    #[arg(value_name = "PAIRS", value_parser = pairs_parser())]
    channel: Option<Key>,
    /// Data of the item, at most 16 KiB: a text, the content of a file, or standard input.
    #[arg(long, short, value_name = "TEXT|@FILE|@-", allow_hyphen_values = true)]
    data: Option<OsString>,
    /// Update the last item of the channel instead of adding one, when only the latest data matters. If a worker has that item, a new one
    /// is added.
    #[arg(long)]
    replace: bool,
    /// Add the item to its channel only after this time, to schedule work for later.
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = parse_duration)]
    delay: Duration,
    /// Priority from 0 to 9, for workers with --order priority.
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=i64::from(PRIORITY_MAX)))]
    priority: u8,
    /// Number of attempts before the item is set aside as failed. Use 1 if the work must not be retried, or `none` to retry forever.
    #[arg(long, value_name = "N|none", default_value_t = ATTEMPTS_DEFAULT, value_parser = parse_attempts)]
    attempts: u32,
    /// Where the item goes after a failed attempt: `front` keeps the order of its channel, and `back` lets other items pass.
    #[arg(long, value_enum, ignore_case = true, default_value_t = RetryPosition::Front)]
    retry: RetryPosition,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq, ValueEnum)]
enum RetryPosition {
    Front,
    Back,
}

/// Parses a number of attempts. In the result, 0 stands for `none`.
fn parse_attempts(text: &str) -> Result<u32, &'static str> {
    match value_parsers::parse_integer(text) {
        Some(attempts @ 1..) => Ok(attempts),
        None if value_parsers::is_unbounded_keyword(text) => Ok(0),
        _ => Err("expected a number from 1 on, or none to retry without end"),
    }
}

pub(crate) async fn push(push: &PushArgs) -> Result<(), Exit> {
    if push.data.is_none() && has_piped_input() {
        eprintln!("tenure: warning: the item has no data; --data @- reads standard input");
    }
    let data = read_data_arg(push.data.as_deref().unwrap_or_default())?;
    let request = connect_client(&push.view.service)?.push(&push.queue, data);
    let request = request.delay(push.delay).priority(push.priority);
    let mut request = request.attempts(push.attempts);
    if let Some(pairs) = &push.channel {
        request = request.channel(pairs.clone());
    }
    if push.replace {
        request = request.replace();
    }
    if push.retry == RetryPosition::Back {
        request = request.retry_last();
    }
    let pushed = request.send().await?;
    let item = pushed.item.to_string();
    let replaced = pushed.replaced;
    match push.view.output {
        OutputFormat::Json => {
            print_line(json!({ "queue": push.queue, "item": item, "replaced": replaced }))
        }
        OutputFormat::Table if replaced => print_line(format!("Replaced the data of item {item}.")),
        OutputFormat::Table => print_line(format!("Pushed item {item}.")),
    }
}

/// Whether standard input is a pipe or a file. It reads nothing.
fn has_piped_input() -> bool {
    let input = io::stdin().as_fd().try_clone_to_owned();
    let about = input.and_then(|input| File::from(input).metadata());
    about.is_ok_and(|about| about.is_file() || about.file_type().is_fifo())
}

/// The bytes that the value of `--data` stands for.
fn read_data_arg(value: &OsStr) -> Result<Vec<u8>, Exit> {
    let read = match value.as_bytes().strip_prefix(b"@") {
        None => return Ok(value.as_bytes().to_vec()),
        Some(b"-") => read_up_to_item_limit(io::stdin()),
        Some(file) => File::open(OsStr::from_bytes(file)).and_then(read_up_to_item_limit),
    };
    let about = format!("--data {}", value.display());
    read.map_err(Exit::with_subject(Code::Usage, about))
}

/// Reads one byte more than an item can have, so that endless input is refused as too long.
fn read_up_to_item_limit(input: impl Read) -> io::Result<Vec<u8>> {
    let mut data = Vec::new();
    let most = ITEM_BYTES_MAX as u64 + 1;
    input.take(most).read_to_end(&mut data)?;
    Ok(data)
}
