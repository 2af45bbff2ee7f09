//! Labels and taints that are set and removed by name.

use super::metadata::BLANK;
use super::taints::{taints_apply, tolerates_all, write_of};
use super::{Ticket, Zone};
use bytes::Bytes;
use std::collections::BTreeMap;
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{Answer, Refusal, Table};
use tenure_core::protocol::command::{Operation, Write};
use tenure_core::protocol::key::{Key, Value};
use tenure_core::protocol::tag_edit::TagEdit;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::MetadataView;

/// The set that an edit changes.
pub(crate) fn tags_before(edit: &TagEdit, metadata: Option<&MetadataView>) -> Tags {
    let metadata = metadata.cloned().unwrap_or(BLANK);
    match edit.is_of_taints() {
        true => metadata.taints,
        false => metadata.labels,
    }
}

/// A set is a map by name, so edits of different names commute. `None` if it becomes too large.
pub(crate) fn tags_after(edit: &TagEdit, old: &Tags) -> Option<Tags> {
    let mut by_name = BTreeMap::from_iter(old.pairs());
    by_name.extend(edit.set().pairs());
    by_name.retain(|name, _| !edit.removes(name));
    tags_from(&Vec::from_iter(by_name))
}

/// A taint counts as set by name for as long as the lock has it with that value.
pub(crate) fn named_taints_among(taints: &Tags, named_before: &Tags, named_now: &Tags) -> Tags {
    let named = [named_before.pairs(), named_now.pairs()].concat();
    let mut pairs = taints.pairs();
    pairs.retain(|pair| named.contains(pair));
    tags_from(&pairs).expect("a part of a set")
}

/// The taints that an operation sets by name.
pub(crate) fn taints_named_by(operation: &Operation) -> Tags {
    match operation {
        Operation::EditTags { edit } if edit.is_of_taints() => edit.set().clone(),
        _ => Tags::NONE,
    }
}

/// What an operation has written, by its answer.
pub(crate) fn answered_write(operation: &Operation, answer: &Answer) -> Option<Write> {
    match (operation, answer) {
        (Operation::EditTags { edit }, Answer::TagsEdited { new, .. }) => {
            Some(write_of_set(edit, new))
        }
        (_, Answer::Written { .. }) => write_of(operation),
        _ => None,
    }
}

/// An edit names something, and nothing twice. A prefix has no labels.
pub(super) fn is_valid_edit(edit: &TagEdit) -> bool {
    let key = || edit.key().clone();
    let empty = [
        TagEdit::labels(key(), Tags::NONE),
        TagEdit::taints(key(), Tags::NONE),
    ];
    !empty.contains(edit)
        && edit
            .set()
            .pairs()
            .iter()
            .all(|(name, _)| !edit.removes(name))
        && (edit.is_of_taints() || edit.key().path_prefix().is_none())
}

fn write_of_set(edit: &TagEdit, new: &Tags) -> Write {
    Write {
        labels: (!edit.is_of_taints()).then(|| new.clone()),
        taints: edit.is_of_taints().then(|| new.clone()),
        ..Write::on(edit.key().clone())
    }
}

pub(super) fn tags_from(pairs: &[(String, Value)]) -> Option<Tags> {
    let pairs = pairs
        .iter()
        .map(|(name, value)| (name.as_str(), value.clone()));
    Tags::of(&Vec::from_iter(pairs)).ok()
}

impl Zone {
    pub(super) fn edit_tags(
        &mut self,
        edit: &TagEdit,
        user: &Bytes,
        limits: &Limits,
        reported: Option<&Answer>,
    ) -> Answer {
        let old = tags_before(edit, self.metadata(edit.key()).as_ref());
        let Some(new) = tags_after(edit, &old) else {
            return Answer::Refused(Refusal::Quota { what: Table::Tags });
        };
        let named = taints_named_by(&Operation::EditTags { edit: edit.clone() });
        match self.write(&write_of_set(edit, &new), &named, user, limits, reported) {
            Answer::Written { version } => Answer::TagsEdited { version, old, new },
            refused => refused,
        }
    }

    pub(super) fn named_taints_of(&self, key: &Key) -> Tags {
        let found = self.named_taints.iter().find(|(of, _)| of == key);
        found.map_or(Tags::NONE, |(_, named)| named.clone())
    }

    /// A taint that was set by name refuses the waiting claims for named locks. The refusal shows all
    /// taints of that lock or prefix.
    pub(super) fn named_taint_refusals(&self, ticket: &Ticket) -> Vec<Answer> {
        let Some(tolerated) = ticket.tolerates.as_ref().filter(|_| ticket.count.is_none()) else {
            return Vec::new();
        };
        let all = self.lock_metadata.iter();
        all.filter(|(of, _)| !tolerates_all(tolerated, &self.named_taints_of(of)))
            .filter(|(of, _)| ticket.parts.iter().any(|part| taints_apply(of, &part.key)))
            .map(|(_, view)| view.taints.clone())
            .map(|taints| Answer::Refused(Refusal::Tainted { taints }))
            .collect()
    }
}
