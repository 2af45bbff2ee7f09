//! The task that owns the connection: sockets and timers around the core's client.

use crate::error::{Error, id_token_advice};
use crate::options::{Listeners, Options};
use access_warnings::AccessWarnings;
use connection::{Attempt, DriverIo, WakeReason};
use credential_file::{CredentialFile, wait_until_replaced};
use dev_zone::DevZoneFallback;
use dialing::Dialing;
use latency_probe::LatencyMonitor;
use no_server_detection::UnreachableDetector;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::fmt::{self, Debug, Formatter};
use std::pin::Pin;
use std::time::Duration;
use tenure_core::base::ids::{Fence, Seed};
use tenure_core::base::limits::IDENTIFIER_BYTES_MAX;
use tenure_core::base::time::HostTime;
use tenure_core::base::token::SessionText;
use tenure_core::client::{
    CALLS_MAX, CallId, Client, ClientCall, Failed, GrantEvent, HELD_GRANTS_MAX, Input, Loss, Output,
};
use tenure_core::config::ConfigVersion;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::{Answer, Grant};
use tenure_core::wire::client::ServerMessage;
use tenure_rt::sync::{OwnedSemaphorePermit, mpsc, oneshot, watch};
use tenure_rt::{clock, lease_clock, select, spawn};

pub(crate) mod access_warnings;
mod background;
mod connection;
mod credential_file;
mod dev_zone;
mod dialing;
mod latency_probe;
mod no_server_detection;
mod slow_dials;

/// How many calls may wait for the task. Further calls wait in their callers.
pub(crate) const CALLS_QUEUED_MAX: usize = 1024;
/// The capacity of the task's command queue: the waiting calls, plus one last command of each
/// possible guard and call, so that those always have room.
pub(crate) const MESSAGES_QUEUED_MAX: usize = 2 * (HELD_GRANTS_MAX + CALLS_MAX + CALLS_QUEUED_MAX);
/// How many commands the task takes before it sends anything.
pub(crate) const BATCH_MAX: usize = 256;
/// The state of a grant that this client does not track any more.
const GONE: GrantState = GrantState {
    news: GrantEvent::Lost(Loss::Time),
    until: Some(HostTime::ZERO),
};

const NO_CLUSTER_WARNING: &str = "no cluster is configured, so this client uses the server on 127.0.0.1, whose locks may exclude no other machine: set TENURE_ENDPOINTS, or `endpoints` in /etc/tenure/client.toml. If one machine is all you need, set it to 127.0.0.1";

/// What the guards of a grant know.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GrantState {
    pub(crate) news: GrantEvent,
    /// Until when the program may rely on the grant, also in jeopardy. `None` means no limit.
    pub(crate) until: Option<HostTime>,
}

impl GrantState {
    const fn update(&mut self, news: GrantEvent) {
        self.news = news;
        self.until = match news {
            GrantEvent::Until(until) => until,
            GrantEvent::Revoked { until, .. } => Some(until),
            GrantEvent::Jeopardy => self.until,
            GrantEvent::Lost(_) => GONE.until,
        };
    }
}

/// A command from a handle of the client.
#[derive(Debug)]
pub(crate) enum DriverMessage {
    Call {
        call: CallId,
        request: Box<ClientCall>,
        answer: oneshot::Sender<Result<CallResult, Failed>>,
        /// The permit of the call while it waits for the task.
        permit: OwnedSemaphorePermit,
    },
    Abandon(CallId),
    /// A guard was dropped, or the caller of a claim went away before it got the grant.
    Release(Fence),
    /// A guard was dropped whose grant ends by this request instead of a plain release.
    GiveBack(Fence, Box<ClientRequest>),
    /// An event reports a change of this grant, so the client checks it.
    Check(Fence),
    Forget(Fence),
    /// A resumed session has all its guards.
    Resumed,
    /// The client ends and leaves its session open.
    Leave,
    /// The program waits for the client to end, so unused handles do not keep it running.
    Finish,
}

/// A handle of the program on its client. Nothing is sent through it: the task sees when the last
/// one is dropped.
pub(crate) type Handle = mpsc::Sender<Infallible>;

/// The result of a successful call.
#[derive(Debug)]
pub(crate) struct CallResult {
    pub(crate) message: ServerMessage,
    /// The state of each grant in the answer, from this moment on.
    pub(crate) grant_events: Vec<watch::Receiver<GrantState>>,
}

