//! The `Idempotency-Key` of a request that changes a list of items.
//!
//! A copy of the request may find other items than its first attempt, and must not change them. The log
//! has no command for a list, but it remembers a key with its command and refuses it for another one.
//! So facts are stored under keys as changes of items that cannot exist.

use super::retry_identity::derive_key;
use super::{Context, answer_to_problem};
use crate::response::problem::Problem;
use tenure_core::base::hash::hash64;
use tenure_core::base::ids::{ItemId, RequestId};
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::key::Key;
use tenure_core::query::ItemQuery;
use tenure_core::wire::codes;

/// No item has a number with this bit.
const NO_ITEM: u64 = 1 << 63;
const COMPLETED: u64 = 0;
const UNFINISHED: u64 = 1;

/// The key of one page of items.
pub(crate) struct ItemListKey<'a> {
    context: &'a Context,
    key: RequestId,
    queue: &'a Key,
    change: fn(Key, ItemId) -> ClientRequest,
}

impl<'a> ItemListKey<'a> {
    /// `None` if the request has no key. `after` is the row behind which the page begins.
    pub(crate) fn of_request(
        context: &'a Context,
        queue: &'a Key,
        after: Option<&Key>,
        change: fn(Key, ItemId) -> ClientRequest,
    ) -> Result<Option<Self>, Problem> {
        Ok(match context.idempotency_identity()? {
            RetryIdentity::Key(key) if !context.is_dry_run() => Some(Self {
                context,
                key: derive_key(key, after.map_or(&[], Key::as_bytes)),
                queue,
                change,
            }),
            _ => None,
        })
    }

    /// Refuses the key if it belongs to another request.
    pub(crate) async fn bind(&self, query: &ItemQuery) -> Result<(), Problem> {
        let state = query.state.map_or(0, |state| state as u8 + 1);
        let selector = query.paging.selector.as_ref().map(ToString::to_string);
        let fields = format!(
            "{state} {} {}",
            query.paging.limit,
            selector.unwrap_or_default()
        );
        match self
            .store_once(b"request", hash64(fields.as_bytes()))
            .await?
        {
            true => Ok(()),
            false => Err(Problem::new(
                codes::REQUEST_ID_REUSED,
                "this key was used for another request: use a new key",
            )),
        }
    }

    /// The key for the change of one item.
    pub(crate) fn for_item(&self, item: ItemId) -> RetryIdentity {
        RetryIdentity::Key(derive_key(self.key, &item.get().to_be_bytes()))
    }

    /// Whether this attempt is to change these items. It is not if an earlier one has done all the work.
    pub(crate) async fn begin(&self, items: &[ItemId]) -> Result<bool, Problem> {
        let numbers = Vec::from_iter(items.iter().flat_map(|item| item.get().to_be_bytes()));
        if self.store_once(b"list", hash64(&numbers)).await? {
            return Ok(true);
        }
        if items.is_empty() || !self.store_once(b"end", UNFINISHED).await? {
            return Ok(false);
        }
        let detail = "an earlier attempt with this key has changed some of the items, and this one none: \
                      to change those that match at present, use a new key";
        Err(Problem::new(codes::REQUEST_ID_REUSED, detail))
    }

    /// Notes that all items were changed, and that no further page follows.
    pub(crate) async fn complete(&self) -> Result<(), Problem> {
        self.store_once(b"end", COMPLETED).await.map(drop)
    }

    /// Stores a value under a name. Returns false if another one is stored already.
    async fn store_once(&self, name: &[u8], value: u64) -> Result<bool, Problem> {
        let key = RetryIdentity::Key(derive_key(self.key, name));
        let request = (self.change)(self.queue.clone(), ItemId::new(NO_ITEM | value));
        match self.context.submit_change(key, request).await? {
            (Answer::Refused(Refusal::NoSuchItem), _) => Ok(true),
            (Answer::Refused(Refusal::RequestIdReused), _) => Ok(false),
            (answer, slot) => Err(answer_to_problem(answer, slot)),
        }
    }
}
