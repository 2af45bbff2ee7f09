//! Before a setting deletes events of the history, says how many, and asks a person at a terminal.

use crate::args::ServiceArgs;
use crate::commands::command_line_parser::ambiguity::is_typed_at_shell;
use crate::connect::http::{self, percent_encode};
use crate::output::exit::Exit;
use crate::output::text::join_with;
use std::io;
use tenure_client::codes;

/// Says what the settings delete. Returns whether that may be anything.
pub(super) async fn report_deletion(settings: &[(&str, &str)], service: &ServiceArgs) -> bool {
    let limits = settings
        .iter()
        .filter(|(name, _)| name.trim().starts_with("history_"));
    let query = join_with(
        limits.map(|(name, value)| format!("{}={}", percent_encode(name), percent_encode(value))),
        "&",
    );
    if query.is_empty() {
        return false;
    }
    let events = match http::get(service, &format!("/v1/server/history-deletion?{query}")).await {
        Ok(answer) if answer["events"] == 0 => return false,
        Ok(answer) => format!("deletes about {} events", answer["events"]),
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
