//! `revoke`, `force-unlock`, `kill`: an operator takes locks from their holders.

use crate::args::{
    DryRunArgs, ServiceOutputArgs, parse_duration, parse_lock_name, parse_number, parse_session_id,
};
use crate::commands::acquire::{error_with_holders, operator_name, print_dry_run};
use crate::connect::native_client::connect_client;
use crate::output::exit::Exit;
use crate::output::lock_view;
use crate::output::print::{self, OutputFormat};
use clap::Args;
use std::time::Duration;
use tenure_client::{ClientRequest, Fence, Force, Key, SessionId, codes};

/// The arguments of `revoke`.
#[derive(Debug, Args)]
pub(crate) struct RevokeArgs {
    #[command(flatten)]
    taking: ForceArgs,
    /// Time for the holder to finish. It always keeps the lock until its current lease ends.
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = parse_duration)]
    after: Duration,
}

/// The arguments of commands that take a lock from its holder.
#[derive(Debug, Args)]
pub(crate) struct ForceArgs {
    /// Name of the lock.
    #[arg(value_name = "NAME", value_parser = parse_lock_name)]
    name: Key,
    /// Fencing token of the holder, from `tenure show`. If the lock has changed hands since, nothing happens.
    #[arg(long, value_name = "N", value_parser = parse_number)]
    fence: u64,
    #[command(flatten)]
    cause: CauseArgs,
    #[command(flatten)]
    trial: DryRunArgs,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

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

/// The reason why an operator takes something.
#[derive(Debug, Args)]
struct CauseArgs {
    /// Reason, for the logs and the history.
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// Name of the operator. Default: user, host and process.
    #[arg(long, value_name = "TEXT")]
    by: Option<String>,
}

impl CauseArgs {
    fn to_cause(&self) -> tenure_client::Cause {
        tenure_client::Cause {
            by: self.by.clone().unwrap_or_else(operator_name),
            reason: self.reason.clone(),
        }
    }
}

pub(crate) async fn revoke(revoke: &RevokeArgs) -> Result<(), Exit> {
    force_unlock(&revoke.taking, Some(print::to_millis(revoke.after))).await
}

/// Revokes a lock after `after_ms`, or without that takes it from its holder at once.
pub(crate) async fn force_unlock(taking: &ForceArgs, after_ms: Option<u64>) -> Result<(), Exit> {
    let client = connect_client(&taking.view.service)?;
    let output = taking.view.output;
    let force = Force {
        key: taking.name.clone(),
        fence: Fence::new(taking.fence),
        after_ms,
        cause: taking.cause.to_cause(),
    };
    let seen = client.inspect(taking.name.clone()).await?.value;
    let mut holders = seen.holders.into_iter();
    let held = holders.find(|holder| holder.fence == force.fence);
    let others = held.map_or_else(Vec::new, |held| held.others);
    if taking.trial.explain {
        print_dry_run(&client, ClientRequest::Force(force), output).await?;
        let others =
            lock_view::sibling_locks_line(&others).filter(|_| output == OutputFormat::Table);
        return print::print_lines(others);
    }
    let forced = client.force_unlock(force).await;
    let forced = forced.map_err(|error| match error.is(codes::NOT_LEASED) {
        true => Exit::refused(format!("{error}: use `tenure force-unlock`")),
        false => error_with_holders(&error),
    })?;
    print::print_force_unlock_result(&taking.name, &others, &forced, after_ms, output)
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
    print::print_killed_session(&client.kill_session(request).await?, kill.view.output)
}
