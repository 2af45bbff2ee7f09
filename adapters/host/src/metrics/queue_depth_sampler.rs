//! Metrics whose labels clients choose: those of contended locks and of work queues.
//!
//! The leader collects them every few seconds while the metrics are scraped. So a scrape never
//! waits for the node, and a server that is not scraped does no work for them.

use super::contention::{self, ContentionGauge};
use super::register_on_scrape;
use super::work_queues::{self, QueueGauges};
use prometheus::Registry;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::time::HostTime;
use tenure_core::machine::ContendedLock;
use tenure_core::node::NodeView;
use tenure_core::query::QueueView;
use tenure_rt::{clock, lock};

/// How often the leader collects them.
const PAUSE: Duration = Duration::from_secs(5);
/// How long the leader goes on after a scrape.
const SCRAPED: Duration = Duration::from_secs(150);

#[derive(Debug, Default)]
pub(crate) struct SampledMetrics {
    /// When the metrics were last scraped: nanoseconds of the clock, or zero.
    scraped_at: AtomicU64,
    /// The latest sample, and when it was collected.
    latest: Mutex<Option<(HostTime, Arc<Sample>)>>,
}

/// The locks and queues that are shown, each with the name of its zone.
#[derive(Debug, Default)]
struct Sample {
    locks: Vec<(String, ContendedLock)>,
    queues: Vec<(String, QueueView)>,
}

impl SampledMetrics {
    pub(super) fn new(registry: &Registry) -> Arc<Self> {
        let (locks, queues) = (ContentionGauge::new(), QueueGauges::new());
        let metrics = queues.collectors().chain([locks.collector()]).collect();
        let sampled = Arc::<Self>::default();
        let source = Arc::clone(&sampled);
        register_on_scrape(registry, metrics, move || {
            let sample = source.sample_for_scrape();
            locks.set(&sample.locks);
            queues.set(&sample.queues);
        });
        sampled
    }

    pub(crate) fn sample_if_due(&self, view: &NodeView<'_>, now: HostTime) {
        if view.role != "leader" {
            // Another server reports them as leader.
            *lock(&self.latest) = None;
            return;
        }
        let scraped = self.scraped_at.load(Ordering::Relaxed);
        if scraped == 0 {
            return;
        }
        if now > HostTime::from_nanos(scraped).plus(SCRAPED) {
            // The sample could be outdated at the next scrape.
            self.scraped_at.store(0, Ordering::Relaxed);
            *lock(&self.latest) = None;
            return;
        }
        let collected = lock(&self.latest).as_ref().map(|(at, _)| *at);
        if collected.is_none_or(|at| now >= at.plus(PAUSE)) {
            let sample = Arc::new(Sample::from_view(view));
            *lock(&self.latest) = Some((now, sample));
        }
    }

    /// The latest sample, for a scrape.
    fn sample_for_scrape(&self) -> Arc<Sample> {
        let now = clock::now().as_nanos().max(1);
        self.scraped_at.store(now, Ordering::Relaxed);
        let seen = lock(&self.latest).clone();
        seen.map(|(_, sample)| sample).unwrap_or_default()
    }
}

impl Sample {
    fn from_view(view: &NodeView<'_>) -> Self {
        let name = |zone: ZoneId| {
            let zone = view.machine.shared_config().zones().get(&zone);
            zone.map_or_else(String::new, |it| it.name.clone())
        };
        let locks = view.machine.most_contended(contention::SHOWN).into_iter();
        let queues = view.machine.largest_queues(work_queues::SHOWN, view.time);
        let queues = queues.into_iter();
        Self {
            locks: locks.map(|lock| (name(lock.zone), lock)).collect(),
            queues: queues.map(|(zone, queue)| (name(zone), queue)).collect(),
        }
    }
}
