//! Checks the waiting claims after a change that takes away a right or a server, some in each entry
//! (rule 42).
//!
//! Meanwhile no claim is served unchecked. Its user's rights are checked when its turn comes, when it is
//! confirmed, and when a lock is transferred to it. Its servers are checked before every offer.

use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{TicketId, ZoneId};
use crate::config::{Rights, SharedConfig};
use crate::machine::store::records::Ticket;
use crate::machine::{LogPosition, Machine};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Unbounded};

/// A pass over the waiting claims, in the order of their zones and IDs.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::machine) struct RecheckPass {
    pub(in crate::machine) rights_lost: bool,
    /// Whether a server has stopped taking clients.
    pub(in crate::machine) servers_lost: bool,
    /// Claims from this ID on were made after the last change.
    pub(in crate::machine) end_id: TicketId,
    pub(in crate::machine) last_checked: (ZoneId, TicketId),
    /// Whether another pass follows, for a change during this one. If each change began anew, many of
    /// them would keep the pass from its end.
    pub(in crate::machine) needs_rerun: bool,
}

/// The users and signed-in names that a pass removes, each with the first claim ID after its removal. A user may
/// return while the pass runs, and a later change extends the pass to the new claims. Below level 7 there is no ID,
/// and those claims end too.
pub(in crate::machine) type RemovedUsers = BTreeMap<Box<[u8]>, Option<TicketId>>;

impl Machine {
    /// Begins a pass if the present entry has taken something from the configuration `old`.
    pub(in crate::machine) fn begin_claim_recheck_if_needed(&mut self, old: &SharedConfig) {
        let had = old.rights();
        let end_id = LogPosition::first_after(self.applied.next()).ticket_id();
        let has_removed_user = self.record_removed_users(had, end_id);
        let has = self.shared.rights();
        let rights = has_removed_user
            || has.missing_trust_rule_of(had).is_some()
            || had.enforcement() != has.enforcement()
            || !has.rules().starts_with(had.rules());
        let mut nodes = old.members().iter().map(|member| member.node);
        let servers = nodes.any(|node| old.takes_clients(node) && !self.shared.takes_clients(node));
        if rights || servers {
            let running = self.recheck.unwrap_or_default();
            self.recheck = Some(RecheckPass {
                rights_lost: rights || running.rights_lost,
                servers_lost: servers || running.servers_lost,
                end_id,
                last_checked: running.last_checked,
                needs_rerun: self.recheck.is_some(),
            });
        }
    }

    /// Notes the users that a change from `old` has removed and the names that it has signed out. Returns whether
    /// there are any. A rule such as `qa-*` may still cover them.
    fn record_removed_users(&mut self, old: &Rights, end_id: TicketId) -> bool {
        if self.level < Level::VERSION_0_5 {
            return false;
        }
        let rights = self.shared.rights();
        let mut removed = Vec::from_iter(
            rights
                .users_removed_since(old, self.stamp)
                .into_iter()
                .map(String::from),
        );
        removed.extend(
            rights
                .sign_outs_missing_in(old)
                .flat_map(|record| rights.names_signed_out_by(record)),
        );
        let end_id = (self.level >= Level::VERSION_0_6).then_some(end_id);
        self.removed_users.extend(
            removed
                .iter()
                .map(|user| (Box::from(user.as_bytes()), end_id)),
        );
        !removed.is_empty()
    }

    /// Whether the running pass ends this claim because `user` was removed or signed out.
    pub(in crate::machine) fn is_claim_of_removed_user(
        &self,
        ticket: &Ticket,
        user: &[u8],
    ) -> bool {
        let removal = self.removed_users.get(user);
        removal.is_some_and(|end_id| end_id.is_none_or(|end_id| ticket.id < end_id))
    }

    /// Checks the next claims, with about as many keys as an entry may free.
    pub(in crate::machine) fn continue_claim_recheck(&mut self) {
        let Some(recheck) = self.recheck else {
            return;
        };
        let mut claims = Vec::new();
        let mut keys = 0;
        let mut last = None;
        for (at, ticket) in self.unchecked_claims(recheck) {
            claims.push(at);
            keys += self.claimed_lock_count(at);
            if keys >= self.limits.expiry_batch {
                last = Some((ticket.zone, ticket.id));
                break;
            }
        }
        self.recheck = (last.is_some() || recheck.needs_rerun).then(|| RecheckPass {
            last_checked: last.unwrap_or_default(),
            needs_rerun: last.is_some() && recheck.needs_rerun,
            ..recheck
        });
        if recheck.servers_lost {
            self.on_servers_removed(&claims, self.stamp);
        }
        if recheck.rights_lost {
            self.end_unauthorized_waits(&claims, self.stamp);
        }
        if self.recheck.is_none() {
            self.removed_users.clear();
        }
    }

    fn unchecked_claims(
        &self,
        recheck: RecheckPass,
    ) -> impl Iterator<Item = (Ref<Ticket>, &Ticket)> {
        let (first, last) = recheck.last_checked;
        self.zones.range(first..).flat_map(move |(zone, _)| {
            let from = if *zone == first {
                Excluded(&last)
            } else {
                Unbounded
            };
            let claims = self.tickets.iter_from(*zone, from);
            claims.take_while(move |(_, ticket)| ticket.id < recheck.end_id)
        })
    }

    /// Whether a claim's user may have lost a right without a check.
    pub(in crate::machine) fn needs_rights_recheck(&self, ticket: &Ticket) -> bool {
        self.recheck
            .is_some_and(|recheck| recheck.rights_lost && ticket.id < recheck.end_id)
    }

    /// Checks the rights for a claim that may be served before the pass reaches it.
    pub(in crate::machine) fn recheck_claim_rights(&mut self, at: Ref<Ticket>) {
        if self.recheck.is_some() && self.needs_rights_recheck(self.tickets.at(at)) {
            self.end_unauthorized_waits(&[at], self.stamp);
        }
    }
}
