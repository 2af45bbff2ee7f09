//! Which signals the command gets, and how it gets each only once. `commands/lock.rs` describes the
//! processes involved: the wrapper, the keeper and the supervisor.
//!
//! The command is in the wrapper's process group, so that Ctrl-C, Ctrl-Z, `fg` and a service manager
//! reach it as they would without a wrapper. A signal that was sent to the wrapper alone must be
//! forwarded, but not one that was sent to the group. The system does not tell the two cases apart.
//! So the supervisor is in the group too: a signal that both received was sent to the group.
//!
//! Under `tenure work`, the command has its own process group, so signals to the wrapper's group must be
//! forwarded too. The exception is a service manager, which signals all processes itself. The keeper
//! reveals that case: it runs in its own session, so it gets the signal only from a service manager.

use crate::system::{HARMLESS_SIGNALS, ignored_signals, signal_from_number};
use rustix::process::Signal;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_rt::signal::Signals;

/// A service manager may signal one process after the other. It has reached all of them within
/// this time.
pub(super) const DELIVERY_WINDOW: Duration = Duration::from_millis(10);

/// How long a signal that the keeper received is remembered. The wrapper may be slow to report the same
/// one.
const KEEPER_MATCH_WINDOW: Duration = Duration::from_secs(1);

/// The signals that a process cannot catch, or that concern only the process that gets them.
const NOT_FORWARDED: [Signal; 11] = [
    Signal::KILL,
    Signal::STOP,
    Signal::CHILD,
    Signal::PIPE,
    Signal::TTIN,
    Signal::TTOU,
    Signal::XFSZ,
    Signal::ILL,
    Signal::FPE,
    Signal::SEGV,
    Signal::BUS,
];

/// Starts to receive the signals that are forwarded.
pub(super) fn listen_for_forwarded() -> io::Result<Signals> {
    listen_unless_ignored(|signal| !NOT_FORWARDED.contains(signal))
}

/// Starts to receive some signals. Those that this process ignores stay ignored, also for its children.
pub(super) fn listen_unless_ignored(is_wanted: impl Fn(&Signal) -> bool) -> io::Result<Signals> {
    let ignored = ignored_signals();
    // Bit n - 1 of the mask is set if signal n is ignored.
    let numbers = (1..=64).filter(|number| ignored >> (number - 1) & 1 == 0);
    let signals = numbers.filter_map(signal_from_number);
    let mut signals = Vec::from_iter(signals.filter(is_wanted));
    // The order of pending signals is unknown. With SIGCONT last, no job stays suspended by mistake.
    signals.sort_by_key(|signal| *signal == Signal::CONT);
    Signals::listen(signals.into_iter().map(Signal::as_raw))
}

/// Whether this forwarded signal ends a process that does not handle it.
pub(super) fn is_fatal_by_default(signal: i32) -> bool {
    HARMLESS_SIGNALS
        .iter()
        .all(|harmless| harmless.as_raw() != signal)
}

/// A signal that the wrapper received.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct WrapperSignal {
    pub(super) signal: i32,
    /// Whether it was sent to the whole process group.
    pub(super) reached_group: bool,
    /// Whether it was sent to the keeper too, and so to all processes of a service.
    pub(super) reached_keeper: bool,
}

/// Matches the signals that the wrapper reports with those that the supervisor receives.
#[derive(Default)]
pub(super) struct SignalMatcher {
    /// The signals that the wrapper reported, each with the time until which the supervisor may get it too.
    reported: VecDeque<(i32, HostTime)>,
    /// The signals that the supervisor received, and that no report of the wrapper has matched yet.
    received: BTreeSet<i32>,
    /// The signals that the keeper received and that are not matched yet, each with the time when it
    /// expires.
    keeper_signals: BTreeMap<i32, HostTime>,
    /// The number of the latest flush: a request that the wrapper report all its pending signals.
    last_flush: u64,
}

impl SignalMatcher {
    /// Records a signal that the supervisor received. Returns the number of a new flush, which the caller
    /// sends to the wrapper. Only the wrapper's answer shows that it has reported all its signals: a timer
    /// would not, since the wrapper may be suspended.
    pub(super) fn on_supervisor_signal(&mut self, signal: i32) -> u64 {
        self.received.insert(signal);
        self.last_flush += 1;
        self.last_flush
    }

    pub(super) fn on_keeper_signal(&mut self, signal: i32, now: HostTime) {
        self.keeper_signals
            .insert(signal, now.plus(KEEPER_MATCH_WINDOW));
    }

