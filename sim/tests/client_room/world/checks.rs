//! Compares what programs believe with each other, and with the state of the servers.

use super::super::user::{keys, queue};
use super::{MS, World};
use bytes::Bytes;
use std::collections::BTreeSet;
use tenure_core::base::ids::{Fence, ZoneId};
use tenure_core::config::PermittedLocks;
use tenure_core::machine::Machine;
use tenure_core::protocol::key::Key;
use tenure_core::query::{ItemQuery, Paging, inspect_lock, list_queue_items, verify_fence};

const ZONE: ZoneId = ZoneId::new(0);

impl World {
    /// The state of the server that has applied the most.
    fn machine(&self) -> &Machine {
        let machines = self.servers.iter().map(|server| server.node.view().machine);
        let machine = machines.max_by_key(|machine| machine.applied());
        machine.expect("there are servers")
    }

    /// Checks that at most one task believes in a lock, and no longer than its lease lasts.
    pub(super) fn check_validity(&self, key: &Key) {
        let of_users = self
            .users
            .iter()
            .map(|user| user.valid_grants(key, self.now));
        let beliefs: Vec<(Fence, u64)> = of_users.flatten().collect();
        let now_ms = self.now / MS;
        assert!(
            beliefs.len() < 2,
            "at {now_ms} ms: {key} is believed in under {beliefs:?}"
        );
        let machine = self.machine();
        for (fence, until) in beliefs {
            let holder = verify_fence(machine, ZONE, key, fence, machine.stamp()).held;
            let holder = holder.unwrap_or_else(|| panic!("at {now_ms} ms: {fence} has ended"));
            if let (None, Some(left_ms)) = (holder.session, holder.remaining_ms) {
                let (until_ms, end_ms) = (until / MS, now_ms + left_ms + 2);
                assert!(
                    until_ms <= end_ms,
                    "at {now_ms} ms: {fence} is relied on until {until_ms}, and ends at {end_ms}"
                );
            }
        }
    }

    /// Checks the beliefs in all locks. A late request can end a lease without news to its holder.
    pub(super) fn check_all_validity(&self) {
        for key in keys() {
            self.check_validity(&key);
        }
    }

    /// The locks that are held.
    pub(super) fn held_locks(&self) -> Vec<String> {
        let machine = self.machine();
        let view = |key: Key| inspect_lock(machine, ZONE, &key, machine.stamp());
        let views = keys().into_iter().map(view);
        let held = views.filter(|view| !view.holders.is_empty());
        held.map(|view| format!("{view:?}")).collect()
    }

    /// The data that is in the queue more than once. Each push has its own.
    pub(super) fn pushed_twice(&self) -> Vec<Bytes> {
        let machine = self.machine();
        let all = ItemQuery {
            queue: queue(),
            state: None,
            paging: Paging::default(),
        };
        let rows =
            list_queue_items(machine, ZONE, &all, &PermittedLocks::ALL, machine.stamp()).rows;
        assert!(
            (1..all.paging.limit).contains(&rows.len()),
            "one page has all items"
        );
        let mut seen = BTreeSet::new();
        let data = rows.into_iter().map(|item| item.data);
        data.filter(|data| !seen.insert(data.clone())).collect()
    }
}
