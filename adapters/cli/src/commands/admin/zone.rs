//! `zone`: lists, creates, changes and removes zones.

use crate::args::ZoneArgs;
use crate::commands::admin::config_change::{
    print_config_change, send_config_change, split_settings,
};
use crate::commands::admin::group_freezes::warn_of_frozen_groups;
use crate::connect::http;
use crate::connect::route::Route;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print::{self, OutputFormat};
use crate::output::response_reader::{Document, json_rows, safe_text, safe_text_or_empty};
use crate::output::table::TablePrinter;
use std::io::IsTerminal as _;
use tenure_client::codes;
use tenure_core::config::HOME_NAME;
use tenure_server::bodies::{ConfigBody, ZoneBody};

pub(crate) async fn run_zone_command(zone: &ZoneArgs) -> Result<(), Exit> {
    let name = zone.name.as_str();
    let view = &zone.view;
    match (name, &*zone.settings) {
        ("ls" | "list", []) => {
            let config: Document<ConfigBody> =
                http::fetch_shared_config(&view.service, "/v1/config").await?;
            if has_groups(&config) {
                warn_of_frozen_groups(&view.service).await;
            }
            match view.output {
                OutputFormat::Json => print::print_lines(json_rows(&config.json, "zones")),
                OutputFormat::Table => print_zones(&config),
            }
        }
        ("rm" | "remove" | "delete", [name]) if !name.contains('=') => {
            change_zone("DELETE", name, &[], zone).await
        }
        ("add" | "create", [name, settings @ ..]) if !name.contains('=') => {
            change_zone("PUT", name, settings, zone).await
        }
        (_, []) => Err(Exit::usage(
            "a setting is missing, such as locks=none. `tenure zone ls` lists the zones",
        )),
        (_, settings) => change_zone("PUT", name, settings, zone).await,
    }
}

async fn change_zone(
    method: &'static str,
    name: &str,
    settings: &[String],
    zone: &ZoneArgs,
) -> Result<(), Exit> {
    let route = Route::zone(name);
    let form = split_settings(settings)?;
    let sets_state = form.iter().any(|(name, _)| *name == "state");
    let changed = send_config_change(method, route, form, zone.expect, &zone.view.service).await;
    let changed = changed.map_err(|mut exit| {
        // The usual advice would create the zone in which the user works.
        if exit.is(codes::UNKNOWN_ZONE) {
            let name = terminal_safe_text(name);
            exit.message =
                format!("there is no zone {name} (unknown-zone): `tenure zone ls` lists the zones");
        }
        exit
    })?;
    if sets_state {
        warn_of_frozen_groups(&zone.view.service).await;
    }
    match zone.view.output {
        OutputFormat::Json => print::print_line(changed),
        OutputFormat::Table => print_config_change(&changed),
    }
}

pub(super) fn print_zones(config: &ConfigBody) -> Result<(), Exit> {
    const COLUMNS: [&str; 7] = [
        "ZONE", "LOCKS", "TICKETS", "SESSIONS", "STATE", "RATE", "GROUP",
    ];
    let rows = config.zones.iter().map(zone_row);
    match has_groups(config) {
        true => TablePrinter::new(COLUMNS).print_page(rows),
        false => TablePrinter::new(without_group(COLUMNS)).print_page(rows.map(without_group)),
    }
}

fn has_groups(config: &ConfigBody) -> bool {
    config
        .zones
        .iter()
        .any(|zone| zone.settings.group.is_some())
}

fn without_group<T>([name, locks, tickets, sessions, state, rate, _]: [T; 7]) -> [T; 6] {
    [name, locks, tickets, sessions, state, rate]
}

fn zone_row(ZoneBody { settings, used }: &ZoneBody) -> [String; 7] {
    let group = settings.group.as_deref();
    // Only the group that serves a zone knows what it uses. Scripts read the quota alone.
    let shows_use = std::io::stdout().is_terminal() && group.is_none_or(|group| group == HOME_NAME);
    let used = used.as_ref().filter(|_| shows_use);
    let format_quota = |used: Option<u64>, quota: Option<u64>| match (used, quota) {
        (Some(used), Some(quota)) => format!("{used} of {quota}"),
        (Some(used), None) => format!("{used}, no quota"),
        (None, Some(quota)) => quota.to_string(),
        (None, None) => "none".to_owned(),
    };
    [
        safe_text(&settings.name),
        format_quota(used.map(|used| used.locks), settings.quota.locks),
        format_quota(used.map(|used| used.tickets), settings.quota.tickets),
        format_quota(used.map(|used| used.sessions), settings.quota.sessions),
        settings.state.as_deref().unwrap_or("open").to_owned(),
        settings
            .rate
            .map_or_else(|| "none".to_owned(), |rate| rate.to_string()),
        safe_text_or_empty(group),
    ]
}
