//! Taints keep out the claims that do not tolerate them: after a taint is written, no such claim is
//! granted. Holders stay, and can convert.
//!
//! A new claim is refused, so that the operator sees at once whom a taint stops. A waiting claim is set
//! aside or refused (`taint_review.rs`).
//!
//! The taints of a prefix apply to every path that begins with it. They are the data of the lock
//! `{_prefix="deploy/"}`, so they are stored, moved, listed and recorded like those of any lock. Only
//! `TaintPrefix` and `EditTags` write them, which needs more permission than a write.

use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::base::limits::TAINTED_PREFIXES_MAX;
use crate::machine::Machine;
use crate::machine::store::records::LockMetadata;
use crate::protocol::answer::{Refusal, Table as QuotaTable};
use crate::protocol::command::Write;
use crate::protocol::key::Key;
use crate::protocol::lock_set::LockSet;
use crate::protocol::tags::Tags;
use alloc::string::String;

/// The taints of all paths that begin with a prefix.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct TaintedPrefix {
    /// The beginning of the paths. It is empty for all paths.
    pub prefix: String,
    /// The taints that a claim for such a path must tolerate.
    pub taints: Tags,
}

impl Write {
    /// The write that sets the taints of the key of a prefix.
    pub(in crate::machine) fn of_prefix_taints(prefix: &Key, taints: &Tags) -> Self {
        Self {
            taints: Some(taints.clone()),
            ..Self::on(prefix.clone())
        }
    }
}

impl Machine {
    /// The taints of a lock, or of one of its prefixes, that are not all tolerated.
    pub(crate) fn untolerated_taints(
        &self,
        zone: ZoneId,
        key: &[u8],
        tolerated: &Tags,
    ) -> Option<Tags> {
        self.find_taints(zone, key, |metadata| !tolerated.tolerate(&metadata.taints))
    }

    /// Like [`Self::untolerated_taints`], if one that is not tolerated was set by name.
    pub(super) fn refusing_taints(
        &self,
        zone: ZoneId,
        key: &[u8],
        tolerated: &Tags,
    ) -> Option<Tags> {
        self.find_taints(zone, key, |metadata| {
            !tolerated.tolerate(&metadata.refusing_taints)
        })
    }

    fn find_taints(
        &self,
        zone: ZoneId,
        key: &[u8],
        is_match: impl Fn(&LockMetadata) -> bool,
    ) -> Option<Tags> {
        if self.metadata.len() == 0 {
            return None;
        }
        let own = self.metadata.get(zone, key).into_iter();
        let mut records = own.chain(self.tainted_prefixes_of(zone, key));
        let found = records.find(|metadata| is_match(metadata));
        found.map(|metadata| Tags::from_canonical(&metadata.taints))
    }

    fn tainted_prefixes_of(&self, zone: ZoneId, key: &[u8]) -> impl Iterator<Item = &LockMetadata> {
        let are_in_effect = self.level >= Level::VERSION_0_3;
        let all = self.metadata.tainted_prefixes_of(zone, key);
        all.take_while(move |_| are_in_effect)
    }

    /// The longest prefix of a path that has taints.
    pub(in crate::machine) fn nearest_tainted_prefix(
        &self,
        zone: ZoneId,
        key: &[u8],
    ) -> Option<TaintedPrefix> {
        let record = self.tainted_prefixes_of(zone, key).next()?;
        Some(TaintedPrefix {
            prefix: Key::copied(&record.key).path_prefix()?,
            taints: Tags::from_canonical(&record.taints),
        })
    }

    /// Refuses a new claim if it does not tolerate the taints of one of its locks.
    pub(in crate::machine) fn check_taints(
        &self,
        zone: ZoneId,
        parts: &LockSet,
        tolerated: &Tags,
    ) -> Result<(), Refusal> {
        let mut keys = parts.iter().map(|part| part.key.as_bytes());
        let taints = keys.find_map(|key| self.untolerated_taints(zone, key, tolerated));
        taints.map_or(Ok(()), |taints| Err(Refusal::Tainted { taints }))
    }

    /// Refuses a plain write of the taints of a prefix.
    pub(in crate::machine) fn check_writes_no_prefix(&self, write: &Write) -> Result<(), Refusal> {
        let is_for_prefix = write.taints.is_some() && write.key.path_prefix().is_some();
        if is_for_prefix && self.level >= Level::VERSION_0_3 {
            let what = "these are the taints of a prefix: write them on the prefix, as in deploy/*";
            return Err(Refusal::Invalid { what });
        }
        Ok(())
    }

    /// Refuses a write that would taint one prefix too many. Each claim for a path is compared with all.
    pub(in crate::machine) fn check_prefix_quota(
        &self,
        zone: ZoneId,
        write: &Write,
    ) -> Result<(), Refusal> {
        let old = self.metadata.get(zone, write.key.as_bytes());
        let is_new = old.is_none_or(|metadata| metadata.taints.is_empty())
            && write
                .taints
                .as_ref()
                .is_some_and(|taints| !taints.is_empty());
        if is_new && self.metadata.tainted_prefix_count_in(zone) >= TAINTED_PREFIXES_MAX {
            let what = QuotaTable::TaintedPrefixes;
            return Err(Refusal::Quota { what });
        }
        Ok(())
    }
}
