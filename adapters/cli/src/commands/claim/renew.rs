//! `renew`: renews a lock, changes its mode, or adopts it.

use crate::args::{
    ADVANCED, DryRunArgs, GrantProofArgs, ModeArgs, ServiceOutputArgs, Ttl, parse_duration,
    parse_lock_with_mode, parse_ttl,
};
use crate::commands::claim::explain::print_dry_run;
use crate::commands::claim::grant_proof::{GrantRequest, describe_not_owned, send_with_proof};
use crate::connect::native_client::NOTICE_DELAY;
use crate::output::client_errors::{not_acquired_error, token_request_result};
use crate::output::duration::to_millis;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::grant::{print_conversion, print_grant, print_renewal};
use clap::Args;
use std::time::Duration;
use tenure_client::{Client, ClientRequest, Key, LockSet, Part, Proof, Verify, codes};
use tenure_rt::clock;

/// The arguments of `renew`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  tenure renew deploy/prod --token …                               # restart the ttl
  tenure renew deploy/prod --token … --shared                      # let others share it
  tenure renew deploy/prod --token … --mode exclusive --wait 1m    # hold it alone again
  tenure renew staging/1 --owner ann --ttl 12h                     # extend a booking
  tenure renew staging/1 --owner ann --ttl 1h --shorten            # end it earlier
An upgrade to a stronger mode, and --adopt, print a new token and a new fencing token. Use these from then on.")]
pub(crate) struct RenewArgs {
    #[command(flatten)]
    grant: GrantProofArgs,
    /// New ttl, counted from now; at most 30d. Default: the latest ttl of the lock.
    #[arg(long, short = 't', value_name = "TIME", value_parser = parse_ttl, conflicts_with = "ModeArgs")]
    ttl: Option<Ttl>,
    /// Let the lock expire after --ttl, even if that is earlier than before. Use it to shorten a booking, but not the lock of a running job.
    #[arg(long, requires = "ttl", conflicts_with_all = ["follows", "adopt", "ModeArgs"])]
    shorten: bool,
    /// Take the lock over from another process, and print a new token. Use it in a task that was handed a token: only one process can adopt
    /// it.
    #[arg(long, conflicts_with_all = ["owner", "ttl", "ModeArgs"])]
    adopt: bool,
    /// Like --shorten, but only if this is the number of the last renewal, or 0 if there was none.
    #[arg(long, value_name = "NUMBER", requires = "ttl", help_heading = ADVANCED)]
    follows: Option<u32>,
    #[command(flatten)]
    share: ModeArgs,
    /// Also change the mode of this lock of the same claim, such as shared:queue/in. May be repeated.
    #[arg(long, value_name = "MODE:NAME", value_parser = parse_lock_with_mode, requires = "ModeArgs", help_heading = ADVANCED)]
    and: Vec<Part>,
    /// Wait up to this long if other holders block the new mode. Default: do not wait.
    #[arg(long, short, value_name = "TIME", value_parser = parse_duration, requires = "ModeArgs")]
    wait: Option<Duration>,
    #[command(flatten)]
    trial: DryRunArgs,
    #[command(flatten)]
    view: ServiceOutputArgs,
}

pub(crate) async fn renew(renew: &RenewArgs) -> Result<(), Exit> {
    let send = async |client: &Client, proof| send_renewal(renew, client, proof).await;
    if renew.grant.owner.is_some() && renew.share.mode().is_some() {
        return Err(Exit::usage(
            "a change of the mode needs --token instead of --owner",
        ));
    }
    match send_with_proof(&renew.grant, &renew.view.service, send).await? {
        GrantRequest::Sent => Ok(()),
        GrantRequest::NotOwned { other_holder } => {
            let message = describe_not_owned(&renew.grant, other_holder.as_deref());
            Err(Exit::new(Code::Lost, message))
        }
    }
}

/// Adopts the grant, and prints its new token.
async fn adopt(renew: &RenewArgs, client: &Client, proof: Proof) -> Result<(), Exit> {
    if renew.trial.explain {
        return print_dry_run(client, ClientRequest::Adopt { proof }, renew.view.output).await;
    }
    let adopted = client.adopt(proof).await;
    let guard = token_request_result(client, adopted).await?;
    let grant = guard.grant().clone();
    print_grant(&grant, &guard.leave().text(), renew.view.output)
}

