//! Sessions, found by number and by identifier.

use super::zone_quota_usage::ZoneCounts;
use crate::base::collections::hash_index::{HashIndex, NameHasher};
use crate::base::collections::named_table::NamedTable;
use crate::base::collections::record_table::Ref;
use crate::base::ids::{Fence, RequestSeq, ZoneId};
use crate::machine::integrity::audit::{AuditResult, Violation, ensure};
use crate::machine::store::records::{NumberedOutcome, Session, SessionEnding};
use alloc::vec::Vec;

/// The sessions of all zones. One that has ended stays until its grants and tickets are removed,
/// but is not found.
#[derive(Debug, Default)]
pub(in crate::machine) struct Sessions {
    table: NamedTable<Session>,
    identifiers: HashIndex<Session>,
    /// The number of sessions that have not ended.
    open: ZoneCounts,
}

tables!(Sessions in sessions: NamedTable<Session> { Session in table });

/// The hash under which a session is in the index of identifiers. `None` if it is not.
fn identifier_hash(hasher: NameHasher, session: &Session) -> Option<u64> {
    let is_named = session.ending.is_none() && !session.identifier.is_empty();
    is_named.then(|| hasher.hash(session.zone, &session.identifier))
}

impl Sessions {
    pub(crate) fn new(hasher: NameHasher) -> Self {
        Self {
            table: NamedTable::new(hasher),
            ..Self::default()
        }
    }

    /// The number of sessions of a zone that have not ended.
    pub(crate) fn open_count_in(&self, zone: ZoneId) -> usize {
        self.open.get(zone)
    }

    /// The session of an owner in a zone that has this identifier.
    pub(crate) fn find_by_identifier(
        &self,
        zone: ZoneId,
        owner: u64,
        identifier: &[u8],
    ) -> Option<Ref<Session>> {
        let hash = self.table.hasher().hash(zone, identifier);
        self.identifiers.find(hash, |at| {
            let session = self.table.at(at);
            (session.zone, session.owner) == (zone, owner) && *session.identifier == *identifier
        })
    }

    pub(crate) fn insert(&mut self, session: Session) {
        let hasher = self.table.hasher();
        let hash = identifier_hash(hasher, &session);
        let at = self.table.insert(session);
        if let Some(hash) = hash {
            let rehash = |at| identifier_hash(hasher, self.table.at(at)).unwrap_or(0);
            self.identifiers.insert(hash, at, rehash);
        }
        self.index_session(at);
    }

    fn index_session(&mut self, at: Ref<Session>) {
        self.table.set_timer(at);
        self.open.add(self.table.at(at).zone, 1);
    }

    /// The record of a session, for the parts that keep its grants and tickets.
    pub(super) fn at_mut(&mut self, at: Ref<Session>) -> &mut Session {
        self.table.at_mut(at)
    }

    /// Changes a session that has not ended, and moves its timer to its deadline.
    pub(crate) fn update(&mut self, at: Ref<Session>, change: impl FnOnce(&mut Session)) {
        change(self.table.at_mut(at));
        self.table.set_timer(at);
    }

    pub(crate) fn forget_confirmed_answers(&mut self, at: Ref<Session>, done_through: RequestSeq) {
        if done_through > self.table.at(at).done_through {
            let session = self.table.at_mut(at);
            session.done_through = done_through;
            session.answers.retain(|answer| answer.seq > done_through);
        }
    }

    /// The stored answers, by number.
    pub(crate) fn answers_mut(&mut self, at: Ref<Session>) -> &mut Vec<NumberedOutcome> {
        &mut self.table.at_mut(at).answers
    }

    /// The fences of the grants that operators took from a session or revoked.
    pub(crate) fn taken_grants_mut(&mut self, at: Ref<Session>) -> &mut Vec<Fence> {
        &mut self.table.at_mut(at).taken
    }

    /// Ends a session. It is not found from then on.
    pub(crate) fn end(&mut self, at: Ref<Session>, ending: SessionEnding) {
        if let Some(hash) = identifier_hash(self.table.hasher(), self.table.at(at)) {
            self.identifiers.remove(hash, at);
        }
        self.table.stop_timer(at);
        self.table.remove_from_indexes(at);
        let session = self.table.at_mut(at);
        assert!(session.ending.is_none(), "a session ends once");
        (session.ending, session.answers) = (Some(ending), Vec::new());
        self.open.subtract(session.zone, 1);
    }

    /// Removes a session that has ended and has nothing left.
    pub(crate) fn remove(&mut self, at: Ref<Session>) -> Session {
        self.table.remove(at)
    }

    fn open_sessions(&self) -> impl Iterator<Item = (Ref<Session>, &Session)> {
        self.table
            .iter()
            .filter(|(_, session)| session.ending.is_none())
    }

    /// Builds indexes, timers and counts, after a snapshot was read.
    pub(crate) fn rebuild(&mut self) -> AuditResult {
        ensure(
            self.table.rebuild_index(),
            "a session is found by its number",
        )?;
        let index = HashIndex::from_table(
            &self.table,
            |session| identifier_hash(self.table.hasher(), session),
            |a, b| (a.zone, a.owner, &a.identifier) == (b.zone, b.owner, &b.identifier),
        );
        self.identifiers = index.ok_or(Violation("a session is found by what it calls itself"))?;
        let open: Vec<Ref<Session>> = self.open_sessions().map(|(at, _)| at).collect();
        open.into_iter().for_each(|at| self.index_session(at));
        Ok(())
    }

    /// Checks indexes, timers and counts.
    pub(crate) fn audit(&self) -> AuditResult {
        for (at, session) in self.open_sessions() {
            let found = self.find_by_identifier(session.zone, session.owner, &session.identifier);
            let is_found = found == (!session.identifier.is_empty()).then_some(at);
            ensure(is_found, "a session is found by what it calls itself")?;
        }
        let zones = self.open_sessions().map(|(_, session)| (session.zone, 1));
        ensure(self.open.matches_sums(zones), "zones count their sessions")?;
        let is_sound = self.table.is_consistent(|session| session.ending.is_none());
        ensure(
            is_sound,
            "a session is found, and has a deadline until it is over",
        )
    }
}
