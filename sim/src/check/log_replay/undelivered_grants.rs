//! Grants whose clients disconnected before the answer.

use super::super::Violations;
use super::LogReplay;
use crate::run::coverage::{Mark, Marks};
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{NodeId, Slot, ZoneId};
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::answer::{Answer, Event, Grant};
use tenure_core::protocol::command::{Command, CommandId, RetryIdentity};
use tenure_core::protocol::key::Key;

/// The agreed time within which the grant of such a claim must end.
const SOON: Duration = Duration::from_secs(2);

impl LogReplay {
    /// For how long a lock has been free in agreed time, counted from `since` at the earliest.
    pub fn lock_free_duration(&self, zone: ZoneId, key: &Key, since: Slot) -> Duration {
        let free = self.reads.free_since(zone, key);
        free.map_or(Duration::ZERO, |free| {
            let reserved = self.offers.reserved_until(key);
            let available = reserved.max(self.locks.closed_until(zone, key));
            self.stamp
                .since(self.stamp_at(free.max(since)).max(available))
        })
    }

    fn stamp_at(&self, slot: Slot) -> ClusterTime {
        let index = slot.get().saturating_sub(1) as usize;
        self.slots.get(index).map_or(self.stamp, |slot| slot.stamp)
    }

    /// Only a server's memory tells which of its clients got no answer. A grant that it has had no time to
    /// release therefore lasts for its ttl.
    pub fn on_server_crashed(&mut self, node: NodeId) {
        let overdue = self
            .slots
            .partition_point(|it| self.stamp.since(it.stamp) > SOON);
        self.not_applied
            .forget_disconnections(node, Slot::new(overdue as u64));
    }

    /// Checks that nothing is left of claims without a key whose clients disconnected before the
    /// answer.
    pub fn check_no_orphaned_claims(&self, errors: &mut Violations) {
        let is_late = |holder| {
            let gone = self.not_applied.disconnect_slot(holder);
            gone.is_some_and(|gone| self.stamp.since(self.stamp_at(gone)) > SOON)
        };
        let held = self
            .returnable
            .iter()
            .filter(|(grant_id, _)| self.locks.live_grant(grant_id.0, grant_id.1).is_some());
        let mut late = held.filter(|(_, holder)| is_late(holder));
        let first = late.next();
        errors.check(
            first.is_none(),
            "a claim without a key ends with its caller",
            || format!("{first:?}: its caller hung up before it was answered"),
        );
    }

    /// Shows the commands and answers of an entry to the checker of static grants.
    pub(super) fn track_static_grants(
        &mut self,
        commands: &BTreeMap<CommandId, Command>,
        events: &[Event],
        marks: &mut Marks,
    ) {
        if self.machine.level() < Level::IN_TIME {
            return;
        }
        let grants = &mut self.static_grants;
        for command in commands.values() {
            grants.on_command(command);
        }
        for event in events {
            let (Event::Answered { answer, .. } | Event::Ended { answer, .. }) = event else {
                continue;
            };
            match answer {
                Answer::Granted(grant) => grants.on_granted(grant, self.stamp),
                Answer::Renewed { fence, .. } => {
                    marks.hit_if(grants.on_expiry_set(*fence), Mark::StaticGrantUnheard);
                }
                _ => {}
            }
        }
    }

    /// Remembers the holder of a grant that a server may have to give back: the claim had no key, or
    /// its user may have lost the right while it waited. An owner keeps its grant.
    pub(super) fn track_returnable_grant(&mut self, command: &Command, grant: &Grant) {
        let may_be_undelivered =
            command.client == RetryIdentity::None || !command.principal.is_empty();
        if may_be_undelivered && !self.owners.has_owner(grant.zone, grant.fence) {
            self.returnable
                .insert((grant.zone, grant.fence), grant.holder.clone());
        }
    }
}
