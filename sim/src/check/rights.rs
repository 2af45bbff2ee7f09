//! Users can do only what an operator allowed them.
//!
//! A server checks rights by the state that it has applied, which may be a while ago. So a command
//! is right if rights that were in force shortly before allowed it.

use super::Violations;
use crate::scenario::sign_in;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tenure_core::base::ids::ChangeId;
use tenure_core::base::limits::{LEADERLESS_TIMEOUT, REQUEST_TIMEOUT};
use tenure_core::base::time::ClusterTime;
use tenure_core::config::{self, Enforcement, Locks, SharedConfig, Verb};
use tenure_core::protocol::command::{Command, CommandId, Operation};
use tenure_core::protocol::key::{Key, encode_path_prefix};
use tenure_core::protocol::tag_edit::TagEdit;

/// How long rights may be outdated when a command reaches the log: a server accepts requests for
/// some time without a leader, and then keeps sending them for some time.
const LATE: Duration = LEADERLESS_TIMEOUT.saturating_add(REQUEST_TIMEOUT);

/// The rights that were in force, and until when.
#[derive(Clone, Debug, Default)]
pub struct RightsChecker {
    past: VecDeque<(ClusterTime, config::Rights)>,
    last: Option<(ChangeId, config::Rights)>,
    /// The change and the time of each name's last sign-out.
    sign_outs: BTreeMap<String, (ChangeId, ClusterTime)>,
}

impl RightsChecker {
    /// Checks the commands of an entry before it is applied.
    pub fn check_entry_commands(
        &mut self,
        now: ClusterTime,
        commands: &BTreeMap<CommandId, Command>,
        errors: &mut Violations,
    ) {
        while self
            .past
            .front()
            .is_some_and(|(until, _)| now.since(*until) > LATE)
        {
            self.past.pop_front();
        }
        for command in commands
            .values()
            .filter(|command| !command.principal.is_empty())
        {
            let user = String::from_utf8_lossy(&command.principal);
            let mut known = self.recent_rights();
            let may = |rights: &config::Rights| {
                let mut keys = locks_needing_rights(&command.operation).into_iter();
                keys.all(|key| may_lock(rights, &user, key))
            };
            // The retry of a pool's claim may name devices that it has lost. The machine drops those.
            let is_for_pool =
                matches!(&command.operation, Operation::Acquire(claim) if claim.pool.is_some());
            errors.check(
                is_for_pool || known.any(may),
                "no user takes a lock without a right",
                || format!("{user}: {:?}", command.operation),
            );
            if let Operation::EditTags { edit } = &command.operation {
                errors.check(
                    self.recent_rights().any(|it| may_edit(it, &user, edit)),
                    "no user edits labels or taints without a right",
                    || format!("{user}: {edit:?}"),
                );
            }
            if let Operation::TaintPrefix { prefix, .. } = &command.operation {
                errors.check(
                    self.recent_rights().any(|it| may_force(it, &user, prefix)),
                    "no user taints a prefix without the right to force",
                    || format!("{user}: {:?}", command.operation),
                );
            }
        }
    }

    fn recent_rights(&self) -> impl Iterator<Item = &config::Rights> {
        let past = self.past.iter().map(|(_, rights)| rights);
        past.chain(self.last.iter().map(|(_, rights)| rights))
    }

    /// Checks that a user still has the right to the locks of its claim when it gets them or begins
    /// to wait, after an entry at `now`. That entry may have changed the rights before or after.
    pub fn check_claim_still_allowed(
        &self,
        now: ClusterTime,
        command: &Command,
        errors: &mut Violations,
    ) {
        let user = String::from_utf8_lossy(&command.principal);
        let past = self.past.iter().filter(|(until, _)| *until == now);
        let last = self.last.iter().map(|(_, rights)| rights);
        let mut known = past.map(|(_, rights)| rights).chain(last);
        if let Operation::Acquire(claim) = &command.operation
            && claim.detached
            && user
                .split_once('+')
                .is_some_and(|(_, name)| name == sign_in::NAME)
        {
            let has_rule = |rights: &config::Rights| {
                rights
                    .trust_rules()
                    .iter()
                    .any(|it| Some(it.id) == claim.trust_rule)
            };
            errors.check(
                known.clone().any(has_rule),
                "a waiting booking ends with its trust rule",
                || format!("{user}: {claim:?}"),
            );
        }
        errors.check(
            !self.is_signed_out(command, now),
            "the claims of a person end with a sign-out",
            || format!("{user}: {:?}", command.operation),
        );
        let may = |rights: &config::Rights| {
            let mut keys = locks_needing_rights(&command.operation).into_iter();
            keys.all(|key| may_lock(rights, &user, key))
        };
        errors.check(
            user.is_empty() || known.any(may),
            "no user gets a lock after it lost the right",
            || format!("{user}: {:?}", command.operation),
        );
    }

    /// Whether the user of a command was signed out after the server's check, and before `now`.
    pub fn is_signed_out(&self, command: &Command, now: ClusterTime) -> bool {
        let sign_out = self
            .sign_outs
            .get(&*String::from_utf8_lossy(&command.principal));
        sign_out.is_some_and(|(change, at)| {
            Some(*change) > command.validity.checked_config && *at < now
        })
    }

