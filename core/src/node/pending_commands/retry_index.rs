//! Finds the pending commands of a client, so that a retry counts for no rate.
//!
//! Commands are indexed when the index is asked. So it costs nothing in a cluster without rates.

use super::PendingCommands;
use crate::base::ids::{RequestId, RequestSeq, SessionId, ZoneId};
use crate::protocol::command::RetryIdentity;
use alloc::collections::{BTreeSet, VecDeque};

/// What all copies of a request have in common.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum RetryKey {
    Key(ZoneId, RequestId),
    Numbered(ZoneId, SessionId, RequestSeq),
}

impl RetryKey {
    const fn from_client(zone: ZoneId, client: RetryIdentity) -> Option<Self> {
        match client {
            RetryIdentity::None => None,
            RetryIdentity::Key(id) => Some(Self::Key(zone, id)),
            RetryIdentity::Session { id, seq, .. } => Some(Self::Numbered(zone, id, seq)),
        }
    }
}

/// The requests of commands, with their numbers. Some have been answered.
#[derive(Debug, Default)]
pub(super) struct RetryIndex {
    by_key: BTreeSet<(RetryKey, u64)>,
    /// The same, in the order in which they are checked for removal.
    to_check: VecDeque<(RetryKey, u64)>,
    /// The number of the first command that is not indexed.
    next: u64,
}

impl PendingCommands {
    /// Whether a request of this client waits for the log, so that the next one repeats it.
    pub(in crate::node) fn has_command_from_client(
        &mut self,
        zone: ZoneId,
        client: RetryIdentity,
    ) -> bool {
        let Some(name) = RetryKey::from_client(zone, client) else {
            return false;
        };
        let commands = &self.commands;
        let left = &self.parked;
        let index = &mut self.clients;
        let is_pending =
            |number: &u64| commands.get(*number).is_some() || left.contains_key(number);
        let from = core::mem::replace(&mut index.next, self.seq + 1);
        let new_left = left
            .range(from..)
            .map(|(number, command)| (*number, command));
        for (number, waiting) in commands.iter_from(from).chain(new_left) {
            if let Some(name) = RetryKey::from_client(waiting.caller.zone, waiting.caller.client) {
                index.by_key.insert((name, number));
                index.to_check.push_back((name, number));
            }
            // Two are checked for each that is added, so the index shrinks with the commands.
            for _ in 0..2 {
                match index.to_check.pop_front() {
                    Some(old) if is_pending(&old.1) => index.to_check.push_back(old),
                    Some(old) => drop(index.by_key.remove(&old)),
                    None => {}
                }
            }
        }
        let mut copies = index.by_key.range((name, 0)..=(name, u64::MAX));
        copies.any(|(_, number)| is_pending(number))
    }
}
