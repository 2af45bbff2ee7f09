//! Collects durations, and gives their percentiles.

use hdrhistogram::Histogram;

/// Durations in milliseconds. The percentiles are right to 1 %.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Percentiles {
    /// Half of the durations are at most this.
    pub median: u64,
    /// 99 of 100 are at most this.
    pub p99: u64,
    /// The longest.
    pub max: u64,
}

/// Durations, with their exact maximum.
#[derive(Clone, Debug)]
pub(super) struct Durations {
    histogram: Histogram<u32>,
    max: u64,
}

impl Default for Durations {
    fn default() -> Self {
        let histogram = Histogram::new(2).expect("two digits are a valid precision");
        Self { histogram, max: 0 }
    }
}

impl Durations {
    pub(super) fn add(&mut self, ms: u64) {
        // The histogram grows as needed, up to far more than any time of day.
        if self.histogram.record(ms).is_ok() {
            self.max = self.max.max(ms);
        }
    }

    pub(super) fn count(&self) -> u64 {
        self.histogram.len()
    }

    pub(super) fn percentiles(&self) -> Option<Percentiles> {
        let at = |quantile| self.histogram.value_at_quantile(quantile).min(self.max);
        (!self.histogram.is_empty()).then(|| Percentiles {
            median: at(0.5),
            p99: at(0.99),
            max: self.max,
        })
    }
}
