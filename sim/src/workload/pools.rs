//! A client that searches a pool, and claims some of the locks that it finds.

use super::claim_options::ChosenLocks;
use super::operation::{Op, OpKind};
use super::{Client, ClientContext};
use crate::check::log_replay::{POOL_LABEL, PoolAnswer};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Fence, Slot};
use tenure_core::base::limits::LEASE_MS_MAX;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::protocol::command::{Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::lock_set::{LockSet, Part};
use tenure_core::query::{Page, PoolSearch, Selector};

pub(super) const LONG_LEASE: Lifetime = Lifetime::Lease {
    ttl_ms: LEASE_MS_MAX,
};
pub(super) const SEARCH_HASH: u64 = 1;
const COUNT_MAX: usize = 3;
/// With a tiny budget for reads, a server finishes three searches a second. More would pile up beyond the end of a run.
const OPEN_SEARCHES_MAX: usize = 2;

/// A server below level 5 drops the hash, and knows a retry only by its candidates.
pub(super) fn keeps_search_hashes(scene: &ClientContext<'_>) -> bool {
    scene.checkers.replay.first_level() >= Level::VERSION_0_4
}

impl Op {
    /// Every other attempt of a claim for a pool lacks a candidate, as if it followed a new search.
    pub(super) fn vary_candidates(&mut self, scene: &ClientContext<'_>) {
        if let OpKind::Acquire(first) = &self.kind
            && let ClientRequest::Acquire(next) = &mut self.request.body
            && first.search_hash.is_some()
            && keeps_search_hashes(scene)
            && first.parts.count() > first.wanted_count()
        {
            let kept = first
                .parts
                .iter()
                .skip(usize::from(self.sent.is_multiple_of(2)));
            next.parts = LockSet::new(kept.cloned().collect()).expect("a candidate is left");
        }
    }
}

impl Client {
    pub(super) fn start_pool_action(&mut self, scene: &mut ClientContext<'_>) {
        self.fill_pool(scene);
        if self.knobs.sends_selectors && self.rand.chance(900_000) {
            return self.start_device_action(scene);
        }
        match self.rand.below(100) {
            0..8 => self.edit_labels(scene),
            8..22 => {
                let key = self.random_lock_key();
                self.edit_taints(key, false, scene);
            }
            22..28 => self.edit_prefix_taints(scene),
            28..60 if self.knobs.work_ppm > 0 => self.use_overridden_rate(scene),
            85.. if self.knobs.passes_gates => self.pass_gate(scene),
            _ => self.search_pool(scene),
        }
    }

    fn pass_gate(&mut self, scene: &mut ClientContext<'_>) {
        let request = ClientRequest::Pass {
            key: self.random_lock_key(),
            fence: Some(Fence::new(self.rand.range(1, 9))),
        };
        let name = RetryIdentity::Key(self.next_request_id());
        self.start_operation(OpKind::Write, name, request, scene);
    }

    fn search_pool(&mut self, scene: &mut ClientContext<'_>) {
        let searches = self
            .ops
            .values()
            .filter(|it| matches!(it.request.body, ClientRequest::Read(Query::Pool(_))));
        if searches.count() >= OPEN_SEARCHES_MAX {
            return;
        }
        let labels = Selector::parse(&format!(r#"{POOL_LABEL} = "phone""#));
        let search = PoolSearch {
            labels: Some(labels.expect("this is a selector")),
            tolerates: self.tolerated_taints(),
            prefers_first: self.rand.chance(500_000),
            seed: self.rand.next_u64(),
            ..PoolSearch::default()
        };
        let request = ClientRequest::Read(Query::Pool(Box::new(search)));
        self.start_operation(OpKind::Inspect, RetryIdentity::None, request, scene);
    }

    pub(super) fn on_pool_page(
        &mut self,
        page: &Page,
        began: Slot,
        ended: Slot,
        scene: &mut ClientContext<'_>,
    ) {
        let answer = PoolAnswer {
            page,
            user: &String::from_utf8_lossy(&self.user),
            tolerated: &self.tolerated_taints(),
            began,
            ended,
        };
        let checkers = &mut *scene.checkers;
        checkers
            .replay
            .check_pool_answer(&answer, &mut checkers.errors, scene.marks);
        let lacks_session = self.naming == super::RequestNaming::Session && self.session.is_none();
        if !scene.draining && !lacks_session {
            self.claim_random_locks(|client| client.random_pool_claim(page), scene);
        }
    }

    fn random_pool_claim(&mut self, page: &Page) -> Option<ChosenLocks> {
        let mode = self.random_element(&[Mode::Exclusive, Mode::Exclusive, Mode::Shared]);
        let keys = page.locks.iter().map(|it| it.key.clone());
        let unused = keys.filter(|key| !self.is_holding_or_claiming(key));
        let parts = LockSet::new(unused.map(|key| Part { key, mode }).collect()).ok()?;
        let count = 1 + self.rand.index(parts.count().min(COUNT_MAX)) as u8;
        Some(ChosenLocks {
            parts,
            count: (count > 1).then_some(count),
            search_hash: Some(SEARCH_HASH),
            pool: None,
        })
    }

    /// Sometimes uses the key of a granted claim again, for another count or search.
    pub(super) fn maybe_reuse_key(&mut self, op: &Op, scene: &mut ClientContext<'_>) {
        if let OpKind::Acquire(granted) = &op.kind
            && granted.search_hash.is_some()
            && keeps_search_hashes(scene)
            && matches!(granted.life, Lifetime::Lease { .. })
            && matches!(op.request.client, RetryIdentity::Key(_))
            && self.rand.chance(300_000)
        {
            let mut claim = granted.clone();
            match claim.wanted_count() {
                1 => claim.search_hash = Some(SEARCH_HASH + 1),
                _ => claim.count = None,
            }
            let request = ClientRequest::Acquire(claim);
            self.start_operation(OpKind::ReuseKey, op.request.client, request, scene);
        }
    }
}
