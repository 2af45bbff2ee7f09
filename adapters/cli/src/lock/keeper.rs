//! The process that holds the lock while the command runs.
//!
//! It ends the command before another client can get the lock (rule 39). It runs in its own
//! session, so the terminal cannot stop it. When its standard input ends, the command has ended, or
//! the wrapper was killed.

use super::PASSED_ON;
use super::family::{Descendant, ProcessTree};
use super::messages::{CommandEnd, CommandResult, CommandStart};
use crate::args::{ClaimArgs, LockArgs, RunArgs, Ttl};
use crate::ended;
use crate::exit::{Code, Exit};
use crate::holder;
use crate::lock_commands::{SILENCE, claim, holders, not_acquired, options, proclaim};
use crate::log;
use crate::print::{joined, text};
use rustix::process::{Pid, getpid, getppid, setsid};
use serde_json::json;
use std::convert::Infallible;
use std::future::pending;
use std::io::{self, Write as _};
use std::time::Duration;
use tenure_client::{Client, Explained, Guard, LockRequest, News, SessionOptions, codes};
use tenure_core::limits::WAIT_MS_MAX;
use tenure_core::time::HostTime;
use tenure_rt::signal::Signals;
use tenure_rt::sync::oneshot;
use tenure_rt::{belief, clock, select};
use tenure_server::messages;

/// How long before the lock's deadline the command is asked to end. It is killed at half of this
/// time. For a short ttl the time is a part of the ttl.
const LAST_CALL: Duration = Duration::from_secs(4);
/// If a timer fires this much too late, the process or its machine was suspended.
const STOOD_STILL: Duration = Duration::from_secs(2);
/// How long this process waits at its end for servers that do not answer.
const FAREWELL: Duration = Duration::from_secs(1);
/// How long processes that the command left running may take to end by themselves, and again after
/// they were asked to.
const LEFT_PATIENCE: Duration = Duration::from_secs(1);
/// How often those processes are checked.
const LEFT_INTERVAL: Duration = Duration::from_millis(10);
/// When to check for the first time whether the command runs as another user.
const FIRST_LOOK: Duration = Duration::from_millis(500);

/// Takes the lock, writes the variables for the command to standard output, and keeps the lock
/// until the command has ended.
pub(super) async fn run(lock: &LockArgs) -> Result<u8, Exit> {
    let (wrapper, mut over) = begin(&lock.run)?;
    let client = client_of(lock)?;
    let wait = match lock.try_once {
        true => Duration::ZERO,
        false => lock.wait.unwrap_or(Duration::from_millis(WAIT_MS_MAX)),
    };
    let request = claim(
        &client,
        &lock.claim,
        holder::of(wrapper, lock.run.program()),
    );
    let asked = request.clone().wait(wait);
    let request = match lock.grace {
        Some(_) => request.in_session(),
        None => request,
    };
    let guard = select! { biased;
        never = print_holder(asked, &lock.claim) => match never {},
        guard = request.wait(wait).acquire() => guard.map_err(|error| not_acquired(&error))?,
        _ = over.come() => {
            take_leave(client).await; // leaves the queue
            return Err(Exit::new(Code::NotAcquired, "stopped while waiting for the lock"));
        }
    };
    let mut guard = proclaim(guard, &lock.claim).await?;
    let start = CommandStart::default();
    let mut held = GuardedCommand::start(&mut guard, (wrapper, over), start, margin(lock));
    held.expires = lock.claim.expires.is_some();
    let mut ended = held.run(lock.leave_running).await.map(drop);
    // If an operator revoked the lock, it is released as soon as the command has ended.
    if ended.is_ok() || held.is_wanted_back() {
        ended = ended.and(give_back(guard, client).await);
    }
    ended?;
    messages::flush();
    Ok(0)
}

/// Detaches this process from the terminal, and from signals that are meant for the wrapper.
/// Notices never wait for a full pipe. Returns the wrapper, and the end of its command.
pub(super) fn begin(run: &RunArgs) -> Result<(Pid, Over), Exit> {
    let orphaned = || Exit::system("the process that started this one has ended");
    let wrapper = getppid().ok_or_else(orphaned)?;
    log::begin_notices(run.quiet)?;
    setsid().map_err(io::Error::from)?;
    drop(Signals::listen(PASSED_ON.map(|signal| signal.as_raw()))?);
    Ok((wrapper, Over::attend()))
}

/// Waits for the end of standard input, on which the wrapper reports how the command ended.
pub(super) struct Over {
    come: oneshot::Receiver<CommandEnd>,
    /// `None` until standard input has ended.
    end: Option<CommandEnd>,
}

impl Over {
    fn attend() -> Self {
        let (tell, come) = oneshot::channel();
        std::thread::spawn(move || {
            let told = tell.send(serde_json::from_reader(io::stdin()).unwrap_or_default());
            tracing::debug!(?told, "the command has ended");
        });
        Self { come, end: None }
    }

    pub(super) async fn come(&mut self) -> CommandEnd {
        if self.end.is_none() {
            self.end = Some((&mut self.come).await.unwrap_or_default());
        }
        self.end.unwrap_or_default()
    }
}

