//! The notify protocol of systemd, with a socket of the test in the place of systemd's.

use crate::runner::{free_ports, output, tenure};
use rustix::fs::{CWD, Mode, mkfifoat};
use rustix::process::Signal;
use std::fs;
use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;
use tenure_tests::process::Process;

const TIMEOUT: Duration = Duration::from_secs(30);

/// A service manager, with all lines that it has got.
struct Manager {
    socket: UnixDatagram,
    name: String,
    lines: Vec<String>,
    /// How many of the lines the test has passed.
    passed: usize,
}

impl Manager {
    fn at_path(folder: &TempDir) -> Self {
        let name = format!("{}/notify", folder.path().display());
        Self::new(
            &SocketAddr::from_pathname(&name).expect("it is short"),
            name,
        )
    }

    fn at_abstract_name(folder: &TempDir) -> Self {
        let name = folder.path().display().to_string();
        let address = SocketAddr::from_abstract_name(&name).expect("it is short");
        Self::new(&address, format!("@{name}"))
    }

    fn new(address: &SocketAddr, name: String) -> Self {
        let socket = UnixDatagram::bind_addr(address).expect("the name is free");
        socket.set_read_timeout(Some(TIMEOUT)).expect("it is open");
        Self {
            socket,
            name,
            lines: Vec::new(),
            passed: 0,
        }
    }

    fn start(&self, folder: &TempDir, words: &str) -> Process {
        serve(folder.path(), words, &self.name)
    }

    /// Waits for the next line that begins with `start`.
    fn expect(&mut self, start: &str) -> String {
        loop {
            while let Some(line) = self.lines.get(self.passed) {
                self.passed += 1;
                if line.starts_with(start) {
                    return line.clone();
                }
            }
            let mut bytes = [0; 4096];
            let count = self.socket.recv(&mut bytes);
            let count = count.unwrap_or_else(|_| panic!("no {start} after {:?}", self.lines));
            let text = std::str::from_utf8(&bytes[..count]).expect("it is UTF-8");
            self.lines.extend(text.lines().map(str::to_owned));
        }
    }

    fn count(&self, start: &str) -> usize {
        let lines = self.lines.iter();
        lines.filter(|line| line.starts_with(start)).count()
    }
}

fn serve(folder: &Path, words: &str, socket: &str) -> Process {
    let mut command = tenure(&["serve"]);
    command.args(words.split(' ')).current_dir(folder);
    Process::start(command.env("NOTIFY_SOCKET", socket))
}

fn stop(mut server: Process) {
    server.signal(Signal::TERM);
    assert!(
        server.wait_for_exit(TIMEOUT).success(),
        "{}",
        server.output()
    );
}

#[test]
fn a_server_tells_its_start_its_readiness_and_its_stop() {
    for manager in [Manager::at_path, Manager::at_abstract_name] {
        let (folder, port) = (tempfile::tempdir().expect("there is room"), free_ports());
        let mut manager = manager(&folder);
        let server = manager.start(&folder, &format!("--dev --port {port}"));
        manager.expect("READY=1");
        let endpoint = format!("127.0.0.1:{}", port + 1);
        assert!(std::net::TcpStream::connect(&endpoint).is_ok());
        manager.expect("STATUS=ready");
        let taken = output(&["acquire", "a", "--endpoints", &endpoint]);
        assert!(taken.status.success(), "{taken:?}");
        stop(server);
        manager.expect("STOPPING=1");
        assert_eq!(manager.count("READY=1"), 1);
    }
}