    /// Records the rights after an entry.
    pub fn record_rights(&mut self, now: ClusterTime, shared: &SharedConfig) {
        let change = shared.version().change;
        if self.last.as_ref().is_some_and(|(last, _)| *last == change) {
            return;
        }
        if let Some(config::Change::SignOut(record)) =
            shared.history().next_back().map(|past| &past.change)
        {
            let names = shared.rights().names_signed_out_by(record);
            self.sign_outs
                .extend(names.into_iter().map(|name| (name, (change, now))));
        }
        let next = (change, shared.rights().clone());
        if let Some((_, rights)) = self.last.replace(next) {
            self.past.push_back((now, rights));
        }
    }
}

/// The locks that a command takes, keeps or changes. A release needs no right.
fn locks_needing_rights(operation: &Operation) -> Vec<&Key> {
    match operation {
        Operation::Acquire(acquire) => acquire.parts.iter().map(|part| &part.key).collect(),
        Operation::Convert(convert) => convert.parts.iter().map(|part| &part.key).collect(),
        Operation::Renew { key, .. }
        | Operation::Adopt { key, .. }
        | Operation::Transfer { key, .. }
        | Operation::Resize { key, .. }
        | Operation::Pass { key, .. } => vec![key],
        // The machine refuses a plain write on a prefix.
        Operation::Write(write) if write.key.path_prefix().is_none() => vec![&write.key],
        _ => Vec::new(),
    }
}

/// The user whose rules count for a name in the log.
fn user_of_rules(name: &str) -> &str {
    name.split_once('+').map_or(name, |(user, _)| user)
}

/// Operators in simulated worlds allow a lock by its name, or all locks at once.
pub(super) fn may_lock(rights: &config::Rights, user: &str, key: &Key) -> bool {
    rights.enforcement() != Enforcement::On
        || rights.rules().iter().any(|rule| {
            let covers = matches!(&rule.right.locks, Locks::One(one) if one == key.as_bytes())
                || rule.right.locks == Locks::All && key.path_prefix().is_none();
            rule.user == user_of_rules(user) && rule.right.verb == Verb::Lock && covers
        })
}

/// Labels need `lock`, the taints of a prefix `force`, and those of a lock either.
pub(super) fn may_edit(rights: &config::Rights, user: &str, edit: &TagEdit) -> bool {
    may_lock(rights, user, edit.key()) || edit.is_of_taints() && may_force(rights, user, edit.key())
}

/// Whether a user may force a lock, or all locks under a prefix.
fn may_force(rights: &config::Rights, user: &str, key: &Key) -> bool {
    let prefix = key.path_prefix().map(|it| encode_path_prefix(&it));
    let beginning = prefix.as_deref().unwrap_or(key.as_bytes());
    rights.enforcement() != Enforcement::On
        || rights.rules().iter().any(|rule| {
            let covers = matches!(&rule.right.locks, Locks::Under(it) if beginning.starts_with(it));
            rule.user == user_of_rules(user) && rule.right.verb == Verb::Force && covers
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::{Plan, Scenario};
    use crate::server::genesis_config;
    use crate::workload::ZONE;
    use tenure_core::base::ids::{Boot, NodeId, Slot};
    use tenure_core::config::{Change, Right, Rule, UserQuota};
    use tenure_core::protocol::command::{RetryIdentity, Validity};

    fn path_key(name: &str) -> Key {
        Key::from_path(name).expect("a path is a key")
    }

    fn is_reported_as_forbidden(rights: &RightsChecker, now: ClusterTime, lock: &str) -> bool {
        let command_id = CommandId {
            node: NodeId::new(1),
            boot: Boot::new(1),
            seq: 1,
        };
        let command = Command {
            validity: Validity::ALWAYS,
            zone: ZONE,
            principal: b"ann".as_slice().into(),
            client: RetryIdentity::None,
            command_id,
            operation: Operation::Resize {
                key: path_key(lock),
                capacity: 1,
            },
        };
        let (mut rights, mut errors) = (rights.clone(), Violations::default());
        rights.check_entry_commands(now, &BTreeMap::from([(command_id, command)]), &mut errors);
        errors.first().is_some()
    }

    #[test]
    fn a_right_counts_until_no_server_can_believe_in_it() {
        let knobs = Plan::draw(Scenario::Calm, 1).host;
        let (mut shared, mut rights) = (genesis_config(3, &knobs), RightsChecker::default());
        rights.record_rights(ClusterTime::ZERO, &shared);
        assert!(is_reported_as_forbidden(&rights, ClusterTime::ZERO, "a"));
        let rule = Rule {
            user: "ann".to_owned(),
            right: Right {
                verb: Verb::Lock,
                locks: Locks::One(path_key("a").as_bytes().to_vec()),
                zone: Some(ZONE),
                quota: UserQuota::NONE,
            },
        };
        for (slot, change) in (1..).zip([Change::Allow(rule.clone()), Change::Disallow(rule)]) {
            let last = shared.version().change;
            let changed = shared.apply(Slot::new(slot), ClusterTime::ZERO, "", last, &change);
            shared = changed.expect("the rules allow it");
            rights.record_rights(ClusterTime::ZERO, &shared);
        }
        assert!(!is_reported_as_forbidden(
            &rights,
            ClusterTime::ZERO.plus(LATE),
            "a"
        ));
        assert!(is_reported_as_forbidden(&rights, ClusterTime::ZERO, "b"));
        let later = ClusterTime::ZERO.plus(LATE + Duration::from_millis(1));
        assert!(is_reported_as_forbidden(&rights, later, "a"));
    }
}
