//! Before a setting deletes events of the history, says how many, and asks a person at a terminal.

use crate::args::ServiceArgs;
use crate::commands::command_line_parser::ambiguity::is_typed_at_shell;
use crate::connect::http;
use crate::connect::route::Route;
use crate::output::exit::Exit;
use std::io;
use tenure_client::codes;
use tenure_server::bodies::DeletionBody;

/// Says what the settings delete. Returns whether that may be anything.
pub(super) async fn report_deletion(settings: &[(&str, &str)], service: &ServiceArgs) -> bool {
    let mut limits = settings.to_vec();
    limits.retain(|(name, _)| name.trim().starts_with("history_"));
    if limits.is_empty() {
        return false;
    }
    let mut route = Route::new("/v1/server/history-deletion");
    for (name, value) in limits {
        route = route.field(name, value);
    }
    let events = match http::get(service, route).await {
        Ok(DeletionBody { events: 0 }) => return false,
        Ok(DeletionBody { events }) => format!("deletes about {events} events"),
        // The change itself reports a wrong value or a missing permission.
        Err(exit) if is_refused_anyway(&exit) => return false,
        Err(_) => "may delete events".to_owned(),
    };
    eprintln!("tenure: this {events} of the history on every server, and backups do not have them");
    true
}

pub(super) async fn confirm_deletion(
    settings: &[(&str, &str)],
    service: &ServiceArgs,
) -> Result<(), Exit> {
    if !report_deletion(settings, service).await || !is_typed_at_shell() {
        return Ok(());
    }
    eprint!("Delete them? [y/N] ");
    let mut answer = String::new();
    let is_confirmed = io::stdin().read_line(&mut answer).is_ok()
        && ["y", "yes"].contains(&answer.trim().to_lowercase().as_str());
    is_confirmed
        .then_some(())
        .ok_or_else(|| Exit::usage("nothing was changed"))
}

fn is_refused_anyway(exit: &Exit) -> bool {
    let codes = [
        codes::BAD_VALUE,
        codes::UNKNOWN_FIELD,
        codes::FORBIDDEN,
        codes::UNAUTHENTICATED,
    ];
    codes.iter().any(|code| exit.is(*code))
}
