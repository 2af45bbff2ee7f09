//! The webhook that tells a load balancer which servers are ready.

use crate::runner::{assert_fails, free_ports, output, tenure};
use crate::webhook_receiver::{Authority, PendingPost, Receiver, header};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::fs;
use std::process::Command;
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use tenure_tests::binary::read_page;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::process::Process;

const WARNING: &str = "the webhook can't be notified";

/// Adds the table `[notify]` to the file of a member.
fn configure(members: &Members, member: usize, table: &str) {
    let text = members.config("kill", member) + table;
    fs::write(members.config_file(member), text).expect("there is room");
}

/// Servers of which the first posts to the receiver, with these further settings.
fn cluster(count: usize, receiver: &Receiver, more: &str) -> Members {
    let members = Members::new(count);
    let url = format!("http://{}/hook?key=hidden", receiver.address);
    configure(&members, 1, &format!("[notify]\nurl = {url:?}\n{more}"));
    members
}

fn write(members: &Members, name: &str, text: &str) {
    // The server never sees half of the file.
    let new = members.path().join("new");
    fs::write(&new, text).expect("there is room");
    fs::rename(new, members.path().join(name)).expect("it is there");
}

fn run(members: &Members, words: &str) {
    let endpoint = members.client(1).to_string();
    let words: Vec<&str> = words.split(' ').chain(["--endpoints", &endpoint]).collect();
    let done = output(&words);
    assert!(done.status.success(), "{done:?}");
}

fn get(members: &Members, path: &str) -> (u16, String) {
    let mut http = Http::connect(members.http(1), PATIENCE).expect("it listens");
    let answer = http
        .request("GET", path, &[], PATIENCE)
        .expect("it answers");
    (answer.status, answer.body)
}

fn notification_count(members: &Members, result: &str) -> u64 {
    let series = format!("tenure_notifications_total{{result=\"{result}\"}} ");
    let (_, text) = get(members, "/metrics");
    let count = text.lines().find_map(|line| line.strip_prefix(&series));
    count.expect("it is shown").parse().expect("it is a number")
}

fn is_ready(body: &Value) -> bool {
    body["ready"] == true
}

fn is_unready_because(text: &str) -> impl Fn(&Value) -> bool {
    move |body| {
        let reason = body["reason"].as_str().unwrap_or_default();
        body["ready"] == false && reason.contains(text)
    }
}

fn sequence_of(body: &Value) -> [u64; 2] {
    ["boot", "sequence"].map(|field| body[field].as_u64().expect("it is a number"))
}

fn wait_for_line(process: &Process, text: &str) {
    process.wait_for_line(PATIENCE, text, |line| line.contains(text).then_some(()));
}

/// The first block of the manual's section in this language.
fn example(language: &str) -> &'static str {
    static PAGE: LazyLock<String> = LazyLock::new(|| read_page("operate/webhook.md"));
    let section = PAGE.split("# Notify a load balancer").nth(1);
    let block = section.and_then(|text| text.split(&format!("```{language}\n")).nth(1));
    let block = block.and_then(|text| text.split("```").next());
    block.expect("the manual has it")
}

#[test]
fn a_server_posts_what_the_manual_shows_and_never_logs_its_token() {
    let (receiver, mut members) = (Receiver::start(None), Members::new(1));
    let table = example("toml").replace("/etc/tenure/", "");
    let url = format!("http://{}", receiver.address);
    configure(
        &members,
        1,
        &table.replace("https://balancer.example", &url),
    );
    write(&members, "notify.token", "\u{feff}first-secret\r\n");
    let mut command = members.command(1);
    members.start_with(1, command.arg("--bootstrap").env("TENURE_LOG", "debug"));
    let mut posted = receiver.accept_until(|posted| is_ready(&posted.body));
    let (head, body) = (&posted.head, &posted.body);
    assert!(head.starts_with("POST /tenure HTTP/1.1\r\n"), "{head}");
    assert_eq!(header(head, "Host"), url.strip_prefix("http://"));
    assert_eq!(header(head, "Content-Type"), Some("application/json"));
    assert_eq!(header(head, "Authorization"), Some("Bearer first-secret"));
    let mut documented: Value = serde_json::from_str(example("json")).expect("it is JSON");
    for field in ["incarnation", "boot", "sequence"] {
        assert_eq!(
            documented[field].is_string(),
            body[field].is_string(),
            "{field}"
        );
        documented[field] = body[field].clone();
    }
    let config: Value = serde_json::from_str(&get(&members, "/v1/config").1).expect("it is JSON");
    documented["cluster"] = config["cluster"].clone();
    (documented["member"], documented["location"]) = (json!(1), json!(""));
    documented["addresses"] =
        json!({"http": members.http(1), "client": members.client(1), "peer": members.peer(1)});
    assert_eq!(*body, documented);

    write(&members, "notify.token", "second-secret");
    posted.answer("HTTP/1.1 401 Unauthorized");
    receiver.accept_until(|posted| posted.head.contains("Bearer second-secret\r\n"));
    wait_for_line(members.process(1), WARNING);
    assert!(!members.output().contains("-secret"));
}

