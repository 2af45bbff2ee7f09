//! `tenure work QUEUE -- CMD`: runs a command for one item after another. Each run is that of
//! `tenure lock`, with the item's channel as the lock.

use super::ipc_messages::{CommandResult, CommandStart, RunMode};
use super::lock_holder_process::{self, GuardedCommand};
use super::supervisor_handle::SupervisorHandle;
use super::wrapper_process::{Wrapper, exit_by_signal};
use crate::args::{ServiceArgs, WorkArgs, holder_name};
use crate::commands::queue_items::format_channel;
use crate::connect::native_client::{close_client, connect_client};
use crate::connect::{lock_loss_reason, probe};
use crate::output::client_errors::not_acquired_error;
use crate::output::duration::{format_duration_rounded_up, to_millis};
use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use reason_file::ReasonFile;
use rustix::process::{Pid, Signal};
use std::time::Duration;
use tenure_client::{Client, Error, Failed, ItemGuard, ItemView, TakeRequest, codes};
use tenure_core::base::limits::WAIT_MS_MAX;
use tenure_core::base::time::HostTime;
use tenure_rt::{clock, select};

mod reason_file;

/// The pause before a worker asks again for an item, or whether a server has its report.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// After how many failed commands in a row a worker begins to pause.
const FAILURES_BEFORE_PAUSE: u32 = 5;
const FAILURE_PAUSE_MAX: Duration = Duration::from_secs(10);

/// Runs as the wrapper. Returns the exit status.
pub(super) async fn run_wrapper(work: &WorkArgs) -> Result<u8, Exit> {
    let mut wrapper = Wrapper::new(&work.run, RunMode::Work)?;
    if work.once {
        return wrapper.run().await?.exit_code();
    }
    let mut failures = 0_u32;
    let signal = loop {
        let result = wrapper.run().await?;
        if let Some(signal) = result.stop_signal() {
            break signal;
        }
        if !result.can_repeat() {
            return result.exit_code();
        }
        failures = match result.has_command_failed() {
            true => failures.saturating_add(1),
            false => 0,
        };
        if let Some(pause) = pause_after_failures(failures, work.wait) {
            let time = format_duration_rounded_up(to_millis(pause));
            eprintln!("tenure: {failures} commands failed in a row; the worker pauses for {time}");
            if let Some(signal) = wrapper.pause(pause).await {
                break signal;
            }
        }
    };
    match signal == Signal::INT.as_raw() {
        true => Ok(exit_by_signal(signal)),
        false => Ok(0),
    }
}

/// How long a worker pauses after this many failures in a row. The fault may be its own, such as a
/// full disk, and it would use up the attempts of all items before the other workers get them.
/// A pause beyond `wait` would let failed items become ready again, and keep the worker from exiting.
fn pause_after_failures(failures: u32, wait: Option<Duration>) -> Option<Duration> {
    let doublings = failures.checked_sub(FAILURES_BEFORE_PAUSE)?;
    let pause = Duration::from_secs(2_u64.saturating_pow(doublings));
    let pause = pause
        .min(FAILURE_PAUSE_MAX)
        .min(wait.unwrap_or(Duration::MAX));
    (!pause.is_zero()).then_some(pause)
}

/// Runs as the keeper of one item. Returns the exit status.
pub(super) async fn run_keeper(work: &WorkArgs) -> Result<u8, Exit> {
    lock_holder_process::run_with_supervisor(&work.run, async |wrapper, supervisor| {
        hold_item(work, wrapper, supervisor).await
    })
    .await
}

/// Takes an item, keeps it until the command has ended, and reports the result.
async fn hold_item(
    work: &WorkArgs,
    wrapper: Pid,
    supervisor: &mut SupervisorHandle,
) -> Result<(), Exit> {
    let client = connect_client(&work.run.service)?;
    let holder = work.holder.clone();
    let holder = holder.unwrap_or_else(|| holder_name::for_process(wrapper, work.run.program()));
    let taken = select! { biased;
        taken = wait_for_item(&client, &holder, work) => Some(taken?),
        _ = supervisor.wait_until_finished() => None,
    };
    let Some(mut taken) = taken else {
        close_client(client).await; // ends the wait
        return Ok(());
    };
    // A worker must also run where it can write no file, as in a read-only container.
    let reasons = ReasonFile::create(taken.fence()).ok();
    let start = build_command_start(taken.item(), reasons.as_ref());
    let margin = lock_holder_process::sigterm_margin_for_ttl(work.ttl);
    let mut command = GuardedCommand::start(&mut taken, supervisor, start, margin, &work.run);
    match command.wait().await {
        Ok(result) => {
            let reason = reasons.and_then(|file| file.last_line());
            report_item_result(client, taken, result, reason, work).await
        }
        Err(exit) if command.is_revoked() => {
            report_item_result(client, taken, CommandResult::Cancelled, None, work).await?;
            Err(exit)
        }
        Err(exit) => Err(exit),
    }
}

fn build_take_item_request(client: &Client, work: &WorkArgs) -> TakeRequest {
    let request = client.take(&work.queue).order(work.order).ttl(work.ttl);
    let request = request.tolerates(work.tolerates.clone().unwrap_or_default());
    match &work.selector {
        Some(selector) => request.selector(selector.clone()),
        None => request,
    }
}

