//! `--newest NAME=N`: skips a run that a newer one has overtaken.
//!
//! Each run passes its number through the gate of NAME, which refuses lower numbers from then on. Numbers
//! decide and not the order of arrival, so a slow older run cannot push out a newer one.

use crate::args::{ClaimArgs, NewestRun};
use crate::output::exit::{Code, Exit};
use crate::output::lock_fields::format_lock_name;
use std::time::Duration;
use tenure_client::{Client, Error, Explained, Failed, Guard, LockRequest, codes};
use tenure_rt::{clock, select};

/// How often a waiting run reads the gate.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Runs `claim`, unless a newer run has come before its grant. Then the claim is withdrawn or released.
pub(crate) async fn claim_unless_overtaken(
    client: &Client,
    newest: Option<&NewestRun>,
    args: &ClaimArgs,
    dry_run: LockRequest,
    claim: impl Future<Output = Result<Guard, Error>>,
) -> Result<Result<Guard, Error>, Exit> {
    let Some(run) = newest else {
        return Ok(claim.await);
    };
    if args.named_locks().contains(&&run.gate) {
        return Err(Exit::usage(
            "--newest needs another name than the lock, whose fencing tokens could close that gate",
        ));
    }
    // A run that may not begin must not overtake others. One that only finds the lock taken does.
    let barriers = [codes::TAINTED, codes::FORBIDDEN, codes::ZONE_CLOSED].map(|it| it.number);
    match dry_run.explain().await.map(|seen| seen.value) {
        Ok(Explained::Fail(no)) if barriers.contains(&no.code) => {
            return Ok(Err(Failed::Rejected(no).into()));
        }
        Err(error) => return Ok(Err(error)),
        Ok(_) => pass_gate(client, run).await?,
    }
    let outcome = select! { biased;
        outcome = claim => outcome,
        () = wait_for_newer_run(client, run) => return Err(overtaken_error(run)),
    };
    if outcome.is_ok() {
        pass_gate(client, run).await?;
    }
    Ok(outcome)
}

async fn pass_gate(client: &Client, run: &NewestRun) -> Result<(), Exit> {
    match client.pass(run.gate.clone(), run.number).await {
        Err(error) if error.is(codes::FENCE_BEHIND) => Err(overtaken_error(run)),
        Err(error) if error.is(codes::NOT_HELD) => Err(Exit::usage(
            "the number of --newest is too high: it must be below the fencing tokens of the zone",
        )),
        passed => Ok(passed?),
    }
}

/// A read that fails is no reason to give up: the gate is checked again after the grant.
async fn wait_for_newer_run(client: &Client, run: &NewestRun) {
    loop {
        clock::sleep(CHECK_INTERVAL).await;
        let seen = client.inspect(run.gate.clone()).await.ok();
        let metadata = seen.and_then(|seen| seen.value.card);
        if metadata.is_some_and(|metadata| metadata.gate > run.number) {
            return;
        }
    }
}

fn overtaken_error(run: &NewestRun) -> Exit {
    let gate = format_lock_name(&run.gate);
    let message = format!(
        "skipped: a run of {gate} with a higher number than {} has begun",
        run.number
    );
    Exit::new(Code::Skipped, message)
}
