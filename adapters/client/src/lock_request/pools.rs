//! Pools of locks, and their labels and taints.

use super::pick::{Pick, find_last_granted_in_pool};
use crate::client_handle::Client;
use crate::error::Error;
use crate::lock_request::LockRequest;
use crate::queries::{Seen, seen};
use tenure_core::base::ids::Version;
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
            seed: getrandom::u64().map_err(Error::Random)?,
            ..PoolSearch::default()
        };
        let mut seen = self.search_pool(search.clone()).await?;
        let mut last_granted = None;
        if pick == Pick::RoundRobin && seen.value.locks.len() == CLAIM_KEYS_MAX {
            last_granted = find_last_granted_in_pool(self, &search).await?;
        }
        if last_granted.is_some() {
            let next = self
                .search_pool(PoolSearch {
                    prefers_first: true,
                    after: last_granted.clone(),
                    ..search
                })
                .await?;
            // A server before version 0.4 lists only the rest of the pool.
            if next.value.locks.len() == CLAIM_KEYS_MAX {
                seen = next;
            }
        }
        let mut locks = seen.value.locks;
        let is_tainted = |lock: &LockView| {
            let own = lock.card.iter().map(|it| &it.taints);
            let mut all = own.chain(lock.tainted_prefix.iter().map(|it| &it.taints));
            all.any(|taints| !tolerates.tolerate(taints.as_bytes()))
        };
        // A server before version 0.4 has listed the whole pool by name, and tainted locks must come last.
        if locks.len() > CLAIM_KEYS_MAX {
            locks.sort_by_key(is_tainted);
        }
        let tainted = locks.iter().filter(|it| is_tainted(it));
        let tainted = Vec::from_iter(tainted.map(|it| it.key.clone()));
        let keys = fitting_keys(locks.into_iter().map(|it| it.key));
        let text = match keys.len() {
            0 => format!("no lock that you may read has the labels {labels}"),
            found if found < count.into() => {
                format!("the pool {labels} has only {found} of {count} locks")
            }
            _ => {
                return Ok(Candidates {
                    keys,
                    tainted,
                    last_granted,
                });
            }
        };
        Err(Error::Failed(Failed::Rejected(Rejection {
            code: codes::NOT_FOUND.number,
            retryable: false,
            outcome: codes::Outcome::NotApplied,
            hard: false,
            text,
            by: Vec::new(),
            slot: Some(seen.slot),
        })))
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
