//! The turns of claims that take any of several locks in round robin.
//!
//! Each server counts for itself and in memory, as a load balancer does: a turn only spreads the
//! claims, and no lock depends on it.

use std::collections::BTreeMap;
use std::sync::Mutex;
use tenure_core::base::hash::hash64_seeded;
use tenure_core::base::ids::ZoneId;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_rt::lock;

/// The most sets of locks whose turns a server remembers.
const SETS_MAX: usize = 4096;

/// The lock that had the last turn, by the hash of a zone and a search or a set of locks.
#[derive(Default)]
pub(crate) struct RoundRobin(Mutex<BTreeMap<u64, Key>>);

fn search_in_zone(zone: ZoneId, search_hash: u64) -> u64 {
    hash64_seeded(search_hash, &zone.get().to_le_bytes())
}

impl RoundRobin {
    pub(crate) fn last_lock(&self, zone: ZoneId, search_hash: u64) -> Option<Key> {
        lock(&self.0)
            .get(&search_in_zone(zone, search_hash))
            .cloned()
    }

    /// The index of the lock whose turn it is. If `goes_on`, the turn passes to the next lock.
    pub(crate) fn next_index(
        &self,
        zone: ZoneId,
        search_hash: Option<u64>,
        locks: &LockSet,
        goes_on: bool,
    ) -> usize {
        let keys = locks.iter().map(|part| part.key.as_bytes());
        let set = search_in_zone(
            zone,
            search_hash.unwrap_or_else(|| keys.fold(0, hash64_seeded)),
        );
        let mut turns = lock(&self.0);
        let last = turns.get(&set);
        let turn = locks
            .iter()
            .position(|lock| Some(&lock.key) > last)
            .unwrap_or(0);
        if goes_on {
            if turns.len() == SETS_MAX && !turns.contains_key(&set) {
                // The neighbour by hash is as good as a random choice.
                let after = turns.range(set..).chain(turns.iter()).next();
                let forgotten = after.map_or(set, |(other, _)| *other);
                turns.remove(&forgotten);
            }
            turns.extend(locks.iter().nth(turn).map(|lock| (set, lock.key.clone())));
        }
        turn
    }
}

#[cfg(test)]
mod tests {
    use super::{RoundRobin, SETS_MAX};
    use tenure_core::base::ids::ZoneId;
    use tenure_core::protocol::command::Mode;
    use tenure_core::protocol::key::Key;
    use tenure_core::protocol::lock_set::LockSet;

    #[test]
    fn each_zone_has_its_own_turns_and_their_number_is_bounded() {
        let keys = ["a", "b"].map(|path| Key::from_path(path).expect("a good path"));
        let locks = LockSet::alike(keys, Mode::Exclusive).expect("they differ");
        let turns = RoundRobin::default();
        for zone in (0..).map(ZoneId::new).take(2 * SETS_MAX) {
            assert_eq!(
                [0; 3].map(|_| turns.next_index(zone, None, &locks, true)),
                [0, 1, 0]
            );
        }
        assert_eq!(tenure_rt::lock(&turns.0).len(), SETS_MAX);
    }
}
