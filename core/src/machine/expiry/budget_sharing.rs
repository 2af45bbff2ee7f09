//! Shares an entry's budget among the zones, and between what is due and what is left over (rule 42).

use crate::base::feature_level::Level;
use crate::base::ids::{Slot, ZoneId};
use crate::base::limits::key_budget_for_commands;
use crate::machine::{Machine, len_to_u64};
use alloc::vec::Vec;

/// 2^32 divided by the golden ratio. Its multiples are spread evenly, however few of them are taken
/// (Knuth, The Art of Computer Programming, volume 3, 6.4).
const GOLDEN_STEP: u64 = 0x9e37_79b9;

/// What gets a share of the budget.
#[derive(Clone, Copy, Debug)]
enum BudgetTurn {
    Expiry(ZoneId),
    Deferred(ZoneId),
    Removal(ZoneId),
}

/// Which of `turns` goes first in the entry of `slot`. If the budget does not last for all, this
/// gives each its turn soon, without a cursor in the state.
fn first_turn_index(slot: Slot, turns: usize) -> usize {
    let fraction = slot.get().wrapping_mul(GOLDEN_STEP) & u64::from(u32::MAX);
    usize::try_from((fraction * len_to_u64(turns)) >> u32::BITS).unwrap_or_default()
}

impl Machine {
    /// Does the work that comes before the commands of the entry in `slot`, and sets their budget.
    pub(in crate::machine) fn run_work_before_commands(&mut self, slot: Slot, commands: usize) {
        self.reset_entry_budget();
        if self.level < Level::SENDER_TIME {
            self.run_deferred_work();
            self.expire_due(None);
        } else {
            self.continue_claim_recheck();
            self.budget
                .cap_lock_budget(key_budget_for_commands(commands));
            self.run_budget_turns(slot);
            // Otherwise the backlog of one zone would defer what the commands of all others cause.
            self.reset_entry_budget();
        }
    }

    /// Gives equal shares to all that have work, and again with what they leave.
    fn run_budget_turns(&mut self, slot: Slot) {
        while !self.budget.is_used_up() {
            let mut turns: Vec<BudgetTurn> = self
                .zones_with_due_records()
                .map(BudgetTurn::Expiry)
                .collect();
            if self.budget.has_channel_steps_left() {
                turns.extend(self.deferred.zones().map(BudgetTurn::Deferred));
            }
            turns.extend(self.departed.iter().copied().map(BudgetTurn::Removal));
            if turns.is_empty() {
                return;
            }
            let share = self.budget.share_per_turn(turns.len());
            let first = first_turn_index(slot, turns.len());
            turns.rotate_left(first);
            for turn in turns {
                self.budget.begin_zone_turn(share);
                match turn {
                    BudgetTurn::Expiry(zone) => self.expire_due(Some(zone)),
                    BudgetTurn::Deferred(zone) => self.run_zone_deferred_work(zone),
                    BudgetTurn::Removal(zone) => self.remove_departed_records(zone),
                }
                self.budget.end_zone_turn();
            }
        }
    }
}
