//! The servers that a bench starts: processes on loopback, with files in a temporary folder.

use super::native_client::NativeClient;
use super::pipeline::Pipeline as _;
use super::resource_usage::{ResourceUsage, ServerCounters};
use super::warm_up::WarmUp;
use super::{BenchArgs, BenchServers, ClientProtocol, Target};
use crate::commands::serve::dev_cluster::{DevCluster, ensure_shared_token_key};
use crate::output::exit::{Code, Exit};
use crate::system::this_program;
use rustix::process::{Pid, Signal, kill_process};
use std::cell::Cell;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::mpsc;
use std::time::Duration;
use tenure_core::base::token::ApiKey;
use tenure_rt::clock;
use tenure_rt::net::Dialer;
use tenure_server::RootAccess;

/// How long a server may take to answer or to report its state.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

/// Running servers. Dropping this ends them and removes their files.
pub(super) struct LocalCluster {
    pub(super) servers: Vec<ServerProcess>,
    program: PathBuf,
    dev: DevCluster,
    _folder: TempFolder,
    /// How clients connect to the servers.
    pub(super) dialer: Dialer,
    /// The time from the start of the first process to the first lock.
    pub(super) cold_start: Duration,
    warm_up: WarmUp,
}

pub(super) struct ServerProcess {
    member: u16,
    process: ChildGuard,
    status_lines: mpsc::Receiver<String>,
    /// Whether the server last reported that it leads.
    leads: Cell<bool>,
}

/// A process that ends when this is dropped.
pub(super) struct ChildGuard(pub(super) Child);

/// A folder that is removed when this is dropped.
pub(super) struct TempFolder(pub(super) PathBuf);

impl LocalCluster {
    pub(super) async fn start(bench: &BenchArgs) -> Result<Self, Exit> {
        Self::start_with_program(bench, "bench", &this_program(), false).await
    }

    pub(super) async fn start_with_tls(bench: &BenchArgs) -> Result<Self, Exit> {
        Self::start_with_program(bench, "bench-tls", &this_program(), true).await
    }

    /// Starts servers of another build of Tenure.
    pub(super) async fn start_other_build(bench: &BenchArgs, program: &Path) -> Result<Self, Exit> {
        let started = Self::start_with_program(bench, "bench-other", program, false).await;
        started.map_err(|exit| {
            Exit::with_subject(Code::Config, format!("--against {}", program.display()))(
                exit.message,
            )
        })
    }

    /// Starts servers for the measurement of `option`, in which one of them fails.
    pub(super) async fn start_for_fault_injection(
        bench: &BenchArgs,
        option: &str,
    ) -> Result<Self, Exit> {
        if bench.servers < 3 {
            let message = format!("{option} needs at least three servers");
            return Err(Exit::usage(message));
        }
        Self::start(bench).await
    }

    async fn start_with_program(
        bench: &BenchArgs,
        name: &str,
        program: &Path,
        tls: bool,
    ) -> Result<Self, Exit> {
        let name = format!("tenure-{name}-{}", std::process::id());
        let folder = TempFolder(bench.data.join(name));
        ensure_shared_token_key(&folder.0)?;
        let no_ports = || Exit::system("no free ports on 127.0.0.1 between 20000 and 30000");
        let dev = DevCluster {
            data: folder.0.clone(),
            port: find_free_ports(bench.servers).ok_or_else(no_ports)?,
            count: bench.servers,
            tls,
        };
        let dialer = match tls {
            true => RootAccess::open(&folder.0).map_err(Exit::system)?.dialer,
            false => Dialer::PLAIN,
        };
        let begin = clock::now();
        let servers = (1..=dev.count).map(|member| ServerProcess::start(program, &dev, member));
        let mut own = Self {
            dialer,
            servers: servers.collect::<io::Result<_>>()?,
            program: program.to_owned(),
            dev,
            _folder: folder,
            cold_start: Duration::ZERO,
            warm_up: WarmUp::default(),
        };
        for server in &own.servers {
            let knows = |line: &str| line == "leads" || line.starts_with("follows");
            server.wait_for_status_line(|line| knows(line).then_some(()))?;
        }
        let at = own.endpoints(ClientProtocol::Native)[0];
        let paths = ["bench/first".to_owned()];
        let silent = |error| Exit::new(Code::NoService, error);
        let stream = own.dialer.connect(at).await.map_err(silent)?;
        let first = NativeClient::start(stream, &ApiKey::default(), &paths).await;
        let held = first
            .map_err(silent)?
            .lock_and_release()
            .await
            .map_err(silent)?;
        own.cold_start = held.since(begin);
        Ok(own)
    }

    pub(super) const fn server_count(&self) -> usize {
        self.servers.len()
    }

    /// The addresses of the servers for clients of this protocol.
    pub(super) fn endpoints(&self, speaks: ClientProtocol) -> Vec<SocketAddr> {
        let members = (1..=self.dev.count).map(|member| {
            let member = self.dev.settings(member).member;
            let address = match speaks {
                ClientProtocol::Native => member.client,
                _ => member.http,
            };
            address.parse().expect("development servers have numbers")
        });
        members.collect()
    }

    /// Waits until a server reports that it leads. Returns its index, from 0.
    pub(super) async fn wait_for_leader(&self) -> Result<usize, Exit> {
        let until = clock::now().plus(TIMEOUT);
        while clock::now() < until {
            if let Some(index) = self.servers.iter().position(ServerProcess::is_leader) {
                return Ok(index);
            }
            clock::sleep(Duration::from_millis(5)).await;
        }
        Err(Exit::system("no server leads"))
    }

