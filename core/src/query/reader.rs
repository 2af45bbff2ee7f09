//! A query that visits many records, and continues in later slices.

use super::page_search::Selection;
use crate::base::ids::{Fence, SessionId, ZoneId};
use crate::base::time::ClusterTime;
use crate::config::Reach;
use crate::machine::limit::LimitUse;
use crate::machine::work_queue::ChannelScan;
use crate::machine::{DryRun, EventSearch, HolderSearches, Machine, ReadBudget};
use crate::protocol::command::Command;
use alloc::string::String;
use alloc::vec::Vec;
use core::task::Poll;

/// The state that a slice reads, and for which reader.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    pub(crate) machine: &'a Machine,
    pub(crate) zone: ZoneId,
    /// The locks that the reader may see. It must be the same in all slices.
    pub(crate) sight: &'a Reach<'a>,
    /// The agreed time from which remaining times are counted.
    pub(crate) now: ClusterTime,
}

/// How far one query has come. Each kind of query uses its own parts.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    pub(super) by_key: Selection<Vec<u8>>,
    pub(super) by_name: Selection<String>,
    pub(super) by_number: Selection<u64>,
    pub(super) by_session: Selection<SessionId>,
    /// The last grant of a session that was visited.
    pub(super) grant: Option<(SessionId, Fence)>,
    /// A page of limits whose use is being counted, and whether more follow.
    pub(super) limits: Option<(LimitUse, bool)>,
    pub(super) events: Option<EventSearch>,
    pub(super) holders: HolderSearches,
    channels: Option<ChannelScan>,
}

impl<'a> Reader<'a> {
    pub(super) const fn new(
        machine: &'a Machine,
        zone: ZoneId,
        sight: &'a Reach<'a>,
        now: ClusterTime,
    ) -> Self {
        Self {
            machine,
            zone,
            sight,
            now,
        }
    }

    /// What would become of a command.
    pub(crate) fn dry_run(
        self,
        command: &Command,
        progress: &mut Progress,
        budget: &mut ReadBudget,
    ) -> Poll<DryRun> {
        self.machine
            .resume_dry_run(command, &mut progress.channels, budget)
    }
}

impl Progress {
    /// Answers a query at once.
    pub(super) fn at_once<T>(mut query: impl FnMut(&mut Self, &mut ReadBudget) -> Poll<T>) -> T {
        let mut progress = Self::default();
        ReadBudget::unlimited(|budget| query(&mut progress, budget))
    }
}
