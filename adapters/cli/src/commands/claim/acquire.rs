//! `acquire`: takes a lock. `lock` and `explain` build their requests in the same way.

use crate::args::{AcquireArgs, AcquireCommandArgs, ClaimArgs, Ttl, holder_name};
use crate::commands::claim::newest::claim_unless_overtaken;
use crate::commands::claim::wait_notices::{
    print_holder_while_waiting, print_refusals_while_waiting,
};
use crate::commands::claim::{booking, enclosing_locks};
use crate::commands::limit::warn_if_no_limit_applies;
use crate::commands::lock::background_renewal::{WatchedProcess, run_renewer};
use crate::commands::lock::exit_by_signal;
use crate::commands::lock::exit_timeout::{enforce_exit_timeout, listen_for_stop_signals};
use crate::connect::native_client::{NOTICE_DELAY, client_options, close_client};
use crate::output::client_errors::not_acquired_error;
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::grant::print_grant;
use crate::output::lock_fields::format_lock_name;
use crate::output::print::OutputFormat;
use crate::output::server_log;
use std::convert::Infallible;
use std::io::{IsTerminal as _, stderr};
use tenure_client::{Client, Error, Guard, LockRequest, Mode};
use tenure_rt::{clock, run_blocking, select};
use tenure_server::console::stderr_writer;

pub(crate) async fn acquire(args: &AcquireCommandArgs) -> Result<(), Exit> {
    let acquire = &args.acquire;
    if args.attached {
        return run_renewer(acquire).await;
    }
    if args.when_free {
        server_log::set_quiet(args.quiet);
        return booking::book_when_free(acquire).await;
    }
    let watch = |pid| WatchedProcess::open(pid, acquire.claim.ttl);
    let watched = args.while_pid.map(watch).transpose()?;
    if !acquire.wait.is_zero() {
        enclosing_locks::check_wait("acquire", &acquire.claim, &acquire.view.service).await?;
    }
    // A blocked message must not keep this thread from withdrawing the claim.
    server_log::start_notice_thread(args.quiet)?;
    let done = acquire_until_signal(args, watched).await;
    stderr_writer::stop_queueing();
    done
}

async fn acquire_until_signal(
    args: &AcquireCommandArgs,
    watched: Option<WatchedProcess>,
) -> Result<(), Exit> {
    let acquire = &args.acquire;
    let client = Client::connect(client_options(
        &acquire.view.service,
        acquire.claim.key.as_ref(),
    ))?;
    let mut signals = listen_for_stop_signals()?;
    enforce_exit_timeout(|| {})?;
    let request = build_acquire_request(&client, acquire);
    let claim = request.clone().no_renewal().acquire();
    let newest = args.order.newest.as_ref();
    let has_terminal = stderr().is_terminal(); // cron would mail a further line
    let has_owner = acquire.owner.is_some();
    let take = async {
        let outcome = select! { biased;
            exit = wait_for_end_of_job(watched.as_ref()) => Err(exit),
            never = print_refusals_while_waiting(request.clone()) => match never {},
            never = print_holder_while_waiting(&client, request.clone(), &acquire.claim), if has_terminal => match never {},
            claimed = claim_unless_overtaken(&client, newest, &acquire.claim, request, claim) => claimed,
        }?;
        Ok::<_, Exit>(report_acquire_result(&client, outcome, &acquire.claim, has_owner).await)
    };
    let taken = select! { biased;
        signal = signals.recv() => Err(signal),
        taken = take => Ok(taken),
    };
    let guard = match taken {
        Ok(Ok(guard)) => guard?,
        Ok(Err(exit)) => {
            close_client(client).await;
            return Err(match exit.code {
                Code::Skipped => Exit::new(Code::NotAcquired, exit),
                _ => exit,
            });
        }
        Err(signal) => match withdraw_and_exit(client, signal).await {},
    };
    let done = select! { biased;
        done = hand_over(&guard, watched.as_ref(), acquire.view.output) => Ok(done),
        signal = signals.recv() => Err(signal),
    };
    let done = match done {
        Ok(done) => done,
        Err(signal) => {
            drop(guard);
            match withdraw_and_exit(client, signal).await {}
        }
    };
    match done.is_err() && watched.is_some() {
        true => drop(guard.release().await), // the job has no token, or no renewer
        false => drop(guard.leave()),
    }
    done
}

