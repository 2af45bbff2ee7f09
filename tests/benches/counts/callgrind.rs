//! One server under valgrind's callgrind.

use rustix::process::{Pid, Signal, WaitOptions, waitpid};
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;
use tenure_tests::binary::tenure;
use tenure_tests::http::Http;
use tenure_tests::loopback::free_ports;
use tenure_tests::members::wait_until;
use tenure_tests::process::Process;

/// How long the server may take to start or to answer. Valgrind slows it some fifty times.
pub(super) const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Server {
    process: Process,
    /// Holds the server's data, the profiles, and the pipes to valgrind.
    folder: TempDir,
    port: u16,
    /// The number of profiles that callgrind has written.
    profiles: u32,
}

impl Server {
    /// Starts a server, and waits until it uses its highest level. Nothing is counted yet.
    pub(super) fn start() -> Self {
        let (folder, port) = (tempfile::tempdir().expect("there is room"), free_ports());
        let path = folder.path().display();
        let mut command = Command::new("valgrind");
        command
            .args(["--tool=callgrind", "--quiet", "--instr-atstart=no"])
            .args(["--compress-strings=no", "--separate-recs=1"])
            .arg(format!("--callgrind-out-file={path}/profile"))
            .arg(format!("--vgdb-prefix={path}/vgdb"))
            .arg(tenure())
            .args(["serve", "--dev", "--port", &port.to_string()])
            .args(["--data", &format!("{path}/data")]);
        let server = Self {
            process: Process::start(&mut command),
            folder,
            port,
            profiles: 0,
        };
        let is_banner = |line: &str| line.starts_with("Tenure ").then_some(());
        server
            .process
            .wait_for_line(TIMEOUT, "the banner", is_banner);
        wait_until("the highest level", || {
            let mut http = Http::connect(server.http(), TIMEOUT).expect("it listens");
            let answer = http.request("GET", "/v1/server", &[], TIMEOUT);
            let status = answer.expect("it answers").json();
            status["level"].is_u64() && status["level"] == status["program_level"]
        });
        server
    }

    pub(super) fn http(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port).into()
    }

    pub(super) fn native(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port + 1).into()
    }

    /// Runs `action` while no thread of the server runs.
    pub(super) fn while_stopped(&self, action: impl FnOnce()) {
        self.process.signal(Signal::STOP);
        let pid = Pid::from_raw(self.process.id().cast_signed());
        let waited = waitpid(pid, WaitOptions::UNTRACED).expect("it is a child");
        let is_stopped = waited.is_some_and(|(_, status)| status.stopped());
        assert!(is_stopped, "the server ended: {}", self.process.output());
        action();
        self.process.signal(Signal::CONT);
    }

    pub(super) fn begin_counting(&self) {
        self.send_to_callgrind(&["instrumentation", "on"]);
    }

    /// The profile of all threads since the last profile, or since counting began.
    pub(super) fn take_profile(&mut self) -> String {
        self.send_to_callgrind(&["dump"]);
        self.profiles += 1;
        let name = format!("profile.{}", self.profiles);
        fs::read_to_string(self.folder.path().join(name)).expect("callgrind has written it")
    }

    /// Returns when callgrind has executed the command.
    fn send_to_callgrind(&self, words: &[&str]) {
        let mut vgdb = Process::start(
            Command::new("vgdb")
                .arg(format!(
                    "--vgdb-prefix={}/vgdb",
                    self.folder.path().display()
                ))
                .arg(format!("--pid={}", self.process.id()))
                .args(words),
        );
        assert!(vgdb.wait_for_exit(TIMEOUT).success(), "{}", vgdb.output());
    }
}
