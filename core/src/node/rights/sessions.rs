//! Remembers how far the locks of large sessions were checked. A keep-alive needs the right for all
//! locks of its session, and would otherwise visit each of them every time.

use super::decided_as;
use crate::config::{Reach, User, Verb};
use crate::ids::{ChangeId, Fence, SessionId, ZoneId};
use crate::machine::Found;
use crate::machine::key::Key;
use crate::node::Node;
use crate::node::input::{Ask, Request};
use alloc::collections::BTreeMap;
use alloc::string::String;

/// A session with fewer grants is checked in full.
const GRANTS_MIN: usize = 64;
/// The most sessions that are remembered. The oldest one is forgotten first.
const SESSIONS_MAX: usize = 16 << 10;

/// Under this configuration, the user had the right for the session's grants up to this fence.
#[derive(Debug)]
struct Checked {
    user: String,
    under: ChangeId,
    upto: Fence,
    late_joins: u64,
}

#[derive(Debug, Default)]
pub(in crate::node) struct CheckedSessions(BTreeMap<(SessionId, ZoneId), Checked>);

impl Node {
    /// The fence up to which a user is known to have the right for the grants of a session.
    fn checked_upto(&self, user: &str, zone: ZoneId, session: SessionId) -> Option<Fence> {
        let checked = self.checked_sessions.0.get(&(session, zone))?;
        let is_valid = checked.user == user
            && checked.late_joins == self.machine.late_joins()
            && !self.machine.has_new_rights(checked.under);
        is_valid.then_some(checked.upto)
    }

    /// Checks the grants that the session of a keep-alive has got since the last one.
    pub(in crate::node) fn check_new_grants(&mut self, request: &Request) {
        if let Ask::KeepAlive { session } = *request.ask.inner()
            && let Some(checked) = self.check_large_session(request, session)
        {
            let all = &mut self.checked_sessions.0;
            all.insert((session, request.zone), checked);
            if all.len() > SESSIONS_MAX {
                all.pop_first();
            }
        }
    }

    fn check_large_session(&self, request: &Request, session: SessionId) -> Option<Checked> {
        let Ok(User::Named(name)) = self.user(request.principal) else {
            return None;
        };
        let (zone, shared, identity) = (request.zone, self.machine.shared(), request.identity());
        let name = identity.name(name);
        let user = decided_as(&name, &request.ask);
        let reach = shared.rights().reach(user, Verb::Lock, Some(zone));
        if reach.has_all() {
            return None;
        }
        let known = self.checked_upto(user, zone, session);
        let (mut upto, mut count) = (known.unwrap_or_default(), 0);
        for (fence, mut keys) in self.machine.keys_held_since((zone, session), upto) {
            keys.all(|key| reach.has(key)).then_some(())?;
            (upto, count) = (upto.max(fence), count + 1);
        }
        (known.is_some() || count >= GRANTS_MIN).then(|| Checked {
            user: user.into(),
            under: shared.mark().change,
            upto,
            late_joins: self.machine.late_joins(),
        })
    }

    /// A lock of `found` that is outside of the `reach` of a user, if there is one.
    pub(super) fn lock_beyond(
        &self,
        (user, reach): (&str, &Reach<'_>),
        zone: ZoneId,
        found: Found,
    ) -> Option<Key> {
        if let Found::HeldBy(session) = found
            && let Some(upto) = self.checked_upto(user, zone, session)
        {
            let grants = self.machine.keys_held_since((zone, session), upto);
            let mut keys = grants.flat_map(|(_, keys)| keys);
            return keys.find(|key| !reach.has(key)).map(Key::copied);
        }
        self.machine.lock_besides(zone, found, |key| reach.has(key))
    }
}
