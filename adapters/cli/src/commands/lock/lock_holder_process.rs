//! The process that holds the lock while the command runs.
//!
//! It tells the supervisor when to end the command, so that this is gone before another client can
//! get the lock (rule 39), and kills the command itself if the supervisor hangs. It runs in its own
//! session, so the terminal cannot suspend it. It releases the lock when the supervisor reports that
//! no process of the command is left.

use super::ipc_channel::receive_descriptor;
use super::ipc_messages::{CommandResult, CommandStart, DeadlinePassed};
use super::lease_deadline::LeaseDeadline;
use super::min_hold_time::{self, MinHoldTime};
use super::process_tree::descendant_of_other_user;
use super::signal_forwarding;
use super::supervisor::sleep_until;
use super::supervisor_handle::SupervisorHandle;
use crate::args::{LockArgs, RunArgs, Ttl, holder_name, piped_secrets};
use crate::commands::claim::acquire::{build_lock_request, report_acquire_result};
use crate::commands::claim::enclosing_locks::{self, ENCLOSING_LOCKS};
use crate::commands::claim::newest::claim_unless_overtaken;
use crate::commands::claim::wait_notices::{
    print_holder_while_waiting, print_refusals_while_waiting,
};
use crate::connect::native_client::{client_options, close_client};
use crate::connect::{credentials, lock_loss_reason, notes};
use crate::output::exit::{Code, Exit};
use crate::output::server_log;
use crate::output::text::join_with;
use crate::system::set_process_name;
use rustix::process::{Pid, getppid, setsid};
use std::fs::File;
use std::io::{self, BufReader};
use std::time::Duration;
use tenure_client::{Client, Error, GrantEvent, Guard, Loss, SessionOptions, codes};
use tenure_core::base::limits::{TTL_MS_MAX, WAIT_MS_MAX};
use tenure_core::base::time::HostTime;
use tenure_rt::{clock, lease_clock, select};
use tenure_server::console::stderr_writer;

/// How long before the lock's deadline the command is asked to end. It is killed at half of this
/// time. For a short ttl the time is a part of the ttl.
const TERMINATE_MARGIN_MAX: Duration = Duration::from_secs(4);
/// The longest wait of one request.
const WAIT_MAX: Duration = Duration::from_millis(WAIT_MS_MAX);
/// When to check for the first time whether the command runs as another user.
const FIRST_USER_CHECK: Duration = Duration::from_millis(500);

/// Takes the secrets that the wrapper has read from pipes, and its notes. They come first on standard
/// input.
pub(super) fn receive_secrets_and_notes() -> io::Result<()> {
    let receive = || -> io::Result<File> {
        let file = receive_descriptor(io::stdin())?;
        Ok(file.ok_or(io::ErrorKind::UnexpectedEof)?.into())
    };
    piped_secrets::import(serde_json::from_reader(BufReader::new(receive()?))?);
    notes::import(receive()?)
}

/// Runs as the keeper of `tenure lock`. Returns the exit status.
pub(super) async fn run(lock: &LockArgs) -> Result<u8, Exit> {
    run_with_supervisor(&lock.run, async |wrapper, supervisor| {
        hold_lock(lock, wrapper, supervisor).await
    })
    .await
}

/// Starts the supervisor, detaches this process from the terminal and from signals that are meant
/// for the command, and runs `hold` with the wrapper's number. Notices never wait for a full pipe.
pub(super) async fn run_with_supervisor(
    run: &RunArgs,
    hold: impl AsyncFnOnce(Pid, &mut SupervisorHandle) -> Result<(), Exit>,
) -> Result<u8, Exit> {
    let signals = signal_forwarding::listen_for_forwarded()?;
    set_process_name("lock-keeper");
    let orphaned = || Exit::system("the process that started this one has ended");
    let wrapper = getppid().ok_or_else(orphaned)?;
    let mut supervisor = SupervisorHandle::spawn(&run.command, signals)?;
    setsid().map_err(io::Error::from)?;
    server_log::start_notice_thread(run.quiet)?;
    let held = hold(wrapper, &mut supervisor).await;
    supervisor.close().await?;
    held?;
    stderr_writer::flush();
    Ok(0)
}

