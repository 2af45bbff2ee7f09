//! Reads the history of one zone as it was at one moment, while the store goes on.

use crate::files::Files;
use crate::format::block::{BlockHead, OpenBlock};
use crate::format::frame::{PREFIX_BYTES, frame_len};
use crate::format::summary::Summary;
use crate::zone_log::{Segment, ZoneLog};
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use tenure_core::base::hash::hash64;
use tenure_core::base::ids::{Slot, ZoneId};
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::history_record::{HistoryRecord, LogPoint, LogSpan, RecordReader};
use tenure_core::protocol::key::KeyKind;
use tenure_core::query::LockEventKind;

/// The history of a zone. A file that is deleted meanwhile counts as a gap.
#[derive(Debug)]
pub struct ZoneView {
    files: Arc<dyn Files>,
    zone: ZoneId,
    log: ZoneLog,
    open: OpenBlock,
    /// The last entry that the store has got.
    through: LogPoint,
    /// What searches could not read, and the numbers of its segments.
    unreadable: Vec<LogSpan>,
    damaged: BTreeSet<u64>,
    /// From the first to the last attempt without an item that a search for items has met.
    unknown_attempts: Option<Summary>,
}

/// The times for which a server has all events.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Coverage {
    /// The history begins after this time. `None` if it begins with the cluster.
    pub from: Option<TimeOfDay>,
    /// The first and last times of later events that may be missing.
    pub gaps: Vec<(TimeOfDay, TimeOfDay)>,
}

/// A search that goes through blocks.
pub(crate) trait BlockVisitor {
    /// Whether records with this summary may matter.
    fn wants(&self, summary: &Summary) -> bool;

    /// Whether the rest of a stored block's head still allows that.
    fn wants_head(&self, _: &BlockHead) -> bool {
        true
    }

    /// Takes a block that it wants. `records` is `None` if the block lacks the lock of the search, or
    /// can't be read.
    fn visit(&mut self, summary: &Summary, records: Option<RecordReader<'_>>) -> ControlFlow<()>;
}

/// Takes each record of the blocks whose summaries it wants.
struct RecordVisitor<W, V> {
    wants: W,
    visit: V,
}

impl<W: Fn(&Summary) -> bool, V: FnMut(&HistoryRecord<'_>)> BlockVisitor for RecordVisitor<W, V> {
    fn wants(&self, summary: &Summary) -> bool {
        (self.wants)(summary)
    }

    fn visit(&mut self, _: &Summary, records: Option<RecordReader<'_>>) -> ControlFlow<()> {
        records
            .into_iter()
            .flatten()
            .for_each(|record| (self.visit)(&record));
        ControlFlow::Continue(())
    }
}

/// The order in which blocks are visited, and the lock that they must have.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ScanPlan<'a> {
    pub(crate) is_newest_first: bool,
    pub(crate) lock: Option<&'a [u8]>,
    /// Whether the visitor gets no bytes, but an empty reader for each block that may have the lock.
    pub(crate) skips_bodies: bool,
    /// Whether the answer is about items. Versions before 0.3 did not record the item of an attempt.
    pub(crate) needs_attempts: bool,
}

impl ScanPlan<'_> {
    /// Extends `range` by the attempts among `records` that have no item, if the answer needs it.
    fn note_unknown_attempts(self, records: &[u8], range: &mut Option<Summary>) {
        if !self.needs_attempts {
            return;
        }
        let unknown = RecordReader::new(records).filter(is_attempt_without_item);
        let summaries = unknown.map(|record| Summary::of_record(&record, 0));
        *range = summaries.chain(*range).reduce(Summary::union);
    }
}

fn is_attempt_without_item(record: &HistoryRecord<'_>) -> bool {
    record.lock_event().is_some_and(|event| {
        (event.kind == LockEventKind::Granted || event.kind.is_grant_end())
            && event.details.attempt.is_none()
            && KeyKind::of(record.lock) == KeyKind::Channel
    })
}

impl Coverage {
    /// Whether no event from `from` to `to` can be missing.
    pub fn is_complete(&self, from: TimeOfDay, to: TimeOfDay) -> bool {
        let is_apart = |(first, last): &(TimeOfDay, TimeOfDay)| *last < from || to < *first;
        self.from.is_none_or(|start| start < from) && self.gaps.iter().all(is_apart)
    }
}

