//! The locks that a client may see or use, and the refusal of a read that goes beyond them.

use super::{DeniedTarget, Forbidden, RequiredRight, right_for_query, right_for_watch};
use crate::base::ids::{TicketId, ZoneId};
use crate::config::{Enforcement, Identity, PermittedLocks, Unauthenticated, User, Verb};
use crate::node::Node;
use crate::node::input::{Query, WatchTarget};
use crate::node::output::Failure;
use crate::protocol::answer::{Refusal, Table};
use crate::protocol::command::Mode;
use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;

impl Node {
    /// The locks of a zone that a client may see at the moment.
    pub(in crate::node) fn visible_locks(
        &self,
        identity: &Identity,
        zone: ZoneId,
    ) -> PermittedLocks<'_> {
        self.permitted_locks(identity, zone, Verb::Read)
            .unwrap_or_default()
    }

    /// Like [`Self::visible_locks`], for a query that has waited since its rights were checked. A
    /// client that has lost them is refused: an empty answer would say that there is nothing.
    pub(in crate::node) fn visible_locks_for_query(
        &self,
        identity: &Identity,
        zone: ZoneId,
        query: &Query,
    ) -> Result<PermittedLocks<'_>, Failure> {
        let visible = self.permitted_locks(identity, zone, Verb::Read);
        self.check_read_right(identity, zone, &right_for_query(query), visible.as_ref())?;
        Ok(visible.unwrap_or_default())
    }

    /// The same check for a watcher that may see the locks `visible`.
    pub(in crate::node) fn check_watcher_rights(
        &self,
        identity: &Identity,
        zone: ZoneId,
        target: &WatchTarget,
        visible: Result<&PermittedLocks<'_>, &Unauthenticated>,
    ) -> Result<(), Failure> {
        self.check_read_right(identity, zone, &right_for_watch(target), visible)
    }

    fn check_read_right(
        &self,
        identity: &Identity,
        zone: ZoneId,
        need: &RequiredRight<'_>,
        visible: Result<&PermittedLocks<'_>, &Unauthenticated>,
    ) -> Result<(), Failure> {
        let visible = visible.map_err(|reason| Failure::Unauthenticated(*reason))?;
        let RequiredRight::Locks { named, .. } = need else {
            return Ok(());
        };
        let target = match named.iter().find(|key| !visible.contains(key.as_bytes())) {
            Some(key) => DeniedTarget::Lock((*key).clone()),
            None if visible.is_empty() => DeniedTarget::AnyLock,
            None => return Ok(()),
        };
        Err(self.forbidden_failure(identity, zone, Verb::Read, target))
    }

    /// The refusal for a client that lacks a right.
    pub(super) fn forbidden_failure(
        &self,
        identity: &Identity,
        zone: ZoneId,
        verb: Verb,
        target: DeniedTarget,
    ) -> Failure {
        match self.authenticate(identity.principal) {
            Err(reason) => Failure::Unauthenticated(reason),
            Ok(user) => Failure::Forbidden(Box::new(Forbidden {
                user: identity.effective_name(user.name()).into_owned(),
                verb,
                target,
                zone: self.zone_name(zone),
                likely_zones: Vec::new(), // the request was allowed in this zone at first
            })),
        }
    }

    /// The locks of a zone on which a client may do `verb` at the moment.
    pub(in crate::node) fn permitted_locks(
        &self,
        identity: &Identity,
        zone: ZoneId,
        verb: Verb,
    ) -> Result<PermittedLocks<'_>, Unauthenticated> {
        self.permitted_locks_in(identity, Some(zone), verb)
    }

    /// Without a zone, only rules for all zones count.
    fn permitted_locks_in(
        &self,
        identity: &Identity,
        zone: Option<ZoneId>,
        verb: Verb,
    ) -> Result<PermittedLocks<'_>, Unauthenticated> {
        let rights = self.machine.shared_config().rights();
        Ok(match self.authenticate(identity.principal)? {
            User::Named(name) if rights.enforcement() == Enforcement::On => {
                rights.permitted_locks(&identity.effective_name(name), verb, zone)
            }
            User::Named(_) | User::Local | User::Itself => PermittedLocks::ALL,
        })
    }

    /// Whether a client may see the shared configuration at the moment.
    pub(in crate::node) fn may_read_config(&self, identity: &Identity) -> bool {
        let in_all_zones = self.permitted_locks_in(identity, None, Verb::Read);
        in_all_zones.is_ok_and(|locks| locks.contains_all())
    }

    /// Fits a refusal to the locks that its client may see.
    pub(in crate::node) fn adapt_refusal(
        &self,
        refusal: &mut Refusal,
        zone: ZoneId,
        visible: &PermittedLocks<'_>,
    ) {
        if *refusal == (Refusal::Quota { what: Table::Cards }) {
            let largest = self.machine.largest_metadata_prefix(zone);
            let advice = match largest.filter(|usage| usage.is_visible(visible)) {
                Some(usage) => format!("{usage}; remove values or labels there"),
                None => "an admin can find the cause with `tenure doctor`".into(),
            };
            *refusal = Refusal::MetadataFull { advice };
        }
        if visible.contains_all() {
            return;
        }
        if let Refusal::Deadlock { by } = refusal {
            by.truncate(1); // only the first step of the cycle is about a lock that the client named
        } else if let Refusal::Limited { by, .. } | Refusal::WaitTimeout { by } = refusal {
            // The permits of a limit may be held under other pairs than the client's.
            let is_visible = |lock: &[u8]| visible.contains(lock);
            for blocker in by
                .iter_mut()
                .filter(|blocker| matches!(blocker.mode, Mode::Permits { .. }))
            {
                if !self
                    .machine
                    .has_matching_lock(zone, blocker.fence, is_visible)
                {
                    blocker.holder.clear();
                }
            }
        }
    }

    /// Whether a waiting claim is for locks that the client may not see.
    pub(in crate::node) fn is_ticket_hidden(
        &self,
        identity: &Identity,
        zone: ZoneId,
        ticket: TicketId,
    ) -> bool {
        self.machine
            .names_hidden_lock(zone, ticket, &self.visible_locks(identity, zone))
    }
}
