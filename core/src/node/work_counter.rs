//! Counts the work of a node, for tests and for the simulator's clock.

use super::Node;

/// The work of taking one input, apart from the records that it visits.
const INPUT_WORK: u64 = 16;
/// The work of building one output.
const OUTPUT_WORK: u64 = 16;

/// The work that the present machine has not counted.
#[derive(Debug, Default)]
pub(super) struct WorkCounter(u64);

impl WorkCounter {
    pub(super) fn count_step(&mut self, outputs: usize) {
        let outputs = u64::try_from(outputs).unwrap_or_default();
        self.0 = self.0.wrapping_add(INPUT_WORK + OUTPUT_WORK * outputs);
    }

    /// Keeps the visits of the old machine, and leaves out those that restored the new one.
    pub(super) const fn on_machine_replaced(&mut self, old: u64, new: u64) {
        self.0 = self.0.wrapping_add(old).wrapping_sub(new);
    }
}

impl Node {
    /// The work that this node has done. It never decreases, and no answer depends on it.
    ///
    /// A unit is one visit to a record or an event, or a query's pass over 32 bytes of a key. An
    /// input and an output count 16 each. An optimized build takes roughly 25 ns for a unit: a few
    /// for a record in the processor's cache, and 100 for one that is not.
    ///
    /// Reads through [`Self::view`] and [`Self::audit`] count too. To measure steps alone, take the
    /// difference around them.
    pub fn total_work(&self) -> u64 {
        let counted = self.machine.total_record_visits() + self.reads.total_query_work();
        let counted = counted + self.pending.visits() + self.watches.visits();
        self.work.0.wrapping_add(counted)
    }
}