#[test]
fn the_start_of_a_member_does_not_wait_for_the_others() {
    let (folder, port) = (tempfile::tempdir().expect("there is room"), free_ports());
    fs::create_dir(folder.path().join("d")).expect("there is room");
    let key = folder.path().join("d/token.key");
    let made = output(&["token-key", key.to_str().expect("it is text")]);
    assert!(made.status.success(), "{made:?}");
    let words = |member| format!("--dev --data d --port {port} --servers 2 --member {member}");
    let mut manager = Manager::at_path(&folder);
    let first = manager.start(&folder, &words(1));
    manager.expect("READY=1");
    let status = manager.expect("STATUS=not ready");
    assert!(status.contains("server 2"), "{status}");
    let second = serve(folder.path(), &words(2), "");
    manager.expect("STATUS=ready");
    drop(second);
    manager.expect("STATUS=not ready");
    stop(first);
    manager.expect("STOPPING=1");

    // With its data, and without a quorum.
    let _first = manager.start(&folder, &words(1));
    manager.expect("READY=1");
    manager.expect("STATUS=not ready: no quorum");
}

#[test]
fn a_long_start_asks_for_more_time_and_is_not_ready() {
    let (folder, port) = (tempfile::tempdir().expect("there is room"), free_ports());
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let member = silent.local_addr().expect("it listens");
    let key = folder.path().join("key");
    let made = output(&["token-key", key.to_str().expect("it is text")]);
    assert!(made.status.success(), "{made:?}");
    let words = format!(
        "--data d --listen 127.0.0.1:{port} --join {member} --token-key key --invite {}",
        "5".repeat(64)
    );
    let mut manager = Manager::at_path(&folder);
    let server = manager.start(&folder, &words);
    manager.expect("EXTEND_TIMEOUT_USEC=30000000");
    manager.expect("EXTEND_TIMEOUT_USEC=30000000");
    stop(server);
    manager.expect("STOPPING=1");
    assert_eq!(manager.count("READY=1"), 0);
}

/// A pipe without a writer blocks the main thread, as a long log does.
#[test]
fn a_start_asks_for_more_time_while_its_main_thread_reads() {
    let (folder, port) = (tempfile::tempdir().expect("there is room"), free_ports());
    let made = mkfifoat(CWD, folder.path().join("key"), Mode::RUSR);
    made.expect("there is room");
    let words = format!("--data d --listen 127.0.0.1:{port} --bootstrap --token-key key");
    let mut manager = Manager::at_path(&folder);
    let _server = manager.start(&folder, &words);
    for _ in 0..3 {
        manager.expect("EXTEND_TIMEOUT_USEC=");
    }
    assert_eq!(manager.count("READY=1"), 0);
}

#[test]
fn a_server_that_can_not_open_its_data_is_never_ready() {
    let (folder, port) = (tempfile::tempdir().expect("there is room"), free_ports());
    let mut manager = Manager::at_path(&folder);
    let mut server = manager.start(&folder, &format!("--data d --listen 127.0.0.1:{port}"));
    assert_eq!(server.wait_for_exit(TIMEOUT).code(), Some(78));
    manager.expect("STOPPING=1");
    assert_eq!(manager.count("READY=1"), 0);
}

#[test]
fn of_several_development_servers_only_the_parent_speaks() {
    let (folder, port) = (tempfile::tempdir().expect("there is room"), free_ports());
    let mut manager = Manager::at_path(&folder);
    let servers = manager.start(&folder, &format!("--dev --servers 3 --port {port}"));
    manager.expect("READY=1");
    stop(servers);
    // All processes have ended, so this is the last datagram.
    let address = manager.socket.local_addr().expect("it has a name");
    manager.expect("STOPPING=1");
    let sent = manager.socket.send_to_addr(b"END", &address);
    sent.expect("its queue has room");
    manager.expect("END");
    assert_eq!(manager.count("READY=1"), 1, "{:?}", manager.lines);
    assert_eq!(manager.count("STOPPING=1"), 1, "{:?}", manager.lines);
}

#[test]
fn a_server_runs_although_its_manager_can_not_be_reached() {
    let folder = tempfile::tempdir().expect("there is room");
    let missing = format!("{}/missing", folder.path().display());
    for socket in [&missing, "relative"] {
        let words = format!("--dev --port {}", free_ports());
        let server = serve(folder.path(), &words, socket);
        for text in ["systemd can't be notified", "Take a lock"] {
            server.wait_for_line(TIMEOUT, text, |line| line.contains(text).then_some(()));
        }
        stop(server);
    }
}
