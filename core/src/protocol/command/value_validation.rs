//! Checks the values of claims, and of the commands for limits and work queues.

use super::{Acquire, Lifetime, Mode, RetryIdentity};
use crate::base::limits::{
    ITEM_BYTES_MAX, ITEM_DELAY_MS_MAX, KEY_BYTES_MAX, NAME_BYTES_MAX, OWNER_BYTES_MAX, PERMITS_MAX,
    PRIORITY_MAX, RATE_PERIOD_MS_MAX, REASON_BYTES_MAX, TTL_MS_MAX, VALUE_BYTES_MAX,
};
use crate::base::value_parsers::trim_pasted_value;
use crate::protocol::key::{Key, KeyKind, LIMITS_NAME, check_limit_or_queue_name};
use crate::protocol::limit_group_pattern::Group;
use crate::protocol::pool::Pool;
use crate::protocol::worker_request::WorkerRequest;
use alloc::string::String;
use alloc::vec::Vec;

const MANAGED: &str = "only servers take the counter of a limit, or a channel of a queue";

impl Acquire {
    pub(crate) fn check_limit_and_queue_keys(&self) -> Result<(), &'static str> {
        let kinds = self.parts.iter().map(|part| (part.key.kind(), part));
        let mut special = kinds.filter(|(kind, _)| *kind != KeyKind::Plain);
        let Some((kind, part)) = special.next() else {
            return Ok(());
        };
        if self.any.is_some() || self.reentrant || special.next().is_some() {
            return Err(
                "a claim for limits or for an item has one set of pairs, and is neither re-entrant nor for any of several locks",
            );
        }
        match kind {
            KeyKind::Limited if part.key.limit_permits().is_none() => {
                Err("the number of permits must be from 1 to 2^30, as a u32")
            }
            KeyKind::Limited if part.mode != Mode::Shared => {
                Err("the pairs for limits are claimed in the mode shared")
            }
            KeyKind::Limited => part.key.check_reserved_pairs(LIMITS_NAME),
            KeyKind::Workers if self.parts.count() > 1 || part.mode != Mode::Exclusive => {
                Err("a claim for an item is exclusive, and names no other lock")
            }
            KeyKind::Workers => WorkerRequest::check(&part.key),
            KeyKind::Plain | KeyKind::Channel | KeyKind::Counter => Err(MANAGED),
        }
    }

    pub(crate) fn check_required_limits(&self) -> Result<(), &'static str> {
        let Some(names) = &self.required_limits else {
            return Ok(());
        };
        if self.parts.indirect().is_none() || self.parts.is_for_item() {
            Err("only a claim with pairs for limits can require a limit")
        } else if names.len() > NAME_BYTES_MAX {
            Err("the claim requires too many limits")
        } else {
            self.required_limit_names().try_for_each(check_limit_name)
        }
    }

    /// Whether the grant of this claim can write a value: its first lock must be known in advance, and
    /// the grant must be a new one.
    pub fn may_have_value(&self) -> bool {
        self.any.is_none() && !self.reentrant && self.parts.indirect().is_none()
    }

    pub(crate) fn check_count(&self) -> Result<(), &'static str> {
        if self.any.is_none() && self.has_pool_options() {
            return Err("only a claim for any of several locks can have a count");
        }
        match (1..=self.parts.count()).contains(&self.wanted_count()) {
            true => Ok(()),
            false => Err("the count must be from 1 to the number of locks to choose from"),
        }
    }

    pub(super) fn check_pool(&self) -> Result<(), &'static str> {
        let mode = self.parts.first().mode;
        if self.pool.is_some() && self.parts.iter().any(|part| part.mode != mode) {
            return Err("a claim for a pool has one mode for all locks");
        }
        self.has_room_for_pool()
            .then_some(())
            .ok_or("the selectors of the pool are too long")
    }

    pub(super) fn check_detached(&self, client: RetryIdentity) -> Result<(), &'static str> {
        let is_for_one_lock =
            || self.any.is_none() && self.parts.count() == 1 && self.parts.indirect().is_none();
        if !self.detached {
            Ok(())
        } else if self.owner.is_none() || self.wait_ms == 0 {
            Err("a waiting booking needs an owner and a wait")
        } else if !matches!(self.life, Lifetime::Lease { .. } | Lifetime::Fixed { .. }) {
            Err("a waiting booking needs a ttl or a fixed end")
        } else if client.session().is_some() {
            Err("a waiting booking can't belong to a session")
        } else if self.pool.is_none() && !is_for_one_lock() {
            Err("a waiting booking is for one lock or for a pool of labels, without limits")
        } else {
            Ok(())
        }
    }

    pub(crate) fn check_value(&self) -> Result<(), &'static str> {
        match self.value.as_ref() {
            Some(value) if value.len() > VALUE_BYTES_MAX => Err("the value is too long"),
            Some(value) if value.is_empty() => Err("the value of a claim can't be empty"),
            Some(_) if !self.may_have_value() => Err(
                "a claim with a value can't be re-entrant, for limits, or for any of several locks: write the value after the grant",
            ),
            Some(_) | None => Ok(()),
        }
    }
}

