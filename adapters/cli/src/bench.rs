//! `tenure bench`: measures how many locks a second clients can take, and how long each takes.
//!
//! One cycle is an acquire and a release, each with its answer. By default the bench starts its own
//! servers, on loopback with files on this disk. Their processes end with this one.

mod catchup;
mod crowd;
mod etcd;
mod failover;
mod http;
mod native;
mod own;
mod report;
mod tls;
mod turns;
mod usage;

use crate::args::endpoint;
use crate::exit::{Code, Exit};
use crate::way;
use clap::Args;
use own::Own;
use report::{Report, Samples};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;
use tenure_core::time::HostTime;
use tenure_core::token::ApiKey;
use tenure_rt::net::Dialer;
use tenure_rt::sync::mpsc;
use tenure_rt::{block_on, clock, spawn};
use usage::Usage;

/// The state that all clients of a run share.
struct Run {
    phase: AtomicU8,
    is_contended: bool,
    dialer: Dialer,
    api_key: ApiKey,
}

/// The phases of a run: before counting, while counting, and at the end, when the clients stop.
const WARM: u8 = 0;
const COUNT: u8 = 1;
const STOP: u8 = 2;

impl Run {
    fn phase(&self) -> u8 {
        self.phase.load(Ordering::Relaxed)
    }

    /// The lock that this client takes.
    fn key(&self, client: u32) -> String {
        if self.is_contended {
            "bench/one".to_owned()
        } else {
            format!("bench/{client}")
        }
    }
}

/// The arguments of `bench`.
#[derive(Debug, Args)]
pub(crate) struct Bench {
    /// Number of servers to start on loopback, each in its own process.
    #[arg(long, value_name = "N", default_value_t = 3,
          value_parser = clap::value_parser!(u16).range(1..=9))]
    pub(crate) servers: u16,
    /// Use these running servers: their addresses for native clients, or with --http for HTTP.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', conflicts_with_all = ["servers", "data"], value_parser = endpoint)]
    pub(crate) endpoints: Vec<String>,
    /// Number of clients, each with one connection and one request at a time.
    #[arg(long, value_name = "N", default_value_t = 64,
          value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) clients: u32,
    /// Duration of the measurement.
    #[arg(long, value_name = "SECONDS", default_value_t = 5.0)]
    pub(crate) seconds: f64,
    /// Duration of the warm-up before it.
    #[arg(long, value_name = "SECONDS", default_value_t = 1.0)]
    pub(crate) warm_up: f64,
    /// Let all clients take the same lock. By default each has its own.
    #[arg(long)]
    pub(crate) contend: bool,
    /// Use the native protocol, with a session for each client. This is the default.
    #[arg(long, conflicts_with = "http")]
    pub(crate) native: bool,
    /// Use HTTP.
    #[arg(long)]
    pub(crate) http: bool,
    /// Compare servers with and without TLS, and measure the handshake.
    #[arg(long, conflicts_with_all = ["endpoints", "failover", "catch_up", "waiters", "listeners", "etcd"])]
    pub(crate) tls: bool,
    /// Measure failover instead: kill the leader this many times, and stop it as often. Prints the time until a client
    /// of another server has its next lock.
    #[arg(long, value_name = "TIMES", conflicts_with_all = ["endpoints", "contend", "http"],
          value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub(crate) failover: Option<u16>,
    /// Measure the clients while a follower catches up: hold 300,000 locks, kill the follower until it needs a snapshot,
    /// and start it again. Prints how long an acquire takes before, meanwhile and afterwards.
    #[arg(long, conflicts_with_all = ["endpoints", "contend", "http", "failover"])]
    pub(crate) catch_up: bool,
    /// Let this many other clients wait for a lock over HTTP at one server. Prints the effect on the measured clients, and the
    /// memory for each waiting one.
    #[arg(long, value_name = "N", default_value_t = 0, conflicts_with_all = ["endpoints", "failover", "catch_up"])]
    pub(crate) waiters: usize,
    /// As --waiters, with clients that receive the events of the lock as server-sent events.
    #[arg(long, value_name = "N", default_value_t = 0, conflicts_with_all = ["endpoints", "failover", "catch_up"])]
    pub(crate) listeners: usize,
    /// Compare with as many servers of etcd, over HTTP: the path of the etcd program.
    #[arg(long, value_name = "PROGRAM",
          conflicts_with_all = ["endpoints", "native", "contend", "failover", "catch_up", "waiters", "listeners"])]
    pub(crate) etcd: Option<PathBuf>,
    /// Print the result as one line of JSON.
    #[arg(long)]
    pub(crate) json: bool,
    /// Directory on the disk to measure. The servers' files go into a temporary directory there.
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub(crate) data: PathBuf,
}

