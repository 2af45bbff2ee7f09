//! The work that earlier entries had no room for (rule 42).

use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::store::records::DeferredTask;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

/// A kind of work that later entries continue.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum UnfinishedWork {
    /// The waiters of a lock are served.
    Queue,
    /// The grants and claims of an ended session are removed.
    Session,
    /// The claims that wait for a changed limit are reviewed.
    LimitReview,
    /// The waiting claims of a zone are reviewed after a change of taints.
    TaintReview,
    /// The devices of a zone are shown to the claims for pools.
    DeviceSweep,
    /// The waiting claims are checked after a right or a server was taken away.
    ClaimRecheck,
}

/// A list of work for each zone that has some. Below [`Level::SENDER_TIME`], and while a snapshot is
/// read, the list of the default zone has the work of all.
#[derive(Debug, Default)]
pub(in crate::machine) struct DeferredWork(BTreeMap<ZoneId, VecDeque<DeferredTask>>);

impl DeferredWork {
    pub(in crate::machine) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(in crate::machine) fn len(&self) -> usize {
        self.0.values().map(VecDeque::len).sum()
    }

    pub(in crate::machine) fn iter_of_zones(
        &self,
        included: impl Fn(ZoneId) -> bool,
    ) -> impl Iterator<Item = &DeferredTask> {
        let lists = self.0.iter().filter(move |(zone, _)| included(**zone));
        lists.flat_map(|(_, list)| list)
    }

    pub(in crate::machine) fn iter(&self) -> impl Iterator<Item = &DeferredTask> {
        self.0.values().flatten()
    }

    pub(in crate::machine) fn zones(&self) -> impl Iterator<Item = ZoneId> {
        self.0.keys().copied()
    }

    pub(in crate::machine) fn has_work_in(&self, zone: ZoneId) -> bool {
        self.0.contains_key(&zone)
    }

    pub(in crate::machine) fn has_ended_session_in(&self, zone: ZoneId) -> bool {
        let mut tasks = self.0.get(&zone).into_iter().flatten();
        tasks.any(|task| matches!(task, DeferredTask::Session(_)))
    }

    pub(in crate::machine) fn push(&mut self, zone: ZoneId, work: DeferredTask) {
        self.0.entry(zone).or_default().push_back(work);
    }

    pub(in crate::machine) fn pop(&mut self, zone: ZoneId) -> Option<DeferredTask> {
        let list = self.0.get_mut(&zone)?;
        let work = list.pop_front();
        if list.is_empty() {
            self.0.remove(&zone);
        }
        work
    }
}

impl Machine {
    /// The kind of each piece of work that the entries so far have left.
    pub fn unfinished_work(&self) -> impl Iterator<Item = UnfinishedWork> {
        let deferred = self.deferred.iter().map(|work| match work {
            DeferredTask::Queue(_) => UnfinishedWork::Queue,
            DeferredTask::Session(_) => UnfinishedWork::Session,
            DeferredTask::Review(..) => UnfinishedWork::LimitReview,
            DeferredTask::TaintReview(_) => UnfinishedWork::TaintReview,
            DeferredTask::DeviceSweep(_) => UnfinishedWork::DeviceSweep,
        });
        deferred.chain(self.recheck.map(|_| UnfinishedWork::ClaimRecheck))
    }

    /// Leaves work to a later turn or entry.
    pub(in crate::machine) fn defer_work(&mut self, work: DeferredTask) {
        let zone = match work {
            _ if self.level < Level::SENDER_TIME => ZoneId::default(),
            DeferredTask::Queue(at) => self.locks.at(self.queues.at(at).lock).zone,
            DeferredTask::Session(at) => self.sessions.at(at).zone,
            DeferredTask::Review(zone, _)
            | DeferredTask::TaintReview(zone)
            | DeferredTask::DeviceSweep(zone) => zone,
        };
        self.deferred.push(zone, work);
    }

    /// Moves the work to the lists that the level has. It keeps its order.
    pub(in crate::machine) fn regroup_deferred_work(&mut self) {
        let all = core::mem::take(&mut self.deferred);
        all.iter().for_each(|work| self.defer_work(*work));
    }

    /// Does the work of all lists, as far as the budget allows.
    pub(in crate::machine) fn run_deferred_work(&mut self) {
        for zone in self.deferred.zones().collect::<Vec<_>>() {
            self.run_zone_deferred_work(zone);
        }
    }

    /// Does the work of one list, in order. It stops when no channel may be passed: workers that
    /// can't search would be deferred again and again, and leave no room for what is due.
    pub(in crate::machine) fn run_zone_deferred_work(&mut self, zone: ZoneId) {
        while !self.budget.is_used_up()
            && self.budget.has_channel_steps_left()
            && let Some(work) = self.deferred.pop(zone)
        {
            match work {
                DeferredTask::Session(session) => self.clean_up_session(session),
                DeferredTask::Queue(queue) => self.resume_postponed_queue(queue),
                DeferredTask::Review(zone, limit_id) => self.continue_limit_review(zone, limit_id),
                DeferredTask::TaintReview(zone) => self.continue_taint_review(zone),
                DeferredTask::DeviceSweep(zone) => self.continue_sweep(zone),
            }
            // A queue may have nothing to serve any more, and still takes time.
            if self.level >= Level::SENDER_TIME {
                self.budget.spend_channel_steps(1);
            }
        }
    }
}
