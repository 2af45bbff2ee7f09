//! A worker's request for an item of a work queue, and the guard of that item.

use crate::client_handle::Client;
use crate::error::Error;
use crate::guard::Guard;
use crate::lock_request::LockRequest;
use std::ops::{Deref, DerefMut};
use std::time::Duration;
use tenure_core::base::limits::REASON_BYTES_MAX;
use tenure_core::client::Failed;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::{ChannelOrder, ItemView, Selector};

/// A request for the next item of a work queue, to be completed by its methods. The worker has the
/// item as long as it would have a lock: see [`LockRequest`].
#[must_use = "the request is sent only by `acquire`"]
#[derive(Clone, Debug)]
pub struct TakeRequest {
    /// Its key is set last, since it contains the selector and the order.
    request: LockRequest,
    queue: String,
    selector: Option<Selector>,
    order: ChannelOrder,
}

impl Client {
    /// Begins a request for the next item of a work queue. Set its options, then call
    /// [`TakeRequest::acquire`].
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn example(client: tenure_client::Client) -> Result<(), tenure_client::Error> {
    /// let taken = client.take("deploys").wait(Duration::from_secs(60)).acquire().await?;
    /// println!("{:?} under fence {}", taken.item().data, taken.fence());
    /// taken.done().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn take(&self, queue: &str) -> TakeRequest {
        TakeRequest {
            request: self.new_lock_request(Key::channel(queue, None)),
            queue: queue.to_owned(),
            selector: None,
            order: ChannelOrder::default(),
        }
    }
}

impl TakeRequest {
    /// Accepts only channels whose pairs this selector matches.
    pub fn selector(mut self, selector: Selector) -> Self {
        self.selector = Some(selector);
        self
    }

    /// The order among the ready channels. By default the oldest item comes first.
    pub const fn order(mut self, order: ChannelOrder) -> Self {
        self.order = order;
        self
    }

    /// Also accepts channels with these taints.
    pub fn tolerates(mut self, taints: Tags) -> Self {
        self.request = self.request.tolerates(taints);
        self
    }

    /// Requests a lease that lasts for `ttl` after each renewal.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.request = self.request.ttl(ttl);
        self
    }

    /// How long to wait for an item. The default is not to wait.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.request = self.request.wait(wait);
        self
    }

    /// How long the whole call may take: see [`LockRequest::timeout`].
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.request = self.request.timeout(timeout);
        self
    }

    /// The worker's name, for people. At most 128 bytes.
    pub fn holder(mut self, holder: &str) -> Self {
        self.request = self.request.holder(holder);
        self
    }

    /// Takes an item, and waits for one as long as [`Self::wait`] says. Dropping the future ends
    /// the wait.
    ///
    /// # Errors
    ///
    /// No item was ready in time (`codes::NO_ITEM`), or no server answered.
    pub async fn acquire(self) -> Result<ItemGuard, Error> {
        let parts = LockSet::next_item(&self.queue, self.selector.as_ref(), self.order)?;
        let request = self.request.with_first_lock_key(parts.first().key.clone());
        let (guard, item) = request.send_claim().await?;
        // The answer to a repeated request has no item if the grant has ended since.
        let item = *item.ok_or(Failed::TooLate)?;
        Ok(ItemGuard { guard, item })
    }
}

/// An item that this program works on. It dereferences to the [`Guard`] of the item's channel,
/// which has the fence and reports a loss. A loss counts as a failed attempt, and so does dropping
/// the guard, or a future of its methods before that has sent its request.
#[must_use = "the attempt fails when this is dropped"]
#[derive(Debug)]
pub struct ItemGuard {
    guard: Guard,
    item: ItemView,
}

impl Guard {
    /// The guard of an item, if this guard of a [resumed session](Client::resume) holds one.
    ///
    /// # Errors
    ///
    /// Returns the guard itself if it holds no item.
    pub fn into_item(mut self) -> Result<ItemGuard, Box<Self>> {
        match self.take_resumed_item() {
            Some(item) => Ok(ItemGuard {
                guard: self,
                item: *item,
            }),
            None => Err(Box::new(self)),
        }
    }
}

impl ItemGuard {
    /// The item, as it was when the worker got it.
    pub const fn item(&self) -> &ItemView {
        &self.item
    }

    /// Removes the item from its queue, and releases its channel.
    ///
    /// # Errors
    ///
    /// The item was lost before (`codes::NOT_HELD`), so that a worker gets it again. Or no server
    /// answered yet: then the client reports the item as soon as one does.
    pub async fn done(self) -> Result<(), Error> {
        let proof = self.guard.proof();
        self.guard
            .send_grant_end_request(ClientRequest::Complete { proof })
            .await
            .map(drop)
    }

    /// Reports a failed attempt, and releases the channel. Returns the time until the next attempt:
    /// zero if a push has replaced the item, and `None` if its attempts are used up.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::done`].
    pub async fn fail(self) -> Result<Option<Duration>, Error> {
        self.fail_with("", None).await
    }

    /// Like [`Self::fail`], with a reason and the exit status of a command, which lists show as
    /// [`ItemView::last_failure`]. The reason is cut after 255 bytes.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::done`].
    pub async fn fail_with(
        self,
        reason: &str,
        exit_status: Option<i32>,
    ) -> Result<Option<Duration>, Error> {
        let ends = reason
            .char_indices()
            .map(|(at, letter)| (at + letter.len_utf8(), letter));
        let fitting = ends.take_while(|(end, _)| *end <= REASON_BYTES_MAX);
        let reason = fitting.map(|(_, letter)| letter).collect();
        let report = ClientRequest::fail_attempt(self.guard.proof(), exit_status, reason);
        match self.guard.send_grant_end_request(report).await? {
            Answer::AttemptFailed { retry_ms, .. } => Ok(retry_ms.map(Duration::from_millis)),
            _ => Err(Error::Confused),
        }
    }

    /// Puts the item back at once, and counts no attempt. Returns whether the item was lost before.
    ///
    /// # Errors
    ///
    /// No server answered yet. The client puts the item back as soon as one does.
    pub async fn release(self) -> Result<bool, Error> {
        self.guard.release().await
    }
}

impl Deref for ItemGuard {
    type Target = Guard;

    fn deref(&self) -> &Guard {
        &self.guard
    }
}

impl DerefMut for ItemGuard {
    fn deref_mut(&mut self) -> &mut Guard {
        &mut self.guard
    }
}
