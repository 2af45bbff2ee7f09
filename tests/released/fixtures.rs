//! The data directories in `data/`, the answers that their clients got, and servers that open a
//! copy.

use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::File;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};
use tenure_tests::binary::tenure;
use tenure_tests::full_log;
use tenure_tests::http::{Http, Response};
use tenure_tests::members::{PATIENCE, wait_until};
use tenure_tests::process::Process;
use tenure_tests::release::Release;

/// A copy of a stored data directory, and the answers from the time when it was written.
pub(crate) struct Store {
    folder: tempfile::TempDir,
    recording: Value,
    opened: Instant,
}

impl Store {
    /// Like [`Store::from_release`], with the first release.
    pub(crate) fn open(name: &str) -> Self {
        Self::from_release(Release::all()[0], name)
    }

    /// Unpacks `NAME.tar.gz` of a release into a new folder.
    pub(crate) fn from_release(release: Release, name: &str) -> Self {
        let folder = tempfile::tempdir().expect("a folder can be made");
        let unpacked = Command::new("tar")
            .arg("-xzf")
            .arg(release.file(&format!("{name}.tar.gz")))
            .arg("-C")
            .arg(folder.path())
            .status();
        assert!(unpacked.expect("tar runs").success(), "{name} is unpacked");
        let recording = release.text(&format!("{name}.json"));
        let recording = serde_json::from_str(&recording).expect("it is JSON");
        Self {
            folder,
            recording,
            opened: Instant::now(),
        }
    }

    /// Like [`Store::three_from_release`], with the first release.
    pub(crate) fn open_three() -> (File, Self) {
        Self::three_from_release(Release::all()[0])
    }

    /// Unpacks the cluster of three. Its members look for each other at their old addresses, so only
    /// one test on a machine may run them: the one that has the returned file open.
    pub(crate) fn three_from_release(release: Release) -> (File, Self) {
        // Not in `TMPDIR`, which differs from run to run.
        let lock = File::create("/tmp/tenure-released-three");
        let lock = lock.expect("a file can be made");
        lock.lock().expect("it can be locked");
        (lock, Self::from_release(release, "three"))
    }

    /// The time since the copy was unpacked. No more agreed time has passed since the data was
    /// written.
    pub(crate) fn age(&self) -> Duration {
        self.opened.elapsed()
    }

    /// A file or folder of the copy.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The state when the directory was written: the answer to a `GET` of each address, and the
    /// output of commands.
    pub(crate) fn recorded_views(&self) -> &serde_json::Map<String, Value> {
        self.recording["looks"]
            .as_object()
            .expect("they are listed")
    }

    /// A request from that time with its answer, by its name in `make.py`.
    pub(crate) fn recorded_exchange(&self, name: &str) -> &Value {
        let exchange = &self.recording["told"][name];
        assert!(exchange.is_object(), "nothing is called `{name}`");
        exchange
    }

    /// A field of the answer to such a request.
    pub(crate) fn recorded_field(&self, name: &str, word: &str) -> String {
        let answer = &self.recorded_exchange(name)["answer"][word];
        let text = answer.as_str().map(str::to_owned);
        text.unwrap_or_else(|| answer.to_string())
    }

    /// A secret of the secure cluster: one of its `keys` or `tokens`, by its name in
    /// `make_secure.py`.
    pub(crate) fn secret(&self, kind: &str, name: &str) -> &str {
        let secret = self.recording[kind][name].as_str();
        secret.unwrap_or_else(|| panic!("none of the {kind} is called `{name}`"))
    }

    /// The names of the present snapshots.
    pub(crate) fn snapshots(&self) -> BTreeSet<OsString> {
        let found = std::fs::read_dir(self.path("data/snap")).expect("the folder is there");
        let names = found.map(|entry| entry.expect("it can be looked at").file_name());
        names.collect()
    }

    /// The highest fence in any answer.
    pub(crate) fn highest_fence(&self) -> u64 {
        let recorded = self.recording["told"].as_object().expect("they are listed");
        let fences = recorded
            .values()
            .map(|recorded| recorded["answer"]["fence"].as_u64());
        fences.max().flatten().expect("there are locks")
    }
}

/// A running server, with the address of its HTTP interface.
pub(crate) struct Server {
    process: Process,
    address: SocketAddr,
}

