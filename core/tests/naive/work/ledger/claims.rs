//! Claims, and what stops them.

use super::{Allocation, Ledger};
use crate::model::taints::taints_apply;
use crate::work::MS;
use crate::work::clients::SELECTED;
use crate::work::limits::{Need, Pairs, Resource};
use tenure_core::base::ids::TicketId;
use tenure_core::protocol::command::{Acquire, Mode};
use tenure_core::protocol::key::{Key, Value};
use tenure_core::query::{ChannelOrder, ItemView, Selector};

/// A level of priority counts like an arrival this much earlier.
const PRIORITY_STEP: u64 = 60_000 * MS;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum ClaimTarget {
    /// Ordinary locks, and perhaps a number of permits for some pairs.
    Locks(Vec<Need>, Option<(Pairs, u32)>),
    Item(Worker),
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Worker {
    pub(super) queue: String,
    pub(super) order: ChannelOrder,
    selected: Pairs,
    is_tolerant: bool,
}

impl Worker {
    fn from_claim(claim: &Acquire) -> Self {
        let pairs = claim.parts.first().key.pairs();
        let has = |text: String| pairs.iter().any(|it| it.1 == Value::String(text.clone()));
        let is_selected = |text: &&str| has(Selector::parse(text).expect("valid").to_string());
        let selected = SELECTED.into_iter().filter(is_selected);
        let selected = selected.flat_map(|text| Key::from_pair_list(text).expect("valid").pairs());
        let mut orders = ChannelOrder::ALL.into_iter();
        Self {
            queue: claim.parts.first().key.queue().to_owned(),
            order: orders.find(|it| has(it.name().into())).expect("an order"),
            selected: selected.collect(),
            is_tolerant: !claim.tolerates.is_empty(),
        }
    }

    pub(super) fn selects(&self, channel: &Key) -> bool {
        let pairs = channel.pairs();
        channel.queue() == self.queue && self.selected.iter().all(|pair| pairs.contains(pair))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Claim {
    pub(super) wish: ClaimTarget,
    /// The lowest is served first.
    turn: (u64, TicketId),
    /// Whether others go first because it has no client.
    is_away: bool,
    offer: Option<Allocation>,
    pub(super) is_tolerant: bool,
    /// Whether others go first because a lock that it named has a taint.
    pub(super) is_blocked_by_taint: bool,
    /// Whether a review of taints may have withdrawn its offer. The offer does not count meanwhile.
    pub(super) may_have_lost_offer: bool,
    /// The resources that it lacked when it began to wait.
    pub(super) lacked: Vec<Resource>,
}

impl Claim {
    pub(super) fn new(claim: &Acquire, now: u64, ticket: Option<TicketId>) -> Self {
        let (mut locks, mut limited) = (Vec::new(), None);
        for part in claim.parts.iter() {
            let pairs = part.key.pairs();
            match pairs.iter().find(|(name, _)| name == "_limits").cloned() {
                Some((_, Value::U32(n))) => limited = Some((pairs, n)),
                _ => locks.push(Need::of_lock(&part.key, part.mode == Mode::Exclusive)),
            }
        }
        let arrival = now + u64::from(9 - claim.priority) * PRIORITY_STEP;
        Self {
            wish: match claim.parts.is_for_item() {
                true => ClaimTarget::Item(Worker::from_claim(claim)),
                false => ClaimTarget::Locks(locks, limited),
            },
            turn: (arrival, ticket.unwrap_or(TicketId::new(u64::MAX))),
            is_away: false,
            offer: None,
            is_tolerant: !claim.tolerates.is_empty(),
            is_blocked_by_taint: false,
            may_have_lost_offer: false,
            lacked: Vec::new(),
        }
    }

    pub(super) const fn ticket(&self) -> TicketId {
        self.turn.1
    }

    pub(super) const fn offer(&self) -> Option<&Allocation> {
        self.offer.as_ref()
    }

    pub(super) fn set_offer(&mut self, share: Allocation) {
        self.offer = Some(share);
        self.may_have_lost_offer = false;
    }

    pub(super) const fn take_offer(&mut self) -> Option<Allocation> {
        self.may_have_lost_offer = false;
        self.offer.take()
    }

    pub(super) fn pass_over(&mut self) {
        self.take_offer();
        self.is_away = true;
    }

    pub(super) const fn set_away(&mut self, is_away: bool) {
        self.is_away = is_away;
    }

    /// Whether it waits for its turn.
    pub(super) const fn is_present(&self) -> bool {
        !self.is_away && !self.is_blocked_by_taint && self.offer.is_none()
    }
}

impl Ledger {
    /// The amount of a resource that is held or offered, or was granted within the period of a rate.
    pub(super) fn used(&self, is_meant: impl Fn(&Need) -> bool) -> u32 {
        let held = self.held.iter();
        let held = held.filter(|held| held.free_from.is_none_or(|from| from > self.now));
        let waiting = self.waiting.iter().filter(|it| !it.may_have_lost_offer);
        let offered = waiting.filter_map(Claim::offer);
        let shares = held.map(|held| &held.share).chain(offered);
        let needs = shares.flat_map(|share| &share.needs);
        let needs = needs.chain(self.spent.iter().map(|spent| &spent.need));
        needs.filter(|need| is_meant(need)).map(|need| need.n).sum()
    }

    pub(super) fn has_capacity(&self, need: &Need) -> bool {
        self.used(|other| other.resource == need.resource) + need.n <= need.max
    }

    /// What a claim takes by the present limits. A worker takes nothing until it has a channel.
    pub(super) fn needs(&self, claim: &Claim, channel: Option<&Key>) -> Vec<Need> {
        let (mut locks, limited) = match &claim.wish {
            ClaimTarget::Locks(locks, limited) => (locks.clone(), limited.clone()),
            ClaimTarget::Item(_) => {
                let lock = channel.map(|key| Need::of_lock(key, true));
                (Vec::from_iter(lock), channel.map(|key| (key.pairs(), 1)))
            }
        };
        locks.extend(limited.iter().flat_map(|it| self.rules.needs(&it.0, it.1)));
        locks
    }

    /// The resources of which too little is left for a claim that is no worker.
    pub(super) fn lacking_resources(&self, claim: &Claim) -> Vec<Resource> {
        let needs = self.needs(claim, None).into_iter();
        let lacking = needs.filter(|need| !self.has_capacity(need));
        lacking.map(|need| need.resource).collect()
    }

    /// The waiting claims that go before this one.
    pub(super) fn claims_ahead<'a>(&'a self, claim: &'a Claim) -> impl Iterator<Item = &'a Claim> {
        let all = self.waiting.iter();
        all.filter(|other| other.is_present() && other.turn < claim.turn)
    }

    /// Whether a claim has a reason to wait: too little is left of a resource for it, or for an earlier
    /// claim. An earlier claim that only lacks other resources is no reason.
    pub(super) fn is_blocked(&self, claim: &Claim, channel: Option<&Key>) -> bool {
        self.needs(claim, channel).iter().any(|need| {
            let mut before = self.claims_ahead(claim);
            !self.has_capacity(need)
                || before.any(|it| self.lacking_resources(it).contains(&need.resource))
        })
    }

    pub(super) fn accepts(&self, worker: &Worker, channel: &Key) -> bool {
        worker.selects(channel) && (worker.is_tolerant || !self.has_taint(channel))
    }

    pub(super) fn has_taint(&self, key: &Key) -> bool {
        self.tainted
            .iter()
            .any(|tainted| taints_apply(tainted, key))
    }

    /// Whether a claim could be served. `ready` are the next items of the channels.
    pub(super) fn is_servable(&self, claim: &Claim, ready: &[ItemView]) -> bool {
        let ClaimTarget::Item(worker) = &claim.wish else {
            return !self.is_blocked(claim, None);
        };
        let mut channels = ready.iter().map(|item| &item.channel);
        channels.any(|key| self.accepts(worker, key) && !self.is_blocked(claim, Some(key)))
    }
}
