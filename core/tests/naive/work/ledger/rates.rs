//! Limits with a period. A grant's permits count for that time, whatever becomes of the grant.

use super::{Allocation, Ledger};
use crate::work::MS;
use crate::work::limits::Need;
use tenure_core::base::ids::Fence;

/// Permits of a rate that a grant has used.
pub(super) struct SpentPermits {
    pub(super) fence: Fence,
    pub(super) need: Need,
    pub(super) until: u64,
}

impl Ledger {
    /// The period in milliseconds, if the resource is a counter of a rate.
    pub(super) fn period_of(&self, need: &Need) -> Option<u64> {
        self.rules.period_ms(need.limit()?)
    }

    /// Takes the permits of rates out of what a claim is granted.
    pub(super) fn spend_rates(&mut self, fence: Fence, share: &mut Allocation) {
        for need in core::mem::take(&mut share.needs) {
            match self.period_of(&need) {
                Some(period_ms) => {
                    let until = self.now + period_ms * MS;
                    self.spent.push(SpentPermits { fence, need, until });
                }
                None => share.needs.push(need),
            }
        }
    }

    pub(super) fn return_spent_permits(&mut self) {
        let before = self.spent.len();
        self.spent.retain(|spent| spent.until > self.now);
        if self.spent.len() < before {
            self.count_coverage("permits of a rate return");
        }
    }
}