impl ZoneView {
    pub(crate) fn new(
        files: Arc<dyn Files>,
        zone: ZoneId,
        log: ZoneLog,
        open: OpenBlock,
        through: LogPoint,
    ) -> Self {
        Self {
            files,
            zone,
            log,
            open,
            through,
            unreadable: Vec::new(),
            damaged: BTreeSet::new(),
            unknown_attempts: None,
        }
    }

    /// What the history covers of the log up to `end`, with the damage that searches have found.
    pub fn coverage(&self, end: LogPoint) -> Coverage {
        let tail = LogSpan {
            after: self.through,
            through: end,
        };
        let mut gaps = [self.log.gaps(), &self.unreadable, &[tail]].concat();
        gaps.extend(self.unknown_attempts.as_ref().map(Summary::span));
        gaps.retain(|gap| !gap.is_empty());
        gaps.sort_by_key(|gap| gap.after.slot);
        gaps.dedup();
        let mut start = self.log.start();
        let mut later = Vec::new();
        for LogSpan { after, through } in gaps {
            // An entry without a time is before the first event.
            if after.slot > start.slot && after.time > TimeOfDay::ZERO {
                later.push((after.time.min(through.time), after.time.max(through.time)));
            } else if through.slot > start.slot {
                start = through;
            }
        }
        Coverage {
            from: (start.slot > Slot::default()).then_some(start.time),
            gaps: later,
        }
    }

    /// The first entries within `wanted` of which no record is known to be missing.
    pub(crate) fn first_complete_span(&self, wanted: LogSpan) -> Option<LogSpan> {
        let by_slot = |point: &LogPoint| point.slot;
        let mut span = LogSpan {
            after: std::cmp::max_by_key(self.log.start(), wanted.after, by_slot),
            through: std::cmp::min_by_key(wanted.through, self.through, by_slot),
        };
        for missing in self.log.missing_spans() {
            if missing.after.slot <= span.after.slot {
                span.after = std::cmp::max_by_key(missing.through, span.after, by_slot);
            } else {
                span.through = std::cmp::min_by_key(span.through, missing.after, by_slot);
            }
        }
        (!span.is_empty()).then_some(span)
    }

    /// The numbers of the segments in which searches have found damage.
    pub(crate) const fn damaged_segments(&self) -> &BTreeSet<u64> {
        &self.damaged
    }

    /// The numbers of the segments that are marked as damaged, although all of them can be read.
    #[cfg(any(test, feature = "threads"))]
    pub(crate) fn find_intact_marked_segments(&mut self) -> Vec<u64> {
        let marked = self
            .log
            .segments()
            .iter()
            .filter(|segment| segment.is_damaged);
        let mut segments = Vec::from_iter(marked.copied());
        segments.retain(|segment| {
            let name = segment.file_name(self.zone);
            let heads = self.read_heads(segment, &name);
            heads
                .iter()
                .all(|(head, offset)| self.read_records(segment, &name, head, *offset).is_some())
                && !self.damaged.contains(&segment.number)
        });
        segments.iter().map(|segment| segment.number).collect()
    }

    /// The size of the oldest segments that must go to free `bytes`, or `bytes` if that is more.
    pub(crate) fn round_up_to_segments(&self, bytes: u64) -> u64 {
        let add = |sum: u64, segment: &Segment| {
            if sum < bytes {
                sum + segment.bytes
            } else {
                sum
            }
        };
        self.log.segments().iter().fold(0, add).max(bytes)
    }

    /// The size of its files.
    pub(crate) fn bytes(&self) -> u64 {
        self.log.bytes()
    }

    pub(crate) const fn zone(&self) -> ZoneId {
        self.zone
    }

    /// Gives `visitor` the blocks that it wants. The records of a block are always oldest first.
    pub(crate) fn scan(&mut self, plan: ScanPlan<'_>, visitor: &mut impl BlockVisitor) {
        // `None` is the open block.
        let mut parts = Vec::from_iter(self.log.all_segments().copied().map(Some));
        parts.push(None);
        if plan.is_newest_first {
            parts.reverse();
        }
        let _ = parts.into_iter().try_for_each(|part| match part {
            Some(segment) => self.scan_segment(&segment, plan, visitor),
            None => match self.open.summary().filter(|summary| visitor.wants(summary)) {
                Some(summary) => {
                    let records = self.open.records();
                    plan.note_unknown_attempts(records, &mut self.unknown_attempts);
                    visitor.visit(&summary, Some(RecordReader::new(records)))
                }
                None => ControlFlow::Continue(()),
            },
        });
    }

