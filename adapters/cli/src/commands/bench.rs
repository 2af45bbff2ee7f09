//! `tenure bench`: measures how many locks a second clients can take, and how long each takes.
//!
//! One cycle is an acquire and a release, each with its answer. By default the bench starts its own
//! servers, on loopback with files on this disk. Their processes end with this one.

mod catchup;
mod compare;
mod etcd;
mod failover;
mod foreign_cluster;
mod grpc_client;
mod http_client;
mod local_cluster;
mod native_client;
mod paired_runs;
mod pipeline;
mod redis;
mod redlock;
mod report;
mod resource_usage;
mod tls_overhead;
mod waiter_listener_load;
mod warm_up;

use crate::args::{EndpointList, parse_endpoint_list};
use crate::connect::{credentials, ingress};
use crate::output::exit::{Code, Exit};
use crate::output::server_log;
use clap::builder::RangedU64ValueParser;
use clap::{ArgGroup, Args};
use local_cluster::LocalCluster;
use native_client::NativeClient;
use pipeline::{Pipeline as _, run_pipeline};
use redis::RedisClient;
use redlock::RedlockClient;
use report::{RunReport, Samples};
use resource_usage::ResourceUsage;
use rustix::process::Signal;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicUsize, Ordering};
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_core::base::token::ApiKey;
use tenure_core::client::CONNECT_TIMEOUT;
use tenure_core::wire::client::SESSIONS_MAX;
use tenure_rt::net::Dialer;
use tenure_rt::signal::Signals;
use tenure_rt::sync::mpsc;
use tenure_rt::{JoinHandle, block_on, clock, run_blocking, select, spawn};
use tenure_server::console::progress::show_elapsed;
use tenure_server::console::{stderr_writer, stdout_writer};

/// How the clients of a run reach the servers.
struct Target {
    protocol: ClientProtocol,
    endpoints: Vec<SocketAddr>,
    dialer: Dialer,
    api_key: ApiKey,
}

impl Target {
    /// Connections are spread over the servers.
    fn endpoint(&self, connection: usize) -> SocketAddr {
        self.endpoints[connection % self.endpoints.len()]
    }
}

/// Servers that the bench has started.
trait BenchServers {
    fn target(&self, speaks: ClientProtocol) -> Target;
    /// Whether the default warm-up is over. Ask only while the servers are under load.
    fn is_warm(&self) -> Result<bool, Exit>;
    /// Whether the servers still use the disk for the load that has ended.
    fn is_disk_busy(&self) -> bool {
        false
    }
    /// What all servers together have used so far.
    fn resource_usage(&self) -> Result<ResourceUsage, Exit>;
}

/// The phases of a run: before counting, while counting, and at the end, when the clients stop.
const WARM: u8 = 0;
const COUNT: u8 = 1;
const STOP: u8 = 2;

/// How often a run looks for its last connection, and for a first cycle that is late.
const POLL_SECONDS: f64 = 0.001;

/// The default warm-up lasts this long, or a multiple of it.
const WARM_UP_SECONDS: f64 = 1.0;

/// What a run and its clients share.
struct RunState {
    phase: AtomicU8,
    ready_connections: AtomicUsize,
    has_counted: AtomicBool,
}

/// When a cycle began, and in which phase.
#[derive(Clone, Copy)]
struct CycleStart {
    at: HostTime,
    phase: u8,
}

impl RunState {
    /// `None` at the end of the run.
    fn begin_cycle(&self) -> Option<CycleStart> {
        let phase = self.phase.load(Ordering::Relaxed);
        (phase != STOP).then(|| CycleStart {
            at: clock::now(),
            phase,
        })
    }

    /// Counts only cycles that lie completely in the counting phase.
    fn end_cycle(&self, start: CycleStart, held_at: HostTime, samples: &mut Samples) {
        if start.phase == COUNT && self.phase.load(Ordering::Relaxed) == COUNT {
            samples.record(held_at.since(start.at), clock::now().since(start.at));
            self.has_counted.store(true, Ordering::Relaxed);
        }
    }
}

/// The arguments of `bench`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("compared")
    .args(["against", "against_http", "etcd", "redis", "redlock"])
    .multiple(true)
    .conflicts_with_all(["endpoints", "tls", "failover", "catch_up", "waiters", "listeners"]))]
