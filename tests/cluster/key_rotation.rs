//! The token key of three servers is replaced, while clients lock over the connections that they have
//! from the beginning.

use crate::tls::{Cluster, authority_of, output_text, text};
use bytes::BytesMut;
use serde_json::Value;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use tenure_rt::net::{Dialer, OnLoopback, Stream};
use tenure_rt::tls::Connector;
use tenure_tests::members::{PATIENCE, wait_until};
use tenure_tests::process::Process;

const SERVERS: u16 = 3;
const TWO_KEYS: &str = "two token keys are accepted";
const ONE_KEY: &str = "one token key is used";

impl Cluster {
    /// Starts the last server, and waits until it logs this.
    fn start_last(&mut self, message: &str) {
        let last = self.serve(SERVERS);
        last.wait_for_line(PATIENCE, message, |line| {
            line.contains(message).then_some(())
        });
        self.servers.push(last);
    }

    fn kill_last(&mut self) {
        self.servers.pop().expect("it was started").kill();
    }

    /// Starts a command that holds a lock until [`Cluster::release`].
    fn hold(&self, lock: &str, api_key: &str) -> Process {
        let go = self.path(lock);
        let made = Command::new("mkfifo").arg(&go).status();
        assert!(made.expect("it runs").success());
        let script = format!("echo held; read line < {}; echo finished", go.display());
        let mut command = self.tenure(&["lock", lock, "--ttl", "5s", "--", "sh", "-c", &script]);
        let holder = Process::start(command.env("TENURE_API_KEY", api_key));
        holder.wait_for_line(PATIENCE, "the lock", |line| (line == "held").then_some(()));
        holder
    }

    /// Ends the command that holds a lock. It fails if it has lost the lock meanwhile.
    fn release(&self, lock: &str, mut holder: Process) {
        std::fs::write(self.path(lock), "go\n").expect("it reads");
        let status = holder.wait_for_exit(PATIENCE);
        let output = holder.output();
        assert!(status.success() && output.contains("finished"), "{output}");
    }

    /// Takes a step twice, as soon as the servers are ready, and waits until all servers log it.
    fn step(&self, words: &[&str], logged: &str) {
        let lines: Vec<usize> = self.servers.iter().map(Process::line_count).collect();
        let key = self.key();
        let words: Vec<&str> = ["token-key", &key].iter().chain(words).copied().collect();
        wait_until(&words.join(" "), || {
            self.run_as_operator(&words).status.success()
        });
        let repeated = self.run_as_operator(&words);
        assert!(repeated.status.success(), "{}", output_text(&repeated));
        for (server, skip) in self.servers.iter().zip(lines) {
            let is_it = |line: &str| line.contains(logged).then_some(());
            server.wait_for_line_after(skip, PATIENCE, logged, is_it);
        }
    }

    /// Waits until the old key cannot be dropped for this reason.
    fn expect_drop_refused(&self, reason: &str) {
        let words = ["token-key", "--drop", &self.key()];
        wait_until(reason, || {
            output_text(&self.run_as_operator(&words)).contains(reason)
        });
    }
}

/// One client for each server. Each takes and releases a lock all the time, over its only connection.
struct Load {
    work: Vec<Arc<Work>>,
    clients: Vec<JoinHandle<()>>,
}

struct Work {
    api_key: Mutex<String>,
    locks: AtomicU64,
    ends: AtomicBool,
}

impl Load {
    fn start(cluster: &Cluster, api_key: &str) -> Self {
        let work = (0..SERVERS).map(|_| {
            Arc::new(Work {
                api_key: Mutex::new(api_key.to_owned()),
                locks: AtomicU64::new(0),
                ends: AtomicBool::new(false),
            })
        });
        let work: Vec<_> = work.collect();
        let client = |(before, work): (u16, &Arc<Work>)| {
            let (port, work) = (cluster.port + 10 * before, Arc::clone(work));
            thread::spawn(move || {
                tenure_rt::block_on(run(port, &work)).expect("there is a runtime");
            })
        };
        Self {
            clients: (0..SERVERS).zip(&work).map(client).collect(),
            work,
        }
    }

