//! Pools of locks, and their labels and taints.

use super::pick::{Pick, find_last_granted_in_pool};
use crate::client_handle::Client;
use crate::error::Error;
use crate::lock_request::LockRequest;
use crate::queries::{Seen, seen};
use tenure_core::base::ids::{Slot, Version};
use tenure_core::base::limits::CLAIM_KEYS_MAX;
use tenure_core::client::{ClientCall, Failed};
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::fitting_keys;
use tenure_core::protocol::tag_edit::TagEdit;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::{LockView, Page, PoolSearch, Selector};
use tenure_core::wire::client::{Rejection, ServerMessage};
use tenure_core::wire::codes;

/// The result of a [`TagEdit`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct EditedTags {
    /// The version of the lock's data.
    pub version: Version,
    /// All labels or taints before the change.
    pub old: Tags,
    /// All of them after it.
    pub new: Tags,
}

/// The locks that a claim for a pool names. From level 6 on, it may get another one.
#[derive(Default)]
pub(crate) struct Candidates {
    pub(crate) keys: Vec<Key>,
    pub(crate) tainted: Vec<Key>,
    /// For a round robin, if the pool may have more locks than these.
    pub(crate) last_granted: Option<Key>,
}

impl Candidates {
    fn new(mut locks: Vec<LockView>, tolerates: &Tags, last_granted: Option<Key>) -> Self {
        let is_tainted = |lock: &LockView| {
            let own = lock.card.iter().map(|metadata| &metadata.taints);
            let of_prefix = lock.tainted_prefix.iter().map(|prefix| &prefix.taints);
            own.chain(of_prefix)
                .any(|taints| !tolerates.tolerate(taints.as_bytes()))
        };
        // A server before version 0.4 lists the whole pool by name. Tainted locks must not displace others.
        if locks.len() > CLAIM_KEYS_MAX {
            locks.sort_by_key(is_tainted);
        }
        let tainted = locks.iter().filter(|lock| is_tainted(lock));
        Self {
            tainted: tainted.map(|lock| lock.key.clone()).collect(),
            keys: fitting_keys(locks.into_iter().map(|lock| lock.key)),
            last_granted,
        }
    }
}

/// Whether a search has found as many locks as a claim can name, so that the pool may have more.
fn is_full(page: &Page) -> bool {
    page.locks.len() == CLAIM_KEYS_MAX
}

fn too_few_locks(labels: &Selector, found: usize, wanted: u8, slot: Slot) -> Error {
    let text = match found {
        0 => format!("no lock that you may read has the labels {labels}"),
        _ => format!("the pool {labels} has only {found} of {wanted} locks"),
    };
    Error::Failed(Failed::Rejected(Rejection {
        code: codes::NOT_FOUND.number,
        retryable: false,
        outcome: codes::Outcome::NotApplied,
        hard: false,
        text,
        by: Vec::new(),
        slot: Some(slot),
    }))
}

impl Client {
    /// A request for any free lock with these labels, or for [several](LockRequest::count). It fails with
    /// `codes::NOT_FOUND` if too few locks have them. [`Guard::grant`](crate::Guard::grant) names the locks,
    /// which have the labels at the time of the grant.
    pub fn lock_from_pool(&self, labels: Selector) -> LockRequest {
        self.lock("").with_pool(labels)
    }

    pub(super) async fn search_pool(&self, search: PoolSearch) -> Result<Seen<Page>, Error> {
        seen!(
            self,
            ClientRequest::Read(Query::Pool(Box::new(search))),
            Locks
        )
    }

    /// The locks that a claim for `count` of a pool names.
    pub(crate) async fn find_pool_locks(
        &self,
        labels: Selector,
        tolerates: Tags,
        count: u8,
        pick: Pick,
    ) -> Result<Candidates, Error> {
        let search = PoolSearch {
            labels: Some(labels.clone()),
            tolerates: tolerates.clone(),
            prefers_first: pick == Pick::First,
            seed: getrandom_v03::u64().map_err(Error::Random)?,
            ..PoolSearch::default()
        };
        let mut seen = self.search_pool(search.clone()).await?;
        let mut last_granted = None;
        if pick == Pick::RoundRobin && is_full(&seen.value) {
            last_granted = find_last_granted_in_pool(self, &search).await?;
        }
        if let Some(last) = &last_granted {
            seen = self.search_pool_after(search, last).await?.unwrap_or(seen);
        }
        let candidates = Candidates::new(seen.value.locks, &tolerates, last_granted);
        match candidates.keys.len() {
            found if found == 0 || found < count.into() => {
                Err(too_few_locks(&labels, found, count, seen.slot))
            }
            _ => Ok(candidates),
        }
    }

    /// The locks that follow `last` in a round robin. `None` if they do not fill a page, since a server before
    /// version 0.4 does not continue at the start of the pool.
    async fn search_pool_after(
        &self,
        search: PoolSearch,
        last: &Key,
    ) -> Result<Option<Seen<Page>>, Error> {
        let search = PoolSearch {
            prefers_first: true,
            after: Some(last.clone()),
            ..search
        };
        let seen = self.search_pool(search).await?;
        Ok(is_full(&seen.value).then_some(seen))
    }

    /// Sets and removes labels or taints by name, and leaves the others.
    ///
    /// # Errors
    ///
    /// The lock would have too many (`codes::QUOTA`), a server is older than version 0.4, or no server
    /// answered.
    pub async fn edit_tags(&self, edit: TagEdit) -> Result<EditedTags, Error> {
        match self.submit_change(ClientRequest::EditTags { edit }).await? {
            Answer::TagsEdited { version, old, new } => Ok(EditedTags { version, old, new }),
            _ => Err(Error::Confused),
        }
    }
}
