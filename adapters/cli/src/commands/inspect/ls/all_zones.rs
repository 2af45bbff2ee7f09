//! `ls --zone '*'`. It uses HTTP, since a native connection belongs to one group.

use crate::args::{LsArgs, ServiceArgs};
use crate::connect::http::{self, percent_encode};
use crate::output::duration::format_optional_duration;
use crate::output::exit::{Code, Exit};
use crate::output::lock_fields::format_json_lock_name;
use crate::output::lock_view::format_holder_names;
use crate::output::print::{self, OutputFormat};
use crate::output::response_reader::{array_or_empty, safe_json_text, str_or_empty};
use crate::output::table::TablePrinter;
use crate::output::text::join_with;
use serde_json::Value;
use std::time::Duration;
use tenure_core::base::limits::PAGE_MAX;
use tenure_rt::clock;

const RETRY_DELAY: Duration = Duration::from_millis(200);

pub(super) async fn list_locks(ls: &LsArgs) -> Result<(), Exit> {
    let mut table = TablePrinter::new(["ZONE", "LOCK", "MODE", "LEFT", "WAITING", "HOLDER"]);
    let shows_reserved = ls.kinds.reserved || ls.view.output == OutputFormat::Table;
    let mut fields = [
        ("cursor", None),
        ("prefix", ls.prefix.clone()),
        ("selector", ls.selector.as_ref().map(ToString::to_string)),
        ("labels", ls.labels.as_ref().map(ToString::to_string)),
        ("tolerates", ls.tolerates.as_ref().map(ToString::to_string)),
        ("sort", ls.sort.as_ref().map(ToString::to_string)),
        ("reserved", Some(shows_reserved.to_string())),
        ("stale", Some(ls.freshness.stale.to_string())),
        ("limit", Some(PAGE_MAX.to_string())),
    ];
    loop {
        let given = fields
            .iter()
            .filter_map(|(name, value)| Some((name, value.as_ref()?)));
        let query = join_with(
            given.map(|(name, it)| format!("{name}={}", percent_encode(it))),
            "&",
        );
        let page = read_page(&ls.view.service, &format!("/v1/all-zones/locks?{query}")).await?;
        let locks = array_or_empty(&page["locks"]).iter().filter(|lock| {
            let holders = array_or_empty(&lock["holders"]).iter();
            ls.held_by.selects(holders.map(user_and_owner))
        });
        match ls.view.output {
            OutputFormat::Table => table.print_page(locks.map(lock_row))?,
            OutputFormat::Json => print::print_lines(locks)?,
        }
        let Some(cursor) = page["cursor"].as_str() else {
            return Ok(());
        };
        fields[0].1 = Some(cursor.to_owned());
    }
}

/// Asks again within the patience, since no server has the page while zones are paused for a move.
async fn read_page(service: &ServiceArgs, path: &str) -> Result<Value, Exit> {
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

fn user_and_owner(holder: &Value) -> [&[u8]; 2] {
    ["user", "owner"].map(|field| str_or_empty(&holder[field]).as_bytes())
}

fn lock_row(lock: &Value) -> [String; 6] {
    let (first, others) = (
        &lock["holders"][0],
        array_or_empty(&lock["holders"]).len().saturating_sub(1),
    );
    let [user, owner] = user_and_owner(first);
    let mut holder = format_holder_names(str_or_empty(&first["holder"]).as_bytes(), user, owner);
    if others > 0 {
        holder += &format!(" and {others} more");
    }
    [
        safe_json_text(&lock["zone"]),
        format_json_lock_name(&lock["lock"]),
        safe_json_text(if first.is_null() {
            &lock["state"]
        } else {
            &first["mode"]
        }),
        format_optional_duration(first["remaining_ms"].as_u64()),
        lock["waiting"].to_string(),
        holder,
    ]
}