impl CallResult {
    /// The answer of the log to a request that changes something.
    pub(crate) fn into_answer(self) -> Result<Answer, Error> {
        match self.message {
            ServerMessage::Decided { answer, .. } => Ok(answer),
            _ => Err(Error::Confused),
        }
    }
}

/// The grants that an answer contains.
pub(crate) fn grants_in_message(message: &ServerMessage) -> &[Grant] {
    match message {
        ServerMessage::Decided {
            answer: Answer::Granted(grant),
            ..
        } => std::slice::from_ref(grant),
        ServerMessage::SessionContents { contents, .. } => &contents.grants,
        _ => &[],
    }
}

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The caller that waits for the result of a call.
struct CallWaiter {
    answer: oneshot::Sender<Result<CallResult, Failed>>,
    /// The grant that the call releases. Its news channel is dropped after the answer.
    releases: Option<Fence>,
    /// Whether the call waits for events. [`crate::Client::finish`] does not wait for it.
    is_watch: bool,
}

struct Driver {
    client: Client,
    dialing: Dialing,
    credential_file: Option<CredentialFile>,
    latency: LatencyMonitor,
    listeners: Listeners,
    /// Whether the client has yet to find out if it must warn that no cluster is configured.
    has_unchecked_default: bool,
    access_warnings: AccessWarnings,
    dev_zone: Option<DevZoneFallback>,
    zone: watch::Sender<String>,
    inbox: mpsc::Receiver<DriverMessage>,
    handles: mpsc::Receiver<Infallible>,
    /// Whether the program waits for the client to end.
    is_finishing: bool,
    unreachable: UnreachableDetector,
    io: DriverIo,
    waiters: BTreeMap<CallId, CallWaiter>,
    guards: BTreeMap<Fence, watch::Sender<GrantState>>,
    /// The grants that had news after their last guard was dropped.
    unguarded: BTreeSet<Fence>,
    /// Counts down the numbers of the task's own calls, whose answers are ignored.
    internal_call_id: u64,
    outputs: Vec<Output>,
    /// The newest version of the shared configuration.
    config: watch::Sender<Option<ConfigVersion>>,
    session: watch::Sender<Option<SessionText>>,
    /// Whether the locks of the session belong to another client: the session was left, or is not
    /// fully resumed.
    is_detached: bool,
    /// Whether the session was left to another client.
    has_left: bool,
    /// How long the task settles open requests after the program dropped the client.
    shutdown_timeout: Duration,
    /// The number of clock steps after which the task last checked its grants.
    clock_steps: u64,
    /// Dropped when the task ends. The handles wait for that.
    _ended: watch::Sender<()>,
}

/// What the handles see of the client's task.
pub(crate) struct DriverOutputs {
    /// Closed when the task has ended.
    pub(crate) ended: watch::Receiver<()>,
    pub(crate) config: watch::Receiver<Option<ConfigVersion>>,
    pub(crate) session: watch::Receiver<Option<SessionText>>,
    /// Empty for the default zone.
    pub(crate) zone: watch::Receiver<String>,
}

impl Debug for DriverOutputs {
    /// Shows nothing, so that a logged client does not reveal the secret of its session.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("DriverOutputs").finish_non_exhaustive()
    }
}

/// Starts the task of a client. It resumes the given session, or opens one if the options ask for
/// it.
pub(crate) fn start(
    options: Options,
    resumed: Option<SessionText>,
    inbox: mpsc::Receiver<DriverMessage>,
    handles: mpsc::Receiver<Infallible>,
) -> Result<DriverOutputs, Error> {
    let settings = options.core_settings();
    let dialing = Dialing::new(&options);
    check_options(&options, &dialing)?;
    for warning in &options.warnings {
        (options.listeners.on_warning)(warning);
    }
    let farewell = settings.patience;
    let seed = getrandom_v03::u64().map_err(Error::Random)?;
    let now = lease_clock::now();
    let (ending, ended) = watch::channel(());
    let (teller, config) = watch::channel(None);
    let (teller_of_session, session) = watch::channel(None);
    let (teller_of_zone, zone) = watch::channel(settings.zone.clone());
    let dev_zone = DevZoneFallback::new(&options, resumed, Seed::new(!seed));
    let credential_file = CredentialFile::new(&options);
    let io = DriverIo::new(&settings.endpoints, &dialing);
    let mut client = Client::new(settings, Seed::new(seed), now);
    if let Some(members) = options.known_members {
        client.inherit_members(members);
    }
    let driver = Driver {
        client: match resumed {
            Some(session) => client.with_resumed_session(session),
            None => client,
        },
        session: teller_of_session,
        is_detached: resumed.is_some(),
        has_left: false,
        shutdown_timeout: farewell,
        unreachable: UnreachableDetector::new(options.refusal_timeout, now),
        credential_file,
        dialing,
        latency: LatencyMonitor::new(options.measure_every),
        listeners: options.listeners,
        access_warnings: AccessWarnings::for_key(&options.settings.api_key.0),
        has_unchecked_default: options.has_default_endpoints,
        dev_zone,
        zone: teller_of_zone,
        inbox,
        handles,
        is_finishing: false,
        io,
        waiters: BTreeMap::new(),
        guards: BTreeMap::new(),
        unguarded: BTreeSet::new(),
        internal_call_id: u64::MAX,
        outputs: Vec::new(),
        config: teller,
        clock_steps: lease_clock::wall_clock_steps(),
        _ended: ending,
    };
    drop(spawn(driver.run()));
    Ok(DriverOutputs {
        ended,
        config,
        session,
        zone,
    })
}

