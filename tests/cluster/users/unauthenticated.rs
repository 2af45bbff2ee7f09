//! Clients without a valid credential get nothing, and cannot write into the log.

use super::{assert_done, assert_refused};
use crate::tls::{output_text, text};
use std::ffi::OsStr;
use std::fs;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Instant;
use tenure_service::{Claim, LockService as _};
use tenure_tests::binary::{can_run_program, tenure, tests};
use tenure_tests::http::{Http, Response};
use tenure_tests::loopback::private_address;
use tenure_tests::members::{PATIENCE, wait_until};
use tenure_tests::process::Process;

/// A cluster of one server, at a loopback address of its own.
struct Server {
    folder: tempfile::TempDir,
    host: IpAddr,
    process: Process,
}

impl Server {
    /// Starts the server with these further settings, after `prepare` has filled its folder.
    fn start(settings: &str, prepare: impl FnOnce(&Path)) -> Self {
        let (folder, host) = (
            tempfile::tempdir().expect("there is room"),
            private_address(),
        );
        write_config(folder.path(), settings, host);
        prepare(folder.path());
        let process = serve(folder.path(), &["--config", "tenure.toml", "--bootstrap"]);
        Self {
            folder,
            host,
            process,
        }
    }

    fn wait_for_log(&self, part: &str) -> String {
        let find = |line: &str| line.contains(part).then(|| line.to_owned());
        self.process.wait_for_line(PATIENCE, part, find)
    }

    fn http(&self) -> SocketAddr {
        SocketAddr::new(self.host, 7600)
    }

    fn tenure(&self, words: &[&str]) -> Command {
        let mut command = Command::new(tenure());
        command.args(words).current_dir(self.folder.path());
        command.env("TENURE_ENDPOINTS", format!("{}:7601", self.host));
        command.env_remove("TENURE_API_KEY");
        command
    }

    /// Runs a command with the token key, which must succeed. Returns its output.
    fn run_as_operator(&self, words: &[&str]) -> String {
        let output = run(self.tenure(words).args(["--root", "data"]));
        assert_done(&output);
        text(&output.stdout).trim().to_owned()
    }
}

fn write_config(folder: &Path, settings: &str, host: IpAddr) {
    let config = format!(
        "data = \"data\"\n{settings}\n[listen]\n\
         http = \"{host}:7600\"\nclient = \"{host}:7601\"\npeer = \"{host}:7602\"\n"
    );
    fs::write(folder.join("tenure.toml"), config).expect("there is room");
}

/// Starts a server, and waits until it leads.
fn serve(folder: &Path, words: &[&str]) -> Process {
    let mut command = Command::new(tenure());
    command.arg("serve").args(words).current_dir(folder);
    let process = Process::start(command.env("TENURE_LOG", "info"));
    let leads = |line: &str| line.contains("this server leads").then_some(());
    process.wait_for_line(PATIENCE, "a leader", leads);
    process
}

fn run(command: &mut Command) -> Output {
    command.output().expect("it runs")
}

fn request(at: SocketAddr, method: &str, path: &str, credential: Option<&str>) -> Response {
    let header = credential.map(|credential| ("Authorization", credential));
    let mut http = Http::connect(at, PATIENCE).expect("it listens");
    let answer = http.request(method, path, header.as_slice(), PATIENCE);
    answer.expect("it answers")
}