/// Takes the lock, and keeps it until the command has ended.
async fn hold_lock(
    lock: &LockArgs,
    wrapper: Pid,
    supervisor: &mut SupervisorHandle,
) -> Result<(), Exit> {
    let holder = holder_name::for_process(wrapper, lock.run.program());
    let client = connect(lock, lock.claim.holder.as_ref().unwrap_or(&holder))?;
    let wait = match (lock.try_once, lock.wait) {
        (true, _) => Duration::ZERO,
        (false, Some(wait)) => remaining_wait(wait, &lock.run),
        (false, None) => Duration::MAX,
    };
    let mut request = build_lock_request(&client, &lock.claim, holder);
    if let Some(time) = lock.at_least {
        request = request.ttl(min_hold_time::effective_ttl(time, lock.claim.ttl)?);
    }
    let dry_run = request.clone().wait(wait.min(WAIT_MAX));
    let request = match lock.grace {
        Some(_) => request.in_session(),
        None => request,
    };
    // The closure owns the request, whose handle of the client would keep that from finishing.
    let claim = claim_within(wait, async move |wait| {
        request.clone().wait(wait).acquire().await
    });
    let claimed = select! { biased;
        never = print_refusals_while_waiting(dry_run.clone()) => match never {},
        never = print_holder_while_waiting(&client, dry_run.clone(), &lock.claim) => match never {},
        claimed = claim_unless_overtaken(&client, lock.order.newest.as_ref(), &lock.claim, dry_run, claim) => claimed.map(Some),
        result = supervisor.wait_until_finished() => match result {
            Ok(CommandResult::Postponed) => Ok(None),
            _ => Err(Exit::new(Code::NotAcquired, "stopped while waiting for the lock")),
        },
    };
    let Ok(Some(outcome)) = claimed else {
        close_client(client).await; // leaves the queue
        return claimed.map(drop);
    };
    let min_hold = lock.at_least.map(MinHoldTime::from_now);
    if outcome
        .as_ref()
        .is_err_and(|error| is_skipped_quietly(lock, error))
    {
        return Err(Exit::new(Code::NotAcquired, ""));
    }
    let mut guard = report_acquire_result(&client, outcome, &lock.claim, false).await?;
    let start = CommandStart::default();
    let mut command = GuardedCommand::start(
        &mut guard,
        supervisor,
        start,
        sigterm_margin(lock),
        &lock.run,
    );
    command.expires = lock.claim.expires.is_some();
    let result = command.wait().await;
    if command.was_killed && !lock.claim.lock_delay.is_zero() {
        // Its writes may still arrive. A release would skip the delay, and so would closing the session.
        std::mem::forget(client);
        guard.leave();
        return result.map(drop);
    }
    // If an operator revoked the lock, it is released as soon as the command has ended.
    if result.is_err() && !command.is_revoked() {
        return result.map(drop);
    }
    let is_revoked = matches!(guard.news(), GrantEvent::Revoked { .. });
    let has_run = !matches!(
        result,
        Ok(CommandResult::Postponed | CommandResult::NotStarted)
    );
    result.and(release(guard, client, min_hold.filter(|_| has_run && !is_revoked)).await)
}

/// Calls `claim` with as many waits in a row as it takes to fill `wait`.
async fn claim_within<T>(
    mut wait: Duration,
    claim: impl AsyncFn(Duration) -> Result<T, Error>,
) -> Result<T, Error> {
    loop {
        match claim(wait.min(WAIT_MAX)).await {
            Err(error) if wait > WAIT_MAX && error.is(codes::WAIT_TIMEOUT) => wait -= WAIT_MAX,
            outcome => return outcome,
        }
    }
}

/// Whether a quiet cron job is skipped. It has no message then, since cron would mail it.
fn is_skipped_quietly(lock: &LockArgs, error: &Error) -> bool {
    lock.at_least.is_some() && lock.run.quiet && (error.is(codes::HELD) || error.is(codes::LIMITED))
}

/// What is left of `--wait` after the wrapper was suspended. A wait that has passed still ends as a
/// wait, with its own exit code.
pub(super) fn remaining_wait(wait: Duration, run: &RunArgs) -> Duration {
    let remaining = wait.saturating_sub(Duration::from_millis(run.waited_ms));
    remaining.max(wait.min(Duration::from_millis(1)))
}

/// How long before the deadline the command is asked to end.
fn sigterm_margin(lock: &LockArgs) -> Duration {
    match (lock.claim.expires, lock.claim.ttl) {
        (Some(ttl), _) | (None, Ttl::Lease(ttl)) => {
            sigterm_margin_for_ttl(ttl.min(lock.grace.unwrap_or(ttl)))
        }
        (None, Ttl::None) => Duration::ZERO,
    }
}

