//! Processes that end with their test.

use crate::{signals, watchdog};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// For HTTP, native clients and peers.
const SERVER_PORTS: usize = 3;

/// A running process, whose output is read as it comes. Dropping this kills the process, also after
/// a panic.
#[derive(Debug)]
pub struct Process {
    child: Child,
    output: Arc<CapturedOutput>,
    is_over: Option<ExitStatus>,
}

#[derive(Debug, Default)]
struct CapturedOutput {
    lines: Mutex<Lines>,
    news: Condvar,
}

#[derive(Debug, Default)]
struct Lines {
    lines: Vec<String>,
    open: usize,
}

impl Process {
    /// Starts `command` without input.
    ///
    /// # Panics
    ///
    /// The command can't be started.
    pub fn start(command: &mut Command) -> Self {
        prepare_start();
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let child = command.spawn();
        let mut child = child.unwrap_or_else(|error| panic!("{command:?}: {error}"));
        let output = Arc::<CapturedOutput>::default();
        output.capture(child.stdout.take().expect("it is piped"));
        output.capture(child.stderr.take().expect("it is piped"));
        Self {
            child,
            output,
            is_over: None,
        }
    }

    /// The number of the process.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal to the process. After SIGSTOP, it waits until the process has stopped.
    ///
    /// # Panics
    ///
    /// The process has ended.
    pub fn signal(&self, signal: Signal) {
        signal_process(self.id(), signal).expect("it runs");
        if signal == Signal::STOP {
            wait_until_stopped(self.id());
        }
    }

    /// Kills the process with SIGKILL, and waits until it is gone.
    pub fn kill(&mut self) {
        if self.is_over.is_none() {
            self.signal(Signal::KILL);
            self.is_over = Some(self.child.wait().expect("it is a child"));
        }
    }

    /// Waits for the end of the process.
    ///
    /// # Panics
    ///
    /// The process does not end within `timeout`.
    pub fn wait_for_exit(&mut self, timeout: Duration) -> ExitStatus {
        // Both outputs end with the process, unless it left children behind.
        self.output.wait(timeout, "it to end", |lines| {
            (lines.open == 0).then_some(())
        });
        let status = self.child.wait().expect("it is a child");
        self.is_over = Some(status);
        status
    }

    /// Whether the process has ended.
    pub fn has_exited(&mut self) -> bool {
        if self.is_over.is_none() {
            self.is_over = self.child.try_wait().expect("it is a child");
        }
        self.is_over.is_some()
    }

    /// Waits until a server listens on all of its ports, or has ended. This needs no connection, so it
    /// also works for a server in another network namespace.
    pub fn wait_until_listening(&self) {
        crate::members::wait_until("the server listens or ends", || {
            count_listeners(self.id()) >= SERVER_PORTS || !is_alive(self.id())
        });
    }

    /// The output so far, from standard output and standard error.
    pub fn output(&self) -> String {
        self.output.lock().lines.join("\n")
    }

    /// Waits for a line for which `find` returns a value.
    ///
    /// # Panics
    ///
    /// No such line comes within `timeout`.
    pub fn wait_for_line<T>(
        &self,
        timeout: Duration,
        label: &str,
        find: impl Fn(&str) -> Option<T>,
    ) -> T {
        self.output.wait(timeout, label, |lines| {
            lines.lines.iter().find_map(|line| find(line))
        })
    }

    /// Like [`Process::wait_for_line`], but ignores the first `skip` lines.
    pub fn wait_for_line_after<T>(
        &self,
        skip: usize,
        timeout: Duration,
        label: &str,
        find: impl Fn(&str) -> Option<T>,
    ) -> T {
        self.output.wait(timeout, label, |lines| {
            lines.lines.iter().skip(skip).find_map(|line| find(line))
        })
    }

    /// The number of lines so far.
    pub fn line_count(&self) -> usize {
        self.output.lock().lines.len()
    }
}

/// Call this before a test starts a process. It resets the signals that the process would inherit as
/// ignored, and restarts the test's [`watchdog`].
pub(crate) fn prepare_start() {
    signals::reset_for_children();
    watchdog::restart(watchdog::TIMEOUT);
}

/// Sends a signal to any process of this user.
///
/// # Errors
///
/// There is no such process.
pub fn signal_process(id: u32, signal: Signal) -> rustix::io::Result<()> {
    let id = i32::try_from(id).ok().and_then(Pid::from_raw);
    kill_process(id.expect("a process has a number above zero"), signal)
}

