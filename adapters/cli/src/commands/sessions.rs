//! `sessions`: the connected clients and their locks. `queue`: the waiting clients.

use crate::args::{ServiceOutputArgs, parse_lock_prefix, selector_parser};
use crate::connect::http::{self, percent_encode};
use crate::connect::native_client::{NOTICE_DELAY, connect_client};
use crate::output::exit::Exit;
use crate::output::print::{
    OutputFormat, array_or_empty, format_json_lock_name, format_optional_duration, join_with,
    print_lines, safe_json_text,
};
use crate::output::table::TablePrinter;
use clap::Args;
use serde_json::Value;
use std::collections::BTreeSet;
use tenure_client::{Key, Paging, Selector};
use tenure_core::base::limits::{BLOCKERS_SHOWN_MAX, PAGE_MAX, SESSION_SHOWN_MAX};
use tenure_core::protocol::key::{KeyKind, check_limit_or_queue_name};
use tenure_rt::clock;

/// Marks a list that a server cut at its limit.
const CUT: &str = "…";

/// The arguments of `queue`.
#[derive(Debug, Args)]
pub(crate) struct QueueArgs {
    /// Only locks whose name begins with PREFIX. For the items of a work queue, see `tenure items`.
    #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true, value_parser = parse_lock_prefix)]
    prefix: String,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

/// The arguments of `sessions`.
#[derive(Debug, Args)]
pub(crate) struct SessionsArgs {
    /// Only clients whose name begins with PREFIX.
    #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true)]
    pub(crate) prefix: String,
    /// Only clients whose name has matching pairs, such as 'app="web" and pid>7u32'.
    #[arg(long, value_name = "CONDITION", value_parser = selector_parser(), overrides_with = "selector")]
    selector: Option<Selector>,
    #[command(flatten)]
    pub(crate) view: ServiceOutputArgs,
}

pub(crate) async fn list_sessions(sessions: &SessionsArgs) -> Result<(), Exit> {
    let head = ["SESSION", "LEFT", "CLIENT", "LOCKS"];
    let row = |one: &Value| {
        let (id, left) = (
            safe_json_text(&one["session"]),
            format_optional_duration(one["remaining_ms"].as_u64()),
        );
        [
            id,
            left,
            safe_json_text(&one["identifier"]),
            format_session_locks(one),
        ]
    };
    let mut filter = format!("prefix={}", percent_encode(&sessions.prefix));
    if let Some(selector) = &sessions.selector {
        filter += &format!("&selector={}", percent_encode(&selector.to_string()));
    }
    print_all_pages("sessions", &filter, &sessions.view, head, row).await
}

/// Lists the claims, the oldest first.
pub(crate) async fn list_waiting_claims(queue: &QueueArgs) -> Result<(), Exit> {
    let head = ["TICKET", "WAITS", "CLIENT", "LOCKS", "BLOCKED BY"];
    let row = |one: &Value| {
        let (id, waits) = (
            safe_json_text(&one["ticket"]),
            format_optional_duration(one["waiting_ms"].as_u64()),
        );
        let by = array_or_empty(&one["blocked_by"]);
        let names: BTreeSet<String> = by.iter().map(|by| safe_json_text(&by["holder"])).collect();
        let more = (by.len() >= BLOCKERS_SHOWN_MAX).then(|| CUT.to_owned());
        let by = join_with(names.into_iter().chain(more), ", ");
        let by = join_with(
            format_wait_target(one)
                .into_iter()
                .chain(Some(by).filter(|by| !by.is_empty())),
            ": ",
        );
        [
            id,
            waits,
            safe_json_text(&one["holder"]),
            format_session_locks(one),
            by,
        ]
    };
    // Even an empty prefix selects only paths, and no locks on pairs.
    let filter = match queue.prefix.as_str() {
        "" => String::new(),
        prefix => format!("prefix={}", percent_encode(prefix)),
    };
    print_all_pages("tickets", &filter, &queue.view, head, row).await?;
    print_work_queue_hint(queue).await
}

/// What a claim waits for, if that is not a lock.
fn format_wait_target(ticket: &Value) -> Option<String> {
    let limit = &ticket["limit"];
    if limit.is_object() {
        let (name, used, max) = (
            safe_json_text(&limit["name"]),
            &limit["used"],
            &limit["max"],
        );
        return Some(format!("limit {name} ({used} of {max} in use)"));
    }
    let key = Key::from_text(ticket["locks"][0].as_str()?).ok()?;
    (key.kind() == KeyKind::Workers).then(|| format!("no item is ready in {}", key.queue()))
}

/// Tells a user who named a work queue where its items are.
async fn print_work_queue_hint(queue: &QueueArgs) -> Result<(), Exit> {
    let name = &queue.prefix;
    if check_limit_or_queue_name(name).is_err() {
        return Ok(());
    }
    let first = Paging {
        limit: 1,
        ..Paging::default()
    };
    let client = connect_client(&queue.view.service)?;
    let seen = clock::timeout(NOTICE_DELAY, client.list_items(name, None, first)).await;
    if matches!(seen, Some(Ok(seen)) if !seen.value.rows.is_empty()) {
        eprintln!("tenure: {name} is a work queue. To list its items, run: tenure items {name}");
    }
    Ok(())
}

/// Prints all pages of a zone's `sessions` or `tickets` that the parameters in `filter` select.
async fn print_all_pages<const N: usize>(
    resource: &str,
    filter: &str,
    view: &ServiceOutputArgs,
    head: [&'static str; N],
    row: impl Fn(&Value) -> [String; N],
) -> Result<(), Exit> {
    let query = format!("{resource}?limit={PAGE_MAX}&{filter}");
    let first = http::zone_path(&view.service, query.trim_end_matches('&'));
    let (mut path, mut table) = (first.clone(), TablePrinter::new(head));
    loop {
        let page = http::get(&view.service, &path).await?;
        match view.output {
            OutputFormat::Table => {
                table.print_page(array_or_empty(&page[resource]).iter().map(&row))?
            }
            OutputFormat::Json => print_lines(array_or_empty(&page[resource]))?,
        }
        let Some(cursor) = page["cursor"].as_str() else {
            return Ok(());
        };
        path = format!("{first}&cursor={cursor}");
    }
}

fn format_session_locks(one: &Value) -> String {
    let locks = array_or_empty(&one["locks"]);
    let more = (locks.len() >= SESSION_SHOWN_MAX).then(|| CUT.to_owned());
    join_with(locks.iter().map(format_json_lock_name).chain(more), " ")
}
