//! Who set the taints of a lock, and when. The history may have deleted that event while a taint lasts.

use crate::base::lock_name_pairs::RawPair;
use crate::base::time::ClusterTime;
use crate::machine::store::records::LockMetadata;
use alloc::boxed::Box;
use alloc::vec::Vec;

/// The most origins on one lock, since one write may end them all. Further taints join the last one,
/// which then has no user.
pub(in crate::machine) const TAINT_ORIGINS_MAX: usize = 8;
/// The approximate size of an origin without its texts.
const ORIGIN_BYTES: usize = 40;

/// Those taints of one write that are still there.
#[derive(Clone, Debug)]
pub(in crate::machine) struct TaintOrigin {
    pub(in crate::machine) taints: Box<[u8]>,
    pub(in crate::machine) user: Box<[u8]>,
    pub(in crate::machine) since: ClusterTime,
}

/// Some of the canonical pairs of `tags`.
pub(super) fn filter_pairs(tags: &[u8], is_kept: impl Fn(RawPair<'_>) -> bool) -> Box<[u8]> {
    let mut kept = Vec::new();
    for pair in RawPair::parse_all(tags).filter(|pair| is_kept(*pair)) {
        pair.encode(&mut kept);
    }
    kept.into()
}

impl TaintOrigin {
    pub(in crate::machine) fn quota_bytes(&self) -> usize {
        ORIGIN_BYTES + self.taints.len() + self.user.len()
    }
}

impl LockMetadata {
    /// The origins after `user` has replaced the taints by these.
    pub(in crate::machine) fn taint_origins_after(
        &self,
        taints: &[u8],
        user: &[u8],
        now: ClusterTime,
    ) -> Box<[TaintOrigin]> {
        let mut origins = self.taint_origins.to_vec();
        origins.retain_mut(|origin| {
            origin.taints = filter_pairs(&origin.taints, |pair| pair.is_in_key(taints));
            !origin.taints.is_empty()
        });
        let added = filter_pairs(taints, |pair| !pair.is_in_key(&self.taints));
        if added.is_empty() {
            return origins.into();
        }
        if let Some(last) = origins.get_mut(TAINT_ORIGINS_MAX - 1) {
            last.taints = filter_pairs(taints, |pair| {
                pair.is_in_key(&added) || pair.is_in_key(&last.taints)
            });
            last.user = Box::default();
        } else {
            origins.push(TaintOrigin {
                taints: added,
                user: user.into(),
                since: now,
            });
        }
        origins.into()
    }

    /// The taints from before the fifth level.
    pub(super) fn taints_without_origin(&self) -> Box<[u8]> {
        let origins = &self.taint_origins;
        filter_pairs(&self.taints, |pair| {
            !origins.iter().any(|origin| pair.is_in_key(&origin.taints))
        })
    }
}