    /// Waits until each client has taken and released a lock after this call.
    fn wait_for_progress(&self) {
        for work in &self.work {
            let before = work.locks.load(Ordering::Relaxed);
            let has_worked = || work.locks.load(Ordering::Relaxed) > before + 1;
            wait_until("a lock over an old connection", has_worked);
        }
    }

    /// Sends another API key from now on.
    fn use_key(&self, api_key: &str) {
        for work in &self.work {
            api_key.clone_into(&mut work.api_key.lock().unwrap_or_else(PoisonError::into_inner));
        }
        self.wait_for_progress();
    }

    fn end(self) {
        for work in &self.work {
            work.ends.store(true, Ordering::Relaxed);
        }
        for client in self.clients {
            client.join().expect("it kept its connection and its locks");
        }
    }
}

async fn run(port: u16, work: &Work) {
    let api_key = || {
        let api_key = work.api_key.lock().unwrap_or_else(PoisonError::into_inner);
        api_key.clone()
    };
    let connector = Connector::new(authority_of(&api_key()), None);
    let dialer = Dialer::with(connector, OnLoopback::Tls);
    let connected = dialer.connect(([127, 0, 0, 1], port).into()).await;
    let mut stream = connected.expect("it listens");
    let path = format!("/v1/locks/load/{port}");
    while !work.ends.load(Ordering::Relaxed) {
        let held = retry_request(&mut stream, &format!("POST {path}"), &api_key(), "").await;
        let token = held["token"].as_str().expect("a grant has a token");
        let token = format!("Lock-Token: {token}\r\n");
        retry_request(&mut stream, &format!("DELETE {path}"), &api_key(), &token).await;
        work.locks.fetch_add(1, Ordering::Relaxed);
    }
}

/// Sends a request with a further header, until it succeeds. When the key is dropped, the servers
/// connect to each other anew. So a request may find no quorum for a moment, and is repeated.
async fn retry_request(
    stream: &mut Stream,
    request_line: &str,
    api_key: &str,
    header: &str,
) -> Value {
    loop {
        let answer = answer_to(stream, request_line, api_key, header).await;
        let (head, body) = answer.split_once("\r\n\r\n").expect("it has a body");
        let body: Value = serde_json::from_str(body).expect("it is JSON");
        if head.starts_with("HTTP/1.1 200 ") {
            return body;
        }
        assert_eq!(body["code"], "no-quorum", "{request_line}: {answer}");
    }
}

async fn answer_to(stream: &mut Stream, request_line: &str, api_key: &str, header: &str) -> String {
    let mut request = BytesMut::from(&*format!(
        "{request_line} HTTP/1.1\r\nHost: tenure.internal\r\nAuthorization: Bearer {api_key}\r\n\
         {header}Content-Length: 0\r\n\r\n"
    ));
    let sent = stream.write_all(&mut request).await;
    sent.expect("it is connected");
    let mut answer = BytesMut::new();
    while !answer.ends_with(b"}\n") {
        let count = stream.read(&mut answer).await;
        assert_ne!(count.expect("it is connected"), 0, "the connection ended");
    }
    text(&answer)
}

