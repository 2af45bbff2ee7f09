//! Reads are linearizable: an answer is true at a position of the log that is not before any change
//! that was answered before the read began.

use super::Violations;
use super::lock_holders::LockChecker;
use std::collections::BTreeMap;
use tenure_core::base::ids::{Fence, Slot, ZoneId};
use tenure_core::protocol::key::Key;
use tenure_core::query::{LockView, Verdict};

/// The holders of a lock from this position on.
type Holders = (Slot, Vec<Fence>);

/// The holders of each lock after each entry that changed them.
#[derive(Debug, Default)]
pub struct ReadChecker {
    holders: BTreeMap<(ZoneId, Key), Vec<Holders>>,
    /// The highest position of the log in any answer so far.
    pub answered: Slot,
}

impl ReadChecker {
    /// An entry changed the holders of `key`.
    pub fn on_holders_changed(&mut self, slot: Slot, zone: ZoneId, key: &Key, locks: &LockChecker) {
        let now = locks.holders(zone, key);
        let then = self.holders.entry((zone, key.clone())).or_default();
        if then.last().is_none_or(|(_, before)| *before != now) {
            then.push((slot, now));
        }
    }

    /// Every lock that was ever held.
    pub fn locks_ever_held(&self) -> Vec<(ZoneId, Key)> {
        self.holders.keys().cloned().collect()
    }

    /// Since when a lock is free; none if it is held.
    pub fn free_since(&self, zone: ZoneId, key: &Key) -> Option<Slot> {
        let then = self.holders.get(&(zone, key.clone()));
        match then.and_then(|then| then.last()) {
            Some((slot, holders)) => holders.is_empty().then_some(*slot),
            None => Some(Slot::new(0)),
        }
    }

    /// The holders of a lock after an entry.
    pub fn holders_at(&self, slot: Slot, zone: ZoneId, key: &Key) -> &[Fence] {
        let Some(then) = self.holders.get(&(zone, key.clone())) else {
            return &[];
        };
        let known = then.partition_point(|(when, _)| *when <= slot);
        known.checked_sub(1).map_or(&[], |last| &then[last].1)
    }

    /// A client read a lock. The highest position in earlier answers was `began`, and the answer
    /// describes `slot`.
    pub fn on_read(
        &self,
        began: Slot,
        slot: Slot,
        zone: ZoneId,
        view: &LockView,
        errors: &mut Violations,
    ) {
        errors.check(
            slot >= began,
            "a read sees what was answered before it",
            || {
                format!(
                    "{:?} read at {slot}, answers had spoken of {began}",
                    view.key
                )
            },
        );
        let held = self.holders_at(slot, zone, &view.key);
        let mut reported: Vec<Fence> = view.holders.iter().map(|holder| holder.fence).collect();
        reported.sort_unstable();
        // A grant past its deadline is dead, swept or not, and the answer may omit it.
        let same = reported.iter().all(|fence| held.contains(fence));
        errors.check(same, "a read tells what the log says", || {
            format!(
                "{:?} at {slot}: told {reported:?}, the log has {held:?}",
                view.key
            )
        });
    }

    /// A client was told whether a grant holds a lock.
    pub fn on_verify_answered(
        &self,
        began: Slot,
        slot: Slot,
        zone: ZoneId,
        verdict: &Verdict,
        errors: &mut Violations,
    ) {
        errors.check(
            slot >= began,
            "a read sees what was answered before it",
            || format!("{verdict:?} at {slot}, answers had spoken of {began}"),
        );
        let held = self.holders_at(slot, zone, &verdict.key);
        let is_named = verdict.held.as_ref().is_none_or(|view| {
            view.fence == verdict.fence && verdict.highest >= Some(verdict.fence)
        });
        // The answer may omit grants that expired, as with a read.
        let reported = verdict.held.iter().map(|view| view.fence);
        let mut reported = reported.chain(verdict.highest);
        let same = is_named && reported.all(|fence| held.contains(&fence));
        errors.check(same, "a read tells what the log says", || {
            format!("{verdict:?} at {slot}, the log has {held:?}")
        });
    }
}