/// Starts nginx with the configuration in the manual, without TLS. Returns its address.
fn nginx(server: &Server, keeps_line: impl Fn(&str) -> bool) -> (Process, SocketAddr) {
    let manual =
        fs::read_to_string(tests().join("../docs/reference/http.md")).expect("it is there");
    let (_, block) = manual.split_once("```nginx\n").expect("it has the recipe");
    let (block, _) = block.split_once("```").expect("it ends");
    let at = SocketAddr::new(private_address(), 7680);
    let block = block.replace("127.0.0.1:7600", &server.http().to_string());
    let block = block.replace("443 ssl", &at.to_string());
    let is_included = |line: &&str| keeps_line(line) && !line.contains("ssl_certificate");
    let block = block
        .lines()
        .filter(is_included)
        .collect::<Vec<_>>()
        .join("\n");
    let kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    let paths = kinds.map(|kind| format!("{kind}_temp_path .;")).concat();
    let config = format!(
        "daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {paths}\n{block}\n}}"
    );
    let folder = server.folder.path();
    fs::write(folder.join("nginx.conf"), config).expect("there is room");
    let mut command = Command::new("nginx");
    command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]);
    let process = Process::start(command.arg(folder));
    wait_until("nginx listens", || TcpStream::connect(at).is_ok());
    (process, at)
}

#[test]
fn behind_nginx_each_of_the_two_defences_refuses_a_client_without_a_key() {
    if !can_run_program("nginx") {
        return;
    }
    for requires_keys in [false, true] {
        let server = Server::start(&format!("require_keys = {requires_keys}"), |_| {});
        let key = format!(
            "Bearer {}",
            server.run_as_operator(&["user", "add", "ann", "--admin"])
        );
        let is_check = |line: &str| line.contains("$http_authorization");
        let (_nginx, proxy) = nginx(&server, |line| !(requires_keys && is_check(line)));
        let add = |credential| request(proxy, "POST", "/v1/users?user=new&right=admin", credential);
        assert_eq!(add(None).status, 401);
        for stranger in ["Bearer tnr_é", "Bearer tnr_x", "Bearer other", "Basic YTpi"] {
            assert_eq!(add(Some(stranger)).status, 401, "{stranger}");
        }
        assert_eq!(add(Some(&key)).status, 200);
        server.wait_for_log("refused: the header Authorization cannot be read");
    }
}

/// The proxy closes its connection in the same way if only its own end was reset.
#[test]
fn the_close_of_the_proxy_in_the_manual_leaves_a_connection_lock_to_its_lease() {
    if !can_run_program("nginx") {
        return;
    }
    let server = Server::start("require_keys = true", |_| {});
    let key = server.run_as_operator(&["user", "add", "ann", "--admin"]);
    let key = format!("Bearer {key}");
    let (_nginx, proxy) = nginx(&server, |_| true);
    let mut holder = Http::connect(proxy, PATIENCE).expect("it listens");
    let sent = holder.send_request(
        "POST",
        "/v1/locks/a?ttl=connection",
        &[("Authorization", &key)],
        "",
    );
    sent.and_then(|()| holder.receive_until("fence", Instant::now() + PATIENCE))
        .expect("it is granted");
    drop(holder);
    assert_eq!(
        request(proxy, "POST", "/v1/locks/a?wait=1s", Some(&key)).status,
        423
    );
}

/// Runs the manual's script that attaches a lock. Returns the server's answer.
fn attach_in_bash(server: &Server, credential: Option<&str>) -> String {
    let manual =
        fs::read_to_string(tests().join("../docs/reference/http.md")).expect("it is there");
    let (_, block) = manual.split_once("```bash\n").expect("it has the script");
    let (block, _) = block.split_once("```").expect("it ends");
    let header = credential.map_or(String::new(), |key| format!("Authorization: {key}\\r\\n"));
    let script = block
        .replace("127.0.0.1", &server.host.to_string())
        .replace("Lock-Token:", &(header + "Lock-Token:"));
    let grant = request(
        server.http(),
        "POST",
        "/v1/locks/deploy/prod?ttl=1h",
        credential,
    )
    .json();
    let mut bash = Command::new("bash");
    bash.args(["-c", &script]);
    text(&run(bash.env("TOKEN", grant["token"].as_str().expect("it is granted"))).stdout)
}

#[test]
fn the_script_in_the_manual_frees_its_lock_when_it_ends() {
    let server = Server::start("", |_| {});
    assert!(attach_in_bash(&server, None).contains("fence"));
    let next = request(server.http(), "POST", "/v1/locks/deploy/prod?wait=9s", None);
    assert_eq!(next.status, 200);
}

