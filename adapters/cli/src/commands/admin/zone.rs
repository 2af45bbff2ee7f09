//! `zone`: lists, creates, changes and removes zones.

use crate::args::ZoneArgs;
use crate::commands::admin::config_change::{
    print_config_change, send_config_change, split_settings,
};
use crate::commands::admin::group_freezes::warn_of_frozen_groups;
use crate::connect::http::{self, percent_encode};
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print::{self, OutputFormat};
use crate::output::response_reader::{array_or_empty, safe_json_text};
use crate::output::table::TablePrinter;
use serde_json::Value;
use std::io::IsTerminal as _;
use tenure_client::codes;
use tenure_core::config::HOME_NAME;

pub(crate) async fn run_zone_command(zone: &ZoneArgs) -> Result<(), Exit> {
    let name = zone.name.as_str();
    let view = &zone.view;
    match (name, &*zone.settings) {
        ("ls" | "list", []) => {
            let config = http::fetch_shared_config(&view.service, "/v1/config").await?;
            if has_groups(&config) {
                warn_of_frozen_groups(&view.service).await;
            }
            match view.output {
                OutputFormat::Json => print::print_lines(array_or_empty(&config["zones"])),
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
    let path = format!("/v1/zones/{}", percent_encode(name));
    let form = split_settings(settings)?;
    let sets_state = form.iter().any(|(name, _)| *name == "state");
    let changed = send_config_change(method, &path, form, zone.expect, &zone.view.service).await;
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

pub(super) fn print_zones(config: &Value) -> Result<(), Exit> {
    const COLUMNS: [&str; 7] = [
        "ZONE", "LOCKS", "TICKETS", "SESSIONS", "STATE", "RATE", "GROUP",
    ];
    let zones = array_or_empty(&config["zones"]);
    let rows = zones.iter().map(zone_row);
    match has_groups(config) {
        true => TablePrinter::new(COLUMNS).print_page(rows),
        false => TablePrinter::new(without_group(COLUMNS)).print_page(rows.map(without_group)),
    }
}

fn has_groups(config: &Value) -> bool {
    let zones = array_or_empty(&config["zones"]);
    zones.iter().any(|zone| zone["group"].is_string())
}

fn without_group<T>([name, locks, tickets, sessions, state, rate, _]: [T; 7]) -> [T; 6] {
    [name, locks, tickets, sessions, state, rate]
}

fn zone_row(zone: &Value) -> [String; 7] {
    let bound = |name: &str| {
        let bound = zone[name].as_u64();
        bound.map_or_else(|| "none".to_owned(), |bound| bound.to_string())
    };
    let state = zone["state"].as_str().unwrap_or("open").to_owned();
    // Only the group that serves a zone knows what it uses. Scripts read the quota alone.
    let shows_use = std::io::stdout().is_terminal()
        && zone["group"]
            .as_str()
            .is_none_or(|group| group == HOME_NAME);
    let quota = |name: &str| match zone["used"][name].as_u64().filter(|_| shows_use) {
        Some(used) if zone[name].is_null() => format!("{used}, no quota"),
        Some(used) => format!("{used} of {}", bound(name)),
        None => bound(name),
    };
    let [locks, tickets, sessions] = ["locks", "tickets", "sessions"].map(quota);
    [
        safe_json_text(&zone["name"]),
        locks,
        tickets,
        sessions,
        state,
        bound("rate"),
        safe_json_text(&zone["group"]),
    ]
}
