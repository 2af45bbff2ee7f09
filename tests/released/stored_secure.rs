//! The secure cluster of a release opens, and its backup is restored: users, API keys, the
//! authority, limits and items are there, for clients of this version and of the release.

use crate::compare::assert_includes;
use crate::fixtures::Store;
use serde_json::Value;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use tenure_tests::binary::tenure;
use tenure_tests::members::wait_until;
use tenure_tests::network::{add_remote_address, in_network_namespace};
use tenure_tests::process::Process;
use tenure_tests::release::Release;
use tenure_tests::skip::can_run;

/// The first level whose servers have TLS and backups.
const SECURE_FROM_LEVEL: u8 = 2;

#[test]
fn a_secure_cluster_opens() {
    in_network_namespace("stored_secure::a_secure_cluster_opens", || {
        let address = add_remote_address();
        for release in secure(Release::all()) {
            Cluster::open(release, address).check_with_client(tenure());
        }
    });
}

#[test]
fn a_backup_is_restored() {
    in_network_namespace("stored_secure::a_backup_is_restored", || {
        let address = add_remote_address();
        for release in secure(Release::all()) {
            Cluster::restore(release, address).check_with_client(tenure());
        }
    });
}

#[test]
fn a_released_client_goes_on_with_its_keys() {
    // Outside of the namespace, where a skip is seen.
    if !can_run("releases", || true) {
        return;
    }
    let name = "stored_secure::a_released_client_goes_on_with_its_keys";
    in_network_namespace(name, || {
        let address = add_remote_address();
        for release in secure(Release::built()) {
            Cluster::open(release, address).check_with_client(&release.program());
        }
    });
}

fn secure(mut releases: Vec<Release>) -> Vec<Release> {
    releases.retain(|release| release.level() >= SECURE_FROM_LEVEL);
    assert_ne!(releases, []);
    releases
}

/// Servers of this version with a copy of what `make_secure.py` wrote.
struct Cluster {
    servers: Vec<Process>,
    store: Store,
    address: IpAddr,
}

impl Cluster {
    fn open(release: Release, address: IpAddr) -> Self {
        let mut cluster = Self::unpack(release, address);
        for data in ["data-1", "data-2", "data-3"] {
            cluster.start(&["--data", data]);
        }
        cluster
    }

    fn restore(release: Release, address: IpAddr) -> Self {
        let mut cluster = Self::unpack(release, address);
        let path = |name| cluster.store.path(name);
        std::fs::create_dir(path("restored")).expect("there is room");
        std::fs::copy(path("data-1/token.key"), path("restored/token.key")).expect("it is there");
        cluster.start(&["--restore", "tenure.backup", "--data", "restored"]);
        cluster
    }

    fn unpack(release: Release, address: IpAddr) -> Self {
        Self {
            servers: Vec::new(),
            store: Store::from_release(release, "secure"),
            address,
        }
    }

    fn folder(&self) -> PathBuf {
        self.store.path("")
    }

    fn start(&mut self, words: &[&str]) {
        let listen = format!("{}:{}", self.address, 7600 + 10 * self.servers.len());
        let mut serve = Command::new(tenure());
        serve.args(["serve", "--listen", &listen]).args(words);
        let server = Process::start(serve.current_dir(self.folder()));
        self.servers.push(server);
    }

    /// Checks everything with this program as the client.
    fn check_with_client(&self, client: &Path) {
        self.wait_until_ready();
        let user = |key| User {
            cluster: self,
            client,
            key,
        };
        for (command, old) in self.store.recorded_views() {
            let new = user("admin").rows(command);
            assert_includes(command, old, &new);
        }
        for key in ["removed", "replaced"] {
            user(key).assert_refused("ls", "unauthenticated");
        }
        let (ci, worker) = (user("ci"), user("worker"));
        ci.assert_refused("acquire billing/7", "forbidden");
        ci.succeeds("acquire deploy/second --ttl 1h");
        ci.assert_refused("acquire deploy/third", "quota");
        let token = |lock| self.store.secret("tokens", lock);
        ci.succeeds(&format!(
            "renew deploy/prod --token {}",
            token("deploy/prod")
        ));
        user("till").succeeds("acquire other --zone shop");

        let limited = "acquire next --limits repo=\"web\" --ttl 1h";
        worker.assert_refused(limited, "per-repo/web");
        worker.succeeds(&format!("release build --token {}", token("build")));
        worker.succeeds(limited);
        let fence = |rows: &Value| rows[0]["holders"][0]["fence"].as_u64();
        let before = fence(&self.store.recorded_views()["ls"]).expect("the first lock is held");
        assert!(fence(&worker.rows("show next")) > Some(before));
        for data in ["first", "second"] {
            assert_eq!(worker.succeeds("work jobs --once --wait 20s -- cat"), data);
        }
    }

    /// Waits for each server, with the certificate of the authority that the release gave out.
    fn wait_until_ready(&self) {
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
}

/// The command line with one of the stored API keys.
struct User<'a> {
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
        command.args(line.split(' ')).output().expect("it runs")
    }

    fn succeeds(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(output.status.success(), "{}, {line}: {output:?}", self.key);
        String::from_utf8(output.stdout).expect("it is text")
    }

    fn assert_refused(&self, line: &str, reason: &str) {
        let output = self.run(line);
        let has_reason = String::from_utf8_lossy(&output.stderr).contains(reason);
        let is_refused = !output.status.success() && has_reason;
        assert!(is_refused, "{}, {line}: {output:?}", self.key);
    }

    fn rows(&self, command: &str) -> Value {
        let text = self.succeeds(&format!("{command} -o json"));
        let row = |line| serde_json::from_str::<Value>(line).expect("it is JSON");
        text.lines().map(row).collect()
    }
}