#[test]
fn a_rotation_under_load_ends_no_connection_and_no_lock() {
    let cluster = Cluster::start(SERVERS);
    let leaked = cluster.path("leaked");
    std::fs::create_dir(&leaked).expect("there is room");
    std::fs::copy(cluster.key(), leaked.join("token.key")).expect("there is room");
    let uses_the_leaked_key = || cluster.run_with_key_in(&leaked, &["user", "ls"]);

    let old = cluster.api_key(&["user", "add", "ann", "--allow", "lock *"]);
    let holder = cluster.hold("first", &old);
    let load = Load::start(&cluster, &old);
    load.wait_for_progress();
    cluster.step(&["--add"], TWO_KEYS);
    load.wait_for_progress();
    cluster.step(&["--swap"], TWO_KEYS);
    load.wait_for_progress();
    let output = uses_the_leaked_key();
    assert!(output.status.success(), "{}", output_text(&output));

    cluster.expect_drop_refused("has locks and sessions from before the new key");
    cluster.expect_drop_refused(", such as first in zone default. --lose-locks skips this check, and clients may lose their locks. Also, these users");
    let forced = cluster.run_as_operator(&["token-key", "--drop", "--lose-locks", &cluster.key()]);
    assert!(output_text(&forced).contains("not changed: these users need new API keys: ann"));
    cluster.release("first", holder);
    cluster.expect_drop_refused("these users need new API keys: ann");
    let new = cluster.api_key(&["user", "key", "ann"]);
    load.use_key(&new);
    let holder = cluster.hold("second", &new);
    cluster.step(&["--drop"], ONE_KEY);
    load.wait_for_progress();
    cluster.release("second", holder);
    load.end();
    let output = uses_the_leaked_key();
    assert!(!output.status.success(), "{}", output_text(&output));
}

#[test]
fn a_booking_stays_with_its_owner_when_the_old_key_is_dropped() {
    let cluster = Cluster::start(1);
    let run = |api_key: &str, line: &str| {
        let mut command = cluster.tenure(&Vec::from_iter(line.split(' ')));
        command
            .env("TENURE_API_KEY", api_key)
            .output()
            .expect("it runs")
    };
    let old = cluster.api_key(&["user", "add", "ann", "--allow", "lock *"]);
    let token = text(&run(&old, "acquire staging --ttl 30d --owner ann").stdout);
    cluster.step(&["--add"], TWO_KEYS);
    cluster.step(&["--swap"], TWO_KEYS);
    cluster.expect_drop_refused("such as staging in zone default");
    let new = cluster.api_key(&["user", "key", "ann"]);
    cluster.step(&["--drop", "--lose-locks"], ONE_KEY);
    let refusal = output_text(&run(
        &new,
        &format!("release staging --token {}", token.trim()),
    ));
    assert!(refusal.contains("bad-proof"), "{refusal}");
    assert!(output_text(&run(&new, "ls")).contains("29 d"));
    for line in [
        "renew staging --owner ann",
        "release staging --owner ann",
        "acquire staging",
    ] {
        let output = run(&new, line);
        assert!(output.status.success(), "{line}: {}", output_text(&output));
    }
}

#[test]
fn a_server_that_missed_a_rotation_says_what_to_do() {
    let mut cluster = Cluster::start(SERVERS);
    let key = cluster.key();
    let missed = std::fs::read(&key).expect("it is there");
    cluster.kill_last();
    cluster.step(&["--add"], TWO_KEYS);
    cluster.start_last("connected");
    cluster.kill_last();
    cluster.step(&["--swap", "--lose-locks"], TWO_KEYS);
    // The others still accept the connections of a server with the old key.
    let newest = std::fs::read(&key).expect("it is there");
    std::fs::write(&key, &missed).expect("there is room");
    let mut last = cluster.serve(SERVERS);
    assert_eq!(last.wait_for_exit(PATIENCE).code(), Some(78));
    let output = last.output();
    assert!(
        output.contains("copy their newest file to this server"),
        "{output}"
    );
    std::fs::write(&key, newest).expect("there is room");
    cluster.step(&["--drop", "--lose-locks"], ONE_KEY);

    let newest = std::fs::read(&key).expect("it is there");
    std::fs::write(&key, missed).expect("there is room");
    cluster.start_last("copy the newer file to the other server, and restart that");
    cluster.kill_last();
    std::fs::write(&key, newest).expect("there is room");
    cluster.start_last("connected");
}

