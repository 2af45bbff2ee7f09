//! A page of the times in which locks were closed, and which of them concern a query.

use super::{ClaimFilter, ClaimPage, ClaimPeriod, FilteredClaim, Scope};
use crate::base::hash::hash64_seeded;
use crate::base::lock_name_pairs::{PATH_START, escaped_path_prefix};
use crate::base::time::TimeOfDay;
use crate::protocol::closure::RecordedClosure;
use crate::protocol::history_record::{HistoryEvent, HistoryRecord};
use crate::protocol::key::Key;
use crate::protocol::tags::Tags;
use bytes::Bytes;

/// The start of a closure in its upper half, and a hash of its lock and cause. It stays when all of it ends.
pub type ClosureId = u128;
/// Closures by start.
pub type ClosurePage = ClaimPage<ClosureId, ClosurePeriod>;

/// A closure, from its start to its end.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ClosurePeriod {
    /// Its kind, grant and start.
    pub closure: RecordedClosure,
    /// The lock or the prefix.
    pub lock: Key,
    /// The taints, if they close it.
    pub taints: Tags,
    /// The last holder of the grant that closes it.
    pub holder: Bytes,
    /// The user of that grant, or who set the taints. Empty if there is none.
    pub user: Bytes,
    /// `None` while it lasts.
    pub ended: Option<TimeOfDay>,
}

impl ClosurePeriod {
    /// `None` if the record is of another kind.
    pub fn from_record(record: &HistoryRecord<'_>, ended: Option<TimeOfDay>) -> Option<Self> {
        let HistoryEvent::Closed(closure) = record.event else {
            return None;
        };
        Some(Self {
            closure,
            lock: Key::copied(record.lock),
            taints: Tags::parse(Bytes::copy_from_slice(record.reason)).ok()?,
            holder: Bytes::copy_from_slice(record.holder),
            user: Bytes::copy_from_slice(record.user),
            ended,
        })
    }

    /// Its position in a list.
    pub fn id(&self) -> ClosureId {
        let texts = [
            self.closure.kind.name().as_bytes(),
            self.lock.as_bytes(),
            self.taints.as_bytes(),
        ];
        let hash = texts
            .into_iter()
            .fold(self.closure.fence.get(), hash64_seeded);
        u128::from(self.closure.began.as_millis()) << u64::BITS | u128::from(hash)
    }
}

impl ClaimPeriod for ClosurePeriod {
    fn text_bytes(&self) -> usize {
        self.lock.as_bytes().len() + self.taints.as_bytes().len() + self.holder.len()
    }

    fn merge(&mut self, later: Self) {
        *self = later;
    }
}

impl Scope {
    /// The single lock or the locks of the pool, in order. `None` if any number of locks are selected.
    pub fn named_locks<'a>(&'a self, filter: &'a ClaimFilter) -> Option<&'a [Key]> {
        match self {
            Self::Lock(key) => Some(core::slice::from_ref(key)),
            Self::Locks { .. } => filter.pool.as_deref(),
        }
    }

    /// Those of them that begin with a prefix, if `prefix_key` is the key of one.
    pub fn named_locks_under<'a>(
        &'a self,
        filter: &'a ClaimFilter,
        prefix_key: &[u8],
    ) -> Option<&'a [Key]> {
        let start = [PATH_START, escaped_path_prefix(prefix_key)?].concat();
        let all = self.named_locks(filter)?;
        let later = all.get(all.partition_point(|key| *key.as_bytes() < *start)..)?;
        later.get(..later.partition_point(|key| key.as_bytes().starts_with(&start)))
    }

    /// Whether it may have paths that begin with a prefix, if `prefix_key` is the key of one.
    fn overlaps_prefix(&self, prefix_key: &[u8]) -> bool {
        let Self::Locks { prefix, selector } = self else {
            return false;
        };
        let start = escaped_path_prefix(prefix_key).map(|escaped| [PATH_START, escaped].concat());
        start.is_some_and(|start| start.starts_with(prefix) || prefix.starts_with(&start))
            && selector
                .as_ref()
                .is_none_or(|selector| selector.matches(prefix_key))
    }
}

/// Whether a query selects a closure. That of a prefix is also one of each lock under it, as in the view
/// of that lock.
pub fn selects_closure(
    scope: &Scope,
    filter: &ClaimFilter,
    is_visible: impl Fn(&[u8]) -> bool,
    record: &HistoryRecord<'_>,
) -> bool {
    let covered = scope
        .named_locks_under(filter, record.lock)
        .and_then(<[Key]>::first);
    let lock = covered.map_or(record.lock, Key::as_bytes);
    (scope.contains(lock) || scope.overlaps_prefix(lock))
        && is_visible(lock)
        && filter.matches(FilteredClaim {
            lock,
            ..record.into()
        })
}