#[command(group = ArgGroup::new("may_have_tls").args(["tls", "endpoints"]))]
pub(crate) struct BenchArgs {
    /// Number of servers to start on loopback, each in its own process.
    #[arg(long, value_name = "N", default_value_t = 3,
          value_parser = clap::value_parser!(u16).range(1..=9))]
    pub(crate) servers: u16,
    /// Use these running servers: their addresses for native clients, or with --http for HTTP.
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = ["servers", "data"], value_parser = parse_endpoint_list)]
    pub(crate) endpoints: Vec<EndpointList>,
    /// Number of clients, each with one request at a time.
    #[arg(long, value_name = "N", default_value_t = 64,
          value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) clients: u32,
    /// Number of clients that share a connection, up to 64, as the tasks of a program do with the Rust client. Also applies to --redis.
    #[arg(long, value_name = "N", default_value_t = 1,
          conflicts_with_all = ["http", "against_http", "etcd", "failover", "catch_up"],
          value_parser = RangedU64ValueParser::<usize>::new().range(1..=SESSIONS_MAX as u64))]
    pub(crate) pipeline: usize,
    /// Duration of the measurement, or of each turn of a comparison. It lasts until at least one cycle is complete.
    #[arg(long, value_name = "SECONDS", default_value_t = 5.0, value_parser = parse_seconds)]
    pub(crate) seconds: f64,
    /// Duration of the warm-up before the measurement. By default 1 s, and for new servers of Tenure up to 30 s more, until the
    /// segments of their logs have reached the full size.
    #[arg(long, value_name = "SECONDS", value_parser = parse_seconds)]
    pub(crate) warm_up: Option<f64>,
    /// Let all clients take the same lock. By default each has its own.
    #[arg(long)]
    pub(crate) contend: bool,
    /// Use the native protocol, with a session for each client. This is the default, except with --etcd.
    #[arg(long, conflicts_with = "http")]
    pub(crate) native: bool,
    /// Use HTTP.
    #[arg(long)]
    pub(crate) http: bool,
    /// Compare servers with and without TLS, and measure the handshake.
    #[arg(long, conflicts_with_all = ["endpoints", "failover", "catch_up", "waiters", "listeners"])]
    pub(crate) tls: bool,
    /// With --tls: compare direct connections with the tunnel instead. With --endpoints: use the tunnel at those HTTP ports.
    #[arg(
        long,
        requires = "may_have_tls",
        conflicts_with = "http",
        hide_short_help = true
    )]
    pub(crate) tunnel: bool,
    /// Measure failover instead: kill the leader this many times, and stop it as often. Prints the time until a client
    /// of another server has its next lock. Then do the same to a follower, and print the longest cycle.
    #[arg(long, value_name = "TIMES", conflicts_with_all = ["endpoints", "contend", "http"],
          value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub(crate) failover: Option<u16>,
    /// Measure the clients while a follower catches up: hold 300,000 locks, kill the follower until it needs a snapshot,
    /// and start it again. Prints how long an acquire takes before, meanwhile and afterwards.
    #[arg(long, conflicts_with_all = ["endpoints", "contend", "http", "failover"])]
    pub(crate) catch_up: bool,
    /// Let this many other clients wait for a lock over HTTP at one server. Prints the effect on the measured clients, and the
    /// memory for each waiting one.
    #[arg(long, value_name = "N", default_value_t = 0, conflicts_with_all = ["endpoints", "failover", "catch_up"],
          value_parser = RangedU64ValueParser::<usize>::new().range(..=1_000_000))]
    pub(crate) waiters: usize,
    /// Like --waiters, but with clients that receive the events of the lock as server-sent events.
    #[arg(long, value_name = "N", default_value_t = 0, conflicts_with_all = ["endpoints", "failover", "catch_up"],
          value_parser = RangedU64ValueParser::<usize>::new().range(..=1_000_000))]
    pub(crate) listeners: usize,
    /// Compare with the same number of servers of another build: the path of its tenure program.
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) against: Option<PathBuf>,
    /// Compare the native protocol with HTTP, at the same servers.
    #[arg(long, conflicts_with = "http")]
    pub(crate) against_http: bool,
    /// Compare with the same number of etcd servers: the path of the etcd program. Both are measured over HTTP; with
    /// --native or --against-http, etcd is measured over gRPC.
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) etcd: Option<PathBuf>,
    /// Compare with one server of Redis that syncs each write: the path of the redis-server program.
    #[arg(long, value_name = "PROGRAM", conflicts_with = "contend")]
    pub(crate) redis: Option<PathBuf>,
    /// Compare with Redlock on three such servers.
    #[arg(long, value_name = "PROGRAM", conflicts_with_all = ["contend", "pipeline"], hide_short_help = true)]
    pub(crate) redlock: Option<PathBuf>,
    /// Number of turns that each side of a comparison gets.
    #[arg(long, value_name = "N", default_value_t = 5,
          value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub(crate) rounds: u16,
    /// Print the result as one line of JSON.
    #[arg(long)]
    pub(crate) json: bool,
    /// Directory on the disk to measure. The servers' files go into a temporary directory there.
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub(crate) data: PathBuf,
}

