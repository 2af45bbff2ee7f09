//! Selects the records that a reader asks for, and may see.

use crate::format::summary::Summary;
use crate::view::ScanPlan;
use tenure_core::base::time::TimeOfDay;
use tenure_core::config::{OwnedPermittedLocks, PermittedLocks};
use tenure_core::protocol::history_record::{HistoryEvent, HistoryRecord};
use tenure_core::protocol::key::Key;
use tenure_core::query::{Group, HistoryAccess, Scope};

/// The times from `from` to `to`, with both.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Period {
    /// The first time.
    pub from: TimeOfDay,
    /// The last time.
    pub to: TimeOfDay,
}

/// Selects records by their lock and user.
#[derive(Clone, Debug)]
pub struct Filter {
    scope: Scope,
    user: Option<String>,
    limit: Option<Group>,
    includes_changes: bool,
    is_of_queue: bool,
    visible: OwnedPermittedLocks,
    may_read_config: bool,
}

impl Period {
    /// All times.
    pub const ALWAYS: Self = Self {
        from: TimeOfDay::ZERO,
        to: TimeOfDay::MAX,
    };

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

    const fn with_permissions(
        scope: Scope,
        visible: OwnedPermittedLocks,
        may_read_config: bool,
    ) -> Self {
        Self {
            includes_changes: false,
            is_of_queue: false,
            scope,
            user: None,
            limit: None,
            visible,
            may_read_config,
        }
    }

    /// Selects only the records of this authenticated user, if one is given.
    #[must_use]
    pub fn of_user(self, user: Option<String>) -> Self {
        Self { user, ..self }
    }

    /// Selects only the claims that a limit with this group counts, if one is given.
    #[must_use]
    pub fn of_limit(self, limit: Option<Group>) -> Self {
        Self { limit, ..self }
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

    /// Chooses whether changes of limits and of the configuration are selected too. They have no lock.
    #[must_use]
    pub fn with_changes(self, includes_changes: bool) -> Self {
        Self {
            includes_changes,
            ..self
        }
    }

    pub(crate) fn matches(&self, record: &HistoryRecord<'_>) -> bool {
        // What an operator did to a holder belongs to both.
        let is_user = |user: &String| [record.user, record.by].contains(&user.as_bytes());
        let is_selected = || match record.event {
            HistoryEvent::Lock(_) | HistoryEvent::Item { .. } => self.matches_lock(record.lock),
            // Every reader may list the limits.
            HistoryEvent::LimitChanged => self.includes_changes,
            HistoryEvent::Configured => self.includes_changes && self.may_read_config,
        };
        self.user.as_ref().is_none_or(is_user) && is_selected()
    }

    pub(crate) fn matches_lock(&self, lock: &[u8]) -> bool {
        self.scope.contains(lock)
            && self.visible.contains(lock)
            && self
                .limit
                .as_ref()
                .is_none_or(|it| it.counts_claims_for(lock))
    }

    /// Like [`Self::matches`], but the user must be that of the claim.
    pub(crate) fn matches_claim(&self, record: &HistoryRecord<'_>) -> bool {
        self.matches(&HistoryRecord { by: &[], ..*record })
    }

    /// A scan from the oldest block that skips those without the lock, if one lock is selected.
    pub(crate) fn scan_plan(&self) -> ScanPlan<'_> {
        ScanPlan {
            lock: match &self.scope {
                Scope::Lock(key) => Some(key.as_bytes()),
                Scope::Locks { .. } => None,
            },
            ..ScanPlan::default()
        }
    }
}
