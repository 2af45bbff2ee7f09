//! Clients that rely on a booking, an adoption, taints and a rate. Each must outlast moves, and restores
//! of later backups.

use super::{Client, Replied, lock_key};
use crate::Nanos;
use crate::groups::LOAD_END;
use crate::groups::tasks::Simulation;
use crate::run::coverage::Mark;
use crate::scenario::{MS, SECOND};
use bytes::Bytes;
use tenure_core::base::ids::{ClusterId, ZoneId};
use tenure_core::base::limits::LEASE_MS_MAX;
use tenure_core::node::input::{ClientRequest, Query, Verify};
use tenure_core::node::output::{QueryResult, Reply, Verification};
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::{Acquire, Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::key::{Key, Value};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::tag_edit::TagEdit;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::Group;

const OWNER: Bytes = Bytes::from_static(b"ann");
pub(super) const LONG_LEASE: Lifetime = Lifetime::Lease {
    ttl_ms: LEASE_MS_MAX,
};
/// Longer than any run.
pub(super) const HOUR_MS: u64 = 3_600_000;

pub(in crate::groups) fn share_environments(sim: &Simulation, zone: ZoneId) {
    for role in 0..4 {
        let mut client = Client::new(sim.clone(), zone);
        sim.spawn_awaited(async move {
            match role {
                0 => client.keep_booking().await,
                1 => client.hand_over_lease().await,
                2 => client.keep_frozen().await,
                _ => client.exhaust_rate().await,
            };
        });
    }
}

fn one_taint(name: &str) -> Tags {
    Tags::of(&[(name, Value::U8(1))]).expect("this is a pair")
}

impl Client {
    /// `None` when the load has ended.
    pub(super) async fn pause(&self) -> Option<()> {
        self.sim.sleep(self.sim.draw(200 * MS, 2 * SECOND)).await;
        (self.sim.now() < LOAD_END).then_some(())
    }

    pub(super) async fn claim_now(&mut self, parts: LockSet) -> Option<Replied> {
        let claim = ClientRequest::Acquire(Acquire::of(parts, LONG_LEASE));
        self.send(self.new_key(), claim).await
    }

    pub(super) async fn read(&mut self, query: Query) -> Option<Replied> {
        self.send(RetryIdentity::None, ClientRequest::Read(query))
            .await
    }

    pub(super) fn answering_cluster(&self) -> Option<ClusterId> {
        self.sim.world().servers[self.server].cluster()
    }

    /// Checks a reply that follows from what was acknowledged at `since`, unless a restore went back further.
    fn check_kept(&self, since: Nanos, holds: bool, property: &'static str, replied: &Replied) {
        let mut world = self.sim.world();
        let may_be_lost = world.checks.restores.values().any(|at| *at <= since);
        world.errors.check(holds || may_be_lost, property, || {
            format!("zone {}: {:?}", self.zone, replied.reply)
        });
    }

    async fn keep_booking(&mut self) -> Option<()> {
        const PROPERTY: &str = "a booking outlasts moves and restores";
        let key = lock_key("booked");
        let parts = LockSet::one(key.clone(), Mode::Exclusive);
        let booking = ClientRequest::Acquire(Acquire {
            owner: Some(OWNER),
            ..Acquire::of(parts, LONG_LEASE)
        });
        let fence = self.send(self.new_key(), booking).await?.grant()?.0.fence;
        let since = self.sim.now();
        let origin = self.answering_cluster();
        loop {
            self.pause().await?;
            let verified = self
                .read(Query::Verify(Verify::fence(key.clone(), fence)))
                .await?;
            let is_long = matches!(&verified.reply, Reply::Read(_, QueryResult::Verdict(Verification { verdict, .. }))
                if verdict.held.iter().any(|it| it.remaining_ms > Some(LEASE_MS_MAX - HOUR_MS)));
            self.check_kept(since, is_long, PROPERTY, &verified);
            let found = self
                .read(Query::OwnedGrant {
                    key: key.clone(),
                    owner: OWNER,
                })
                .await?;
            let proof = match &found.reply {
                Reply::Read(_, QueryResult::OwnedGrant(proof)) => {
                    proof.clone().filter(|it| it.fence == fence)
                }
                _ => None,
            };
            self.check_kept(since, proof.is_some(), PROPERTY, &found);
            let renew = ClientRequest::Renew {
                proof: proof?,
                ttl_ms: None,
            };
            let renewed = self.send(RetryIdentity::None, renew).await?;
            let is_long = matches!(
                renewed.answer()?,
                Answer::Renewed {
                    ttl_ms: LEASE_MS_MAX,
                    ..
                }
            );
            self.check_kept(since, is_long, PROPERTY, &renewed);
            if let Some(cluster) = self.answering_cluster().filter(|it| Some(*it) != origin) {
                let mut world = self.sim.world();
                let is_restored = world.checks.restores.contains_key(&cluster);
                world.marks.hit_if(is_restored, Mark::BookingRestored);
                world.marks.hit_if(!is_restored, Mark::BookingMoved);
            }
        }
    }

    async fn hand_over_lease(&mut self) -> Option<()> {
        const PROPERTY: &str = "a token has one adopter across groups";
        let parts = LockSet::one(lock_key("adopted"), Mode::Exclusive);
        let mut proof = self.claim_now(parts).await?.grant()?.1;
        let mut since = self.sim.now();
        loop {
            let old = proof.fence;
            let adopt = ClientRequest::Adopt { proof };
            let first = self.send(self.new_key(), adopt.clone()).await?;
            let is_adopted = first.grant().is_some_and(|(it, _)| it.fence > old);
            self.check_kept(since, is_adopted, PROPERTY, &first);
            proof = first.grant()?.1;
            since = self.sim.now();
            self.pause().await?;
            let second = self.send(self.new_key(), adopt).await?;
            self.check_kept(since, second.grant().is_none(), PROPERTY, &second);
        }
    }

    /// Writes one taint of a prefix and sets one by name. Further edits of another name keep both.
    async fn keep_frozen(&mut self) -> Option<()> {
        let prefix = Key::for_path_prefix("frozen/").expect("this is a short prefix");
        let write = ClientRequest::TaintPrefix {
            prefix: prefix.clone(),
            taints: one_taint("night"),
        };
        let set = |name| ClientRequest::EditTags {
            edit: TagEdit::taints(prefix.clone(), one_taint(name)),
        };
        self.send(self.new_key(), write).await?;
        self.send(self.new_key(), set("freeze")).await?;
        let since = self.sim.now();
        loop {
            self.pause().await?;
            self.send(self.new_key(), set("audit")).await?;
            let claimed = self
                .claim_now(LockSet::one(lock_key("frozen/a"), Mode::Shared))
                .await?;
            let has_both = |taints: &Tags| {
                ["night", "freeze"]
                    .iter()
                    .all(|it| taints.tolerate(one_taint(it).as_bytes()))
            };
            let is_frozen = matches!(claimed.answer()?, Answer::Refused(Refusal::Tainted { taints }) if has_both(taints));
            self.check_kept(
                since,
                is_frozen,
                "taints outlast moves and restores",
                &claimed,
            );
        }
    }

    async fn exhaust_rate(&mut self) -> Option<()> {
        let rate = ClientRequest::SetRateLimit {
            name: "starts".into(),
            group: Group::from_text("team").expect("this is a group"),
            max: Some(1),
            period_ms: HOUR_MS,
        };
        self.send(self.new_key(), rate).await?;
        let pairs = Key::from_pairs(&[("team", Value::U8(1))]).expect("this is a pair");
        let parts = LockSet::one(pairs.limited(1).expect("this is a short key"), Mode::Shared);
        let proof = self.claim_now(parts.clone()).await?.grant()?.1;
        let since = self.sim.now();
        self.send(self.new_key(), ClientRequest::release(proof))
            .await?;
        loop {
            self.pause().await?;
            let claimed = self.claim_now(parts.clone()).await?;
            let is_limited = matches!(claimed.answer()?, Answer::Refused(Refusal::Limited { .. }));
            self.check_kept(
                since,
                is_limited,
                "a rate outlasts moves and restores",
                &claimed,
            );
        }
    }
}
