//! The queries that this server's state can answer, until a round has time for them and their
//! connection has room.

use super::fair_query_order::{QueryPosition, QueryScheduler};
use crate::base::ids::{ChangeId, Tag, ZoneId};
use crate::base::time::ClusterTime;
use crate::config::Identity;
use crate::machine::Machine;
use crate::node::input::Query;
use crate::query::{EventQuery, QueryProgress, Scope};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};

/// Searching so many events for one lock costs about as much as reading a lock with a long queue.
const RECENT_EVENTS: usize = 1024;

/// A class of queries with its own budget in each round, so that it never waits for another one.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum QueryLane {
    /// Queries about one lock and its recent events, a claim, or the configuration.
    Single,
    /// Lists. Each gets one slice.
    Page,
    /// Queries for which one slice was not enough. A zone finishes one before it begins the next,
    /// so that few hold memory.
    Scan,
}

impl QueryLane {
    pub(super) const ALL: [Self; 3] = [Self::Single, Self::Page, Self::Scan];

    /// The lane in which a query begins.
    pub(super) fn for_query(query: &Query, zone: ZoneId, machine: &Machine) -> Self {
        let is_short = if let Query::Events(EventQuery {
            of: Scope::Lock(_),
            after,
            ..
        }) = query
        {
            machine.zone_event_log(zone).is_none_or(|history| {
                let mut events = history.events_after(after.unwrap_or_default());
                events.nth(RECENT_EVENTS).is_none()
            })
        } else {
            !query.is_list()
        };
        if is_short { Self::Single } else { Self::Page }
    }
}

/// A query that any state from the present one on may answer.
#[derive(Debug)]
pub(super) struct ReadyQuery {
    pub(super) requester: (Identity, ZoneId),
    pub(super) query: Query,
    /// The leader's agreed time when it was asked.
    pub(super) stamp: ClusterTime,
    /// How far its search has come, and under which configuration.
    pub(super) progress: Option<(ChangeId, Box<QueryProgress>)>,
    arrival: u64,
}

impl ReadyQuery {
    const fn queue_position(&self, tag: Tag) -> QueryPosition {
        QueryPosition {
            caller: (tag.conn, self.requester.0.principal),
            zone: self.requester.1,
            arrival: self.arrival,
        }
    }
}

#[derive(Debug, Default)]
struct LaneState {
    scheduler: QueryScheduler,
    /// The work of all rounds. It wraps around.
    work: usize,
    /// That work when this round began.
    work_before: usize,
    /// Whether its budget has left queries over. It gets the next one from
    /// [`QueryBacklog::resume_lanes`].
    is_resting: bool,
}

impl LaneState {
    const fn has_spent_budget(&self, budget: usize) -> bool {
        self.work.wrapping_sub(self.work_before) >= budget
    }
}

#[derive(Debug, Default)]
pub(super) struct QueryBacklog {
    queries: BTreeMap<Tag, (QueryLane, Box<ReadyQuery>)>,
    lanes: [LaneState; 3],
    /// The number of queries that were ever added.
    arrivals: u64,
    /// The connections that have not sent their earlier answers yet.
    congested: BTreeSet<u64>,
    /// The number of queries of each connection.
    counts: BTreeMap<u64, usize>,
    /// The same, ordered by that number.
    by_count: BTreeSet<(usize, u64)>,
}

impl QueryBacklog {
    pub(super) fn len(&self) -> usize {
        self.queries.len()
    }

    pub(super) fn contains(&self, tag: Tag) -> bool {
        self.queries.contains_key(&tag)
    }

    /// Whether a query waits only for a budget.
    pub(super) fn has_runnable_query(&self) -> bool {
        self.lanes
            .iter()
            .any(|lane| lane.scheduler.has_runnable_query())
    }

    const fn lane_mut(&mut self, lane: QueryLane) -> &mut LaneState {
        let [single, page, scan] = &mut self.lanes;
        match lane {
            QueryLane::Single => single,
            QueryLane::Page => page,
            QueryLane::Scan => scan,
        }
    }