pub(crate) fn run(bench: &Bench) -> Result<(), Exit> {
    let (json, table) = block_on(measured(bench)).map_err(system)??;
    crate::serve::print(if bench.json { &json } else { &table });
    Ok(())
}

/// Runs the chosen measurement. Returns its result as one line of JSON and as a table.
async fn measured(bench: &Bench) -> Result<(String, String), Exit> {
    if let Some(times) = bench.failover {
        let report = failover::measure(bench, times).await?;
        return Ok((report.json(), report.table()));
    }
    if bench.catch_up {
        let report = catchup::measure(bench).await?;
        return Ok((report.json(), report.table()));
    }
    if bench.waiters + bench.listeners > 0 {
        let turns = crowd::measure(bench).await?;
        return Ok((turns.json(), turns.table()));
    }
    if let Some(program) = &bench.etcd {
        let turns = etcd::measure(bench, program).await?;
        return Ok((turns.json(), turns.table()));
    }
    if bench.tls {
        let turns = tls::measure(bench).await?;
        return Ok((turns.json(), turns.table()));
    }
    let report = measure(bench).await?;
    Ok((report.json(), report.table()))
}

async fn measure(bench: &Bench) -> Result<Report, Exit> {
    let own = if bench.endpoints.is_empty() {
        Some(Own::start(bench).await?)
    } else {
        None
    };
    let speaks = Speaks::of(bench);
    let (servers, counted) = match &own {
        Some(own) => (own.count(), count(bench, speaks, own).await?),
        None => {
            let endpoints = resolve(&bench.endpoints).await?;
            let nothing = || Ok(Usage::default());
            let by = (way::dialer(), way::api_key().unwrap_or_default());
            let counted = count_at(bench, speaks, (by, &endpoints), nothing).await?;
            (endpoints.len(), counted)
        }
    };
    Ok(Report {
        servers,
        clients: bench.clients,
        protocol: if bench.http { "http" } else { "native" },
        mode: if bench.contend { "contend" } else { "cycle" },
        counted,
        cold_start: own.as_ref().map(|own| own.cold_start),
    })
}

/// The result of a measurement.
struct Counted {
    took: Duration,
    samples: Samples,
    usage: Usage,
}

/// Runs the clients against servers of this bench.
async fn count(bench: &Bench, speaks: Speaks, own: &Own) -> Result<Counted, Exit> {
    let endpoints = own.endpoints(speaks != Speaks::Native);
    let by = (own.dialer(), String::new());
    count_at(bench, speaks, (by, &endpoints), || own.usage()).await
}

