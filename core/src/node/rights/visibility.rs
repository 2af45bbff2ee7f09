//! The user that a client is, and what it may see.

use super::{DeniedTarget, Forbidden, RequiredRight, need_of_watch, right_for_query};
use crate::base::ids::{TicketId, ZoneId};
use crate::base::time::ClusterTime;
use crate::config::{
    Enforcement, Identity, Locks, PermittedLocks, Principal, Right, Unauthenticated, User,
    UserQuota, Verb,
};
use crate::machine::LockOwnerRef;
use crate::node::Node;
use crate::node::input::{Query, Watched};
use crate::node::output::{Failure, Reply};
use alloc::boxed::Box;
use alloc::vec::Vec;

impl Node {
    /// The latest agreed time that this server has heard.
    pub(in crate::node) fn agreed_time(&self) -> ClusterTime {
        self.replica.time_heard().max(self.machine.stamp())
    }

    /// The user that has proved this identity.
    pub(in crate::node) fn user(&self, principal: Principal) -> Result<User<'_>, Unauthenticated> {
        if let Principal::Key(hash) = principal {
            let mut known = self.authorities.iter();
            if !self.authorities.is_empty() && !known.any(|one| hash.names(one)) {
                return Err(Unauthenticated::UnknownKey);
            }
        }
        let rights = self.machine.shared().rights();
        rights.user(principal, self.agreed_time())
    }

    /// The locks of a zone that a client may see at the moment.
    pub(in crate::node) fn sight(&self, by: (&Identity, ZoneId)) -> PermittedLocks<'_> {
        self.reach_of(by, Verb::Read).unwrap_or_default()
    }

    /// Like [`Self::sight`], for a query that has waited since its rights were checked. A client that
    /// has lost them is refused: an empty answer would say that there is nothing.
    pub(in crate::node) fn sight_for_query(
        &self,
        by: (&Identity, ZoneId),
        query: &Query,
    ) -> Result<PermittedLocks<'_>, Failure> {
        let sight = self.reach_of(by, Verb::Read);
        self.check_sight(by, &right_for_query(query), sight.as_ref())?;
        Ok(sight.unwrap_or_default())
    }

    /// The same check for a watcher with this `sight`.
    pub(in crate::node) fn check_watcher(
        &self,
        by: (&Identity, ZoneId),
        what: &Watched,
        sight: Result<&PermittedLocks<'_>, &Unauthenticated>,
    ) -> Result<(), Failure> {
        self.check_sight(by, &need_of_watch(what), sight)
    }

    fn check_sight(
        &self,
        by: (&Identity, ZoneId),
        need: &RequiredRight<'_>,
        sight: Result<&PermittedLocks<'_>, &Unauthenticated>,
    ) -> Result<(), Failure> {
        let sight = sight.map_err(|why| Failure::Unauthenticated(*why))?;
        let RequiredRight::Locks { named, .. } = need else {
            return Ok(());
        };
        let target = match named.iter().find(|key| !sight.has(key.as_bytes())) {
            Some(key) => DeniedTarget::Lock((*key).clone()),
            None if sight.is_empty() => DeniedTarget::AnyLock,
            None => return Ok(()),
        };
        Err(self.forbidden(by, Verb::Read, target))
    }

    /// The refusal for a client that lacks a right.
    pub(super) fn forbidden(
        &self,
        (identity, zone): (&Identity, ZoneId),
        verb: Verb,
        target: DeniedTarget,
    ) -> Failure {
        match self.user(identity.principal) {
            Err(why) => Failure::Unauthenticated(why),
            Ok(user) => Failure::Forbidden(Box::new(Forbidden {
                user: identity.name(user.name()).into_owned(),
                verb,
                target,
                zone: self.name_of(zone),
            })),
        }
    }

    /// The locks of a zone on which a client may do `verb` at the moment.
    pub(in crate::node) fn reach_of(
        &self,
        (identity, zone): (&Identity, ZoneId),
        verb: Verb,
    ) -> Result<PermittedLocks<'_>, Unauthenticated> {
        let rights = self.machine.shared().rights();
        Ok(match self.user(identity.principal)? {
            User::Named(name) if rights.enforcement() == Enforcement::On => {
                rights.reach(&identity.name(name), verb, Some(zone))
            }
            User::Named(_) | User::Local | User::Itself => PermittedLocks::ALL,
        })
    }

    /// Whether a waiting claim is for locks that the client may not see.
    pub(in crate::node) fn hides(&self, by: (&Identity, ZoneId), ticket: TicketId) -> bool {
        let sight = self.sight(by);
        let is_seen = |lock: &[u8]| sight.has(lock);
        let hidden = || {
            self.machine
                .lock_besides(by.1, LockOwnerRef::Ticket(ticket), is_seen)
        };
        !sight.has_all() && hidden().is_some()
    }

    /// The user that the client is, with the rights that rules give.
    pub(in crate::node) fn whoami(&self, identity: &Identity) -> Reply {
        let rights = self.machine.shared().rights();
        let user = match self.user(identity.principal) {
            Ok(user) => user,
            Err(why) => return Reply::Failed(Failure::Unauthenticated(why)),
        };
        let all = |verb| {
            let (locks, zone) = (Locks::All, None);
            let quota = UserQuota::NONE;
            Vec::from([Right {
                verb,
                locks,
                zone,
                quota,
            }])
        };
        let name = identity.name(user.name());
        let given = match (identity.principal, user) {
            (Principal::Server, _) => all(Verb::Read),
            (Principal::Root, _) | (_, User::Local | User::Itself) => all(Verb::Admin),
            (_, User::Named(_)) => rights.rights_of(&name).cloned().collect(),
        };
        Reply::Me {
            user: name.into_owned(),
            rights: given,
            slot: self.machine.applied(),
        }
    }
}