    /// Starts a killed server again. Does not wait for it.
    pub(super) fn restart_server(&mut self, index: usize) -> Result<(), Exit> {
        let member = self.servers[index].member;
        self.servers[index] = ServerProcess::start(&self.program, &self.dev, member)?;
        Ok(())
    }

    /// The slots of the snapshots that a server has.
    pub(super) fn snapshot_slots(&self, index: usize) -> io::Result<Vec<u64>> {
        let data = self.dev.settings(self.servers[index].member).data;
        let mut slots = Vec::new();
        for entry in std::fs::read_dir(data.join("snap"))? {
            let name = entry?.file_name();
            let slot = name.to_str().and_then(|name| name.split_once('-'));
            slots.extend(slot.and_then(|(slot, _)| slot.parse::<u64>().ok()));
        }
        Ok(slots)
    }
}

impl BenchServers for LocalCluster {
    fn target(&self, speaks: ClientProtocol) -> Target {
        Target {
            protocol: speaks,
            endpoints: self.endpoints(speaks),
            dialer: self.dialer.clone(),
            api_key: ApiKey::default(),
        }
    }

    fn is_warm(&self) -> Result<bool, Exit> {
        let mut shortest_log = u64::MAX;
        for server in &self.servers {
            shortest_log = shortest_log.min(server.counters()?.log_bytes());
        }
        Ok(self.warm_up.is_over(clock::now(), shortest_log))
    }

    /// A server fills its next segment with pauses, which takes seconds.
    fn is_disk_busy(&self) -> bool {
        let folders = (1..=self.dev.count).map(|member| self.dev.settings(member).data.join("wal"));
        let mut files = folders.flat_map(std::fs::read_dir).flatten().flatten();
        files.any(|file| {
            file.path()
                .extension()
                .is_some_and(|extension| extension == "new")
        })
    }

    fn resource_usage(&self) -> Result<ResourceUsage, Exit> {
        let add = |total: ResourceUsage, server: &ServerProcess| {
            Ok(total.plus(&server.resource_usage()?))
        };
        self.servers.iter().try_fold(ResourceUsage::default(), add)
    }
}

impl ServerProcess {
    fn start(program: &Path, dev: &DevCluster, member: u16) -> io::Result<Self> {
        let mut command = dev.command_with_program(program, member);
        // The progress line on the terminal is that of the bench.
        let mut child = command.env("TERM", "dumb").spawn()?;
        let stdout = BufReader::new(child.stdout.take().expect("standard output is a pipe"));
        let (sender, status_lines) = mpsc::sync_channel(1024);
        let mut lines = stdout.lines().map_while(Result::ok);
        std::thread::spawn(move || lines.try_for_each(|line| sender.send(line)));
        Ok(Self {
            member,
            process: ChildGuard(child),
            status_lines,
            leads: Cell::new(false),
        })
    }

    /// Reads the server's reports until `find` returns a value.
    fn wait_for_status_line<T>(&self, find: impl Fn(&str) -> Option<T>) -> Result<T, Exit> {
        loop {
            let silent = |_| Exit::system("a server of the benchmark does not answer");
            let line = self.status_lines.recv_timeout(TIMEOUT).map_err(silent)?;
            self.on_status_line(&line);
            if let Some(found) = find(&line) {
                return Ok(found);
            }
        }
    }

    fn on_status_line(&self, line: &str) {
        if line == "leads" {
            self.leads.set(true);
        } else if line == "looks" || line.starts_with("follows") {
            self.leads.set(false);
        }
    }

    fn is_leader(&self) -> bool {
        self.status_lines
            .try_iter()
            .for_each(|line| self.on_status_line(&line));
        self.leads.get()
    }

    /// Blocks this thread until the server follows a leader.
    pub(super) fn wait_until_follower(&self) -> Result<(), Exit> {
        self.wait_for_status_line(|line| line.starts_with("follows").then_some(()))
    }

    pub(super) fn signal(&self, signal: Signal) -> Result<(), Exit> {
        kill_process(Pid::from_child(&self.process.0), signal).map_err(Exit::system)
    }

    fn counters(&self) -> Result<ServerCounters, Exit> {
        if let Some(mut stdin) = self.process.0.stdin.as_ref() {
            stdin.write_all(b"counters\n")?;
        }
        self.wait_for_status_line(ServerCounters::parse)
    }

    fn resource_usage(&self) -> Result<ResourceUsage, Exit> {
        Ok(ResourceUsage::from_process(
            self.process.0.id(),
            &self.counters()?,
        )?)
    }
}

impl Drop for ChildGuard {
    fn drop(&mut self) {
        // The process may have ended by itself.
        if self.0.kill().is_ok() {
            drop(self.0.wait());
        }
    }
}

impl Drop for TempFolder {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            tracing::warn!(%error, folder = %self.0.display(), "the servers' files can't be removed");
        }
    }
}

/// The first of a range of ports that are all free at the moment, enough for this many servers.
pub(super) fn find_free_ports(servers: u16) -> Option<u16> {
    let begin = 20_000 + (std::process::id() % 90) as u16 * 100;
    let mut firsts = (begin..30_000).chain(20_000..begin).step_by(100);
    firsts.find(|first| {
        (0..servers).all(|server| {
            (0..3).all(|kind| {
                let port = first + 10 * server + kind;
                TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
            })
        })
    })
}
