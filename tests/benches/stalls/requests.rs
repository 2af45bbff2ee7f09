//! The requests that the parts share.

use bytes::Bytes;
use std::time::Duration;
use tenure_core::base::limits::TTL_MS_MIN;
use tenure_core::node::input::{ClientRequest, Proof, Query};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Acquire, Lifetime, Mode};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::query::{ChannelOrder, Group, ItemQuery, Listing, Order, Paging, Selector};
use tenure_core::wire::client::ServerMessage;

/// Longer than any measurement.
pub(super) const FOR_LONG: Duration = Duration::from_secs(12 * 3600);
pub(super) const LONG_LEASE: Lifetime = lease(FOR_LONG);
pub(super) const SHORT_LEASE: Lifetime = Lifetime::Lease { ttl_ms: TTL_MS_MIN };

pub(super) const fn lease(ttl: Duration) -> Lifetime {
    let ttl_ms = ttl.as_millis() as u64;
    Lifetime::Lease { ttl_ms }
}

/// The key of a path, or of pairs in braces.
pub(super) fn key(text: &str) -> Key {
    Key::from_text(text).expect("it is a name")
}

pub(super) fn selector(text: &str) -> Option<Selector> {
    Some(Selector::parse(text).expect("it is a selector"))
}

pub(super) fn order(text: &str) -> Order {
    Order::parse(text).expect("it is an order")
}

pub(super) fn claim_parts(parts: LockSet, life: Lifetime, wait: Duration) -> ClientRequest {
    ClientRequest::Acquire(Acquire {
        wait_ms: wait.as_millis() as u64,
        holder: Bytes::from_static(b"web@host-123"),
        ..Acquire::of(parts, life)
    })
}

pub(super) fn claim(key: Key, life: Lifetime, wait: Duration) -> ClientRequest {
    claim_parts(LockSet::one(key, Mode::Exclusive), life, wait)
}

/// A claim for a permit of each limit that applies to these pairs.
pub(super) fn claim_permit(pairs: &str, life: Lifetime) -> ClientRequest {
    let key = key(&format!("{{_limits=1u32, {pairs}}}"));
    claim_parts(LockSet::one(key, Mode::Shared), life, Duration::ZERO)
}

pub(super) fn take(queue: &str, selector: Option<&Selector>, wait: Duration) -> ClientRequest {
    let parts = LockSet::next_item(queue, selector, ChannelOrder::Oldest);
    claim_parts(parts.expect("it is a name"), LONG_LEASE, wait)
}

/// Gives a channel one item, also if the request is repeated.
pub(super) const fn push(channel: Key, data: Bytes) -> ClientRequest {
    ClientRequest::Push {
        channel,
        data,
        replace: true,
        delay_ms: 0,
        priority: 0,
        attempts: 0,
        retries_last: false,
    }
}

pub(super) fn set_limit(name: &str, group: &str, max: u32) -> ClientRequest {
    ClientRequest::SetLimit {
        name: name.into(),
        group: Group::from_text(group).expect("it is a group"),
        max: Some(max),
    }
}

pub(super) fn list_locks(limit: usize, change: impl FnOnce(&mut Listing)) -> ClientRequest {
    let mut listing = Listing {
        limit,
        ..Listing::default()
    };
    change(&mut listing);
    ClientRequest::Read(Query::List(listing))
}

/// A page in an order that no index has.
pub(super) fn sort_locks(limit: usize) -> ClientRequest {
    list_locks(limit, |it| it.order = order("region,-shard"))
}

pub(super) fn list_items(queue: &str, paging: Paging) -> ClientRequest {
    ClientRequest::Read(Query::Items(ItemQuery {
        queue: Key::channel(queue, None).expect("it is a name"),
        state: None,
        paging,
    }))
}

/// The proof of the grant in an answer. `None` if the claim got nothing.
pub(super) fn proof_of(message: ServerMessage) -> Option<Proof> {
    let ServerMessage::Decided {
        answer: Answer::Granted(grant),
        token: Some(token),
        ..
    } = message
    else {
        return None;
    };
    Some(Proof {
        key: grant.key().clone(),
        fence: grant.fence,
        session: None,
        token,
        bound: None,
    })
}