/// How long before the end of a lease with this ttl the command is asked to end.
pub(super) fn sigterm_margin_for_ttl(ttl: Duration) -> Duration {
    TERMINATE_MARGIN_MAX.min(ttl / 4)
}

/// The client that takes the lock. With `--grace` it has a session, and the lock lives with that.
fn connect(lock: &LockArgs, holder: &str) -> Result<Client, Exit> {
    let options = client_options(&lock.run.service, lock.claim.key.as_ref());
    let options = match (lock.grace, lock.claim.ttl) {
        (None, _) => options,
        (Some(_), Ttl::None) => {
            let message = "--grace cannot be used with --ttl none";
            return Err(Exit::usage(message));
        }
        (Some(_), Ttl::Lease(ttl)) if ttl > Duration::from_millis(TTL_MS_MAX) => {
            return Err(Exit::usage("with --grace, the maximum of --ttl is 24h"));
        }
        (grace, Ttl::Lease(ttl)) => options.session(SessionOptions {
            ttl,
            identifier: holder.to_owned(),
            one_thread: false,
            grace,
        }),
    };
    Ok(Client::connect(options)?)
}

/// A lock, and the command that runs under it.
pub(super) struct GuardedCommand<'a> {
    guard: &'a mut Guard,
    supervisor: &'a mut SupervisorHandle,
    /// How long before the end of the lease the command is asked to end.
    margin: Duration,
    deadline: LeaseDeadline,
    /// Whether the lock ends at a fixed time (`--expires`).
    expires: bool,
    /// Whether the command got SIGKILL at the deadline.
    was_killed: bool,
    has_warned_of_other_user: bool,
}

impl<'a> GuardedCommand<'a> {
    /// Lets the command start, with the variables of the lock besides those of `start`.
    pub(super) fn start(
        guard: &'a mut Guard,
        supervisor: &'a mut SupervisorHandle,
        mut start: CommandStart,
        margin: Duration,
        run: &RunArgs,
    ) -> Self {
        let enclosing = enclosing_locks::with_grant(run.service.zone(), guard.fence());
        let names = join_with(guard.grant().parts.iter().map(|part| &part.key), "\n");
        start.environment.extend([
            (ENCLOSING_LOCKS.to_owned(), enclosing),
            ("LOCK_NAME".to_owned(), guard.grant().key().to_string()),
            ("LOCK_NAMES".to_owned(), names),
            ("LOCK_FENCE".to_owned(), guard.fence().to_string()),
            ("LOCK_TOKEN".to_owned(), guard.proof().text().to_string()),
        ]);
        let deadline = LeaseDeadline::new(guard.until(), margin);
        supervisor.start_command(start, deadline);
        Self {
            guard,
            supervisor,
            margin,
            deadline,
            expires: false,
            was_killed: false,
            has_warned_of_other_user: false,
        }
    }

    /// Whether the lock ends because an operator revoked it, and not because no server answers.
    pub(super) fn is_revoked(&self) -> bool {
        matches!(self.guard.news(), GrantEvent::Revoked { until, last } if until == last)
    }

    /// Waits until all processes of the command have ended. Ends them and fails if the lock is lost,
    /// or may be lost soon.
    pub(super) async fn wait(&mut self) -> Result<CommandResult, Exit> {
        let mut has_announced_revocation = false;
        let mut check_user_at = clock::now().plus(FIRST_USER_CHECK);
        self.was_killed = loop {
            select! { biased;
                finished = self.supervisor.wait_until_finished() => match finished {
                    Ok(result) => return Ok(result),
                    Err(DeadlinePassed { was_killed }) => break was_killed,
                },
                news = self.guard.changed() => match news {
                    GrantEvent::Until(until) => {
                        self.set_lease_end(until);
                        self.warn_if_unkillable();
                    }
                    GrantEvent::Revoked { until, last } => {
                        self.set_lease_end(Some(until));
                        if !std::mem::replace(&mut has_announced_revocation, true) {
                            let left = last.since(lease_clock::now()).as_secs();
                            eprintln!("tenure: an operator revoked the lock: it ends in {left} s");
                        }
                    }
                    GrantEvent::Jeopardy if credentials::has_sign_in_expired() => eprintln!("tenure: the sign-in has expired; the lock may be lost"),
                    GrantEvent::Jeopardy => eprintln!("tenure: no server answers; the lock may be lost"),
                    GrantEvent::Lost(loss) => {
                        // After a pause, this news can arrive before the timer below fires.
                        self.was_killed = loss == Loss::Time;
                        return Err(self.kill_after_lock_loss(format!("the lock was lost: {loss}")).await);
                    }
                },
                () = lease_clock::sleep_until(self.deadline.kill_at()) => break true,
                () = sleep_until(check_user_at) => {
                    check_user_at = HostTime::MAX;
                    self.warn_if_unkillable();
                }
            }
        };
        Err(self.kill_after_lock_loss(self.termination_reason()).await)
    }

