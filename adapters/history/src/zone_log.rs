//! The segments and gaps of one zone's history.
//!
//! Every entry after `start` is either in a gap, or has all its records in the segments. No segment
//! reaches across a gap, so the segments stay in the order of the log when a gap is filled.

use crate::format::summary::Summary;
use serde::{Deserialize, Serialize};
use tenure_core::base::ids::ZoneId;
use tenure_core::protocol::history_record::{LogPoint, LogSpan};

/// With more gaps, the history begins after the oldest one.
const GAPS_MAX: usize = 64;

/// What a server has of a zone's history.
#[derive(Clone, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub(crate) struct ZoneLog {
    /// The entries up to here were deleted.
    start: LogPoint,
    /// Entries whose records are missing, in order.
    gaps: Vec<LogSpan>,
    /// The files, in order.
    segments: Vec<Segment>,
    #[serde(skip)]
    pub(crate) archive: Archive,
}

/// What is left of the entries before the start, after the history had reached its size. Searches read
/// it, but it makes no answer complete, and is not copied to other servers.
#[derive(Clone, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub(crate) struct Archive {
    /// Segments with only the changes of the configuration, in order.
    pub(crate) changes: Vec<Segment>,
    /// Later segments without the records of the users who had most of the history, in order.
    pub(crate) spared: Vec<Segment>,
}

/// A file of blocks.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub(crate) struct Segment {
    /// Unique among all zones. It says nothing about the order, since gaps are filled later.
    pub(crate) number: u64,
    /// The bytes that count. After a crash the file may be longer.
    pub(crate) bytes: u64,
    pub(crate) summary: Summary,
    /// Whether some of it could not be read. The rest is used until another server replaces it.
    pub(crate) is_damaged: bool,
}

impl Segment {
    pub(crate) fn file_name(&self, zone: ZoneId) -> String {
        format!("zone-{zone}-{:010}", self.number)
    }

    /// Whether [`Self::file_name`] may have returned this.
    pub(crate) fn is_file_name(name: &str) -> bool {
        let numbers = name
            .strip_prefix("zone-")
            .and_then(|rest| rest.split_once('-'));
        numbers.is_some_and(|(zone, number)| {
            zone.parse::<u32>().is_ok() && number.parse::<u64>().is_ok()
        })
    }
}

impl ZoneLog {
    pub(crate) const fn start(&self) -> LogPoint {
        self.start
    }

    pub(crate) fn gaps(&self) -> &[LogSpan] {
        &self.gaps
    }

    pub(crate) fn segments(&self) -> &[Segment] {
        &self.segments
    }

    /// The segments with those of the archive, in order.
    pub(crate) fn all_segments(&self) -> impl Iterator<Item = &Segment> {
        self.archive
            .changes
            .iter()
            .chain(&self.archive.spared)
            .chain(&self.segments)
    }

    pub(crate) fn bytes(&self) -> u64 {
        total_bytes(self.all_segments())
    }

    /// The gaps and the damaged segments, in order.
    pub(crate) fn missing_spans(&self) -> Vec<LogSpan> {
        let damaged = self.segments.iter().filter(|segment| segment.is_damaged);
        let mut spans = Vec::from_iter(damaged.map(|segment| segment.summary.span()));
        spans.extend(&self.gaps);
        spans.sort_by_key(|span| span.after.slot);
        spans
    }

    /// Adds a gap that overlaps no segment and no other gap.
    pub(crate) fn add_gap(&mut self, gap: LogSpan) {
        let index = self
            .gaps
            .partition_point(|known| known.after.slot < gap.after.slot);
        match self.gaps[..index].last_mut() {
            Some(before) if before.through.slot == gap.after.slot => before.through = gap.through,
            _ => self.gaps.insert(index, gap),
        }
    }

    /// Adds a gap for a block that was not written. It extends the gap before it if no segment is between
    /// them, because too many gaps would cost the history before them.
    pub(crate) fn add_gap_for_block(&mut self, block: &Summary) {
        let mut gap = block.span();
        let segment = self.segments[..self.segment_index(block)].last();
        let before = self
            .gaps
            .iter()
            .rfind(|known| known.through.slot <= gap.after.slot);
        if let Some(before) = before
            && segment.is_none_or(|segment| segment.summary.slots.max <= before.after.slot)
        {
            gap.after = before.through;
        }
        self.add_gap(gap);
    }

