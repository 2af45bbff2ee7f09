//! Pairs whose names begin with `_`. Limits and work queues consist of locks with such pairs.
//!
//! | kind | key | held by |
//! |---|---|---|
//! | [`KeyKind::Limited`] | `{_limits=1u32, repo="web", user="ann"}` | each claim for one permit of the limits of these pairs |
//! | [`KeyKind::Counter`] | `{_limit="per-repo", repo="web"}` | the claims that a limit counts under these values |
//! | [`KeyKind::Channel`] | `{_queue="deploys", name="cart"}` | the worker that has an item of this channel |
//! | [`KeyKind::Workers`] | `{_queue="deploys", _take="oldest"}` | no claim: workers wait in its queue |
//!
//! So claims for limits and items are ordinary claims in the log, in the protocols and for clients.
//! Other names with `_` are for admins, and for users whose rules name them.

use super::{Key, KeyError, PAIR_PREFIX, PATH_NAME, Value, text};
use crate::base::limits::{LIMIT_NAME_BYTES_MAX, PAIRS_BYTES_MAX, PERMITS_MAX};
use crate::base::lock_name_pairs::{PREFIX_NAME, QUEUE_NAME, RawPair, escaped_path_prefix};
use alloc::string::String;
use alloc::vec::Vec;

/// The name of the pair that subjects a claim to limits. Its value is the number of permits.
pub const LIMITS_NAME: &str = "_limits";
/// The name of the pair that names the limit of a counter.
pub const LIMIT_NAME: &str = "_limit";
/// The name of the pair that asks for an item. Its value is the order among channels.
pub(crate) const TAKE_NAME: &str = "_take";
/// The name of the pair with a worker's selector.
pub(crate) const SELECTOR_NAME: &str = "_selector";
/// The name of the pair with the taints that a worker tolerates.
pub(crate) const TOLERATES_NAME: &str = "_tolerates";
/// The name of the pair with the number of an item, in the cursor of a list.
pub(crate) const ITEM_NAME: &str = "_item";
/// The word for the number of pairs in selectors, which no pair has as its name.
pub(crate) const COUNT_NAME: &str = "_pairs";

/// The names to which servers give a meaning.
const SERVERS_NAMES: [&str; 7] = [
    QUEUE_NAME,
    LIMITS_NAME,
    LIMIT_NAME,
    TAKE_NAME,
    SELECTOR_NAME,
    TOLERATES_NAME,
    ITEM_NAME,
];

/// The purpose of a lock, as its name tells it. If several pairs tell one, the last kind counts.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum KeyKind {
    /// An ordinary lock.
    Plain,
    /// A channel of a work queue.
    Channel,
    /// The lock for which workers wait until an item is ready.
    Workers,
    /// The pairs of a claim that is subject to limits.
    Limited,
    /// The semaphore of a limit for one combination of values.
    Counter,
}

impl KeyKind {
    /// The kind of the key with these canonical bytes.
    pub fn of(key: &[u8]) -> Self {
        let mut kind = Self::Plain;
        // In the order of names, no pair after one of the first three changes the kind.
        for tail in suffixes_at_reserved_pairs(key) {
            if is_first_pair_named(tail, LIMIT_NAME) {
                return Self::Counter;
            } else if is_first_pair_named(tail, LIMITS_NAME) {
                return Self::Limited;
            } else if is_first_pair_named(tail, TAKE_NAME) {
                return Self::Workers;
            } else if is_first_pair_named(tail, QUEUE_NAME) {
                kind = Self::Channel;
            }
        }
        kind
    }

    /// Whether the server finds the locks that a claim for such a key gets.
    pub const fn is_indirect(self) -> bool {
        matches!(self, Self::Limited | Self::Workers)
    }
}

/// Whether a pair with this name must be the only one of its key: a path, or a pair that is locked
/// by itself.
pub(crate) fn is_standalone_name(name: &[u8]) -> bool {
    name == PATH_NAME.as_bytes() || name.starts_with(PAIR_PREFIX.as_bytes())
}

/// Whether the first pair of these bytes has this name. `00 ff` would be a zero within a longer name.
#[inline]
fn is_first_pair_named(pairs: &[u8], name: &str) -> bool {
    matches!(pairs.strip_prefix(name.as_bytes()), Some([0, ..=0xfe, ..]))
}

/// Whether the pair of a key stands alone.
fn is_standalone_key(key: &[u8]) -> bool {
    is_first_pair_named(key, PATH_NAME) || key.starts_with(PAIR_PREFIX.as_bytes())
}

