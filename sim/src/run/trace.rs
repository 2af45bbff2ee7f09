//! Prints what happens in a run, and computes a hash of it.

use crate::Nanos;
use crate::run::transcript::{describe_output, format_line};
use crate::server::Server;
use tenure_core::base::hash::hash64_seeded;
use tenure_core::node::output::Output;

/// What a run prints.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum Verbosity {
    /// Nothing. Only the hash is computed.
    #[default]
    Silent,
    /// Every output of each server, in `Debug` format.
    All,
    /// The main events, in the stable format of transcripts.
    Transcript,
}

/// The trace of a run: its printed events, and a hash.
#[derive(Debug, Default)]
pub struct Trace {
    mode: Verbosity,
    hash: u64,
}

impl Trace {
    /// A trace that is printed, or only hashed.
    pub const fn new(print: Verbosity) -> Self {
        Self {
            mode: print,
            hash: 0,
        }
    }

    /// What the run prints.
    pub const fn verbosity(&self) -> Verbosity {
        self.mode
    }

    /// Adds numbers that identify an event to the hash.
    pub fn add_to_hash(&mut self, numbers: &[u64]) {
        for number in numbers {
            self.hash = hash64_seeded(self.hash, &number.to_le_bytes());
        }
    }

    /// Prints an event at a server.
    pub fn print_event(&self, now: Nanos, server: &Server, event: &str) {
        if self.mode != Verbosity::Silent {
            println!("{}", format_line(now, server, event));
        }
    }

    /// Prints an output of a server.
    pub fn print_output(&self, now: Nanos, server: &Server, output: &Output) {
        let text = match self.mode {
            Verbosity::Silent => None,
            Verbosity::All => Some(format!("{output:?}")),
            Verbosity::Transcript => describe_output(output),
        };
        if let Some(text) = text {
            println!("{}", format_line(now, server, &text));
        }
    }

    /// The hash of everything so far.
    pub const fn hash(&self) -> u64 {
        self.hash
    }
}
