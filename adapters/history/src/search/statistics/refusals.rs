//! Sums up the refusals of a period by lock, user and cause.

use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use tenure_core::protocol::closure::{RecordedRefusals, RefusalKind};
use tenure_core::protocol::history_record::HistoryRecord;
use tenure_core::protocol::key::Key;

/// The groups that statistics list.
const GROUPS_LISTED: usize = 100;
/// The groups in memory. Beyond them, only the largest are kept.
const GROUPS_MAX: usize = 20 * GROUPS_LISTED;
const HOLDERS_MAX: usize = 10;

/// The requests that a taint, a limit or a gate refused at once.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Refusals {
    /// Their number.
    pub count: u64,
    /// The largest groups, in that order.
    pub groups: Vec<RefusalGroup>,
    /// Whether the groups may lack some refusals.
    pub is_partial: bool,
}

/// The refusals of one user at one lock, with one cause.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct RefusalGroup {
    /// The lock, or the pairs of a claim for limits.
    pub lock: Key,
    /// Empty if there is none.
    pub user: Bytes,
    /// The kind, the number and the times.
    pub counts: RecordedRefusals,
    /// The latest reason.
    pub reason: Bytes,
    /// The latest names that the clients gave themselves.
    pub holders: Vec<Bytes>,
}

#[derive(Eq, Ord, PartialEq, PartialOrd)]
struct GroupId {
    lock: Key,
    user: Bytes,
    kind: RefusalKind,
    reason: Vec<u8>,
}

#[derive(Default)]
pub(super) struct RefusalCounter {
    totals: Refusals,
    groups: BTreeMap<GroupId, RefusalGroup>,
}

impl RefusalCounter {
    /// Notes that some refusals of the period were recorded without their lock.
    pub(super) const fn set_partial(&mut self) {
        self.totals.is_partial = true;
    }

    pub(super) fn add(&mut self, record: &HistoryRecord<'_>, counts: RecordedRefusals) {
        self.totals.count = self.totals.count.saturating_add(counts.count);
        if record.lock.is_empty() {
            return;
        }
        let id = GroupId {
            lock: Key::copied(record.lock),
            user: Bytes::copy_from_slice(record.user),
            kind: counts.kind,
            reason: counts.kind.distinct_reason(record.reason).to_vec(),
        };
        let group = self.groups.entry(id).or_insert_with_key(|id| RefusalGroup {
            lock: id.lock.clone(),
            user: id.user.clone(),
            counts: RecordedRefusals { count: 0, ..counts },
            reason: Bytes::new(),
            holders: Vec::new(),
        });
        group.counts.count = group.counts.count.saturating_add(counts.count);
        group.counts.last = group.counts.last.max(counts.last);
        group.reason = Bytes::copy_from_slice(record.reason);
        if !record.holder.is_empty() && group.holders.iter().all(|holder| holder != record.holder) {
            group.holders.push(Bytes::copy_from_slice(record.holder));
            group
                .holders
                .drain(..group.holders.len().saturating_sub(HOLDERS_MAX));
        }
        if self.groups.len() > GROUPS_MAX {
            self.keep_largest(GROUPS_MAX / 2);
        }
    }

    fn keep_largest(&mut self, count: usize) {
        self.totals.is_partial |= self.groups.len() > count;
        let mut all = Vec::from_iter(std::mem::take(&mut self.groups));
        all.sort_by_key(|(_, group)| Reverse(group.counts.count));
        self.groups = all.into_iter().take(count).collect();
    }

    pub(super) fn finish(mut self) -> Refusals {
        self.keep_largest(GROUPS_LISTED);
        self.totals.groups.extend(self.groups.into_values());
        self.totals
            .groups
            .sort_by_key(|group| Reverse(group.counts.count));
        self.totals
    }
}
