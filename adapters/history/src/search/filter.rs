//! Selects the records that a reader asks for, and may see.

use crate::format::summary::Summary;
use crate::view::ScanPlan;
use tenure_core::base::ids::Fence;
use tenure_core::base::time::TimeOfDay;
use tenure_core::config::{OwnedPermittedLocks, PermittedLocks};
use tenure_core::protocol::history_record::{HistoryEvent, HistoryRecord};
use tenure_core::protocol::key::Key;
use tenure_core::query::{ClaimFilter, HistoryAccess, Scope, selects_closure};

/// The times from `from` to `to`, with both.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Period {
    /// The first time.
    pub from: TimeOfDay,
    /// The last time.
    pub to: TimeOfDay,
}

/// Selects records by their lock and claim.
#[derive(Clone, Debug)]
pub struct Filter {
    scope: Scope,
    claims: ClaimFilter,
    kinds: RecordKinds,
    is_of_queue: bool,
    has_only_changed_grants: bool,
    visible: OwnedPermittedLocks,
    may_read_config: bool,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum RecordKinds {
    /// The events of locks and items.
    Claims,
    ConfigChanges,
    /// Both, and the changes of limits.
    All,
}

impl Period {
    /// All times.
    pub const ALWAYS: Self = Self {
        from: TimeOfDay::ZERO,
        to: TimeOfDay::MAX,
    };

    /// One millisecond.
    pub const fn at(time: TimeOfDay) -> Self {
        Self {
            from: time,
            to: time,
        }
    }

    pub(crate) fn contains(self, time: TimeOfDay) -> bool {
        (self.from..=self.to).contains(&time)
    }

    pub(crate) fn overlaps(self, summary: &Summary) -> bool {
        self.from <= summary.times.max && summary.times.min <= self.to
    }
}

impl Filter {
    /// Selects the locks of `scope` that the reader with this `access` may see.
    pub fn new(scope: Scope, access: &HistoryAccess) -> Self {
        Self::with_permissions(scope, access.visible.clone(), access.may_read_config)
    }

    /// Selects the locks of `scope` for a reader who may see everything.
    pub fn unrestricted(scope: Scope) -> Self {
        Self::with_permissions(scope, (&PermittedLocks::ALL).into(), true)
    }

    fn with_permissions(scope: Scope, visible: OwnedPermittedLocks, may_read_config: bool) -> Self {
        Self {
            kinds: RecordKinds::Claims,
            is_of_queue: false,
            has_only_changed_grants: false,
            scope,
            claims: ClaimFilter::default(),
            visible,
            may_read_config,
        }
    }

    /// Selects only the records of these claims.
    #[must_use]
    pub fn of_claims(self, claims: ClaimFilter) -> Self {
        Self { claims, ..self }
    }

    /// The fence of the only grant that is selected, if one is given.
    pub(crate) const fn fence(&self) -> Option<Fence> {
        self.claims.fence
    }

    /// States that the selected locks are the channels of one work queue, if one is given. Its length
    /// counts all its items, so that is told only to a reader who may see the queue itself.
    #[must_use]
    pub fn of_queue(self, queue: Option<&Key>) -> Self {
        let is_of_queue = queue.is_some_and(|queue| self.visible.contains(queue.as_bytes()));
        Self {
            is_of_queue,
            ..self
        }
    }

    pub(crate) const fn is_of_queue(&self) -> bool {
        self.is_of_queue
    }

    /// Chooses whether a list of grants leaves out those that were held throughout its period.
    #[must_use]
    pub fn only_changed_grants(self, has_only_changed_grants: bool) -> Self {
        Self {
            has_only_changed_grants,
            ..self
        }
    }

    pub(crate) const fn has_only_changed_grants(&self) -> bool {
        self.has_only_changed_grants
    }

    /// Chooses whether changes of limits and of the configuration are selected too. They have no lock.
    #[must_use]
    pub fn with_changes(self, includes_changes: bool) -> Self {
        let kinds = match includes_changes {
            true => RecordKinds::All,
            false => RecordKinds::Claims,
        };
        Self { kinds, ..self }
    }

    /// Selects only the changes of the configuration.
    #[must_use]
    pub fn only_config_changes(self) -> Self {
        let kinds = RecordKinds::ConfigChanges;
        Self { kinds, ..self }
    }

    /// What an operator did to a holder belongs to both, unless anybody could have typed that name.
    pub(crate) fn matches(&self, record: &HistoryRecord<'_>) -> bool {
        let is_verified = record
            .lock_event()
            .is_some_and(|event| !event.details.is_operator_unverified);
        let as_of_operator = HistoryRecord {
            user: record.by,
            ..*record
        };
        self.matches_claim(record)
            || is_verified && !record.by.is_empty() && self.matches_claim(&as_of_operator)
    }

    /// Like [`Self::matches`], but the user must be that of the claim.
    pub(crate) fn matches_claim(&self, record: &HistoryRecord<'_>) -> bool {
        self.claims.matches(record.into())
            && match record.event {
                HistoryEvent::Lock(_) | HistoryEvent::Item { .. } => {
                    self.kinds != RecordKinds::ConfigChanges
                        && self.scope.contains(record.lock)
                        && self.visible.contains(record.lock)
                }
                // Released programs expect only the events that they know.
                HistoryEvent::Closed(_) | HistoryEvent::Refused(_) => false,
                // Every reader may list the limits.
                HistoryEvent::LimitChanged => self.kinds == RecordKinds::All,
                HistoryEvent::Configured => {
                    self.kinds != RecordKinds::Claims && self.may_read_config
                }
            }
    }

    /// Whether a record of a closure or of refusals is selected.
    pub(crate) fn matches_closure(&self, record: &HistoryRecord<'_>) -> bool {
        selects_closure(
            &self.scope,
            &self.claims,
            |key| self.visible.is_affected_by(key),
            record,
        )
    }

    /// The locks that a closure of `lock` counts for. Unless they are known, a prefix counts as one.
    pub(crate) fn locks_closed_by<'a>(&'a self, lock: &'a Key) -> &'a [Key] {
        let covered = self.scope.named_locks_under(&self.claims, lock.as_bytes());
        covered
            .filter(|locks| !locks.is_empty())
            .unwrap_or(std::slice::from_ref(lock))
    }

    /// The number of selected locks, if that is a single one or a pool.
    pub fn lock_count(&self) -> Option<usize> {
        self.scope.named_locks(&self.claims).map(<[Key]>::len)
    }

    /// A scan from the oldest block that skips those without the lock, if one lock is selected.
    pub(crate) fn scan_plan(&self) -> ScanPlan<'_> {
        ScanPlan {
            lock: match &self.scope {
                _ if self.kinds == RecordKinds::ConfigChanges => Some(&[]),
                Scope::Lock(key) => Some(key.as_bytes()),
                Scope::Locks { .. } => None,
            },
            needs_attempts: self.is_of_queue || self.claims.item.is_some(),
            ..ScanPlan::default()
        }
    }
}
