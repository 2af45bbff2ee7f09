//! What `tenure login` sends to and takes from a browser. The test plays the browser and the server.

use super::*;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, channel};

const ENDPOINT: &str = "https://issuer.invalid/auth?tenant=1";

/// Offers one provider, and refuses all codes.
struct MockServer {
    address: String,
    home: tempfile::TempDir,
    forms: Receiver<String>,
}

impl MockServer {
    fn start(endpoint: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let address = listener.local_addr().expect("it listens").to_string();
        let provider = json!({"issuer": issuer::URL, "client_id": "locks", "authorization_endpoint": endpoint, "scope": "openid email"});
        let body = json!({"providers": [provider]});
        let (sender, forms) = channel();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let mut reader = BufReader::new(&stream);
                let head = (&mut reader)
                    .lines()
                    .map_while(Result::ok)
                    .take_while(|it| !it.is_empty());
                let length = head
                    .filter_map(|it| it.strip_prefix("Content-Length: ")?.parse::<u64>().ok())
                    .sum();
                let form = std::io::read_to_string(reader.take(length)).expect("it is text");
                let status = if length > 0 && sender.send(form).is_ok() {
                    401
                } else {
                    200
                };
                write!(&stream, "HTTP/1.1 {status} -\r\n\r\n{body}").expect("the client reads");
            }
        });
        Self {
            address,
            forms,
            home: tempfile::tempdir().expect("there is room"),
        }
    }

    fn login(&self) -> Command {
        let mut command = tenure(&["login", &self.address]);
        command
            .env("XDG_CONFIG_HOME", self.home.path())
            .env("BROWSER", "true");
        command
    }
}

fn field(form: &str, name: &str) -> String {
    let value = form
        .split('&')
        .find_map(|it| it.strip_prefix(name)?.strip_prefix('='));
    percent_encoding::percent_decode_str(value.expect(name))
        .decode_utf8_lossy()
        .into()
}

#[test]
fn only_the_answer_to_its_own_request_is_redeemed() {
    let server = MockServer::start(ENDPOINT);
    for (answer, message) in [
        ("code=1&iss=https://other.invalid", "another issuer"),
        (
            "error=access_denied&error_description=not+you%1B",
            "access_denied: not you\\",
        ),
        (
            "code=a%2Bb&iss=https%3A%2F%2Fissuer.invalid",
            "cannot sign in",
        ),
    ] {
        let mut login = Process::start(server.login().arg("--no-browser"));
        let url = wait_for(&login, &format!("{ENDPOINT}&"));
        let redirect = field(&url, "redirect_uri");
        let address: SocketAddr = redirect
            .split('/')
            .nth(2)
            .and_then(|it| it.parse().ok())
            .expect(&url);
        let _unused = TcpStream::connect(address).expect("it listens");
        let get = |target: &str| {
            let mut http = Http::connect(address, PATIENCE).expect("it listens");
            http.request("GET", target, &[], PATIENCE)
                .expect("it answers")
                .status
        };
        assert_eq!(
            [
                "/favicon.ico",
                "/callback?code=2",
                "/callback?code=3&state=x"
            ]
            .map(get),
            [404, 400, 400]
        );
        get(&format!(
            "/callback?state={}&{answer}",
            field(&url, "state")
        ));
        assert_eq!(login.wait_for_exit(PATIENCE).code(), Some(77));
        wait_for(&login, message);
        let forms = Vec::from_iter(server.forms.try_iter());
        assert_eq!(forms.len(), usize::from(answer.starts_with("code=a")));
        for form in forms {
            let verifier = field(&form, "code_verifier");
            assert!(verifier.len() >= 43 && !login.output().contains(&verifier));
            assert_eq!(
                BASE64_URL_SAFE_NO_PAD.encode(Sha256::digest(verifier)),
                field(&url, "code_challenge")
            );
            assert_eq!(
                ["code", "nonce", "redirect_uri"].map(|it| field(&form, it)),
                ["a+b", &field(&url, "nonce"), &redirect]
            );
        }
    }
}

#[test]
fn no_browser_starts_for_an_empty_key_or_another_scheme() {
    let server = MockServer::start("file:///none");
    assert_fails(&run(&mut server.login()), 78, &["no https:// URL"]);
    assert_fails(
        &run(server.login().env_remove("BROWSER")),
        2,
        &["not an API key"],
    );
    let empty = server.home.path().join("key");
    fs::write(&empty, "\n").expect("there is room");
    assert_fails(
        &run(server
            .login()
            .stdin(fs::File::open(empty).expect("it exists"))),
        2,
        &["not an API key"],
    );
}