/// Only proxies send that, and their close says nothing about their client.
#[test]
fn plain_http_at_a_port_with_tls_attaches_no_lock() {
    let server = Server::start("require_keys = true", |_| {});
    let key = server.run_as_operator(&["user", "add", "ann", "--admin"]);
    let answer = attach_in_bash(&server, Some(&format!("Bearer {key}")));
    assert!(answer.contains("unsupported"), "{answer}");
}

#[test]
fn a_server_that_requires_keys_serves_no_local_program_without_one() {
    let (folder, host) = (
        tempfile::tempdir().expect("there is room"),
        private_address(),
    );
    let listen = format!("{host}:7600");
    let flags = [
        "--bootstrap",
        "--require-keys",
        "--data",
        "data",
        "--listen",
        &listen,
    ];
    let process = serve(folder.path(), &flags);
    let server = Server {
        folder,
        host,
        process,
    };
    assert_eq!(request(server.http(), "GET", "/v1/locks", None).status, 401);
    assert_eq!(request(server.http(), "GET", "/readyz", None).status, 200);
    let take = || server.tenure(&["acquire", "a", "--patience", "1s"]);
    assert!(!run(&mut take()).status.success());
    let key = server.run_as_operator(&["user", "add", "ci", "--allow", "lock a"]);
    assert_done(&run(take().env("TENURE_API_KEY", key)));
}

#[test]
fn the_service_over_http_proves_its_user_and_the_server_by_an_api_key() {
    let server = Server::start("require_keys = true", |_| {});
    let key = server.run_as_operator(&["user", "add", "ci", "--allow", "lock a"]);
    let keyless = tenure_service::Http::new([server.http().to_string()]).expect("there is one");
    assert!(keyless.clone().with_api_key("tnr_a").is_err());
    let service = keyless.clone().with_api_key(&key).expect("it is a key");
    assert!(!format!("{service:?}").contains(&key));
    let claim = || Claim::new("a").expect("it is a name");
    tenure_rt::block_on(async {
        assert!(keyless.acquire(claim()).await.is_err());
        let held = service.acquire(claim()).await.expect("it is free");
        service.release(&held).await.expect("it is held");
    })
    .expect("there is a runtime");
}

#[test]
fn a_key_that_the_command_line_cannot_read_does_not_count_as_none() {
    let server = Server::start("", |_| {});
    fs::write(server.folder.path().join("empty"), "\n").expect("there is room");
    for key in [&b"tnr_\xe9"[..], b"@empty"] {
        let mut take = server.tenure(&["acquire", "a"]);
        let output = run(take.env("TENURE_API_KEY", OsStr::from_bytes(key)));
        assert_refused(&output, "TENURE_API_KEY");
    }
}

#[test]
fn no_text_of_a_user_begins_a_line_of_the_log() {
    let server = Server::start("", |_| {});
    let key = format!(
        "Bearer {}",
        server.run_as_operator(&["user", "add", "guest"])
    );
    let forged = "x%0Aforged%C2%9B%E2%80%A8";
    for path in [
        format!("/v1/zones/{forged}/locks"),
        format!("/v1/locks/{forged}"),
        "/v1/zones/last/locks".to_owned(),
    ] {
        assert!(request(server.http(), "GET", &path, Some(&key)).status >= 400);
    }
    server.run_as_operator(&["user", "allow", "guest", "read x\nforged\u{9b}*"]);
    server.wait_for_log("users changed: guest may read");
    let all = server.process.output() + &server.run_as_operator(&["config", "history"]);
    assert!(all.contains("forged") && !all.contains("\nforged"), "{all}");
    assert!(!all.contains(['\u{9b}', '\u{2028}']), "{all}");
}

