//! `config`: shows and changes the configuration that all servers share.

use crate::args::time::format_time_start;
use crate::args::{ConfigCommand, ServiceOutputArgs};
use crate::commands::admin::config_change::{change_config_and_print, split_settings};
use crate::commands::admin::history_deletion::confirm_deletion;
use crate::commands::admin::member_table::{MEMBER_COLUMNS, member_row};
use crate::commands::admin::zone::print_zones;
use crate::connect::http;
use crate::connect::pager::Pager;
use crate::connect::request::Retry;
use crate::connect::route::Route;
use crate::output::duration::format_duration;
use crate::output::exit::Exit;
use crate::output::print::{self, OutputFormat};
use crate::output::response_reader::{read_body, safe_text, safe_text_or_empty};
use crate::output::table::TablePrinter;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tenure_server::bodies::{ConfigBody, CoverageBody, PastEventBody};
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
pub(crate) async fn fetch_and_print_config<Body: DeserializeOwned>(
    view: &ServiceOutputArgs,
    path: &str,
    table: fn(&Body) -> Result<(), Exit>,
) -> Result<(), Exit> {
    let part: Value = http::fetch_shared_config(&view.service, path).await?;
    match view.output {
        OutputFormat::Json => print::print_line(part),
        OutputFormat::Table => table(&read_body(&part)?),
    }
}

fn print_config(config: &ConfigBody) -> Result<(), Exit> {
    let cluster = format!(
        "cluster {}   change {} {}   epoch {}",
        config.cluster, config.change, config.hash, config.epoch
    );
    let members_min = format!("members_min {}", config.members_min);
    let location = format!("leader_location {}", safe_text(&config.leader_location));
    let rights = format!("rights {}", safe_text(&config.rights));
    print::print_lines([
        &cluster,
        &members_min,
        location.trim_end(),
        rights.trim_end(),
    ])?;
    // Earlier versions have no history on disk.
    if let Some(bytes) = config.history_size {
        let age = format_duration(config.history_age_ms);
        print::print_lines([
            format!("history_age {age}"),
            format!("history_size {} MiB", bytes >> 20),
        ])?;
    }
    if let Some(ms) = config.election_timeout_ms {
        print::print_line(format!("election_timeout {ms} ms"))?;
    }
    if let Some(is_on) = config.tunnel {
        print::print_line(if is_on { "tunnel on" } else { "tunnel off" })?;
    }
    if let Some(left) = config.freeze_ms {
        print::print_line(format!("freeze {} left", format_duration(left)))?;
    }
    print::print_line("")?;
    TablePrinter::new(MEMBER_COLUMNS).print_page(config.members.iter().map(member_row))?;
    print::print_line("")?;
    print_zones(config)
}

async fn print_config_events(from: TypedTime, view: &ServiceOutputArgs) -> Result<(), Exit> {
    let route = Route::new("/v1/config/events").field("from", format_time_start(from));
    let mut pager = Pager::new(route, "events", Retry::AtEachServer);
    let mut table = TablePrinter::new(["TIME", "USER", "BY", "WHAT"]);
    let row = |event: &PastEventBody| {
        let [user, by, detail] =
            [&event.user, &event.by, &event.detail].map(|text| safe_text_or_empty(text.as_deref()));
        [safe_text(&event.time), user, by, detail]
    };
    while let Some(page) = pager.next(&view.service).await? {
        match view.output {
            OutputFormat::Table => table.print_page(page.rows()?.iter().map(row))?,
            OutputFormat::Json => print::print_lines(page.json_rows())?,
        }
        if page.is_last() && !read_body::<CoverageBody>(&page.json)?.complete {
            eprintln!(
                "tenure: warning: this server's history lacks a part of that period: ask another server too"
            );
        }
    }
    Ok(())
}

#[derive(Deserialize)]
struct ConfigHistory {
    changes: Vec<PastChange>,
}

#[derive(Deserialize)]
struct PastChange {
    change: u64,
    age_ms: u64,
    by: String,
    /// It stays JSON, since a newer server has more kinds of changes.
    what: Value,
}

fn print_config_history(history: &ConfigHistory) -> Result<(), Exit> {
    let rows = history.changes.iter().map(|past| {
        let ago = format_duration(past.age_ms);
        [
            past.change.to_string(),
            ago,
            safe_text(&past.by),
            past.what.to_string(),
        ]
    });
    TablePrinter::new(["CHANGE", "AGO", "BY", "WHAT"]).print_page(rows)
}
