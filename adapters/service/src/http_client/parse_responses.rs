//! Reads the JSON answers.

use crate::result_types::{Holder, Lock, Waiter};
use serde_json::Value;
use std::time::Duration;
use tenure_core::base::ids::{Fence, TicketId};
use tenure_core::protocol::command::Mode;

pub(super) fn parse_lock(document: &Value) -> Option<Lock> {
    let waiters = document["waiters"].as_array()?.iter().map(parse_waiter);
    Some(Lock {
        holders: parse_holders(&document["holders"])?,
        waiters: waiters.collect::<Option<_>>()?,
        waiting: document["waiting"].as_u64()?,
    })
}

pub(super) fn parse_holders(list: &Value) -> Option<Vec<Holder>> {
    list.as_array()?.iter().map(parse_holder).collect()
}

pub(super) fn parse_holder(document: &Value) -> Option<Holder> {
    Some(Holder {
        name: document["holder"].as_str()?.to_owned(),
        fence: parse_fence(&document["fence"])?,
        mode: parse_mode(document)?,
        remaining: document["remaining_ms"].as_u64().map(Duration::from_millis),
    })
}

pub(super) fn parse_fence(number: &Value) -> Option<Fence> {
    number.as_u64().map(Fence::new)
}

fn parse_waiter(document: &Value) -> Option<Waiter> {
    let ticket = document["ticket"].as_str()?.parse().ok()?;
    Some(Waiter {
        name: document["holder"].as_str()?.to_owned(),
        ticket: TicketId::new(ticket),
    })
}

fn parse_mode(document: &Value) -> Option<Mode> {
    let number = |name: &str| u32::try_from(document[name].as_u64()?).ok();
    match document["mode"].as_str()? {
        "permits" => Some(Mode::Permits {
            n: number("permits")?,
            capacity: number("capacity")?,
        }),
        name => Mode::named(name),
    }
}
