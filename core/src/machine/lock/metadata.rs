//! The data on a lock: a value, labels and taints. It stays until it is removed, whether the lock
//! is held or not.
//!
//! Holders use the value to leave data for each other (the value block of the classical lock
//! managers). Labels help to find locks. Taints keep claims out (`taints.rs`).

use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{Fence, Version, ZoneId};
use crate::machine::store::records::{Grant, LockMetadata};
use crate::machine::view::history::explanation::Explanation;
use crate::machine::view::history::taint_origins::TaintOrigin;
use crate::machine::{LogPosition, Machine};
use crate::protocol::answer::{Answer, Refusal, Table as QuotaTable};
use crate::protocol::command::{Acquire, Command, Write};
use crate::protocol::lock_event::LockEventKind;
use crate::protocol::tag_edit::TagEdit;
use crate::protocol::tags::Tags;
use alloc::boxed::Box;
use bytes::Bytes;

/// The approximate size of a record without its texts.
const RECORD_BYTES: usize = 128;

/// The data on a lock.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct MetadataView {
    /// The version of the data. It is 0 if there is none.
    pub version: Version,
    /// The text that holders leave for each other.
    pub value: Bytes,
    /// The fence of the grant that wrote the value. Zero if no grant did. If that grant still holds
    /// the lock, the value is from the present holder.
    pub fence: Fence,
    /// The highest fence that passed the lock's gate. Zero if there is no gate. It does not belong
    /// to the versioned data.
    pub gate: Fence,
    /// The labels by which clients find the lock, in addition to its key.
    pub labels: Tags,
    /// The taints that a claim must tolerate.
    pub taints: Tags,
}

impl LockMetadata {
    /// The size that counts towards the zone's limit. It is zero if there is neither data nor a
    /// gate, so that nothing needs to be stored.
    pub(in crate::machine) fn quota_bytes(&self) -> usize {
        if self.is_blank() && self.gate == Fence::default() {
            return 0;
        }
        let texts = [
            &self.key,
            &self.value,
            &self.labels,
            &self.taints,
            &self.refusing_taints,
        ];
        let origins = self.taint_origins.iter().map(TaintOrigin::quota_bytes);
        RECORD_BYTES
            + texts
                .iter()
                .map(|text| text.len())
                .chain(origins)
                .sum::<usize>()
    }

    /// The record of a lock without data.
    pub(in crate::machine) fn blank(zone: ZoneId, key: &[u8]) -> Self {
        Self {
            zone,
            key: key.into(),
            version: Version::default(),
            fence: Fence::default(),
            gate: Fence::default(),
            value: Box::default(),
            labels: Box::default(),
            taints: Box::default(),
            refusing_taints: Box::default(),
            taint_origins: Box::default(),
        }
    }

    /// Whether there is no data. There may still be a gate.
    pub(in crate::machine) fn is_blank(&self) -> bool {
        self.value.is_empty() && self.labels.is_empty() && self.taints.is_empty()
    }

    fn with_write_applied(mut self, write: &Write) -> Self {
        let texts = [
            (&mut self.labels, &write.labels),
            (&mut self.taints, &write.taints),
        ];
        for (text, new) in texts {
            if let Some(tags) = new {
                *text = tags.as_bytes().into();
            }
        }
        if let Some(taints) = &write.taints {
            let kept = Tags::from_canonical(&self.refusing_taints).intersection(taints);
            self.refusing_taints = kept.as_bytes().into();
        }
        if let Some(value) = &write.value {
            let fence = write.fence.filter(|_| !value.is_empty());
            (self.value, self.fence) = ((&**value).into(), fence.unwrap_or_default());
        }
        self
    }

    /// The set that an edit changes.
    fn tags_for(&self, edit: &TagEdit) -> Tags {
        match edit.is_of_taints {
            true => Tags::from_canonical(&self.taints),
            false => Tags::from_canonical(&self.labels),
        }
    }