/// Parses a number of seconds that a [`Duration`] can hold.
fn parse_seconds(text: &str) -> Result<f64, String> {
    let seconds = text.parse::<f64>().map_err(|error| error.to_string())?;
    match Duration::try_from_secs_f64(seconds) {
        Ok(_) => Ok(seconds),
        Err(_) => Err("expected a number of seconds from 0, such as 2.5".to_owned()),
    }
}

/// The result of a bench.
trait BenchResult {
    /// The result as one line of JSON.
    fn to_json(&self) -> String;
    fn to_table(&self) -> String;
}

pub(crate) fn run(bench: &BenchArgs) -> Result<(), Exit> {
    // Other threads write the output, so that this one handles a signal even if the terminal is stopped.
    server_log::start_notice_thread(false)?;
    block_on(async {
        let mut stop = Signals::listen([Signal::TERM, Signal::INT].map(Signal::as_raw))?;
        // Dropping the measurement ends its servers, and removes their files.
        let signal = select! { biased;
            signal = stop.recv() => signal,
            done = measure_and_print(bench) => return done,
        };
        stderr_writer::flush();
        std::process::exit(128 + signal)
    })?
}

async fn measure_and_print(bench: &BenchArgs) -> Result<(), Exit> {
    let outcome = run_chosen_bench(bench).await?;
    let text = match bench.json {
        true => outcome.to_json(),
        false => outcome.to_table(),
    };
    let print = move || {
        stderr_writer::stop_queueing();
        stdout_writer::print_and_wait(text.as_bytes());
    };
    Ok(run_blocking(print).await?)
}

async fn run_chosen_bench(bench: &BenchArgs) -> Result<Box<dyn BenchResult>, Exit> {
    Ok(if let Some(times) = bench.failover {
        Box::new(failover::measure(bench, times).await?)
    } else if bench.catch_up {
        Box::new(catchup::measure(bench).await?)
    } else if bench.waiters + bench.listeners > 0 {
        Box::new(waiter_listener_load::measure(bench).await?)
    } else if compare::is_requested(bench) {
        Box::new(compare::measure(bench).await?)
    } else if bench.tunnel && bench.tls {
        Box::new(tls_overhead::measure_tunnel(bench).await?)
    } else if bench.tls {
        Box::new(tls_overhead::measure(bench).await?)
    } else {
        Box::new(measure_throughput(bench).await?)
    })
}

async fn measure_throughput(bench: &BenchArgs) -> Result<RunReport, Exit> {
    let speaks = ClientProtocol::from_args(bench);
    let endpoints = EndpointList::flatten(&bench.endpoints);
    let (servers, counted, cold_start) = if endpoints.is_empty() {
        let own = LocalCluster::start(bench).await?;
        let counted = measure_own_servers(bench, speaks, &own, "").await?;
        (own.server_count(), counted, Some(own.cold_start))
    } else {
        let addresses = credentials::endpoints(&endpoints);
        ingress::detect(&addresses).await?;
        ingress::require_direct_connection(&addresses)?;
        let target = Target {
            protocol: speaks,
            endpoints: resolve_endpoints(&endpoints).await?,
            dialer: credentials::dialer().clone(),
            api_key: ApiKey(credentials::api_key().unwrap_or_default()),
        };
        let counted = measure_target(bench, target, None, "").await?;
        (endpoints.len(), counted, None)
    };
    Ok(RunReport {
        servers,
        clients: bench.clients,
        protocol: if bench.http { "http" } else { "native" },
        mode: if bench.contend { "contend" } else { "cycle" },
        measurement: counted,
        cold_start,
    })
}

