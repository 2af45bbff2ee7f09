//! Grants that end without a request of their holder. Their locks are free at once, or after the
//! lock delay (`lock_delay.rs`).

use super::lock_delay::lock_delay_of;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::machine::Machine;
use crate::machine::store::records::{Grant, Session, SessionEnding};
use crate::machine::view::history::explanation::Explanation;
use crate::machine::work_queue::FailureReport;
use crate::protocol::answer::{Event, Loss};
use crate::protocol::lock_event::LockEventKind;
use alloc::vec::Vec;

impl Machine {
    /// Ends a grant without a request of its holder, or the lock delay of a grant that was lost
    /// earlier. If the client closed the session, it counts as a release. The caller must then call
    /// [`Self::serve_marked_locks`].
    pub(in crate::machine) fn end_grant_as_lost(&mut self, at: Ref<Grant>) {
        let grant = self.grants.at(at);
        if grant.is_lost() {
            self.record_grant_event(at, LockEventKind::Freed);
            return self.end_grant(at);
        }
        match self.session_ending_of(grant) {
            Some(SessionEnding::Closed) => {
                self.record_grant_event(at, LockEventKind::Released);
                self.end_grant(at);
            }
            Some(SessionEnding::Killed) => {
                let explanation =
                    Explanation::NONE.by_operator(self.session_killer(grant.session()));
                self.record_explained_grant_event(at, LockEventKind::Killed, &explanation);
                self.take_grant_from_holder(at, Loss::Killed)
            }
            Some(SessionEnding::Expired) | None => {
                let explanation = self.explain_expiry(grant);
                self.record_explained_grant_event(at, LockEventKind::Expired, &explanation);
                self.take_grant_from_holder(at, Loss::Expired)
            }
        }
    }

    /// Ends the revoked grants of a session whose time is over before the session's. They are lost,
    /// whatever happens to the session afterwards.
    pub(in crate::machine) fn end_overdue_revoked_grants(&mut self, session: Ref<Session>) {
        if self.level < Level::IN_TIME {
            return;
        }
        let session = self.sessions.at(session);
        let taken = session.taken.iter();
        let revoked = taken.filter_map(|fence| self.grant_by_fence(session.zone, *fence));
        let overdue = revoked.filter(|at| !self.is_grant_alive(self.grants.at(*at)));
        let overdue: Vec<Ref<Grant>> = overdue.collect();
        for grant in overdue {
            self.end_grant_as_lost(grant);
        }
        self.serve_marked_locks(false);
    }

    /// Takes a grant whose end is recorded from its holder. Its locks are free at once, or after the lock
    /// delay. The caller must then call [`Self::serve_marked_locks`].
    pub(in crate::machine) fn take_grant_from_holder(&mut self, at: Ref<Grant>, loss: Loss) {
        self.record_item_failure(at, FailureReport::from_loss(&loss));
        self.emit_grant_lost(at, loss);
        self.return_item_to_channel(at, true);
        let grant = self.grants.at(at);
        if grant.delay_ms == 0 {
            return self.end_grant(at);
        }
        self.begin_lock_delay(at, self.stamp.plus(lock_delay_of(grant)));
    }

    fn emit_grant_lost(&mut self, at: Ref<Grant>, loss: Loss) {
        let grant = self.grants.at(at);
        let session = grant.session().map(|session| self.sessions.at(session));
        self.events.push(Event::Lost {
            zone: grant.zone,
            keys: self.grant_lock_keys(grant),
            fence: grant.fence,
            session: session.map(|session| session.id),
            loss,
        });
    }

    pub(super) fn session_ending_of(&self, grant: &Grant) -> Option<SessionEnding> {
        self.sessions.at(grant.session()?).ending
    }
}
