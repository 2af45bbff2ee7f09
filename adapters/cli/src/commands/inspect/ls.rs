//! `ls`: lists the locks with holders or waiting clients.

use crate::args::{LsArgs, ShowReservedArgs};
use crate::commands::claim::booking::mention_waiting_bookings;
use crate::commands::tainted_prefixes;
use crate::connect::all_zones::{ALL_ZONES, print_list};
use crate::connect::native_client::{await_with_slow_notice, connect_client};
use crate::output::exit::Exit;
use crate::output::lock_fields::format_json_lock_name;
use crate::output::lock_view::{COLUMNS, to_json, to_row};
use crate::output::print::{self, OutputFormat};
use crate::output::table::TablePrinter;
use bytes::Bytes;
use std::cell::Cell;
use tenure_client::{Client, Error, HeldBy, Listing, LockView, Selector, codes};
use tenure_core::base::limits::{HOLDERS_SHOWN_MAX, PAGE_MAX};
use tenure_core::protocol::key::encode_path_prefix;
use tenure_core::query::selector_including_reserved;
use tenure_server::bodies::LockBody;

pub(crate) async fn list_locks(ls: &LsArgs) -> Result<(), Exit> {
    let rows_max = ls.limit.unwrap_or(usize::MAX);
    match ls.view.service.zone() == ALL_ZONES {
        true => list_locks_of_all_zones(ls, rows_max).await?,
        false => list_locks_of_zone(ls, rows_max).await?,
    }
    if let Some(owner) = &ls.held_by.filter().owner {
        mention_waiting_bookings(&ls.view.service, owner).await;
    }
    Ok(())
}

async fn list_locks_of_zone(ls: &LsArgs, mut rows_max: usize) -> Result<(), Exit> {
    let client = connect_client(&ls.view.service)?;
    let mut table = TablePrinter::new(COLUMNS);
    let mut listing = Listing {
        prefix: ls
            .prefix
            .as_deref()
            .map_or_else(Bytes::new, encode_path_prefix),
        labels: ls.labels.clone(),
        tolerates: ls.tolerates.clone(),
        selector: ls.selector.clone(),
        order: ls.sort.clone().unwrap_or_default(),
        after: None,
        limit: PAGE_MAX,
    };
    let held_by = ls.held_by.filter();
    let mut prefixes = find_tainted_prefixes(&client, ls).await?;
    loop {
        let read = async |selector| {
            let listing = Listing {
                selector,
                ..listing.clone()
            };
            client
                .list_held_by(listing, held_by.clone(), ls.freshness.stale)
                .await
        };
        let seen = await_with_slow_notice(read_with_reserved_locks(
            ls.selector.as_ref(),
            ls.kinds,
            ls.view.output,
            read,
        ))
        .await?;
        if listing.after.is_none() {
            print::warn_if_stale(&seen);
        }
        let page = seen.value;
        let first = std::mem::take(&mut prefixes);
        let locks = first.iter().chain(&page.locks);
        let selected = locks.filter(|view| is_listed(&held_by, &LockBody::of(view)));
        let shown = selected.take(rows_max).inspect(|_| rows_max -= 1);
        match ls.view.output {
            OutputFormat::Table => {
                table.print_page(shown.map(|view| to_row(&LockBody::of(view))))?
            }
            OutputFormat::Json => print::print_lines(shown.map(to_json))?,
        }
        match page.locks.last().filter(|_| rows_max > 0) {
            Some(last) if page.more => listing.go_on_behind(last.key.clone(), last.waiting),
            Some(_) | None => break,
        }
    }
    Ok(())
}

async fn list_locks_of_all_zones(ls: &LsArgs, rows_max: usize) -> Result<(), Exit> {
    let shows_reserved = ls.kinds.reserved || ls.view.output == OutputFormat::Table;
    let held_by = ls.held_by.filter();
    let fields = [
        ("owner", held_by.owner.clone()),
        ("user", held_by.user.clone()),
        ("prefix", ls.prefix.clone()),
        ("selector", ls.selector.as_ref().map(ToString::to_string)),
        ("labels", ls.labels.as_ref().map(ToString::to_string)),
        ("tolerates", ls.tolerates.as_ref().map(ToString::to_string)),
        ("sort", ls.sort.as_ref().map(ToString::to_string)),
        ("reserved", Some(shows_reserved.to_string())),
        ("stale", Some(ls.freshness.stale.to_string())),
    ];
    let has_begun = Cell::new(false);
    let cells = |lock: &LockBody| {
        has_begun.set(true);
        is_listed(&held_by, lock).then(|| to_row(lock))
    };
    let print = |fields| print_list::<_, 5, 6>(&ls.view, "locks", fields, rows_max, COLUMNS, cells);
    let [_, _, without_holder @ ..] = &fields;
    match print(&fields).await {
        Err(exit) if exit.is(codes::UNKNOWN_FIELD) && !has_begun.get() => {
            print(without_holder).await
        }
        printed => printed,
    }
}

/// Servers before version 0.5 do not filter by holders, and show only the first ones.
fn is_listed(held_by: &HeldBy, lock: &LockBody) -> bool {
    let mut holders = lock.holders.iter();
    let is_listed = *held_by == HeldBy::default()
        || holders.any(|holder| held_by.matches(holder.owner.as_bytes(), holder.user.as_bytes()));
    if !is_listed && lock.holders.len() >= HOLDERS_SHOWN_MAX {
        let name = format_json_lock_name(&lock.lock);
        eprintln!(
            "tenure: warning: only the first {HOLDERS_SHOWN_MAX} holders of {name} were examined: upgrade the servers"
        );
    }
    is_listed
}

/// Reads with a selector that also selects the locks of limits and work queues. JSON has them only
/// with `--reserved`, because released scripts do not expect them.
pub(super) async fn read_with_reserved_locks<T>(
    selector: Option<&Selector>,
    kinds: ShowReservedArgs,
    output: OutputFormat,
    read: impl AsyncFn(Option<Selector>) -> Result<T, Error>,
) -> Result<T, Error> {
    if output == OutputFormat::Json && !kinds.reserved {
        return read(selector.cloned()).await;
    }
    match read(selector_including_reserved(selector)).await {
        // Servers of the first release have no such locks, and do not know their names.
        Err(error) if error.is(codes::BAD_VALUE) => read(selector.cloned()).await,
        result => result,
    }
}

/// The freezes that a table of all locks under a prefix begins with.
async fn find_tainted_prefixes(client: &Client, ls: &LsArgs) -> Result<Vec<LockView>, Exit> {
    let is_filtered = ls.selector.is_some() || ls.labels.is_some() || ls.tolerates.is_some();
    match (&ls.prefix, ls.view.output) {
        (Some(prefix), OutputFormat::Table) if !is_filtered => {
            tainted_prefixes::find_overlapping(client, prefix, ls.freshness.stale).await
        }
        _ => Ok(Vec::new()),
    }
}
