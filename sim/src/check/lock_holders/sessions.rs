//! Sessions that ended, with their grants.

use super::{LockChecker, Violations};
use tenure_core::base::ids::{Fence, SessionId, ZoneId};
use tenure_core::base::time::ClusterTime;

impl LockChecker {
    /// A session ended without a request of its client.
    pub fn on_session_expired(
        &mut self,
        session: SessionId,
        stamp: ClusterTime,
        errors: &mut Violations,
    ) {
        let known = self.sessions.remove(&session);
        let due = known.is_some_and(|known| stamp >= self.grace.extend_deadline(known.deadline));
        errors.check(due, "no session ends early in agreed time", || {
            format!("session {session} at {stamp:?}")
        });
    }

    /// An operator ended a session. Returns its grants.
    pub fn on_session_killed(
        &mut self,
        session: SessionId,
        errors: &mut Violations,
    ) -> Vec<(ZoneId, Fence)> {
        let known = self.sessions.remove(&session);
        errors.check(known.is_some(), "only what stands is lost", || {
            format!("session {session}")
        });
        let mine = self
            .live
            .iter()
            .filter(|(_, live)| live.session == Some(session));
        mine.map(|(grant_id, _)| *grant_id).collect()
    }
}
