//! The options that a client gives its claims.

use super::Client;
use tenure_core::protocol::command::{Lifetime, Mode};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::pool::Pool;

/// The locks of a claim, with its options if they are from a pool.
pub(super) struct ChosenLocks {
    pub(super) parts: LockSet,
    pub(super) count: Option<u8>,
    pub(super) search_hash: Option<u64>,
    pub(super) pool: Option<Box<Pool>>,
}

impl From<LockSet> for ChosenLocks {
    fn from(parts: LockSet) -> Self {
        Self {
            parts,
            count: None,
            search_hash: None,
            pool: None,
        }
    }
}

impl Client {
    /// One client in three accepts any one of the locks that it names.
    pub(super) fn any_of_option(&self, chosen: &ChosenLocks, reentrant: bool) -> Option<u8> {
        let parts = &chosen.parts;
        let by_permits = |mode| matches!(mode, Mode::Permits { .. });
        let is_plain = !reentrant && !parts.iter().any(|part| by_permits(part.mode));
        let has_choice = parts.count() > 1 && parts.indirect().is_none();
        let is_content = self.index % 3 == 1 && is_plain && has_choice;
        (is_content || chosen.search_hash.is_some()).then_some((self.acked % 4) as u8)
    }

    /// The life of a static lock. Every other one has an end.
    pub(super) const fn static_lifetime(&self, lease: Lifetime) -> Lifetime {
        match lease {
            Lifetime::Lease { ttl_ms } if self.acked.is_multiple_of(2) => {
                Lifetime::Fixed { ms: ttl_ms }
            }
            _ => Lifetime::Static,
        }
    }

    /// One client in four has a priority, which changes over time. Nothing is drawn for that, so
    /// the other draws of a seed stay the same.
    pub(super) fn claim_priority(&self) -> u8 {
        if self.index % 4 == 2 {
            (self.acked % 10) as u8
        } else {
            0
        }
    }

    pub(super) fn random_lock_delay(&mut self) -> u64 {
        if self.delay_rand.chance(self.knobs.delay_ppm) {
            self.delay_rand.log_uniform(1, 3_000)
        } else {
            0
        }
    }
}