    pub(in crate::machine) fn view(&self) -> MetadataView {
        MetadataView {
            version: self.version,
            value: Bytes::copy_from_slice(&self.value),
            fence: self.fence,
            gate: self.gate,
            labels: Tags::from_canonical(&self.labels),
            taints: Tags::from_canonical(&self.taints),
        }
    }
}

impl Write {
    /// The write that replaces the set which an edit changes.
    fn of_edited_tags(edit: &TagEdit, tags: Tags) -> Self {
        let mut write = Self::on(edit.key.clone());
        match edit.is_of_taints {
            true => write.taints = Some(tags),
            false => write.labels = Some(tags),
        }
        write
    }
}

impl Machine {
    /// Refuses a claim with a value for which the zone has no room.
    pub(in crate::machine) fn check_value_quota(
        &self,
        zone: ZoneId,
        claim: &Acquire,
    ) -> Result<(), Refusal> {
        let Some(value) = &claim.value else {
            return Ok(());
        };
        let mut metadata = self.metadata_or_blank(zone, claim.parts.first().key.as_bytes());
        metadata.value = (**value).into();
        self.check_metadata_quota(metadata).map(drop)
    }

    /// Writes the value of a claim on the first lock of its new grant, unless the zone has run out of
    /// room while the claim waited.
    pub(in crate::machine) fn write_claim_value(&mut self, at: Ref<Grant>, value: Box<[u8]>) {
        let grant = self.grants.at(at);
        let Some((_, hold)) = self.grants.holds_of(grant).next() else {
            return;
        };
        let lock = hold.lock;
        let fence = grant.fence;
        let old = self.metadata_or_blank(grant.zone, &self.locks.at(lock).key);
        // A command of the same entry may have written on the lock before.
        let next = Version::new(old.version.get().saturating_add(1));
        let version = LogPosition::first_after(self.applied).version().max(next);
        if let Ok(new) = self.check_metadata_quota(LockMetadata {
            version,
            fence,
            value,
            ..old
        }) {
            self.metadata.put(new);
            self.record_grant_event_filtered(
                at,
                LockEventKind::Written,
                &Explanation::NONE,
                |held| held == lock,
            );
        }
    }

    /// Writes data on a lock, if it has the version that the writer expects.
    pub(in crate::machine) fn write_metadata(
        &mut self,
        origin: LogPosition,
        command: &Command,
        write: &Write,
    ) -> Result<Answer, Refusal> {
        let new = self.plan_metadata_write(origin, command, write)?;
        let version = new.version;
        self.store_metadata(command, write, new);
        Ok(Answer::Written { version })
    }

    /// Sets and removes labels or taints by name.
    pub(in crate::machine) fn edit_tags(
        &mut self,
        origin: LogPosition,
        command: &Command,
        edit: &TagEdit,
    ) -> Result<Answer, Refusal> {
        let old = self.metadata_or_blank(command.zone, edit.key.as_bytes());
        let changed = self.plan_tag_edit(origin, command, edit)?;
        let write = Write::of_edited_tags(edit, changed.tags_for(edit));
        let answer = Answer::TagsEdited {
            version: changed.version,
            old: old.tags_for(edit),
            new: changed.tags_for(edit),
        };
        self.store_metadata(command, &write, changed);
        Ok(answer)
    }

    pub(in crate::machine) fn plan_tag_edit(
        &self,
        origin: LogPosition,
        command: &Command,
        edit: &TagEdit,
    ) -> Result<LockMetadata, Refusal> {
        let zone = command.zone;
        let what = QuotaTable::Tags;
        let edited = |old: Tags| edit.apply_to(&old).ok_or(Refusal::Quota { what });
        let old = self.metadata_or_blank(zone, edit.key.as_bytes());
        let write = Write::of_edited_tags(edit, edited(old.tags_for(edit))?);
        if edit.key.path_prefix().is_some() {
            self.check_prefix_quota(zone, &write)?;
        }
        let mut new = self.plan_metadata_write(origin, command, &write)?;
        if edit.is_of_taints {
            let refusing = edited(Tags::from_canonical(&old.refusing_taints))?;
            new.refusing_taints = refusing.as_bytes().into();
        }
        self.check_metadata_quota(new)
    }

