//! `config`: shows and changes the configuration that all servers share.

use crate::args::time::format_time_start;
use crate::args::{ConfigCommand, ServiceOutputArgs};
use crate::commands::admin::config_change::{change_config_and_print, split_settings};
use crate::commands::admin::history_deletion::confirm_deletion;
use crate::commands::admin::member_table::{MEMBER_COLUMNS, member_row};
use crate::commands::admin::zone::print_zones;
use crate::connect::http::{self, percent_encode};
use crate::output::duration::format_optional_duration;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print::{self, OutputFormat};
use crate::output::response_reader::{array_or_empty, safe_json_text, str_or_empty};
use crate::output::table::TablePrinter;
use serde_json::Value;
use tenure_server::typed_time::TypedTime;

pub(crate) async fn run(command: &ConfigCommand) -> Result<(), Exit> {
    match command {
        ConfigCommand::Show(view) => fetch_and_print_config(view, "/v1/config", print_config).await,
        ConfigCommand::History {
            from: Some(from),
            view,
        } => print_config_events(*from, view).await,
        ConfigCommand::History { from: None, view } => {
            fetch_and_print_config(view, "/v1/config/history", print_config_history).await
        }
        ConfigCommand::Set(edit) => {
            confirm_deletion(&split_settings(&edit.settings)?, &edit.service).await?;
            change_config_and_print("PATCH", "/v1/config", edit).await
        }
    }
}

/// Prints a part of the shared configuration: as JSON, or by `table`.
pub(crate) async fn fetch_and_print_config(
    view: &ServiceOutputArgs,
    path: &str,
    table: fn(&Value) -> Result<(), Exit>,
) -> Result<(), Exit> {
    let part = http::fetch_shared_config(&view.service, path).await?;
    match view.output {
        OutputFormat::Json => print::print_line(part),
        OutputFormat::Table => table(&part),
    }
}

fn print_config(config: &Value) -> Result<(), Exit> {
    let (change, epoch) = (&config["change"], &config["epoch"]);
    let (cluster, hash) = (
        str_or_empty(&config["cluster"]),
        str_or_empty(&config["hash"]),
    );
    let cluster = format!("cluster {cluster}   change {change} {hash}   epoch {epoch}");
    let members_min = format!("members_min {}", config["members_min"]);
    let location = format!(
        "leader_location {}",
        safe_json_text(&config["leader_location"])
    );
    let rights = format!("rights {}", safe_json_text(&config["rights"]));
    let (location, rights) = (location.trim_end(), rights.trim_end());
    print::print_lines([&cluster, &members_min, location, rights])?;
    // Earlier versions have no history on disk.
    if let Some(bytes) = config["history_size"].as_u64() {
        let age = format_optional_duration(config["history_age_ms"].as_u64());
        print::print_lines([
            format!("history_age {age}"),
            format!("history_size {} MiB", bytes >> 20),
        ])?;
    }
    if let Some(ms) = config["election_timeout_ms"].as_u64() {
        print::print_line(format!("election_timeout {ms} ms"))?;
    }
    if let Some(is_on) = config["tunnel"].as_bool() {
        print::print_line(if is_on { "tunnel on" } else { "tunnel off" })?;
    }
    if let left @ Some(_) = config["freeze_ms"].as_u64() {
        print::print_line(format!("freeze {} left", format_optional_duration(left)))?;
    }
    print::print_line("")?;
    TablePrinter::new(MEMBER_COLUMNS)
        .print_page(array_or_empty(&config["members"]).iter().map(member_row))?;
    print::print_line("")?;
    print_zones(config)
}

async fn print_config_events(from: TypedTime, view: &ServiceOutputArgs) -> Result<(), Exit> {
    let first = format!(
        "/v1/config/events?from={}",
        percent_encode(&format_time_start(from))
    );
    let mut table = TablePrinter::new(["TIME", "USER", "BY", "WHAT"]);
    let mut path = first.clone();
    loop {
        let page = http::get(&view.service, &path).await?;
        let events = array_or_empty(&page["events"]);
        let row = |event: &Value| {
            ["time", "user", "by", "detail"].map(|it| terminal_safe_text(str_or_empty(&event[it])))
        };
        match view.output {
            OutputFormat::Table => table.print_page(events.iter().map(row))?,
            OutputFormat::Json => print::print_lines(events)?,
        }
        let Some(cursor) = page["cursor"].as_str() else {
            if page["complete"] != true {
                eprintln!(
                    "tenure: warning: this server's history lacks a part of that period: ask another server too"
                );
            }
            return Ok(());
        };
        path = format!("{first}&cursor={}", percent_encode(cursor));
    }
}

fn print_config_history(history: &Value) -> Result<(), Exit> {
    let past = array_or_empty(&history["changes"]).iter().map(|past| {
        let [change, summary] = ["change", "what"].map(|name| past[name].to_string());
        let ago = format_optional_duration(past["age_ms"].as_u64());
        [change, ago, safe_json_text(&past["by"]), summary]
    });
    TablePrinter::new(["CHANGE", "AGO", "BY", "WHAT"]).print_page(past)
}
