//! The items of all queues, in one list. An item that joins the end of its channel moves to the end of
//! the list.

use super::MS;
use bytes::Bytes;
use tenure_core::base::ids::{Fence, ItemId};
use tenure_core::protocol::answer::{Answer, Refusal, Table};
use tenure_core::protocol::command::Operation;
use tenure_core::protocol::key::Key;
use tenure_core::query::{ItemFailure, ItemState, ItemView};

/// How long a failed item is kept.
pub(super) const FAILED_KEPT_MS: u64 = 7 * 24 * 3_600_000;

#[derive(Clone, Debug)]
struct Item {
    /// The item as lists show it, without its times.
    view: ItemView,
    pushed: u64,
    /// The number of its push or of the end of its last pause, among all of these.
    turn: u64,
    /// When its state ends, if it has an end.
    until: Option<u64>,
    retries_last: bool,
    has_successor: bool,
}

pub(super) struct Items {
    all: Vec<Item>,
    /// The most items of a queue.
    most: usize,
    now: u64,
    turns: u64,
    /// The situations that occurred since they were last read.
    covered: Vec<&'static str>,
}

impl Items {
    pub(super) const fn new(most: usize) -> Self {
        Self {
            all: Vec::new(),
            most,
            now: 0,
            turns: 0,
            covered: Vec::new(),
        }
    }

