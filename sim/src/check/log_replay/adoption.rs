//! Adoption: one process takes over a grant by its token, and gets the same locks under a new fence.

use super::super::Violations;
use super::super::lease_validity::LeaseValidityChecker;
use super::LogReplay;
use std::collections::BTreeMap;
use tenure_core::base::ids::Fence;
use tenure_core::protocol::answer::{Answer, Event, Grant};
use tenure_core::protocol::command::{Command, CommandId, Operation};
use tenure_core::protocol::lock_set::Part;

/// The events of one command, in the order in which they happened. The answer is reported last, but an
/// adoption or an upgrade makes its grant before it serves the claims that can share its locks.
pub(super) fn in_order_of_grants<'a>(
    events: &'a [Event],
    commands: &BTreeMap<CommandId, Command>,
) -> Vec<&'a Event> {
    let mut ordered: Vec<&Event> = events.iter().collect();
    let Some(Event::Answered {
        command_id,
        answer: Answer::Granted(new),
    }) = events.last()
    else {
        return ordered;
    };
    let replaces_grant = commands.get(command_id).is_some_and(|command| {
        matches!(
            command.operation,
            Operation::Adopt { .. } | Operation::Convert(_)
        )
    });
    let first_served = events.iter().position(|event| {
        matches!(event, Event::Ended { answer: Answer::Granted(other), .. }
            if other.zone == new.zone && other.fence > new.fence)
    });
    if let Some(first) = first_served.filter(|_| replaces_grant && !new.replayed) {
        ordered[first..].rotate_right(1);
    }
    ordered
}

impl LogReplay {
    /// The token of the grant `old` was exchanged for a new grant.
    pub(super) fn on_adopted(
        &mut self,
        old: Fence,
        grant: &Grant,
        beliefs: &mut LeaseValidityChecker,
        errors: &mut Violations,
    ) {
        let Some(live) = self.locks.live_grant(grant.zone, old) else {
            let detail = format!("{old} has ended, and was adopted as {}", grant.fence);
            return errors.record("a token has one adopter", detail);
        };
        let key_of = |part: &Part| part.key.clone();
        let is_same = (live.parts.iter().map(key_of)).eq(grant.parts.iter().map(key_of));
        errors.check(is_same, "a grant is what was asked for", || {
            format!("{live:?} was adopted as {grant:?}")
        });
        self.on_upgraded(old, grant, false, beliefs, errors);
        self.locks.restart_lease(grant, self.stamp);
        self.permits.on_adopted(grant.zone, old, grant.fence);
    }
}
