//! Turns what is present at each moment into intervals.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Range;
use tenure_core::base::time::TimeOfDay;
use tenure_history::Period;

#[derive(Debug)]
pub(super) struct Interval {
    /// It ends at `TimeOfDay::MAX` while it lasts.
    pub(super) times: Range<TimeOfDay>,
    /// The user at its start.
    pub(super) user: Bytes,
}

#[derive(Debug)]
pub(super) struct Intervals<T> {
    lasting: BTreeMap<T, Interval>,
    ended: Vec<(T, Interval)>,
}

impl<T> Default for Intervals<T> {
    fn default() -> Self {
        Self {
            lasting: BTreeMap::new(),
            ended: Vec::new(),
        }
    }
}

impl<T: Ord> Intervals<T> {
    /// Ends what is not `present`, and begins what is new, with its user.
    pub(super) fn set_present(&mut self, present: BTreeMap<T, Bytes>, now: TimeOfDay) {
        for (subject, mut interval) in self
            .lasting
            .extract_if(.., |it, _| !present.contains_key(it))
        {
            interval.times.end = now;
            self.ended.push((subject, interval));
        }
        for (subject, user) in present {
            let times = now..TimeOfDay::MAX;
            self.lasting
                .entry(subject)
                .or_insert(Interval { times, user });
        }
    }

    /// All that are longer than zero.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&T, &Interval)> {
        let ended = self
            .ended
            .iter()
            .map(|(subject, interval)| (subject, interval));
        ended
            .chain(&self.lasting)
            .filter(|(_, it)| !it.times.is_empty())
    }
}

pub(super) fn millis_within(times: Range<TimeOfDay>, period: Period) -> u64 {
    let end = times.end.min(period.to).as_millis();
    end.saturating_sub(times.start.max(period.from).as_millis())
}
