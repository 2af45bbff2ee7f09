//! `items`: lists work queues or the items of one, and retries or drops an item.

use crate::args::{Output, ViewArgs, number, short_name};
use crate::exit::Exit;
use crate::lock_commands::service;
use crate::pages::{ListArgs, ListRow};
use crate::print::{age, at_most, hex, line, text, time};
use clap::Args;
use serde_json::{Value, json};
use tenure_client::{Fence, ItemId, ItemState, ItemView, Key, QueueView};

/// The arguments of `items`.
#[derive(Debug, Args)]
pub(crate) struct ItemsArgs {
    /// Name of the work queue. Default: list the queues that have items.
    #[arg(value_name = "QUEUE", value_parser = short_name)]
    queue: Option<String>,
    /// Only items whose attempts are used up.
    #[arg(long, requires = "queue")]
    failed: bool,
    /// Let this item wait for a worker at once, with all of its attempts.
    #[arg(long, value_name = "ID", value_parser = number, requires = "queue", conflicts_with_all = ["drop", "selector", "sort"])]
    retry: Option<u64>,
    /// Remove this item.
    #[arg(long, value_name = "ID", value_parser = number, requires = "queue", conflicts_with_all = ["selector", "sort"])]
    drop: Option<u64>,
    #[command(flatten)]
    list: ListArgs,
    #[command(flatten)]
    view: ViewArgs,
}

pub(crate) async fn items(items: &ItemsArgs) -> Result<(), Exit> {
    let (client, output) = (service(&items.view.service)?, items.view.output);
    let Some(queue) = &items.queue else {
        let read = async |paging| client.list_queues(paging).await;
        return items.list.print(output, read).await;
    };
    let (verb, item) = if let Some(item) = items.retry {
        client.retry_item(queue, ItemId::new(item)).await?;
        ("Retried", item)
    } else if let Some(item) = items.drop {
        client.drop_item(queue, ItemId::new(item)).await?;
        ("Dropped", item)
    } else {
        let state = items.failed.then_some(ItemState::Failed);
        let read = async |paging| client.list_items(queue, state, paging).await;
        return items.list.print(output, read).await;
    };
    match output {
        Output::Json => line(json!({ "queue": queue, "item": item.to_string() })),
        Output::Table => line(format!("{verb} item {item}.")),
    }
}

/// The pairs of an item's channel, as `push` takes them. Empty if it has none.
pub(crate) fn channel_of(item: &ItemView) -> String {
    let pairs = item.channel.own_pairs();
    pairs.map(|pairs| pairs.to_string()).unwrap_or_default()
}

impl ListRow<7> for ItemView {
    const HEAD: [&'static str; 7] = [
        "ID", "STATE", "ATTEMPTS", "AGE", "LEFT", "CHANNEL", "WORKER",
    ];

    fn cells(&self) -> [String; 7] {
        let attempts = match self.attempts_max {
            0 => self.attempts.to_string(),
            max => format!("{} of {max}", self.attempts),
        };
        [
            self.id.to_string(),
            self.state.name().to_owned(),
            attempts,
            time(self.age_ms),
            self.remaining_ms.map_or_else(|| age(None), at_most),
            text(channel_of(self)),
            text(&self.holder),
        ]
    }

    fn json(&self) -> Value {
        let data = str::from_utf8(&self.data).ok();
        json!({
            "item": self.id.to_string(),
            "queue": self.channel.queue(),
            "channel": channel_of(self),
            "lock": self.channel.to_string(),
            "state": self.state.name(),
            "data": data,
            "data_hex": data.is_none().then(|| hex(&self.data)),
            "priority": self.priority,
            "attempts": self.attempts,
            "max_attempts": Some(self.attempts_max).filter(|max| *max > 0),
            "age_ms": self.age_ms,
            "remaining_ms": self.remaining_ms,
            "fence": self.fence.map(Fence::get),
            "holder": self.fence.map(|_| text(&self.holder)),
        })
    }

    fn after(&self) -> Key {
        self.cursor()
    }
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
        [
            text(&self.name),
            self.depth.to_string(),
            self.ready.to_string(),
            self.taken.to_string(),
            self.failed.to_string(),
            age(self.oldest_ms),
            self.workers.to_string(),
        ]
    }

    fn json(&self) -> Value {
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

    fn after(&self) -> Key {
        self.cursor()
    }
}
