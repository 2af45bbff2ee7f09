//! The signals that ask `lock` and `work` to stop.

use clap::ValueEnum;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

/// A signal that usually asks a program to end.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize, ValueEnum)]
#[value(rename_all = "UPPER")]
pub(crate) enum StopSignal {
    #[value(alias = "SIGTERM")]
    Term,
    #[value(alias = "SIGINT")]
    Int,
    #[value(alias = "SIGHUP")]
    Hup,
    #[value(alias = "SIGQUIT")]
    Quit,
}

impl StopSignal {
    pub(crate) const fn from_number(number: i32) -> Option<Self> {
        match Signal::from_named_raw(number) {
            Some(Signal::TERM) => Some(Self::Term),
            Some(Signal::INT) => Some(Self::Int),
            Some(Signal::HUP) => Some(Self::Hup),
            Some(Signal::QUIT) => Some(Self::Quit),
            _ => None,
        }
    }

    /// The numbers of the signals that could be among `signals`, but are not.
    pub(crate) fn numbers_except(signals: &[Self]) -> Vec<i32> {
        let all = [Signal::TERM, Signal::INT, Signal::HUP, Signal::QUIT].map(Signal::as_raw);
        Vec::from_iter(
            all.into_iter()
                .filter(|signal| !Self::is_among(*signal, signals)),
        )
    }

    /// Whether the signal with this number is one of `signals`.
    pub(crate) fn is_among(number: i32, signals: &[Self]) -> bool {
        Self::from_number(number).is_some_and(|signal| signals.contains(&signal))
    }
}
