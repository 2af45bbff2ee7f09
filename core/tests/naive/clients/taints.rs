//! Operators who taint the locks that claims wait for, and remove the taints again.

use super::metadata::tags_of;
use super::{Clients, zone_of};
use crate::observe::Observation;
use crate::strategy::{EditSpec, LARGEST_TAG, TaintSpec, TaintTarget};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::limits::TAGS_BYTES_MAX;
use tenure_core::protocol::command::{Command, Operation, Write};
use tenure_core::protocol::key::{Key, Value};
use tenure_core::protocol::tag_edit::TagEdit;
use tenure_core::protocol::tags::Tags;

/// Prefixes of all paths, of two, of one, and of none.
const PREFIXES: [&str; 5] = ["", "dev/", "dev/a", "po", "dev/a/"];

/// The locks that operators choose from.
#[derive(Default)]
pub(super) struct TaintCandidates {
    offered: Vec<(ZoneId, Key)>,
    /// The locks with taints, and the keys of the prefixes that they show.
    tainted: Vec<(ZoneId, Key)>,
}

impl TaintCandidates {
    pub(super) fn from_observation(at: &Observation) -> Self {
        let mut found = Self::default();
        for (zone, _, ticket) in at.tickets.iter().filter(|(.., it)| it.offered) {
            let keys = ticket.parts.iter().map(|part| (*zone, part.key.clone()));
            found.offered.extend(keys);
        }
        for (zone, lock) in &at.locks {
            if lock.card.as_ref().is_some_and(|it| !it.taints.is_empty()) {
                found.tainted.push((*zone, lock.key.clone()));
            }
            if let Some(tainted) = &lock.tainted_prefix {
                found.tainted.push((*zone, prefix_key(&tainted.prefix)));
            }
        }
        found
    }
}

impl Clients {
    pub(super) fn taint_command(&mut self, spec: &TaintSpec) -> Option<Command> {
        let (zone, key) = self.taint_target(spec.target)?;
        let taints = tags_of(spec.taints);
        let is_prefix = key.path_prefix().is_some();
        if is_prefix && self.level < Level::VERSION_0_3 {
            return None;
        }
        let operation = if is_prefix && !matches!(spec.target, TaintTarget::KeyOfPrefix) {
            Operation::TaintPrefix {
                prefix: key,
                taints,
            }
        } else {
            Operation::Write(Write {
                taints: Some(taints),
                ..Write::on(key)
            })
        };
        Some(self.command_from(&spec.sender, zone, operation))
    }

    pub(super) fn edit_command(&mut self, spec: &EditSpec) -> Option<Command> {
        let (zone, key) = self.taint_target(spec.target)?;
        let set = match spec.set {
            LARGEST_TAG => largest_tag(),
            choice => tags_of(choice),
        };
        let edit = match spec.is_of_taints {
            true => TagEdit::taints(key, set),
            false => TagEdit::labels(key, set),
        };
        let removed = tags_of(spec.removed).pairs().into_iter();
        let edit = edit.removing(&Vec::from_iter(removed.map(|(name, _)| name)));
        Some(self.command_from(
            &spec.sender,
            zone,
            Operation::EditTags {
                edit: edit.expect("names"),
            },
        ))
    }

    fn taint_target(&self, target: TaintTarget) -> Option<(ZoneId, Key)> {
        let key = match target {
            TaintTarget::Offered(nth) => return pick(&self.taint_candidates.offered, nth),
            TaintTarget::Tainted(nth) => return pick(&self.taint_candidates.tainted, nth),
            TaintTarget::Awaited(nth) => {
                return pick(&self.waiting, nth).map(|(zone, key, _)| (zone, key));
            }
            TaintTarget::Lock(nth) => pick(&self.known.keys, nth)?,
            TaintTarget::Prefix(nth) => match PREFIXES.get(usize::from(nth)) {
                Some(prefix) => prefix_key(prefix),
                None => prefix_key(&format!("other/{nth}")),
            },
            TaintTarget::KeyOfPrefix => prefix_key("dev/"),
        };
        Some((zone_of(0), key))
    }
}

/// It leaves no room for another one.
fn largest_tag() -> Tags {
    let tag = |len| Tags::of(&[("old", Value::Bytes(vec![0; len]))]).ok();
    (0..TAGS_BYTES_MAX).rev().find_map(tag).expect("a tag")
}

fn pick<T: Clone>(all: &[T], nth: u8) -> Option<T> {
    Some(all[usize::from(nth).checked_rem(all.len())?].clone())
}

fn prefix_key(prefix: &str) -> Key {
    Key::for_path_prefix(prefix).expect("a short prefix")
}
