//! `queue`: the waiting clients, and what they wait for.

use crate::args::{ServiceOutputArgs, parse_lock_prefix};
use crate::commands::inspect::client_table::{CUT, format_session_locks, print_all_pages};
use crate::connect::native_client::{NOTICE_DELAY, connect_client};
use crate::output::blockers::rows_have_users;
use crate::output::duration::{format_duration, format_optional_duration};
use crate::output::exit::Exit;
use crate::output::lock_view::format_holder_names;
use crate::output::response_reader::safe_text;
use crate::output::text::join_with;
use clap::Args;
use std::collections::BTreeSet;
use tenure_client::{Key, Paging};
use tenure_core::base::limits::BLOCKERS_SHOWN_MAX;
use tenure_core::protocol::key::{KeyKind, check_limit_or_queue_name};
use tenure_rt::clock;
use tenure_server::bodies::BlockedBody;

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
    // Even an empty prefix selects only paths, and no locks on pairs.
    let prefix = Some(queue.prefix.clone()).filter(|prefix| !prefix.is_empty());
    let filter = [("prefix", prefix)];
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
        print_all_pages("tickets", &filter, &queue.view, head, full_row).await?;
    } else {
        let head = ["TICKET", "WAITS", "CLIENT", "LOCKS", "BLOCKED BY"];
        print_all_pages("tickets", &filter, &queue.view, head, short_row).await?;
    }
    print_work_queue_hint(queue).await
}

/// The columns that scripts read.
fn short_row(waiting: &BlockedBody) -> [String; 5] {
    let waiter = &waiting.claim.waiter;
    let locks = match &waiting.labels {
        Some(labels) if rows_have_users() => format!("pool {}", safe_text(labels)),
        _ => format_session_locks(&waiting.claim.locks),
    };
    [
        safe_text(&waiter.ticket),
        format_duration(waiter.waiting_ms),
        format_client(&waiter.holder, &waiting.user, &waiting.owner),
        locks,
        format_obstacles(waiting),
    ]
}

fn full_row(waiting: &BlockedBody) -> [String; 7] {
    let [ticket, waits, client, locks, obstacles] = short_row(waiting);
    let position = waiting.claim.position.to_string();
    let start = format_optional_duration(waiting.earliest_start_ms);
    [ticket, position, waits, start, client, locks, obstacles]
}

fn format_client(holder: &str, user: &str, owner: &str) -> String {
    match rows_have_users() {
        true => format_holder_names(holder.as_bytes(), user.as_bytes(), owner.as_bytes()),
        false => safe_text(holder),
    }
}

fn format_obstacles(waiting: &BlockedBody) -> String {
    let blockers = waiting.blocked_by.iter();
    let names =
        BTreeSet::from_iter(blockers.map(|by| format_client(&by.holder, &by.user, &by.owner)));
    let more = (waiting.blocked_by.len() >= BLOCKERS_SHOWN_MAX).then(|| CUT.to_owned());
    let names = join_with(names.into_iter().chain(more), ", ");
    match format_wait_target(waiting) {
        Some(target) if names.is_empty() => target,
        Some(target) => format!("{target}: {names}"),
        None => names,
    }
}

/// What a claim waits for, if that is not a lock.
fn format_wait_target(waiting: &BlockedBody) -> Option<String> {
    if waiting.claim.waiter.tainted {
        return Some("a taint".to_owned());
    }
    if let Some(reason) = &waiting.set_aside {
        return Some(format!("set aside ({})", safe_text(reason)));
    }
    if let Some(holder) = &waiting.kept_for {
        return Some(format!("an earlier claim ({})", safe_text(holder)));
    }
    if let Some(limit) = &waiting.limit {
        let name = safe_text(&limit.name);
        return Some(format!(
            "limit {name} ({} of {} in use)",
            limit.used, limit.max
        ));
    }
    let key = Key::from_text(waiting.claim.locks.first()?).ok()?;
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
