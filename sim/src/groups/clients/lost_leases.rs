//! Holders that rely on their lease without renewing it, and so do not notice a restore that lacks it.

use super::{Client, Replied, lock_key};
use crate::groups::tasks::Simulation;
use crate::groups::{LOAD_END, ZONES};
use crate::hardware::clock::lease_validity_ns;
use crate::run::coverage::Mark;
use crate::scenario::MS;
use std::time::Duration;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::{Acquire, Lifetime, Mode};
use tenure_core::protocol::lock_set::LockSet;

/// Longer than most restores take, and short enough that clients see the end of the freeze.
const TTL_MS: u64 = 3_000;

/// Starts the holders, and has all restores freeze for their ttl.
pub(in crate::groups) fn outlive_restores(sim: &Simulation) {
    sim.world().restore_freeze = Duration::from_millis(TTL_MS);
    for zone in ZONES {
        for delay_ms in [1, TTL_MS / 2] {
            let mut client = Client::new(sim.clone(), zone);
            sim.spawn_awaited(async move {
                client.sim.sleep(delay_ms * MS).await;
                while client.sim.now() < LOAD_END {
                    client.hold_and_compete().await;
                }
            });
        }
    }
}

impl Client {
    async fn pause_and_claim(&mut self, lock: &str) -> Option<Replied> {
        self.sim.sleep(self.sim.draw(100 * MS, 500 * MS)).await;
        let parts = LockSet::one(lock_key(lock), Mode::Exclusive);
        let claim = Acquire::of(parts, Lifetime::Lease { ttl_ms: TTL_MS });
        self.send(self.new_key(), ClientRequest::Acquire(claim))
            .await
    }

    async fn hold_and_compete(&mut self) -> Option<()> {
        let lock = format!("unrenewed/{}", self.sim.world().next_number());
        let held = self.pause_and_claim(&lock).await?;
        let until = held.sent + lease_validity_ns(held.grant()?.0.remaining_ms?);
        loop {
            let rival = self.pause_and_claim(&lock).await?;
            if self.sim.now() >= until {
                return None;
            }
            let is_frozen = matches!(
                rival.answer(),
                Some(Answer::Refused(
                    Refusal::ZoneClosed | Refusal::RestoreFreeze { .. }
                ))
            );
            let mut world = self.sim.world();
            world.marks.hit_if(is_frozen, Mark::LeaseOutlivedRestore);
            let property = "a restore with a freeze gives no second holder";
            let detail = || format!("zone {}: {lock}", self.zone);
            world
                .errors
                .check(rival.grant().is_none(), property, detail);
        }
    }
}
