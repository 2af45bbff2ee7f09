//! The turns of claims that take any of several locks in round robin.
//!
//! Each server counts for itself and in memory, as a load balancer does: a turn only spreads the
//! claims, and no lock depends on it.

use std::collections::BTreeMap;
use std::sync::Mutex;
use tenure_core::base::hash::hash64_seeded;
use tenure_core::base::ids::ZoneId;
use tenure_core::protocol::lock_set::LockSet;
use tenure_rt::lock;

/// The most sets of locks whose turns a server remembers.
const SETS_MAX: usize = 4096;

/// The index of the lock whose turn is next, by the hash of a zone and a set of locks.
#[derive(Default)]
pub(crate) struct RoundRobin(Mutex<BTreeMap<u64, usize>>);

impl RoundRobin {
    /// The index of the lock whose turn it is. If `goes_on`, the turn passes to the next lock.
    pub(crate) fn next_index(&self, zone: ZoneId, locks: &LockSet, goes_on: bool) -> usize {
        let keys = locks.iter().map(|part| part.key.as_bytes());
        let set = keys.fold(zone.get().into(), hash64_seeded);
        let mut turns = lock(&self.0);
        let turn = turns.get(&set).map_or(0, |turn| turn % locks.count());
        if goes_on {
            if turns.len() == SETS_MAX && !turns.contains_key(&set) {
                // The neighbour by hash is as good as a random choice.
                let after = turns.range(set..).chain(turns.iter()).next();
                let forgotten = after.map_or(set, |(other, _)| *other);
                turns.remove(&forgotten);
            }
            turns.insert(set, turn + 1);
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
                [0; 3].map(|_| turns.next_index(zone, &locks, true)),
                [0, 1, 0]
            );
        }
        assert_eq!(tenure_rt::lock(&turns.0).len(), SETS_MAX);
    }
}