/// Waits until all threads of a process have stopped. Linux gives SIGSTOP to the main thread, and the
/// others run on until that one has returned from a sync. A server answers requests meanwhile.
fn wait_until_stopped(id: u32) {
    crate::members::wait_until("all threads have stopped", || {
        thread_states(id).all(|state| matches!(state, 'T' | 'Z' | 'X'))
    });
}

/// The number of IPv4 sockets on which a process listens. See `proc_net_tcp` in the kernel's documentation.
fn count_listeners(id: u32) -> usize {
    const LISTENING: &str = "0A";
    let Ok(table) = File::open(format!("/proc/{id}/net/tcp")) else {
        return 0;
    };
    let files = std::fs::read_dir(format!("/proc/{id}/fd"));
    let files = files.into_iter().flatten().flatten();
    let files: Vec<_> = files.flat_map(|it| it.path().read_link()).collect();
    // The table has the whole namespace, with the listeners first.
    let rows = BufReader::new(table).lines().skip(1).map_while(Result::ok);
    let listeners = rows.map_while(|row| {
        let columns: Vec<_> = row.split_whitespace().collect();
        (columns[3] == LISTENING).then(|| PathBuf::from(format!("socket:[{}]", columns[9])))
    });
    listeners.filter(|it| files.contains(it)).count()
}

/// The state of the thread or process with this folder in `/proc`, unless it is gone.
fn thread_state(folder: &Path) -> Option<char> {
    let stat = std::fs::read_to_string(folder.join("stat")).ok()?;
    stat.rsplit(')').next()?.trim_start().chars().next()
}

/// Whether a process runs. A zombie does not.
pub fn is_alive(id: u32) -> bool {
    let state = thread_state(Path::new(&format!("/proc/{id}")));
    !matches!(state, None | Some('Z' | 'X'))
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.is_over.is_none() && !self.has_exited() {
            // SIGKILL also ends a stopped process.
            if signal_process(self.id(), Signal::KILL).is_ok() {
                drop(self.child.wait());
            }
        }
    }
}

impl CapturedOutput {
    fn capture(self: &Arc<Self>, from: impl Read + Send + 'static) {
        let output = Arc::clone(self);
        output.lock().open += 1;
        std::thread::spawn(move || {
            for line in BufReader::new(from).lines().map_while(Result::ok) {
                output.lock().lines.push(line);
                output.news.notify_all();
            }
            output.lock().open -= 1;
            output.news.notify_all();
        });
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Lines> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait<T>(&self, timeout: Duration, label: &str, find: impl Fn(&Lines) -> Option<T>) -> T {
        watchdog::restart(timeout + watchdog::TIMEOUT);
        let until = Instant::now() + timeout;
        let mut lines = self.lock();
        loop {
            if let Some(found) = find(&lines) {
                return found;
            }
            let left = until.saturating_duration_since(Instant::now());
            let over = lines.open == 0;
            assert!(
                !left.is_zero() && !over,
                "waited for {label}; it said:\n{}",
                lines.lines.join("\n")
            );
            let waited = self.news.wait_timeout(lines, left);
            lines = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

/// The nearest descendant of a process that was started under this name.
pub fn find_descendant(ancestor: u32, name: &str) -> Option<u32> {
    children(ancestor).find_map(|id| {
        let is_named = read_proc_file(id, "cmdline").starts_with(name);
        is_named.then_some(id).or_else(|| find_descendant(id, name))
    })
}

pub(crate) fn children(parent: u32) -> impl Iterator<Item = u32> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten();
    let ids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let line = format!("\nPPid:\t{parent}\n");
    ids.filter(move |id| read_proc_file(*id, "status").contains(&line))
}

/// Empty if the process is gone.
fn read_proc_file(id: u32, file: &str) -> String {
    std::fs::read_to_string(format!("/proc/{id}/{file}")).unwrap_or_default()
}

/// The state of each thread of a process, as in `proc_pid_stat(5)`: `R` runs, and `T` is stopped.
pub fn thread_states(id: u32) -> impl Iterator<Item = char> {
    let threads = std::fs::read_dir(format!("/proc/{id}/task"));
    let threads = threads.into_iter().flatten().flatten();
    threads.filter_map(|thread| thread_state(&thread.path()))
}