#[test]
fn no_text_of_a_user_turns_the_direction_of_a_terminal() {
    let server = Server::start("", |_| {});
    let odd = "a%E2%80%AEb%E2%80%A8c";
    for path in [
        format!("/v1/locks/{odd}?holder={odd}"),
        format!("/v1/locks/plain?holder={odd}"),
        format!("/v1/sessions?identifier={odd}"),
    ] {
        assert_eq!(request(server.http(), "POST", &path, None).status, 200);
    }
    server.run_as_operator(&["user", "add", "ann", "--allow", "read a\u{202e}b*"]);
    for command in [
        "ls",
        "ls --output json",
        "show plain",
        "history plain",
        "sessions",
        "user ls",
        "config history",
    ] {
        let output = server.run_as_operator(&command.split(' ').collect::<Vec<_>>());
        assert!(!output.contains(['\u{202e}', '\u{2028}']), "{output}");
    }
}

/// Makes an authority and a certificate with a critical extension that servers do not support.
fn odd_certificate(folder: &Path) {
    use rcgen::{CertificateParams, CustomExtension, KeyPair};
    let key = KeyPair::generate().expect("there are random numbers");
    let mut params = CertificateParams::default();
    let plain = params.self_signed(&key).expect("it is whole").pem();
    let mut policies = CustomExtension::from_oid_content(&[2, 5, 29, 32], vec![0x30, 2, 5, 0]);
    policies.set_criticality(true);
    params.custom_extensions.push(policies);
    let odd = params.self_signed(&key).expect("it is whole").pem();
    for (name, certificate) in [("foreign.pem", plain), ("odd.pem", odd)] {
        fs::write(folder.join(name), certificate + &key.serialize_pem()).expect("there is room");
    }
}

#[test]
fn a_refused_certificate_or_invitation_is_told_why_and_logged() {
    let server = Server::start("require_keys = true", odd_certificate);
    let key = server.run_as_operator(&["user", "add", "ci"]);
    let me = |options: &[&str]| {
        let mut curl = Command::new("curl");
        curl.args(["-sSk", "--noproxy", "*"]).args(options);
        curl.arg(format!("https://{}/v1/me", server.http()));
        output_text(&run(curl.current_dir(server.folder.path())))
    };
    for (file, reason) in [
        ("foreign.pem", "no configured CA"),
        ("odd.pem", "critical extension"),
    ] {
        let refused = me(&["--cert", file]);
        assert!(refused.contains(reason), "{refused}");
        assert!(server.wait_for_log(reason).contains("audit"));
        let served = me(&["--cert", file, "--oauth2-bearer", &key]);
        assert!(served.contains("\"user\":\"ci\""), "{served}");
    }
    let invited = server.run_as_operator(&["member", "invite"]);
    let mut words = invited.split_whitespace();
    let secret = words
        .find(|word| word.starts_with("tnr_"))
        .expect("it has one");
    server.run_as_operator(&["member", "uninvite", secret]);
    let join = format!("/v1/members:join?secret={secret}&peer=127.0.0.1:1");
    assert_eq!(request(server.http(), "POST", &join, None).status, 410);
    assert!(
        server
            .wait_for_log("refused: an invitation")
            .contains("audit")
    );
}

#[test]
fn a_start_with_an_empty_revocation_list_is_logged() {
    let empty = |folder: &Path| fs::write(folder.join("crl.pem"), "").expect("there is room");
    Server::start("require_keys = true\ntls = \".\"", empty).wait_for_log("crl.pem is empty");
}

#[test]
fn an_operator_finds_a_single_server_that_has_moved_by_its_file() {
    let mut server = Server::start("tls = \".\"", |_| {});
    server.wait_for_log("the folder `tls` has none of");
    server.wait_for_log("the folder `tls` is not used");
    server.run_as_operator(&["config", "set", "rights=warn"]);
    server.process.kill();
    let (folder, host) = (server.folder.path(), private_address());
    write_config(folder, "require_keys = true", host);
    let _moved = serve(folder, &["--config", "tenure.toml"]);
    let http = format!("http={host}:7600");
    let mut set = server.tenure(&["member", "set", "1", &http, "--root", "tenure.toml"]);
    assert_done(&run(set.env_remove("TENURE_ENDPOINTS")));
}

