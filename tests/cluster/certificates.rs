//! The files in the folder `tls` change while clients with certificates hold locks and work.

use crate::tls::{authority_of, output_text, text};
use bytes::BytesMut;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};
use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};
use tenure_client::{Client, Guard, Options, SessionOptions};
use tenure_rt::net::{Dialer, OnLoopback, Stream};
use tenure_rt::tls::{AuthorityId, Connector};
use tenure_rt::{block_on, clock};
use tenure_tests::binary::tenure;
use tenure_tests::members::PATIENCE;
use tenure_tests::network::{add_remote_address, in_network_namespace};
use tenure_tests::process::Process;

const DAY: u64 = 86_400;

/// The certificate authority of a company.
struct CompanyCa {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

impl CompanyCa {
    fn new(name: &str) -> Self {
        let key = KeyPair::generate().expect("there are random numbers");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        Self {
            pem: params.self_signed(&key).expect("it is whole").pem(),
            issuer: Issuer::new(params, key),
        }
    }

    /// A certificate that ends at this Unix time, and its key.
    fn sign(&self, host: &str, ends: u64) -> [String; 2] {
        let key = KeyPair::generate().expect("there are random numbers");
        let mut params = CertificateParams::new([host.to_owned()]).expect("it is a host");
        params.not_after = date_time_ymd(1970, 1, 1) + Duration::from_secs(ends);
        let certificate = params.signed_by(&key, &self.issuer).expect("it is whole");
        [certificate.pem(), key.serialize_pem()]
    }

    /// Connects with a new certificate of this name.
    fn dialer(&self, name: &str, cluster: AuthorityId) -> Dialer {
        let [certificate, key] = self.sign(name, clock::since_1970().as_secs() + DAY);
        let connector = Connector::certified(cluster, certificate.as_bytes(), key.as_bytes());
        Dialer::with(connector.expect("they match"), OnLoopback::Tls)
    }
}

/// A server at an address outside of loopback, with its files.
struct Server {
    folder: tempfile::TempDir,
    http: SocketAddr,
    process: Process,
}

impl Server {
    fn start(client_ca: &str) -> Self {
        let (folder, host) = (
            tempfile::tempdir().expect("there is room"),
            add_remote_address(),
        );
        let config = format!(
            "data = \"data\"\ntls = \"tls\"\nnames = [\"locks.example\"]\n[listen]\n\
             http = \"{host}:7600\"\nclient = \"{host}:7601\"\npeer = \"{host}:7602\"\n"
        );
        fs::write(folder.path().join("tenure.toml"), config).expect("there is room");
        fs::create_dir(folder.path().join("tls")).expect("there is room");
        fs::write(folder.path().join("tls/client-ca.crt"), client_ca).expect("there is room");
        let mut command = Command::new(tenure());
        command.args([
            "serve",
            "--bootstrap",
            "--look-every",
            "10ms",
            "--config",
            "tenure.toml",
        ]);
        let process = Process::start(command.current_dir(folder.path()));
        let http = SocketAddr::new(host, 7600);
        let server = Self {
            folder,
            http,
            process,
        };
        server.wait_for_log("this server leads");
        server
    }

    fn wait_for_log(&self, part: &str) {
        self.process
            .wait_for_line(PATIENCE, part, |line| line.contains(part).then_some(()));
    }

    /// Replaces a file in one step.
    fn write(&self, name: &str, content: &str) {
        let new = self.folder.path().join("new");
        fs::write(&new, content).expect("there is room");
        fs::rename(new, self.folder.path().join(name)).expect("it is there");
    }

    /// Runs a program in the server's folder, which must succeed. Returns its output.
    fn run(&self, command: &mut Command) -> String {
        let output = command
            .current_dir(self.folder.path())
            .output()
            .expect("it runs");
        assert!(
            output.status.success(),
            "{command:?}: {}",
            output_text(&output)
        );
        text(&output.stdout).trim().to_owned()
    }

    fn run_as_operator(&self, words: &[&str]) -> String {
        self.run(Command::new(tenure()).args(words).args(["--root", "data"]))
    }

    /// Asks for a page by the name of a balancer, with these options of curl.
    fn curl(&self, trust: &[&str], path: &str) -> String {
        let (to, url) = (
            format!("::{}", self.http),
            format!("https://locks.example{path}"),
        );
        let words = ["-sS", "--noproxy", "*", "--connect-to", &to, &url];
        self.run(Command::new("curl").args(words).args(trust))
    }
}

/// A native client whose lock ends with its connection.
struct Worker {
    name: &'static str,
    client: Client,
    held: Guard,
    /// The socket of its connection.
    socket: String,
}

/// The open connections to the native port in this network, by the addresses of their clients.
fn sockets() -> BTreeSet<String> {
    let table = fs::read_to_string("/proc/net/tcp").expect("it is there");
    let client = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [_, local, remote, "01", ..] if remote.ends_with(&format!(":{:04X}", 7601)) => {
            Some(local.to_owned())
        }
        _ => None,
    };
    table.lines().filter_map(client).collect()
}

impl Worker {
    async fn start(server: &Server, name: &'static str, dialer: Dialer) -> Self {
        let before = sockets();
        let options = Options::new([format!("{}:7601", server.http.ip())]).dialer(dialer);
        let client = Client::connect(options.session(SessionOptions {
            ttl: Duration::from_secs(600),
            identifier: name.to_owned(),
            one_thread: false,
            grace: Some(Duration::from_secs(5)),
        }));
        let client = client.expect("it has an endpoint");
        let held = client
            .lock(&format!("held/{name}"))
            .in_session()
            .acquire()
            .await;
        let held = held.expect("it is free");
        let socket = sockets().difference(&before).next().cloned();
        let socket = socket.expect("it is connected");
        Self {
            name,
            client,
            held,
            socket,
        }
    }