#[test]
fn each_change_is_posted_without_waiting_for_the_interval() {
    let receiver = Receiver::start(None);
    let mut members = cluster(3, &receiver, "every = \"1h\"");
    members.start_all();
    receiver.accept(is_ready);
    run(&members, "zone prod locks=5");
    run(&members, "zone prod state=frozen");
    let zones = json!([{"name": "default", "state": "open"}, {"name": "prod", "state": "frozen"}]);
    receiver.accept(|body| body["zones"] == zones);
    members.run_member_command(&["set", "1", "location=au.perth"], &[]);
    receiver.accept(|body| body["location"] == "au.perth");
    members.run_member_command(&["drain", "1"], &[]);
    receiver.accept(is_unready_because("drain"));
    assert_eq!(get(&members, "/readyz").0, 503);
    members.run_member_command(&["undrain", "1"], &[]);
    receiver.accept(is_ready);
    members.kill(2);
    members.kill(3);
    receiver.accept(is_unready_because("no quorum"));
    members.start(2);
    receiver.accept(is_ready);
}

#[test]
fn a_quorum_only_server_is_not_ready_for_clients() {
    let receiver = Receiver::start(None);
    let mut members = cluster(3, &receiver, "every = \"100ms\"");
    members.start_all();
    let first = receiver.accept(is_ready);
    members.run_member_command(&["promote", "1", "--quorum-only"], &[]);
    receiver.accept(|body| sequence_of(body)[0] > sequence_of(&first)[0]);
    wait_until("it is ready to vote", || get(&members, "/readyz").0 == 200);
    // These span a check of its readiness.
    while !receiver.is_silent() {}
    for _ in 0..6 {
        let body = receiver.accept(|_| true);
        assert!(is_unready_because("quorum-only")(&body), "{body}");
    }
}

#[test]
fn the_state_is_repeated_and_ordered_across_a_crash() {
    let receiver = Receiver::start(None);
    let mut members = cluster(1, &receiver, "every = \"100ms\"");
    members.start(1);
    let before = [(); 3].map(|()| receiver.accept(is_ready));
    assert!(before.is_sorted_by(|one, next| sequence_of(one) < sequence_of(next)));
    members.kill(1);
    members.start(1);
    let after = receiver.accept(|body| body["boot"] != before[2]["boot"]);
    assert!(sequence_of(&after) > sequence_of(&before[2]), "{after}");
    assert_eq!(after["incarnation"], before[2]["incarnation"]);
    receiver.accept(is_ready);
    let stopped = Instant::now();
    members.signal(1, Signal::TERM);
    let mut last = receiver.accept_until(|posted| is_unready_because("stops")(&posted.body));
    last.answer("HTTP/1.1 503 Busy");
    // The server has only two seconds for its last message.
    if stopped.elapsed() < Duration::from_secs(1) {
        receiver.accept(is_unready_because("stops"));
    }
    assert_eq!(members.wait_for_exit(1).0, Some(0));
}