fn check_options(options: &Options, dialing: &Dialing) -> Result<(), Error> {
    let session = options.settings.session.as_ref();
    let message = if options.settings.endpoints.is_empty() {
        "no endpoints were given"
    } else if session.is_some_and(|session| session.identifier.len() > IDENTIFIER_BYTES_MAX) {
        "the session's identifier is longer than 1 KiB"
    } else if dialing.has_malformed_key() {
        "the API key is not of the form tnr_…_… that `tenure user add` prints: copy it again, or call `Options::api_key_file` for a file"
    } else if dialing.lacks_authority() && options.api_key_file.is_none() {
        id_token_advice().unwrap_or(
            "an https:// address needs an API key, by which the client recognizes the servers: set TENURE_API_KEY, or call `Options::api_key`",
        )
    } else {
        return Ok(());
    };
    Err(Error::Options(message))
}

impl Driver {
    async fn run(mut self) {
        self.step_core(Input::Tick);
        self.ask_about_optional_zone();
        loop {
            self.flush_outputs();
            self.release_unguarded_grants();
            let is_unused = self.is_finishing && self.is_unused();
            let is_connected = self.io.is_connected();
            let inbox = &mut self.inbox;
            select! {
                biased;
                woken = self.io.wait(self.client.wake_at()) => self.on_wake(woken),
                command = inbox.recv() => match command {
                    Some(command) => self.on_message_batch(command),
                    None => break,
                },
                () = wait_until_replaced(&mut self.credential_file) => self.reconnect(),
                measured = self.latency.next_measurement(&mut self.client, &self.dialing), if is_connected => self.step_core(measured),
                _ = self.handles.recv(), if is_unused => inbox.close(),
            }
        }
        self.shut_down().await;
    }

    /// Whether no guard is left, and no call but those that wait for events.
    fn is_unused(&self) -> bool {
        self.guards.is_empty() && self.waiters.values().all(|waiting| waiting.is_watch)
    }

    fn on_wake(&mut self, woken: WakeReason) {
        match woken {
            WakeReason::KeyRead(api_key) => self.on_key_read(api_key),
            WakeReason::Connected(result) => self.on_connect_result(result),
            WakeReason::Exchanged(result) => self.on_io_result(&result),
            WakeReason::Finished(finished) => self.on_background_finished(finished),
            WakeReason::Timer => {
                self.recheck_after_clock_step();
                self.step_core(Input::Tick);
            }
        }
    }

    /// Checks all grants after the wall clock stepped forward: the clock was wrong, or the machine
    /// was suspended.
    fn recheck_after_clock_step(&mut self) {
        let steps = lease_clock::wall_clock_steps();
        if std::mem::replace(&mut self.clock_steps, steps) != steps {
            let fences: Vec<Fence> = self.guards.keys().copied().collect();
            for fence in fences {
                self.step_core(Input::Check { fence });
            }
        }
    }

    /// Takes all commands that are ready, so that they leave in one write.
    fn on_message_batch(&mut self, first: DriverMessage) {
        self.on_message(first);
        for _ in 1..BATCH_MAX {
            match self.inbox.try_recv() {
                Ok(command) => self.on_message(command),
                Err(_) => break,
            }
        }
    }

