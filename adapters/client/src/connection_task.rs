//! The task that owns the connection: sockets and timers around the core's client.

use crate::api_key_file::{ApiKeyFile, KeyFuture, wait_until_replaced};
use crate::error::Error;
use crate::latency_probe::LatencyMonitor;
use crate::no_server_detection::UnreachableDetector;
use crate::options::{Endpoints, Options};
use crate::owner_search::OwnerSearch;
use bytes::BytesMut;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::{self, Debug, Formatter};
use std::future::{Future, pending};
use std::io;
use std::pin::Pin;
use std::time::Duration;
use tenure_core::base::ids::{Fence, Seed};
use tenure_core::base::limits::IDENTIFIER_BYTES_MAX;
use tenure_core::base::time::HostTime;
use tenure_core::base::token::{ApiKey, SessionText};
use tenure_core::client::{
    CALLS_MAX, CallId, Client, ClientCall, Failed, GrantEvent, HELD_GRANTS_MAX, Input, LinkId,
    Loss, Output,
};
use tenure_core::config::ConfigVersion;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::{Answer, Grant};
use tenure_core::wire::client::ServerMessage;
use tenure_rt::net::{Dialer, Exchange, Stream};
use tenure_rt::sync::{OwnedSemaphorePermit, mpsc, oneshot, watch};
use tenure_rt::tls::authority_in_api_key;
use tenure_rt::{clock, lease_clock, select, spawn};

/// How many calls may wait for the task. Further calls wait in their callers.
pub(crate) const CALLS_QUEUED_MAX: usize = 1024;
/// The capacity of the task's command queue: the waiting calls, plus one last command of each
/// possible guard and call, so that those always have room.
pub(crate) const MESSAGES_QUEUED_MAX: usize = 2 * (HELD_GRANTS_MAX + CALLS_MAX + CALLS_QUEUED_MAX);
/// How many commands the task takes before it sends anything.
const BATCH_MAX: usize = 256;
/// The state of a grant that this client does not track any more.
const GONE: GrantEvent = GrantEvent::Lost(Loss::Time);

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
    /// The guard of an item was dropped: this request reports the attempt as failed.
    Fail(Fence, Box<ClientRequest>),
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
    pub(crate) grant_events: Vec<watch::Receiver<GrantEvent>>,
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

type ConnectFuture = Pin<Box<dyn Future<Output = io::Result<Stream>> + Send>>;
type SleepFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The caller that waits for the result of a call.
struct CallWaiter {
    answer: oneshot::Sender<Result<CallResult, Failed>>,
    /// The grant that the call releases. Its news channel is dropped after the answer.
    releases: Option<Fence>,
    /// Whether the call waits for events. [`crate::Client::finish`] does not wait for it.
    is_watch: bool,
}

/// The state of the connection.
enum ConnectionState {
    None,
    /// The file of the API key is read before this server is dialed.
    ReadingKey {
        link: LinkId,
        server: usize,
        key: KeyFuture,
    },
    Connecting(LinkId, ConnectFuture),
    Up(LinkId, Box<Stream>),
}

enum WakeReason {
    KeyRead(Option<String>),
    Connected(io::Result<Stream>),
    Exchanged(io::Result<Exchange>),
    Timer,
}

/// The connection and the timer.
struct DriverIo {
    connection: ConnectionState,
    input: BytesMut,
    output: BytesMut,
    timer: SleepFuture,
    timer_at: HostTime,
}

impl DriverIo {
    /// Waits until something happens, or until `wake`. Dropping the future loses nothing: the bytes
    /// are in the buffers, and the timer is kept.
    async fn wait(&mut self, wake: HostTime) -> WakeReason {
        if wake < self.timer_at {
            self.timer_at = wake;
            self.timer = Box::pin(lease_clock::sleep_until_or_clock_step(wake));
        }
        let (input, output) = (&mut self.input, &mut self.output);
        let wire = &mut self.connection;
        let bytes = async move {
            match wire {
                ConnectionState::None => pending().await,
                ConnectionState::ReadingKey { key, .. } => WakeReason::KeyRead(key.await),
                ConnectionState::Connecting(_, connecting) => {
                    WakeReason::Connected(connecting.await)
                }
                ConnectionState::Up(_, stream) => {
                    WakeReason::Exchanged(stream.exchange(input, output).await)
                }
            }
        };
        select! {
            biased;
            woken = bytes => return woken,
            () = &mut self.timer => {}
        }
        (self.timer, self.timer_at) = (Box::pin(pending()), HostTime::MAX);
        WakeReason::Timer
    }
}

