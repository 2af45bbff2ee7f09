//! The outcomes of requests with keys, from which retries are answered.

use super::per_zone::PerZone;
use crate::base::ids::{RequestId, ZoneId};
use crate::base::time::ClusterTime;
use crate::collections::hash_index::Hasher;
use crate::collections::named_table::NamedTable;
use crate::collections::table::Ref;
use crate::machine::integrity::audit::{Checked, must};
use crate::machine::store::records::{Outcome, Request};
use alloc::vec::Vec;

/// The requests with keys that are remembered, in all zones.
#[derive(Debug, Default)]
pub(in crate::machine) struct Requests {
    table: NamedTable<Request>,
    /// The number of requests that no grant or ticket needs any more.
    answers: PerZone,
}

tables!(Requests in requests: NamedTable<Request> { Request in table });

fn is_final(request: &Request) -> bool {
    request.forget_at < ClusterTime::MAX
}

impl Requests {
    pub(crate) fn new(hasher: Hasher) -> Self {
        let (table, answers) = (NamedTable::new(hasher), PerZone::default());
        Self { table, answers }
    }

    pub(crate) fn reserve(&mut self, requests: usize) {
        self.table.reserve(requests);
    }

    /// The number of a zone's remembered requests whose grant or ticket has ended.
    pub(crate) fn answers_in(&self, zone: ZoneId) -> usize {
        self.answers.of(zone)
    }

    /// Remembers a request that is being decided.
    pub(crate) fn insert(&mut self, zone: ZoneId, id: RequestId, hash: u64) -> Ref<Request> {
        self.table.insert(Request {
            zone,
            id,
            hash,
            outcome: Outcome::Open,
            forget_at: ClusterTime::MAX,
        })
    }

    pub(crate) fn outcome_mut(&mut self, at: Ref<Request>) -> &mut Outcome {
        &mut self.table.at_mut(at).outcome
    }

    /// Sets when a request is forgotten, because no grant or ticket needs it any more.
    pub(crate) fn keep_until(&mut self, at: Ref<Request>, forget_at: ClusterTime) {
        let request = self.table.at_mut(at);
        request.forget_at = forget_at;
        self.answers.add(request.zone, 1);
        self.table.set_timer(at);
    }

    /// Forgets a request, because its time is over.
    pub(crate) fn forget(&mut self, at: Ref<Request>) {
        self.answers.subtract(self.table.remove(at).zone, 1);
    }

    fn finals(&self) -> impl Iterator<Item = (Ref<Request>, &Request)> {
        self.table.iter().filter(|(_, request)| is_final(request))
    }

    /// Builds index, timers and counts, after a snapshot was read.
    pub(crate) fn rebuild(&mut self) -> Checked {
        let finals: Vec<Ref<Request>> = self.finals().map(|(at, _)| at).collect();
        for at in finals {
            self.keep_until(at, self.table.at(at).forget_at);
        }
        must(self.table.rebuild_index(), "a request is found by its key")
    }

    /// Checks index, timers and counts.
    pub(crate) fn audit(&self) -> Checked {
        let zones = self.finals().map(|(_, request)| (request.zone, 1));
        must(
            self.answers.counts(zones),
            "zones count their remembered answers",
        )?;
        must(
            self.table.is_sound(is_final),
            "a request is found, and forgotten in time",
        )
    }
}