/// Lets the client finish its requests. Without a server the caller waits only briefly, and the
/// lock ends with its ttl.
pub(super) async fn take_leave(client: Client) {
    if clock::timeout(FAREWELL, client.finish()).await.is_none() {
        tracing::debug!("no server answered the last requests");
    }
}

/// How long before the deadline the command is asked to end.
fn margin(lock: &LockArgs) -> Duration {
    match (lock.claim.expires, lock.claim.ttl) {
        (Some(ttl), _) | (None, Ttl::Lease(ttl)) => margin_of(ttl.min(lock.grace.unwrap_or(ttl))),
        (None, Ttl::None) => Duration::ZERO,
    }
}

/// How long before the end of a lease with this ttl the command is asked to end.
pub(super) fn margin_of(ttl: Duration) -> Duration {
    LAST_CALL.min(ttl / 4)
}

/// Prints which client holds the lock, if it is not granted soon.
async fn print_holder(request: LockRequest, claim: &ClaimArgs) -> Infallible {
    clock::sleep(SILENCE).await;
    let explain = async |request: LockRequest| request.explain().await.map(|seen| seen.value);
    let Ok(Explained::Wait { by, .. }) = explain(request.clone()).await else {
        return pending().await;
    };
    // Only the refusal of a claim that does not wait names the full limit.
    if claim.limits.is_some()
        && let Ok(Explained::Fail(no)) = explain(request.wait(Duration::ZERO)).await
        && no.code == codes::LIMITED.number
    {
        eprintln!(
            "tenure: waiting for a permit: {}{}",
            no.text,
            holders(&no.by)
        );
    } else if let Some(by) = by.first() {
        let what = match (&*claim.names, &*claim.and, &claim.limits) {
            ([one], [], None) => one.to_string(),
            (_, _, None) => "one of its locks".to_owned(),
            ([], [], Some(_)) => "a permit of a limit".to_owned(),
            (_, _, Some(_)) => "one of its locks or limits".to_owned(),
        };
        let (holder, fence) = (text(&by.holder), by.fence);
        eprintln!("tenure: waiting for {what}, held by {holder} under fence {fence}");
    }
    pending().await
}

/// The client that takes the lock. With `--grace` it has a session, and the lock lives with that.
fn client_of(lock: &LockArgs) -> Result<Client, Exit> {
    let options = options(&lock.run.service, lock.claim.key.as_ref());
    let options = match (lock.grace, lock.claim.ttl) {
        (None, _) => options,
        (Some(_), Ttl::None) => {
            let why = "--grace needs a ttl, and can't be used with --ttl none";
            return Err(Exit::usage(why));
        }
        (grace, Ttl::Lease(ttl)) => options.session(SessionOptions {
            ttl,
            identifier: String::new(),
            one_thread: false,
            grace,
        }),
    };
    Ok(Client::connect(options)?)
}

/// The variable that contains the token, in the command's environment.
const TOKEN: &str = "LOCK_TOKEN";

/// A lock, and the command that runs under it.
pub(super) struct GuardedCommand<'a> {
    guard: &'a mut Guard,
    family: ProcessTree,
    over: Over,
    /// How long before the deadline the command is asked to end.
    margin: Duration,
    /// Whether the lock ends at a fixed time (`--expires`).
    expires: bool,
    is_foreign_told: bool,
}

impl<'a> GuardedCommand<'a> {
    /// Lets the wrapper begin the command, with the variables of the lock besides those of `start`.
    pub(super) fn start(
        guard: &'a mut Guard,
        (wrapper, over): (Pid, Over),
        mut start: CommandStart,
        margin: Duration,
    ) -> Self {
        let token = guard.proof().text().to_string();
        let family = ProcessTree::new(wrapper, getpid(), format!("{TOKEN}={token}"));
        start.environment.extend([
            ("LOCK_NAME".to_owned(), guard.grant().key().to_string()),
            ("LOCK_FENCE".to_owned(), guard.fence().to_string()),
            (TOKEN.to_owned(), token),
        ]);
        let line = json!(start).to_string();
        // If the wrapper is gone, the end of standard input reports that next.
        drop(writeln!(io::stdout(), "{line}"));
        Self {
            guard,
            family,
            over,
            margin,
            expires: false,
            is_foreign_told: false,
        }
    }

    /// Keeps the lock until the command and the processes that it left running have ended. Fails if
    /// the command had to be ended.
    pub(super) async fn run(&mut self, leave_running: bool) -> Result<CommandResult, Exit> {
        let end = self.watch().await?;
        if !(end.nothing_runs || leave_running && self.family.has_wrapper()) {
            self.end_what_is_left().await;
        }
        Ok(end.result)
    }

    /// Whether the lock ends because an operator revoked it, and not because no server answers.
    pub(super) fn is_wanted_back(&self) -> bool {
        matches!(self.guard.news(), News::Revoked { until, last } if until == last)
    }