struct Driver {
    client: Client,
    endpoints: Endpoints,
    api_key_file: Option<ApiKeyFile>,
    dialer: Dialer,
    latency: LatencyMonitor,
    owner_search: OwnerSearch,
    inbox: mpsc::Receiver<DriverMessage>,
    handles: mpsc::Receiver<Infallible>,
    /// Whether the program waits for the client to end.
    is_finishing: bool,
    unreachable: UnreachableDetector,
    io: DriverIo,
    waiters: BTreeMap<CallId, CallWaiter>,
    guards: BTreeMap<Fence, watch::Sender<GrantEvent>>,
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
    let settings = options.settings;
    if settings.servers == 0 {
        return Err(Error::Options("no endpoints were given"));
    }
    let identifier = settings.session.as_ref().map(|session| &session.identifier);
    if identifier.is_some_and(|identifier| identifier.len() > IDENTIFIER_BYTES_MAX) {
        let message = "the session's identifier is longer than 1 KiB";
        return Err(Error::Options(message));
    }
    let farewell = settings.patience;
    let seed = getrandom::u64().map_err(Error::Random)?;
    let now = lease_clock::now();
    let (ending, ended) = watch::channel(());
    let (teller, config) = watch::channel(None);
    let (teller_of_session, session) = watch::channel(None);
    let api_key_file = options
        .api_key_file
        .map(|path| ApiKeyFile::new(path, &settings.api_key.0, options.key_poll_interval));
    let dialer = options.dialer.protecting(&settings.api_key.0);
    let client = Client::new(settings, Seed::new(seed), now);
    let driver = Driver {
        client: match resumed {
            Some(session) => client.with_resumed_session(session),
            None => client,
        },
        session: teller_of_session,
        is_detached: resumed.is_some(),
        has_left: false,
        shutdown_timeout: farewell,
        unreachable: UnreachableDetector::new(
            options.refusal_timeout,
            options.endpoints.len(),
            now,
        ),
        endpoints: Endpoints::new(options.endpoints),
        api_key_file,
        dialer,
        latency: LatencyMonitor::new(options.measure_every),
        owner_search: OwnerSearch::default(),
        inbox,
        handles,
        is_finishing: false,
        io: DriverIo {
            connection: ConnectionState::None,
            input: BytesMut::new(),
            output: BytesMut::new(),
            timer: Box::pin(pending()),
            timer_at: HostTime::MAX,
        },
        waiters: BTreeMap::new(),
        guards: BTreeMap::new(),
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
    })
}

impl Driver {
    async fn run(mut self) {
        self.step_core(Input::Tick);
        loop {
            self.flush_outputs();
            let is_unused = self.is_finishing && self.is_unused();
            let (inbox, world) = (&mut self.inbox, &mut self.io);
            let way = (&self.dialer, &*self.endpoints.addresses());
            select! {
                biased;
                woken = world.wait(self.client.wake_at()) => self.on_wake(woken),
                command = inbox.recv() => match command {
                    Some(command) => self.on_message_batch(command),
                    None => break,
                },
                () = wait_until_replaced(&mut self.api_key_file) => self.reconnect(),
                measured = self.latency.next_measurement(&mut self.client, way) => self.step_core(measured),
                address = self.owner_search.next_address() => self.on_owner_found(address),
                _ = self.handles.recv(), if is_unused => inbox.close(),
            }
        }
        self.shut_down().await;
    }

