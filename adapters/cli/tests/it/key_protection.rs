//! A client that knows of TLS sends no secret to another program that has taken the server's port.

use crate::runner::{RunningProcess, assert_fails, free_ports, tenure};
use serde_json::json;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;
use tempfile::TempDir;
use tenure_client::{Client, Options};
use tenure_rt::tls::TLS_KEY_MARK;

/// The first byte of a TLS handshake (RFC 8446, section 5.1).
const HANDSHAKE: u8 = 22;

/// What a user has from a server with TLS that is down, and the program that listens in its place.
struct Site {
    home: TempDir,
    port: u16,
    api_key: String,
    invitation: String,
    /// The first byte of each connection to that program.
    first_bytes: Receiver<u8>,
}

impl Site {
    fn new() -> Self {
        let home = tempfile::tempdir().expect("there is room");
        let port = free_ports();
        let at = format!("127.0.0.1:{port}");
        let command = |line: &str| command_in(&home, line);
        let mut serve = command(&format!(
            "serve --bootstrap --require-keys --data data --listen {at}"
        ));
        let server = RunningProcess::run(serve.stderr(Stdio::null()));
        let secret = |line: &str| {
            let output = command(&format!("{line} --root data")).output();
            let printed = String::from_utf8(output.expect("it runs").stdout).expect("it is text");
            let mut words = printed.split_whitespace();
            words
                .find(|word| word.starts_with("tnr_"))
                .map(str::to_owned)
        };
        crate::commands::wait_until("it serves", || {
            command("ls --root data")
                .output()
                .is_ok_and(|it| it.status.success())
        });
        let api_key = secret("user add ci").expect("it prints a key");
        let invitation = secret("member invite").expect("it prints an invitation");
        fs::write(home.path().join("key"), &api_key).expect("there is room");
        let key_file = fs::File::open(home.path().join("key")).expect("it is there");
        let login = command(&format!("login {at}")).stdin(key_file).output();
        let login = login.expect("it runs");
        assert!(login.status.success(), "{login:?}");
        drop(server);
        let first_bytes = listen_without_tls([port, port + 1]);
        Self {
            home,
            port,
            api_key,
            invitation,
            first_bytes,
        }
    }

    /// The key as an earlier version has issued it.
    fn unmarked_key(&self) -> String {
        self.api_key.replace(TLS_KEY_MARK, "00000000")
    }

    /// Runs a command, which must fail. Returns whether it has made a connection without TLS.
    fn falls_back(&self, line: &str, api_key: &str) -> bool {
        let mut command = command_in(&self.home, line);
        command.env("TENURE_ENDPOINTS", format!("127.0.0.1:{}", self.port + 1));
        let key_file = fs::File::open(self.home.path().join("key")).expect("it is there");
        let output = command
            .env("TENURE_API_KEY", api_key)
            .stdin(key_file)
            .output();
        assert!(!output.expect("it runs").status.success(), "{line}");
        self.has_seen_plain_connection()
    }

    fn has_seen_plain_connection(&self) -> bool {
        let bytes = Vec::from_iter(self.first_bytes.try_iter());
        assert!(!bytes.is_empty(), "the client has connected");
        bytes.iter().any(|byte| *byte != HANDSHAKE)
    }
}

fn command_in(home: &TempDir, line: &str) -> Command {
    let mut command = tenure(&crate::limits::words(line));
    command
        .current_dir(home)
        .env("XDG_CONFIG_HOME", home.path());
    command
}

/// Answers everything as a web server without TLS does.
fn listen_without_tls(ports: [u16; 2]) -> Receiver<u8> {
    let (sender, first_bytes) = channel();
    for port in ports {
        let listener = TcpListener::bind(("127.0.0.1", port)).expect("the server is down");
        let sender = sender.clone();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let mut request = [0; 16 << 10];
                if matches!(stream.read(&mut request), Ok(1..)) && sender.send(request[0]).is_ok() {
                    drop(
                        stream.write_all(b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n"),
                    );
                }
            }
        });
    }
    first_bytes
}

const NATIVE_AND_HTTP: [&str; 2] = ["acquire a --patience 300ms", "whoami --patience 300ms"];

