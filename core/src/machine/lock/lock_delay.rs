//! Grants that end without a request of their holder, and their lock delay (rule 41).
//!
//! A holder that lost a lock may still be at work, or its last requests may be on their way. If its
//! claim asked for a lock delay, the grant stays for a while without a holder. No command finds it,
//! and it excludes the same claims as before. (Lock-delay: Burrows, The Chubby lock service for
//! loosely-coupled distributed systems, OSDI 2006, 2.4.)
//!
//! Meanwhile the lock counts for its user: the limit of a user is about what others cannot have, and
//! short leases with long delays would get around it.
//!
//! There is no delay unless the claim asks for one, because it makes every crash of a holder more
//! expensive. It cannot be ended early. Otherwise operators would do so out of habit, and it would
//! protect nothing.

use crate::base::feature_level::Level;
use crate::base::time::ClusterTime;
use crate::collections::record_table::Ref;
use crate::machine::Machine;
use crate::machine::store::records::{Grant, GrantState, Session, SessionEnding};
use crate::machine::view::lock_events::LockEventKind;
use crate::machine::work_queue::FailureReport;
use crate::protocol::answer::{Event, Loss};
use crate::protocol::key::Key;
use alloc::vec::Vec;
use core::time::Duration;

impl Machine {
    /// Ends a grant without a request of its holder, or the lock delay of a grant that was lost
    /// earlier. If the client closed the session, it counts as a release. The caller must then call
    /// [`Self::serve_marked_locks`].
    pub(in crate::machine) fn end_grant_as_lost(
        &mut self,
        at: Ref<Grant>,
        events: &mut Vec<Event>,
    ) {
        let grant = self.grants.at(at);
        if grant.is_lost() {
            self.record_grant_event(at, LockEventKind::Freed, None);
            return self.end_grant(at, events);
        }
        match self.session_ending_of(grant) {
            Some(SessionEnding::Closed) => {
                self.record_grant_event(at, LockEventKind::Released, None);
                self.end_grant(at, events);
            }
            Some(SessionEnding::Killed) => self.take_grant_from_holder(at, Loss::Killed, events),
            Some(SessionEnding::Expired) | None => {
                self.take_grant_from_holder(at, Loss::Expired, events)
            }
        }
    }

    /// Ends the revoked grants of a session whose time is over before the session's. They are lost,
    /// whatever happens to the session afterwards.
    pub(in crate::machine) fn end_overdue_revoked_grants(
        &mut self,
        session: Ref<Session>,
        events: &mut Vec<Event>,
    ) {
        if self.level < Level::IN_TIME {
            return;
        }
        let session = self.sessions.at(session);
        let taken = session.taken.iter();
        let revoked = taken.filter_map(|fence| self.grant_by_fence(session.zone, *fence));
        let overdue = revoked.filter(|at| !self.is_grant_alive(self.grants.at(*at)));
        let overdue: Vec<Ref<Grant>> = overdue.collect();
        for grant in overdue {
            self.end_grant_as_lost(grant, events);
        }
        self.serve_marked_locks(false, events);
    }

    /// Takes a grant from its holder. Its locks are free at once, or after the lock delay. The
    /// caller must then call [`Self::serve_marked_locks`].
    pub(in crate::machine) fn take_grant_from_holder(
        &mut self,
        at: Ref<Grant>,
        loss: Loss,
        events: &mut Vec<Event>,
    ) {
        self.record_item_failure(at, FailureReport::from_loss(&loss));
        match &loss {
            Loss::Expired => self.record_grant_event(at, LockEventKind::Expired, None),
            Loss::Forced(cause) => self.record_grant_event(at, LockEventKind::Forced, Some(cause)),
            Loss::Killed => {
                let cause = self.session_kill_cause(self.grants.at(at));
                self.record_grant_event(at, LockEventKind::Killed, cause.as_ref());
            }
        }
        self.emit_grant_lost(at, loss, events);
        self.return_item_to_channel(at, true);
        let grant = self.grants.at(at);
        if grant.delay_ms == 0 {
            return self.end_grant(at, events);
        }
        let until = self.stamp.plus(lock_delay_of(grant));
        let holder = self.holder_name(grant).into();
        self.detach_grant_from_holder(at, events);
        self.grants.update(at, |grant| {
            (grant.state, grant.holder) = (GrantState::Lost { until }, holder);
            (grant.request, grant.entered) = (None, 0);
        });
    }

    fn emit_grant_lost(&self, at: Ref<Grant>, loss: Loss, events: &mut Vec<Event>) {
        let grant = self.grants.at(at);
        let session = grant.session().map(|session| self.sessions.at(session));
        events.push(Event::Lost {
            zone: grant.zone,
            keys: self.grant_lock_keys(grant),
            fence: grant.fence,
            session: session.map(|session| session.id),
            loss,
        });
    }

    /// The keys of a grant, in canonical order.
    pub(in crate::machine) fn grant_lock_keys(&self, grant: &Grant) -> Vec<Key> {
        self.visible_grant_lock_keys(grant)
            .map(Key::copied)
            .collect()
    }

    fn session_ending_of(&self, grant: &Grant) -> Option<SessionEnding> {
        self.sessions.at(grant.session()?).ending
    }

    /// The rest of a lost grant's lock delay at `now`. A grant that has expired and was not yet
    /// processed has its full delay left. `None` if the grant is held, or does not keep its locks
    /// closed.
    pub(in crate::machine) fn lock_delay_left(
        &self,
        grant: &Grant,
        now: ClusterTime,
    ) -> Option<Duration> {
        if grant.is_lost() {
            let end = self
                .grant_end_time(grant)
                .filter(|_| self.is_grant_alive(grant));
            return end.map(|end| end.since(now));
        }
        let is_due = grant.delay_ms > 0
            && !self.is_grant_alive(grant)
            && self.session_ending_of(grant) != Some(SessionEnding::Closed);
        is_due.then(|| lock_delay_of(grant))
    }
}

fn lock_delay_of(grant: &Grant) -> Duration {
    Duration::from_millis(grant.delay_ms.into())
}