/// The rest of a key from each of its reserved pairs on. A pair is parsed only to get past it.
#[inline]
fn suffixes_at_reserved_pairs(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = if is_standalone_key(key) { &[] } else { key };
    let mut is_first = true;
    let tails = core::iter::from_fn(move || {
        if !core::mem::take(&mut is_first) {
            RawPair::take_first(&mut rest)?;
        }
        // Names are sorted, so that none with `_` follows one with a small letter.
        (*rest.first()? <= b'_').then_some(rest)
    });
    tails.filter(|tail| tail.starts_with(b"_"))
}

fn reserved_pairs(key: &[u8]) -> impl Iterator<Item = RawPair<'_>> {
    suffixes_at_reserved_pairs(key).filter_map(|mut tail| RawPair::take_first(&mut tail))
}

#[inline]
fn find_reserved_pair<'a>(key: &'a [u8], name: &str) -> Option<RawPair<'a>> {
    RawPair::take_first(
        &mut suffixes_at_reserved_pairs(key).find(|tail| is_first_pair_named(tail, name))?,
    )
}

/// Whether a key has reserved pairs. Servers and native clients of the first release cannot read it.
pub(crate) fn has_reserved_pairs(key: &[u8]) -> bool {
    suffixes_at_reserved_pairs(key).next().is_some()
}

/// Whether these canonical bytes are the key of the lock that counts the claims of a limit.
pub fn is_limit_counter(key: &[u8]) -> bool {
    let first = suffixes_at_reserved_pairs(key).find(|tail| *tail >= LIMIT_NAME.as_bytes());
    first.is_some_and(|tail| is_first_pair_named(tail, LIMIT_NAME))
}

fn is_server_defined(pair: &RawPair<'_>) -> bool {
    let mut names = SERVERS_NAMES.iter();
    names.any(|name| name.as_bytes() == pair.name)
}

/// The names of the reserved pairs of a key to which servers give no meaning.
pub(crate) fn private_reserved_names(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    let private = reserved_pairs(key).filter(|pair| !is_server_defined(pair));
    private.map(|pair| pair.name)
}

/// The text of the reserved pair with this name. Empty if there is none.
#[inline]
pub(crate) fn reserved_pair_text<'a>(key: &'a [u8], name: &str) -> &'a str {
    find_reserved_pair(key, name).map_or("", RawPair::as_text)
}

/// Checks the name of a limit, an override or a work queue. It fits a URL and a metric's label as
/// it is.
pub fn check_limit_or_queue_name(name: &str) -> Result<(), &'static str> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let begins_well = name.starts_with(|first: char| first.is_ascii_alphanumeric());
    if begins_well && name.len() <= LIMIT_NAME_BYTES_MAX && name.bytes().all(is_plain) {
        return Ok(());
    }
    Err(
        "a name must have 1 to 64 of the characters a-z A-Z 0-9 - _ . and begin with a letter or digit",
    )
}

impl Key {
    /// Parses pairs with or without braces: `repo=web, user="ann"`, or `{"repo": "web"}`.
    ///
    /// # Errors
    ///
    /// Fails if the text is not a list of pairs.
    pub fn from_pair_list(text: &str) -> Result<Self, KeyError> {
        Self::from_owned_pairs(&text::parse_pair_list(text, None)?)
    }

    /// The key of a claim for `permits` permits of each limit that applies to these pairs.
    ///
    /// # Errors
    ///
    /// Fails if this key is a path.
    pub fn limited(&self, permits: u32) -> Result<Self, KeyError> {
        self.with_pair(LIMITS_NAME, Value::U32(permits))
    }

    /// The key of a channel of a work queue. Without pairs it also stands for the queue itself.
    ///
    /// # Errors
    ///
    /// Fails if `pairs` is a path, or if the queue cannot have this name.
    pub fn channel(queue: &str, pairs: Option<&Self>) -> Result<Self, KeyError> {
        check_limit_or_queue_name(queue).map_err(KeyError::Name)?;
        let name = Value::String(queue.into());
        match pairs {
            Some(pairs) => pairs.with_pair(QUEUE_NAME, name),
            None => Self::from_pairs(&[(QUEUE_NAME, name)]),
        }
    }

    /// The key that stands for all paths that begin with `prefix`, and has their common taints.
    ///
    /// # Errors
    ///
    /// Fails if the prefix is too long.
    pub fn for_path_prefix(prefix: &str) -> Result<Self, KeyError> {
        Self::from_pairs(&[(PREFIX_NAME, Value::String(prefix.into()))])
    }

    /// The prefix, if the key stands for one.
    pub fn path_prefix(&self) -> Option<String> {
        escaped_path_prefix(&self.0)?;
        let Value::String(prefix) = self.reserved_value(PREFIX_NAME)? else {
            return None;
        };
        Some(prefix)
    }