/// The result of a measurement, with at least one cycle.
struct Measurement {
    elapsed: Duration,
    samples: Samples,
    usage: ResourceUsage,
}

impl Measurement {
    fn micros_per_cycle(&self, time: Duration) -> f64 {
        time.as_secs_f64() * 1e6 / f64::from(self.samples.count().max(1))
    }
}

/// Runs the clients against servers of this bench.
async fn measure_own_servers(
    bench: &BenchArgs,
    speaks: ClientProtocol,
    own: &dyn BenchServers,
    turn: &str,
) -> Result<Measurement, Exit> {
    measure_target(bench, own.target(speaks), Some(own), turn).await
}

/// The name of a side's turn in a comparison, for the progress line. `round` counts from 1.
fn progress_label(bench: &BenchArgs, round: u16, side: &str) -> String {
    format!(" (round {round} of {}, {side})", bench.rounds)
}

/// Runs the clients. What the servers use is measured only if they are those of this bench.
async fn measure_target(
    bench: &BenchArgs,
    target: Target,
    own: Option<&dyn BenchServers>,
    turn: &str,
) -> Result<Measurement, Exit> {
    let usage = || own.map_or(Ok(ResourceUsage::default()), BenchServers::resource_usage);
    let target = Arc::new(target);
    let state = Arc::new(RunState {
        phase: AtomicU8::new(WARM),
        ready_connections: AtomicUsize::new(0),
        has_counted: AtomicBool::new(false),
    });
    let (sender, mut errors) = mpsc::channel(1);
    let mut clients = Vec::new();
    let key = |client| match bench.contend {
        true => "bench/one".to_owned(),
        false => format!("bench/{client}"),
    };
    let keys: Vec<String> = (0..bench.clients).map(key).collect();
    for (number, keys) in keys.chunks(bench.pipeline).enumerate() {
        let ran = run_connection(
            Arc::clone(&target),
            Arc::clone(&state),
            number,
            keys.to_vec(),
        );
        let sender = sender.clone();
        // One error is enough.
        let report = move |error: &io::Error| drop(sender.try_send(no_service_error(error)));
        clients.push(spawn(async { ran.await.inspect_err(report) }));
    }
    // The first error of a client ends the run, since there will be no result.
    let mut run_for = async |seconds| {
        let error = clock::timeout(Duration::from_secs_f64(seconds), errors.recv()).await;
        error.flatten().map_or(Ok(()), Err)
    };
    let warm_up = async {
        // A shared connection opens its sessions one by one, which can outlast the warm-up.
        while state.ready_connections.load(Ordering::Relaxed) < clients.len() {
            run_for(POLL_SECONDS).await?;
        }
        run_for(bench.warm_up.unwrap_or(WARM_UP_SECONDS)).await?;
        while bench.warm_up.is_none() && !own.map_or(Ok(true), BenchServers::is_warm)? {
            run_for(WARM_UP_SECONDS).await?;
        }
        Ok::<(), Exit>(())
    };
    show_elapsed(&format!("Warming up{turn}"), warm_up).await?;
    let before = usage()?;
    let begin = clock::now();
    state.phase.store(COUNT, Ordering::Relaxed);
    let message = format!("Measuring for {} s{turn}", bench.seconds);
    show_elapsed(&message, run_for(bench.seconds)).await?;
    // Without a cycle there is no figure, and the ratio of two runs is no number.
    while !state.has_counted.load(Ordering::Relaxed) {
        run_for(POLL_SECONDS).await?;
    }
    state.phase.store(STOP, Ordering::Relaxed);
    let took = clock::now().since(begin);
    let usage = usage()?.since(&before);

    let samples = Samples::merge_sorted(join_clients(clients).await?);
    Ok(Measurement {
        elapsed: took,
        samples,
        usage,
    })
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum ClientProtocol {
    Native,
    /// The native protocol through the HTTP port.
    Tunnel,
    Http,
    /// HTTP, as the gateway of etcd speaks it.
    EtcdGateway,
    EtcdGrpc,
    Redis,
    Redlock,
}

impl ClientProtocol {
    const fn from_args(bench: &BenchArgs) -> Self {
        if bench.tunnel {
            return Self::Tunnel;
        }
        // `--etcd` implies HTTP, unless `--native` is given.
        let is_implied = bench.etcd.is_some() && !bench.native && !bench.against_http;
        if bench.http || is_implied {
            Self::Http
        } else {
            Self::Native
        }
    }
}

/// A connection of the bench. Only those of the native protocol and of Redis can have several clients.
enum BenchClient {
    Native(Box<NativeClient>),
    Http(http_client::HttpClient),
    EtcdGateway(etcd::GatewayClient),
    EtcdGrpc(etcd::GrpcClient),
    Redis(RedisClient),
    Redlock(Box<RedlockClient>),
}

impl BenchClient {
    /// `keys` has the lock of each client.
    async fn connect(target: &Target, keys: &[String], number: usize) -> io::Result<Self> {
        let at = target.endpoint(number);
        let key = &keys[0];
        let Target {
            dialer, api_key, ..
        } = target;
        Ok(match target.protocol {
            ClientProtocol::Native | ClientProtocol::Tunnel => {
                let stream = match target.protocol {
                    ClientProtocol::Tunnel => {
                        dialer.dial_tunnel(&at.to_string(), CONNECT_TIMEOUT).await?
                    }
                    _ => dialer.connect(at).await?,
                };
                Self::Native(NativeClient::start(stream, api_key, keys).await?.into())
            }
            ClientProtocol::Http => Self::Http(
                http_client::HttpClient::connect(dialer, api_key, at, key, number).await?,
            ),
            ClientProtocol::EtcdGateway => {
                Self::EtcdGateway(etcd::GatewayClient::connect(at, key).await?)
            }
            ClientProtocol::EtcdGrpc => Self::EtcdGrpc(etcd::GrpcClient::connect(at, key).await?),
            ClientProtocol::Redis => Self::Redis(RedisClient::connect(at, keys, number).await?),
            ClientProtocol::Redlock => {
                Self::Redlock(Box::new(RedlockClient::connect(target, key, number).await?))
            }
        })
    }

    /// Takes and releases the client's lock. Returns the time at which it held the lock.
    async fn lock_and_release(&mut self) -> io::Result<HostTime> {
        match self {
            Self::Native(client) => client.lock_and_release().await,
            Self::Http(client) => client.lock_and_release().await,
            Self::EtcdGateway(client) => client.lock_and_release().await,
            Self::EtcdGrpc(client) => client.lock_and_release().await,
            Self::Redis(client) => client.lock_and_release().await,
            Self::Redlock(client) => client.lock_and_release().await,
        }
    }
}

/// Runs the clients of a connection until the end of the run.
async fn run_connection(
    target: Arc<Target>,
    state: Arc<RunState>,
    number: usize,
    keys: Vec<String>,
) -> io::Result<Samples> {
    let client = BenchClient::connect(&target, &keys, number).await?;
    state.ready_connections.fetch_add(1, Ordering::Relaxed);
    match client {
        BenchClient::Native(mut native) => run_pipeline(&mut *native, keys.len(), &state).await,
        BenchClient::Redis(mut redis) => run_pipeline(&mut redis, keys.len(), &state).await,
        mut client => {
            let mut samples = Samples::default();
            while let Some(start) = state.begin_cycle() {
                let held_at = client.lock_and_release().await?;
                state.end_cycle(start, held_at, &mut samples);
            }
            Ok(samples)
        }
    }
}

/// Waits for these clients to end. The first error ends the wait.
async fn join_clients<T>(clients: Vec<JoinHandle<io::Result<T>>>) -> Result<Vec<T>, Exit> {
    let mut all = Vec::new();
    for client in clients {
        all.push(
            client
                .await
                .map_err(Exit::system)?
                .map_err(no_service_error)?,
        );
    }
    Ok(all)
}

async fn resolve_endpoints(endpoints: &[String]) -> Result<Vec<SocketAddr>, Exit> {
    let mut found = Vec::new();
    for endpoint in endpoints {
        let about = Exit::with_subject(Code::Config, format!("--endpoints {endpoint}"));
        found.push(tenure_rt::net::resolve(endpoint).await.map_err(about)?);
    }
    Ok(found)
}

fn no_service_error(error: impl std::fmt::Display) -> Exit {
    Exit::new(Code::NoService, error).mark_has_reason()
}
