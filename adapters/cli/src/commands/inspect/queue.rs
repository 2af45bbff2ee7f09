//! `queue`: the waiting clients, and what they wait for.

use crate::args::{ServiceOutputArgs, parse_lock_prefix};
use crate::commands::inspect::client_table::{CUT, format_session_locks, print_all_pages};
use crate::connect::http::percent_encode;
use crate::connect::native_client::{NOTICE_DELAY, connect_client};
use crate::output::blockers::rows_have_users;
use crate::output::duration::format_optional_duration;
use crate::output::exit::Exit;
use crate::output::lock_view::format_json_holder;
use crate::output::response_reader::{array_or_empty, safe_json_text};
use crate::output::text::join_with;
use clap::Args;
use serde_json::Value;
use std::collections::BTreeSet;
use tenure_client::{Key, Paging};
use tenure_core::base::limits::BLOCKERS_SHOWN_MAX;
use tenure_core::protocol::key::{KeyKind, check_limit_or_queue_name};
use tenure_rt::clock;

/// The arguments of `queue`.
#[derive(Debug, Args)]
pub(crate) struct QueueArgs {
    /// Only locks whose name begins with PREFIX. For the items of a work queue, see `tenure items`.
    #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true, value_parser = parse_lock_prefix)]
    prefix: String,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

/// Lists the claims, the oldest first.
pub(crate) async fn list_waiting_claims(queue: &QueueArgs) -> Result<(), Exit> {
    let head = ["TICKET", "WAITS", "CLIENT", "LOCKS", "BLOCKED BY"];
    let name = match rows_have_users() {
        true => format_json_holder,
        false => |claim: &Value| safe_json_text(&claim["holder"]),
    };
    let row = |one: &Value| {
        let id = safe_json_text(&one["ticket"]);
        let waits = format_optional_duration(one["waiting_ms"].as_u64());
        let by = array_or_empty(&one["blocked_by"]);
        let names: BTreeSet<String> = by.iter().map(name).collect();
        let more = (by.len() >= BLOCKERS_SHOWN_MAX).then(|| CUT.to_owned());
        let by = join_with(names.into_iter().chain(more), ", ");
        let by = join_with(
            format_wait_target(one)
                .into_iter()
                .chain(Some(by).filter(|by| !by.is_empty())),
            ": ",
        );
        let locks = match rows_have_users() && one["labels"].is_string() {
            true => format!("pool {}", safe_json_text(&one["labels"])),
            false => format_session_locks(one),
        };
        [id, waits, name(one), locks, by]
    };
    // Even an empty prefix selects only paths, and no locks on pairs.
    let filter = match queue.prefix.as_str() {
        "" => String::new(),
        prefix => format!("prefix={}", percent_encode(prefix)),
    };
    if rows_have_users() {
        let head = [
            "TICKET",
            "POSITION",
            "WAITS",
            "STARTS IN",
            "CLIENT",
            "LOCKS",
            "BLOCKED BY",
        ];
        let full_row = |one: &Value| {
            let [id, waits, client, locks, by] = row(one);
            let start = format_optional_duration(one["earliest_start_ms"].as_u64());
            [
                id,
                one["position"].to_string(),
                waits,
                start,
                client,
                locks,
                by,
            ]
        };
        print_all_pages("tickets", &filter, &queue.view, head, full_row).await?;
    } else {
        print_all_pages("tickets", &filter, &queue.view, head, row).await?;
    }
    print_work_queue_hint(queue).await
}

/// What a claim waits for, if that is not a lock.
fn format_wait_target(ticket: &Value) -> Option<String> {
    if ticket["tainted"] == true {
        return Some("a taint".to_owned());
    }
    for (field, words) in [("set_aside", "set aside"), ("kept_for", "an earlier claim")] {
        if ticket[field].is_string() {
            return Some(format!("{words} ({})", safe_json_text(&ticket[field])));
        }
    }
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
