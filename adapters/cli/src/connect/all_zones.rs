//! Prints the lists of all zones. They use HTTP, since a native connection belongs to one group.

use super::http::{self, percent_encode};
use crate::args::{ServiceArgs, ServiceOutputArgs};
use crate::output::exit::{Code, Exit};
use crate::output::print::{OutputFormat, print_lines};
use crate::output::response_reader::{array_or_empty, read_body, safe_json_text};
use crate::output::table::TablePrinter;
use crate::output::text::join_with;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::time::Duration;
use tenure_core::base::limits::PAGE_MAX;
use tenure_rt::clock;

/// The value of `--zone` that means all zones.
pub(crate) const ALL_ZONES: &str = "*";
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Prints up to `rows_max` rows of the list `name`, such as `locks`. `cells` renders a row as for one
/// zone, or returns `None` to leave it out. The table has the zone and `head`, which are `M` columns.
pub(crate) async fn print_list<Body: DeserializeOwned, const N: usize, const M: usize>(
    view: &ServiceOutputArgs,
    name: &str,
    fields: &[(&str, Option<String>)],
    mut rows_max: usize,
    head: [&'static str; N],
    cells: impl Fn(&Body) -> Option<[String; N]>,
) -> Result<(), Exit> {
    let mut table = TablePrinter::<M>::new(prepend("ZONE", &head));
    let given = fields
        .iter()
        .filter_map(|(name, value)| Some((name, value.as_ref()?)));
    let query = join_with(
        given.map(|(name, it)| format!("&{name}={}", percent_encode(it))),
        "",
    );
    visit_pages(&view.service, name, &query, |page| {
        let mut rows = Vec::new();
        for json in page {
            if let Some(cells) = cells(&read_body(json)?).filter(|_| rows_max > 0) {
                rows.push((json, prepend(safe_json_text(&json["zone"]), &cells)));
                rows_max -= 1;
            }
        }
        match view.output {
            OutputFormat::Table => table.print_page(rows.into_iter().map(|(_, cells)| cells))?,
            OutputFormat::Json => print_lines(rows.into_iter().map(|(json, _)| json))?,
        }
        Ok(rows_max > 0)
    })
    .await
}

/// Passes the rows of each page to `visit`, which returns whether it wants more. Each field of `query`
/// begins with `&`.
pub(crate) async fn visit_pages(
    service: &ServiceArgs,
    name: &str,
    query: &str,
    visit: impl FnMut(&[Value]) -> Result<bool, Exit>,
) -> Result<(), Exit> {
    let list = format!("/v1/all-zones/{name}");
    visit_pages_at(service, &list, name, query, visit).await
}

/// The same for the list at any path.
pub(crate) async fn visit_pages_at(
    service: &ServiceArgs,
    list: &str,
    name: &str,
    query: &str,
    mut visit: impl FnMut(&[Value]) -> Result<bool, Exit>,
) -> Result<(), Exit> {
    let first = format!("{list}?limit={PAGE_MAX}{query}");
    let mut path = first.clone();
    loop {
        let page = get_when_served(service, &path).await?;
        let wants_more = visit(array_or_empty(&page[name]))?;
        let Some(cursor) = page["cursor"].as_str().filter(|_| wants_more) else {
            return Ok(());
        };
        path = format!("{first}&cursor={}", percent_encode(cursor));
    }
}

fn prepend<T: Clone, const N: usize, const M: usize>(first: T, rest: &[T; N]) -> [T; M] {
    const { assert!(M == N + 1) };
    let mut all = std::iter::once(first).chain(rest.iter().cloned());
    std::array::from_fn(|_| all.next().expect("there are M"))
}

/// Asks again within the timeout, since no server answers for a zone while it is being moved.
pub(crate) async fn get_when_served(service: &ServiceArgs, path: &str) -> Result<Value, Exit> {
    let until = clock::now().plus(service.timeout());
    loop {
        match http::get(service, path).await {
            Err(exit) if exit.code == Code::NoService && clock::now().plus(RETRY_DELAY) < until => {
                clock::sleep(RETRY_DELAY).await;
            }
            result => return result,
        }
    }
}