    /// Stores the result of a write, and applies its taints to the claims that wait.
    fn store_metadata(&mut self, command: &Command, write: &Write, new: LockMetadata) {
        let old = self.metadata.get(new.zone, &new.key);
        let has_new_taints = old.map_or(!new.taints.is_empty(), |old| {
            old.taints != new.taints || old.refusing_taints != new.refusing_taints
        });
        let has_new_labels = old.map_or(!new.labels.is_empty(), |old| old.labels != new.labels);
        let affects_pools = (has_new_labels || has_new_taints)
            && (self.has_pool_claims(new.zone) || self.is_sweeping(new.zone));
        let old_labels = old.map(|old| old.labels.clone()).unwrap_or_default();
        let is_one_device = self.level >= Level::VERSION_0_6
            && (new.is_device() || !old_labels.is_empty())
            && write.key.path_prefix().is_none();
        let old = old.map(|old| old.version);
        let version = new.version;
        if has_new_taints {
            self.record_removed_taints(&new);
        }
        self.metadata.put(new);
        if has_new_labels && old_labels.is_empty() {
            self.index_new_device(command.zone, write.key.as_bytes());
        }
        if old.unwrap_or_default().max(version) > Version::default() {
            self.record_metadata_write_event(command, write);
        }
        if write.taints.is_some() {
            self.items
                .clear_worker_verdicts(command.zone, write.key.as_bytes());
        }
        if is_one_device {
            self.on_device_written(
                command.zone,
                write.key.as_bytes(),
                &old_labels,
                has_new_taints,
            );
        } else if has_new_taints || affects_pools {
            if affects_pools {
                self.tickets.request_sweep(command.zone);
                self.marked_locks
                    .extend(self.locks.find(command.zone, write.key.as_bytes()));
            }
            self.begin_taint_review(command.zone);
        }
        self.serve_workers_of_channel(command.zone, &write.key);
    }

    pub(in crate::machine) fn plan_metadata_write(
        &self,
        origin: LogPosition,
        command: &Command,
        write: &Write,
    ) -> Result<LockMetadata, Refusal> {
        let zone = command.zone;
        let key = write.key.as_bytes();
        if let Some(fence) = write.fence {
            self.require_live_grant(zone, &write.key, fence)?;
        }
        let mut metadata = self.metadata_or_blank(zone, key);
        let now = metadata.version;
        if write.expect.is_some_and(|expect| expect != now) {
            return Err(Refusal::VersionMoved { now });
        }
        if let Some(taints) = &write.taints
            && self.level >= Level::VERSION_0_4
        {
            metadata.taint_origins =
                metadata.taint_origins_after(taints.as_bytes(), &command.principal, self.stamp);
        }
        let metadata = metadata.with_write_applied(write);
        let version = if metadata.is_blank() {
            Version::default()
        } else {
            origin.version()
        };
        self.check_metadata_quota(LockMetadata {
            version,
            ..metadata
        })
    }

    /// A copy of the data on a lock, to be changed.
    pub(in crate::machine) fn metadata_or_blank(&self, zone: ZoneId, key: &[u8]) -> LockMetadata {
        let metadata = self.metadata.get(zone, key).cloned();
        metadata.unwrap_or_else(|| LockMetadata::blank(zone, key))
    }

    /// Returns the new data for a lock, if the zone has room for it.
    pub(in crate::machine) fn check_metadata_quota(
        &self,
        new: LockMetadata,
    ) -> Result<LockMetadata, Refusal> {
        let fits = self
            .metadata
            .is_within_quota(&new, self.limits.metadata_bytes);
        let quota = QuotaTable::Cards;
        fits.then_some(new).ok_or(Refusal::Quota { what: quota })
    }
}