#[test]
fn failures_are_retried_more_and_more_slowly_counted_and_logged_once() {
    let receiver = Receiver::start(None);
    let mut members = cluster(1, &receiver, "every = \"1h\"");
    members.start(1);
    let mut posted = receiver.accept_until(|posted| is_ready(&posted.body));
    let (began, delivered) = (Instant::now(), notification_count(&members, "delivered"));
    for line in ["HTTP/1.1 500 No", "HTTP/1.1 302 Found", "SSH-2.0", ""] {
        posted.answer(line);
        drop(posted);
        posted = receiver.next();
    }
    assert!(began.elapsed() >= Duration::from_millis(100 + 200 + 400 + 800));
    assert!(notification_count(&members, "failed") >= 4);
    // The connection stays open.
    posted.answer("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 200 OK");
    wait_for_line(members.process(1), "the webhook is notified again");
    assert!(notification_count(&members, "delivered") > delivered);
    let log = members.output();
    assert_eq!(log.matches(WARNING).count(), 1, "{log}");
    assert!(
        log.contains("status 500") && !log.contains("hidden"),
        "{log}"
    );
}

#[test]
fn a_hanging_receiver_delays_neither_clients_nor_newer_states_nor_the_end() {
    let receiver = Receiver::start(None);
    let mut members = cluster(1, &receiver, "every = \"1h\"");
    let began = Instant::now();
    members.start(1);
    let _ready = receiver.accept_until(|posted| is_ready(&posted.body));
    run(&members, "acquire a");
    run(&members, "zone prod locks=5");
    let has_zone = |posted: &PendingPost| posted.body["zones"][1]["name"] == "prod";
    let _newer = receiver.accept_until(has_zone);
    let timeouts = notification_count(&members, "failed");
    assert!(timeouts == 0 || began.elapsed() >= Duration::from_secs(5));
    let again = receiver.next();
    assert!(has_zone(&again), "the older state is gone");
    wait_for_line(members.process(1), "in time");
    members.signal(1, Signal::TERM);
    let _last = receiver.accept_until(|posted| is_unready_because("stops")(&posted.body));
    assert_eq!(members.wait_for_exit(1).0, Some(0));
    assert!(receiver.is_silent(), "it did not wait for a timeout");
}

/// A development server with these flags.
fn dev(folder: &tempfile::TempDir, flags: &[&str]) -> Command {
    let port = free_ports().to_string();
    let mut command = tenure(&["serve", "--dev", "--port", &port, "--data", &port]);
    command.args(flags).current_dir(folder.path());
    command
}

#[test]
fn the_certificate_of_a_receiver_is_checked() {
    let folder = tempfile::tempdir().expect("there is room");
    let (ours, other) = (Authority::new("ours"), Authority::new("other"));
    fs::write(folder.path().join("ca"), format!("\u{feff}{}", ours.pem)).expect("there is room");
    fs::write(folder.path().join("system"), &other.pem).expect("there is room");
    let start = |receiver: &Receiver, host: &str, flags: &[&str]| {
        let url = format!("https://{host}:{}", receiver.address.port());
        let mut command = dev(&folder, &["--notify", &url]);
        Process::start(command.args(flags).env("SSL_CERT_FILE", "system"))
    };
    let with_ca = ["--notify-ca-file", "ca"];
    for (authority, host, flags) in [
        (&ours, "127.0.0.1", &with_ca[..]),
        (&other, "localhost", &[]),
    ] {
        let receiver = authority.receiver(host, 4000);
        let _server = start(&receiver, host, flags);
        receiver.accept(is_ready);
    }
    for (receiver, reason) in [
        (other.receiver("127.0.0.1", 4000), "no trusted CA"),
        (
            ours.receiver("balancer.example", 4000),
            "not valid for name",
        ),
        (ours.receiver("127.0.0.1", 2000), "expired"),
    ] {
        wait_for_line(&start(&receiver, "127.0.0.1", &with_ca), reason);
        assert!(receiver.is_silent());
    }
}