    fn on_message(&mut self, command: DriverMessage) {
        match command {
            DriverMessage::Call {
                call,
                request,
                answer,
                permit,
            } => {
                drop(permit);
                let gives_back = match &*request {
                    ClientCall::Request(ClientRequest::Transfer { proof, .. }) => Some(proof.fence),
                    ClientCall::Request(client_request) => {
                        client_request.gives_back().map(|proof| proof.fence)
                    }
                    _ => None,
                };
                let waiting = CallWaiter {
                    answer,
                    releases: gives_back,
                    is_watch: matches!(*request, ClientCall::Request(ClientRequest::Watch(_))),
                };
                self.waiters.insert(call, waiting);
                if let Some(fallback) = &mut self.dev_zone {
                    fallback.keep_call(call, &request, &self.waiters);
                }
                self.step_core(Input::Call {
                    call,
                    request: *request,
                });
            }
            DriverMessage::Abandon(call) => {
                self.waiters.remove(&call);
                self.step_core(Input::Abandon { call });
            }
            DriverMessage::Release(fence) => self.release(fence),
            DriverMessage::GiveBack(fence, client_request) => {
                self.end_grant_with_call(fence, ClientCall::Request(*client_request))
            }
            DriverMessage::Check(fence) => self.step_core(Input::Check { fence }),
            DriverMessage::Forget(fence) => {
                self.step_core(Input::Forget { fence });
                self.drop_grant_channel(fence);
            }
            DriverMessage::Resumed => self.is_detached = false,
            DriverMessage::Leave => {
                (self.is_detached, self.has_left) = (true, true);
                for guard in self.guards.values() {
                    guard.send_replace(GONE);
                }
                self.inbox.close(); // commands that are already queued are still taken
            }
            DriverMessage::Finish => self.is_finishing = true,
        }
    }

    /// Releases a grant whose guards are gone.
    fn release(&mut self, fence: Fence) {
        self.end_grant_with_call(fence, ClientCall::Release { fence });
    }

    fn end_grant_with_call(&mut self, fence: Fence, by: ClientCall) {
        if !self.is_detached && self.client.valid_until(fence).is_some() {
            self.start_internal_call(by);
        }
        self.drop_grant_channel(fence);
    }

    /// Removes the news channel of a grant that the client does not track any more.
    fn drop_grant_channel(&mut self, fence: Fence) {
        if self.client.valid_until(fence).is_none() {
            self.guards.remove(&fence);
        }
    }

    /// Makes a call of the task itself.
    fn start_internal_call(&mut self, request: ClientCall) {
        self.internal_call_id -= 1;
        let call = CallId(self.internal_call_id);
        self.step_core(Input::Call { call, request });
    }

    /// Passes an input to the core's client. The time is read after the last byte of the input
    /// arrived (rule 23).
    fn step_core(&mut self, input: Input) {
        self.client
            .step(lease_clock::now(), input, &mut self.outputs);
    }

    /// Sends what the core's client has to send, and handles all its outputs.
    fn flush_outputs(&mut self) {
        let refusal = self.client.take_renewal_refusal();
        self.access_warnings.report(
            self.client.take_key_expiry(),
            refusal.as_deref(),
            &*self.listeners.on_warning,
        );
        if refusal.is_some()
            && let Some(file) = &mut self.credential_file
        {
            file.on_renewal_refused();
        }
        self.step_core(Input::Flush);
        while !self.outputs.is_empty() {
            self.settle_optional_zone();
            let mut outputs = std::mem::take(&mut self.outputs);
            for output in outputs.drain(..) {
                self.on_core_output(output);
            }
            if self.outputs.is_empty() {
                self.outputs = outputs; // keeps the allocation
            } else {
                self.step_core(Input::Flush);
            }
        }
        self.publish_config_version();
        let session = self.client.session();
        self.session
            .send_if_modified(|known| std::mem::replace(known, session) != session);
    }

    fn publish_config_version(&self) {
        let now = self.client.config_version();
        self.config.send_if_modified(|known| {
            let before = std::mem::replace(known, now);
            if let (Some(before), Some(now)) = (before, now)
                && before != now
            {
                tracing::info!(%before, %now, "the shared configuration of the servers changed");
            }
            before != now
        });
    }

