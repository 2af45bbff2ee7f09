//! Which kinds of workers accept a ready channel, by their selector and the taints that they tolerate.
//!
//! A zone remembers a bounded number of kinds, each with a bit. A new kind may inherit the bit of an
//! old one. Kinds are numbered, and a channel knows the newest one by which it was judged. So an
//! inherited bit counts as unknown, and no channel has to be visited when a kind is replaced.

#![expect(
    clippy::disallowed_types,
    reason = "shared verdicts never change, like `Bytes`; copies would take 320 bytes for each channel"
)]

use super::Items;
use crate::base::hash::hash64;
use crate::base::ids::ZoneId;
use crate::base::limits::WORKER_KINDS_MAX;
use crate::machine::integrity::audit::{AuditResult, ensure};
use crate::protocol::key::Key;
use crate::protocol::worker_request::WorkerRequest;
use alloc::sync::Arc;
use alloc::vec::Vec;

const WORD_BITS: usize = 64;

/// One bit for each kind of worker.
pub(in crate::machine) type KindBits = [u64; WORKER_KINDS_MAX.div_ceil(WORD_BITS)];

/// How verdicts refer to a kind of worker.
#[derive(Clone, Copy, Debug)]
pub(in crate::machine) struct WorkerKindId {
    /// It is above those of all earlier kinds of the zone, and never zero.
    pub(in crate::machine) number: u64,
    pub(in crate::machine) bit: usize,
}

/// The verdicts on one channel, or a summary of several: the number of the newest kind by which all were
/// judged, and the kinds that accept any. Most channels are never judged, and need no memory for it.
/// An item, its nodes in the search trees and their summaries share one copy where they are equal.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(in crate::machine) struct WorkerVerdicts(Option<Arc<(u64, KindBits)>>);

impl WorkerVerdicts {
    pub(crate) fn new(newest: u64, accepting: KindBits) -> Self {
        Self((newest > 0).then(|| Arc::new((newest, accepting))))
    }

    /// The arguments of [`Self::new`].
    pub(crate) fn to_numbers(&self) -> (u64, KindBits) {
        self.0.as_deref().copied().unwrap_or_default()
    }

    /// Whether a kind accepts the channel. `None` if that is unknown.
    pub(crate) fn for_kind(&self, kind: WorkerKindId) -> Option<bool> {
        let (_, accepting) = self
            .0
            .as_deref()
            .filter(|verdicts| verdicts.0 >= kind.number)?;
        let word = accepting.get(kind.bit / WORD_BITS)?;
        Some(word >> (kind.bit % WORD_BITS) & 1 == 1)
    }

    /// Whether a worker of this kind has to look at the channel.
    pub(super) fn may_be_accepted_by(&self, kind: Option<WorkerKindId>) -> bool {
        kind.and_then(|kind| self.for_kind(kind)) != Some(false)
    }

    /// The summary of both.
    pub(super) fn merge(self, other: &Self) -> Self {
        let (own_newest, mut accepting) = self.to_numbers();
        let (newest, others) = other.to_numbers();
        let words = accepting.iter_mut().zip(others);
        words.for_each(|(word, other)| *word |= other);
        let both = (own_newest.min(newest), accepting);
        if both == self.to_numbers() {
            self
        } else if both == other.to_numbers() {
            other.clone()
        } else {
            Self::new(both.0, both.1)
        }
    }
}

/// Workers with the same queue, order, selector and tolerated taints.
#[derive(Clone, Debug)]
pub(in crate::machine) struct WorkerKind {
    pub(in crate::machine) id: WorkerKindId,
    /// The key of the lock for which they wait.
    pub(in crate::machine) workers: Key,
    pub(in crate::machine) request: WorkerRequest,
    /// The hashes of the key and of the queue's name, which are faster to compare.
    hashes: (u64, u64),
}

impl WorkerKind {
    /// `None` if workers cannot have this key.
    pub(crate) fn new(id: WorkerKindId, workers: Key) -> Option<Self> {
        Some(Self {
            id,
            request: WorkerRequest::from_key(&workers)?,
            hashes: (
                hash64(workers.as_bytes()),
                hash64(workers.queue().as_bytes()),
            ),
            workers,
        })
    }
}

/// The kinds of workers whose verdicts a zone remembers while it has items, the oldest first.
#[derive(Clone, Debug)]
pub(in crate::machine) struct WorkerKinds {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) all: Vec<WorkerKind>,
}