    /// Waits until the command ends. Ends the command if the lock is lost, or may be lost soon.
    async fn watch(&mut self) -> Result<CommandEnd, Exit> {
        let mut until = self.guard.until();
        let (mut is_revoked, mut look_at) = (false, clock::now().plus(FIRST_LOOK));
        loop {
            let last_call = until.map_or(HostTime::MAX, |until| before(until, self.margin));
            select! { biased;
                end = self.over.come() => return Ok(end),
                news = self.guard.changed() => match news {
                    News::Until(known) => {
                        until = known;
                        self.tell_of_foreign();
                    }
                    News::Revoked { until: known, last } => {
                        until = Some(known);
                        if !std::mem::replace(&mut is_revoked, true) {
                            let left = last.since(belief::now()).as_secs();
                            eprintln!("tenure: an operator revoked the lock: it ends in {left} s");
                        }
                    }
                    News::Jeopardy => eprintln!("tenure: no server answers; the lock may be lost"),
                    News::Lost(loss) => return Err(self.lost(&format!("the lock was lost: {loss}"))),
                },
                () = belief::sleep_until(last_call) => {
                    let late = belief::now().since(last_call);
                    self.family.terminate();
                    let until = until.unwrap_or(HostTime::MAX);
                    select! { biased;
                        _ = self.over.come() => {}
                        () = belief::sleep_until(before(until, self.margin / 2)) => {}
                    }
                    return Err(self.lost(&self.why_ended(late)));
                }
                () = clock::sleep(look_at.since(clock::now())), if look_at < HostTime::MAX => {
                    look_at = HostTime::MAX;
                    self.tell_of_foreign();
                }
            }
        }
    }

    /// The reason why the command was asked to end. `late` is how much too late the timer fired.
    fn why_ended(&self, late: Duration) -> String {
        let why = if self.is_wanted_back() {
            "an operator revoked the lock"
        } else if self.expires {
            "the time of --expires has passed"
        } else if late > STOOD_STILL {
            "this process or its machine was suspended"
        } else {
            "no server answered in time, or the API key or its right was removed"
        };
        format!("{why}; the command was stopped before another client could get the lock")
    }

    /// Kills the command, since its lock is lost or may be.
    fn lost(&self, why: &str) -> Exit {
        let message = match &*self.family.kill() {
            [] => why.to_owned(),
            left => format!(
                "{why}, AND {} STILL RUNS WITHOUT THE LOCK: this process may not end it. {SUDO}",
                joined(left, ", ")
            ),
        };
        Exit::new(Code::Lost, message)
    }

    /// Warns once if this process may have no right to end the command.
    fn tell_of_foreign(&mut self) {
        if !self.is_foreign_told
            && let Some(member) = self.family.foreign()
        {
            self.is_foreign_told = true;
            eprintln!(
                "tenure: {member} runs as another user, so it can't be stopped if the lock is lost. {SUDO}"
            );
        }
    }

    /// Ends the processes that the command left running: they must not go on without the lock.
    /// While the lock is safe, they get time to end by themselves.
    async fn end_what_is_left(&mut self) {
        let until = self.guard.until().unwrap_or(HostTime::MAX);
        let family = &self.family;
        let mut left = Vec::new();
        let ends = async {
            left = left_after(LEFT_PATIENCE, family).await;
            if !left.is_empty() {
                family.terminate();
                left_after(LEFT_PATIENCE, family).await;
            }
        };
        select! { biased;
            _ = self.guard.lost() => {}
            () = belief::sleep_until(before(until, self.margin / 2)) => {}
            () = ends => {}
        }
        let alive = family.kill();
        if !left.is_empty() {
            let names = joined(&left, ", ");
            eprintln!(
                "tenure: stopped processes that the command left running: {names}. --leave-running keeps them"
            );
        }
        if !alive.is_empty() {
            let names = joined(&alive, ", ");
            eprintln!("tenure: the command left {names} running, and this process may not end it");
        }
    }
}

/// Releases the lock. Fails if the lock was lost before.
async fn give_back(guard: Guard, client: Client) -> Result<(), Exit> {
    let (key, fence) = (guard.grant().key().clone(), guard.fence());
    let lost = match guard.release().await {
        Ok(false) => None,
        Ok(true) => ended::how(&client, key, fence).await,
        Err(error) => {
            eprintln!("tenure: the lock was not released: {error}");
            None
        }
    };
    take_leave(client).await; // also closes its session
    let lost = lost.map(|how| format!("the lock was lost before the command ended: {how}"));
    lost.map_or(Ok(()), |why| Err(Exit::new(Code::Lost, why)))
}

const SUDO: &str = "Use `sudo tenure lock … -- CMD`, without sudo in CMD";

/// Waits until no process is left, or `patience` has passed. Returns the remaining processes.
async fn left_after(patience: Duration, family: &ProcessTree) -> Vec<Descendant> {
    let end = clock::now().plus(patience);
    loop {
        let members = family.members();
        if members.is_empty() || clock::now() >= end {
            return members;
        }
        clock::sleep(LEFT_INTERVAL).await;
    }
}

fn before(when: HostTime, margin: Duration) -> HostTime {
    let nanos = u64::try_from(margin.as_nanos()).unwrap_or(u64::MAX);
    HostTime::from_nanos(when.as_nanos().saturating_sub(nanos))
}
