//! `acquire`: takes a lock. `lock` and `explain` build their requests in the same way.

use crate::args::{AcquireArgs, AcquireCommandArgs, ClaimArgs, Ttl, holder_name};
use crate::commands::claim::enclosing_locks;
use crate::commands::claim::newest::claim_unless_overtaken;
use crate::commands::claim::pool::find_pool_locks;
use crate::commands::claim::taint_notice::print_taints_while_waiting;
use crate::commands::limit::warn_if_no_limit_applies;
use crate::commands::lock::background_renewal::{WatchedProcess, run_renewer};
use crate::connect::native_client::{NOTICE_DELAY, client_options, close_client};
use crate::output::client_errors::not_acquired_error;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::grant::print_grant;
use crate::output::lock_fields::format_lock_name;
use crate::output::text::join_with;
use tenure_client::{Client, Error, Guard, LockRequest, Mode, Verify};
use tenure_rt::{clock, select};

pub(crate) async fn acquire(args: &AcquireCommandArgs) -> Result<(), Exit> {
    let acquire = &args.acquire;
    if args.attached {
        return run_renewer(acquire).await;
    }
    let watch = |pid| WatchedProcess::open(pid, acquire.claim.ttl);
    let watched = args.while_pid.map(watch).transpose()?;
    if !acquire.wait.is_zero() {
        enclosing_locks::check_wait("acquire", &acquire.claim, &acquire.view.service).await?;
    }
    let client = Client::connect(client_options(
        &acquire.view.service,
        acquire.claim.key.as_ref(),
    ))?;
    let request = build_acquire_request(&client, acquire).await?;
    let claim = request.clone().no_renewal().acquire();
    let newest = args.order.newest.as_ref();
    let claimed = select! { biased;
        exit = wait_for_end_of_job(watched.as_ref()) => Err(exit),
        never = print_taints_while_waiting(request) => match never {},
        claimed = claim_unless_overtaken(&client, newest, &acquire.claim, claim) => claimed,
    };
    let outcome = match claimed {
        Ok(outcome) => outcome,
        Err(exit) => {
            close_client(client).await;
            return Err(exit);
        }
    };
    let guard = report_acquire_result(&client, outcome, &acquire.claim).await?;
    let proof = guard.proof();
    let print = || print_grant(guard.grant(), &proof.text(), acquire.view.output);
    let done = match &watched {
        Some(process) => process.start_renewer(&proof).and_then(|()| print()),
        None => print(),
    };
    match done.is_err() && watched.is_some() {
        true => drop(guard.release().await), // the job has no token, or no renewer
        false => drop(guard.leave()),
    }
    done
}

/// Resolves when the process of `--while` has ended. Never without that option.
async fn wait_for_end_of_job(watched: Option<&WatchedProcess>) -> Exit {
    match watched.map(WatchedProcess::wait_for_exit) {
        None => std::future::pending().await,
        Some(Err(error)) => error.into(),
        Some(Ok(exited)) => {
            let _ = exited.await;
            Exit::new(
                Code::NotAcquired,
                "the process of --while has ended, so the lock was not taken",
            )
        }
    }
}

/// The request of `acquire` and `explain`.
pub(super) async fn build_acquire_request(
    client: &Client,
    acquire: &AcquireArgs,
) -> Result<LockRequest, Exit> {
    let request = build_lock_request(client, &acquire.claim, holder_name::for_parent_process());
    let request = request.await?.wait(acquire.wait);
    Ok(match &acquire.owner {
        Some(owner) => request.owner(owner),
        None => request,
    })
}