    fn on_core_output(&mut self, output: Output) {
        match output {
            Output::Connect {
                link,
                address,
                is_learned,
            } => self.connect(Attempt {
                link,
                address,
                is_learned,
            }),
            Output::Probe { name, group } => self.start_probe(name, group),
            Output::Members(members) => (self.listeners.on_members)(members),
            Output::Disconnect { .. } => self.io.disconnect(),
            Output::Send { bytes, .. } => self.io.send(&bytes),
            Output::Answer { call, result } => self.complete_call(call, result),
            Output::Grant { fence, news } => self.publish_grant_event(fence, news),
            Output::SessionLost(loss) => {
                tracing::warn!(%loss, "the session was lost, with all its locks");
            }
        }
    }

    /// Warns once, before the program acts on the first answer of a server that it has not named.
    fn warn_of_default_endpoints(&mut self, result: &Result<ServerMessage, Failed>) {
        let is_served = match result {
            Ok(_) => true,
            Err(failed) => matches!(failed, Failed::Rejected(no) if no.slot.is_some()),
        };
        if is_served
            && std::mem::take(&mut self.has_unchecked_default)
            && !self.client.is_server_dev()
        {
            (self.listeners.on_warning)(NO_CLUSTER_WARNING);
        }
    }

    fn complete_call(&mut self, call: CallId, result: Result<ServerMessage, Failed>) {
        self.warn_of_default_endpoints(&result);
        if matches!(result, Err(Failed::TimedOut { .. }))
            && let Some(advice) = self.dialing.take_advice()
        {
            (self.listeners.on_warning)(&advice);
        }
        let Some(waiting) = self.waiters.remove(&call) else {
            return; // a call of the task itself
        };
        let answer = waiting.answer;
        let gives_back = waiting.releases;
        if let Some(fence) = gives_back {
            self.drop_grant_channel(fence);
        }
        let grants = result.as_ref().map_or(&[][..], grants_in_message);
        let fences: Vec<Fence> = grants.iter().map(|grant| grant.fence).collect();
        let news = fences
            .iter()
            .map(|fence| self.subscribe_to_grant(*fence))
            .collect();
        let reply = result.map(|message| CallResult {
            message,
            grant_events: news,
        });
        if answer.send(reply).is_err() {
            for fence in fences {
                self.release(fence); // its caller went away
            }
        }
    }

    /// Subscribes to the state of a grant. All guards of a re-entrant grant share one channel.
    fn subscribe_to_grant(&mut self, fence: Fence) -> watch::Receiver<GrantState> {
        let validity = self.client.valid_until(fence).filter(|_| !self.has_left);
        let Some(until) = validity else {
            return watch::channel(GONE).1;
        };
        let news = GrantEvent::Until(until);
        let begin = || watch::Sender::new(GrantState { news, until });
        self.guards.entry(fence).or_insert_with(begin).subscribe()
    }

    fn publish_grant_event(&mut self, fence: Fence, news: GrantEvent) {
        let Some(sender) = self.guards.get(&fence) else {
            return;
        };
        sender.send_modify(|state| state.update(news));
        if matches!(news, GrantEvent::Lost(_)) {
            self.guards.remove(&fence);
        } else if sender.is_closed() {
            self.unguarded.insert(fence);
        }
    }

    /// Releases the grants whose guards are gone without a command. That is known only when the inbox
    /// is empty: a guard's last command may ask to keep the lock, or to end it in another way.
    fn release_unguarded_grants(&mut self) {
        while !self.unguarded.is_empty() && self.inbox.is_empty() {
            for fence in std::mem::take(&mut self.unguarded) {
                if self
                    .guards
                    .get(&fence)
                    .is_some_and(watch::Sender::is_closed)
                {
                    self.release(fence);
                }
            }
            self.flush_outputs();
        }
    }

    /// Ends the session after the program dropped the client, so that its locks are free before
    /// they expire. It releases the locks of guards and learns the outcome of abandoned claims, for
    /// at most [`Options::patience`].
    async fn shut_down(mut self) {
        let timeout = self.shutdown_timeout;
        let finish = async {
            let mut closed = None;
            loop {
                // The session may have been opened meanwhile.
                let session = self.client.session().filter(|_| !self.is_detached);
                if session.is_some() && session != closed {
                    closed = session;
                    self.start_internal_call(ClientCall::CloseSession);
                }
                self.flush_outputs();
                self.release_unguarded_grants();
                if self.client.is_idle() {
                    return;
                }
                let woken = self.io.wait(self.client.wake_at()).await;
                self.on_wake(woken);
            }
        };
        if clock::timeout(timeout, finish).await.is_none() {
            tracing::debug!("no server answered the last requests; the locks end with their ttl");
        }
    }
}
