//! Counts the work of queries. A unit is about what it takes to read 32 bytes of a key once: some
//! tens of nanoseconds.

use core::task::Poll;

/// The work of finding a record, in an index or from the one before it.
const RECORD_WORK: usize = 4;
/// The further work of a record that a long search passes, which is rarely in the processor's cache.
const PASSED_WORK: usize = 24;
/// The work of building and sending a row, without its texts.
const ROW_WORK: usize = 16;

/// The work that one slice of a query may do. A search asks only after a step, so every slice makes
/// progress.
#[derive(Debug)]
pub(crate) struct ReadBudget {
    max: usize,
    spent: usize,
}

impl ReadBudget {
    pub(crate) const fn new(most: usize) -> Self {
        Self {
            max: most,
            spent: 0,
        }
    }

    /// Repeats a search without a limit until it has its result.
    pub(crate) fn run_to_completion<T>(mut search: impl FnMut(&mut Self) -> Poll<T>) -> T {
        loop {
            if let Poll::Ready(result) = search(&mut Self::new(usize::MAX)) {
                return result;
            }
        }
    }

    pub(crate) const fn spent(&self) -> usize {
        self.spent
    }

    /// `Pending` if the slice must end.
    pub(crate) const fn yield_if_exhausted(&self) -> Poll<()> {
        if self.spent < self.max {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }

    pub(crate) const fn charge(&mut self, work: usize) {
        self.spent = self.spent.saturating_add(work);
    }

    /// Gives up the rest of the budget, so that the next slice comes in another round.
    pub(crate) fn exhaust(&mut self) {
        self.spent = self.spent.max(self.max);
    }

    /// Counts a step to a record.
    pub(crate) const fn charge_record(&mut self) {
        self.charge(RECORD_WORK);
    }

    /// Counts a record that does not go straight to the page. Rows of the page are charged when it is
    /// built, so that a full page of an index needs only one slice.
    pub(crate) const fn charge_skipped_record(&mut self) {
        self.charge(PASSED_WORK);
    }

    /// Counts that these bytes are read several times, such as once for each term of a selector.
    pub(crate) const fn charge_byte_scans(&mut self, bytes: &[u8], passes: usize) {
        self.charge((1 + bytes.len() / 32) * passes);
    }

    /// Counts a row of an answer with texts of this length.
    pub(crate) const fn charge_row(&mut self, len: usize) {
        self.charge(ROW_WORK + len / 16);
    }
}
