//! The claims with an `Idempotency-Key` that wait at this server.
//!
//! A proxy may keep a request open after its client has left it. So each claim has one open attempt
//! here, and a newer one replaces it.
//!
//! A client that was told to ask again has no open request for a moment. Its call is parked meanwhile:
//! the node still has a caller, so no other claim passes this one, and the next attempt continues
//! without an entry in the log. If none comes, the call is dropped like that of a client that has
//! disconnected. The way of `async=true` would instead keep the lock for 5 s for each dead client.

use crate::state::node_gateway::Call;
use crate::state::wait_pace::WaitPace;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::ids::{RequestId, Slot, TicketId, ZoneId};
use tenure_core::base::limits::{ANSWER_MS, OFFER_MS};
use tenure_core::config::Identity;
use tenure_core::protocol::command::Acquire;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_rt::sync::oneshot;
use tenure_rt::{clock, lock, spawn};

/// How long a parked call waits for the next attempt. It ends before an offer does, or the log would
/// take this server for unresponsive.
pub(crate) const PARKING_TIME: Duration = Duration::from_millis(OFFER_MS - ANSWER_MS);

/// What all attempts of a claim have in common. Other users may have the same key.
#[derive(Clone, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct WaitId {
    zone: ZoneId,
    key: RequestId,
    identity: Identity,
}

impl WaitId {
    pub(crate) const fn new(zone: ZoneId, key: RequestId, identity: Identity) -> Self {
        Self {
            zone,
            key,
            identity,
        }
    }
}

/// A claim, without what differs between attempts.
#[derive(PartialEq)]
pub(crate) struct ClaimContent {
    claim: Acquire,
}

impl ClaimContent {
    pub(crate) fn new(claim: &Acquire) -> Box<Self> {
        let mut claim = Acquire {
            wait_ms: 0,
            any: claim.any.map(|_| 0),
            ..claim.clone()
        };
        // Each attempt may find other locks of a large pool, so one name stands for them.
        if let Some(Ok(key)) = claim.search_hash.map(|_| Key::from_path("pool")) {
            claim.parts = LockSet::one(key, claim.parts.first().mode);
        }
        Box::new(Self { claim })
    }
}

/// The call of a claim that waits, and what the node has last said about it.
pub(crate) struct WaitingCall {
    pub(crate) call: Call,
    pub(crate) ticket: TicketId,
    pub(crate) position: Option<u64>,
    pub(crate) slot: Slot,
    pub(crate) pace: WaitPace,
    /// The `ask_again` that the client was last advised to send, in milliseconds.
    pub(crate) suggested_ms: Option<u64>,
}

impl WaitingCall {
    pub(crate) fn new(call: Call, ticket: TicketId, position: u64, slot: Slot) -> Self {
        Self {
            call,
            ticket,
            position: Some(position),
            slot,
            pace: WaitPace::new(position, clock::now()),
            suggested_ms: None,
        }
    }
}

#[derive(Clone, Default)]
pub(crate) struct OpenWaits(Arc<Mutex<Table>>);

#[derive(Default)]
struct Table {
    attempt_count: u64,
    entries: BTreeMap<WaitId, Entry>,
}

/// The newest attempt of a claim.
struct Entry {
    number: u64,
    /// Dropping it tells the attempt that it is replaced.
    _replaced: oneshot::Sender<()>,
    parked: Option<ParkedCall>,
}

struct ParkedCall {
    waiting: WaitingCall,
    /// `None` if the next attempt must go through the log.
    content: Option<Box<ClaimContent>>,
}

impl OpenWaits {
    /// Takes the parked call of this claim. A different claim with the same key gets none. Neither does
    /// one whose wait has ended meanwhile: only the log knows whether its grant still holds.
    pub(crate) fn resume(&self, id: &WaitId, content: &ClaimContent) -> Option<WaitingCall> {
        let mut table = lock(&self.0);
        let parked = &mut table.entries.get_mut(id)?.parked;
        let parked = parked.take_if(|parked| {
            parked.content.as_deref() == Some(content) && !parked.waiting.call.has_reply()
        })?;
        Some(parked.waiting)
    }

    /// Replaces the earlier attempt of a claim. The node must have a caller for the new one already.
    pub(crate) fn begin_attempt(&self, id: WaitId) -> Attempt {
        let (sender, replaced) = oneshot::channel();
        let mut table = lock(&self.0);
        table.attempt_count += 1;
        let number = table.attempt_count;
        let entry = Entry {
            number,
            _replaced: sender,
            parked: None,
        };
        table.entries.insert(id.clone(), entry);
        Attempt {
            waits: self.clone(),
            id,
            number,
            replaced,
        }
    }

    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.0).entries.is_empty()
    }
}

/// One attempt of a claim. Dropping it also drops its parked call.
pub(crate) struct Attempt {
    waits: OpenWaits,
    id: WaitId,
    number: u64,
    replaced: oneshot::Receiver<()>,
}

impl Attempt {
    pub(crate) async fn wait_until_replaced(&mut self) {
        drop((&mut self.replaced).await);
    }

    /// Keeps the call for the next attempt, unless that has begun.
    pub(crate) fn park(mut self, waiting: WaitingCall, content: Option<Box<ClaimContent>>) {
        let mut table = lock(&self.waits.0);
        let entry = table.entries.get_mut(&self.id);
        let Some(entry) = entry.filter(|entry| entry.number == self.number) else {
            return;
        };
        entry.parked = Some(ParkedCall { waiting, content });
        drop(table);
        drop(spawn(async move {
            clock::timeout(PARKING_TIME, self.wait_until_replaced()).await;
        }));
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        let entries = &mut lock(&self.waits.0).entries;
        if entries
            .get(&self.id)
            .is_some_and(|entry| entry.number == self.number)
        {
            entries.remove(&self.id);
        }
    }
}
