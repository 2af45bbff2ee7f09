//! The results of the trait's methods.

use std::time::Duration;
use tenure_core::base::ids::{Fence, TicketId};
use tenure_core::base::token::TokenText;
use tenure_core::node::input::{Proof, Verify};
use tenure_core::protocol::answer::Blocker;
use tenure_core::protocol::command::{Lifetime, Mode};
use tenure_core::protocol::key::Key;
use tenure_core::query;

/// A lock that the caller holds.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Held {
    /// The proof of the grant, for any server and any process.
    pub proof: Proof,
    /// How long the lock lasts without a renewal. `None` means without limit.
    pub ttl: Option<Duration>,
}

impl Held {
    pub(crate) const fn new(proof: Proof, life: Lifetime) -> Self {
        let ttl = match life {
            Lifetime::Lease { ttl_ms } => Some(Duration::from_millis(ttl_ms)),
            Lifetime::Static | Lifetime::Fixed { .. } | Lifetime::Session => None,
        };
        Self { proof, ttl }
    }

    /// The key of the lock.
    pub const fn key(&self) -> &Key {
        &self.proof.key
    }

    /// The number to send to your storage with each write. It is greater than that of every earlier
    /// grant of this lock.
    pub const fn fence(&self) -> Fence {
        self.proof.fence
    }

    /// The secret that renews and releases the lock, as text.
    pub fn token(&self) -> TokenText {
        self.proof.text()
    }
}

impl From<&Held> for Verify {
    fn from(held: &Held) -> Self {
        Self::from(held.proof.clone())
    }
}

/// The state of a lock.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Lock {
    /// The holders, at most the first hundred. Empty if the lock is free.
    pub holders: Vec<Holder>,
    /// The waiting clients in order, at most the first hundred.
    pub waiters: Vec<Waiter>,
    /// How many clients wait.
    pub waiting: u64,
}

impl Lock {
    /// Whether the holders or the queue differ. Remaining times are not compared.
    pub fn is_other(&self, seen: &Self) -> bool {
        let fences = |lock: &Self| -> Vec<(Fence, Mode)> {
            let holders = lock.holders.iter();
            holders.map(|holder| (holder.fence, holder.mode)).collect()
        };
        (fences(self), &self.waiters, self.waiting) != (fences(seen), &seen.waiters, seen.waiting)
    }
}

/// A holder of a lock.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Holder {
    /// The holder's name, for people.
    pub name: String,
    /// The fence of its grant.
    pub fence: Fence,
    /// The mode in which it holds the lock, or its permits.
    pub mode: Mode,
    /// The remaining time, on the cluster's clock. `None` if the grant has no limit, or in a
    /// refusal.
    pub remaining: Option<Duration>,
}

/// A waiting client.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Waiter {
    /// The client's name, for people.
    pub name: String,
    /// The ticket of its claim.
    pub ticket: TicketId,
}

/// The result of a check whether a grant holds.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Verdict {
    /// The grant, if it holds the lock.
    pub held: Option<Holder>,
    /// The highest fence that holds the lock. `None` if the lock is free.
    pub highest: Option<Fence>,
}

impl From<&query::LockView> for Lock {
    fn from(view: &query::LockView) -> Self {
        let waiter = |waiter: &query::WaiterView| Waiter {
            name: utf8_lossy(&waiter.holder),
            ticket: waiter.ticket,
        };
        Self {
            holders: view.holders.iter().map(Holder::from).collect(),
            waiters: view.waiters.iter().map(waiter).collect(),
            waiting: view.waiting,
        }
    }
}

impl From<&query::HolderView> for Holder {
    fn from(view: &query::HolderView) -> Self {
        Self {
            name: utf8_lossy(&view.holder),
            fence: view.fence,
            mode: view.mode,
            remaining: view.remaining_ms.map(Duration::from_millis),
        }
    }
}

impl From<&Blocker> for Holder {
    fn from(blocker: &Blocker) -> Self {
        Self {
            name: utf8_lossy(&blocker.holder),
            fence: blocker.fence,
            mode: blocker.mode,
            remaining: None,
        }
    }
}

impl From<&query::Verdict> for Verdict {
    fn from(verdict: &query::Verdict) -> Self {
        Self {
            held: verdict.held.as_ref().map(Holder::from),
            highest: verdict.highest,
        }
    }
}

fn utf8_lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
