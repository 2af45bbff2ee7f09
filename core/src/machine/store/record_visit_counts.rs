//! The visits to the records of all tables.

use crate::machine::Machine;

impl Machine {
    /// How often records and events were visited, by commands, queries and snapshots.
    pub(crate) fn total_record_visits(&self) -> u64 {
        self.table_record_visits() + self.event_logs.event_visit_count()
    }

    /// The result of `read`, and how many records it visited.
    pub(crate) fn measure_record_visits<T>(&self, read: impl FnOnce() -> T) -> (T, usize) {
        let before = self.table_record_visits();
        let result = read();
        let visits = usize::try_from(self.table_record_visits() - before);
        (result, visits.unwrap_or(usize::MAX))
    }

    fn table_record_visits(&self) -> u64 {
        self.locks.visits()
            + self.grants.visits()
            + self.queues.visits()
            + self.tickets.visits()
            + self.sessions.visits()
            + self.requests.visits()
            + self.metadata.visits()
            + self.users.visits()
            + self.limit_store.visits()
            + self.items.visits()
    }
}