/// Checks a lock that a client converts or resizes.
pub(crate) fn check_not_server_managed(key: &Key, mode: Mode) -> Result<(), &'static str> {
    match key.kind() {
        KeyKind::Plain => Ok(()),
        KeyKind::Limited if mode == Mode::Shared => Ok(()),
        KeyKind::Limited | KeyKind::Counter | KeyKind::Channel | KeyKind::Workers => {
            Err("the locks of limits and queues can't be converted or resized")
        }
    }
}

/// Checks the name of a limit, or of an override as `LIMIT/OVERRIDE`.
pub(crate) fn check_limit_name(name: &str) -> Result<(), &'static str> {
    name.splitn(2, '/').try_for_each(check_limit_or_queue_name)
}

/// Returns what is wrong with a limit or an override.
pub fn check_limit_definition(
    name: &str,
    group: &Group,
    max: Option<u32>,
) -> Result<(), &'static str> {
    if max > Some(PERMITS_MAX) {
        return Err("the maximum must be from 0 to 2^30");
    }
    check_limit_name(name).and(group.check())
}

pub(crate) const fn check_rate_period(ms: u64) -> Result<(), &'static str> {
    if ms == 0 || ms > RATE_PERIOD_MS_MAX {
        return Err("the period of a rate must be from 1 ms to 24 h");
    }
    Ok(())
}

pub(crate) fn check_prefix_key(key: &Key) -> Result<(), &'static str> {
    let prefix = key.path_prefix().map(drop);
    prefix.ok_or("the key of a prefix has the single pair _prefix, with a text")
}

pub(crate) fn check_item_push(
    channel: &Key,
    data: &[u8],
    delay_ms: u64,
    priority: u8,
) -> Result<(), &'static str> {
    if data.len() > ITEM_BYTES_MAX {
        return Err("an item can have at most 16 KiB");
    }
    if delay_ms > ITEM_DELAY_MS_MAX {
        return Err("an item can be delayed by at most a year");
    }
    if priority > PRIORITY_MAX {
        return Err("the priority must be from 0 to 9");
    }
    channel.check_is_channel()
}

/// Checks a key that stands for a whole queue. With further pairs, a right to one channel would do.
pub(crate) fn check_queue_key(queue: &Key) -> Result<(), &'static str> {
    if queue.own_pairs().is_some() {
        return Err("a queue is named by the pair _queue alone");
    }
    queue.check_is_channel()
}

pub(crate) const fn check_reason(reason: &str) -> Result<(), &'static str> {
    if reason.len() > REASON_BYTES_MAX {
        return Err("the reason can have at most 255 bytes");
    }
    Ok(())
}

impl Acquire {
    pub(super) fn check_owner(&self) -> Result<(), &'static str> {
        let Some(owner) = self.owner.as_ref() else {
            return Ok(());
        };
        if self.life == Lifetime::Session || self.parts.is_for_item() {
            return Err("a session lock or an item can't have an owner");
        }
        check_owner_name(owner)
    }
}

pub(super) fn check_booking(
    owner: &[u8],
    key: Option<&Key>,
    pool: Option<&Pool>,
) -> Result<(), &'static str> {
    if key.is_some() == pool.is_some() {
        return Err("name either the lock or the pool of the booking");
    }
    if pool.is_some_and(|pool| pool.texts().concat().len() > KEY_BYTES_MAX + VALUE_BYTES_MAX) {
        return Err("the selectors of the pool are too long");
    }
    check_owner_name(owner)
}

/// Checks the length of an owner's name.
pub const fn check_owner_name(owner: &[u8]) -> Result<(), &'static str> {
    match owner.len() {
        1..=OWNER_BYTES_MAX => Ok(()),
        _ => Err("the owner's name must have 1 to 128 bytes"),
    }
}

/// Refuses the locks of work queues, and the counters of limits.
pub(super) fn check_not_an_item(key: &Key) -> Result<(), &'static str> {
    match key.kind() {
        KeyKind::Plain | KeyKind::Limited => Ok(()),
        KeyKind::Counter | KeyKind::Channel | KeyKind::Workers => Err(
            "an item can't be adopted or kept for a minimum time: report it as done or failed, or release it",
        ),
    }
}

pub(super) const fn check_min_hold_time(ms: u64) -> Result<(), &'static str> {
    if ms > TTL_MS_MAX {
        return Err("the minimum time of a lock is at most 24 h");
    }
    Ok(())
}

/// Parses names of limits that a user has separated by commas, for [`Acquire::required_limits`].
pub fn parse_limit_names(text: &str) -> Result<String, &'static str> {
    let names = text
        .split(',')
        .map(|name| trim_pasted_value(name).trim_matches(['"', '\'']));
    let names = Vec::from_iter(names);
    names.iter().copied().try_for_each(check_limit_name)?;
    Ok(names.join(","))
}
