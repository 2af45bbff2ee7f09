//! What is written on a lock stays until it is overwritten, whichever client holds the lock.

use super::{Checked, Ledger, Step, ensure};
use crate::model::tag_edits::{
    answered_write, named_taints_among, tags_after, tags_before, taints_named_by,
};
use crate::model::taints::{taints_apply, tolerates_all};
use bytes::Bytes;
use tenure_core::base::ids::{Fence, Version, ZoneId};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Command, Operation, Write};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::Part;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::MetadataView;

/// The value, labels and taints of a lock.
pub(super) struct LockMetadata {
    zone: ZoneId,
    key: Key,
    view: MetadataView,
    /// Those of its taints that were set by name.
    named_taints: Tags,
}

impl Ledger {
    pub(super) fn on_written(
        &mut self,
        command: &Command,
        answer: &Answer,
        version: Version,
    ) -> Checked {
        let details = || format!("{command:?}: {version}");
        let Some(write) = &answered_write(&command.operation, answer) else {
            return ensure(false, "only a write is answered as written", details);
        };
        let (zone, key) = (command.zone, &write.key);
        let holds = write.fence.is_none_or(|fence| {
            let held = self.held_mut(zone, fence);
            held.is_some_and(|held| held.parts.of(key).is_some())
                || self.may_have_replaced_own_grant(zone, fence, write)
        });
        ensure(holds, "a holder writes while it holds the lock", details)?;
        let metadata = self.metadata(zone, key).cloned();
        let was = metadata
            .as_ref()
            .map_or(0, |metadata| metadata.version.get());
        let knew = write.expect.is_none_or(|seen| seen.get() == was);
        ensure(knew, "no writer undoes what it has not seen", details)?;
        if let (Operation::EditTags { edit }, Answer::TagsEdited { old, new, .. }) =
            (&command.operation, answer)
        {
            let is_exact = *old == tags_before(edit, metadata.as_ref())
                && Some(new) == tags_after(edit, old).as_ref();
            ensure(is_exact, "an edit changes only what it names", details)?;
        }
        let before = self
            .written
            .iter()
            .find(|it| it.zone == zone && it.key == *key);
        let named_before = before.map_or(Tags::NONE, |it| it.named_taints.clone());
        let named_now = taints_named_by(&command.operation);
        self.written
            .retain(|one| (one.zone, &one.key) != (zone, key));
        let Some(metadata) = apply_write(metadata, write, version) else {
            return ensure(
                version.get() == 0,
                "what is empty was never written",
                details,
            );
        };
        let new = version > self.newest;
        self.newest = version;
        let key = key.clone();
        self.written.push(LockMetadata {
            zone,
            key,
            named_taints: named_taints_among(&metadata.taints, &named_before, &named_now),
            view: metadata,
        });
        ensure(new, "versions only grow", details)
    }

    /// New taints or labels can withdraw the offer for which the writer's own conversion waits.
    /// The new grant is then reported before the answer to the write.
    fn may_have_replaced_own_grant(&self, zone: ZoneId, fence: Fence, write: &Write) -> bool {
        (write.taints.is_some() || write.labels.is_some())
            && self.replaced.iter().any(|old| {
                old.zone == zone && old.fence == fence && old.parts.of(&write.key).is_some()
            })
    }

    /// Checks that neither time nor other commands change what is written.
    pub(super) fn check_metadata_unchanged(&self, step: &Step<'_>) -> Checked {
        for (zone, lock) in &step.after.locks {
            let gate = self.gate(*zone, &lock.key);
            // A gate is shown with the value, and also without one.
            let alone = (gate != NOTHING.gate).then_some(NOTHING);
            let written = self.metadata(*zone, &lock.key).cloned().or(alone);
            let written = written.map(|metadata| MetadataView { gate, ..metadata });
            ensure(
                written == lock.card,
                "what is written on a lock stays",
                || format!("{lock:?}, and not {written:?}"),
            )?;
        }
        Ok(())
    }

    /// Whether the taints of a lock and of its prefixes are all tolerated.
    pub(super) fn tolerates_taints(&self, zone: ZoneId, tolerated: &Tags, part: &Part) -> bool {
        let here = self.written.iter().filter(|one| one.zone == zone);
        here.filter(|one| !tolerates_all(tolerated, &one.view.taints))
            .all(|one| !taints_apply(&one.key, &part.key))
    }

    /// The same for the taints that were set by name.
    pub(super) fn tolerates_named_taints(
        &self,
        zone: ZoneId,
        tolerated: &Tags,
        part: &Part,
    ) -> bool {
        let here = self.written.iter().filter(|one| one.zone == zone);
        here.filter(|one| !tolerates_all(tolerated, &one.named_taints))
            .all(|one| !taints_apply(&one.key, &part.key))
    }

    /// The size of everything that is written on the locks of a zone, with their names.
    pub(super) fn metadata_bytes(&self, zone: ZoneId) -> usize {
        let here = self.written.iter().filter(|one| one.zone == zone);
        let bytes = here.map(
            |LockMetadata {
                 key,
                 view: metadata,
                 ..
             }| {
                let tags = [&metadata.labels, &metadata.taints].map(|tags| tags.as_bytes().len());
                key.as_bytes().len() + metadata.value.len() + tags.iter().sum::<usize>()
            },
        );
        let alone = self.gates.iter().filter(|gate| gate.zone == zone);
        let alone = alone.filter(|gate| self.metadata(zone, &gate.key).is_none());
        bytes.sum::<usize>() + alone.map(|gate| gate.key.as_bytes().len()).sum::<usize>()
    }

    pub(super) fn metadata(&self, zone: ZoneId, key: &Key) -> Option<&MetadataView> {
        let mut all = self.written.iter();
        let found = all.find(|one| (one.zone, &one.key) == (zone, key));
        found.map(|one| &one.view)
    }
}

const NOTHING: MetadataView = MetadataView {
    version: Version::new(0),
    value: Bytes::new(),
    fence: Fence::new(0),
    gate: Fence::new(0),
    labels: Tags::NONE,
    taints: Tags::NONE,
};

/// The state after a write. `None` if nothing is left. The fence shows which holder wrote the
/// value.
fn apply_write(
    before: Option<MetadataView>,
    write: &Write,
    version: Version,
) -> Option<MetadataView> {
    let before = before.unwrap_or(NOTHING);
    let (mut value, mut fence) = (before.value, before.fence);
    if let Some(new) = &write.value {
        value = new.clone();
        let by_holder = write.fence.filter(|_| !new.is_empty());
        fence = by_holder.unwrap_or(NOTHING.fence);
    }
    let labels = write.labels.clone().unwrap_or(before.labels);
    let taints = write.taints.clone().unwrap_or(before.taints);
    let is_left = !(value.is_empty() && labels.is_empty() && taints.is_empty());
    is_left.then_some(MetadataView {
        version,
        value,
        fence,
        gate: NOTHING.gate,
        labels,
        taints,
    })
}
