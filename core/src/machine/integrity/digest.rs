//! A rolling hash over all entries that were applied, and their effects. It detects servers with
//! different states.

use crate::base::hash::hash64_after;
use crate::base::ids::SessionId;
use crate::config::ConfigVersion;
use crate::entry::Entry;
use crate::machine::{Machine, StateScope, u64_of};
use crate::protocol::answer::Event;
use crate::protocol::command::{CommandId, Mode};
use alloc::vec::Vec;

mod events;

pub(in crate::machine) use events::unfit;

/// The bytes to hash. Each item begins with a number for its kind, and each length precedes its
/// bytes, so that different items have different bytes.
pub(in crate::machine) struct DigestInput<'a>(&'a mut Vec<u8>);

impl Machine {
    /// Adds the effect of an entry to the rolling digest.
    pub(in crate::machine) fn roll(&mut self, entry: &Entry, events: &[Event]) {
        if self.form == StateScope::Witness {
            return;
        }
        let mut scratch = core::mem::take(&mut self.scratch);
        scratch.clear();
        let mut bytes = DigestInput(&mut scratch);
        bytes.number(self.applied.get());
        bytes.number(self.stamp.as_nanos());
        bytes.number(entry.hash());
        events.iter().for_each(|event| bytes.event(event));
        self.digest = hash64_after(self.digest, &scratch);
        self.scratch = scratch;
    }

    /// Changes one bit of the digest, as a memory error would.
    #[cfg(test)]
    pub(crate) fn flip_a_bit(&mut self) {
        self.digest ^= 1;
    }
}

impl DigestInput<'_> {
    pub(in crate::machine) fn kind(&mut self, kind: u8) {
        self.0.push(kind);
    }

    pub(in crate::machine) fn number(&mut self, number: u64) {
        self.0.extend_from_slice(&number.to_le_bytes());
    }

    pub(in crate::machine) fn count(&mut self, count: usize) {
        self.number(u64_of(count));
    }

    pub(in crate::machine) fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.0.extend_from_slice(bytes);
    }

    pub(in crate::machine) fn option(&mut self, number: Option<u64>) {
        self.kind(u8::from(number.is_some()));
        self.number(number.unwrap_or_default());
    }

    pub(in crate::machine) fn mark(&mut self, mark: ConfigVersion) {
        self.number(mark.change.get());
        self.number(mark.hash);
    }

    pub(in crate::machine) fn session(&mut self, session: Option<SessionId>) {
        self.kind(u8::from(session.is_some()));
        let id = session.unwrap_or_default().get();
        self.0.extend_from_slice(&id.to_le_bytes());
    }

    pub(in crate::machine) fn mode(&mut self, mode: Mode) {
        self.kind(mode.numbers().0 + 1);
        if let Mode::Permits { n, capacity } = mode {
            self.number(u64::from(n));
            self.number(u64::from(capacity));
        }
    }

    /// Adds a number of this kind that the first versions did not have. They agree if there is none.
    pub(in crate::machine) fn later(&mut self, kind: u8, number: Option<u64>) {
        if let Some(number) = number {
            self.kind(kind);
            self.number(number);
        }
    }

    pub(in crate::machine) fn command_id(&mut self, command_id: CommandId) {
        self.number(command_id.node.get());
        self.number(command_id.boot.get());
        self.number(command_id.seq);
    }
}
