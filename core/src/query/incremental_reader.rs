//! A query that visits many records, and continues in later slices.

use super::history_query::LiveClaimSearch;
use super::page_search::PageSearch;
use super::pool_search::PoolScan;
use crate::base::ids::{Fence, SessionId, ZoneId};
use crate::base::time::ClusterTime;
use crate::config::PermittedLocks;
use crate::machine::limit::LimitUsageScan;
use crate::machine::work_queue::ChannelScan;
use crate::machine::{DryRun, EventSearch, HolderSearches, Machine, ReadBudget};
use crate::protocol::command::Command;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::task::Poll;

/// The state that a slice reads, and for which reader.
#[derive(Clone, Copy)]
pub(crate) struct QueryReader<'a> {
    pub(crate) machine: &'a Machine,
    pub(crate) zone: ZoneId,
    /// The locks that the reader may see. It must be the same in all slices.
    pub(crate) visible: &'a PermittedLocks<'a>,
    /// The agreed time from which remaining times are counted.
    pub(crate) now: ClusterTime,
}

/// How far one query has come. Each kind of query uses its own parts.
#[derive(Debug, Default)]
pub(crate) struct QueryProgress {
    pub(super) by_key: PageSearch<Vec<u8>>,
    pub(super) by_name: PageSearch<String>,
    pub(super) by_number: PageSearch<u64>,
    pub(super) by_session: PageSearch<SessionId>,
    /// The last grant of a session that was visited.
    pub(super) grant: Option<(SessionId, Fence)>,
    /// A page of limits whose use is being counted, and whether more follow.
    pub(super) limits: Option<(LimitUsageScan, bool)>,
    pub(super) events: Option<EventSearch>,
    pub(super) live_claims: Option<Box<LiveClaimSearch>>,
    pub(super) holders: HolderSearches,
    /// By lock, the holder at which the search for an owner or a user stands.
    pub(super) sought: BTreeMap<Vec<u8>, Fence>,
    pub(super) pool: PoolScan,
    channels: Option<ChannelScan>,
}

impl<'a> QueryReader<'a> {
    pub(super) const fn new(
        machine: &'a Machine,
        zone: ZoneId,
        visible: &'a PermittedLocks<'a>,
        now: ClusterTime,
    ) -> Self {
        Self {
            machine,
            zone,
            visible,
            now,
        }
    }

    /// What would become of a command.
    pub(crate) fn poll_dry_run(
        self,
        command: &Command,
        progress: &mut QueryProgress,
        budget: &mut ReadBudget,
    ) -> Poll<DryRun> {
        self.machine
            .resume_dry_run(command, &mut progress.channels, budget)
    }

    pub(super) fn is_lock_visible(self, key: &[u8], budget: &mut ReadBudget) -> bool {
        budget.charge_byte_scans(key, self.visible.pattern_count());
        self.visible.contains(key)
    }
}

impl QueryProgress {
    /// Answers a query at once.
    pub(super) fn run_to_completion<T>(
        mut query: impl FnMut(&mut Self, &mut ReadBudget) -> Poll<T>,
    ) -> T {
        let mut progress = Self::default();
        ReadBudget::run_to_completion(|budget| query(&mut progress, budget))
    }
}