    pub(super) fn add(
        &mut self,
        tag: Tag,
        lane: QueryLane,
        identity: Identity,
        zone: ZoneId,
        query: Query,
        stamp: ClusterTime,
    ) {
        self.remove(tag);
        self.arrivals += 1;
        let ready = ReadyQuery {
            requester: (identity, zone),
            query,
            stamp,
            progress: None,
            arrival: self.arrivals,
        };
        self.insert(tag, lane, Box::new(ready));
    }

    fn insert(&mut self, tag: Tag, lane: QueryLane, query: Box<ReadyQuery>) {
        let is_congested = self.congested.contains(&tag.conn);
        let turns = &mut self.lane_mut(lane).scheduler;
        turns.insert(query.queue_position(tag), tag, is_congested);
        self.queries.insert(tag, (lane, query));
        self.update_conn_query_count(tag.conn, |count| count + 1);
    }

    pub(super) fn remove(&mut self, tag: Tag) -> Option<Box<ReadyQuery>> {
        let (lane, query) = self.queries.remove(&tag)?;
        self.lane_mut(lane)
            .scheduler
            .remove(query.queue_position(tag));
        self.update_conn_query_count(tag.conn, |count| count - 1);
        Some(query)
    }

    fn update_conn_query_count(&mut self, conn: u64, change: fn(usize) -> usize) {
        let old = self.counts.remove(&conn).unwrap_or_default();
        self.by_count.remove(&(old, conn));
        if change(old) > 0 {
            self.counts.insert(conn, change(old));
            self.by_count.insert((change(old), conn));
        }
    }

    /// Beyond `most` queries, removes the newest one of the connection with the most. So a client
    /// that does not read its answers takes no room from others.
    pub(super) fn evict_excess_query(&mut self, most: usize) -> Option<Tag> {
        let &(_, conn) = self.by_count.last().filter(|_| self.len() > most)?;
        let request = u64::MAX;
        let (&tag, _) = self.queries.range(..=Tag { conn, request }).next_back()?;
        self.remove(tag).map(|_| tag)
    }

    /// Takes the next query of a lane, unless the lane has done `budget` work in this round.
    /// [`Self::charge_and_requeue`] must follow.
    pub(super) fn take_query_within_budget(
        &mut self,
        lane: QueryLane,
        budget: usize,
    ) -> Option<(Tag, Box<ReadyQuery>)> {
        let state = self.lane_mut(lane);
        if state.is_resting || state.has_spent_budget(budget) {
            return None;
        }
        let tag = state.scheduler.next_query()?;
        Some((tag, self.remove(tag)?))
    }

    /// Counts the work of a turn, and takes its query back if that is `unfinished`.
    pub(super) fn charge_and_requeue(
        &mut self,
        lane: QueryLane,
        work: usize,
        unfinished: Option<(Tag, Box<ReadyQuery>)>,
    ) {
        let state = self.lane_mut(lane);
        state.work = state.work.wrapping_add(work);
        if lane != QueryLane::Scan || unfinished.is_none() {
            state.scheduler.rotate_caller();
        }
        if let Some((tag, mut query)) = unfinished {
            query.progress = query.progress.take().filter(|_| lane == QueryLane::Scan);
            self.insert(tag, QueryLane::Scan, query);
        }
    }

    /// Ends the rest of all lanes.
    pub(super) fn resume_lanes(&mut self) {
        for lane in &mut self.lanes {
            lane.is_resting = false;
        }
    }

    pub(super) fn end_round(&mut self, budget: usize) {
        for lane in &mut self.lanes {
            lane.is_resting = (lane.is_resting || lane.has_spent_budget(budget))
                && lane.scheduler.has_runnable_query();
            lane.work_before = lane.work;
        }
    }

    pub(super) fn set_congested(&mut self, conn: u64, is_congested: bool) {
        if is_congested {
            self.congested.insert(conn);
        } else {
            self.congested.remove(&conn);
        }
        for lane in &mut self.lanes {
            lane.scheduler.set_congested(conn, is_congested);
        }
    }
}

#[cfg(test)]
impl crate::node::Node {
    /// The work of all rounds, in the order of [`QueryLane::ALL`].
    pub(in crate::node) fn read_work_by_lane(&self) -> [usize; 3] {
        self.reads.backlog.lanes.each_ref().map(|lane| lane.work)
    }
}