    pub(super) fn take_coverage(&mut self) -> Vec<&'static str> {
        core::mem::take(&mut self.covered)
    }

    /// The list that a query shows, ordered by number.
    pub(super) fn listed(&self) -> Vec<ItemView> {
        let view = |item: &Item| ItemView {
            age_ms: (self.now - item.pushed) / MS,
            remaining_ms: item.until.map(|until| (until - self.now) / MS),
            ..item.view.clone()
        };
        let mut all: Vec<ItemView> = self.all.iter().map(view).collect();
        all.sort_by_key(|item| item.id);
        all
    }

    /// The position of the item that a channel's worker has, or gets next.
    fn first_in_channel(&self, channel: &Key) -> Option<usize> {
        self.all.iter().position(|Item { view, .. }| {
            let is_aside = matches!(view.state, ItemState::Delayed | ItemState::Failed);
            view.channel == *channel && !is_aside
        })
    }

    /// The next items of the channels that wait for a worker, the oldest first.
    pub(super) fn ready(&self) -> Vec<ItemView> {
        let all = self.all.iter().enumerate();
        let first = all.filter(|(at, item)| self.first_in_channel(&item.view.channel) == Some(*at));
        let mut ready: Vec<&Item> = first.map(|(_, item)| item).collect();
        ready.retain(|item| item.view.state == ItemState::Waiting);
        ready.sort_by_key(|item| item.turn);
        ready.into_iter().map(|item| item.view.clone()).collect()
    }

    /// Ends the states whose time is over, in the order of the items' numbers.
    pub(super) fn advance_to(&mut self, now: u64) {
        self.now = now;
        let is_due = |at: &usize, all: &[Item]| all[*at].until.is_some_and(|until| until <= now);
        while let Some(at) = (0..self.all.len())
            .filter(|at| is_due(at, &self.all))
            .min_by_key(|at| self.all[*at].view.id)
        {
            if self.all[at].view.state == ItemState::Failed {
                self.covered.push("a failed item is removed");
                self.all.remove(at);
            } else {
                self.covered.push("a delay ends");
                self.resume(at);
            }
        }
    }

    /// Lets an item wait for a worker. Only one that had left its channel joins the end.
    fn resume(&mut self, at: usize) {
        let item = &mut self.all[at];
        let has_left = matches!(item.view.state, ItemState::Delayed | ItemState::Failed);
        if item.view.state == ItemState::Retrying {
            self.covered.push("a pause between attempts ends");
        }
        if item.view.state != ItemState::Waiting {
            self.turns += 1;
            item.turn = self.turns;
        }
        (item.view.state, item.until) = (ItemState::Waiting, None);
        if has_left {
            self.all[at..].rotate_left(1);
        }
    }

    /// The position of the last item of a channel. Delayed items come after all others.
    fn last_in_channel(&self, channel: &Key) -> Option<usize> {
        let view_at = |at: &usize| &self.all[*at].view;
        let own = (0..self.all.len()).filter(|at| view_at(at).channel == *channel);
        let open = own.filter(|at| view_at(at).state != ItemState::Failed);
        open.max_by_key(|at| (view_at(at).state == ItemState::Delayed).then_some(view_at(at).id))
    }

    /// `id` is the number that a new item gets.
    pub(super) fn push(&mut self, push: &Operation, id: ItemId) -> Result<Answer, Refusal> {
        self.turns += 1;
        let (new, replace) = self.item_of(push, id);
        let last = self.last_in_channel(&new.view.channel).filter(|_| replace);
        if let Some(at) = last.filter(|at| self.all[*at].view.state != ItemState::Taken) {
            let old = &mut self.all[at];
            (old.view.data, old.view.priority) = (new.view.data, new.view.priority);
            (old.view.attempts, old.view.attempts_max) = (0, new.view.attempts_max);
            (old.retries_last, old.until) = (new.retries_last, old.until.min(new.until));
            old.view.last_failure = None;
            let (item, replaced) = (old.view.id, true);
            if new.until.is_none() {
                self.resume(at);
            }
            return Ok(Answer::Pushed { item, replaced });
        }
        let queues = self.all.iter().map(|item| item.view.channel.queue());
        if queues.filter(|it| *it == new.view.channel.queue()).count() == self.most {
            let table = Table::QueueItems;
            return Err(Refusal::Quota { what: table });
        }
        if let Some(taken) = last {
            self.all[taken].has_successor = true;
        }
        self.all.push(new);
        let (item, replaced) = (id, false);
        Ok(Answer::Pushed { item, replaced })
    }

    /// The item of a push, and whether it is to replace another one.
    fn item_of(&self, push: &Operation, id: ItemId) -> (Item, bool) {
        let Operation::Push {
            channel,
            data,
            replace,
            delay_ms,
            priority,
            attempts,
            retries_last,
        } = push.clone()
        else {
            panic!("the operation is a push");
        };
        let until = (delay_ms > 0).then_some(self.now + delay_ms * MS);
        let view = ItemView {
            id,
            channel,
            data,
            state: until.map_or(ItemState::Waiting, |_| ItemState::Delayed),
            priority,
            attempts: 0,
            attempts_max: attempts,
            age_ms: 0,
            remaining_ms: None,
            fence: None,
            holder: Bytes::new(),
            last_failure: None,
        };
        let item = Item {
            view,
            pushed: self.now,
            turn: self.turns,
            until,
            retries_last,
            has_successor: false,
        };
        (item, replace)
    }

    /// Gives a worker the next item of a channel. Returns whether that waited for one.
    pub(super) fn take(&mut self, channel: &Key, fence: Fence, holder: &Bytes) -> bool {
        let first = self
            .first_in_channel(channel)
            .map(|at| &mut self.all[at].view);
        let Some(item) = first.filter(|item| item.state == ItemState::Waiting) else {
            return false;
        };
        (item.state, item.fence, item.holder) = (ItemState::Taken, Some(fence), holder.clone());
        item.attempts += 1;
        true
    }

    fn taken_under(&self, fence: Fence) -> Result<usize, Refusal> {
        let found = self.all.iter().position(|it| it.view.fence == Some(fence));
        found.ok_or(Refusal::NoSuchItem)
    }

    pub(super) fn complete(&mut self, fence: Fence) -> Result<Answer, Refusal> {
        let item = self.all.remove(self.taken_under(fence)?).view.id;
        Ok(Answer::Completed { item })
    }

    /// Takes an item from its worker, after a release or after an attempt that failed for a reason.
    pub(super) fn put_back(
        &mut self,
        fence: Fence,
        failed: Option<&str>,
    ) -> Result<Answer, Refusal> {
        let at = self.taken_under(fence)?;
        let back = &mut self.all[at];
        let (item, attempts, mut retry_ms) = (back.view.id, back.view.attempts, Some(0));
        if let Some(reason) = failed {
            back.view.last_failure = Some(ItemFailure::new(&back.view.holder, None, reason));
        }
        (back.view.fence, back.view.holder) = (None, Bytes::new());
        if back.has_successor {
            self.covered
                .push("a successor ends the attempts at an item");
            self.all.remove(at);
        } else if failed.is_none() {
            self.covered.push("a release puts an item back");
            (back.view.state, back.view.attempts) = (ItemState::Waiting, attempts - 1);
        } else {
            let pause_ms = (1..attempts).fold(1000, |ms: u64, _| (2 * ms).min(300_000));
            retry_ms = (attempts != back.view.attempts_max).then_some(pause_ms);
            back.until = Some(self.now + retry_ms.unwrap_or(FAILED_KEPT_MS) * MS);
            back.view.state = match retry_ms {
                None => ItemState::Failed,
                Some(_) if back.retries_last => ItemState::Delayed,
                Some(_) => ItemState::Retrying,
            };
        }
        Ok(Answer::AttemptFailed { item, retry_ms })
    }

    /// Retries an item or drops it, unless a worker has it or its channel is among the `offered`.
    pub(super) fn retry_or_drop(
        &mut self,
        item: ItemId,
        retries: bool,
        offered: &[&Key],
    ) -> Result<Answer, Refusal> {
        let found = self.all.iter().position(|it| it.view.id == item);
        let at = found.ok_or(Refusal::NoSuchItem)?;
        let is_offered = offered
            .iter()
            .any(|key| self.first_in_channel(key) == Some(at));
        if is_offered || self.all[at].view.state == ItemState::Taken {
            return Err(Refusal::ItemTaken);
        }
        if !retries {
            self.all.remove(at);
            return Ok(Answer::ItemDropped { item });
        }
        self.all[at].view.attempts = 0;
        self.resume(at);
        Ok(Answer::ItemRetried { item })
    }
}
