//! What a worker asks for, and its form as the key of a lock.

use crate::base::feature_level::Level;
use crate::base::lock_name_pairs::RawPair;
use crate::protocol::command::Mode;
use crate::protocol::key::{
    Key, KeyError, KeyKind, QUEUE_NAME, SELECTOR_NAME, TAKE_NAME, TOLERATES_NAME, Value,
    check_limit_or_queue_name,
};
use crate::protocol::lock_set::LockSet;
use crate::protocol::selector::Selector;
use crate::protocol::tags::Tags;
use alloc::string::ToString;

/// The order in which a worker gets the ready channels of a queue.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum ChannelOrder {
    /// The channel whose next item has waited longest, since its push or its last pause.
    #[default]
    Oldest,
    /// Each channel in turn, however many items it has.
    RoundRobin,
    /// Any channel.
    Random,
    /// The channel whose next item has the highest priority, and among those the oldest.
    Priority,
}

impl ChannelOrder {
    /// All orders.
    pub const ALL: [Self; 4] = [Self::Oldest, Self::RoundRobin, Self::Random, Self::Priority];

    /// The name in keys, in requests and on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Oldest => "oldest",
            Self::RoundRobin => "round-robin",
            Self::Random => "random",
            Self::Priority => "priority",
        }
    }

    /// The order with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|order| order.name() == name)
    }
}

impl LockSet {
    /// The claim for the next item of a work queue, from the channels that `selector` matches. Its
    /// grant holds the item's channel.
    ///
    /// # Errors
    ///
    /// Fails if a queue cannot have this name.
    pub fn next_item(
        queue: &str,
        selector: Option<&Selector>,
        order: ChannelOrder,
    ) -> Result<Self, KeyError> {
        let order = Value::String(order.name().into());
        let mut key = Key::channel(queue, None)?.with_pair(TAKE_NAME, order)?;
        if let Some(selector) = selector {
            key = key.with_pair(SELECTOR_NAME, Value::String(selector.to_string()))?;
        }
        Ok(Self::one(key, Mode::Exclusive))
    }

    /// Whether this is a claim for an item of a work queue.
    pub fn is_for_item(&self) -> bool {
        self.first().key.kind() == KeyKind::Workers
    }

    /// The level from which all servers can read the selector of a claim for an item.
    pub(crate) fn level_of_worker_selector(&self) -> Level {
        let key = self.is_for_item().then(|| &self.first().key);
        let selector = key.and_then(|key| WorkerRequest::from_key(key)?.selector);
        selector.map_or(Level::FIRST, |selector| selector.level())
    }
}

/// The channels that a worker accepts, and their order. Workers that agree in all of it wait in one
/// queue, so that the first of them can take whatever the others can.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct WorkerRequest {
    pub(crate) order: ChannelOrder,
    pub(crate) selector: Option<Selector>,
    pub(crate) tolerates: Tags,
}

/// The pairs of a worker's key, unchecked.
#[derive(Default)]
struct WorkerPairs<'a> {
    queue: &'a str,
    order: &'a str,
    selector: Option<RawPair<'a>>,
    tolerates: Option<RawPair<'a>>,
    has_others: bool,
}

impl<'a> WorkerPairs<'a> {
    fn from_key(key: &'a Key) -> Self {
        let mut own = Self::default();
        for pair in RawPair::parse_all(key.as_bytes()) {
            match pair.name {
                name if name == QUEUE_NAME.as_bytes() => own.queue = pair.as_text(),
                name if name == TAKE_NAME.as_bytes() => own.order = pair.as_text(),
                name if name == SELECTOR_NAME.as_bytes() => own.selector = Some(pair),
                name if name == TOLERATES_NAME.as_bytes() => own.tolerates = Some(pair),
                _ => own.has_others = true,
            }
        }
        own
    }

    /// `None` if a value is not valid.
    fn parse(&self) -> Option<WorkerRequest> {
        let selector = match self.selector.map(RawPair::decode) {
            Some(Value::String(text)) => Some(Selector::parse_exact(&text).ok()?),
            other => other.map_or(Some(None), |_| None)?,
        };
        let tolerates = match self.tolerates.map(RawPair::decode) {
            Some(Value::Bytes(bytes)) => Tags::parse(bytes.into()).ok()?,
            other => other.map_or(Some(Tags::NONE), |_| None)?,
        };
        Some(WorkerRequest {
            order: ChannelOrder::named(self.order)?,
            selector,
            tolerates,
        })
    }
}

impl WorkerRequest {
    /// Reads the key of a lock for which workers wait. `None` if it is not valid.
    pub(crate) fn from_key(key: &Key) -> Option<Self> {
        WorkerPairs::from_key(key).parse()
    }

    /// Checks the key that a worker claims.
    pub(crate) fn check(key: &Key) -> Result<(), &'static str> {
        let pairs = WorkerPairs::from_key(key);
        if pairs.has_others || pairs.tolerates.is_some() {
            return Err(
                "a claim for an item has the pairs _queue, _take and _selector, and no others",
            );
        }
        check_limit_or_queue_name(pairs.queue)?;
        let reason = "a claim for an item needs a known order in _take, and a valid selector";
        pairs.parse().map(drop).ok_or(reason)
    }
}
