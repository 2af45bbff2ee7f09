//! The outcomes of requests with keys, from which retries are answered.

use super::zone_quota_usage::ZoneCounts;
use crate::base::collections::hash_index::NameHasher;
use crate::base::collections::named_table::NamedTable;
use crate::base::collections::record_table::Ref;
use crate::base::ids::{RequestId, ZoneId};
use crate::base::time::ClusterTime;
use crate::machine::delivery::booking::BookingName;
use crate::machine::integrity::audit::{AuditResult, ensure};
use crate::machine::store::records::{KeyedRequest, RequestOutcome};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// The requests with keys that are remembered, in all zones.
#[derive(Debug, Default)]
pub(in crate::machine) struct RequestOutcomes {
    table: NamedTable<KeyedRequest>,
    /// The number of requests that no grant or ticket needs any more.
    answers: ZoneCounts,
    bookings: BTreeMap<BookingName, Ref<KeyedRequest>>,
}

tables!(RequestOutcomes in requests: NamedTable<KeyedRequest> { KeyedRequest in table });

fn is_expiry_scheduled(request: &KeyedRequest) -> bool {
    request.forget_at < ClusterTime::MAX
}

impl RequestOutcomes {
    pub(crate) fn new(hasher: NameHasher) -> Self {
        Self {
            table: NamedTable::new(hasher),
            ..Self::default()
        }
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
            booking: None,
            is_token_unissued: false,
        })
    }

    pub(crate) fn find_booking(&self, name: &BookingName) -> Option<&KeyedRequest> {
        self.bookings.get(name).map(|at| self.table.at(*at))
    }

    pub(crate) fn has_bookings_in(&self, zone: ZoneId) -> bool {
        let first = BookingName {
            zone,
            ..BookingName::default()
        };
        self.bookings
            .range(first..)
            .next()
            .is_some_and(|(name, _)| name.zone == zone)
    }

    /// Lets a request be found as this booking, instead of an earlier one.
    pub(crate) fn set_booking(&mut self, at: Ref<KeyedRequest>, name: BookingName) {
        if let Some(earlier) = self.bookings.insert(name.clone(), at) {
            self.table.at_mut(earlier).booking = None;
        }
        self.table.at_mut(at).booking = Some(name.into());
    }

    pub(crate) fn set_token_unissued(&mut self, at: Ref<KeyedRequest>, is_unissued: bool) {
        self.table.at_mut(at).is_token_unissued = is_unissued;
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
        let request = self.table.remove(at);
        self.answers.subtract(request.zone, 1);
        if let Some(name) = request.booking {
            self.bookings.remove(&name);
        }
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
        for (at, request) in self.table.iter() {
            let other = request
                .booking
                .as_deref()
                .and_then(|booking| self.bookings.insert(booking.clone(), at));
            ensure(other.is_none(), "a booking has one request")?;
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
