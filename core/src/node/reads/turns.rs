//! Decides which query is next. Zones take turns, and so do the connections within a zone. The
//! queries of one connection and zone keep their order.

use crate::ids::{Tag, ZoneId};
use alloc::collections::{BTreeMap, BTreeSet};
use core::iter::successors;
use core::ops::Bound::{Excluded, Included, Unbounded};

#[derive(Debug, Default)]
pub(super) struct Turns {
    /// The queries, by connection, zone and request.
    queued: BTreeSet<(u64, ZoneId, u64)>,
    /// The zones and connections that have queries, and room for their answers.
    ready: BTreeSet<(ZoneId, u64)>,
    /// The zone that had the last turn.
    last_zone: ZoneId,
    /// The connection of each zone that has the turn, or else the next one after it.
    current: BTreeMap<ZoneId, u64>,
}

impl Turns {
    pub(super) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    pub(super) fn insert(&mut self, tag: Tag, zone: ZoneId, is_congested: bool) {
        self.queued.insert((tag.conn, zone, tag.request));
        if !is_congested {
            self.ready.insert((zone, tag.conn));
        }
    }

    pub(super) fn remove(&mut self, tag: Tag, zone: ZoneId) {
        self.queued.remove(&(tag.conn, zone, tag.request));
        if self.first_of(tag.conn, zone).is_none() {
            self.ready.remove(&(zone, tag.conn));
        }
    }

    fn first_of(&self, conn: u64, zone: ZoneId) -> Option<Tag> {
        let (_, _, request) = *self
            .queued
            .range((conn, zone, 0)..=(conn, zone, u64::MAX))
            .next()?;
        Some(Tag { conn, request })
    }

    /// The query of the next zone. Its connection keeps the zone's turn until [`Self::pass`].
    pub(super) fn advance(&mut self) -> Option<Tag> {
        let later = (Excluded((self.last_zone, u64::MAX)), Unbounded);
        let &(zone, first) = self.ready.range(later).next().or(self.ready.first())?;
        let current = self.current.entry(zone).or_default();
        let next = self.ready.range((zone, *current)..=(zone, u64::MAX)).next();
        let conn = next.map_or(first, |(_, conn)| *conn);
        (self.last_zone, *current) = (zone, conn);
        self.first_of(conn, zone)
    }

    /// Gives the turn of the last zone to its next connection.
    pub(super) fn pass(&mut self) {
        if let Some(current) = self.current.get_mut(&self.last_zone) {
            *current = current.wrapping_add(1);
        }
    }

    pub(super) fn set_congested(&mut self, conn: u64, is_congested: bool) {
        let zone_after = |from| {
            let (of, zone, _) = *self.queued.range((from, Unbounded)).next()?;
            (of == conn).then_some(zone)
        };
        let first = zone_after(Included((conn, ZoneId::default(), 0)));
        for zone in successors(first, |zone| zone_after(Excluded((conn, *zone, u64::MAX)))) {
            if is_congested {
                self.ready.remove(&(zone, conn));
            } else {
                self.ready.insert((zone, conn));
            }
        }
    }
}
