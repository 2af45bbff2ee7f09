//! What a host needs to share a round among requests.

use super::{ClientRequest, Request, WatchTarget};
use crate::base::collections::fair_queue::Lane;

/// Checking a signature takes as long as this many plain requests.
const SIGNATURE_COST: usize = 16;
/// The keys of a claim that take as long as a plain request.
const KEYS_A_UNIT: usize = 8;

impl Request {
    /// What it takes to refuse or to end a search: its selector and the rows that it has found are freed.
    pub const SEARCH_COST: usize = 8;

    /// The lane in which the request waits for the node.
    pub const fn lane(&self) -> Lane {
        let is_renewal = matches!(
            self.body,
            ClientRequest::Renew { .. } | ClientRequest::KeepAlive { .. }
        );
        Lane::new(self.zone, is_renewal)
    }

    /// Whether the request reads a list or watches events. Both may have a large selector.
    pub const fn is_search(&self) -> bool {
        if let ClientRequest::Read(query) | ClientRequest::Stale(query) = &self.body {
            return query.is_list();
        }
        matches!(&self.body, ClientRequest::Watch(watch) if matches!(watch.what, WatchTarget::Locks(_)))
    }

    /// What it takes to check and propose the request. A plain one costs 1. Queries have a budget in
    /// the node.
    pub fn cost(&self) -> usize {
        if self.is_search() {
            return Self::SEARCH_COST;
        }
        let request = self.body.inner();
        let is_signed = self.claimant.is_some()
            || request
                .proof()
                .is_some_and(|(proof, _)| proof.bound.is_some())
            || matches!(request, ClientRequest::Convert(convert) if convert.bound.is_some())
            || matches!(request, ClientRequest::Write { proof: Some(proof), .. } if proof.bound.is_some());
        let keys = if let ClientRequest::Acquire(acquire) = request {
            acquire.parts.count()
        } else {
            0
        };
        1 + keys / KEYS_A_UNIT + usize::from(is_signed) * SIGNATURE_COST
    }
}