/// By default `openssl req -x509` marks a certificate as that of a CA.
#[test]
fn a_self_signed_certificate_is_its_own_ca_file_if_it_is_made_as_advised() {
    let folder = tempfile::tempdir().expect("there is room");
    let start = |is_ca| {
        let key = KeyPair::generate().expect("there are random numbers");
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).expect("it is a host");
        params.is_ca = is_ca;
        let certificate = params.self_signed(&key).expect("it is valid");
        fs::write(folder.path().join("ca"), certificate.pem()).expect("there is room");
        let receiver = Receiver::with_certificate(&certificate, &key);
        let url = format!("https://{}", receiver.address);
        let mut command = dev(&folder, &["--notify", &url, "--notify-ca-file", "ca"]);
        (receiver, Process::start(&mut command))
    };
    let (receiver, server) = start(IsCa::Ca(BasicConstraints::Unconstrained));
    wait_for_line(&server, "-addext basicConstraints=critical,CA:FALSE");
    assert!(receiver.is_silent());
    let (receiver, _server) = start(IsCa::ExplicitNoCa);
    receiver.accept(is_ready);
}

#[test]
fn each_development_server_posts_its_own_state() {
    let (folder, receiver) = (tempfile::tempdir(), Receiver::start(None));
    let folder = folder.expect("there is room");
    fs::write(folder.path().join("token"), "secret").expect("there is room");
    let url = format!("http://{}", receiver.address);
    let mut command = dev(&folder, &["--servers", "2", "--notify", &url]);
    command.args(["--notify-every", "200ms", "--notify-token-file", "token"]);
    let _servers = Process::start(&mut command);
    for member in [1, 2] {
        let mut posted =
            receiver.accept_until(|it| is_ready(&it.body) && it.body["member"] == member);
        assert_eq!(header(&posted.head, "Authorization"), Some("Bearer secret"));
        posted.answer("HTTP/1.1 200 OK");
    }
}

#[test]
fn wrong_settings_end_the_start_with_their_cause() {
    let folder = tempfile::tempdir().expect("there is room");
    let fails = |flags: &[&str], code, reason| {
        let failed = dev(&folder, flags).output().expect("the binary runs");
        assert_fails(&failed, code, &["notify", reason]);
        assert!(!String::from_utf8_lossy(&failed.stderr).contains("hidden"));
    };
    let receiver = Receiver::start(None);
    let at = receiver.address;
    for (url, reason) in [
        (format!("{at}/hidden"), "must begin with http://"),
        (format!("ftp://{at}"), "must begin with http://"),
        (format!("http://ann:hidden@{at}"), "a user or a password"),
        (format!("http://{at}/a\r\nb: c"), "escape it"),
        ("http:///hidden".to_owned(), "host is missing"),
        ("http://127.0.0.1:70000".to_owned(), "port must be"),
        ("http://::1:80".to_owned(), "needs brackets"),
    ] {
        fails(&["--notify", &url], 2, reason);
    }
    fs::write(folder.path().join("empty"), "\n").expect("there is room");
    fs::write(folder.path().join("words"), "Bearer hidden").expect("there is room");
    for (scheme, flag, value, code, reason) in [
        ("http", "--notify-every", "0", 2, "from 100ms to 1h"),
        (
            "http",
            "--notify-ca-file",
            "words",
            2,
            "needs a URL with https",
        ),
        ("https", "--notify-ca-file", "words", 78, "no certificate"),
        ("http", "--notify-token-file", "none", 78, "No such file"),
        ("http", "--notify-token-file", "empty", 78, "it is empty"),
        ("http", "--notify-token-file", "words", 78, "only the token"),
    ] {
        let url = format!("{scheme}://{at}");
        fails(&["--notify", &url, flag, value], code, reason);
    }
    for (more, reason) in [("every = \"10\"", "unit is missing"), ("uri = 1", "`uri`")] {
        let members = cluster(1, &receiver, more);
        let failed = members.command(1).output().expect("the binary runs");
        assert_fails(&failed, 78, &[reason]);
    }
    assert!(receiver.is_silent());
}

#[test]
fn a_url_in_place_of_the_table_is_not_repeated() {
    let members = Members::new(1);
    let text = "notify = \"https://balancer.example/?key=hidden\"\n".to_owned();
    fs::write(members.config_file(1), text + &members.config("kill", 1)).expect("there is room");
    let failed = members.command(1).output().expect("the binary runs");
    assert_fails(&failed, 78, &["a table `[notify]` with `url`"]);
    assert!(!String::from_utf8_lossy(&failed.stderr).contains("hidden"));
}