async fn send_renewal(renew: &RenewArgs, client: &Client, proof: Proof) -> Result<(), Exit> {
    if renew.adopt {
        return adopt(renew, client, proof).await;
    }
    if let Some(mode) = renew.share.mode() {
        let key = renew.grant.name.clone();
        let parts = [&[Part { key, mode }], &*renew.and].concat();
        let parts = LockSet::new(parts).map_err(Exit::usage)?;
        return convert_lock_mode(renew, client, proof, parts).await;
    }
    let ttl = match renew.ttl {
        None => None,
        Some(Ttl::Lease(ttl)) => Some(ttl),
        Some(Ttl::None) => {
            let message =
                "a renewal needs a ttl: release the lock, and take it again with --ttl none";
            return Err(Exit::usage(message));
        }
    };
    if renew.trial.explain {
        let ttl_ms = ttl.map(to_millis);
        return print_dry_run(
            client,
            ClientRequest::Renew { proof, ttl_ms },
            renew.view.output,
        )
        .await;
    }
    let renewal = match ttl.filter(|_| renew.shorten) {
        Some(ttl) => client.shorten(proof, ttl).await,
        None => client.renew_following(proof, ttl, renew.follows).await,
    };
    let renewal = token_request_result(client, renewal).await?;
    if renew.shorten && renewal.remaining.is_some() {
        return Err(Exit::refused(
            "the lock was not shortened, because another client renewed it at the same time",
        ));
    }
    print_renewal(&renew.grant.name, &renewal, renew.view.output)?;
    if renew.grant.owner.is_some() && !renew.shorten {
        mention_waiting_claims(client, &renew.grant.name).await;
    }
    Ok(())
}

/// Tells a person who extends a booking that others wait for its end.
async fn mention_waiting_claims(client: &Client, name: &Key) {
    if let Some(Ok(seen)) = clock::timeout(NOTICE_DELAY, client.inspect(name.clone())).await
        && let Some(first) = seen.value.waiters.first()
    {
        let others = match seen.value.waiting - 1 {
            0 => String::new(),
            count => format!(", and {count} more after it"),
        };
        eprintln!(
            "tenure: {} waits for this lock{others}",
            terminal_safe_text(&first.holder)
        );
    }
}

/// Converts the lock. If the claim wants more than it has, it gets a new grant, whose token is
/// printed.
async fn convert_lock_mode(
    renew: &RenewArgs,
    client: &Client,
    proof: Proof,
    parts: LockSet,
) -> Result<(), Exit> {
    let wait = renew.wait.unwrap_or_default();
    let fence = proof.fence;
    let output = renew.view.output;
    let sent = with_lock_of_token(client, &proof, &parts).await?;
    if renew.trial.explain {
        let request = ClientRequest::Convert(proof.convert(sent, to_millis(wait)));
        return print_dry_run(client, request, output).await;
    }
    let converted = client.convert(proof, sent, wait).await;
    if let Some(error) = converted
        .as_ref()
        .err()
        .filter(|error| !error.is(codes::NOT_HELD))
    {
        return Err(not_acquired_error(client, error, None).await);
    }
    match token_request_result(client, converted).await? {
        Some((grant, proof)) => print_grant(&grant, &proof.text(), output),
        None => print_conversion(&parts, fence, output),
    }
}

/// A conversion must begin with the lock that its token fits. If that is not to change, this adds it in
/// its present mode.
async fn with_lock_of_token(
    client: &Client,
    proof: &Proof,
    parts: &LockSet,
) -> Result<LockSet, Exit> {
    if parts.first().key <= proof.key {
        return Ok(parts.clone());
    }
    let key = proof.key.clone();
    let verdict = client
        .verify(Verify::fence(key.clone(), proof.fence))
        .await?;
    let first = verdict.value.held.map(|held| Part {
        key,
        mode: held.mode,
    });
    LockSet::new(Vec::from_iter(parts.iter().cloned().chain(first))).map_err(Exit::usage)
}