impl Items {
    /// The kinds of workers that a zone remembers, the oldest first.
    pub(crate) fn worker_kinds_in(&self, zone: ZoneId) -> &[WorkerKind] {
        let found = self.kinds_by_zone.get(&zone);
        found.map_or(&[], |at| &self.kinds.at(*at).all)
    }

    /// The kind of the workers with this key, if it is remembered.
    pub(crate) fn find_worker_kind(&self, zone: ZoneId, workers: &Key) -> Option<&WorkerKind> {
        let hash = hash64(workers.as_bytes());
        let mut all = self.worker_kinds_in(zone).iter();
        all.find(|kind| kind.hashes.0 == hash && kind.workers == *workers)
    }

    /// The kinds of a channel's queue that have no verdict on it.
    pub(crate) fn kinds_without_verdict<'a>(
        &'a self,
        zone: ZoneId,
        channel: &Key,
        verdicts: &WorkerVerdicts,
    ) -> impl Iterator<Item = &'a WorkerKind> + use<'a> {
        let queue = hash64(channel.queue().as_bytes());
        let (newest, _) = verdicts.to_numbers();
        let all = self.worker_kinds_in(zone).iter().rev();
        all.take_while(move |kind| kind.id.number > newest)
            .filter(move |kind| kind.hashes.1 == queue)
    }

    /// The verdicts on a channel, completed by those that are missing.
    pub(crate) fn completed_verdicts(
        &self,
        zone: ZoneId,
        channel: &Key,
        known: &WorkerVerdicts,
        accepts: impl Fn(&WorkerRequest) -> bool,
    ) -> WorkerVerdicts {
        let (_, mut accepting) = known.to_numbers();
        for kind in self.kinds_without_verdict(zone, channel, known) {
            if let Some(word) = accepting.get_mut(kind.id.bit / WORD_BITS) {
                let shift = kind.id.bit % WORD_BITS;
                *word = *word & !(1 << shift) | u64::from(accepts(&kind.request)) << shift;
            }
        }
        let newest = self.worker_kinds_in(zone).last();
        WorkerVerdicts::new(newest.map_or(0, |kind| kind.id.number), accepting)
    }

    /// Remembers a kind of worker, if necessary instead of the oldest one that does not wait.
    pub(crate) fn add_worker_kind(
        &mut self,
        zone: ZoneId,
        workers: &Key,
        waits: impl Fn(&Key) -> bool,
    ) {
        if self.find_worker_kind(zone, workers).is_some() {
            return;
        }
        let at = *self.kinds_by_zone.entry(zone).or_insert_with(|| {
            let all = Vec::new();
            self.kinds.insert(WorkerKinds { zone, all })
        });
        let all = &mut self.kinds.at_mut(at).all;
        let number = all.last().map_or(1, |newest| newest.id.number + 1);
        let bit = if all.len() < WORKER_KINDS_MAX {
            all.len()
        } else {
            let idle = all.iter().position(|kind| !waits(&kind.workers));
            all.remove(idle.unwrap_or(0)).id.bit
        };
        // The command's bytes would keep its whole entry in memory.
        let workers = Key::copied(workers.as_bytes());
        all.extend(WorkerKind::new(WorkerKindId { number, bit }, workers));
    }

    /// Forgets the kinds of workers of a zone that has no items.
    pub(super) fn clear_unused_worker_kinds(&mut self, zone: ZoneId) {
        if self.bytes.get(zone) == 0
            && let Some(at) = self.kinds_by_zone.remove(&zone)
        {
            self.kinds.remove(at);
        }
    }

    pub(super) fn rebuild_worker_kinds(&mut self) -> AuditResult {
        for (at, WorkerKinds { zone, all }) in self.kinds.iter() {
            let is_only = self.kinds_by_zone.insert(*zone, at).is_none();
            let has_items = self.bytes.get(*zone) > 0;
            ensure(is_only && has_items, "a zone with items has its workers")?;
            let mut bits: Vec<usize> = all.iter().map(|kind| kind.id.bit).collect();
            bits.sort_unstable();
            let numbers = all.iter().map(|kind| kind.id.number);
            let is_numbered = [0].into_iter().chain(numbers).is_sorted_by(|a, b| a < b);
            let has_bits = bits.into_iter().eq(0..all.len());
            ensure(
                is_numbered && has_bits,
                "kinds of workers can be told apart",
            )?;
        }
        Ok(())
    }
}
