//! `sessions`: the connected clients and their locks. `queue`: the waiting clients.

use crate::args::{ViewArgs, prefix, selector};
use crate::connect::client::{SILENCE, service};
use crate::connect::http::{self, escaped};
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, age, joined, lines, list, lock_word, word};
use crate::output::table::TablePrinter;
use clap::Args;
use serde_json::Value;
use std::collections::BTreeSet;
use tenure_client::{Key, Paging, Selector};
use tenure_core::base::limits::{BLOCKERS_SHOWN_MAX, PAGE_MAX, SESSION_SHOWN_MAX};
use tenure_core::protocol::key::{KeyKind, check_name};
use tenure_rt::clock;

/// Marks a list that a server cut at its limit.
const CUT: &str = "…";

/// The arguments of `queue`.
#[derive(Debug, Args)]
pub(crate) struct QueueArgs {
    /// Only locks whose name begins with PREFIX. For the items of a work queue, see `tenure items`.
    #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true, value_parser = prefix)]
    prefix: String,
    #[command(flatten)]
    view: ViewArgs,
}

/// The arguments of `sessions`.
#[derive(Debug, Args)]
pub(crate) struct SessionsArgs {
    /// Only clients whose name begins with PREFIX.
    #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true)]
    pub(crate) prefix: String,
    /// Only clients whose name has matching pairs, such as 'app="web" and pid>7u32'.
    #[arg(long, value_name = "CONDITION", value_parser = selector(), overrides_with = "selector")]
    selector: Option<Selector>,
    #[command(flatten)]
    pub(crate) view: ViewArgs,
}

pub(crate) async fn sessions(sessions: &SessionsArgs) -> Result<(), Exit> {
    let head = ["SESSION", "LEFT", "CLIENT", "LOCKS"];
    let row = |one: &Value| {
        let (id, left) = (word(&one["session"]), age(one["remaining_ms"].as_u64()));
        [id, left, word(&one["identifier"]), locks(one)]
    };
    let mut filter = format!("prefix={}", escaped(&sessions.prefix));
    if let Some(selector) = &sessions.selector {
        filter += &format!("&selector={}", escaped(&selector.to_string()));
    }
    print_all("sessions", &filter, &sessions.view, head, row).await
}

/// Lists the claims, the oldest first.
pub(crate) async fn queue(queue: &QueueArgs) -> Result<(), Exit> {
    let head = ["TICKET", "WAITS", "CLIENT", "LOCKS", "BLOCKED BY"];
    let row = |one: &Value| {
        let (id, waits) = (word(&one["ticket"]), age(one["waiting_ms"].as_u64()));
        let by = list(&one["blocked_by"]);
        let names: BTreeSet<String> = by.iter().map(|by| word(&by["holder"])).collect();
        let more = (by.len() >= BLOCKERS_SHOWN_MAX).then(|| CUT.to_owned());
        let by = joined(names.into_iter().chain(more), ", ");
        let by = joined(
            awaited(one)
                .into_iter()
                .chain(Some(by).filter(|by| !by.is_empty())),
            ": ",
        );
        [id, waits, word(&one["holder"]), locks(one), by]
    };
    // Even an empty prefix selects only paths, and no locks on pairs.
    let filter = match queue.prefix.as_str() {
        "" => String::new(),
        prefix => format!("prefix={}", escaped(prefix)),
    };
    print_all("tickets", &filter, &queue.view, head, row).await?;
    point_to_items(queue).await
}

/// What a claim waits for, if that is not a lock.
fn awaited(ticket: &Value) -> Option<String> {
    let limit = &ticket["limit"];
    if limit.is_object() {
        let (name, used, max) = (word(&limit["name"]), &limit["used"], &limit["max"]);
        return Some(format!("limit {name} ({used} of {max} in use)"));
    }
    let key = Key::from_text(ticket["locks"][0].as_str()?).ok()?;
    (key.kind() == KeyKind::Workers).then(|| format!("no item is ready in {}", key.queue()))
}

/// Tells a user who named a work queue where its items are.
async fn point_to_items(queue: &QueueArgs) -> Result<(), Exit> {
    let name = &queue.prefix;
    if check_name(name).is_err() {
        return Ok(());
    }
    let first = Paging {
        limit: 1,
        ..Paging::default()
    };
    let client = service(&queue.view.service)?;
    let seen = clock::timeout(SILENCE, client.list_items(name, None, first)).await;
    if matches!(seen, Some(Ok(seen)) if !seen.value.rows.is_empty()) {
        eprintln!("tenure: {name} is a work queue. To list its items, run: tenure items {name}");
    }
    Ok(())
}

/// Prints all pages of a zone's `sessions` or `tickets` that the parameters in `filter` select.
async fn print_all<const N: usize>(
    what: &str,
    filter: &str,
    view: &ViewArgs,
    head: [&'static str; N],
    row: impl Fn(&Value) -> [String; N],
) -> Result<(), Exit> {
    let query = format!("{what}?limit={PAGE_MAX}&{filter}");
    let first = http::in_zone(&view.service, query.trim_end_matches('&'));
    let (mut path, mut table) = (first.clone(), TablePrinter::new(head));
    loop {
        let page = http::get(&view.service, &path).await?;
        match view.output {
            OutputFormat::Table => table.page(list(&page[what]).iter().map(&row))?,
            OutputFormat::Json => lines(list(&page[what]))?,
        }
        let Some(cursor) = page["cursor"].as_str() else {
            return Ok(());
        };
        path = format!("{first}&cursor={cursor}");
    }
}

fn locks(one: &Value) -> String {
    let locks = list(&one["locks"]);
    let more = (locks.len() >= SESSION_SHOWN_MAX).then(|| CUT.to_owned());
    joined(locks.iter().map(lock_word).chain(more), " ")
}
