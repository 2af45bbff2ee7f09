//! How much work one entry of the log may do. The next entries do the rest, so that no entry holds
//! up the server for as long as an election timeout (rule 42).

/// The work that the present entry may still do.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WorkBudget {
    /// Keys that may be freed or granted.
    keys: usize,
    /// Keys of expired claims that may be removed because they block the entry's commands.
    overdue: usize,
    /// Waits that searches for deadlocks may follow.
    visits: usize,
    /// Channels that searches for waiting workers may pass. They are counted apart from `visits`, so
    /// that they keep no new claim out of the entry.
    channels: usize,
}

impl WorkBudget {
    pub(super) const fn new(keys: usize, overdue: usize, visits: usize) -> Self {
        Self {
            keys,
            overdue,
            visits,
            channels: visits,
        }
    }

    pub(super) const fn is_used_up(self) -> bool {
        self.keys == 0
    }

    pub(super) const fn may_search(self) -> bool {
        self.visits > 0
    }

    pub(super) const fn may_pass_channels(self) -> bool {
        self.channels > 0
    }

    /// The number of keys of expired claims that may be removed.
    pub(super) const fn overdue(self) -> usize {
        self.overdue
    }

    /// Lets the entry free or grant at least one key, because a command always takes effect.
    pub(super) fn allow_one(&mut self) {
        self.keys = self.keys.max(1);
    }

    /// Lets the entry remove at least one expired claim.
    pub(super) fn allow_one_overdue(&mut self) {
        self.overdue = self.overdue.max(1);
    }

    pub(super) const fn spend(&mut self, keys: usize) {
        self.keys = self.keys.saturating_sub(keys);
    }

    pub(super) const fn spend_overdue(&mut self, keys: usize) {
        self.overdue = self.overdue.saturating_sub(keys);
    }

    pub(super) const fn spend_channels(&mut self, channels: usize) {
        self.channels = self.channels.saturating_sub(channels);
    }

    pub(super) const fn spend_visits(&mut self, visits: usize) {
        self.visits = self.visits.saturating_sub(visits);
    }
}