    /// The purpose of the lock.
    pub fn kind(&self) -> KeyKind {
        KeyKind::of(&self.0)
    }

    /// The name of the work queue that the lock belongs to. Empty if there is none.
    pub fn queue(&self) -> &str {
        reserved_pair_text(&self.0, QUEUE_NAME)
    }

    /// The key without the pairs that servers add, such as `_queue`. `None` if it has no others.
    pub fn own_pairs(&self) -> Option<Self> {
        Self::from_raw_pairs(RawPair::parse_all(&self.0).filter(|pair| !is_server_defined(pair)))
    }

    /// The key with one more pair.
    pub(crate) fn with_pair(&self, name: &str, value: Value) -> Result<Self, KeyError> {
        if self.path_text().is_some() {
            return Err(KeyError::NoPairs);
        }
        let mut pairs = self.pairs();
        pairs.push((name.into(), value));
        Self::from_owned_pairs(&pairs)
    }

    /// The key without the pair of this name. `None` if it has no other.
    pub(crate) fn without_pair(&self, name: &str) -> Option<Self> {
        Self::from_raw_pairs(
            RawPair::parse_all(&self.0).filter(|pair| pair.name != name.as_bytes()),
        )
    }

    /// The value of the reserved pair with this name.
    pub(crate) fn reserved_value(&self, name: &str) -> Option<Value> {
        find_reserved_pair(&self.0, name).map(RawPair::decode)
    }

    pub(crate) fn from_owned_pairs(pairs: &[(String, Value)]) -> Result<Self, KeyError> {
        let borrowed = pairs.iter().map(|(name, value)| (&**name, value.clone()));
        Self::from_pairs(&borrowed.collect::<Vec<_>>())
    }

    /// The key with these valid pairs, which are ordered by name. `None` if there are none.
    pub(crate) fn from_raw_pairs<'a>(
        pairs: impl Iterator<Item = RawPair<'a>> + Clone,
    ) -> Option<Self> {
        let mut bytes = Vec::with_capacity(pairs.clone().map(RawPair::encoded_len).sum());
        pairs.for_each(|pair| pair.encode(&mut bytes));
        (!bytes.is_empty()).then(|| Self(bytes.into()))
    }

    /// The key of a counter: these valid pairs in the order of their names, and the limit's name.
    pub(crate) fn for_limit_counter<'a>(
        limit: &'a str,
        pairs: impl Iterator<Item = RawPair<'a>> + Clone,
    ) -> Self {
        let name = RawPair::from_text(LIMIT_NAME, limit.as_bytes());
        let size: usize = pairs.clone().map(RawPair::encoded_len).sum();
        let mut bytes = Vec::with_capacity(size + name.encoded_len());
        let mut name = Some(name);
        for pair in pairs {
            let before = name.take_if(|name| name.name < pair.name);
            before.into_iter().for_each(|name| name.encode(&mut bytes));
            pair.encode(&mut bytes);
        }
        name.into_iter().for_each(|name| name.encode(&mut bytes));
        Self(bytes.into())
    }

    /// Checks the pairs of a claim for limits, a channel or a group. Of the names that servers give
    /// a meaning, they may have `_queue` and `own`.
    pub(crate) fn check_reserved_pairs(&self, own: &str) -> Result<(), &'static str> {
        if self.0.len() > PAIRS_BYTES_MAX {
            return Err("the pairs can have at most 1 KiB");
        }
        if is_standalone_key(&self.0) {
            return Err("pairs such as repo=web are needed, not a path");
        }
        let is_allowed =
            |tail| is_first_pair_named(tail, QUEUE_NAME) || is_first_pair_named(tail, own);
        let mut others = suffixes_at_reserved_pairs(&self.0).filter(|tail| !is_allowed(*tail));
        if others.any(|tail| {
            SERVERS_NAMES
                .iter()
                .any(|name| is_first_pair_named(tail, name))
        }) {
            return Err(
                "only servers use the names _item, _limit, _limits, _selector, _take and _tolerates",
            );
        }
        Ok(())
    }

    pub(crate) fn check_is_channel(&self) -> Result<(), &'static str> {
        self.check_reserved_pairs(QUEUE_NAME)?;
        check_limit_or_queue_name(self.queue())
    }
}

impl Key {
    /// The number of permits that a claim for limits takes of each counter.
    pub(crate) fn limit_permits(&self) -> Option<u32> {
        let Value::U32(permits) = self.reserved_value(LIMITS_NAME)? else {
            return None;
        };
        (1..=PERMITS_MAX).contains(&permits).then_some(permits)
    }
}
