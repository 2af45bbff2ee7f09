//! Detects whether a signal was sent to the wrapper alone or to its whole process group.
//!
//! The command is in that group, so that Ctrl-C, Ctrl-Z, `fg` and a supervisor reach it as they
//! would without a wrapper. The wrapper must pass on a signal that was sent to it alone, but not
//! one that was sent to the group: the command would get it twice. The system does not tell the two
//! cases apart. So the group also contains a process that only listens. A signal that it got too
//! was sent to the whole group.

use super::PASSED_ON;
use super::children::start_helper;
use crate::exit::Exit;
use rustix::process::{Pid, Signal, kill_process, set_parent_process_death_signal};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;
use tenure_core::time::HostTime;
use tenure_rt::signal::Signals;
use tenure_rt::sync::mpsc;
use tenure_rt::{block_on, clock, select};

/// The argument with which this binary starts itself as the witness.
pub(super) const WITNESS: &str = "__witness";

/// A supervisor such as systemd may signal one process after the other. It has reached all of them
/// within this time.
const ALL_AT_ONCE: Duration = Duration::from_millis(10);

/// Not a signal: the witness reports that it listens.
const LISTENS: u8 = 0;

/// The wrapper's connection to the witness.
pub(super) struct Witness {
    pid: Pid,
    told: mpsc::UnboundedReceiver<u8>,
    /// The signals that the witness reported.
    heard: BTreeSet<i32>,
    /// The signals that the wrapper got, each with the time until which the witness may report it.
    asked: VecDeque<(i32, HostTime)>,
    /// For each signal the time until which another one belongs to it.
    merged: BTreeMap<i32, HostTime>,
}

/// A signal that the wrapper got.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReceivedSignal {
    pub(super) signal: i32,
    /// Whether every process of the group got it.
    pub(super) by_all: bool,
}

impl Witness {
    pub(super) fn start() -> io::Result<Self> {
        let mut command = Command::new("/proc/self/exe");
        command.arg0("tenure-witness").arg(WITNESS);
        command.stdin(Stdio::null()).stdout(Stdio::piped());
        command.stderr(Stdio::null());
        let (tell, told) = mpsc::unbounded_channel();
        let (pid, _) = start_helper("witness", command, move |mut stdout| {
            let mut signal = [0];
            loop {
                stdout.read_exact(&mut signal)?;
                tell.send(signal[0]).map_err(io::Error::other)?;
            }
        })?;
        Ok(Self {
            pid,
            told,
            heard: BTreeSet::new(),
            asked: VecDeque::new(),
            merged: BTreeMap::new(),
        })
    }

    /// Waits until the witness listens, and drops the signals from before the command began.
    pub(super) async fn begin(&mut self) {
        self.wake();
        while self.told.recv().await.is_some_and(|told| told != LISTENS) {}
        while self.told.try_recv().is_ok() {}
    }

    /// Registers a signal that the wrapper got. `timeout` signals first its child and then the whole
    /// group. The command should get that signal once, so two that come at once count as one.
    pub(super) fn ask(&mut self, signal: i32) {
        let (now, until) = (clock::now(), clock::now().plus(ALL_AT_ONCE));
        let merged = self.merged.insert(signal, until);
        if merged.is_none_or(|merged| merged < now) {
            self.asked.push_back((signal, until));
        }
    }

    /// Waits until it is clear whether the next registered signal was sent to the whole group.
    pub(super) async fn answer(&mut self) -> ReceivedSignal {
        let Some(&(signal, until)) = self.asked.front() else {
            return std::future::pending().await;
        };
        while !self.heard.contains(&signal) {
            let told = select! { biased;
                told = self.told.recv() => told,
                () = clock::sleep(until.since(clock::now())) => None,
            };
            match told {
                Some(told) => self.heard.insert(told.into()),
                // Without an answer the signal counts as sent to the wrapper alone: the command
                // should rather get it twice than not at all.
                None => break,
            };
        }
        self.asked.pop_front();
        let by_all = self.heard.remove(&signal);
        ReceivedSignal { signal, by_all }
    }

    /// Continues the witness, in case it was stopped with the whole group.
    pub(super) fn wake(&self) {
        self.send(Signal::CONT);
    }

    /// Ends the witness.
    pub(super) fn end(&self) {
        self.send(Signal::KILL);
    }

    fn send(&self, signal: Signal) {
        if let Err(error) = kill_process(self.pid, signal) {
            tracing::debug!(%error, "the witness process has already ended");
        }
    }
}

/// Runs as the witness: reports each signal until the wrapper ends.
pub(super) fn run() -> Result<(), Exit> {
    block_on(async {
        let mut signals = Signals::listen(PASSED_ON.iter().map(|signal| signal.as_raw()))?;
        set_parent_process_death_signal(Some(Signal::KILL)).map_err(io::Error::from)?;
        let (mut wrapper, mut told) = (io::stdout(), LISTENS);
        loop {
            wrapper.write_all(&[told])?;
            wrapper.flush()?;
            told = signals.heard().await.try_into().unwrap_or(LISTENS);
        }
    })?
}
