//! A server whose log output is not read.

use rustix::process::Signal;
use std::fs::File;
use std::io::Write as _;
use std::process::Command;
use std::thread;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE};

/// More than fits into any pipe.
const FILLING_BYTES: usize = 4 << 20;

/// A write to a full pipe blocks without limit. It must delay neither locks nor the end of the
/// server.
#[test]
fn a_server_whose_messages_are_not_read_grants_locks_and_ends() {
    let mut members = Members::new(1);
    let pipe = members.path().join("messages");
    let made = Command::new("mkfifo").arg(&pipe).status();
    assert!(made.expect("it runs").success(), "there is a pipe");
    // Opened for reading and writing, since opening it only for writing would wait for a reader.
    let open = File::options().read(true).write(true).open(&pipe);
    let mut filled = open.expect("it can be opened");
    thread::spawn(move || filled.write_all(&vec![b'\n'; FILLING_BYTES]));

    let server = members.command(1);
    let mut command = Command::new("sh");
    command
        .args(["-c", "exec \"$@\" 2>\"$0\""])
        .arg(&pipe)
        .arg(server.get_program())
        .args(server.get_args())
        .args(["--bootstrap", "--log-format", "json"]);
    members.start_with(1, command.env("TENURE_LOG", "trace"));
    members.leader(PATIENCE);
    let mut http = Http::connect(members.http(1), PATIENCE).expect("it listens");
    for number in 0..50 {
        let lock = format!("/v1/locks/{number}");
        let answer = http.request("POST", &lock, &[], PATIENCE);
        assert_eq!(answer.expect("it answers").status, 200);
    }
    members.signal(1, Signal::TERM);
    let status = members.process(1).wait_for_exit(PATIENCE);
    assert!(status.success(), "{status}");
}