impl Server {
    /// Starts the single server of a copy.
    pub(crate) fn start_single(store: &Store, address: IpAddr) -> Self {
        let address = SocketAddr::new(address, 7600);
        let mut command = Command::new(tenure());
        command.args(["serve", "--listen", &address.to_string(), "--data"]);
        Self::start(command.arg(store.path("data")), address)
    }

    /// Starts a server whose configuration is in the copy.
    pub(crate) fn member(store: &Store, member: u16) -> Self {
        let file = store.path(&format!("{member}.toml"));
        let text = std::fs::read_to_string(&file).expect("it can be read");
        let config: toml::Table = text.parse().expect("it is TOML");
        let http = config["members"][&member.to_string()]["http"].as_str();
        let address = http.expect("it listens").parse().expect("an address");
        let mut command = Command::new(tenure());
        Self::start(command.args(["serve", "--config"]).arg(file), address)
    }

    fn start(command: &mut Command, address: SocketAddr) -> Self {
        let process = Process::start(command);
        Self { process, address }
    }

    /// Waits until it serves.
    pub(crate) fn wait_until_ready(mut self) -> Self {
        wait_until("the server serves", || {
            let ready = Http::connect(self.address, PATIENCE)
                .and_then(|mut http| http.request("GET", "/readyz", &[], PATIENCE));
            ready.is_ok_and(|answer| answer.status == 200)
        });
        assert!(!self.process.has_exited(), "{}", self.process.output());
        self
    }

    /// Its output, once it has read its log.
    pub(crate) fn output_of_start(&self) -> String {
        let is_read = |line: &str| line.contains("the log is being checked").then_some(());
        self.process
            .wait_for_line(PATIENCE, "it has read its log", is_read);
        self.process.output()
    }

    /// Stops the server, as an operator does.
    pub(crate) fn stop(mut self) {
        self.process.signal(Signal::TERM);
        let status = self.process.wait_for_exit(PATIENCE);
        assert!(status.success(), "{status}: {}", self.process.output());
    }

    /// Sends a request on its own connection.
    pub(crate) fn request(&self, method: &str, target: &str, headers: &[(&str, &str)]) -> Response {
        self.request_with_body(method, target, headers, "")
    }

    /// The address for native clients.
    pub(crate) const fn native(&self) -> SocketAddr {
        SocketAddr::new(self.address.ip(), self.address.port() + 1)
    }

    /// The machine-readable output of a command, as a list of its lines.
    pub(crate) fn printed(&self, command: &str) -> Value {
        let output = Command::new(tenure())
            .args(command.split(' '))
            .args(["-o", "json", "--endpoints", &self.native().to_string()])
            .output()
            .expect("it runs");
        assert!(output.status.success(), "{command}: {output:?}");
        let lines = output.stdout.split(|byte| *byte == b'\n');
        let lines = lines.filter(|line| !line.is_empty());
        let parsed = lines.map(|line| serde_json::from_slice(line).expect("it is JSON"));
        Value::Array(parsed.collect())
    }

    /// Repeats an earlier request word for word.
    pub(crate) fn replay(&self, exchange: &Value) -> Response {
        let word = |name: &str| exchange[name].as_str().expect("a request is words");
        let headers = exchange["headers"].as_object().expect("they are listed");
        let headers = headers.iter().filter_map(|(name, value)| {
            let value = value.as_str()?;
            Some((name.as_str(), value))
        });
        let headers: Vec<_> = headers.collect();
        self.request_with_body(word("method"), word("target"), &headers, word("body"))
    }

    /// Fills the log until `condition` holds.
    pub(crate) fn fill_log(&self, condition: impl Fn() -> bool) {
        full_log::fill(self.address, "static", condition);
    }

    /// Sends a request that waits. Its client is connected until the result is dropped.
    pub(crate) fn begin(&self, method: &str, target: &str, headers: &[(&str, &str)]) -> Http {
        let mut http = Http::connect(self.address, PATIENCE).expect("it listens");
        http.send_request(method, target, headers, "")
            .expect("it listens");
        http
    }

    fn request_with_body(
        &self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> Response {
        let mut http = Http::connect(self.address, PATIENCE).expect("it listens");
        let sent = http.send_request(method, target, headers, body);
        let received = sent.and_then(|()| http.receive(Instant::now() + PATIENCE));
        received.unwrap_or_else(|error| panic!("{method} {target}: {error}"))
    }
}