#[test]
fn no_earlier_file_brings_a_dropped_key_back() {
    let mut cluster = Cluster::start(1);
    let (key, mut earlier) = (cluster.key(), Vec::new());
    for (step, logged) in [
        ("--add", TWO_KEYS),
        ("--swap", TWO_KEYS),
        ("--drop", ONE_KEY),
    ] {
        earlier.push(std::fs::read(&key).expect("it is there"));
        cluster.step(&[step], logged);
    }
    let newest = std::fs::read(&key).expect("it is there");
    let admin = cluster.api_key(&["user", "add", "ann", "--admin"]);
    for (file, is_refused) in [(&earlier[0], true), (&newest, false)] {
        std::fs::write(&key, file).expect("there is room");
        wait_until("doctor tells the state of the file", || {
            let found = cluster
                .tenure(&["doctor"])
                .env("TENURE_API_KEY", &admin)
                .output();
            output_text(&found.expect("it runs")).contains("refuses its token key file")
                == is_refused
        });
    }
    cluster.kill_last();
    for file in earlier {
        std::fs::write(&key, file).expect("there is room");
        let mut server = cluster.serve(1);
        assert_eq!(server.wait_for_exit(PATIENCE).code(), Some(78));
        assert!(server.output().contains("a rotation has dropped"));
    }
    std::fs::write(&key, newest).expect("there is room");
    let leads = |line: &str| line.contains("this server leads").then_some(());
    cluster.serve(1).wait_for_line(PATIENCE, "its start", leads);
}

#[test]
fn one_command_rotates_and_waits_for_users_and_for_locks_with_tokens() {
    let cluster = Cluster::start(SERVERS);
    let file = cluster.path("new.key").display().to_string();
    let rotate = |code, expected: &str| {
        let output = cluster.run_as_operator(&["token-key", "--rotate", &file]);
        let printed = output_text(&output);
        assert!(
            output.status.code() == Some(code) && printed.contains(expected),
            "{printed}"
        );
    };
    let run = |line: &str| cluster.api_key(&Vec::from_iter(line.split(' ')));
    run("acquire staging --ttl 1d --owner bob");
    assert_eq!(run("acquire staging --ttl 1d --owner cid --when-free"), "");
    run("release staging --owner bob");
    let old = cluster.api_key(&["user", "add", "ann", "--allow", "lock *"]);
    let holder = cluster.hold("first", &old);
    rotate(1, "these users need new API keys: ann");
    let read = |path: &str| std::fs::read(path).expect("it is there");
    assert_eq!(read(&file), read(&cluster.key()), "a server can join");
    let new = run("user key ann");
    rotate(1, "such as first in zone default\n");
    cluster.release("first", holder);
    let holder = cluster.hold("second", &new);
    rotate(1, "a client of ann last used an old API key");
    run(&format!("user rm-key {old}"));
    rotate(0, "is finished");
    cluster.release("second", holder);
    rotate(0, "Nothing changed");
    assert_eq!(read(&file), read(&cluster.key()));
    run("renew staging --owner cid");
}

#[test]
fn lose_locks_ends_a_rotation_only_if_users_and_root_have_the_new_key() {
    let cluster = Cluster::start(1);
    let copy = tempfile::tempdir().expect("there is room");
    std::fs::copy(cluster.key(), copy.path().join("token.key")).expect("there is room");
    cluster.api_key(&["user", "add", "ann", "--admin"]);
    cluster.api_key(&["acquire", "staging", "--ttl", "1d"]);
    let file = cluster.path("new.key").display().to_string();
    let rotate = ["token-key", "--rotate", &file, "--lose-locks"];
    for _ in 0..2 {
        assert!(output_text(&cluster.run_as_operator(&rotate)).contains("new API keys: ann"));
    }
    cluster.api_key(&["user", "key", "ann"]);
    let refusal = output_text(&cluster.run_with_key_in(copy.path(), &rotate));
    assert!(refusal.contains("only the old token key"), "{refusal}");
    assert!(cluster.run_as_operator(&rotate).status.success());
}
