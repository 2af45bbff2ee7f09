//! What happens to a command when an operator takes its lock.

use crate::commands::Service;
use std::io::{BufRead, BufReader, Read};
use std::process::Stdio;

/// Its next renewal would come after twenty minutes.
#[test]
fn a_command_whose_lock_is_taken_ends_at_once() {
    let service = Service::start();
    let script = "echo $LOCK_FENCE; exec sleep 60";
    let words = ["lock", "job", "--ttl", "1h", "--", "sh", "-c", script];
    let mut command = service.command(&words);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut locked = command.spawn().expect("the binary runs");
    let mut fence = String::new();
    let stdout = locked.stdout.take().expect("it is piped");
    let mut stdout = BufReader::new(stdout);
    stdout.read_line(&mut fence).expect("it is text");
    let unlock = ["force-unlock", "job", "--fence", fence.trim_end()];
    service.run_ok(&[&unlock[..], &["--reason", "host-7 burnt down"]].concat());
    let status = locked.wait().expect("it is a child");
    let mut error = String::new();
    let stderr = locked.stderr.take().expect("it is piped");
    BufReader::new(stderr)
        .read_to_string(&mut error)
        .expect("it is text");
    assert_eq!(status.code(), Some(74), "{error}");
    assert!(error.contains("the lock was lost"), "{error}");
}
