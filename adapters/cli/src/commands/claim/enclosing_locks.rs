//! Finds a claim that would wait for the `tenure lock` or `tenure work` under which it runs.

use crate::args::{ClaimArgs, ServiceArgs};
use crate::commands::claim::acquire::build_lock_request;
use crate::commands::command_line_parser::ambiguity::Ambiguity;
use crate::commands::command_line_parser::typed_line::TypedLine;
use crate::connect::native_client::connect_client;
use crate::output::exit::Exit;
use std::time::Duration;
use tenure_client::{Blocker, Explained, Fence, Mode};
use tenure_core::base::limits::WAIT_MS_MAX;

/// The variable that lists the grants under which a process runs, each as `ZONE:FENCE`.
pub(crate) const ENCLOSING_LOCKS: &str = "TENURE_ENCLOSING_LOCKS";

/// The value of [`ENCLOSING_LOCKS`] for a command that this process runs under a further grant.
pub(crate) fn with_grant(zone: &str, fence: Fence) -> String {
    let outer = std::env::var(ENCLOSING_LOCKS).unwrap_or_default();
    format!("{} {outer}", format_grant(zone, fence))
        .trim_end()
        .to_owned()
}

fn format_grant(zone: &str, fence: Fence) -> String {
    format!("{zone}:{fence}")
}

/// Reports a claim of `command` that cannot be granted before an enclosing command has ended. That
/// is a deadlock, unless the enclosing command does not wait for this one.
pub(crate) async fn check_wait(
    command: &str,
    claim: &ClaimArgs,
    service: &ServiceArgs,
) -> Result<(), Exit> {
    let enclosing = std::env::var(ENCLOSING_LOCKS).unwrap_or_default();
    if enclosing.is_empty() {
        return Ok(());
    }
    let request = build_lock_request(&connect_client(service)?, claim, String::new()).await?;
    let by = match request
        .wait(Duration::from_millis(WAIT_MS_MAX))
        .explain()
        .await
        .map(|seen| seen.value)
    {
        Ok(Explained::Wait { by, .. }) => by,
        Err(error) if error.is_no_service() => return Err(error.into()),
        _ => return Ok(()), // the claim itself reports a refusal
    };
    let is_enclosing = |by: &Blocker| {
        let grant = format_grant(service.zone(), by.fence);
        enclosing.split(' ').any(|it| it == grant)
    };
    // Any other holder may free a permit or an alternative.
    let is_named = claim.or.is_empty() && claim.labels.is_none();
    let must_end = |by: &Blocker| is_named && !matches!(by.mode, Mode::Permits { .. });
    let is_stuck = by.iter().any(|by| is_enclosing(by) && must_end(by))
        || !by.is_empty() && by.iter().all(is_enclosing);
    if !is_stuck {
        return Ok(());
    }
    let line = TypedLine::current(command);
    let without_claim = match command {
        "lock" => line.wrapped_command(),
        _ => "printenv LOCK_TOKEN".to_owned(),
    };
    let problem = "this claim waits for a lock that is held by the command under which it runs";
    Ambiguity::new(problem.to_owned())
        .reading(
            "wait until that command has ended",
            &format!("env -u {ENCLOSING_LOCKS} {}", line.to_shell()),
        )
        .reading("use the lock that it holds", &without_claim)
        .report()
}
