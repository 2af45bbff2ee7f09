//! `ls --zone '*'`.

use crate::args::LsArgs;
use crate::connect::all_zones::for_each_page;
use crate::output::duration::format_optional_duration;
use crate::output::exit::Exit;
use crate::output::lock_fields::format_json_lock_name;
use crate::output::lock_view::format_json_holder;
use crate::output::print::{self, OutputFormat};
use crate::output::response_reader::{array_or_empty, safe_json_text, str_or_empty};
use crate::output::table::TablePrinter;
use serde_json::Value;

pub(super) async fn list_locks(ls: &LsArgs) -> Result<(), Exit> {
    let mut table = TablePrinter::new(["ZONE", "LOCK", "MODE", "LEFT", "WAITING", "HOLDER"]);
    let shows_reserved = ls.kinds.reserved || ls.view.output == OutputFormat::Table;
    let fields = [
        ("prefix", ls.prefix.clone()),
        ("selector", ls.selector.as_ref().map(ToString::to_string)),
        ("labels", ls.labels.as_ref().map(ToString::to_string)),
        ("tolerates", ls.tolerates.as_ref().map(ToString::to_string)),
        ("sort", ls.sort.as_ref().map(ToString::to_string)),
        ("reserved", Some(shows_reserved.to_string())),
        ("stale", Some(ls.freshness.stale.to_string())),
    ];
    let print = |locks: &[Value]| {
        let locks = locks.iter().filter(|lock| {
            let holders = array_or_empty(&lock["holders"]).iter();
            ls.held_by.selects(holders.map(user_and_owner))
        });
        match ls.view.output {
            OutputFormat::Table => table.print_page(locks.map(lock_row)),
            OutputFormat::Json => print::print_lines(locks),
        }
    };
    for_each_page(&ls.view.service, "locks", &fields, print).await
}

fn user_and_owner(holder: &Value) -> [&[u8]; 2] {
    ["user", "owner"].map(|field| str_or_empty(&holder[field]).as_bytes())
}

fn lock_row(lock: &Value) -> [String; 6] {
    let (first, others) = (
        &lock["holders"][0],
        array_or_empty(&lock["holders"]).len().saturating_sub(1),
    );
    let has_taints = lock["written"]["taints"].is_string() || lock["tainted_prefix"].is_object();
    let mut holder = format_json_holder(first);
    if others > 0 {
        holder += &format!(" and {others} more");
    }
    [
        safe_json_text(&lock["zone"]),
        format_json_lock_name(&lock["lock"]),
        match first.is_null() {
            true if has_taints
                && (lock["state"] == "free" || lock["waiters"][0]["tainted"] == true) =>
            {
                "tainted".to_owned()
            }
            true => safe_json_text(&lock["state"]),
            false => safe_json_text(&first["mode"]),
        },
        format_optional_duration(first["remaining_ms"].as_u64()),
        lock["waiting"].to_string(),
        holder,
    ]
}
