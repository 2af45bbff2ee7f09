//! Decides which query is next. Zones take turns, and so do the callers within a zone. The queries
//! of one caller and zone keep the order in which they became ready.

use crate::base::ids::{Tag, ZoneId};
use crate::config::Principal;
use alloc::collections::{BTreeMap, BTreeSet};
use core::iter::successors;
use core::ops::Bound::{self, Excluded, Included, Unbounded};

/// A connection, and what its client proved. All HTTP clients have the same connection. The default
/// is the least value.
type Caller = (u64, Principal);

/// Where a query waits. The default is the least value.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct QueryPosition {
    pub(super) caller: Caller,
    pub(super) zone: ZoneId,
    /// Counts the queries as they become ready. The number of the request would not do: all searches
    /// of a watcher have the same one, and would overtake each later request.
    pub(super) arrival: u64,
}

#[derive(Debug, Default)]
pub(super) struct QueryScheduler {
    queued: BTreeMap<QueryPosition, Tag>,
    /// The zones and callers that have queries, and room for their answers.
    ready: BTreeSet<(ZoneId, Caller)>,
    /// The zone that had the last turn.
    last_zone: ZoneId,
    /// For each zone, the first caller from here on has the turn.
    current: BTreeMap<ZoneId, Bound<Caller>>,
}

impl QueryScheduler {
    pub(super) fn has_runnable_query(&self) -> bool {
        !self.ready.is_empty()
    }

    pub(super) fn insert(&mut self, position: QueryPosition, tag: Tag, is_congested: bool) {
        self.queued.insert(position, tag);
        if !is_congested {
            self.ready.insert((position.zone, position.caller));
        }
    }

    pub(super) fn remove(&mut self, position: QueryPosition) {
        self.queued.remove(&position);
        if self
            .first_query_of(position.zone, position.caller)
            .is_none()
        {
            self.ready.remove(&(position.zone, position.caller));
        }
    }

    fn first_query_of(&self, zone: ZoneId, caller: Caller) -> Option<Tag> {
        let position = |arrival| QueryPosition {
            caller,
            zone,
            arrival,
        };
        let (_, tag) = self.queued.range(position(0)..=position(u64::MAX)).next()?;
        Some(*tag)
    }

    /// The query of the next zone. Its caller keeps the zone's turn until [`Self::rotate_caller`].
    pub(super) fn next_query(&mut self) -> Option<Tag> {
        let next_zone = ZoneId::new(self.last_zone.get().wrapping_add(1));
        let later = (next_zone, Caller::default())..;
        let &(zone, first) = self.ready.range(later).next().or(self.ready.first())?;
        let current = self.current.entry(zone).or_insert(Included(first));
        let from = current.map(|caller| (zone, caller));
        let next = self.ready.range((from, Unbounded)).next();
        let next = next.filter(|(of, _)| *of == zone);
        let caller = next.map_or(first, |(_, caller)| *caller);
        (self.last_zone, *current) = (zone, Included(caller));
        self.first_query_of(zone, caller)
    }

    /// Gives the turn of the last zone to its next caller.
    pub(super) fn rotate_caller(&mut self) {
        if let Some(current) = self.current.get_mut(&self.last_zone)
            && let Included(caller) = *current
        {
            *current = Excluded(caller);
        }
    }

    pub(super) fn set_congested(&mut self, conn: u64, is_congested: bool) {
        let first_from = |from: Bound<QueryPosition>| {
            let (position, _) = self.queued.range((from, Unbounded)).next()?;
            (position.caller.0 == conn).then_some(*position)
        };
        let first = first_from(Included(QueryPosition {
            caller: (conn, Principal::default()),
            ..QueryPosition::default()
        }));
        let arrival = u64::MAX;
        let next = |position: &QueryPosition| {
            first_from(Excluded(QueryPosition {
                arrival,
                ..*position
            }))
        };
        for QueryPosition { caller, zone, .. } in successors(first, next) {
            if is_congested {
                self.ready.remove(&(zone, caller));
            } else {
                self.ready.insert((zone, caller));
            }
        }
    }
}
