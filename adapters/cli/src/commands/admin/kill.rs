//! `kill`: an operator ends a session, with all its locks and waiting claims.

use crate::args::{DryRunArgs, ServiceOutputArgs, parse_session_id};
use crate::commands::admin::cause_args::CauseArgs;
use crate::commands::claim::explain::print_dry_run;
use crate::connect::native_client::connect_client;
use crate::output::duration::{format_duration_rounded_up, to_millis};
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, print_line};
use crate::output::text::utf8_lossy;
use clap::Args;
use serde_json::json;
use tenure_client::{ClientRequest, Killed, SessionId};

/// The arguments of `kill`.
#[derive(Debug, Args)]
pub(crate) struct KillArgs {
    /// Session to end, from `tenure show` or `tenure sessions`.
    #[arg(value_name = "SESSION", value_parser = parse_session_id)]
    session: SessionId,
    /// Confirm. The client may go on working: only a system that checks fencing tokens refuses its writes.
    #[arg(long, required = true)]
    force: bool,
    #[command(flatten)]
    cause: CauseArgs,
    #[command(flatten)]
    trial: DryRunArgs,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

pub(crate) async fn kill_session(kill: &KillArgs) -> Result<(), Exit> {
    let client = connect_client(&kill.view.service)?;
    let request = tenure_client::Kill {
        session: kill.session,
        cause: kill.cause.to_cause(),
    };
    if kill.trial.explain {
        return print_dry_run(&client, ClientRequest::Kill(request), kill.view.output).await;
    }
    print_killed_session(&client.kill_session(request).await?, kill.view.output)
}

/// Prints a session that was ended.
fn print_killed_session(killed: &Killed, output: OutputFormat) -> Result<(), Exit> {
    let (session, client) = (
        killed.session.to_hex(),
        terminal_safe_text(&killed.identifier),
    );
    let remaining_ms = to_millis(killed.remaining);
    if output == OutputFormat::Json {
        return print_line(json!({
            "session": session,
            "hard": true,
            "identifier": utf8_lossy(&killed.identifier),
            "remaining_ms": remaining_ms,
        }));
    }
    print_line(format!("session {session}   ended   {client}").trim_end())?;
    print_line(format!(
        "  its client may still rely on its locks for up to {}: only a system that checks fencing tokens refuses its writes",
        format_duration_rounded_up(remaining_ms)
    ))
}