#[test]
fn a_key_and_an_invitation_from_a_server_with_tls_are_never_sent_without_it() {
    let site = Site::new();
    assert!(
        command_in(&site.home, "logout")
            .status()
            .expect("it runs")
            .success()
    );
    let at = format!("127.0.0.1:{}", site.port);
    let login = format!("login {at}");
    let listen = format!(
        "--require-keys --data new --listen 127.0.0.1:{}",
        free_ports()
    );
    let join = format!("serve --join {at} --invite {} {listen}", site.invitation);
    for line in NATIVE_AND_HTTP.into_iter().chain([&*login, &join]) {
        assert!(!site.falls_back(line, &site.api_key), "{line}");
    }
    assert!(!site.falls_back(NATIVE_AND_HTTP[0], "@key"));
    // A released key may belong to a cluster without TLS.
    assert!(site.falls_back(NATIVE_AND_HTTP[0], &site.unmarked_key()));
}

#[test]
fn a_server_with_the_token_key_sends_an_invitation_from_a_server_with_tls_only_with_it() {
    let site = Site::new();
    let join = format!(
        "--join 127.0.0.1:{} --invite {}",
        site.port, site.invitation
    );
    let own = format!(
        "--token-key data/token.key --data new --listen 127.0.0.1:{}",
        free_ports()
    );
    let mut serve = command_in(&site.home, &format!("serve {join} {own}"));
    let _server = RunningProcess::run(serve.stderr(Stdio::null()));
    let first = site.first_bytes.recv_timeout(Duration::from_secs(30));
    assert_eq!(first, Ok(HANDSHAKE));
}

#[test]
fn a_login_with_tls_protects_a_released_key() {
    let site = Site::new();
    let file = site.home.path().join("tenure/client.toml");
    let text = fs::read_to_string(&file).expect("it is there");
    let text = text.replace(&site.api_key, &site.unmarked_key());
    let endpoints = [format!("127.0.0.1:{}", site.port + 1)];
    let mut released = json!({ "api_key": site.unmarked_key(), "endpoints": endpoints });
    let first_format = released.to_string();
    released["uses_tls"] = true.into();
    for (name, login) in [
        ("client.toml", text),
        ("login", first_format),
        ("login", released.to_string()),
    ] {
        fs::remove_file(&file).expect("it was saved or converted");
        fs::write(file.with_file_name(name), &login).expect("there is room");
        for line in NATIVE_AND_HTTP {
            assert!(!site.falls_back(line, ""), "{line} after {login}");
            assert!(!site.falls_back(line, &site.unmarked_key()), "{line}");
        }
    }
}

#[test]
fn a_client_that_requires_tls_says_why_and_names_the_cure() {
    let site = Site::new();
    let key_file = site.home.path().join("key");
    let login = format!("login 127.0.0.1:{}", site.port);
    for (key, cure) in [
        (site.unmarked_key(), "run `tenure logout`"),
        (site.api_key.clone(), "get a new key"),
    ] {
        fs::write(&key_file, &key).expect("there is room");
        for line in [&*login, NATIVE_AND_HTTP[0]] {
            let mut command = command_in(&site.home, line);
            command.stdin(fs::File::open(&key_file).expect("it is there"));
            let output = command.env("TENURE_API_KEY", &key).output();
            assert_fails(
                &output.expect("it runs"),
                75,
                &["is required because", cure],
            );
        }
    }
}

#[test]
fn the_rust_client_uses_tls_for_a_key_from_a_server_with_tls() {
    let site = Site::new();
    let endpoint = format!("127.0.0.1:{}", site.port + 1);
    let options = Options::new([endpoint]).patience(Duration::from_millis(300));
    let key_file = site.home.path().join("key");
    for options in [
        options.clone().api_key(&site.api_key),
        options.api_key_file(key_file),
    ] {
        let ask = async {
            Client::connect(options)
                .expect("they are valid")
                .servers()
                .await
        };
        assert!(
            tenure_rt::block_on(ask)
                .expect("the runtime starts")
                .is_err()
        );
        assert!(!site.has_seen_plain_connection());
    }
}