/// Starts the renewer of `--while`, and prints the grant.
async fn hand_over(
    guard: &Guard,
    watched: Option<&WatchedProcess>,
    output: OutputFormat,
) -> Result<(), Exit> {
    let proof = guard.proof();
    if let Some(process) = watched {
        process.start_renewer(&proof)?;
    }
    let grant = guard.grant().clone();
    // A full pipe or a stopped terminal blocks the output.
    run_blocking(move || {
        stderr_writer::stop_queueing();
        print_grant(&grant, &proof.text(), output)
    })
    .await?
}

/// Withdraws the claim, also if it was just granted, and ends this process by the signal.
async fn withdraw_and_exit(client: Client, signal: i32) -> Infallible {
    close_client(client).await;
    stderr_writer::flush();
    std::process::exit(exit_by_signal(signal).into())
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
pub(super) fn build_acquire_request(client: &Client, acquire: &AcquireArgs) -> LockRequest {
    let request = build_lock_request(client, &acquire.claim, holder_name::for_parent_process());
    let request = request.wait(acquire.wait);
    match &acquire.owner {
        Some(owner) => request.owner(owner),
        None => request,
    }
}

/// The request of `lock` and `acquire`. `holder` is the default name.
pub(crate) fn build_lock_request(
    client: &Client,
    claim: &ClaimArgs,
    holder: String,
) -> LockRequest {
    let holder = claim.holder.clone().unwrap_or(holder);
    let mode = claim.share.mode().unwrap_or(Mode::Exclusive);
    let mut names = claim.names.iter().cloned();
    let request = match (names.next(), &claim.limits) {
        (Some(first), None) => client.lock_key(first),
        (Some(first), Some(pairs)) => client.lock_key(first).limits(pairs, claim.limit_permits),
        (None, Some(pairs)) => client.limits(pairs, claim.limit_permits),
        (None, None) => {
            let labels = claim.labels.clone();
            client.lock_from_pool(labels.expect("the parser requires a name, labels or limits"))
        }
    };
    let mut request = request.mode(mode).holder(&holder).count(claim.count);
    for key in names {
        request = request.and_key(key, mode);
    }
    for part in &claim.and {
        request = request.and_key(part.key.clone(), part.mode);
    }
    request = claim.or.iter().cloned().fold(request, LockRequest::or_key);
    for names in &claim.require_limit {
        request = request.require_limit(names);
    }
    if claim.overlap {
        request = request.overlapping();
    }
    if let Some(value) = &claim.value {
        request = request.value(value.clone());
    }
    let request = request.lock_delay(claim.lock_delay);
    let request = request.priority(claim.priority).pick(claim.pick);
    let request = match (claim.ttl, claim.expires) {
        (_, Some(after)) => request.expires(after),
        (Ttl::Lease(ttl), None) => request.ttl(ttl),
        (Ttl::None, None) => request.forever(),
    };
    request.tolerates(claim.tolerates.clone().unwrap_or_default())
}

/// Prints the warnings about a grant, or describes why there is none.
pub(crate) async fn report_acquire_result(
    client: &Client,
    outcome: Result<Guard, Error>,
    claim: &ClaimArgs,
    has_owner: bool,
) -> Result<Guard, Exit> {
    match outcome {
        Ok(guard) => {
            for warning in guard.grant().warnings_for(has_owner) {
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
            let mut exit = not_acquired_error(client, &error, Some(&claim.claimed_locks())).await;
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
