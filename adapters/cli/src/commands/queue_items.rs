//! `items`: lists work queues or the items of one, and retries or drops items.

use crate::args::{ServiceOutputArgs, parse_number, parse_short_name};
use crate::commands::paged_list::{ListArgs, ListRow};
use crate::connect::all_zones::{ALL_ZONES, print_list};
use crate::connect::native_client::connect_client;
use crate::output::duration::{
    format_duration, format_duration_rounded_up, format_optional_duration,
};
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, print_line, print_lines};
use crate::output::text::join_with;
use clap::Args;
use serde_json::{Value, json};
use tenure_client::{
    Fence, ItemFailure, ItemId, ItemState, ItemView, Key, QueueView, Selector, codes,
};
use tenure_core::base::hex::to_hex;
use tenure_server::bodies::QueueBody;

/// The arguments of `items`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  tenure items mails --failed              which items failed, and why
  tenure items mails --retry all
  tenure items mails --failed --drop to=ann")]
pub(crate) struct ItemsArgs {
    /// Name of the work queue. Default: list the queues that have items.
    #[arg(value_name = "QUEUE", value_parser = parse_short_name)]
    queue: Option<String>,
    /// Only items whose attempts are used up.
    #[arg(long, requires = "queue")]
    failed: bool,
    /// Retry at once, with a fresh count of attempts: one item, all failed items, or the failed items whose pairs match a condition.
    #[arg(long, value_name = "ID|all|CONDITION", value_parser = parse_item_selection, requires = "queue", conflicts_with_all = ["drop", "selector", "sort"])]
    retry: Option<ItemSelection>,
    /// Remove one item, all items, or the items whose pairs match a condition. With --failed, only failed ones. Items that workers have stay.
    #[arg(long, value_name = "ID|all|CONDITION", value_parser = parse_item_selection, requires = "queue", conflicts_with_all = ["selector", "sort"])]
    drop: Option<ItemSelection>,
    #[command(flatten)]
    list: ListArgs,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

/// The items to retry or to drop.
#[derive(Clone, Debug)]
enum ItemSelection {
    One(ItemId),
    /// Without a selector, all.
    Matching(Option<Selector>),
}

fn parse_item_selection(text: &str) -> Result<ItemSelection, String> {
    if let Ok(id) = parse_number(text) {
        return Ok(ItemSelection::One(ItemId::new(id)));
    }
    if text.trim().eq_ignore_ascii_case("all") {
        return Ok(ItemSelection::Matching(None));
    }
    let expected =
        |error| format!("expected an item's ID, `all`, or a condition on its pairs: {error}");
    Ok(ItemSelection::Matching(Some(
        Selector::parse(text).map_err(expected)?,
    )))
}

pub(crate) async fn run(items: &ItemsArgs) -> Result<(), Exit> {
    if items.queue.is_none() && items.view.service.zone() == ALL_ZONES {
        let fields = items.list.to_fields();
        let head = QueueView::HEAD;
        let cells = |queue: &QueueBody| Some(queue_row(queue));
        return print_list::<_, 7, 8>(&items.view, "queues", &fields, usize::MAX, head, cells)
            .await;
    }
    let client = connect_client(&items.view.service)?;
    let output = items.view.output;
    let Some(queue) = &items.queue else {
        let read = async |paging| client.list_queues(paging).await;
        return items.list.print_pages(output, read).await;
    };
    let state = items.failed.then_some(ItemState::Failed);
    let (verb, changed) = match (items.retry.clone(), items.drop.clone()) {
        (Some(ItemSelection::One(item)), _) => {
            client.retry_item(queue, item).await?;
            ("Retried", vec![item])
        }
        (None, Some(ItemSelection::One(item))) if items.failed => {
            let dropped = client.drop_failed_item(queue, item).await;
            dropped.map_err(|error| match error.is(codes::NO_SUCH_ITEM) {
                true => Exit {
                    message: format!("item {item} is not among the failed items of {queue}"),
                    ..error.into()
                },
                false => error.into(),
            })?;
            ("Dropped", vec![item])
        }
        (None, Some(ItemSelection::One(item))) => {
            client.drop_item(queue, item).await?;
            ("Dropped", vec![item])
        }
        (Some(ItemSelection::Matching(selector)), _) => {
            ("Retried", client.retry_items(queue, selector).await?)
        }
        (None, Some(ItemSelection::Matching(selector))) => {
            ("Dropped", client.drop_items(queue, state, selector).await?)
        }
        (None, None) => {
            let read = async |paging| client.list_items(queue, state, paging).await;
            return items.list.print_pages(output, read).await;
        }
    };
    let document = |item: &ItemId| json!({ "queue": queue, "item": item.to_string() });
    match (output, &*changed) {
        (OutputFormat::Json, _) => print_lines(changed.iter().map(document)),
        (OutputFormat::Table, [item]) => print_line(format!("{verb} item {item}.")),
        (OutputFormat::Table, _) => print_line(format!("{verb} {} items.", changed.len())),
    }
}

/// The exit status and the reason of a failed attempt.
fn format_failed_attempt(failure: &ItemFailure) -> String {
    let status = failure
        .exit_status
        .map(|status| format!("exit status {status}"));
    let reason = (!failure.reason.is_empty()).then(|| terminal_safe_text(&failure.reason));
    join_with(status.into_iter().chain(reason), ": ")
}

/// The pairs of an item's channel, as `push` takes them. Empty if it has none.
pub(crate) fn format_channel(item: &ItemView) -> String {
    let pairs = item.channel.own_pairs();
    pairs.map(|pairs| pairs.to_string()).unwrap_or_default()
}

impl ListRow<8> for ItemView {
    const HEAD: [&'static str; 8] = [
        "ID",
        "STATE",
        "ATTEMPTS",
        "AGE",
        "LEFT",
        "CHANNEL",
        "WORKER",
        "LAST FAILURE",
    ];

