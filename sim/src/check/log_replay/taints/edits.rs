//! An edit changes only the labels or taints that it names. A taint that is set in this way refuses the
//! waiting claims for named locks, and no others.

use super::{TaintLedger, Taints};
use crate::check::Violations;
use crate::check::log_replay::{LogReplay, PendingClaim};
use crate::check::rights::may_lock;
use crate::run::coverage::{Mark, Marks};
use std::collections::BTreeMap;
use tenure_core::base::ids::ZoneId;
use tenure_core::protocol::command::{Command, Operation, Write};
use tenure_core::protocol::key::{Key, Value};
use tenure_core::protocol::tag_edit::TagEdit;
use tenure_core::protocol::tags::Tags;

/// Of two pairs with one name, the later one counts.
fn collect_tags(pairs: impl Iterator<Item = (String, Value)>) -> Tags {
    let by_name = BTreeMap::from_iter(pairs);
    let pairs = by_name
        .iter()
        .map(|(name, value)| (name.as_str(), value.clone()));
    Tags::of(&Vec::from_iter(pairs)).expect("simulated locks have few pairs")
}

fn edited(old: &Tags, edit: &TagEdit) -> Tags {
    let kept = old
        .pairs()
        .into_iter()
        .filter(|(name, _)| !edit.removes(name));
    collect_tags(kept.chain(edit.set().pairs()))
}

impl Taints {
    fn stop_named_claim(&self, claim: &PendingClaim) -> bool {
        let named = claim
            .acquire()
            .filter(|it| it.any.is_none() && !it.detached);
        named.is_some_and(|it| !self.admit_to_all_locks(claim.command.zone, it))
    }
}

impl TaintLedger {
    /// A write or an edit has succeeded.
    pub(super) fn apply(&mut self, command: &Command) {
        let zone = command.zone;
        self.previous = Some(self.current.clone());
        self.previous_refusing = self.refusing.clone();
        match &command.operation {
            Operation::Write(Write {
                key,
                taints: Some(taints),
                ..
            }) => self.replace(zone, key, taints),
            Operation::TaintPrefix { prefix, taints } => self.replace(zone, prefix, taints),
            Operation::EditTags { edit } if edit.is_of_taints() => {
                for all in [&mut self.current, &mut self.refusing] {
                    all.set(zone, edit.key(), edited(&all.of(zone, edit.key()), edit));
                }
            }
            _ => {}
        }
    }

    fn replace(&mut self, zone: ZoneId, key: &Key, taints: &Tags) {
        let refusing = self.refusing.of(zone, key).pairs().into_iter();
        let kept = refusing.filter(|pair| taints.pairs().contains(pair));
        self.refusing.set(zone, key, collect_tags(kept));
        self.current.set(zone, key, taints.clone());
    }
}

impl LogReplay {
    pub(in crate::check::log_replay) fn on_tags_edited(
        &mut self,
        command: &Command,
        edit: &TagEdit,
        old: &Tags,
        new: &Tags,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let slot = self.applied_slot().next();
        let before = match &self.taints.previous {
            Some(taints) if edit.is_of_taints() => taints.of(command.zone, edit.key()),
            _ => self.pool.replace_labels(slot, edit.key(), new),
        };
        errors.check(
            *old == before && *new == edited(&before, edit),
            "an edit changes only what it names",
            || format!("{edit:?} of {before:?} was answered with {old:?} and {new:?}"),
        );
        marks.hit_if(new != edit.set(), Mark::EditKeptOthers);
        let user = String::from_utf8_lossy(&command.principal);
        let is_of_lock = edit.is_of_taints() && edit.key().path_prefix().is_none();
        let lacks_lock =
            !user.is_empty() && !may_lock(self.shared_config().rights(), &user, edit.key());
        marks.hit_if(is_of_lock && lacks_lock, Mark::TaintedByForce);
    }

    pub(in crate::check::log_replay) fn check_taint_refuses_waiter(
        &self,
        claim: &PendingClaim,
        errors: &mut Violations,
    ) {
        let taints = &self.taints;
        let is_valid = taints.refusing.stop_named_claim(claim)
            || taints.previous.is_some() && taints.previous_refusing.stop_named_claim(claim);
        errors.check(is_valid, "no refusal without its reason", || {
            format!("{claim:?} under {:?}", taints.refusing)
        });
    }

    pub(in crate::check::log_replay) fn check_tainted_waiters_are_refused(
        &self,
        errors: &mut Violations,
    ) {
        let refusing = &self.taints.refusing;
        if refusing.0.is_empty() || self.is_taint_review_running() {
            return;
        }
        let left = self
            .tickets
            .values()
            .find(|it| refusing.stop_named_claim(it));
        errors.check(
            left.is_none(),
            "a taint by name refuses waiting claims",
            || format!("{left:?} waits under {refusing:?}"),
        );
    }
}
