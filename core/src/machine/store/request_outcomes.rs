//! The outcomes of requests with keys, from which retries are answered.

use super::zone_quota_usage::ZoneCounts;
use crate::base::collections::hash_index::NameHasher;
use crate::base::collections::named_table::NamedTable;
use crate::base::collections::record_table::Ref;
use crate::base::ids::{RequestId, ZoneId};
use crate::base::time::ClusterTime;
use crate::machine::integrity::audit::{AuditResult, ensure};
use crate::machine::store::records::{KeyedRequest, RequestOutcome};
use alloc::vec::Vec;

/// The requests with keys that are remembered, in all zones.
#[derive(Debug, Default)]
pub(in crate::machine) struct RequestOutcomes {
    table: NamedTable<KeyedRequest>,
    /// The number of requests that no grant or ticket needs any more.
    answers: ZoneCounts,
}

tables!(RequestOutcomes in requests: NamedTable<KeyedRequest> { KeyedRequest in table });

fn is_expiry_scheduled(request: &KeyedRequest) -> bool {
    request.forget_at < ClusterTime::MAX
}

impl RequestOutcomes {
    pub(crate) fn new(hasher: NameHasher) -> Self {
        let (table, answers) = (NamedTable::new(hasher), ZoneCounts::default());
        Self { table, answers }
    }

    pub(crate) fn reserve(&mut self, requests: usize) {
        self.table.reserve(requests);
    }

    /// The number of a zone's remembered requests whose grant or ticket has ended.
    pub(crate) fn expiring_count_in(&self, zone: ZoneId) -> usize {
        self.answers.get(zone)
    }

    /// Remembers a request that is being decided.
    pub(crate) fn insert(&mut self, zone: ZoneId, id: RequestId, hash: u64) -> Ref<KeyedRequest> {
        self.table.insert(KeyedRequest {
            zone,
            id,
            hash,
            outcome: RequestOutcome::Undecided,
            forget_at: ClusterTime::MAX,
        })
    }

    pub(crate) fn outcome_mut(&mut self, at: Ref<KeyedRequest>) -> &mut RequestOutcome {
        &mut self.table.at_mut(at).outcome
    }

    /// Sets when a request is forgotten, because no grant or ticket needs it any more.
    pub(crate) fn set_expiry(&mut self, at: Ref<KeyedRequest>, forget_at: ClusterTime) {
        let request = self.table.at_mut(at);
        request.forget_at = forget_at;
        self.answers.add(request.zone, 1);
        self.table.set_timer(at);
    }

    /// Forgets a request, because its time is over.
    pub(crate) fn remove_expired(&mut self, at: Ref<KeyedRequest>) {
        self.answers.subtract(self.table.remove(at).zone, 1);
    }

    fn expiring_requests(&self) -> impl Iterator<Item = (Ref<KeyedRequest>, &KeyedRequest)> {
        self.table
            .iter()
            .filter(|(_, request)| is_expiry_scheduled(request))
    }

    /// Builds index, timers and counts, after a snapshot was read.
    pub(crate) fn rebuild(&mut self) -> AuditResult {
        let finals: Vec<Ref<KeyedRequest>> = self.expiring_requests().map(|(at, _)| at).collect();
        for at in finals {
            self.set_expiry(at, self.table.at(at).forget_at);
        }
        ensure(self.table.rebuild_index(), "a request is found by its key")
    }

    /// Checks index, timers and counts.
    pub(crate) fn audit(&self) -> AuditResult {
        let zones = self
            .expiring_requests()
            .map(|(_, request)| (request.zone, 1));
        ensure(
            self.answers.matches_sums(zones),
            "zones count their remembered answers",
        )?;
        ensure(
            self.table.is_consistent(is_expiry_scheduled),
            "a request is found, and forgotten in time",
        )
    }
}
