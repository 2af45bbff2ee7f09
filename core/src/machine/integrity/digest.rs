//! A rolling hash over all entries that were applied, and their effects. It detects servers with
//! different states.

use crate::base::hash::hash64_seeded;
use crate::base::ids::SessionId;
use crate::config::ConfigVersion;
use crate::entry::Entry;
use crate::machine::{Machine, StateScope, len_to_u64};
use crate::protocol::answer::Event;
use crate::protocol::command::{CommandId, Mode};
use alloc::vec::Vec;

mod event_encoding;

pub(in crate::machine) use event_encoding::conflict_code;

/// The bytes to hash. Each item begins with a number for its kind, and each length precedes its
/// bytes, so that different items have different bytes.
pub(in crate::machine) struct DigestInput<'a>(&'a mut Vec<u8>);

impl Machine {
    /// Adds the effect of an entry to the rolling digest.
    pub(in crate::machine) fn update_digest(&mut self, entry: &Entry, events: &[Event]) {
        if self.scope == StateScope::Witness {
            return;
        }
        let mut scratch = core::mem::take(&mut self.scratch);
        scratch.clear();
        let mut bytes = DigestInput(&mut scratch);
        bytes.write_number(self.applied.get());
        bytes.write_number(self.stamp.as_nanos());
        bytes.write_number(entry.hash());
        events.iter().for_each(|event| bytes.write_event(event));
        self.digest = hash64_seeded(self.digest, &scratch);
        self.scratch = scratch;
    }

    /// Changes one bit of the digest, as a memory error would.
    #[cfg(test)]
    pub(crate) fn corrupt_digest(&mut self) {
        self.digest ^= 1;
    }
}

impl DigestInput<'_> {
    pub(in crate::machine) fn write_kind_tag(&mut self, kind: u8) {
        self.0.push(kind);
    }

    pub(in crate::machine) fn write_number(&mut self, number: u64) {
        self.0.extend_from_slice(&number.to_le_bytes());
    }

    pub(in crate::machine) fn write_count(&mut self, count: usize) {
        self.write_number(len_to_u64(count));
    }

    pub(in crate::machine) fn write_bytes(&mut self, bytes: &[u8]) {
        self.write_count(bytes.len());
        self.0.extend_from_slice(bytes);
    }

    pub(in crate::machine) fn write_option(&mut self, number: Option<u64>) {
        self.write_kind_tag(u8::from(number.is_some()));
        self.write_number(number.unwrap_or_default());
    }

    pub(in crate::machine) fn write_config_version(&mut self, config_version: ConfigVersion) {
        self.write_number(config_version.change.get());
        self.write_number(config_version.hash);
    }

    pub(in crate::machine) fn write_session(&mut self, session: Option<SessionId>) {
        self.write_kind_tag(u8::from(session.is_some()));
        let id = session.unwrap_or_default().get();
        self.0.extend_from_slice(&id.to_le_bytes());
    }

    pub(in crate::machine) fn write_mode(&mut self, mode: Mode) {
        self.write_kind_tag(mode.to_hash_fields().0 + 1);
        if let Mode::Permits { n, capacity } = mode {
            self.write_number(u64::from(n));
            self.write_number(u64::from(capacity));
        }
    }

    /// Adds a number of this kind that the first versions did not have. They agree if there is none.
    pub(in crate::machine) fn write_tagged_if_present(&mut self, kind: u8, number: Option<u64>) {
        if let Some(number) = number {
            self.write_kind_tag(kind);
            self.write_number(number);
        }
    }

    pub(in crate::machine) fn write_command_id(&mut self, command_id: CommandId) {
        self.write_number(command_id.node.get());
        self.write_number(command_id.boot.get());
        self.write_number(command_id.seq);
    }
}
