//! Counts the grants and sessions that are older than a change of the token key, in slices.

use crate::base::ids::Slot;
use crate::base::time::ClusterTime;
use crate::machine::{LogPosition, Machine};
use crate::protocol::key::Key;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// How many of the locks are named.
const EXAMPLES_MAX: usize = 5;
/// The slots of each table that one slice visits.
const SLICE_SLOTS: usize = if cfg!(test) { 1 } else { 8 << 10 };

/// A count of the grants and sessions that began at or before a position of the log, and have not
/// ended. It may include some that end while it runs. A booking whose token no client has got does not count.
#[derive(Debug)]
pub struct OldTokenCount {
    cutoff: (Slot, ClusterTime),
    /// The first slot that was not visited. A record keeps its slot.
    next: usize,
    count: usize,
    examples: Vec<String>,
}

impl OldTokenCount {
    /// Begins to count.
    pub const fn new(slot: Slot, stamp: ClusterTime) -> Self {
        Self {
            cutoff: (slot, stamp),
            next: 0,
            count: 0,
            examples: Vec::new(),
        }
    }

    /// The locks of the first grants that were counted, each with its zone.
    pub fn into_examples(self) -> Vec<String> {
        self.examples
    }

    /// Does one slice. After the last one it returns the count.
    pub fn resume(&mut self, machine: &Machine) -> Option<usize> {
        let (slot, stamp) = self.cutoff;
        let slots = self.next..self.next + SLICE_SLOTS;
        self.next = slots.end;
        let first_newer = machine.session_id_for_position(LogPosition::first_after(slot));
        let sessions = machine.sessions.iter_slot_range(slots.clone());
        let sessions = sessions
            .filter(|(at, session)| session.id < first_newer && machine.is_session_alive(*at));
        let grants = machine.grants.iter_slot_range(slots);
        let grants =
            grants.filter(|(_, grant)| grant.since <= stamp && machine.is_grant_alive(grant));
        self.count += sessions.count();
        for (_, grant) in grants {
            if grant
                .request
                .is_some_and(|at| machine.requests.at(at).is_token_unissued)
            {
                continue;
            }
            self.count += 1;
            if self.examples.len() < EXAMPLES_MAX
                && let Some(key) = machine.visible_grant_lock_keys(grant).next()
                && let Some(zone) = machine.shared.zones().get(&grant.zone)
            {
                let example = format!("{} in zone {}", Key::copied(key), zone.name);
                self.examples.push(example);
            }
        }
        let end = machine
            .sessions
            .slot_count()
            .max(machine.grants.slot_count());
        (self.next >= end).then_some(self.count)
    }
}