/// Runs the clients against the given servers. `usage` returns what the servers have used so far.
async fn count_at(
    bench: &Bench,
    speaks: Speaks,
    ((dialer, api_key), endpoints): ((&Dialer, String), &[SocketAddr]),
    usage: impl Fn() -> Result<Usage, Exit>,
) -> Result<Counted, Exit> {
    let run = Arc::new(Run {
        phase: AtomicU8::new(WARM),
        is_contended: bench.contend,
        dialer: dialer.clone(),
        api_key: ApiKey(api_key),
    });
    let (tell, mut errors) = mpsc::channel(1);
    let clients: Vec<_> = (0..bench.clients)
        .map(|number| {
            let endpoint = endpoints[number as usize % endpoints.len()];
            let (ran, tell) = (
                client(Arc::clone(&run), number, endpoint, speaks),
                tell.clone(),
            );
            spawn(async move {
                // One error is enough.
                ran.await
                    .inspect_err(|error| drop(tell.try_send(no_service(error))))
            })
        })
        .collect();
    // The first error of a client ends the run, since there will be no result.
    let mut run_for = async |seconds| {
        let error = clock::timeout(Duration::from_secs_f64(seconds), errors.recv()).await;
        error.flatten().map_or(Ok(()), Err)
    };
    run_for(bench.warm_up).await?;
    let before = usage()?;
    let begin = clock::now();
    run.phase.store(COUNT, Ordering::Relaxed);
    run_for(bench.seconds).await?;
    run.phase.store(STOP, Ordering::Relaxed);
    let took = clock::now().since(begin);
    let usage = usage()?.since(&before);

    let mut samples = Samples::default();
    for client in clients {
        let joined = client.await.map_err(system)?;
        samples.add(joined.map_err(no_service)?);
    }
    samples.sort();
    Ok(Counted {
        took,
        samples,
        usage,
    })
}

/// The protocol of a client.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Speaks {
    Native,
    Http,
    /// HTTP, as the gateway of etcd speaks it.
    Etcd,
}

impl Speaks {
    const fn of(bench: &Bench) -> Self {
        if bench.http { Self::Http } else { Self::Native }
    }
}

/// A client of the bench.
enum Client {
    Native(Box<native::Client>),
    Http(http::Client),
    Etcd(etcd::Client),
}

impl Client {
    async fn connect(
        speaks: Speaks,
        (run, at): (&Run, SocketAddr),
        key: &str,
        number: u32,
    ) -> io::Result<Self> {
        Ok(match speaks {
            Speaks::Native => {
                let by = (&run.dialer, &run.api_key);
                let client = native::Client::connect_by(by, at, key).await?;
                Self::Native(Box::new(client))
            }
            Speaks::Http => {
                let by = (&run.dialer, &run.api_key);
                Self::Http(http::Client::connect(by, at, key, number).await?)
            }
            Speaks::Etcd => Self::Etcd(etcd::Client::connect(at, number).await?),
        })
    }

    /// Takes and releases the client's lock. Returns the time at which it held the lock.
    async fn cycle(&mut self) -> io::Result<HostTime> {
        let held;
        match self {
            Self::Native(client) => {
                let grant = client.acquire().await?;
                held = clock::now();
                client.release(grant).await?;
            }
            Self::Http(client) => {
                let token = client.acquire().await?;
                held = clock::now();
                client.release(&token).await?;
            }
            Self::Etcd(client) => {
                let key = client.acquire().await?;
                held = clock::now();
                client.release(&key).await?;
            }
        }
        Ok(held)
    }
}

/// Runs a client until the end of the run. Counts only cycles that lie completely in the counting
/// phase.
async fn client(
    run: Arc<Run>,
    number: u32,
    endpoint: SocketAddr,
    speaks: Speaks,
) -> io::Result<Samples> {
    let mut samples = Samples::default();
    let at = (&*run, endpoint);
    let mut client = Client::connect(speaks, at, &run.key(number), number).await?;
    while run.phase() != STOP {
        let phase = run.phase();
        let begin = clock::now();
        let held = client.cycle().await?;
        if phase == COUNT && run.phase() == COUNT {
            samples.note(held.since(begin), clock::now().since(begin));
        }
    }
    Ok(samples)
}

async fn resolve(endpoints: &[String]) -> Result<Vec<SocketAddr>, Exit> {
    let mut found = Vec::new();
    for endpoint in endpoints {
        let address = tenure_rt::net::resolve(endpoint).await;
        let address = address
            .map_err(|error| Exit::new(Code::Config, format!("--endpoints {endpoint}: {error}")))?;
        found.push(address);
    }
    Ok(found)
}

fn system(error: impl std::fmt::Display) -> Exit {
    Exit::new(Code::System, error)
}

fn no_service(error: impl std::fmt::Display) -> Exit {
    Exit::new(Code::NoService, error).with_reason()
}
