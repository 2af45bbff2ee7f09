//! `--newest NAME=N`: skips a run that a newer one has overtaken.
//!
//! Each run passes its number through the gate of NAME, which refuses lower numbers from then on. Numbers
//! decide and not the order of arrival, so a slow older run cannot push out a newer one.

use crate::args::{ClaimArgs, NewestRun};
use crate::output::exit::{Code, Exit};
use crate::output::lock_fields::format_lock_name;
use std::time::Duration;
use tenure_client::{Client, Error, Explained, Fence, Guard, LockRequest, codes};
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
    let barriers = [codes::TAINTED, codes::FORBIDDEN, codes::ZONE_CLOSED].map(|code| code.number);
    match dry_run.explain().await.map(|seen| seen.value) {
        Ok(Explained::Fail(no)) if barriers.contains(&no.code) => {} // the history counts the refusal of its claim
        Err(error) => return Ok(Err(error)),
        Ok(_) => pass_gate(client, run).await?,
    }
    let mut claim = std::pin::pin!(claim);
    let outcome = select! { biased;
        outcome = &mut claim => outcome,
        newer = wait_for_newer_run(client, run) => {
            // If this fails, as with an older cluster, the claim is withdrawn when it is dropped.
            drop(clock::timeout(CHECK_INTERVAL, client.skip_wait(newer)).await);
            return Err(overtaken_error(run));
        }
    };
    if outcome.is_ok() {
        pass_gate(client, run).await?;
    }
    let has_timed_out = outcome
        .as_ref()
        .is_err_and(|error| error.is(codes::WAIT_TIMEOUT));
    if has_timed_out && find_newer_run(client, run).await.is_some() {
        return Err(overtaken_error(run));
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
async fn wait_for_newer_run(client: &Client, run: &NewestRun) -> Fence {
    loop {
        clock::sleep(CHECK_INTERVAL).await;
        if let Some(newer) = find_newer_run(client, run).await {
            return newer;
        }
    }
}

async fn find_newer_run(client: &Client, run: &NewestRun) -> Option<Fence> {
    let metadata = client.inspect(run.gate.clone()).await.ok()?.value.card?;
    (metadata.gate > run.number).then_some(metadata.gate)
}

fn overtaken_error(run: &NewestRun) -> Exit {
    let gate = format_lock_name(&run.gate);
    let message = format!(
        "skipped: a run of {gate} with a higher number than {} has begun",
        run.number
    );
    Exit::new(Code::Skipped, message)
}
