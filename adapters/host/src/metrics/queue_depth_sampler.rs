//! Metrics that need a look at the lock machine: those of contended locks, work queues and quotas.
//!
//! The leader collects them every few seconds while the metrics are scraped. So a scrape never
//! waits for the node, and a server that is not scraped does no work for them.

use super::contention::{self, ContentionGauge};
use super::quotas::{QuotaGauge, QuotaUse};
use super::work_queues::{self, QueueGauges};
use super::{VALID, register_on_scrape};
use prometheus::{GaugeVec, Opts, Registry};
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
    quotas: Vec<QuotaUse>,
    /// The zone and the age of the oldest grant without a ttl and a session for which claims wait.
    static_hold: Option<(String, Duration)>,
}

impl SampledMetrics {
    pub(super) fn new(registry: &Registry) -> Arc<Self> {
        let locks = ContentionGauge::new();
        let queues = QueueGauges::new();
        let quotas = QuotaGauge::new();
        let help = "Age of the oldest grant without a ttl or session for which claims wait, with its `zone`; absent if there is none. Sampled by the leader.";
        let options = Opts::new("tenure_contended_static_hold_seconds", help);
        let static_hold = GaugeVec::new(options, &["zone"]).expect(VALID);
        let others = [
            locks.collector(),
            quotas.collector(),
            Box::new(static_hold.clone()),
        ];
        let metrics = queues.collectors().chain(others).collect();
        let sampled = Arc::<Self>::default();
        let source = Arc::clone(&sampled);
        register_on_scrape(registry, metrics, move || {
            let sample = source.sample_for_scrape();
            locks.set(&sample.locks);
            queues.set(&sample.queues);
            quotas.set(&sample.quotas);
            static_hold.reset();
            if let Some((zone, age)) = &sample.static_hold {
                static_hold
                    .with_label_values(&[zone])
                    .set(age.as_secs_f64());
            }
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
            zone.map_or_else(String::new, |zone| zone.name.clone())
        };
        let locks = view.machine.most_contended(contention::SHOWN).into_iter();
        let queues = view.machine.largest_queues(work_queues::SHOWN, view.time);
        let queues = queues.into_iter();
        let oldest = view.machine.oldest_contended_static_grant();
        Self {
            quotas: QuotaUse::measure_all(view.machine),
            static_hold: oldest.map(|(zone, since)| (name(zone), view.time.since(since))),
            locks: locks.map(|lock| (name(lock.zone), lock)).collect(),
            queues: queues.map(|(zone, queue)| (name(zone), queue)).collect(),
        }
    }
}