#[test]
fn a_server_requires_keys_until_a_start_says_otherwise() {
    let mut server = Server::start("require_keys = true", |_| {});
    let listen = server.http().to_string();
    let by_flags = ["--data", "data", "--listen", &listen];
    let by_file = ["--config", "tenure.toml"];
    let starts: [(&[&str], &[&str], &str, u16); 7] = [
        (&by_file, &[], "", 401),
        (&by_flags, &[], "", 401),
        (&by_flags, &["--no-require-keys"], "", 200),
        (&by_file, &[], "", 200),
        (&by_flags, &["--require-keys"], "", 401),
        (&by_file, &[], "require_keys = false", 200),
        (&by_flags, &[], "", 200),
    ];
    for (way, flags, settings, status) in starts {
        server.process.kill();
        write_config(server.folder.path(), settings, server.host);
        server.process = serve(server.folder.path(), &[way, flags].concat());
        let answer = request(server.http(), "GET", "/v1/locks", None);
        assert_eq!(answer.status, status, "{way:?} {flags:?} {settings}");
    }
}

#[test]
fn doctor_reports_a_member_that_was_started_without_requiring_keys() {
    let first = Server::start("require_keys = true", |_| {});
    let at = SocketAddr::new(first.host, 7610);
    let line = first.run_as_operator(&["member", "invite", "role=observer"]);
    let line = line.replace("HOST:7600", &at.to_string());
    let line = line.replace("--data DIR", "--data second");
    let mut words: Vec<&str> = line.split(' ').skip(1).collect();
    let mut second = Process::start(first.tenure(&words).env("TENURE_LOG", "info"));
    let follows = |line: &str| line.contains("this server follows").then_some(());
    second.wait_for_line(PATIENCE, "it joins", follows);
    second.kill();
    words.retain(|word| *word != "--require-keys");
    words.push("--no-require-keys");
    let _open = Process::start(&mut first.tenure(&words));
    wait_until("doctor reports it", || {
        let doctor = run(&mut first.tenure(&["doctor", "--root", "data"]));
        output_text(&doctor).contains("server 2 serves clients without an API key")
    });
}

#[test]
fn a_server_that_joins_by_the_printed_line_requires_keys_too() {
    let first = Server::start("require_keys = true", |_| {});
    let at = SocketAddr::new(first.host, 7610);
    let line = first.run_as_operator(&["member", "invite"]);
    let line = line.replace("HOST:7600", &at.to_string());
    let line = line.replace("--data DIR", "--data second");
    let words: Vec<&str> = line.split(' ').skip(1).collect();
    let second = Process::start(first.tenure(&words).env("TENURE_LOG", "info"));
    let follows = |line: &str| line.contains("this server follows").then_some(());
    second.wait_for_line(PATIENCE, "it joins", follows);
    let answer = request(at, "GET", "/v1/me", None);
    assert_eq!(answer.status, 401, "{answer:?}");
}

#[test]
fn a_server_that_was_added_joins_a_cluster_that_requires_keys() {
    let first = Server::start("require_keys = true", |_| {});
    let (folder, host) = (first.folder.path().join("second"), private_address());
    let peer = format!("peer={host}:7602");
    let (client, http) = (format!("client={host}:7601"), format!("http={host}:7600"));
    first.run_as_operator(&["member", "add", &peer, &client, &http]);
    let settings = format!(
        "require_keys = true\ntoken_key = \"../data/token.key\"\n\
         [join]\naddresses = [\"{}\"]\nid = 2",
        first.http()
    );
    fs::create_dir(&folder).expect("there is room");
    write_config(&folder, &settings, host);
    let mut command = first.tenure(&["serve", "--config", "second/tenure.toml"]);
    let second = Process::start(command.env("TENURE_LOG", "info"));
    let follows = |line: &str| line.contains("this server follows").then_some(());
    second.wait_for_line(PATIENCE, "it joins", follows);
}
