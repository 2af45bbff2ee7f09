//! Work queues, as producers and operators use them.

use crate::client_handle::Client;
use crate::error::Error;
use crate::queries::{Seen, seen};
use bytes::Bytes;
use std::time::Duration;
use tenure_core::base::ids::ItemId;
use tenure_core::base::limits::ATTEMPTS_DEFAULT;
use tenure_core::client::ClientCall;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::key::Key;
use tenure_core::query::{ItemQuery, ItemState, ItemView, Paging, QueueView, RowPage, Selector};
use tenure_core::wire::client::ServerMessage;
use tenure_core::wire::codes;
use tenure_rt::clock::millis;

/// A request to add an item to a work queue, to be completed by its methods.
#[must_use = "the request is sent only by `send`"]
#[derive(Clone, Debug)]
pub struct PushRequest {
    client: Client,
    queue: String,
    channel: Option<Key>,
    data: Bytes,
    replace: bool,
    delay: Duration,
    priority: u8,
    attempts: u32,
    retries_last: bool,
}

/// The result of a push.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Pushed {
    /// The item that has the data.
    pub item: ItemId,
    /// Whether an item that was in the channel got the data, instead of a new one.
    pub replaced: bool,
}

impl PushRequest {
    /// The pairs that name the item's channel. Workers get one item of a channel at a time, in the
    /// order of the pushes. All items without pairs share one channel.
    pub fn channel(mut self, pairs: Key) -> Self {
        self.channel = Some(pairs);
        self
    }

    /// Updates the last item of the channel instead of adding one. If a worker has that item, the
    /// new one follows it, and the old one is not retried.
    pub const fn replace(mut self) -> Self {
        self.replace = true;
        self
    }

    /// The time until the item joins its channel, at most a year.
    pub const fn delay(mut self, delay: Duration) -> Self {
        self.delay = delay;
        self
    }

    /// The priority, from 0 to 9, for workers that ask for
    /// [`ChannelOrder::Priority`](crate::ChannelOrder::Priority).
    pub const fn priority(mut self, priority: u8) -> Self {
        self.priority = priority;
        self
    }

    /// The number of attempts after which the item is kept as failed. The default is 10. With 0 it
    /// is retried without end.
    pub const fn attempts(mut self, attempts: u32) -> Self {
        self.attempts = attempts;
        self
    }

    /// Retries the item after the others of its channel. By default they wait for it.
    pub const fn retry_last(mut self) -> Self {
        self.retries_last = true;
        self
    }

    /// Adds the item.
    ///
    /// # Errors
    ///
    /// The queue is full (`codes::QUOTA`), a value is out of bounds, or no server answered.
    pub async fn send(self) -> Result<Pushed, Error> {
        let push = ClientRequest::Push {
            channel: Key::channel(&self.queue, self.channel.as_ref())?,
            data: self.data,
            replace: self.replace,
            delay_ms: millis(self.delay),
            priority: self.priority,
            attempts: self.attempts,
            retries_last: self.retries_last,
        };
        match self.client.submit_change(push).await? {
            Answer::Pushed { item, replaced } => Ok(Pushed { item, replaced }),
            _ => Err(Error::Confused),
        }
    }
}

impl Client {
    /// Begins a request to add an item of at most 16 KiB to a work queue. Set its options, then
    /// call [`PushRequest::send`].
    pub fn push(&self, queue: &str, data: impl Into<Bytes>) -> PushRequest {
        PushRequest {
            client: self.clone(),
            queue: queue.to_owned(),
            channel: None,
            data: data.into(),
            replace: false,
            delay: Duration::ZERO,
            priority: 0,
            attempts: ATTEMPTS_DEFAULT,
            retries_last: false,
        }
    }