    fn cells(&self) -> [String; 8] {
        let failure = self.last_failure.as_ref();
        let last_worker = failure.filter(|_| self.fence.is_none());
        let attempts = match self.attempts_max {
            0 => self.attempts.to_string(),
            max => format!("{} of {max}", self.attempts),
        };
        [
            self.id.to_string(),
            self.state.name().to_owned(),
            attempts,
            format_duration(self.age_ms),
            self.remaining_ms.map_or_else(
                || format_optional_duration(None),
                format_duration_rounded_up,
            ),
            terminal_safe_text(format_channel(self)),
            terminal_safe_text(last_worker.map_or(&self.holder, |failure| &failure.worker)),
            failure.map(format_failed_attempt).unwrap_or_default(),
        ]
    }

    fn to_json(&self) -> Value {
        let data = str::from_utf8(&self.data).ok();
        let attempts_max = Some(self.attempts_max).filter(|max| *max > 0);
        let failure = |failure: &ItemFailure| {
            json!({
                "worker": String::from_utf8_lossy(&failure.worker),
                "exit_status": failure.exit_status,
                "reason": Some(&failure.reason).filter(|reason| !reason.is_empty()),
            })
        };
        json!({
            "item": self.id.to_string(),
            "queue": self.channel.queue(),
            "channel": format_channel(self),
            "lock": self.channel.to_string(),
            "state": self.state.name(),
            "data": data,
            "data_hex": data.is_none().then(|| to_hex(&self.data)),
            "priority": self.priority,
            "attempts": self.attempts,
            "attempts_max": attempts_max,
            "max_attempts": attempts_max,
            "last_failure": self.last_failure.as_ref().map(failure),
            "age_ms": self.age_ms,
            "remaining_ms": self.remaining_ms,
            "fence": self.fence.map(Fence::get),
            "holder": self.fence.map(|_| crate::output::text::utf8_lossy(&self.holder)),
        })
    }

    fn page_cursor(&self) -> Key {
        self.cursor()
    }
}

fn queue_row(queue: &QueueBody) -> [String; 7] {
    [
        terminal_safe_text(&*queue.queue),
        queue.depth.to_string(),
        queue.ready.to_string(),
        queue.taken.to_string(),
        queue.failed.to_string(),
        format_optional_duration(queue.oldest_ms),
        queue.workers.to_string(),
    ]
}

impl ListRow<7> for QueueView {
    const HEAD: [&'static str; 7] = [
        "QUEUE",
        "DEPTH",
        "READY",
        "TAKEN",
        "FAILED",
        "OLDEST",
        "IDLE WORKERS",
    ];

    fn cells(&self) -> [String; 7] {
        queue_row(&QueueBody::of(self))
    }

    fn to_json(&self) -> Value {
        json!({
            "queue": self.name,
            "depth": self.depth,
            "ready": self.ready,
            "taken": self.taken,
            "failed": self.failed,
            "bytes": self.bytes,
            "workers": self.workers,
            "oldest_ms": self.oldest_ms,
        })
    }

    fn page_cursor(&self) -> Key {
        self.cursor()
    }
}
