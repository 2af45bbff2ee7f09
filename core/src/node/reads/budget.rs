//! Answers queries within the budget of a round, which ends with `Input::Flush`.
//!
//! A query that gets its turn may do a whole budget of work, and then build one page. So each of the
//! three lanes does less than two budgets and one page in a round. A slice is charged at least the
//! records that it visited, so a query that counts too little cannot take more than its share. A lane
//! that leaves queries over rests for [`READ_PAUSE`].

use super::backlog::{QueryLane, ReadyQuery};
use crate::base::ids::{Tag, ZoneId};
use crate::base::limits::READ_PAUSE;
use crate::base::time::ClusterTime;
use crate::config::Identity;
use crate::machine::ReadBudget;
use crate::node::Node;
use crate::node::input::Query;
use crate::node::output::{BadProofTarget, Failure, QueryResult, Reply};
use core::task::Poll;

impl Node {
    /// Answers `query` from this server's state, at the slot that it has applied or a later one.
    pub(in crate::node) fn serve_query(
        &mut self,
        tag: Tag,
        identity: &Identity,
        zone: ZoneId,
        query: Query,
        stamp: ClusterTime,
    ) {
        if matches!(query, Query::Snapshot) && self.queue_backup_request(tag) {
            return;
        }
        if matches!(query, Query::PausedZones) && self.begin_extract(tag) {
            return;
        }
        let lane = QueryLane::for_query(&query, zone, &self.machine);
        self.reads
            .backlog
            .add(tag, lane, identity.clone(), zone, query, stamp);
        self.serve_backlog();
        // A watcher has its own place, also while its events are searched.
        let most = self.limits.queues.reads + self.watches.len();
        if let Some(tag) = self.reads.backlog.evict_excess_query(most) {
            self.watches.remove(tag);
            self.reply_failure(tag, Failure::Busy);
        }
    }

    /// Whether this server is answering a request from its own state, for which it needs no leader.
    /// That includes a watcher before its first search.
    pub fn is_answering_locally(&self, tag: Tag) -> bool {
        self.reads.backlog.contains(tag) || self.watches.awaits_first_search(tag)
    }

    /// A connection has stopped or begun to take answers.
    pub(in crate::node) fn on_congestion(&mut self, conn: u64, is_congested: bool) {
        self.reads.backlog.set_congested(conn, is_congested);
        if !is_congested {
            self.schedule_backlog();
        }
    }

    /// Gives the next round its budget.
    pub(in crate::node) fn end_read_round(&mut self) {
        self.reads.backlog.end_round(self.limits.queues.read_work);
        self.watches.end_round();
    }

    pub(super) fn tick_backlog(&mut self) {
        let now = self.now;
        if self.reads.resume_at.take_if(|at| *at <= now).is_some() {
            self.reads.backlog.resume_lanes();
            self.serve_backlog();
        }
    }

    fn schedule_backlog(&mut self) {
        if self.reads.backlog.has_runnable_query() {
            self.reads
                .resume_at
                .get_or_insert(self.now.plus(READ_PAUSE));
        }
    }

    fn serve_backlog(&mut self) {
        let most = self.limits.queues.read_work;
        for lane in QueryLane::ALL {
            while let Some((tag, mut ready)) =
                self.reads.backlog.take_query_within_budget(lane, most)
            {
                let mut budget = ReadBudget::new(most);
                let slice = || self.resume_query(&mut ready, &mut budget);
                let (result, visits) = self.machine.measure_record_visits(slice);
                self.reads.work += u64::try_from(budget.spent()).unwrap_or_default();
                let unfinished = match result {
                    Poll::Ready(reply) => {
                        self.finish_query(tag, *ready, reply);
                        None
                    }
                    Poll::Pending => Some((tag, ready)),
                };
                let work = budget.spent().max(visits);
                self.reads
                    .backlog
                    .charge_and_requeue(lane, work, unfinished);
            }
        }
        self.schedule_backlog();
    }

    fn finish_query(&mut self, tag: Tag, ready: ReadyQuery, reply: Reply) {
        if self.watches.contains(tag) {
            return self.on_events_searched(tag, reply);
        }
        if let (Query::Verify(verify), Reply::Failed(Failure::BadProof)) = (ready.query, &reply) {
            let key = verify.key;
            let fence = verify.fence;
            self.report_bad_proof(ready.requester.1, BadProofTarget::Grant { key, fence });
        }
        if matches!(reply, Reply::Read(_, QueryResult::History(_))) {
            self.emit_history();
        }
        self.reply(tag, reply);
    }
}
