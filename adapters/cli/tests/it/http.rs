//! The HTTP interface of the running program, with a plain socket.

use crate::runner::{RunningProcess, assert_fails, free_ports, output};
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::Duration;
use tenure_tests::balancer::Balancer;
use tenure_tests::members::Members;

/// Sends a request. Returns everything until the connection ends.
fn exchange(address: &str, line: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("it listens");
    let limit = Some(Duration::from_secs(30));
    stream.set_read_timeout(limit).expect("it is a socket");
    let request = format!("{line} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("it reads");
    let mut answer = String::new();
    // A killed server may reset the connection.
    drop(stream.read_to_string(&mut answer));
    answer
}

/// The address and the path in the curl command that a server prints.
fn curl(line: &str) -> (String, String) {
    let url = line.split('\'').nth(1).expect("an address in quotes");
    let rest = url.strip_prefix("http://").expect("it is HTTP");
    let (address, path) = rest.split_once('/').expect("it has a path");
    (address.to_owned(), format!("/{path}"))
}

#[test]
fn the_command_that_the_server_prints_takes_a_lock() {
    let folder = tempfile::tempdir().expect("there is room");
    let data = folder.path().join("data");
    let data = data.to_str().expect("the folder's name is text");
    let port = free_ports().to_string();
    let mut server = RunningProcess::start(&["serve", "--dev", "--data", data, "--port", &port]);
    let (address, path) = curl(&server.line_with("Take a lock:  curl -X POST"));
    let answer = exchange(&address, &format!("POST {path}"));
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
    let plain = r#"{"lock":"deploy/prod","token":""#;
    assert!(answer.contains(plain), "{answer}");
    assert!(answer.ends_with("\"ttl_ms\":60000,\"holder\":\"alice\"}\n"));
    let answer = exchange(&address, &format!("POST {path}"));
    assert!(answer.starts_with("HTTP/1.1 423 Locked\r\n"), "{answer}");
    let answer = exchange(&address, "GET /readyz");
    assert!(answer.ends_with("{\"status\":\"ready\"}\n"), "{answer}");

    // A client that waits when the server stops learns that the outcome is unknown.
    let waiting = std::thread::spawn({
        let (address, path) = (address.clone(), path.clone());
        move || exchange(&address, &format!("POST {path}&wait=1h"))
    });
    while !exchange(&address, "GET /v1/locks/deploy/prod").contains("\"waiting\":1}") {}
    assert!(server.stop(), "it ends well");
    let answer = waiting.join().expect("it does not panic");
    assert!(answer.starts_with("HTTP/1.1 500 "), "{answer}");
    assert!(answer.contains("\"outcome\":\"unknown\""), "{answer}");
}

#[test]
fn a_port_of_http_in_use_is_named_and_nothing_is_touched() {
    let folder = tempfile::tempdir().expect("there is room");
    let port = free_ports();
    let _taken = TcpListener::bind(("127.0.0.1", port)).expect("it was free");
    let data = folder.path().join("data");
    let name = data.to_str().expect("the folder's name is text");
    let words = port.to_string();
    let failed = output(&["serve", "--dev", "--data", name, "--port", &words]);
    assert_fails(
        &failed,
        71,
        &["HTTP", &format!("127.0.0.1:{port}"), "in use"],
    );
    assert!(!data.exists(), "nothing was touched");
}

#[test]
fn a_caller_that_waits_at_a_follower_gets_the_lock_after_the_leader_was_killed() {
    let folder = tempfile::tempdir().expect("there is room");
    let data = folder.path().to_str().expect("the folder's name is text");
    let port = free_ports();
    let words = port.to_string();
    let three = ["serve", "--dev", "--servers", "3", "--data", data];
    let mut servers = RunningProcess::start(&[&three[..], &["--port", &words]].concat());
    let line = servers.line_with("leads. To see a failover");
    let word = |after: &str| {
        let rest = line.split(after).nth(1).expect("the word is there");
        let digits = rest.chars().take_while(char::is_ascii_digit);
        digits.collect::<String>().parse::<u32>().expect("a number")
    };
    let (leader, pid) = (word("Server "), word("(pid "));
    let http = |member: u32| format!("127.0.0.1:{}", u32::from(port) + 10 * (member - 1));
    let follower = http(leader % 3 + 1);
    let lock = "/v1/locks/deploy/prod";
    let answer = exchange(&follower, &format!("POST {lock}?holder=alice&ttl=2s"));
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
    let waiting = std::thread::spawn({
        let follower = follower.clone();
        move || exchange(&follower, &format!("POST {lock}?holder=bob&wait=60s"))
    });
    while !exchange(&follower, &format!("GET {lock}")).contains("\"waiting\":1}") {}
    crate::runner::signal("-KILL", pid);
    servers.line_with("has ended. Restart it");
    let answer = waiting.join().expect("it does not panic");
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
    assert!(answer.ends_with("\"holder\":\"bob\"}\n"), "{answer}");
    assert!(servers.stop());
}

#[test]
fn any_address_of_a_server_or_of_its_balancer_is_enough() {
    let mut members = Members::new(1);
    members.start_all();
    members.leader(Duration::from_secs(30));
    let (http, native) = (members.http(1), members.client(1));
    let balancers = [http, native].map(|port| Balancer::start(&[port]));
    let [far_http, far_native] = balancers.each_ref().map(Balancer::name);
    let cases = [
        (http.to_string(), &["show", "a"][..]),
        (format!("http://{http}/"), &["member", "ls"]),
        (format!("http://{native}"), &["show", "a"]),
        (far_native, &["show", "a"]),
        (far_http, &["config", "show"]),
    ];
    for (address, words) in cases {
        let ran = output(&[words, &["--endpoints", &address]].concat());
        assert!(ran.status.success(), "{address}: {ran:?}");
    }
}

/// Answers like a server that takes names only in paths, behind a proxy that merges slashes.
fn answer_as_older_server(request: &str) -> String {
    let path = request.split(' ').nth(1).unwrap_or_default();
    let name = path.strip_prefix("/v1/zones/default/locks/");
    match name.and_then(|rest| rest.strip_suffix(":verify")) {
        Some(name) => {
            let name = name.replace("%2F", "/").replace("//", "/");
            format!("HTTP/1.1 200 OK\r\n\r\n{{\"lock\":\"{name}\",\"held\":true}}")
        }
        None if path.contains("/-:verify?name=") => {
            "HTTP/1.1 400 Bad Request\r\n\r\n{\"code\":\"unknown-field\",\"field\":\"name\"}"
                .to_owned()
        }
        None => "HTTP/1.1 200 OK\r\n\r\n{}".to_owned(),
    }
}

#[test]
fn verify_falls_back_to_the_path_and_notices_a_changed_name() {
    let address = format!("127.0.0.1:{}", free_ports());
    let listener = TcpListener::bind(&address).expect("the port is free");
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut request = [0; 4096];
            let length = stream.read(&mut request).unwrap_or_default();
            let answer = answer_as_older_server(&String::from_utf8_lossy(&request[..length]));
            drop(stream.write_all(answer.as_bytes()));
            drop(stream.shutdown(Shutdown::Write));
            drop(stream.read_to_end(&mut Vec::new()));
        }
    });
    let verify = |name| output(&["verify", name, "--fence", "1", "--endpoints", &address]);
    let kept = verify("a/b");
    assert!(kept.status.success(), "{kept:?}");
    assert_fails(&verify("a//b"), 1, &["a proxy has changed the name"]);
}
