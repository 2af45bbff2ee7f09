//! Computes what a snapshot leaves out: indexes, rings, lists, queues, counts, timers.

use crate::machine::Machine;
use crate::machine::integrity::audit::Violation;
use crate::machine::store::records::DeferredTask;
use alloc::collections::BTreeSet;

impl Machine {
    /// A part comes after those that it adds itself to.
    pub(super) fn rebuild_derived_data(&mut self) -> Result<(), Violation> {
        self.locks.rebuild()?;
        self.metadata.rebuild()?;
        self.requests.rebuild()?;
        self.sessions.rebuild()?;
        self.tickets.rebuild(&mut self.sessions)?;
        self.grants
            .rebuild(&mut self.locks, &self.queues, &mut self.sessions)?;
        self.queues
            .rebuild(&mut self.tickets, &mut self.locks, &self.grants)?;
        self.index_untaken_devices();
        self.users.rebuild(self.quota_counts_by_claim())?;
        self.limit_store.rebuild()?;
        self.items.rebuild()?;
        self.workers = self.collect_waiting_workers();
        self.find_departed_zones();

        self.rebuild_deferred_work()
    }

    fn rebuild_deferred_work(&mut self) -> Result<(), Violation> {
        let mut over = BTreeSet::new();
        for work in self.deferred.iter() {
            let is_due_once = match work {
                DeferredTask::Queue(at) => {
                    self.queues.try_at(*at).is_some() && !self.queues.set_deferred(*at, true)
                }
                DeferredTask::Session(at) => {
                    let session = self.sessions.try_at(*at);
                    session.is_some_and(|session| session.ending.is_some()) && over.insert(at.raw())
                }
                DeferredTask::Review(zone, limit_id) => {
                    self.reviews.get(*zone, *limit_id).is_some()
                }
                DeferredTask::TaintReview(zone) | DeferredTask::DeviceSweep(zone) => {
                    self.zones.contains_key(zone)
                }
            };
            if !is_due_once {
                return Err(Violation("what is left to do is there, and listed once"));
            }
        }
        self.regroup_deferred_work();
        Ok(())
    }
}