/// Waits for an item, also while no server answers.
async fn wait_for_item(client: &Client, holder: &str, work: &WorkArgs) -> Result<ItemGuard, Exit> {
    let request = build_take_item_request(client, work).holder(holder);
    let wait = work
        .wait
        .map(|wait| lock_holder_process::remaining_wait(wait, &work.run));
    let end = wait.map_or(HostTime::MAX, |wait| clock::now().plus(wait));
    let mut has_printed_outage = false;
    loop {
        let wait = end.since(clock::now());
        let wait = wait.min(Duration::from_millis(WAIT_MS_MAX));
        let error = match request.clone().wait(wait).acquire().await {
            Ok(taken) => return Ok(taken),
            Err(error) if clock::now() < end && is_transient_error(&error) => error,
            Err(error) => return Err(not_acquired_error(client, &error, None).await),
        };
        if error.is_no_service() && !std::mem::replace(&mut has_printed_outage, true) {
            report_outage(client, &error, &work.run.service).await?;
        }
        clock::sleep(RETRY_DELAY).await;
    }
}

/// Whether a later request may get an item as it is. The servers cancel a wait whose client was cut off
/// for long, and a zone may be full or closed for a while: neither must end a pool of workers.
fn is_transient_error(error: &Error) -> bool {
    let is_late = matches!(error, Error::Failed(Failed::TooLate)) || error.is(codes::OVER);
    let for_now = [
        codes::NO_ITEM,
        codes::CANCELLED,
        codes::QUOTA,
        codes::ZONE_CLOSED,
    ];
    is_late || error.is_no_service() || for_now.into_iter().any(|code| error.is(code))
}

/// Prints why no server answers. Fails if the worker's credentials have never fitted the servers.
async fn report_outage(client: &Client, error: &Error, service: &ServiceArgs) -> Result<(), Exit> {
    let outage = probe::diagnose_no_service(&error.to_string(), &service.endpoints()).await;
    let has_connected = client.config().is_some();
    if outage.code == Code::NotPermitted && !has_connected {
        return Err(outage);
    }
    eprintln!("tenure: the worker keeps trying, although {outage}");
    Ok(())
}

fn build_command_start(item: &ItemView, reasons: Option<&ReasonFile>) -> CommandStart {
    let path = reasons.map_or_else(|| "/dev/null".into(), ReasonFile::path);
    let variables = [
        ("ITEM_ID", item.id.to_string()),
        ("ITEM_CHANNEL", format_channel(item)),
        ("ITEM_ATTEMPT", item.attempts.to_string()),
        ("ITEM_REASON_FILE", path.display().to_string()),
    ];
    CommandStart {
        environment: variables
            .map(|(name, value)| (name.to_owned(), value))
            .into(),
        input: Some(item.data.to_vec()),
        temporary_directory: reasons.map(|file| file.directory().to_owned()),
    }
}

/// Reports the result of the command. Fails if the item was lost before.
async fn report_item_result(
    client: Client,
    taken: ItemGuard,
    result: CommandResult,
    reason: Option<String>,
    work: &WorkArgs,
) -> Result<(), Exit> {
    let item = taken.item().clone();
    let fence = taken.fence();
    let reported = match result {
        CommandResult::Succeeded => taken.done().await,
        CommandResult::Failed(status) => {
            let reason = match status {
                // What the command wrote until then does not explain this failure.
                None => "the worker was killed".to_owned(),
                Some(_) => {
                    reason.unwrap_or_else(|| format!("{} failed", work.run.program().display()))
                }
            };
            let next = taken.fail_with(&reason, status.map(i32::from)).await;
            next.map(|next| print_failed_attempt(&item, status, next))
        }
        CommandResult::Cancelled | CommandResult::NotStarted | CommandResult::Postponed => {
            taken.release().await.map(|had_ended| {
                if !had_ended {
                    eprintln!(
                        "tenure: {} went back, and counts no attempt",
                        describe_item(&item)
                    );
                }
            })
        }
    };
    let id = item.id;
    let channel = item.channel;
    let lost = match reported {
        Ok(()) => None,
        Err(error) if error.is_no_service() => {
            eprintln!("tenure: no server has the result of item {id} yet: {error}");
            // The client repeats the report as long as it runs.
            let answered = async {
                while client.inspect(channel.clone()).await.is_err() {
                    clock::sleep(RETRY_DELAY).await;
                }
            };
            let waits = matches!(result, CommandResult::Succeeded | CommandResult::Failed(_));
            if waits && clock::timeout(work.ttl, answered).await.is_none() {
                let message = format!("no server got the result of item {id}: it may be repeated");
                return Err(Exit::new(Code::Lost, message));
            }
            None
        }
        Err(error) if error.is(codes::NOT_HELD) => {
            lock_loss_reason::find_loss_reason(&client, channel, fence).await
        }
        Err(error) => return Err(error.into()),
    };
    close_client(client).await;
    let lost = lost.map(|how| format!("item {id} was lost before the command ended: {how}"));
    lost.map_or(Ok(()), |message| Err(Exit::new(Code::Lost, message)))
}

fn print_failed_attempt(item: &ItemView, status: Option<u8>, next: Option<Duration>) {
    let next = match next {
        None => "it has no attempts left".to_owned(),
        Some(Duration::ZERO) => "a push has replaced it".to_owned(),
        Some(pause) => format!(
            "the next one is in {}",
            format_duration_rounded_up(to_millis(pause))
        ),
    };
    let status = status.map(|status| format!(" with exit status {status}"));
    let name = describe_item(item);
    let attempt = item.attempts;
    let status = status.unwrap_or_default();
    eprintln!("tenure: {name} failed in attempt {attempt}{status}; {next}");
}

fn describe_item(item: &ItemView) -> String {
    format!(
        "item {} of {}",
        item.id,
        terminal_safe_text(item.channel.to_string())
    )
}
