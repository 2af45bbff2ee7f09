//! `config` and `zone`: the configuration that all servers share.

use crate::args::{ConfigCommand, ConfigEditArgs, ServiceArgs, ServiceOutputArgs, ZoneArgs};
use crate::commands::acquire::operator_name;
use crate::connect::http::{self, HttpRequest, percent_encode};
use crate::output::exit::Exit;
use crate::output::print::{
    self, OutputFormat, array_or_empty, format_optional_duration, join_with, safe_json_text,
};
use crate::output::response_reader::str_or_empty;
use crate::output::table::TablePrinter;
use serde_json::Value;
use tenure_core::base::value_parsers::may_be_secret;

pub(crate) async fn run(command: &ConfigCommand) -> Result<(), Exit> {
    match command {
        ConfigCommand::Show(view) => fetch_and_print_config(view, "/v1/config", print_config).await,
        ConfigCommand::History(view) => {
            fetch_and_print_config(view, "/v1/config/history", print_config_history).await
        }
        ConfigCommand::Set(edit) => change_config_and_print("PATCH", "/v1/config", edit).await,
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

pub(crate) async fn run_zone_command(zone: &ZoneArgs) -> Result<(), Exit> {
    let (name, view) = (zone.name.as_str(), &zone.view);
    match (name, &*zone.settings) {
        ("ls" | "list", []) => {
            let config = http::fetch_shared_config(&view.service, "/v1/config").await?;
            match view.output {
                OutputFormat::Json => print::print_lines(array_or_empty(&config["zones"])),
                OutputFormat::Table => print_zones(&config),
            }
        }
        ("rm" | "remove" | "delete", [other]) if !other.contains('=') => Err(Exit::usage(
            "a zone cannot be removed. To refuse new locks in it: tenure zone ZONE state=draining",
        )),
        (_, []) => Err(Exit::usage(
            "a setting is missing, such as locks=none. `tenure zone ls` lists the zones",
        )),
        (_, settings) => {
            let path = format!("/v1/zones/{}", percent_encode(name));
            let changed = send_config_change(
                "PUT",
                &path,
                split_settings(settings)?,
                zone.expect,
                &view.service,
            )
            .await?;
            match view.output {
                OutputFormat::Json => print::print_line(changed),
                OutputFormat::Table => print_config_change(&changed),
            }
        }
    }
}

/// Sends a change, and prints its number.
pub(crate) async fn change_config_and_print(
    method: &'static str,
    path: &str,
    edit: &ConfigEditArgs,
) -> Result<(), Exit> {
    let form = split_settings(&edit.settings)?;
    print_config_change(&send_config_change(method, path, form, edit.expect, &edit.service).await?)
}

/// Splits arguments of the form `NAME=VALUE`.
pub(crate) fn split_settings<'a>(settings: &'a [String]) -> Result<Vec<(&'a str, &'a str)>, Exit> {
    let pair = |setting: &'a String| {
        let is_secret = may_be_secret(setting);
        let escaped = print::terminal_safe_text(if is_secret { "…" } else { setting });
        let wrong = || Exit::usage(format!("{escaped}: expected NAME=VALUE"));
        setting.split_once('=').ok_or_else(wrong)
    };
    settings.iter().map(pair).collect()
}

/// Sends a change, with the name of the user who runs this command. Prints the server's warnings.
pub(crate) async fn send_config_change(
    method: &'static str,
    path: &str,
    mut form: Vec<(&str, &str)>,
    expect: Option<u64>,
    service: &ServiceArgs,
) -> Result<Value, Exit> {
    let by = operator_name();
    form.push(("by", &by));
    let request = HttpRequest {
        method,
        form: &form,
        expect,
        ..HttpRequest::get(path)
    };
    let answer = http::send_request(service, &request).await?;
    for warning in array_or_empty(&answer["warnings"]) {
        eprintln!("tenure: warning: {}", safe_json_text(warning));
    }
    Ok(answer)
}

pub(crate) fn print_config_change(changed: &Value) -> Result<(), Exit> {
    print::print_line(format_config_change(changed))
}

/// The number and the hash of a change.
pub(crate) fn format_config_change(changed: &Value) -> String {
    let (change, hash) = (&changed["change"], str_or_empty(&changed["hash"]));
    format!("Change {change} is saved (hash {hash})")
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
    print::print_lines([&cluster, &members_min, location, rights, ""])?;
    TablePrinter::new(MEMBER_COLUMNS)
        .print_page(array_or_empty(&config["members"]).iter().map(member_row))?;
    print::print_line("")?;
    print_zones(config)
}

fn print_zones(config: &Value) -> Result<(), Exit> {
    let zones = array_or_empty(&config["zones"]).iter().map(zone_row);
    TablePrinter::new(["ZONE", "LOCKS", "TICKETS", "SESSIONS", "STATE", "RATE"]).print_page(zones)
}

fn zone_row(zone: &Value) -> [String; 6] {
    let bound = |name: &str| {
        let bound = zone[name].as_u64();
        bound.map_or_else(|| "none".to_owned(), |bound| bound.to_string())
    };
    let state = zone["state"].as_str().unwrap_or("open").to_owned();
    let [locks, tickets, sessions, rate] = ["locks", "tickets", "sessions", "rate"].map(bound);
    [
        safe_json_text(&zone["name"]),
        locks,
        tickets,
        sessions,
        state,
        rate,
    ]
}

/// The columns of [`member_row`].
pub(crate) const MEMBER_COLUMNS: [&str; 7] =
    ["ID", "ROLE", "NEXT", "PEER", "CLIENT", "HTTP", "LOCATION"];

/// The row of a member: its number, its role, its next role, and its addresses.
pub(crate) fn member_row(member: &Value) -> [String; 7] {
    let drains = (member["drains"] == true).then(|| "drains".to_owned());
    let next = drains
        .into_iter()
        .chain(format_planned_role(&member["next"]));
    let [role, peer, client, http, location] =
        ["role", "peer", "client", "http", "location"].map(|name| safe_json_text(&member[name]));
    let (id, next) = (member["id"].to_string(), join_with(next, ", "));
    [id, role, next, peer, client, http, location]
}

/// The planned change of a member's role.
fn format_planned_role(next: &Value) -> Option<String> {
    let role = |name: &str| next[name].as_str();
    match (role("become"), role("ask"), next["make_room_for"].as_u64()) {
        (Some(role), ..) => Some(format!("becomes {role}")),
        (_, Some(role), _) => Some(format!("needs approval as {role}")),
        (.., Some(newcomer)) => Some(format!("to be replaced by {newcomer}")),
        (None, None, None) => next["leave"].is_object().then(|| "leaves".to_owned()),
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
