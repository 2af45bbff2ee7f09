//! Documents about limits and their use.

use crate::response::json_document::{BlockerBody, documents};
use std::borrow::Cow;
use tenure_core::protocol::answer::LimitFull;
use tenure_core::protocol::key::{Key, LIMIT_NAME};
use tenure_core::query::LimitView;

documents! {
    /// A limit or an override, with its use. For the pairs of a claim, the numbers are those of its
    /// values. Otherwise they are sums over all values.
    pub struct LimitBody<'a> of(view: &'a LimitView) {
        /// The name of the limit, or of an override as `LIMIT/OVERRIDE`.
        name: Cow<'a, str> = Cow::from(&*view.name),
        /// The pairs that a claim must have.
        group: String = view.group.to_string(),
        /// The most permits for each combination of values. null if there is no bound.
        max: Option<u32> = view.max,
        /// For a rate limit: how long each grant counts.
        per_ms?: Option<u64> = view.period_ms,
        /// The permits in use.
        used: u64 = view.used,
        /// The claims that wait for permits.
        waiting: u64 = view.waiting,
        /// For one limit: the grants that it does not count, because they are older than it.
        uncounted?: Option<u64> = view.uncounted,
        /// For the pairs of a claim: the free permits, if the limit counts and has a maximum.
        room?: Option<u64> = None,
        /// For the pairs of a claim: the overrides that count instead of this limit.
        replaced_by?: Vec<Cow<'a, str>> = Vec::new(),
        /// For the pairs of a claim: the first holders of permits.
        holders?: Vec<BlockerBody<'a>> = view.holders.iter().map(BlockerBody::of).collect(),
    }

    /// The limit that has no room for a claim.
    struct LimitFullBody<'a> of(full: &'a LimitFull) {
        /// The name of the limit, or of an override as `LIMIT/OVERRIDE`.
        name: &'a str = full.limit(),
        /// The pairs for which it is full.
        values: String = format_counter_pairs(&full.counter),
        max: u32 = full.max,
        /// The permits in use.
        used: u64 = full.used,
    }
}

/// The pairs of a limit's counter, without the name of the limit.
fn format_counter_pairs(counter: &Key) -> String {
    let pairs = counter.pairs();
    let pairs = pairs.iter().filter(|(name, _)| name != LIMIT_NAME);
    let pairs: Vec<_> = pairs
        .map(|(name, value)| (&**name, value.clone()))
        .collect();
    Key::from_pairs(&pairs)
        .map(|key| key.to_string())
        .unwrap_or_default()
}

impl<'a> LimitBody<'a> {
    /// The limits that apply to one claim, with their room and the overrides that replace them.
    pub(crate) fn for_claim(views: &'a [LimitView]) -> Vec<Self> {
        let explained = |view: &'a LimitView| {
            let max = view.max.filter(|_| !view.is_replaced);
            let names = views.iter().map(|other| other.name.as_str());
            let overrides =
                |name: &&str| name.split_once('/').is_some_and(|(of, _)| of == view.name);
            Self {
                room: max.map(|max| u64::from(max).saturating_sub(view.used)),
                replaced_by: names.filter(overrides).map(Cow::from).collect(),
                ..Self::of(view)
            }
        };
        views.iter().map(explained).collect()
    }
}
