//! Servers of this version with a copy of a release's secure cluster, and its users.

use crate::fixtures::Store;
use serde_json::Value;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use tenure_tests::binary::tenure;
use tenure_tests::members::wait_until;
use tenure_tests::process::Process;

/// The servers that run, in the order of their ports.
pub(crate) struct Cluster {
    servers: Vec<Process>,
    store: Store,
    address: IpAddr,
}

impl Cluster {
    pub(crate) const fn new(store: Store, address: IpAddr) -> Self {
        Self {
            servers: Vec::new(),
            store,
            address,
        }
    }

    pub(crate) const fn store(&self) -> &Store {
        &self.store
    }

    fn folder(&self) -> PathBuf {
        self.store.path("")
    }

    /// Starts a server at the next ports.
    pub(crate) fn start(&mut self, words: &[&str]) {
        let listen = format!("{}:{}", self.address, 7600 + 10 * self.servers.len());
        self.serve(&[&["--listen", &listen], words].concat());
    }

    /// Starts a server with only these arguments.
    pub(crate) fn serve(&mut self, words: &[&str]) {
        let mut serve = Command::new(tenure());
        serve.arg("serve").args(words);
        let server = Process::start(serve.current_dir(self.folder()));
        self.servers.push(server);
    }

    /// Starts a server from a backup, in a new data directory.
    pub(crate) fn restore(&mut self, backup: &str, words: &[&str]) {
        let data = format!("restored-{backup}");
        let folder = self.store.path(&data);
        std::fs::create_dir(&folder).expect("there is room");
        let token_key = self.store.path("data-1/token.key");
        std::fs::copy(token_key, folder.join("token.key")).expect("it is there");
        self.start(&[&["--restore", backup, "--data", &data], words].concat());
    }

    /// Waits for each server, with the certificate of the authority that the release gave out.
    pub(crate) fn wait_until_ready(&self) {
        for (server, port) in self.servers.iter().zip((7600..).step_by(10)) {
            let url = format!("https://{}:{port}/readyz", self.address);
            wait_until(&format!("{url} is ready: {}", server.output()), || {
                let mut curl = Command::new("curl");
                curl.args(["-fs", "--noproxy", "*", "--cacert", "ca.crt", &url]);
                let output = curl.current_dir(self.folder()).output();
                output.expect("curl runs").status.success()
            });
        }
    }

    /// The program `client`, which trusts the stored authority and has only the first server's URL.
    pub(crate) fn command_at_url(&self, client: &Path) -> Command {
        let mut command = Command::new(client);
        command.env("TENURE_ENDPOINTS", format!("https://{}:7600", self.address));
        command
            .env("TENURE_CA", "ca.crt")
            .current_dir(self.folder());
        command
    }

    /// Asserts that the cluster is as the release has exported it, with the same ends of its keys.
    pub(crate) fn assert_matches_export(&self, client: &Path) {
        let admin = self.user(client, "admin");
        assert_eq!(admin.succeeds("apply cluster.toml --prune"), "no changes\n");
        let old = std::fs::read_to_string(self.store.path("cluster.toml")).expect("it is stored");
        let new = admin.succeeds("export");
        let gone = Vec::from_iter(old.lines().filter(|line| !new.contains(line)));
        assert_eq!(gone.len(), 1, "one key has expired since: {gone:?}\n{new}");
    }

    /// The program `client` with the stored API key of this name.
    pub(crate) const fn user<'a>(&'a self, client: &'a Path, key: &'a str) -> User<'a> {
        User {
            cluster: self,
            client,
            key,
        }
    }
}

/// The command line with one of the stored API keys.
pub(crate) struct User<'a> {
    cluster: &'a Cluster,
    client: &'a Path,
    key: &'a str,
}

impl User<'_> {
    fn run(&self, line: &str) -> Output {
        let Cluster { store, address, .. } = self.cluster;
        let mut command = Command::new(self.client);
        command.env("TENURE_API_KEY", store.secret("keys", self.key));
        command.env("TENURE_ENDPOINTS", format!("{address}:7601"));
        command.current_dir(self.cluster.folder());
        command.args(line.split(' ')).output().expect("it runs")
    }

    pub(crate) fn succeeds(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(output.status.success(), "{}, {line}: {output:?}", self.key);
        String::from_utf8(output.stdout).expect("it is text")
    }

    pub(crate) fn assert_refused(&self, line: &str, reason: &str) {
        let output = self.run(line);
        let has_reason = String::from_utf8_lossy(&output.stderr).contains(reason);
        let is_refused = !output.status.success() && has_reason;
        assert!(is_refused, "{}, {line}: {output:?}", self.key);
    }

    pub(crate) fn rows(&self, command: &str) -> Value {
        let text = self.succeeds(&format!("{command} -o json"));
        let row = |line| serde_json::from_str::<Value>(line).expect("it is JSON");
        text.lines().map(row).collect()
    }
}
