//! What is written on locks. It stays, whichever client holds them.

use super::Zone;
use super::claims::reported_or_first;
use super::machine_choices::MachineChoices;
use super::tag_edits::named_taints_among;
use super::taint_origins::TaintOrigin;
use bytes::Bytes;
use tenure_core::base::ids::{Fence, Version};
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{Answer, Refusal, Table};
use tenure_core::protocol::command::Write;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::MetadataView;

/// The space that each lock with a value takes in the zone's quota, besides the content.
const METADATA_OVERHEAD_BYTES: usize = 128;

/// The state of a lock on which nothing was ever written.
pub(super) const BLANK: MetadataView = MetadataView {
    version: Version::new(0),
    value: Bytes::new(),
    fence: Fence::new(0),
    gate: Fence::new(0),
    labels: Tags::NONE,
    taints: Tags::NONE,
};

impl Zone {
    /// `named_now` are the taints that the command sets by name.
    pub(super) fn write(
        &mut self,
        write: &Write,
        named_now: &Tags,
        user: &Bytes,
        limits: &Limits,
        reported: Option<&Answer>,
    ) -> Answer {
        let key = &write.key;
        let before = self.metadata(key).unwrap_or(BLANK);
        let now = before.version;
        let mut reasons = Vec::new();
        if write.fence.is_some_and(|fence| !self.is_holder(fence, key)) {
            reasons.push(Answer::Refused(Refusal::NotHeld));
        }
        if write.expect.is_some_and(|expected| expected != now) {
            reasons.push(Answer::Refused(Refusal::VersionMoved { now }));
        }
        if self.has_too_many_prefixes_after(write) {
            let table = Table::TaintedPrefixes;
            reasons.push(Answer::Refused(Refusal::Quota { what: table }));
        }
        let after = apply_write(before, write);
        let named = named_taints_among(&after.taints, &self.named_taints_of(key), named_now);
        let origins = self.taint_origins_after(key, &after.taints, user);
        if !self.has_quota_for(key, &after, &named, &origins, limits) {
            let table = Table::Cards;
            reasons.push(Answer::Refused(Refusal::Quota { what: table }));
        }
        if let Some(answer) = reported_or_first(&reasons, reported) {
            return answer;
        }
        let version = if has_metadata(&after) {
            MachineChoices::version(reported)
        } else {
            BLANK.version
        };
        self.set_metadata(key, MetadataView { version, ..after });
        self.named_taints.retain(|(of, _)| of != key);
        self.named_taints.push((key.clone(), named));
        self.taint_origins = origins;
        Answer::Written { version }
    }

    /// Taints that were set by name count twice. `origins` are those of the whole zone.
    pub(super) fn has_quota_for(
        &self,
        key: &Key,
        metadata: &MetadataView,
        named_taints: &Tags,
        origins: &[TaintOrigin],
        limits: &Limits,
    ) -> bool {
        let others = self.lock_metadata.iter().filter(|(of, _)| of != key);
        let others: usize = others
            .map(|(of, metadata)| {
                metadata_bytes(of, metadata) + self.named_taints_of(of).as_bytes().len()
            })
            .sum();
        let origins: usize = origins.iter().map(TaintOrigin::quota_bytes).sum();
        others + origins + metadata_bytes(key, metadata) + named_taints.as_bytes().len()
            <= limits.metadata_bytes
    }

    /// Replaces what is written on a lock.
    pub(super) fn set_metadata(&mut self, key: &Key, metadata: MetadataView) {
        self.lock_metadata.retain(|(of, _)| of != key);
        if metadata != BLANK {
            self.lock_metadata.push((key.clone(), metadata));
        }
    }

    pub(super) fn metadata(&self, key: &Key) -> Option<MetadataView> {
        let mut all = self.lock_metadata.iter();
        let found = all.find(|(of, _)| of == key);
        found.map(|(_, view)| view.clone())
    }

    fn is_holder(&self, fence: Fence, key: &Key) -> bool {
        let mut all = self.grants.iter();
        all.any(|grant| grant.fence == fence && grant.parts.of(key).is_some())
    }
}

/// The state after a write. Fields that the write leaves out stay as they are, with the fence of
/// their writer.
fn apply_write(before: MetadataView, write: &Write) -> MetadataView {
    let (value, fence) = match &write.value {
        None => (before.value, before.fence),
        Some(value) if value.is_empty() => (BLANK.value, BLANK.fence),
        Some(value) => (value.clone(), write.fence.unwrap_or(BLANK.fence)),
    };
    MetadataView {
        version: before.version,
        value,
        fence,
        gate: before.gate,
        labels: write.labels.clone().unwrap_or(before.labels),
        taints: write.taints.clone().unwrap_or(before.taints),
    }
}

/// Whether anything is written. A gate alone does not count.
fn has_metadata(metadata: &MetadataView) -> bool {
    !(metadata.value.is_empty() && metadata.labels.is_empty() && metadata.taints.is_empty())
}

fn metadata_bytes(key: &Key, metadata: &MetadataView) -> usize {
    if !has_metadata(metadata) && metadata.gate == BLANK.gate {
        return 0;
    }
    let tags = metadata.labels.as_bytes().len() + metadata.taints.as_bytes().len();
    METADATA_OVERHEAD_BYTES + key.as_bytes().len() + metadata.value.len() + tags
}
