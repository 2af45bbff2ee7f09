//! Which lock a claim takes if several are free.

use super::pools::Candidates;
use crate::client_handle::Client;
use crate::error::Error;
use bytes::Bytes;
use std::collections::BTreeSet;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::query::{EventQuery, LockEventKind, PoolSearch, Scope};

/// How many of the latest events are searched for the last grant.
const EVENTS_READ_MAX: usize = 256;
/// For how many of their locks a server is asked whether they are in a large pool.
const LOCKS_CHECKED_MAX: usize = 8;

/// Which lock of a pool, or of alternatives, a claim takes if several are free.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
#[non_exhaustive]
pub enum Pick {
    /// The first in the order of keys.
    #[default]
    First,
    /// A random one.
    Random,
    /// The next after the one that was granted last, to any client. This costs a read of recent
    /// events. If they have no such grant, the choice is random.
    RoundRobin,
}

impl Pick {
    /// The index of the lock to try first. A tainted one would give its turns to its neighbour.
    pub(crate) async fn first_index(
        self,
        client: &Client,
        locks: &LockSet,
        found: Candidates,
    ) -> Result<u8, Error> {
        let last = match self {
            Self::First => return Ok(0),
            Self::Random => None,
            Self::RoundRobin if found.last_granted.is_some() => found.last_granted,
            Self::RoundRobin => find_last_granted(client, locks).await?,
        };
        let usable = (0..)
            .zip(locks.iter())
            .filter(|(_, lock)| !found.tainted.contains(&lock.key));
        let usable = Vec::from_iter(usable);
        let chosen = if let Some(last) = last {
            usable.iter().find(|(_, lock)| lock.key > last)
        } else {
            let random = getrandom_v03::u32().map_err(Error::Random)?;
            usable.get(usize::try_from(random).unwrap_or(0) % usable.len().max(1))
        };
        Ok(chosen.map_or(0, |(index, _)| *index))
    }
}

/// A counter in the client would not do, since each job may be a process of its own.
async fn find_last_granted(client: &Client, locks: &LockSet) -> Result<Option<Key>, Error> {
    let first = &locks.first().key;
    let last = locks.iter().last().map_or(first, |lock| &lock.key);
    let pairs = first.as_bytes().iter().zip(last.as_bytes());
    let prefix = Bytes::from_iter(pairs.map_while(|(one, other)| (one == other).then_some(*one)));
    Ok(read_granted_locks(client, prefix)
        .await?
        .find(|key| locks.of(key).is_some()))
}

pub(super) async fn find_last_granted_in_pool(
    client: &Client,
    pool: &PoolSearch,
) -> Result<Option<Key>, Error> {
    let mut checked = BTreeSet::new();
    let granted = read_granted_locks(client, Bytes::new()).await?;
    for key in Vec::from_iter(
        granted
            .filter(|granted_key| checked.insert(granted_key.clone()))
            .take(LOCKS_CHECKED_MAX),
    ) {
        let search = PoolSearch {
            prefix: Bytes::copy_from_slice(key.as_bytes()),
            ..pool.clone()
        };
        if client
            .search_pool(search)
            .await?
            .value
            .locks
            .iter()
            .any(|lock| lock.key == key)
        {
            return Ok(Some(key));
        }
    }
    Ok(None)
}

/// The locks of recent grants, the latest first.
async fn read_granted_locks(
    client: &Client,
    prefix: Bytes,
) -> Result<impl Iterator<Item = Key>, Error> {
    let query = EventQuery {
        of: Scope::Locks {
            prefix,
            selector: None,
        },
        after: None,
        limit: EVENTS_READ_MAX,
    };
    let events = client.history(query).await?.value.transitions.into_iter();
    Ok(events
        .rev()
        .filter(|event| event.what == LockEventKind::Granted)
        .map(|event| event.key))
}
