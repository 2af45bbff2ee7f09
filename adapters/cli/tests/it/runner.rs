//! Starts the program and reads its output.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;
pub(crate) use tenure_tests::loopback::free_ports;

/// Longer than any step takes, even on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The path of the program.
pub(crate) fn program() -> &'static str {
    tenure_tests::binary::tenure().to_str().expect("it is text")
}

/// The program with these arguments.
pub(crate) fn tenure(words: &[&str]) -> Command {
    let mut command = Command::new(program());
    command.args(words).env_remove("TENURE_LOG");
    command
}

/// The output and the exit status of the program.
pub(crate) fn output(words: &[&str]) -> Output {
    tenure(words).output().expect("the binary runs")
}

/// Checks that the program failed with this code, and printed one line that contains all of
/// `parts`.
pub(crate) fn assert_fails(output: &Output, code: i32, parts: &[&str]) {
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{error}");
    assert_eq!(error.lines().count(), 1, "one line: {error}");
    for part in parts {
        assert!(error.contains(part), "no {part:?} in {error}");
    }
}

/// A process that is killed at the end of its test.
pub(crate) struct RunningProcess {
    pub(crate) child: Child,
    lines: Receiver<String>,
}

impl RunningProcess {
    pub(crate) fn start(words: &[&str]) -> Self {
        Self::run(tenure(words).stderr(Stdio::piped()))
    }

    pub(crate) fn run(command: &mut Command) -> Self {
        Self::run_with_output(command, Stdio::piped())
    }

    /// Its lines can be read only if `output` is piped.
    pub(crate) fn run_with_output(command: &mut Command, output: Stdio) -> Self {
        let mut child = command.stdout(output).spawn().expect("the binary runs");
        let (sender, lines) = channel();
        let Some(stdout) = child.stdout.take() else {
            return Self { child, lines };
        };
        std::thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
        Self { child, lines }
    }

    /// The next line that contains `part`.
    pub(crate) fn line_with(&mut self, part: &str) -> String {
        let mut lines = self.lines_until(part);
        lines.pop().expect("it is the last one")
    }

    /// All lines up to the next one that contains `part`.
    pub(crate) fn lines_until(&mut self, part: &str) -> Vec<String> {
        let mut seen = Vec::new();
        loop {
            let Ok(line) = self.lines.recv_timeout(TIMEOUT) else {
                let mut errors = String::new();
                if matches!(self.child.try_wait(), Ok(Some(_)))
                    && let Some(stderr) = &mut self.child.stderr
                {
                    stderr.read_to_string(&mut errors).expect("it is text");
                }
                panic!("no line with {part:?} after {seen:?}; errors: {errors}");
            };
            let is_last = line.contains(part);
            seen.push(line);
            if is_last {
                return seen;
            }
        }
    }

    /// The unread lines, once all processes have closed the output.
    pub(crate) fn remaining_lines(&self) -> Vec<String> {
        self.lines.iter().collect()
    }

    /// Asks the process to stop. Returns whether it succeeded.
    pub(crate) fn stop(mut self) -> bool {
        signal("-TERM", self.child.id());
        self.child.wait().expect("it is a child").success()
    }
}

impl Drop for RunningProcess {
    fn drop(&mut self) {
        // The process is already gone if the test succeeded.
        if self.child.kill().is_ok() {
            self.child.wait().expect("it is a child");
        }
    }
}

/// Sends a signal to one process.
pub(crate) fn signal(name: &str, pid: u32) {
    kill(name, &[&pid.to_string()]);
}

/// Sends a signal to all processes of a group.
pub(crate) fn signal_group(name: &str, group: u32) {
    kill(name, &[&format!("-{group}")]);
}

/// Sends a signal to processes, and to groups, whose numbers are negative.
pub(crate) fn kill(name: &str, to: &[&str]) {
    let sent = Command::new("bash")
        .args(["-c", r#"kill "$@""#, "bash", name, "--"])
        .args(to)
        .status();
    assert!(sent.expect("bash is there").success(), "{to:?} are there");
}

/// A stream that is full, and whose reader takes nothing.
pub(crate) struct BlockedOutput {
    full: UnixStream,
    _unread: UnixStream,
}

impl BlockedOutput {
    pub(crate) fn new() -> Self {
        let (_unread, mut full) = UnixStream::pair().expect("there is room");
        full.set_nonblocking(true).expect("it is open");
        while full.write(b"x").is_ok() {}
        full.set_nonblocking(false).expect("it is open");
        Self { full, _unread }
    }

    pub(crate) fn stdio(&self) -> Stdio {
        OwnedFd::from(self.full.try_clone().expect("there is room")).into()
    }
}
