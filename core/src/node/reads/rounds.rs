//! Answers queries within the budget of a round, which ends with `Input::Flush`.
//!
//! A query that gets its turn may do a whole budget of work, and then build one page. So each of the
//! three lanes does less than two budgets and one page in a round.

use super::backlog::{Lane, ReadyQuery};
use crate::config::Identity;
use crate::ids::{Tag, ZoneId};
use crate::limits::READ_PAUSE;
use crate::machine::ReadBudget;
use crate::node::Node;
use crate::node::input::{Query, Watch, Watched};
use crate::node::output::{Failure, Guessed, Reply};
use crate::query::{EventId, EventQuery};
use crate::time::ClusterTime;
use core::task::Poll;

impl Node {
    /// Answers `query` from this server's state, at the slot that it has applied or a later one.
    pub(in crate::node) fn reply_to(
        &mut self,
        tag: Tag,
        by: (&Identity, ZoneId),
        query: Query,
        stamp: ClusterTime,
    ) {
        if !(matches!(query, Query::Snapshot) && self.await_snapshot(tag)) {
            self.enqueue(tag, by, (query, None), stamp);
        }
    }

    /// Begins a watch. If events have happened since its position, they are searched like a query.
    pub(in crate::node) fn begin_watch(
        &mut self,
        tag: Tag,
        by: (&Identity, ZoneId),
        Watch { what, wait_ms }: Watch,
    ) -> Result<(), Failure> {
        let history = self.machine.history(by.1);
        let is_behind = |after: EventId| history.is_some_and(|all| all.count_after(after) > 0);
        match what {
            Watched::Locks(query) if query.after.is_some_and(is_behind) => {
                let asked = (Query::Events(query), Some(wait_ms));
                self.enqueue(tag, by, asked, self.machine.stamp());
                Ok(())
            }
            Watched::Locks(_) | Watched::Position { .. } => {
                self.watch(tag, by, Watch { what, wait_ms })
            }
        }
    }

    fn enqueue(
        &mut self,
        tag: Tag,
        (identity, zone): (&Identity, ZoneId),
        (query, wait_ms): (Query, Option<u64>),
        stamp: ClusterTime,
    ) {
        let ready = ReadyQuery {
            by: (identity.clone(), zone),
            query,
            stamp,
            wait_ms,
            progress: None,
        };
        self.reads.backlog.add(tag, ready);
        self.serve_backlog();
        if let Some(tag) = self.reads.backlog.remove_excess(self.limits.queues.reads) {
            self.fail(tag, Failure::Busy);
        }
    }

    /// Whether this server is answering a request from its own state, for which it needs no leader.
    pub fn is_answering(&self, tag: Tag) -> bool {
        self.reads.backlog.contains(tag)
    }

    /// A connection has stopped or begun to take answers.
    pub(in crate::node) fn on_congestion(&mut self, conn: u64, is_congested: bool) {
        self.reads.backlog.set_congested(conn, is_congested);
        if !is_congested {
            self.plan_backlog();
        }
    }

    /// Gives the next round its budget.
    pub(in crate::node) fn end_round(&mut self) {
        self.reads.backlog.end_round();
    }

    pub(super) fn tick_backlog(&mut self) {
        let now = self.now;
        if self.reads.resume_at.take_if(|at| *at <= now).is_some() {
            self.serve_backlog();
        }
    }

    fn plan_backlog(&mut self) {
        if self.reads.backlog.has_ready() {
            self.reads
                .resume_at
                .get_or_insert(self.now.plus(READ_PAUSE));
        }
    }

    fn serve_backlog(&mut self) {
        let most = self.limits.queues.read_work;
        for lane in Lane::ALL {
            while let Some((tag, mut ready)) = self.reads.backlog.begin_turn(lane, most) {
                let mut budget = ReadBudget::new(most);
                let unfinished = match self.resume_query(&mut ready, &mut budget) {
                    Poll::Ready(reply) => {
                        self.finish_query(tag, *ready, reply);
                        None
                    }
                    Poll::Pending => Some((tag, ready)),
                };
                self.reads
                    .backlog
                    .end_turn(lane, budget.spent(), unfinished);
            }
        }
        self.plan_backlog();
    }

    fn finish_query(&mut self, tag: Tag, ready: ReadyQuery, reply: Reply) {
        let by = (&ready.by.0, ready.by.1);
        match (ready.query, ready.wait_ms, &reply) {
            (Query::Events(query), Some(wait_ms), Reply::Events { page, .. })
                if page.transitions.is_empty() && !page.is_cut =>
            {
                let after = Some(page.upto);
                let what = Watched::Locks(EventQuery { after, ..query });
                if let Err(why) = self.watch(tag, by, Watch { what, wait_ms }) {
                    self.fail(tag, why);
                }
                return;
            }
            (Query::Verify(verify), _, Reply::Failed(Failure::BadProof)) => {
                let (key, fence) = (verify.key, verify.fence);
                self.note_wrong(by.1, Guessed::Grant { key, fence });
            }
            _ => {}
        }
        self.reply(tag, reply);
    }
}
