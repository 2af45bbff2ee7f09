//! Development servers with TLS on loopback, for the tests of users and keys.

use crate::dev_cluster::free_ports;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use tenure_client::Options;
use tenure_rt::net::{Dialer, OnLoopback};
use tenure_rt::tls::{AuthorityId, Connector};
use tenure_tests::binary::tenure;
use tenure_tests::members::PATIENCE;
use tenure_tests::process::Process;

pub(crate) struct Cluster {
    pub(crate) folder: tempfile::TempDir,
    /// The HTTP port of the first server.
    pub(crate) port: u16,
    count: u16,
    pub(crate) servers: Vec<Process>,
}

impl Cluster {
    pub(crate) fn start(count: u16) -> Self {
        let mut cluster = Self {
            folder: tempfile::tempdir().expect("there is room"),
            port: free_ports(),
            count,
            servers: Vec::new(),
        };
        cluster.run_ok(&["token-key", &cluster.key()]);
        cluster.servers = (1..=count).map(|member| cluster.serve(member)).collect();
        let knows_a_leader = |line: &str| {
            let is_it = line.contains("this server leads") || line.contains("this server follows");
            is_it.then_some(())
        };
        for server in &cluster.servers {
            server.wait_for_line(PATIENCE, "a leader", knows_a_leader);
        }
        cluster
    }

    pub(crate) fn serve(&self, member: u16) -> Process {
        Process::start(&mut self.command(member))
    }

    /// The command that runs a server.
    pub(crate) fn command(&self, member: u16) -> Command {
        let mut command = Command::new(tenure());
        command.args(["serve", "--dev", "--tls", "--look-every", "50ms"]);
        command.args(["--servers", &self.count.to_string()]);
        command.args(["--member", &member.to_string()]);
        command.args(["--port", &self.port.to_string(), "--data"]);
        command.arg(self.folder.path()).env("TENURE_LOG", "info");
        command
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The file of the token key, which all servers read.
    pub(crate) fn key(&self) -> String {
        self.path("token.key").display().to_string()
    }

    /// The addresses of the servers for native clients.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        let ports = (0..self.count).map(|before| self.port + 10 * before + 1);
        ports.map(|port| format!("127.0.0.1:{port}")).collect()
    }

    pub(crate) fn tenure(&self, words: &[&str]) -> Command {
        let mut command = Command::new(tenure());
        command.args(words);
        command.env("TENURE_ENDPOINTS", self.endpoints().join(","));
        command.env_remove("TENURE_API_KEY");
        command
    }

    /// Runs a command without credentials, which must succeed.
    pub(crate) fn run_ok(&self, words: &[&str]) {
        let output = self.tenure(words).output().expect("it runs");
        assert!(
            output.status.success(),
            "{words:?}: {}",
            output_text(&output)
        );
    }

    /// Runs a command as an operator with the token key in this folder.
    pub(crate) fn run_with_key_in(&self, root: &Path, words: &[&str]) -> Output {
        let mut command = self.tenure(words);
        command.arg("--root").arg(root).output().expect("it runs")
    }

    pub(crate) fn run_as_operator(&self, words: &[&str]) -> Output {
        self.run_with_key_in(self.folder.path(), words)
    }

    /// Runs a command that prints an API key.
    pub(crate) fn api_key(&self, words: &[&str]) -> String {
        let output = self.run_as_operator(words);
        assert!(output.status.success(), "{}", output_text(&output));
        text(&output.stdout).trim().to_owned()
    }
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub(crate) fn output_text(output: &Output) -> String {
    text(&output.stdout) + &text(&output.stderr)
}

/// The authority that an API key names.
pub(crate) fn authority_of(api_key: &str) -> AuthorityId {
    let (_, authority) = api_key.rsplit_once('_').expect("it names an authority");
    authority.parse().expect("it is one")
}

/// The options of a Rust client with this API key.
pub(crate) fn options(endpoints: Vec<String>, api_key: &str) -> Options {
    let connector = Connector::new(authority_of(api_key), None);
    let options = Options::new(endpoints).api_key(api_key);
    options.dialer(Dialer::with(connector, OnLoopback::Tls))
}
