//! `ls`: lists the locks with holders or waiting clients.

use crate::args::{LsArgs, ShowReservedArgs};
use crate::commands::tainted_prefixes;
use crate::connect::all_zones::ALL_ZONES;
use crate::connect::native_client::{await_with_slow_notice, connect_client};
use crate::output::exit::Exit;
use crate::output::lock_view;
use crate::output::print::{self, OutputFormat};
use crate::output::table::TablePrinter;
use bytes::Bytes;
use tenure_client::{Client, Error, Listing, LockView, Selector, codes};
use tenure_core::base::limits::PAGE_MAX;
use tenure_core::protocol::key::encode_path_prefix;
use tenure_core::query::selector_including_reserved;

mod all_zones;

pub(crate) async fn list_locks(ls: &LsArgs) -> Result<(), Exit> {
    if ls.view.service.zone() == ALL_ZONES {
        return all_zones::list_locks(ls).await;
    }
    let client = connect_client(&ls.view.service)?;
    let mut table = TablePrinter::new(["LOCK", "MODE", "LEFT", "WAITING", "HOLDER"]);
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
    let mut prefixes = find_tainted_prefixes(&client, ls).await?;
    loop {
        let read = async |selector| {
            let listing = Listing {
                selector,
                ..listing.clone()
            };
            match ls.freshness.stale {
                true => client.list_stale(listing).await,
                false => client.list(listing).await,
            }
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
        let locks = first.iter().chain(&page.locks).filter(|lock| {
            let holders = lock.holders.iter();
            ls.held_by
                .selects(holders.map(|it| [&*it.user, &*it.owner]))
        });
        match ls.view.output {
            OutputFormat::Table => table.print_page(locks.map(lock_view::to_row))?,
            OutputFormat::Json => print::print_lines(locks.map(lock_view::to_json))?,
        }
        match page.locks.last() {
            Some(last) if page.more => listing.go_on_behind(last.key.clone(), last.waiting),
            Some(_) | None => return Ok(()),
        }
    }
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
