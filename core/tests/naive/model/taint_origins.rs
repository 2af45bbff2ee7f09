//! From level 5 on, a zone remembers which write has set each taint. That counts in its quota.

use super::Zone;
use super::tag_edits::tags_from;
use bytes::Bytes;
use tenure_core::base::feature_level::Level;
use tenure_core::protocol::key::{Key, Value};
use tenure_core::protocol::tags::Tags;

/// The space that an origin takes besides its taints and its user.
const ORIGIN_OVERHEAD_BYTES: usize = 40;
/// Beyond this many on one lock, the machine merges origins.
const ORIGINS_MAX: usize = 8;

/// The remaining taints of one write.
#[derive(Clone, Debug)]
pub(super) struct TaintOrigin {
    key: Key,
    user: Bytes,
    pairs: Vec<(String, Value)>,
}

impl TaintOrigin {
    pub(super) fn quota_bytes(&self) -> usize {
        let taints = tags_from(&self.pairs).expect("a part of a set");
        ORIGIN_OVERHEAD_BYTES + taints.as_bytes().len() + self.user.len()
    }
}

impl Zone {
    /// All origins of the zone, after `user` has left these taints on a lock.
    pub(super) fn taint_origins_after(
        &self,
        key: &Key,
        taints: &Tags,
        user: &Bytes,
    ) -> Vec<TaintOrigin> {
        if self.level < Level::VERSION_0_4 {
            return Vec::new();
        }
        let mut all = self.taint_origins.clone();
        let mut added = taints.pairs();
        assert!(added.len() <= ORIGINS_MAX, "no model of merged origins");
        for origin in all.iter_mut().filter(|it| it.key == *key) {
            origin.pairs.retain(|pair| added.contains(pair));
            added.retain(|pair| !origin.pairs.contains(pair));
        }
        all.push(TaintOrigin {
            key: key.clone(),
            user: user.clone(),
            pairs: added,
        });
        all.retain(|it| !it.pairs.is_empty());
        all
    }
}
