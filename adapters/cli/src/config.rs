//! `config` and `zone`: the configuration that all servers share.

use crate::args::{Config, ConfigVerb, Edit, Output, Service, ZoneSet};
use crate::exit::{Code, Exit};
use crate::print::{self, age, word};
use crate::table::Table;
use crate::verbs::who;
use crate::web::{self, Ask, escaped};
use serde_json::Value;
use tenure_core::values::may_be_secret;

pub(crate) async fn config(config: &Config) -> Result<(), Exit> {
    match &config.verb {
        ConfigVerb::Show { service, print } => {
            let config = web::read_config(service, "/v1/config").await?;
            match print.output {
                Output::Json => print::line(&config.to_string()),
                Output::Table => show(&config),
            }
        }
        ConfigVerb::History { service, print } => {
            let history = web::read_config(service, "/v1/config/history").await?;
            match print.output {
                Output::Json => print::line(&history.to_string()),
                Output::Table => show_history(&history),
            }
        }
        ConfigVerb::Set(edit) => change("PATCH", "/v1/config", edit).await,
    }
}

pub(crate) async fn zone(zone: &ZoneSet) -> Result<(), Exit> {
    let path = format!("/v1/zones/{}", escaped(&zone.name));
    change("PUT", &path, &zone.edit).await
}

/// Sends a change, and prints its number.
pub(crate) async fn change(method: &'static str, path: &str, edit: &Edit) -> Result<(), Exit> {
    let form = pairs(&edit.settings)?;
    let changed = ask(method, path, form, edit.expect, &edit.service).await?;
    print_change(&changed)
}

/// Splits arguments of the form `NAME=VALUE`.
pub(crate) fn pairs<'a>(settings: &'a [String]) -> Result<Vec<(&'a str, &'a str)>, Exit> {
    let pair = |setting: &'a String| {
        let shown = if may_be_secret(setting) {
            "…"
        } else {
            setting
        };
        let message = || format!("{shown}: expected NAME=VALUE");
        let words = setting.split_once('=');
        words.ok_or_else(|| Exit::new(Code::Usage, message()))
    };
    settings.iter().map(pair).collect()
}

/// Sends a change, with the name of the user who runs this command.
pub(crate) async fn ask(
    method: &'static str,
    path: &str,
    mut form: Vec<(&str, &str)>,
    expect: Option<u64>,
    service: &Service,
) -> Result<Value, Exit> {
    let by = who();
    form.push(("by", &by));
    let ask = Ask {
        method,
        path,
        form: &form,
        expect,
        key: None,
        traceparent: None,
        api_key: None,
    };
    web::ask(service, &ask).await
}

pub(crate) fn print_change(changed: &Value) -> Result<(), Exit> {
    let hash = text(&changed["hash"]);
    print::line(&format!("Change {} {hash}", changed["change"]))
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn show(config: &Value) -> Result<(), Exit> {
    let (change, epoch) = (&config["change"], &config["epoch"]);
    let (cluster, hash) = (text(&config["cluster"]), text(&config["hash"]));
    print::line(&format!(
        "cluster {cluster}   change {change} {hash}   epoch {epoch}"
    ))?;
    print::line(&format!("members_min {}", config["members_min"]))?;
    let location = format!("leader_location {}", word(&config["leader_location"]));
    print::line(location.trim_end())?;
    print::line("")?;
    let members = config["members"].as_array().into_iter().flatten();
    let members: Vec<_> = members.map(member_row).collect();
    Table::new(MEMBER).page(&members)?;
    print::line("")?;
    let zones = config["zones"].as_array().into_iter().flatten();
    let zones: Vec<_> = zones.map(zone_row).collect();
    Table::new(["ZONE", "LOCKS", "TICKETS", "SESSIONS", "STATE", "RATE"]).page(&zones)
}

fn zone_row(zone: &Value) -> [String; 6] {
    let bound = |name: &str| {
        let bound = zone[name].as_u64();
        bound.map_or_else(|| "none".to_owned(), |bound| bound.to_string())
    };
    let state = zone["state"].as_str().unwrap_or("open").to_owned();
    let [locks, tickets, sessions, rate] = ["locks", "tickets", "sessions", "rate"].map(bound);
    [word(&zone["name"]), locks, tickets, sessions, state, rate]
}

/// The columns of [`member_row`].
pub(crate) const MEMBER: [&str; 7] = ["ID", "ROLE", "NEXT", "PEER", "CLIENT", "HTTP", "LOCATION"];

/// The row of a member: its number, its role, its next role, and its addresses.
pub(crate) fn member_row(member: &Value) -> [String; 7] {
    let drains = (member["drains"] == true).then(|| "drains".to_owned());
    let next = drains.into_iter().chain(next(&member["next"]));
    let [role, peer, client, http, location] =
        ["role", "peer", "client", "http", "location"].map(|name| word(&member[name]));
    let next = next.collect::<Vec<_>>().join(", ");
    [
        member["id"].to_string(),
        role,
        next,
        peer,
        client,
        http,
        location,
    ]
}

/// The planned change of a member's role.
fn next(next: &Value) -> Option<String> {
    let role = |name: &str| next[name].as_str();
    match (role("become"), role("ask"), next["make_room_for"].as_u64()) {
        (Some(role), ..) => Some(format!("becomes {role}")),
        (_, Some(role), _) => Some(format!("needs approval as {role}")),
        (.., Some(newcomer)) => Some(format!("to be replaced by {newcomer}")),
        (None, None, None) => next["leave"].is_object().then(|| "leaves".to_owned()),
    }
}

fn show_history(history: &Value) -> Result<(), Exit> {
    let past = history["changes"].as_array().into_iter().flatten();
    let past = past.map(|past| {
        let (change, what) = (past["change"].to_string(), past["what"].to_string());
        [change, age(&past["age_ms"]), word(&past["by"]), what]
    });
    Table::new(["CHANGE", "AGO", "BY", "WHAT"]).page(&past.collect::<Vec<_>>())
}
