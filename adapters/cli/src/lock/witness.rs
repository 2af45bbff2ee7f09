//! Detects whether a signal was sent to the wrapper alone or to its whole process group.
//!
//! The command is in that group, so that Ctrl-C, Ctrl-Z, `fg` and a supervisor reach it as they
//! would without a wrapper. The wrapper must pass on a signal that was sent to it alone, but not
//! one that was sent to the group: the command would get it twice. The system does not tell the two
//! cases apart. So the group also contains a process that only listens. A signal that it got too
//! was sent to the whole group.
//!
//! On a busy machine the witness may report late. So the wrapper sends it [`PROBE`] before it decides
//! that there is no report, and waits for the answer, which follows all earlier reports.

use super::PASSED_ON;
use super::children::start_helper;
use crate::exit::Exit;
use rustix::process::{Pid, Signal, kill_process, set_parent_process_death_signal};
use std::collections::{BTreeMap, VecDeque};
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
pub(super) const ALL_AT_ONCE: Duration = Duration::from_millis(10);

/// Asks the witness to answer. It has no other effect, whereas SIGCONT would discard a pending SIGTSTP.
const PROBE: Signal = Signal::URG;

/// How long the wrapper waits for the witness to answer [`PROBE`].
const ANSWER_PATIENCE: Duration = Duration::from_secs(1);

/// Not a signal: the witness listens, and has reported all signals so far.
const LISTENS: u8 = 0;

/// The wrapper's connection to the witness.
pub(super) struct Witness {
    pid: Pid,
    told: mpsc::UnboundedReceiver<u8>,
    /// The signals that the witness reported, each with the time until which the wrapper may get it.
    heard: BTreeMap<i32, HostTime>,
    /// The signals that the wrapper got, each with the time until which the witness may report it.
    asked: VecDeque<(i32, HostTime)>,
    /// Whether the wrapper waits for the witness to answer [`PROBE`].
    is_probing: bool,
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
        Ok(Self::of(pid, told))
    }

    const fn of(pid: Pid, told: mpsc::UnboundedReceiver<u8>) -> Self {
        Self {
            pid,
            told,
            heard: BTreeMap::new(),
            asked: VecDeque::new(),
            is_probing: false,
            merged: BTreeMap::new(),
        }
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
        loop {
            let Some(&(signal, until)) = self.asked.front() else {
                self.forget_reports().await;
                continue;
            };
            if self.heard.remove(&signal).is_some() {
                return self.decided(signal, true);
            }
            let told = select! { biased;
                told = self.told.recv() => told,
                () = clock::sleep(until.since(clock::now())) => None,
            };
            match (told, self.is_probing) {
                // The command should rather get a signal twice than not at all.
                (None | Some(LISTENS), true) => return self.decided(signal, false),
                // The wrapper stops with its command. A late SIGTSTP would stop both again after `fg`.
                (None, false) if signal == Signal::TSTP.as_raw() => {
                    return self.decided(signal, false);
                }
                (None, false) => self.probe(),
                (Some(told), _) => self.hear(told),
            }
        }
    }

    fn probe(&mut self) {
        self.send(PROBE);
        self.is_probing = true;
        if let Some((_, until)) = self.asked.front_mut() {
            *until = clock::now().plus(ANSWER_PATIENCE);
        }
    }

    fn decided(&mut self, signal: i32, by_all: bool) -> ReceivedSignal {
        self.asked.pop_front();
        self.is_probing = false;
        ReceivedSignal { signal, by_all }
    }

    fn hear(&mut self, told: u8) {
        self.heard
            .insert(told.into(), clock::now().plus(ALL_AT_ONCE));
    }

    /// Takes the next report, or forgets those of signals that the wrapper did not get. Such a report
    /// would make a later signal count as sent to the group, and the command would never get it.
    async fn forget_reports(&mut self) {
        let until = self.heard.values().max().copied();
        let over = async {
            match until {
                Some(until) => clock::sleep(until.since(clock::now())).await,
                None => std::future::pending().await,
            }
        };
        select! { biased;
            Some(told) = self.told.recv() => self.hear(told),
            () = over => self.heard.clear(),
        }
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
        // Of several signals that are pending, the first in this list is reported first.
        let all = PASSED_ON.iter().chain([&PROBE]);
        let mut signals = Signals::listen(all.map(|signal| signal.as_raw()))?;
        set_parent_process_death_signal(Some(Signal::KILL)).map_err(io::Error::from)?;
        let (mut wrapper, mut told) = (io::stdout(), LISTENS);
        loop {
            wrapper.write_all(&[told])?;
            wrapper.flush()?;
            let heard = Some(signals.heard().await).filter(|it| *it != PROBE.as_raw());
            told = heard.and_then(|it| it.try_into().ok()).unwrap_or(LISTENS);
        }
    })?
}

#[cfg(test)]
mod tests {
    use super::*;

    const USR1: u8 = 10;

    /// The wrapper's side of a witness, and the sender of its reports.
    fn witness() -> (mpsc::UnboundedSender<u8>, Witness) {
        let (tell, told) = mpsc::unbounded_channel();
        (tell, Witness::of(rustix::process::getpid(), told))
    }

    /// Lets the witness's side work for twice the time in which a signal reaches a whole group.
    async fn stays_undecided(witness: &mut Witness) {
        select! { biased;
            heard = witness.answer() => panic!("{heard:?}"),
            () = clock::sleep(2 * ALL_AT_ONCE) => {}
        }
    }

    #[test]
    fn a_late_report_still_counts_for_its_signal() {
        let by_all = block_on(async {
            let (tell, mut witness) = witness();
            witness.ask(USR1.into());
            stays_undecided(&mut witness).await;
            tell.send(USR1).expect("it listens");
            witness.answer().await.by_all
        });
        assert!(by_all.expect("it runs"));
    }

    #[test]
    fn a_report_without_a_signal_does_not_swallow_a_later_one() {
        let by_all = block_on(async {
            let (tell, mut witness) = witness();
            tell.send(USR1).expect("it listens");
            stays_undecided(&mut witness).await; // takes the report
            stays_undecided(&mut witness).await;
            witness.ask(USR1.into());
            drop(tell);
            witness.answer().await.by_all
        });
        assert!(!by_all.expect("it runs"));
    }
}