    /// Calls `visit` for each record of the blocks whose summaries it `wants`.
    pub(crate) fn scan_records(
        &mut self,
        plan: ScanPlan<'_>,
        wants: impl Fn(&Summary) -> bool,
        visit: impl FnMut(&HistoryRecord<'_>),
    ) {
        self.scan(plan, &mut RecordVisitor { wants, visit });
    }

    pub(crate) fn scan_segment(
        &mut self,
        segment: &Segment,
        plan: ScanPlan<'_>,
        visitor: &mut impl BlockVisitor,
    ) -> ControlFlow<()> {
        if !visitor.wants(&segment.summary) {
            return ControlFlow::Continue(());
        }
        let name = segment.file_name(self.zone);
        let lock = plan.lock.map(hash64);
        let mut heads = self.read_heads(segment, &name);
        if plan.is_newest_first {
            heads.reverse();
        }
        for (head, offset) in heads {
            if !visitor.wants(&head.summary) || !visitor.wants_head(&head) {
                continue;
            }
            let records = match lock.is_none_or(|lock| head.locks.may_contain(lock)) {
                true if plan.skips_bodies => Some(Vec::new()),
                true => self.read_records(segment, &name, &head, offset),
                false => None,
            };
            let found = records.as_deref().unwrap_or_default();
            plan.note_unknown_attempts(found, &mut self.unknown_attempts);
            visitor.visit(&head.summary, records.as_deref().map(RecordReader::new))?;
        }
        ControlFlow::Continue(())
    }

    /// The records of the block that has the byte `offset` of a segment. `None` if it is damaged.
    pub(crate) fn read_block_at(&mut self, segment: &Segment, offset: u64) -> Option<Vec<u8>> {
        let name = segment.file_name(self.zone);
        let mut heads = self.read_heads(segment, &name).into_iter();
        let (head, body) = heads.find(|(head, body)| offset < body + u64::from(head.body_len))?;
        self.read_records(segment, &name, &head, body)
    }

    /// The heads of a segment's blocks, each with the offset of its body. After a damaged head the
    /// next block can't be found.
    fn read_heads(&mut self, segment: &Segment, name: &str) -> Vec<(BlockHead, u64)> {
        let mut heads = Vec::<(BlockHead, u64)>::new();
        let mut offset = 0;
        while offset < segment.bytes {
            let Some((head, body)) = self.read_head(name, offset, segment.bytes) else {
                let mut lost = segment.summary.span();
                lost.after = heads
                    .last()
                    .map_or(lost.after, |(head, _)| head.summary.span().through);
                self.record_damage(segment, lost);
                return heads;
            };
            offset = body + u64::from(head.body_len);
            heads.push((head, body));
        }
        // Intact blocks may still be those of another file.
        let summaries = heads.iter().map(|(head, _)| head.summary);
        if summaries.reduce(Summary::union) != Some(segment.summary) {
            self.record_damage(segment, segment.summary.span());
            heads.clear();
        }
        heads
    }

    fn read_head(&self, name: &str, offset: u64, end: u64) -> Option<(BlockHead, u64)> {
        let len = frame_len(&self.files.read_at(name, offset, PREFIX_BYTES).ok()?)?;
        let body = Some(offset + len as u64).filter(|body| *body <= end)?;
        let head = BlockHead::decode(&self.files.read_at(name, offset, len).ok()?)?;
        (body + u64::from(head.body_len) <= end).then_some((head, body))
    }

    fn read_records(
        &mut self,
        segment: &Segment,
        name: &str,
        head: &BlockHead,
        offset: u64,
    ) -> Option<Vec<u8>> {
        let body = self.files.read_at(name, offset, head.body_len as usize);
        let records = body.ok().and_then(|body| head.decompress(&body));
        if records.is_none() {
            self.record_damage(segment, head.summary.span());
        }
        records
    }

    fn record_damage(&mut self, segment: &Segment, lost: LogSpan) {
        self.unreadable.push(lost);
        self.damaged.insert(segment.number);
    }
}