    fn on_owner_found(&mut self, address: String) {
        tracing::debug!(%address, "found a server of the group that owns the zone");
        self.endpoints.set_owner(address);
        self.latency.restart();
        self.step_core(Input::OwnerReached);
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
            DriverMessage::Fail(fence, client_request) => {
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

    fn on_link_down(&mut self, link: LinkId) {
        self.io.connection = ConnectionState::None;
        self.step_core(Input::Down { link });
    }

    /// Connects anew, because the client has another API key.
    fn reconnect(&mut self) {
        if let ConnectionState::ReadingKey { link, .. }
        | ConnectionState::Connecting(link, _)
        | ConnectionState::Up(link, _) = self.io.connection
        {
            self.on_link_down(link);
        }
    }

    fn on_key_read(&mut self, api_key: Option<String>) {
        let ConnectionState::ReadingKey { link, server, .. } = self.io.connection else {
            return;
        };
        if let (Some(api_key), Some(file)) = (api_key, &mut self.api_key_file) {
            file.on_key_used(&api_key);
            if let Some(cluster) = authority_in_api_key(&api_key) {
                self.dialer = self.dialer.to_cluster(cluster);
            }
            self.dialer = std::mem::take(&mut self.dialer).protecting(&api_key);
            self.client.use_api_key(ApiKey(api_key));
        }
        self.dial(link, server);
    }

    fn dial(&mut self, link: LinkId, server: usize) {
        let connecting = self.endpoints.dial(&self.dialer, server);
        self.io.connection = ConnectionState::Connecting(link, connecting);
    }

    fn on_connect_result(&mut self, result: io::Result<Stream>) {
        let ConnectionState::Connecting(link, _) = self.io.connection else {
            return;
        };
        match result {
            Ok(stream) => {
                self.io.input.clear();
                self.io.output = self.endpoints.port_probe_bytes().into();
                self.io.connection = ConnectionState::Up(link, Box::new(stream));
                self.step_core(Input::Connected { link });
            }
            Err(error) => {
                tracing::debug!(%error, "a server can't be reached");
                self.on_link_down(link);
                if self
                    .unreachable
                    .on_connect_error(&error, lease_clock::now())
                {
                    self.step_core(Input::NoServer);
                }
            }
        }
    }

    fn on_io_result(&mut self, result: &io::Result<Exchange>) {
        let ConnectionState::Up(link, _) = self.io.connection else {
            return;
        };
        match result {
            Ok(Exchange::Read(_)) => {
                if let Some(server) = self.endpoints.redirect_if_http_port(&self.io.input) {
                    return self.dial(link, server);
                }
                self.unreachable.on_server_answered();
                let bytes = self.io.input.split().freeze();
                self.step_core(Input::Received { link, bytes });
                if self.latency.is_enabled() {
                    self.owner_search
                        .start_if_forwarded(&mut self.client, &self.dialer);
                }
            }
            Ok(Exchange::Written) => {}
            Ok(Exchange::Ended) | Err(_) => {
                tracing::debug!("the connection to a server ended");
                self.on_link_down(link);
            }
        }
    }

    /// Passes an input to the core's client. The time is read after the last byte of the input
    /// arrived (rule 23).
    fn step_core(&mut self, input: Input) {
        self.client
            .step(lease_clock::now(), input, &mut self.outputs);
    }

    /// Sends what the core's client has to send, and handles all its outputs.
    fn flush_outputs(&mut self) {
        self.step_core(Input::Flush);
        while !self.outputs.is_empty() {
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
            Output::Connect { link, server } => {
                match self.api_key_file.as_mut().map(ApiKeyFile::read) {
                    Some(key) => {
                        self.io.connection = ConnectionState::ReadingKey { link, server, key }
                    }
                    None => self.dial(link, server),
                }
            }
            Output::Disconnect { .. } => self.io.connection = ConnectionState::None,
            Output::Send { bytes, .. } => self.io.output.extend_from_slice(&bytes),
            Output::Answer { call, result } => self.complete_call(call, result),
            Output::Grant { fence, news } => self.publish_grant_event(fence, news),
            Output::SessionLost(loss) => {
                tracing::warn!(%loss, "the session was lost, with all its locks");
            }
        }
    }

    fn complete_call(&mut self, call: CallId, result: Result<ServerMessage, Failed>) {
        let Some(waiting) = self.waiters.remove(&call) else {
            return; // a call of the task itself
        };
        let (answer, gives_back) = (waiting.answer, waiting.releases);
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
    fn subscribe_to_grant(&mut self, fence: Fence) -> watch::Receiver<GrantEvent> {
        let validity = self.client.valid_until(fence).filter(|_| !self.has_left);
        let Some(until) = validity else {
            return watch::channel(GONE).1;
        };
        let begin = || watch::channel(GrantEvent::Until(until)).0;
        self.guards.entry(fence).or_insert_with(begin).subscribe()
    }

    fn publish_grant_event(&mut self, fence: Fence, news: GrantEvent) {
        let Some(teller) = self.guards.get(&fence) else {
            return;
        };
        if teller.send(news).is_err() {
            self.release(fence); // all its guards are gone without a command
        } else if matches!(news, GrantEvent::Lost(_)) {
            self.guards.remove(&fence);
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
