//! `kill`: an operator ends a session, with all its locks and waiting claims.

use crate::args::{DryRunArgs, ServiceOutputArgs, parse_session_id};
use crate::commands::admin::cause_args::CauseArgs;
use crate::connect::native_client::connect_client;
use crate::output::dry_run::print_dry_run_result;
use crate::output::duration::{format_duration_rounded_up, to_millis};
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print::{OutputFormat, print_line};
use crate::output::text::utf8_lossy;
use clap::Args;
use serde_json::{Map, json};
use tenure_client::{Client, ClientRequest, Error, Explained, Killed, Listing, SessionId, codes};
use tenure_core::base::limits::{HOLDERS_SHOWN_MAX, PAGE_MAX};
use tenure_core::query::selector_including_reserved;

/// The arguments of `kill`.
#[derive(Debug, Args)]
pub(crate) struct KillArgs {
    /// Session to end, from `tenure show` or `tenure sessions`.
    #[arg(value_name = "SESSION", value_parser = parse_session_id)]
    session: SessionId,
    /// Confirm that the session should end. The client may keep working: only a system that checks fencing tokens refuses its writes.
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
        return explain_kill(&client, request, kill.view.output).await;
    }
    print_killed_session(&client.kill_session(request).await?, kill.view.output)
}

/// Prints the dry run. That names only a few grants, so this adds the number of locks.
async fn explain_kill(
    client: &Client,
    request: tenure_client::Kill,
    output: OutputFormat,
) -> Result<(), Exit> {
    let session = request.session;
    let explained = client.explain(ClientRequest::Kill(request)).await?.value;
    let count = match &explained {
        Explained::Do { ends } if ends.is_empty() => Some(LockCount::default()),
        Explained::Do { .. } => match count_locks(client, session).await {
            Ok(count) => Some(count),
            Err(error) if error.is(codes::FORBIDDEN) || error.is(codes::BAD_VALUE) => None,
            Err(error) => return Err(error.into()),
        },
        _ => None,
    };
    let Some(LockCount { locks, is_partial }) = count else {
        return print_dry_run_result(client, &explained, None, Map::new(), output).await;
    };
    let name = if is_partial { "locks_min" } else { "locks" };
    let details = Map::from_iter([(name.to_owned(), locks.into())]);
    print_dry_run_result(client, &explained, None, details, output).await?;
    let noun = if locks == 1 { "lock" } else { "locks" };
    let bound = if is_partial { "at least " } else { "" };
    match output {
        OutputFormat::Table if locks > 0 => {
            print_line(format!("The session holds {bound}{locks} {noun}."))
        }
        _ => Ok(()),
    }
}

#[derive(Default)]
struct LockCount {
    locks: u64,
    /// Whether a lock has so many holders that the session may be among those that are not listed.
    is_partial: bool,
}

/// Counts the locks of a session in the list of the zone. Only its own client can read a session.
async fn count_locks(client: &Client, session: SessionId) -> Result<LockCount, Error> {
    let mut count = LockCount::default();
    let mut listing = Listing {
        selector: selector_including_reserved(None),
        limit: PAGE_MAX,
        ..Listing::default()
    };
    loop {
        let page = client.list(listing.clone()).await?.value;
        for lock in &page.locks {
            let is_held = lock
                .holders
                .iter()
                .any(|holder| holder.session == Some(session));
            count.locks += u64::from(is_held);
            count.is_partial |= !is_held && lock.holders.len() >= HOLDERS_SHOWN_MAX;
        }
        match page.locks.last() {
            Some(last) if page.more => listing.go_on_behind(last.key.clone(), last.waiting),
            Some(_) | None => return Ok(count),
        }
    }
}

/// Prints a session that was ended.
fn print_killed_session(killed: &Killed, output: OutputFormat) -> Result<(), Exit> {
    let session = killed.session.to_hex();
    let client = terminal_safe_text(&killed.identifier);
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
