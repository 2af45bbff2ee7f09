//! Clients that wait for pools, while their zone moves and its level rises.

use super::environments::{HOUR_MS, LONG_LEASE};
use super::{Client, Replied, lock_key};
use crate::groups::tasks::Simulation;
use crate::run::coverage::Mark;
use crate::scenario::MS;
use bytes::Bytes;
use std::collections::VecDeque;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{ClusterId, ZoneId};
use tenure_core::node::input::{ClientRequest, Proof, Query};
use tenure_core::node::output::{QueryResult, Reply};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Acquire, Mode};
use tenure_core::protocol::key::{Key, Value};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::pool::Pool;
use tenure_core::protocol::tag_edit::TagEdit;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::Selector;

const PHONE: &str = "phone";
const TABLET: &str = "tablet";
const CANDIDATES: u64 = 2;
const PHONES: u64 = 4;
const WAITING_BOOKINGS: usize = 3;
const KEEPS_TURN: &str = "a waiting booking keeps its pool and its turn";

struct WaitingBooking {
    owner: Bytes,
    queued_in: Option<ClusterId>,
}

pub(in crate::groups) fn share_devices(sim: &Simulation, zone: ZoneId) {
    let mut client = Client::new(sim.clone(), zone);
    sim.spawn_awaited(async move {
        client.serve_bookings().await;
    });
    let mut client = Client::new(sim.clone(), zone);
    sim.spawn_awaited(async move {
        client.wait_through_upgrade().await;
    });
}

fn device(kind: &str, number: u64) -> Key {
    lock_key(&format!("{kind}/{number}"))
}

fn pool_of(kind: &str) -> Option<Box<Pool>> {
    let labels = Selector::parse(&format!(r#"kind = "{kind}""#)).expect("this is a selector");
    Pool::with_labels(labels).map(Box::new)
}

fn pool_claim(kind: &str) -> Acquire {
    let candidates = Vec::from_iter((0..CANDIDATES).map(|it| device(kind, it)));
    let parts = LockSet::alike(candidates, Mode::Exclusive).expect("these are different locks");
    Acquire {
        any: Some(0),
        search_hash: Some(1),
        pool: pool_of(kind),
        wait_ms: HOUR_MS,
        ..Acquire::of(parts, LONG_LEASE)
    }
}

impl Client {
    /// Checks a reply, unless a group was lost: a restore ends waiting claims. `None` if it does not hold.
    fn require(&self, holds: bool, property: &'static str, replied: &Replied) -> Option<()> {
        let mut world = self.sim.world();
        let may_be_lost = world.checks.has_losses();
        world.errors.check(holds || may_be_lost, property, || {
            format!("zone {}: {:?}", self.zone, replied.reply)
        });
        (holds && !may_be_lost).then_some(())
    }

    /// Makes a pool whose devices are all held.
    async fn occupy_pool(&mut self, kind: &str, size: u64) -> Option<Vec<Proof>> {
        let labels = Tags::of(&[("kind", Value::String(kind.into()))]).expect("this is a pair");
        let mut proofs = Vec::new();
        for key in (0..size).map(|it| device(kind, it)) {
            let edit = TagEdit::labels(key.clone(), labels.clone());
            self.send(self.new_key(), ClientRequest::EditTags { edit })
                .await?;
            proofs.push(
                self.claim_now(LockSet::one(key, Mode::Exclusive))
                    .await?
                    .grant()?
                    .1,
            );
        }
        Some(proofs)
    }

    /// Releases one device after another. Each must go to the oldest booking, whether that named it or not.
    async fn serve_bookings(&mut self) -> Option<()> {
        let mut proofs = self.occupy_pool(PHONE, PHONES).await?;
        let mut waiting = VecDeque::new();
        loop {
            while waiting.len() < WAITING_BOOKINGS {
                waiting.push_back(self.queue_booking().await?);
            }
            self.pause().await?;
            let first = waiting.pop_front()?;
            if self.sim.chance(200_000) {
                let cancelled = self.cancel_booking(first.owner).await?;
                self.require(
                    matches!(cancelled.answer()?, Answer::Cancelled { .. }),
                    KEEPS_TURN,
                    &cancelled,
                )?;
            } else {
                let proof = proofs.swap_remove(self.sim.draw(0, PHONES - 1) as usize);
                proofs.push(self.pass_device(proof, first).await?);
            }
        }
    }

    async fn queue_booking(&mut self) -> Option<WaitingBooking> {
        let owner = Bytes::from(self.sim.world().next_number().to_string());
        let claim = Acquire {
            detached: true,
            owner: Some(owner.clone()),
            ..pool_claim(PHONE)
        };
        let queued = self
            .send(self.new_key(), ClientRequest::Acquire(claim))
            .await?;
        self.require(
            matches!(queued.answer()?, Answer::BookingQueued { .. }),
            KEEPS_TURN,
            &queued,
        )?;
        Some(WaitingBooking {
            owner,
            queued_in: self.answering_cluster(),
        })
    }

    async fn cancel_booking(&mut self, owner: Bytes) -> Option<Replied> {
        self.send(
            self.new_key(),
            ClientRequest::CancelBooking {
                owner,
                key: None,
                pool: pool_of(PHONE),
            },
        )
        .await
    }

    /// Releases a device, and returns the proof of the booking that gets it.
    async fn pass_device(&mut self, proof: Proof, next: WaitingBooking) -> Option<Proof> {
        let key = proof.key.clone();
        self.send(self.new_key(), ClientRequest::release(proof))
            .await?;
        // With a small budget, a later entry makes the grant.
        loop {
            let read = self.read(Query::Inspect { key: key.clone() }).await?;
            if matches!(&read.reply, Reply::Read(_, QueryResult::Lock(view)) if !view.holders.is_empty())
            {
                break;
            }
            self.sim.sleep(100 * MS).await;
        }
        let found = self
            .read(Query::OwnedGrant {
                key,
                owner: next.owner,
            })
            .await?;
        let proof = match &found.reply {
            Reply::Read(_, QueryResult::OwnedGrant(proof)) => proof.clone(),
            _ => None,
        };
        self.require(proof.is_some(), KEEPS_TURN, &found)?;
        let has_moved = self.answering_cluster() != next.queued_in;
        self.sim
            .world()
            .marks
            .hit_if(has_moved, Mark::WaitingBookingMoved);
        proof
    }

    /// The log has a claim without its selector, and after the upgrade a retry with it.
    async fn wait_through_upgrade(&mut self) -> Option<()> {
        const PROPERTY: &str = "a claim for a pool outlasts an upgrade";
        let proof = self.occupy_pool(TABLET, CANDIDATES).await?.pop()?;
        let key = proof.key.clone();
        let mut holder = Self::new(self.sim.clone(), self.zone);
        self.sim.spawn_awaited(async move {
            holder.release_after_upgrade(proof).await;
        });
        let is_early = self.sim.world().stored_level() < Level::LATEST;
        let replied = self
            .send(self.new_key(), ClientRequest::Acquire(pool_claim(TABLET)))
            .await?;
        self.require(
            replied.grant().is_some_and(|(it, _)| *it.key() == key),
            PROPERTY,
            &replied,
        )?;
        self.sim
            .world()
            .marks
            .hit_if(is_early, Mark::PoolClaimUpgraded);
        Some(())
    }

    async fn release_after_upgrade(&mut self, proof: Proof) {
        // This request fails, and is repeated, until the level has risen.
        self.cancel_booking(Bytes::from_static(b"unused")).await;
        self.pause().await;
        self.send(self.new_key(), ClientRequest::release(proof))
            .await;
    }
}