    /// Removes `filled` from the gap that contains it. Returns false if there is none.
    pub(crate) fn remove_from_gap(&mut self, filled: LogSpan) -> bool {
        let Some(index) = self.gaps.iter().position(|gap| encloses(*gap, filled)) else {
            return false;
        };
        let gap = self.gaps[index];
        let before = LogSpan {
            through: filled.after,
            ..gap
        };
        let behind = LogSpan {
            after: filled.through,
            ..gap
        };
        let rest = [before, behind].into_iter().filter(|part| !part.is_empty());
        self.gaps.splice(index..=index, rest);
        true
    }

    /// The segment that a block with this summary may extend, if it has room.
    pub(crate) fn segment_before(&mut self, block: &Summary) -> Option<&mut Segment> {
        let index = self.segment_index(block).checked_sub(1)?;
        let segment = &mut self.segments[index];
        let between = segment.summary.slots.max..block.slots.min;
        let is_apart = self
            .gaps
            .iter()
            .any(|gap| between.contains(&gap.after.slot));
        (!is_apart && !segment.is_damaged).then_some(segment)
    }

    pub(crate) fn insert_segment(&mut self, segment: Segment) {
        let index = self.segment_index(&segment.summary);
        self.segments.insert(index, segment);
    }

    fn segment_index(&self, summary: &Summary) -> usize {
        let is_earlier = |segment: &Segment| segment.summary.slots.min < summary.slots.min;
        self.segments.partition_point(is_earlier)
    }

    /// Returns false if the segment is gone, or if nothing changes.
    pub(crate) fn set_damaged(&mut self, number: u64, is_damaged: bool) -> bool {
        let found = self
            .segments
            .iter_mut()
            .find(|segment| segment.number == number);
        found.is_some_and(|segment| {
            std::mem::replace(&mut segment.is_damaged, is_damaged) != is_damaged
        })
    }

    /// Turns the damaged segment that begins with `replacement` into a gap, and returns it.
    pub(crate) fn take_damaged_segment(&mut self, replacement: LogSpan) -> Option<Segment> {
        let is_replaced = |segment: &Segment| {
            let span = segment.summary.span();
            span.after.slot == replacement.after.slot && encloses(span, replacement)
        };
        let index = self
            .segments
            .iter()
            .position(|segment| segment.is_damaged && is_replaced(segment))?;
        let segment = self.segments.remove(index);
        self.add_gap(segment.summary.span());
        Some(segment)
    }

    /// The end of the oldest gap, if there are too many.
    pub(crate) fn excess_gap_end(&self) -> Option<LogPoint> {
        let excess = self.gaps.len().checked_sub(GAPS_MAX + 1)?;
        Some(self.gaps[excess].through)
    }

    /// Turns everything up to the end of a segment into one gap. Returns the segments to delete.
    pub(crate) fn evict_through(&mut self, end: LogPoint) -> Vec<Segment> {
        let after = self.start;
        let deleted = self.delete_through(end);
        self.start = after;
        let mut gap = LogSpan {
            after,
            through: end,
        };
        if self
            .gaps
            .first()
            .is_some_and(|next| next.after.slot == end.slot)
        {
            gap.through = self.gaps.remove(0).through;
        }
        self.gaps.insert(0, gap);
        deleted
    }

    /// Lets the history begin after the end of a segment or a gap. Returns the segments to delete.
    pub(crate) fn delete_through(&mut self, end: LogPoint) -> Vec<Segment> {
        self.start = LogPoint {
            slot: self.start.slot.max(end.slot),
            time: end.time,
        };
        self.gaps.retain(|gap| gap.through.slot > end.slot);
        let count = self
            .segments
            .partition_point(|segment| segment.summary.slots.min <= end.slot);
        self.segments.drain(..count).collect()
    }
}

pub(crate) fn total_bytes<'a>(segments: impl IntoIterator<Item = &'a Segment>) -> u64 {
    segments.into_iter().map(|segment| segment.bytes).sum()
}

fn encloses(outer: LogSpan, inner: LogSpan) -> bool {
    outer.after.slot <= inner.after.slot && inner.through.slot <= outer.through.slot
}
