//! Prints the tables of `sessions` and `queue`, page by page.

use crate::args::ServiceOutputArgs;
use crate::connect::pager::Pager;
use crate::connect::request::Retry;
use crate::connect::route::Route;
use crate::output::exit::Exit;
use crate::output::lock_fields::format_json_lock_name;
use crate::output::print::{OutputFormat, print_lines};
use crate::output::table::TablePrinter;
use crate::output::text::join_with;
use serde::de::DeserializeOwned;
use tenure_core::base::limits::{PAGE_MAX, SESSION_SHOWN_MAX};

/// Marks a list that a server cut at its limit.
pub(super) const CUT: &str = "…";

/// Prints all pages of a zone's `sessions` or `tickets` that the parameters in `filter` select.
pub(super) async fn print_all_pages<Row: DeserializeOwned, const N: usize>(
    list_name: &'static str,
    filter: &[(&str, Option<String>)],
    view: &ServiceOutputArgs,
    head: [&'static str; N],
    cells: impl Fn(&Row) -> [String; N],
) -> Result<(), Exit> {
    let list = Route::own_zone(&view.service).await.segment(list_name);
    let route = list.field("limit", PAGE_MAX).fields(filter);
    let mut pager = Pager::new(route, list_name, Retry::AtEachServer);
    let mut table = TablePrinter::new(head);
    while let Some(page) = pager.next(&view.service).await? {
        match view.output {
            OutputFormat::Table => table.print_page(page.rows()?.iter().map(&cells))?,
            OutputFormat::Json => print_lines(page.json_rows())?,
        }
    }
    Ok(())
}

pub(super) fn format_session_locks(locks: &[String]) -> String {
    let more = (locks.len() >= SESSION_SHOWN_MAX).then(|| CUT.to_owned());
    let names = locks.iter().map(|name| format_json_lock_name(name));
    join_with(names.chain(more), " ")
}
