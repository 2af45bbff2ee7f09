//! Finds a claim that would wait for the `tenure lock` or `tenure work` under which it runs, or for
//! the job whose token it has in `TENURE_TOKEN`.

use crate::args::{ClaimArgs, ServiceArgs, parse_token};
use crate::commands::claim::acquire::build_lock_request;
use crate::commands::command_line_parser::ambiguity::Ambiguity;
use crate::commands::command_line_parser::typed_line::TypedLine;
use crate::connect::native_client::connect_client;
use crate::output::blockers::split_kept_for;
use crate::output::exit::Exit;
use std::time::Duration;
use tenure_client::{Blocker, Client, Explained, Fence, Mode, Proof, TokenText};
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
    let token = parse_token(&std::env::var("TENURE_TOKEN").unwrap_or_default()).ok();
    if enclosing.is_empty() && token.is_none() {
        return Ok(());
    }
    let client = connect_client(service)?;
    let request = build_lock_request(&client, claim, String::new());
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
    let (by, _) = split_kept_for(&by);
    let own_fence = find_fence_in_zone(&client, token).await;
    let is_of_token = |by: &Blocker| own_fence == Some(by.fence);
    let is_enclosing = |by: &Blocker| {
        let grant = format_grant(service.zone(), by.fence);
        is_of_token(by) || enclosing.split(' ').any(|entry| entry == grant)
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
    let has_token = by.iter().any(is_of_token);
    let unset = if has_token { " -u TENURE_TOKEN" } else { "" };
    let without_claim = match command {
        "lock" => line.wrapped_command(),
        _ if has_token => "printenv TENURE_TOKEN".to_owned(),
        _ => "printenv LOCK_TOKEN".to_owned(),
    };
    let problem = "this claim waits for a lock that is held by the command under which it runs";
    Ambiguity::new(problem.to_owned())
        .reading(
            "wait until that command has ended",
            &format!("env -u {ENCLOSING_LOCKS}{unset} {}", line.to_shell()),
        )
        .reading("use the lock that it holds", &without_claim)
        .report()
}

/// The fence of the token, if it proves a grant here. One of another zone may have the same fence.
async fn find_fence_in_zone(client: &Client, token: Option<TokenText>) -> Option<Fence> {
    let lock = client.find_holder(token?.fence).await.ok()??;
    let verdict = client.verify(Proof::by_text(lock.key, token?)).await.ok()?;
    Some(verdict.value.held?.fence)
}