    /// Takes and releases a lock, and checks that the first lock and the connection last.
    async fn work(&self) {
        let taken = self
            .client
            .lock(&format!("work/{}", self.name))
            .acquire()
            .await;
        taken
            .expect("it is free")
            .release()
            .await
            .expect("it is held");
        let verdict = self.client.verify(self.held.proof()).await;
        assert!(
            verdict.expect("it is answered").value.held.is_some(),
            "{}",
            self.name
        );
        assert!(
            sockets().contains(&self.socket),
            "{} lost its connection",
            self.name
        );
    }
}

/// Reads a metric over a connection that must stay open.
async fn metric(stream: &mut Stream, name: &str) -> u64 {
    let mut request = BytesMut::from("GET /metrics HTTP/1.1\r\nHost: tenure.internal\r\n\r\n");
    stream
        .write_all(&mut request)
        .await
        .expect("it is connected");
    let mut answer = BytesMut::new();
    let page = loop {
        assert_ne!(stream.read(&mut answer).await.expect("it is connected"), 0);
        let answer = text(&answer);
        if let Some((head, body)) = answer.split_once("\r\n\r\n")
            && head
                .lines()
                .any(|line| line == format!("content-length: {}", body.len()))
        {
            break answer;
        }
    };
    let value = page
        .lines()
        .find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.unwrap_or_else(|| panic!("no {name} in {page}"))
}

/// Writes a new pair, and lets the clients work until the server uses it.
async fn renew(server: &Server, by: &CompanyCa, ends: u64, http: &mut Stream, workers: &[&Worker]) {
    let [certificate, key] = by.sign("locks.example", ends);
    server.write("tls/tls.crt", &certificate);
    server.write("tls/tls.key", &key);
    let until = Instant::now() + PATIENCE;
    loop {
        let is_used = metric(http, "tenure_certificate_end_seconds").await == ends;
        for worker in workers {
            worker.work().await;
        }
        if is_used {
            return;
        }
        assert!(Instant::now() < until, "{}", server.process.output());
    }
}

#[test]
fn a_hundred_certificates_and_a_new_authority_end_no_connection_and_no_lock() {
    let name =
        "certificates::a_hundred_certificates_and_a_new_authority_end_no_connection_and_no_lock";
    in_network_namespace(name, || {
        block_on(replace_all_certificates()).expect("there is a runtime")
    });
}

async fn replace_all_certificates() {
    let (old, new) = (CompanyCa::new("old"), CompanyCa::new("new"));
    let server = Server::start(&old.pem);
    let now = clock::since_1970().as_secs();
    let cluster = authority_of(&server.run_as_operator(&["user", "add", "ci", "--ttl", "40d"]));
    let key_ends = now + 40 * DAY - 60..clock::since_1970().as_secs() + 40 * DAY + 60;
    server.run_as_operator(&["user", "add", "later"]);
    server.run_as_operator(&["user", "allow", "cert:*", "lock *", "--zone", "*"]);
    // Without a pair in the folder, the cluster's own certificate has the balancer's name.
    server.write("ca.crt", &server.curl(&["-k"], "/ca.crt"));
    assert!(
        server
            .curl(&["--cacert", "ca.crt"], "/healthz")
            .contains("ok")
    );

    let watch = async |by: &CompanyCa| {
        let connected = by.dialer("prometheus", cluster).connect(server.http).await;
        connected.expect("it listens")
    };
    let mut old_http = watch(&old).await;
    assert_eq!(
        metric(&mut old_http, "tenure_certificate_end_seconds").await,
        0
    );
    let reported = metric(&mut old_http, "tenure_api_key_end_seconds").await;
    assert!(
        key_ends.contains(&reported),
        "{reported} is not in {key_ends:?}"
    );

    let mut ends = now + 100 * DAY + DAY / 2..;
    let mut next = || ends.next().expect("it has no end");
    let first = Worker::start(&server, "first", old.dialer("first", cluster)).await;
    for _ in 0..30 {
        renew(&server, &new, next(), &mut old_http, &[&first]).await;
    }
    // The server reads all files when it reads a new pair.
    server.write("tls/client-ca.crt", &(old.pem.clone() + &new.pem));
    renew(&server, &new, next(), &mut old_http, &[&first]).await;
    let second = Worker::start(&server, "second", new.dialer("second", cluster)).await;
    let mut http = watch(&new).await;
    for _ in 0..39 {
        renew(&server, &new, next(), &mut old_http, &[&first, &second]).await;
    }
    server.write("tls/client-ca.crt", &new.pem);
    for _ in 0..30 {
        renew(&server, &new, next(), &mut http, &[&second]).await;
    }
    let freed = second
        .client
        .lock("held/first")
        .wait(PATIENCE)
        .acquire()
        .await;
    drop(freed.expect("the removed authority gives no lock any more"));

    // A pair that does not match changes nothing, and other clients get the last one that did.
    let [_, other_key] = new.sign("locks.example", now);
    let lines = server.process.line_count();
    server.write("tls/tls.key", &other_key);
    let logged =
        "the previous certificates stay in use, and the server's certificate expires in 100 days";
    server
        .process
        .wait_for_line_after(lines, PATIENCE, logged, |line| {
            line.contains(logged).then_some(())
        });
    server.write("ca.crt", &new.pem);
    assert!(
        server
            .curl(&["--cacert", "ca.crt"], "/healthz")
            .contains("ok")
    );
    second.work().await;
}
