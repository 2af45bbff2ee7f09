//! `whoami`: the user and the permissions, and which cluster and zone commands reach.

use super::permission_table::print_own_permissions;
use crate::args::{ServiceArgs, ServiceOutputArgs};
use crate::connect::{credentials, http};
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, print_line};
use crate::output::response_reader::Document;
use crate::output::suggested_commands::has_flag;
use serde_json::json;
use tenure_client::settings::Origin;
use tenure_server::bodies::MeBody;

const DEFAULT: &str = "the default";

pub(crate) async fn whoami(view: &ServiceOutputArgs) -> Result<(), Exit> {
    let service = &view.service;
    let answered = http::get::<Document<MeBody>>(service, "/v1/me").await;
    let addresses = service.endpoints();
    let addresses_from = addresses_source(service);
    let zone = match &answered {
        Ok(_) => service.settled_zone().await,
        Err(_) => service.zone().to_owned(),
    };
    let zone_from = zone_source(service, &zone);
    let lines = format!(
        "Addresses: {}\nZone: {}",
        terminal_safe_text(format!("{} (from {addresses_from})", addresses.join(", "))),
        terminal_safe_text(format!("{zone} (from {zone_from})"))
    );
    // Wrong settings are a likely cause.
    let mut me = answered.inspect_err(|_| eprintln!("{lines}"))?;
    if view.output == OutputFormat::Json {
        if let Some(fields) = me.json.as_object_mut() {
            let client = json!({
                "addresses": addresses,
                "addresses_from": addresses_from,
                "zone": zone,
                "zone_from": zone_from,
            });
            fields.insert("client".to_owned(), client);
        }
        return print_line(me);
    }
    print_own_permissions(&me)?;
    print_line(format!("\n{lines}"))
}

fn addresses_source(service: &ServiceArgs) -> String {
    match credentials::settings().addresses_origin() {
        Some(Origin::Login(file) | Origin::Machine(file)) => file.display().to_string(),
        Some(Origin::Arguments) if has_flag("--endpoints") => "--endpoints".to_owned(),
        Some(Origin::Arguments) if service.endpoints.is_empty() => "--root".to_owned(),
        Some(Origin::Arguments) => "TENURE_ENDPOINTS".to_owned(),
        Some(Origin::Variables) => "TENURE_URLS".to_owned(),
        None => DEFAULT.to_owned(),
    }
}

fn zone_source(service: &ServiceArgs, settled_zone: &str) -> String {
    match credentials::settings().zone_origin() {
        _ if service.given_zone().is_some() && has_flag("--zone") => "--zone".to_owned(),
        _ if settled_zone != service.zone() => "the server, which runs with --dev".to_owned(),
        Some(Origin::Login(file) | Origin::Machine(file)) => file.display().to_string(),
        Some(Origin::Arguments | Origin::Variables) => "TENURE_ZONE".to_owned(),
        None => DEFAULT.to_owned(),
    }
}
