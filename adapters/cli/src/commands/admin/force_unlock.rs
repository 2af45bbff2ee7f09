//! `force-unlock` and `revoke`: an operator takes a lock from its holder, at once or after a time.

use crate::args::{DryRunArgs, ServiceOutputArgs, parse_duration, parse_lock_name, parse_number};
use crate::commands::admin::cause_args::CauseArgs;
use crate::commands::claim::explain::print_dry_run;
use crate::connect::native_client::connect_client;
use crate::output::blockers::{format_name, rows_have_users};
use crate::output::client_errors::error_with_holders;
use crate::output::duration::{format_duration_rounded_up, to_millis};
use crate::output::exit::Exit;
use crate::output::lock_fields::format_lock_name;
use crate::output::lock_view;
use crate::output::print::{OutputFormat, print_line, print_lines};
use crate::output::text::utf8_lossy;
use clap::Args;
use serde_json::json;
use std::time::Duration;
use tenure_client::{ClientRequest, Fence, Force, Forced, HolderView, Key, codes};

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

pub(crate) async fn revoke(revoke: &RevokeArgs) -> Result<(), Exit> {
    force_unlock(&revoke.taking, Some(to_millis(revoke.after))).await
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
    let others = held.as_ref().map_or(&[][..], |held| &held.others);
    if taking.trial.explain {
        print_dry_run(&client, ClientRequest::Force(force), output).await?;
        let others =
            lock_view::sibling_locks_line(others).filter(|_| output == OutputFormat::Table);
        return print_lines(others);
    }
    match client.force_unlock(force).await {
        Ok(forced) => {
            print_force_unlock_result(&taking.name, held.as_ref(), &forced, after_ms, output)
        }
        Err(error) if error.is(codes::NOT_LEASED) => {
            Err(Exit::refused(format!("{error}: use `tenure force-unlock`")))
        }
        Err(error) => Err(error_with_holders(&client, &error, None).await),
    }
}

/// Prints a grant that was taken from its holder, or that was revoked and ends after `after_ms`.
fn print_force_unlock_result(
    name: &Key,
    held: Option<&HolderView>,
    forced: &Forced,
    after_ms: Option<u64>,
    output: OutputFormat,
) -> Result<(), Exit> {
    let others = held.map_or(&[][..], |held| &held.others);
    let holder = format_name(&forced.holder, held.filter(|_| rows_have_users()));
    let fence = forced.fence;
    let remaining_ms = forced.remaining.map(to_millis);
    if output == OutputFormat::Json {
        return print_line(json!({
            "lock": name.to_string(),
            "fence": fence.get(),
            "hard": forced.hard,
            "holder": utf8_lossy(&forced.holder),
            "remaining_ms": remaining_ms,
            "others": others.iter().map(ToString::to_string).collect::<Vec<_>>(),
        }));
    }
    let how = if forced.hard { "taken" } else { "revoked" };
    let name = format_lock_name(name);
    print_line(format!("{name}   {how} from {holder}   fence {fence}"))?;
    print_lines(lock_view::sibling_locks_line(others))?;
    if !forced.hard {
        let left = remaining_ms.unwrap_or_default();
        let note = match left > after_ms.unwrap_or_default() {
            true => " (its current lease lasts that long)",
            false => "",
        };
        let left = format_duration_rounded_up(left);
        return print_line(format!(
            "  it ends in {left}, or when its holder releases it{note}"
        ));
    }
    let until = remaining_ms.map(|left| format!("for up to {}", format_duration_rounded_up(left)));
    let until = until.as_deref().unwrap_or("forever");
    print_line(format!(
        "  this client may still rely on the lock {until}: only a system that checks fencing tokens refuses its writes"
    ))
}