/// The request of `lock` and `acquire`. `holder` is the default name.
pub(crate) async fn build_lock_request(
    client: &Client,
    claim: &ClaimArgs,
    holder: String,
) -> Result<LockRequest, Exit> {
    let holder = claim.holder.clone().unwrap_or(holder);
    let mode = claim.share.mode().unwrap_or(Mode::Exclusive);
    let tolerated = claim.tolerates.clone().unwrap_or_default();
    let pool = match &claim.labels {
        Some(labels) => find_pool_locks(client, labels, tolerated.clone()).await?,
        None => Vec::new(),
    };
    let mut pool = pool.into_iter();
    let mut names = claim.names.iter().cloned();
    let request = match (names.next().or_else(|| pool.next()), &claim.limits) {
        (Some(first), None) => client.lock_key(first),
        (Some(first), Some(pairs)) => client.lock_key(first).limits(pairs, claim.limit_permits),
        (None, Some(pairs)) => client.limits(pairs, claim.limit_permits),
        (None, None) => unreachable!("the parser requires a name, labels or limits"),
    };
    let mut request = request.mode(mode).holder(&holder);
    for key in names {
        request = request.and_key(key, mode);
    }
    for part in &claim.and {
        request = request.and_key(part.key.clone(), part.mode);
    }
    request = claim
        .or
        .iter()
        .cloned()
        .chain(pool)
        .fold(request, LockRequest::or_key);
    if claim.overlap {
        request = request.overlapping();
    }
    if let Some(value) = &claim.value {
        request = request.value(value.clone());
    }
    let request = request.lock_delay(claim.lock_delay);
    let request = request.priority(claim.priority);
    let request = match (claim.ttl, claim.expires) {
        (_, Some(after)) => request.expires(after),
        (Ttl::Lease(ttl), None) => request.ttl(ttl),
        (Ttl::None, None) => request.forever(),
    };
    Ok(request.tolerates(tolerated))
}

/// Prints the warnings about a grant, or describes why there is none.
pub(crate) async fn report_acquire_result(
    client: &Client,
    outcome: Result<Guard, Error>,
    claim: &ClaimArgs,
) -> Result<Guard, Exit> {
    match outcome {
        Ok(guard) => {
            for warning in guard.grant().warnings() {
                eprintln!("tenure: warning: {warning}");
            }
            let written_on = guard.grant().key();
            if claim.value.is_some() && !claim.names.contains(written_on) && !claim.and.is_empty() {
                let name = format_lock_name(written_on);
                eprintln!(
                    "tenure: warning: --value was written on {name}, because it sorts first among the locks"
                );
            }
            warn_if_no_limit_applies(client, claim).await;
            Ok(guard)
        }
        Err(error) => {
            let mut exit = not_acquired_error(&error);
            let held = clock::timeout(NOTICE_DELAY, find_held_locks(client, claim, &error)).await;
            if let Some(names) = held.flatten() {
                exit.message += &format!("; held: {names}");
            }
            let ahead =
                clock::timeout(NOTICE_DELAY, find_waiting_writer(client, claim, &error)).await;
            if let Some(writer) = ahead.flatten() {
                exit.message +=
                    &format!("; {writer} waits to write, and later readers wait behind it");
            }
            Err(exit)
        }
    }
}

/// Which of several locks belong to the holders that a refusal names.
async fn find_held_locks(client: &Client, claim: &ClaimArgs, error: &Error) -> Option<String> {
    let keys = Vec::from_iter(
        claim
            .names
            .iter()
            .chain(claim.and.iter().map(|part| &part.key)),
    );
    let holders = &error.rejection().filter(|_| keys.len() > 1)?.by;
    let mut held = Vec::new();
    for key in keys {
        for holder in holders {
            let verdict = client
                .verify(Verify::fence(key.clone(), holder.fence))
                .await;
            if verdict.ok()?.value.held.is_some() {
                held.push(format_lock_name(key));
                break;
            }
        }
    }
    (!held.is_empty()).then(|| join_with(held, ", "))
}

/// The waiting client that kept a reader from a lock which only readers hold.
async fn find_waiting_writer(client: &Client, claim: &ClaimArgs, error: &Error) -> Option<String> {
    let by = &error.rejection()?.by;
    let only_readers = !by.is_empty() && by.iter().all(|by| by.mode == Mode::Shared);
    let is_reader = claim.share.mode() == Some(Mode::Shared);
    let name = claim.names.first().filter(|_| is_reader && only_readers)?;
    let waiters = client.inspect(name.clone()).await.ok()?.value.waiters;
    let writer = waiters.iter().find(|waiter| waiter.mode != Mode::Shared)?;
    Some(terminal_safe_text(&writer.holder))
}
