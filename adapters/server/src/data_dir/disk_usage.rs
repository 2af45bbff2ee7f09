//! The size of the data directory, for Prometheus. It is measured for each request.

use prometheus::{IntGauge, IntGaugeVec, Opts, Registry};
use std::path::PathBuf;
use tenure_disk::DiskUsage;
use tenure_history::History;
use tenure_host::metrics::{VALID, register_on_scrape, to_gauge_value};

/// Registers the metrics of the data directory `data`.
pub(crate) fn register_metrics(registry: &Registry, data: PathBuf, history: Option<History>) {
    let help = "Size of the data directory, by part.";
    let parts = Opts::new("tenure_disk_used_bytes", help);
    let parts = IntGaugeVec::new(parts, &["part"]).expect(VALID);
    let help = "Free space on the disk of the data directory.";
    let free = IntGauge::new("tenure_disk_free_bytes", help).expect(VALID);
    let metrics = vec![Box::new(parts.clone()) as _, Box::new(free.clone()) as _];
    register_on_scrape(registry, metrics, move || match DiskUsage::measure(&data) {
        Ok(used) => {
            free.set(to_gauge_value(used.free));
            let history = history.as_ref().map_or(0, History::bytes);
            for (part, bytes) in [
                ("log", used.log),
                ("snapshots", used.snapshots),
                ("history", history),
            ] {
                parts.with_label_values(&[part]).set(to_gauge_value(bytes));
            }
        }
        Err(error) => tracing::warn!(%error, "the size of the data directory can't be determined"),
    });
}
