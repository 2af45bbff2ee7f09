//! Prints the lists of all zones. They use HTTP, since a native connection belongs to one group.

use crate::args::{ServiceArgs, ServiceOutputArgs};
use crate::connect::http;
use crate::connect::pager::Pager;
use crate::connect::request::{Request, Retry};
use crate::connect::route::Route;
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, print_lines};
use crate::output::response_reader::{read_body, safe_text};
use crate::output::table::TablePrinter;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tenure_core::base::limits::PAGE_MAX;

/// The value of `--zone` that means all zones.
pub(crate) const ALL_ZONES: &str = "*";

/// A row of a list of all zones.
#[derive(Deserialize)]
pub(crate) struct InZone<Body> {
    pub(crate) zone: String,
    #[serde(flatten)]
    pub(crate) row: Body,
}

/// Prints up to `rows_max` rows of the list `name`, such as `locks`. `cells` renders a row as for one
/// zone, or returns `None` to leave it out. The table has the zone and `head`, which are `M` columns.
pub(crate) async fn print_list<Body: DeserializeOwned, const N: usize, const M: usize>(
    view: &ServiceOutputArgs,
    name: &'static str,
    fields: &[(&str, Option<String>)],
    mut rows_max: usize,
    head: [&'static str; N],
    cells: impl Fn(&Body) -> Option<[String; N]>,
) -> Result<(), Exit> {
    let mut table = TablePrinter::<M>::new(prepend("ZONE", &head));
    let route = Route::new("/v1/all-zones")
        .segment(name)
        .field("limit", PAGE_MAX)
        .fields(fields);
    let mut pager = Pager::new(route, name, Retry::UntilServed);
    while let Some(page) = pager.next(&view.service).await? {
        let mut rows = Vec::new();
        for json in page.json_rows() {
            let InZone { zone, row } = read_body(json)?;
            if let Some(cells) = cells(&row).filter(|_| rows_max > 0) {
                rows.push((json, prepend(safe_text(&zone), &cells)));
                rows_max -= 1;
            }
        }
        match view.output {
            OutputFormat::Table => table.print_page(rows.into_iter().map(|(_, cells)| cells))?,
            OutputFormat::Json => print_lines(rows.into_iter().map(|(json, _)| json))?,
        }
        if rows_max == 0 {
            break;
        }
    }
    Ok(())
}

fn prepend<T: Clone, const N: usize, const M: usize>(first: T, rest: &[T; N]) -> [T; M] {
    const { assert!(M == N + 1) };
    let mut all = std::iter::once(first).chain(rest.iter().cloned());
    std::array::from_fn(|_| all.next().expect("there are M"))
}

/// Reads with [`Retry::UntilServed`].
pub(crate) async fn get_when_served<Body: DeserializeOwned>(
    service: &ServiceArgs,
    route: impl Into<Route>,
) -> Result<Body, Exit> {
    http::send(service, &Request::get(route).with_retry(Retry::UntilServed)).await
}
