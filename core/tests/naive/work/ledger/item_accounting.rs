//! Accounts for every item that was pushed, by answers and lists alone.

use crate::invariants::{Checked, ensure};
use crate::work::MS;
use crate::work::items::FAILED_KEPT_MS;
use bytes::Bytes;
use tenure_core::base::ids::ItemId;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::Operation;
use tenure_core::protocol::key::Key;
use tenure_core::query::ItemView;

#[derive(Debug)]
struct Account {
    id: ItemId,
    channel: Key,
    /// The data of the last push.
    data: Bytes,
    /// The earliest time at which the item may leave without an answer that tells it.
    retained_until: u64,
}

/// The items that were neither done nor dropped.
#[derive(Default)]
pub(super) struct Accounts(Vec<Account>);

impl Accounts {
    /// Follows a push or a drop.
    pub(super) fn on_answer(
        &mut self,
        operation: &Operation,
        answer: &Answer,
        now: u64,
    ) -> Checked {
        if let Answer::ItemDropped { item } = answer {
            return self.close(*item, None);
        }
        let (
            Operation::Push {
                channel,
                data,
                replace,
                ..
            },
            Answer::Pushed { item, replaced },
        ) = (operation, answer)
        else {
            return Ok(());
        };
        if *replaced {
            ensure(*replace, "a push replaces on request", || item.to_string())?;
            self.close(*item, Some(channel))?;
        } else if *replace {
            // The new item succeeds the one that a worker has.
            let own = self.0.iter_mut().filter(|it| it.channel == *channel);
            own.for_each(|account| account.retained_until = now);
        }
        self.0.push(Account {
            id: *item,
            channel: channel.clone(),
            data: data.clone(),
            retained_until: now + FAILED_KEPT_MS * MS,
        });
        Ok(())
    }

    /// Follows the report of the worker that holds this channel.
    pub(super) fn on_worker_report(&mut self, channel: Option<&Key>, answer: &Answer) -> Checked {
        let promise = "only a worker reports on an item";
        ensure(channel.is_some(), promise, || format!("{answer:?}"))?;
        match answer {
            Answer::Completed { item } => self.close(*item, channel),
            _ => Ok(()),
        }
    }

    fn close(&mut self, id: ItemId, channel: Option<&Key>) -> Checked {
        let is_meant = |it: &Account| it.id == id && channel.is_none_or(|key| *key == it.channel);
        let found = self.0.iter().position(is_meant);
        let closed = found.map(|at| self.0.remove(at));
        ensure(closed.is_some(), "an item ends once", || id.to_string())
    }

    pub(super) fn check(&mut self, items: &[ItemView], now: u64) -> Checked {
        let is_listed = |account: &Account| {
            let mut all = items.iter();
            all.any(|it| {
                (it.id, &it.channel, &it.data) == (account.id, &account.channel, &account.data)
            })
        };
        self.0.retain(|it| is_listed(it) || it.retained_until > now);
        let agree = self.0.iter().all(is_listed) && self.0.len() == items.len();
        ensure(agree, "every item is accounted for", || {
            format!("{:#?} are listed as {items:#?}", self.0)
        })
    }
}