    fn set_lease_end(&mut self, lease_end: Option<HostTime>) {
        self.deadline = LeaseDeadline::new(lease_end, self.margin);
        self.supervisor.set_deadline(self.deadline);
    }

    /// The reason why the deadline has passed.
    fn termination_reason(&self) -> String {
        let reason = if self.is_revoked() {
            "an operator revoked the lock"
        } else if self.expires {
            "the time of --expires has passed"
        } else if credentials::has_sign_in_expired() {
            "the sign-in has expired, so the lock could not be renewed"
        } else if self.deadline.has_lease_ended() {
            "this process or its machine was suspended"
        } else {
            "no server answered in time, or the API key or its permission was removed"
        };
        let outcome = match self.deadline.has_lease_ended() {
            true => "the command was stopped, but another client may have got the lock first",
            false => "the command was stopped before another client could get the lock",
        };
        format!("{reason}; {outcome}")
    }

    async fn kill_after_lock_loss(&mut self, reason: String) -> Exit {
        let message = match &*self.supervisor.kill_command().await {
            [] => reason,
            left => format!(
                "{reason}, AND {} STILL RUNS WITHOUT THE LOCK: this process may not end it. {SUDO_ADVICE}",
                join_with(left, ", ")
            ),
        };
        Exit::new(Code::Lost, message)
    }

    /// Warns once if this process may have no right to end the command.
    fn warn_if_unkillable(&mut self) {
        if !self.has_warned_of_other_user
            && let Some(process) = descendant_of_other_user()
        {
            self.has_warned_of_other_user = true;
            eprintln!(
                "tenure: {process} runs as another user, so it can't be stopped if the lock is lost. {SUDO_ADVICE}"
            );
        }
    }
}

/// Releases the lock. Fails if it was lost before.
async fn release(guard: Guard, client: Client, min_hold: Option<MinHoldTime>) -> Result<(), Exit> {
    let key = guard.grant().key().clone();
    let fence = guard.fence();
    let had_ended = match min_hold.filter(|hold| !hold.has_passed()) {
        None => guard.release().await,
        Some(min_hold) => min_hold.release(guard, &client).await,
    };
    let lost = match had_ended {
        Ok(false) => None,
        Ok(true) => lock_loss_reason::find_loss_reason(&client, key, fence).await,
        Err(error) => {
            eprintln!("tenure: the lock was not released: {error}");
            None
        }
    };
    close_client(client).await; // also closes its session
    let lost = lost.map(|how| format!("the lock was lost before the command ended: {how}"));
    lost.map_or(Ok(()), |reason| Err(Exit::new(Code::Lost, reason)))
}

const SUDO_ADVICE: &str = "Use `sudo tenure lock … -- CMD`, without sudo in CMD";

#[cfg(test)]
mod tests {
    use super::{Duration, Error, WAIT_MAX, claim_within, codes};
    use std::cell::Cell;
    use tenure_client::{Failed, Rejection};

    fn timeout() -> Error {
        Error::Failed(Failed::Rejected(Rejection {
            code: codes::WAIT_TIMEOUT.number,
            retryable: true,
            outcome: codes::Outcome::NotApplied,
            hard: false,
            text: String::new(),
            by: Vec::new(),
            slot: None,
        }))
    }

    /// Whether a claim gets a lock that is free only after two of the longest waits.
    fn is_granted_at_the_third_request(wait: Duration) -> bool {
        let requests = Cell::new(0);
        let claim = async |wait| {
            assert_eq!(wait, WAIT_MAX);
            match requests.replace(requests.get() + 1) {
                2 => Ok(()),
                _ => Err(timeout()),
            }
        };
        let outcome = tenure_rt::block_on(claim_within(wait, claim));
        outcome.expect("the runtime starts").is_ok()
    }

    #[test]
    fn a_wait_without_end_outlasts_the_longest_request() {
        assert!(is_granted_at_the_third_request(Duration::MAX));
        assert!(!is_granted_at_the_third_request(WAIT_MAX));
    }
}
