//! What clients can see after an entry.

use core::time::Duration;
use tenure_core::base::ids::{SessionId, TicketId, ZoneId};
use tenure_core::base::limits::TAINTED_PREFIXES_MAX;
use tenure_core::base::time::ClusterTime;
use tenure_core::machine::{LockView, Machine, TicketView};
use tenure_core::protocol::key::Key;
use tenure_core::query::{self, Verdict};

/// What to read after each entry.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReadTargets {
    pub(crate) zones: Vec<ZoneId>,
    pub(crate) keys: Vec<Key>,
    /// The latest tickets, including those that have ended.
    pub(crate) tickets: Vec<(ZoneId, TicketId)>,
    pub(crate) sessions: Vec<(ZoneId, SessionId)>,
}

/// The results of all reads. Holders are in the order of their fences.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(crate) struct Observation {
    pub(crate) now: u64,
    pub(crate) locks: Vec<(ZoneId, LockView)>,
    pub(crate) tickets: Vec<(ZoneId, TicketId, TicketView)>,
    /// The claims that were moved behind all others at this time, because of a deadlock.
    pub(crate) moved_last: Vec<TicketId>,
    /// The living sessions.
    pub(crate) sessions: Vec<(ZoneId, SessionId)>,
}

impl Observation {
    pub(crate) fn from_machine(machine: &Machine, known: &ReadTargets) -> Self {
        let now = machine.stamp();
        let mut seen = Self {
            now: now.as_nanos(),
            ..Self::default()
        };
        for zone in &known.zones {
            for key in &known.keys {
                let lock = query::inspect_lock(machine, *zone, key, now);
                let waiters = lock.waiters.iter().map(|it| it.ticket);
                let moved = waiters.filter(|id| machine.is_just_moved_back(*zone, *id));
                seen.moved_last.extend(moved);
                seen.locks.push((*zone, lock));
            }
            for (_, id) in known.tickets.iter().filter(|(of, _)| of == zone) {
                if let Some(view) = machine.ticket_view(*zone, *id) {
                    seen.tickets.push((*zone, *id, view));
                }
            }
            for (_, id) in known.sessions.iter().filter(|(of, _)| of == zone) {
                if machine.has_session(*zone, *id) {
                    seen.sessions.push((*zone, *id));
                }
            }
        }
        seen.sorted()
    }

    /// Sorts the lists whose order is not promised.
    pub(crate) fn sorted(mut self) -> Self {
        self.tickets.sort_by_key(|(zone, id, _)| (*zone, *id));
        self.sessions.sort_unstable();
        self.moved_last.sort_unstable();
        self.moved_last.dedup();
        for (_, lock) in &mut self.locks {
            lock.holders.sort_by_key(|holder| holder.fence);
            lock.delays.sort_by_key(|lost| lost.fence);
        }
        self
    }

    /// Removes everything that changes with time alone.
    pub(crate) fn without_time(mut self) -> Self {
        self.now = 0;
        self.moved_last.clear();
        for (_, lock) in &mut self.locks {
            for holder in &mut lock.holders {
                holder.held_ms = 0;
                holder.remaining_ms = holder.remaining_ms.map(|_| 0);
                holder.revoked_ms = holder.revoked_ms.map(|_| 0);
            }
            lock.delays.clear(); // their end is no event
            for waiter in &mut lock.waiters {
                waiter.waiting_ms = 0;
            }
        }
        self
    }

    pub(crate) fn lock(&self, zone: ZoneId, key: &Key) -> Option<&LockView> {
        let mut all = self.locks.iter();
        let found = all.find(|(of, lock)| *of == zone && lock.key == *key);
        found.map(|(_, lock)| lock)
    }

    pub(crate) fn ticket(&self, zone: ZoneId, ticket: TicketId) -> Option<&TicketView> {
        let mut all = self.tickets.iter();
        let found = all.find(|(of, id, _)| *of == zone && *id == ticket);
        found.map(|(_, _, view)| view)
    }

    /// The waiting claims of a lock without an offer.
    pub(crate) fn wait_queue(&self, zone: ZoneId, key: &Key) -> Vec<TicketId> {
        let lock = self.lock(zone, key);
        let waiters = lock.iter().flat_map(|lock| &lock.waiters);
        let ids = waiters.map(|waiter| waiter.ticket);
        let offered = |id: &TicketId| self.ticket(zone, *id).is_some_and(|view| view.offered);
        ids.filter(|id| !offered(id)).collect()
    }
}

/// Whether a selector over labels finds the locks that have some, held or free. Labels are drawn
/// with two names.
fn check_label_selectors(
    machine: &Machine,
    zone: ZoneId,
    all: &[LockView],
    listing: query::Listing,
    later: ClusterTime,
) -> Result<(), String> {
    let selector = query::Selector::parse("down = any or old = any").expect("a selector");
    let labels = Some(selector);
    let found = query::list_locks(machine, zone, &query::Listing { labels, ..listing }, later);
    let has_some = |lock: &&LockView| lock.card.as_ref().is_some_and(|c| !c.labels.is_empty());
    let labelled = all.iter().filter(has_some);
    if found.locks.iter().eq(labelled) {
        return Ok(());
    }
    Err(format!("by their labels {found:?} are found, of {all:?}"))
}

/// Whether reads at one position of the log agree: a single lock, the list, and `verify`. Also
/// checks them a moment later by the leader's clock, when more has ended.
pub(crate) fn check_reads_agree(
    machine: &Machine,
    known: &ReadTargets,
    later: ClusterTime,
) -> Result<(), String> {
    for zone in &known.zones {
        let listing = query::Listing {
            limit: known.keys.len() + TAINTED_PREFIXES_MAX + 1,
            ..query::Listing::default()
        };
        let page = query::list_locks(machine, *zone, &listing, later);
        check_label_selectors(machine, *zone, &page.locks, listing, later)?;
        for key in &known.keys {
            let lock = query::inspect_lock(machine, *zone, key, later);
            let listed = page.locks.iter().find(|one| one.key == *key);
            // A lock may still count holders that are over, if their end is left to the next entry.
            let used = lock.holders.len() + lock.waiters.len() + lock.delays.len();
            let idle = used == 0 && lock.card.is_none();
            if listed.map_or(!idle, |listed| *listed != lock) {
                return Err(format!("the list has {listed:?}, the lock is {lock:?}"));
            }
            let held: Vec<Verdict> = lock
                .holders
                .iter()
                .map(|holder| query::verify_fence(machine, *zone, key, holder.fence, later))
                .filter(|verdict| verdict.held.is_some())
                .collect();
            let highest = held.iter().map(|verdict| verdict.fence).max();
            for holder in &lock.holders {
                let verdict = query::verify_fence(machine, *zone, key, holder.fence, later);
                // A holder that is over by the leader's clock is shown without remaining time until
                // an entry ends it.
                let over = verdict.held.is_none() && holder.remaining_ms == Some(0);
                let same = over || verdict.held.as_ref() == Some(holder);
                if !same || verdict.highest != highest {
                    return Err(format!("{holder:?} verifies as {verdict:?}"));
                }
                let left = Duration::from_millis(holder.remaining_ms.unwrap_or(0) + 1);
                let after = later.plus(left);
                let verdict = query::verify_fence(machine, *zone, key, holder.fence, after);
                if holder.remaining_ms.is_some() == verdict.held.is_some() {
                    return Err(format!("{holder:?} verifies later as {verdict:?}"));
                }
            }
        }
    }
    Ok(())
}
