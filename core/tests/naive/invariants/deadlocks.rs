//! No deadlock: if all clients that can act release what they have, every claim is served.

use super::{Checked, Ledger, LiveGrant, Step, WaitingClaim, ensure};
use crate::model::compatible;
use tenure_core::base::ids::{SessionId, TicketId, ZoneId};
use tenure_core::protocol::command::Mode;
use tenure_core::protocol::lock_set::{LockSet, Part};

impl Ledger {
    pub(super) fn check_no_deadlock(&self, step: &Step<'_>) -> Checked {
        if !step.settled {
            return Ok(());
        }
        for (zone, _) in &self.highest {
            let stuck = self.stuck_tickets(*zone);
            ensure(stuck.is_empty(), "no session waits for itself", || {
                format!("{stuck:?}")
            })?;
        }
        Ok(())
    }

    /// Claims and conversions that would wait for ever. Only a session with one thread keeps what
    /// it holds while it waits. Otherwise another thread may release it, and any client with the
    /// token can release a lease.
    fn stuck_tickets(&self, zone: ZoneId) -> Vec<TicketId> {
        let waiting = self.waiting.iter().filter(|one| one.zone == zone);
        // A claim that has an offer, or was passed over, waits for no other client than its own.
        // One that a taint blocks waits for an operator.
        let waiting =
            waiting.filter(|one| !one.offered && !one.callers.are_away && !one.is_blocked);
        let mut waiting: Vec<&WaitingClaim> = waiting.collect();
        loop {
            let waits = |id: SessionId| waiting.iter().any(|one| one.session == Some(id));
            let is_holder_waiting = |held: &&LiveGrant| {
                let session = held.session.filter(|id| self.has_one_thread(*id));
                session.is_some_and(waits)
            };
            // A static lock may come to live with its session while others wait for it already.
            // That lasts as long as the session.
            let held = self
                .held
                .iter()
                .filter(|held| held.zone == zone && !held.is_static);
            let stuck_grants: Vec<&LiveGrant> = held.filter(is_holder_waiting).collect();
            let served = waiting.iter().position(|one| {
                // A claim for any lock waits for no particular holder, and ends with its wait.
                if one.any {
                    return true;
                }
                let is_behind = |other: &&WaitingClaim| {
                    other.is_ahead_of(one) && has_common_lock(&other.parts, &one.parts)
                };
                let first = !waiting
                    .iter()
                    .any(|other| other.id != one.id && is_behind(other));
                first && !stuck_grants.iter().any(|held| is_blocking(held, one))
            });
            match served {
                Some(at) => waiting.remove(at),
                None => return waiting.iter().map(|one| one.id).collect(),
            };
        }
    }

    fn has_one_thread(&self, id: SessionId) -> bool {
        let mut all = self.sessions.iter();
        all.any(|session| session.id == id && !session.threads)
    }
}

fn is_blocking(held: &LiveGrant, of: &WaitingClaim) -> bool {
    let both = common_lock_modes(&held.parts, &of.parts);
    let mut both = both.iter();
    of.converts != Some(held.fence) && both.any(|(held, requested)| !compatible(*held, *requested))
}

fn has_common_lock(one: &LockSet, other: &LockSet) -> bool {
    !common_lock_modes(one, other).is_empty()
}

/// The modes in which two claims want the locks that both name. Permits are in no deadlock.
fn common_lock_modes(one: &LockSet, other: &LockSet) -> Vec<(Mode, Mode)> {
    let both = one.iter().filter_map(|Part { key, mode }| {
        let other = other.of(key)?.mode;
        let by_number = matches!(other, Mode::Permits { .. });
        (!by_number).then_some((*mode, other))
    });
    both.collect()
}
