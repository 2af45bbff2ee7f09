//! A set of ready channels, indexed by their pairs. A worker whose selector has an equality, such as
//! `tenant="a"`, goes only through the channels with that pair.
//!
//! The index decides how many steps a search takes, so all servers use the same hash. Pairs with equal
//! hashes share a list, which costs steps and changes no result: the worker still matches each channel.

use super::ordered_channels::{NextItem, OrderedChannels};
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::hash::{hash64, hash64_seeded};
use crate::base::lock_name_pairs::{QUEUE_NAME, RawPair};
use crate::machine::work_queue::Item;
use alloc::collections::btree_map::{BTreeMap, Entry};
use smallvec::SmallVec;

/// Each indexed pair takes about 200 bytes, and time whenever its channel moves. Channels with more pairs
/// are in one list, through which all workers go.
const INDEXED_PAIRS_MAX: usize = 16;
/// That bound below level 6. Wider channels have lists of their own, so that one index serves all levels.
const NARROW_PAIRS_MAX: usize = 4;

/// The channels that a list of the index contains.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum ListId {
    /// The narrow ones with a pair of this hash.
    Pair(u64),
    /// The other indexed ones with a pair of this hash.
    WidePair(u64),
    /// All that are not narrow.
    Wide,
    TooManyPairs,
}

/// `None` for the pair that all channels of a queue have.
fn pair_hash(pair: RawPair<'_>) -> Option<u64> {
    let hash = || hash64_seeded(hash64_seeded(pair.tag.into(), pair.name), pair.value);
    (pair.name != QUEUE_NAME.as_bytes()).then(hash)
}

impl ListId {
    /// The lists that contain a channel.
    fn for_channel(channel: &[u8]) -> impl Iterator<Item = Self> {
        let pairs = RawPair::parse_all(channel).filter_map(pair_hash);
        let hashes: SmallVec<u64, { INDEXED_PAIRS_MAX + 1 }> =
            pairs.take(INDEXED_PAIRS_MAX + 1).collect();
        let mut lists = SmallVec::<Self, { INDEXED_PAIRS_MAX + 1 }>::new();
        if hashes.len() <= NARROW_PAIRS_MAX {
            lists.extend(hashes.into_iter().map(Self::Pair));
        } else if hashes.len() <= INDEXED_PAIRS_MAX {
            lists.extend(hashes.into_iter().map(Self::WidePair).chain([Self::Wide]));
        } else {
            lists.extend([Self::Wide, Self::TooManyPairs]);
        }
        lists.sort_unstable();
        lists.dedup();
        lists.into_iter()
    }
}

/// The next items of some ready channels of a queue.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadyChannels {
    all: OrderedChannels,
    /// No list is empty.
    index: BTreeMap<ListId, OrderedChannels>,
}

impl ReadyChannels {
    pub(super) const fn is_empty(&self) -> bool {
        self.all.len() == 0
    }

    pub(super) fn oldest(&self) -> Option<Ref<Item>> {
        self.all.oldest()
    }

    pub(super) fn insert(&mut self, channel: &[u8], next: &NextItem, weight: u64) {
        let hash = hash64(channel);
        self.all.insert(hash, next, weight);
        for id in ListId::for_channel(channel) {
            self.index.entry(id).or_default().insert(hash, next, weight);
        }
    }

    pub(super) fn remove(&mut self, channel: &[u8], next: &NextItem) {
        let hash = hash64(channel);
        self.all.remove(hash, next);
        for id in ListId::for_channel(channel) {
            if let Entry::Occupied(mut list) = self.index.entry(id) {
                list.get_mut().remove(hash, next);
                if list.get().len() == 0 {
                    list.remove();
                }
            }
        }
    }

    /// Disjoint lists that contain every channel with all of the `required` pairs. The rarest pair decides.
    pub(super) fn candidates<'a>(
        &'a self,
        required: &[RawPair<'_>],
        level: Level,
    ) -> impl Iterator<Item = &'a OrderedChannels> + use<'a> {
        use ListId::{Pair, TooManyPairs, Wide, WidePair};
        let list = |id| self.index.get(&id);
        let lists_of = |hash| match level >= Level::VERSION_0_5 {
            true => [Pair(hash), WidePair(hash), TooManyPairs].map(list),
            false => [list(Pair(hash)), list(Wide), None],
        };
        let choices = required.iter().copied().filter_map(pair_hash).map(lists_of);
        let rarest = choices.min_by_key(|all| {
            all.iter()
                .flatten()
                .map(|channels| channels.len())
                .sum::<usize>()
        });
        let lists = rarest.unwrap_or([Some(&self.all), None, None]);
        lists.into_iter().flatten()
    }

    pub(super) fn is_equivalent_to(&self, other: &Self) -> bool {
        let mut lists = self.index.values().zip(other.index.values());
        self.all.is_equivalent_to(&other.all)
            && self.index.keys().eq(other.index.keys())
            && lists.all(|(own, other)| own.is_equivalent_to(other))
    }
}
