//! The locks for which most claims wait, with their holders, so that an operator sees which holder
//! to ask first.
//!
//! The leader collects them every few seconds while the metrics are scraped. So a scrape never
//! waits for the node, and a server that is not scraped does no work for them.

use super::{VALID, as_gauge, shown_fresh};
use prometheus::{IntGaugeVec, Opts, Registry};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::machine::Contended;
use tenure_core::node::View;
use tenure_core::time::HostTime;
use tenure_rt::{clock, lock};

/// How many locks are shown.
const SHOWN: usize = 10;
/// How often the leader collects them.
const PAUSE: Duration = Duration::from_secs(5);
/// How long the leader goes on after a scrape.
const SCRAPED: Duration = Duration::from_secs(150);
/// How many characters of a name are shown.
const NAME_MAX: usize = 128;

#[derive(Debug, Default)]
pub(crate) struct Contention {
    /// When the metrics were last scraped: nanoseconds of the clock, or zero.
    scraped: AtomicU64,
    seen: Mutex<ContentionCache>,
}

/// The collected locks, and when they were collected.
#[derive(Clone, Debug, Default)]
struct ContentionCache {
    at: Option<HostTime>,
    locks: Arc<[(String, Contended)]>,
}

impl Contention {
    pub(super) fn new(registry: &Registry) -> Arc<Self> {
        let help = "Waiting claims of the ten locks with the most.";
        let options = Opts::new("tenure_contended_waiting", help);
        let gauge = IntGaugeVec::new(options, &["zone", "lock", "holder"]).expect(VALID);
        let contention = Arc::<Self>::default();
        let source = Arc::clone(&contention);
        shown_fresh(registry, vec![Box::new(gauge.clone())], move || {
            source.show(&gauge)
        });
        contention
    }

    /// Collects the locks if that is due.
    pub(crate) fn see(&self, view: &View<'_>, now: HostTime) {
        if view.role != "leader" {
            // Another server reports them as leader.
            lock(&self.seen).at = None;
            return;
        }
        let scraped = self.scraped.load(Ordering::Relaxed);
        if scraped == 0 {
            return;
        }
        if now > HostTime::from_nanos(scraped).plus(SCRAPED) {
            // The holders could be outdated at the next scrape.
            self.scraped.store(0, Ordering::Relaxed);
            lock(&self.seen).at = None;
            return;
        }
        if lock(&self.seen).at.is_some_and(|at| now < at.plus(PAUSE)) {
            return;
        }
        let named = |lock: Contended| {
            let zone = view.machine.shared().zones().get(&lock.zone);
            (zone.map_or_else(String::new, |it| it.name.clone()), lock)
        };
        let locks = view.machine.most_contended(SHOWN).into_iter().map(named);
        let (at, locks) = (Some(now), locks.collect());
        *lock(&self.seen) = ContentionCache { at, locks };
    }

    /// Sets the metric to the collected locks, for a scrape.
    fn show(&self, gauge: &IntGaugeVec) {
        let now = clock::now().as_nanos().max(1);
        self.scraped.store(now, Ordering::Relaxed);
        let ContentionCache { at, locks } = lock(&self.seen).clone();
        gauge.reset();
        if at.is_some() {
            for (zone, lock) in locks.iter() {
                let holder = String::from_utf8_lossy(&lock.holder);
                let labels = [zone, &shortened(&lock.key.to_string()), &shortened(&holder)];
                gauge.with_label_values(&labels).set(as_gauge(lock.waiting));
            }
        }
    }
}

/// The beginning of a name.
fn shortened(name: &str) -> String {
    name.chars().take(NAME_MAX).collect()
}
