//! Prints the statistics of a period.

use super::pages::Pages;
use super::rows::{RowPrinter, format_local_time};
use super::{HistoryArgs, HistoryFormat};
use crate::output::duration::format_optional_duration;
use crate::output::exit::Exit;
use crate::output::lock_fields::format_json_lock_name;
use crate::output::print::{print_line, print_lines};
use crate::output::response_reader::array_or_empty;
use serde_json::Value;

const HEAD: [&str; 3] = ["MOST WAITED FOR", "WAITS", "TOTAL"];
/// CSV has the steps of the period.
const FIELDS: &[&str] = &[
    "time",
    "grants",
    "wait_median_ms",
    "wait_p99_ms",
    "waiting",
    "items",
];

pub(super) async fn print_statistics(args: &HistoryArgs) -> Result<(), Exit> {
    let subject = [
        ("limit_name", args.of_limit.clone()),
        ("queue", args.of_queue.clone()),
    ];
    let mut pages = Pages::open(args, "history/statistics", &subject).await?;
    let found = pages.fetch("").await?;
    let mut printer = RowPrinter::new(args.output, HEAD, lock_cells, FIELDS);
    match args.output {
        HistoryFormat::Json => print_line(&found)?,
        HistoryFormat::Csv => printer.print(array_or_empty(&found["series"]))?,
        HistoryFormat::Table => {
            print_totals(&found)?;
            let locks = array_or_empty(&found["most_waited"]);
            if !locks.is_empty() {
                print_line("")?;
                printer.print(locks)?;
            }
        }
    }
    if found["shortened"] == true {
        let from = format_local_time(&found["from"]);
        eprintln!("tenure: the period has too many events, so these statistics begin at {from}");
    }
    pages.print_warnings(true);
    Ok(())
}

fn print_totals(found: &Value) -> Result<(), Exit> {
    let durations = |name: &str| {
        let [median, p99, max] =
            ["median", "p99", "max"].map(|it| format_optional_duration(found[name][it].as_u64()));
        format!("median {median}, p99 {p99}, longest {max}")
    };
    let [from, to] = ["from", "to"].map(|name| format_local_time(&found[name]));
    print_lines([
        format!("period     {from} to {to}"),
        format!(
            "grants     {}, of which {} waited",
            found["grants"], found["waited"]
        ),
        format!("wait time  {}", durations("wait_ms")),
        format!("hold time  {}", durations("hold_ms")),
        format!("expired    {}", found["expired"]),
        format!("forced     {}", found["forced"]),
    ])
}

fn lock_cells(waits: &Value) -> [String; 3] {
    [
        format_json_lock_name(&waits["lock"]),
        waits["waits"].to_string(),
        format_optional_duration(waits["waited_ms"].as_u64()),
    ]
}