    /// Records a signal that the wrapper reported. Two equal ones in quick succession count as one, because
    /// the program `timeout` signals first its child and then the whole group. As in the kernel, SIGCONT
    /// discards a pending SIGTSTP.
    pub(super) fn on_wrapper_signal(&mut self, signal: i32, now: HostTime) {
        if signal == Signal::CONT.as_raw() {
            let discarded = Signal::TSTP.as_raw();
            self.reported.retain(|(other, _)| *other != discarded);
            self.received.remove(&discarded);
        }
        if !self.reported.iter().any(|(other, _)| *other == signal) {
            self.reported.push_back((signal, now.plus(DELIVERY_WINDOW)));
        }
    }

    /// Call this when the wrapper has answered a flush. If it is the latest flush, removes and returns the
    /// signals that only the supervisor received. If such a signal stayed, a later one to the wrapper alone
    /// would match it, count as sent to the group, and never reach the command.
    pub(super) fn take_unmatched_signals(&mut self, flush: u64) -> Vec<i32> {
        if flush != self.last_flush {
            return Vec::new();
        }
        let is_unreported = |signal: &i32| self.reported.iter().all(|(known, _)| known != signal);
        self.received.extract_if(.., is_unreported).collect()
    }

    /// Forgets the wrapper's reports of this signal, so that it is not forwarded.
    pub(super) fn discard(&mut self, signal: i32) {
        if self.reported.iter().any(|(other, _)| *other == signal) {
            self.reported.retain(|(other, _)| *other != signal);
            self.received.remove(&signal);
        }
    }

    /// When to call [`Self::pop_wrapper_signal`].
    pub(super) fn deadline(&self) -> HostTime {
        self.reported.front().map_or(HostTime::MAX, |(_, at)| *at)
    }

    /// Takes the oldest signal of the wrapper.
    pub(super) fn pop_wrapper_signal(&mut self) -> Option<WrapperSignal> {
        let (signal, at) = self.reported.pop_front()?;
        Some(WrapperSignal {
            signal,
            reached_group: self.received.remove(&signal),
            reached_keeper: self
                .keeper_signals
                .remove(&signal)
                .is_some_and(|until| at < until),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::{HostTime, Signal, SignalMatcher};

    const USR1: i32 = 10;
    const USR2: i32 = 12;

    fn has_reached_group(matcher: &mut SignalMatcher, signal: i32) -> bool {
        matcher.on_wrapper_signal(signal, HostTime::from_nanos(0));
        matcher
            .pop_wrapper_signal()
            .expect("it was reported")
            .reached_group
    }

    #[test]
    fn a_signal_of_the_supervisor_matches_one_report() {
        let mut matcher = SignalMatcher::default();
        matcher.on_supervisor_signal(USR1);
        assert!(!has_reached_group(&mut matcher, USR2));
        assert!(has_reached_group(&mut matcher, USR1));
        assert!(!has_reached_group(&mut matcher, USR1));
    }

    #[test]
    fn a_signal_to_the_supervisor_alone_does_not_swallow_a_later_one() {
        let mut matcher = SignalMatcher::default();
        let flush = matcher.on_supervisor_signal(USR1);
        assert_eq!(matcher.take_unmatched_signals(flush), [USR1]);
        assert!(!has_reached_group(&mut matcher, USR1));
    }

    #[test]
    fn a_discarded_signal_is_not_forwarded_and_does_not_swallow_a_later_one() {
        let mut matcher = SignalMatcher::default();
        matcher.on_supervisor_signal(USR1);
        matcher.on_wrapper_signal(USR1, HostTime::from_nanos(0));
        matcher.discard(USR1);
        assert_eq!(matcher.pop_wrapper_signal(), None);
        assert!(!has_reached_group(&mut matcher, USR1));
    }

    #[test]
    fn sigcont_discards_a_sigtstp_that_is_not_forwarded_yet() {
        let [suspend, resume] = [Signal::TSTP, Signal::CONT].map(Signal::as_raw);
        let mut matcher = SignalMatcher::default();
        matcher.on_supervisor_signal(suspend);
        matcher.on_wrapper_signal(suspend, HostTime::from_nanos(0));
        matcher.on_wrapper_signal(resume, HostTime::from_nanos(0));
        assert_eq!(
            matcher.pop_wrapper_signal().map(|it| it.signal),
            Some(resume)
        );
        assert_eq!(matcher.pop_wrapper_signal(), None);
        assert!(!has_reached_group(&mut matcher, suspend));
    }

    #[test]
    fn a_flush_keeps_signals_that_came_after_it_or_were_reported() {
        let mut matcher = SignalMatcher::default();
        let earlier = matcher.on_supervisor_signal(USR2);
        let later = matcher.on_supervisor_signal(USR1);
        matcher.take_unmatched_signals(earlier);
        matcher.on_wrapper_signal(USR1, HostTime::from_nanos(0));
        matcher.take_unmatched_signals(later);
        assert!(has_reached_group(&mut matcher, USR1));
        assert_eq!(
            matcher.pop_wrapper_signal(),
            None,
            "two reports at once are one signal"
        );
    }
}
