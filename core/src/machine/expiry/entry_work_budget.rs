//! How much work one entry of the log may do. The next entries do the rest, so that no entry holds
//! up the server (rule 42).

/// The work that the present entry may still do.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::machine) struct WorkBudget {
    /// Keys that may be freed or granted.
    locks: usize,
    /// Keys of expired claims that may be removed because they block the entry's commands.
    overdue: usize,
    /// Waits that searches for deadlocks may follow.
    visits: usize,
    /// Channels that searches for waiting workers may pass. They are counted apart from `visits`, so
    /// that they keep no new claim out of the entry.
    channels: usize,
    /// What is left of the present turn's share, if zones take turns.
    turn: Option<BudgetShare>,
}

/// The part of a budget that one turn may use.
#[derive(Clone, Copy, Debug)]
pub(in crate::machine) struct BudgetShare {
    locks: usize,
    channels: usize,
}

impl WorkBudget {
    pub(in crate::machine) const fn new(keys: usize, overdue: usize, visits: usize) -> Self {
        Self {
            locks: keys,
            overdue,
            visits,
            channels: visits,
            turn: None,
        }
    }

    /// The same budget with at most so many overdue keys, visits and channels.
    pub(in crate::machine) fn capped(self, overdue: usize, visits: usize, channels: usize) -> Self {
        Self {
            overdue: self.overdue.min(overdue),
            visits: self.visits.min(visits),
            channels: self.channels.min(channels),
            ..self
        }
    }

    pub(in crate::machine) fn cap_lock_budget(&mut self, most: usize) {
        self.locks = self.locks.min(most);
    }

    /// An equal part of what is left for each of `turns`, rounded up.
    pub(in crate::machine) const fn share_per_turn(self, turns: usize) -> BudgetShare {
        BudgetShare {
            locks: self.locks.div_ceil(turns),
            channels: self.channels.div_ceil(turns),
        }
    }

    /// Limits the work to `share`, until [`Self::end_zone_turn`]. The turn has its channels even if an
    /// earlier one passed more than its own.
    pub(in crate::machine) const fn begin_zone_turn(&mut self, share: BudgetShare) {
        self.turn = Some(share);
    }

    pub(in crate::machine) const fn end_zone_turn(&mut self) {
        self.turn = None;
    }

    pub(in crate::machine) const fn is_used_up(self) -> bool {
        self.locks == 0 || matches!(self.turn, Some(BudgetShare { locks: 0, .. }))
    }

    pub(in crate::machine) const fn has_search_visits_left(self) -> bool {
        self.visits > 0
    }

    pub(in crate::machine) const fn has_channel_steps_left(self) -> bool {
        match self.turn {
            Some(share) => share.channels > 0,
            None => self.channels > 0,
        }
    }

    /// The number of keys of expired claims that may be removed.
    pub(in crate::machine) const fn overdue_locks_left(self) -> usize {
        self.overdue
    }

    /// Lets the entry free or grant at least one key, because a command always takes effect.
    pub(in crate::machine) fn allow_at_least_one_lock(&mut self) {
        self.locks = self.locks.max(1);
    }

    /// Lets the entry remove at least one expired claim.
    pub(in crate::machine) fn allow_at_least_one_overdue(&mut self) {
        self.overdue = self.overdue.max(1);
    }

    pub(in crate::machine) const fn spend_on_locks(&mut self, keys: usize) {
        self.locks = self.locks.saturating_sub(keys);
        if let Some(share) = &mut self.turn {
            share.locks = share.locks.saturating_sub(keys);
        }
    }

    pub(in crate::machine) const fn spend_on_overdue_locks(&mut self, keys: usize) {
        self.overdue = self.overdue.saturating_sub(keys);
    }

    pub(in crate::machine) const fn spend_channel_steps(&mut self, channels: usize) {
        self.channels = self.channels.saturating_sub(channels);
        if let Some(share) = &mut self.turn {
            share.channels = share.channels.saturating_sub(channels);
        }
    }

    pub(in crate::machine) const fn spend_search_visits(&mut self, visits: usize) {
        self.visits = self.visits.saturating_sub(visits);
    }
}