    /// A page of the work queues that have items. Linearizable.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn list_queues(&self, paging: Paging) -> Result<Seen<RowPage<QueueView>>, Error> {
        seen!(self, ClientRequest::Read(Query::Queues(paging)), Queues)
    }

    /// A page of the items of a work queue: all, or those in one state. Linearizable.
    ///
    /// # Errors
    ///
    /// A queue cannot have this name, or no server answered.
    pub async fn list_items(
        &self,
        queue: &str,
        state: Option<ItemState>,
        paging: Paging,
    ) -> Result<Seen<RowPage<ItemView>>, Error> {
        let query = ItemQuery {
            queue: Key::channel(queue, None)?,
            state,
            paging,
        };
        seen!(self, ClientRequest::Read(Query::Items(query)), Items)
    }

    /// Lets a failed or delayed item wait for a worker at once, with all of its attempts.
    ///
    /// # Errors
    ///
    /// There is no such item (`codes::NO_SUCH_ITEM`), a worker has it (`codes::ITEM_TAKEN`), or no
    /// server answered.
    pub async fn retry_item(&self, queue: &str, item: ItemId) -> Result<(), Error> {
        let queue = Key::channel(queue, None)?;
        self.submit_change(ClientRequest::RetryItem { queue, item })
            .await
            .map(drop)
    }

    /// Removes an item.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::retry_item`].
    pub async fn drop_item(&self, queue: &str, item: ItemId) -> Result<(), Error> {
        let queue = Key::channel(queue, None)?;
        self.submit_change(ClientRequest::DropItem { queue, item })
            .await
            .map(drop)
    }

    /// Removes an item if it has used up its attempts.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::retry_item`]. An item that has not failed counts as no such item.
    pub async fn drop_failed_item(&self, queue: &str, item: ItemId) -> Result<(), Error> {
        let queue = Key::channel(queue, None)?;
        let remove = ClientRequest::DropFailedItem { queue, item };
        self.submit_change(remove).await.map(drop)
    }

    /// Retries the failed items whose channels `selector` matches, or all failed ones, one after the
    /// other. Returns their numbers.
    ///
    /// # Errors
    ///
    /// A request was refused, or no server answered. The items before it were retried.
    pub async fn retry_items(
        &self,
        queue: &str,
        selector: Option<Selector>,
    ) -> Result<Vec<ItemId>, Error> {
        let retry = |queue, item| ClientRequest::RetryItem { queue, item };
        self.change_matching_items(queue, Some(ItemState::Failed), selector, retry)
            .await
    }

    /// Removes the items in this state, or in any, whose channels `selector` matches, one after the
    /// other. Items that workers have stay. Returns the numbers of the removed ones.
    ///
    /// # Errors
    ///
    /// A request was refused, or no server answered. The items before it were removed.
    pub async fn drop_items(
        &self,
        queue: &str,
        state: Option<ItemState>,
        selector: Option<Selector>,
    ) -> Result<Vec<ItemId>, Error> {
        self.change_matching_items(queue, state, selector, ClientRequest::drop_item_in(state))
            .await
    }

    async fn change_matching_items(
        &self,
        queue: &str,
        state: Option<ItemState>,
        selector: Option<Selector>,
        change: fn(Key, ItemId) -> ClientRequest,
    ) -> Result<Vec<ItemId>, Error> {
        // The whole list comes first: otherwise a busy producer would keep this going for ever.
        let mut listed = Vec::new();
        let mut paging = Paging {
            selector,
            ..Paging::default()
        };
        loop {
            let page = self.list_items(queue, state, paging.clone()).await?.value;
            listed.extend(page.rows.iter().map(|item| item.id));
            match page.rows.last() {
                Some(last) if page.more => paging.after = Some(last.cursor()),
                Some(_) | None => break,
            }
        }
        let queue = Key::channel(queue, None)?;
        let mut changed = Vec::new();
        for item in listed {
            match self.submit_change(change(queue.clone(), item)).await {
                Ok(_) => changed.push(item),
                Err(error) if error.is(codes::ITEM_TAKEN) || error.is(codes::NO_SUCH_ITEM) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(changed)
    }
}
