//! The metrics of the host, for Prometheus. `docs/reference/metrics.md` explains them.
//!
//! The node's thread only adds to atomics, and never waits or allocates for metrics: every series
//! is made at the start. So a series exists before its first event, and a rate includes that event.
//!
//! Labels have few values, which are known at the start or named by the configuration. Locks and
//! holders are labels only for the ten locks for which most claims wait, and work queues only for
//! the hundred with the most items.

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{
    Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts,
    Registry,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use tenure_core::base::feature_level::Level;
use tenure_core::base::time::HostTime;
use tenure_core::node::NodeView;
use tenure_core::node::input::{ClientRequest, DiskSpace};
use tenure_core::node::output::{OperatorEvent, Reply};
use tenure_core::protocol::answer::Answer;
use tenure_core::wire::codes::{self, Code};

mod contention;
mod longest_round;
mod queue_depth_sampler;
mod quotas;
mod refused_connections;
mod syncs;
mod work_queues;
mod zones;

use longest_round::LongestRound;
use queue_depth_sampler::SampledMetrics;
pub use refused_connections::{ConnectionRefusal, RefusedConnections};
pub(crate) use syncs::SyncMetrics;
use zones::PerZoneMetrics;

/// Buckets for the duration of answers and syncs, in seconds.
const SHORT: &[f64] = &[
    0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0,
    5.0,
];
/// Buckets for the duration of waits, in seconds.
const LONG: &[f64] = &[
    0.01, 0.1, 1.0, 5.0, 15.0, 60.0, 300.0, 1800.0, 7200.0, 86_400.0,
];
/// Why making and registering a metric cannot fail.
pub const VALID: &str = "each metric has a valid name, and one that no other has";

/// The metrics that a host updates.
#[derive(Debug)]
pub struct Metrics {
    pub(crate) node: NodeMetrics,
    pub(crate) requests: RequestMetrics,
    pub(crate) syncs: SyncMetrics,
}

impl Metrics {
    /// Makes the metrics and registers them in `registry`.
    ///
    /// # Panics
    ///
    /// `registry` already has the metrics of another host.
    pub fn new(registry: &Registry) -> Self {
        let help = "Always 1. The labels are the program's `version`, and the highest `level` that it supports.";
        let build = Opts::new("tenure_build_info", help)
            .const_label("version", env!("CARGO_PKG_VERSION"))
            .const_label("level", Level::LATEST.get().to_string());
        register(registry, IntGauge::with_opts(build)).set(1);
        Self {
            node: NodeMetrics::new(registry),
            requests: RequestMetrics::new(registry),
            syncs: SyncMetrics::new(registry),
        }
    }
}

/// Metrics that are not shown.
impl Default for Metrics {
    fn default() -> Self {
        Self::new(&Registry::new())
    }
}

/// The metrics of the node's state and events.
#[derive(Debug)]
pub(crate) struct NodeMetrics {
    pub(crate) records: IntCounter,
    pub(crate) peer_messages: IntCounter,
    pub(crate) longest_round: LongestRound,
    leads: IntGauge,
    knows_leader: IntGauge,
    gives_locks: IntGauge,
    decided: IntGauge,
    applied: IntGauge,
    level: IntGauge,
    locks: IntGauge,
    grants: IntGauge,
    tickets: IntGauge,
    sessions: IntGauge,
    changes: IntCounter,
    /// The machine's count of changes at the last look. It begins anew after the machine was restored
    /// from a snapshot, but the metric never decreases.
    changes_seen: u64,
    /// In the order of [`NodeView::queued`].
    queues: [IntGauge; 4],
    /// Messages of peers that wait for the node.
    pub(crate) peer_inbox: IntGauge,
    /// The time from a proposal of this leader to its decision.
    decisions: Histogram,
    sampled: Arc<SampledMetrics>,
    disk_full: IntGauge,
    pub(crate) api_key_expiry: IntGauge,
    pub(crate) api_keys_expiring: IntGauge,
    elections: IntCounter,
    wrong_proofs: IntCounter,
    clock_faults: IntCounter,
    lost_data_faults: IntCounter,
    snapshot_faults: IntCounter,
}

impl NodeMetrics {
    fn new(registry: &Registry) -> Self {
        let gauge = |name, help| register(registry, IntGauge::new(name, help));
        let counter = |name, help| register(registry, IntCounter::new(name, help));
        let help = "Length of an internal `queue`: requests that wait for the `log`, for a lock (`line`) or for events (`watches`), pending `reads`, and unread messages of `peers`.";
        let queues = IntGaugeVec::new(Opts::new("tenure_queue_length", help), &["queue"]);
        let queues = register(registry, queues);
        let help = "Serious faults, by `kind`: `clock` (a wrong clock), `lost_data` (a server lost synced data) or `snapshot` (not stored, or received damaged). The log names the server.";
        let faults = register_counters(registry, "tenure_faults_total", help, "kind");
        let help = "Time from the proposal of an entry by this leader until a majority stored it.";
        Self {
            records: counter("tenure_log_records_total", "Records written to the log."),
            peer_messages: counter("tenure_peer_messages_total", "Messages and pings sent."),
            longest_round: LongestRound::new(registry),
            leads: gauge("tenure_is_leader", "Whether this server leads."),
            knows_leader: gauge(
                "tenure_has_leader",
                "Whether this server knows a leader, itself included. If it stays 0, the server cannot reach a majority.",
            ),
            gives_locks: gauge(
                "tenure_gives_locks",
                "Whether this server can grant new locks: it is not drained, reaches `members_min` servers, and has disk space.",
            ),
            decided: gauge(
                "tenure_log_decided_slot",
                "Last position of the log that this server knows to be decided.",
            ),
            applied: gauge(
                "tenure_log_applied_slot",
                "Last position of the log that this server has applied.",
            ),
            level: gauge(
                "tenure_level",
                "Feature level that the cluster uses; 0 until this server has applied a log entry. If it stays below the level of all programs, a member is down.",
            ),
            locks: gauge("tenure_locks", "Locks with holders or waiting claims."),
            grants: gauge("tenure_grants", "Current grants."),
            tickets: gauge("tenure_tickets", "Waiting claims."),
            sessions: gauge("tenure_sessions", "Open sessions."),
            changes: counter(
                "tenure_lock_changes_total",
                "Changes of locks: a claim begins to wait, is granted, or ends.",
            ),
            changes_seen: 0,
            queues: ["log", "line", "reads", "watches"]
                .map(|queue| queues.with_label_values(&[queue])),
            peer_inbox: queues.with_label_values(&["peers"]),
            decisions: register_histogram(registry, "tenure_log_decision_duration_seconds", help),
            sampled: SampledMetrics::new(registry),
            disk_full: gauge(
                "tenure_disk_full",
                "Whether this server refuses new work because its disk is full.",
            ),
            api_key_expiry: gauge(
                "tenure_api_key_end_seconds",
                "Unix time at which the first API key without a longer-lived successor expires; 0 if there is none.",
            ),
            api_keys_expiring: gauge("tenure_api_keys_expiring", "Expiring, unreplaced API keys."),
            elections: counter(
                "tenure_elections_won_total",
                "Elections that this server won. Repeated elections point to slow disks, a bad network, or a machine that pauses.",
            ),
            wrong_proofs: counter(
                "tenure_wrong_proofs_total",
                "Wrong lock tokens and session secrets that clients sent. The log names the lock.",
            ),
            clock_faults: faults.with_label_values(&["clock"]),
            lost_data_faults: faults.with_label_values(&["lost_data"]),
            snapshot_faults: faults.with_label_values(&["snapshot"]),
        }
    }

    pub(crate) fn update(&mut self, view: &NodeView<'_>, now: HostTime) {
        self.sampled.sample_if_due(view, now);
        self.leads.set(i64::from(view.role == "leader"));
        self.knows_leader.set(i64::from(view.leader.is_some()));
        self.gives_locks.set(i64::from(view.grants_locks));
        self.decided.set(to_gauge_value(view.decided.get()));
        self.applied.set(to_gauge_value(view.applied.get()));
        let has_level = view.applied.get() > 0;
        self.level
            .set(i64::from(has_level) * i64::from(view.machine.level().get()));
        self.locks.set(to_gauge_value(view.machine.locks_len()));
        self.grants.set(to_gauge_value(view.machine.grants_len()));
        self.tickets.set(to_gauge_value(view.machine.tickets_len()));
        self.sessions
            .set(to_gauge_value(view.machine.sessions_len()));
        let count = view.machine.recorded_event_count();
        let before = std::mem::replace(&mut self.changes_seen, count);
        self.changes
            .inc_by(count.checked_sub(before).unwrap_or(count));
        for (gauge, length) in self.queues.iter().zip(view.queued) {
            gauge.set(to_gauge_value(length));
        }
    }

    pub(crate) fn set_disk_space(&self, space: DiskSpace) {
        self.disk_full.set(i64::from(space != DiskSpace::Enough));
    }

    pub(crate) fn count_operator_event(&self, note: &OperatorEvent) {
        match note {
            OperatorEvent::Leading { .. } => self.elections.inc(),
            OperatorEvent::WrongProof { times, .. } => self.wrong_proofs.inc_by(*times),
            OperatorEvent::ClockOff { .. } => self.clock_faults.inc(),
            OperatorEvent::Reverted { .. } => self.lost_data_faults.inc(),
            OperatorEvent::BadSnapshot { .. } | OperatorEvent::SnapshotFailed { .. } => {
                self.snapshot_faults.inc()
            }
            OperatorEvent::Decided { took, .. } => self.decisions.observe(took.as_secs_f64()),
            // Every server reports commands of operators, and again when it reads its log after a
            // start. The grants that they end are counted instead.
            OperatorEvent::Ended(_)
            | OperatorEvent::Forced { .. }
            | OperatorEvent::Revoked { .. }
            | OperatorEvent::Killed { .. } => {}
            // Refusals are counted with the answers.
            OperatorEvent::Audited(_) => {}
            OperatorEvent::Following { .. }
            | OperatorEvent::Epoch { .. }
            | OperatorEvent::HandingOver { .. }
            | OperatorEvent::KeepsLeading { .. }
            | OperatorEvent::Fetching { .. }
            | OperatorEvent::Installed { .. } => {}
        }
    }
}

/// The metrics of requests and their results, for all protocols together.
#[derive(Debug)]
pub(crate) struct RequestMetrics {
    acquire: Histogram,
    release: Histogram,
    renew: Histogram,
    convert: Histogram,
    cancel: Histogram,
    push: Histogram,
    session: Histogram,
    keep_alive: Histogram,
    read: Histogram,
    local: Histogram,
    watch: Histogram,
    other: Histogram,
    /// The time that claims wait, and that locks are held.
    pub(crate) zones: PerZoneMetrics,
    /// The refusals, by the number of their code.
    refusals: BTreeMap<u16, IntCounter>,
}

impl RequestMetrics {
    fn new(registry: &Registry) -> Self {
        let durations = HistogramOpts::new(
            "tenure_request_duration_seconds",
            "Time until a native or HTTP request is answered, or its claim joins a wait queue, by `operation`.",
        );
        let durations = durations.buckets(SHORT.to_vec());
        let durations = register(registry, HistogramVec::new(durations, &["operation"]));
        let of = |operation| durations.with_label_values(&[operation]);
        let help = "Refused native and HTTP requests, by error `code`.";
        let refusals = register_counters(registry, "tenure_refusals_total", help, "code");
        let refusals = codes::ALL.iter().map(|code| {
            let counter = refusals.with_label_values(&[code.name]);
            (code.number, counter)
        });
        Self {
            acquire: of("acquire"),
            release: of("release"),
            renew: of("renew"),
            convert: of("convert"),
            cancel: of("cancel"),
            push: of("push"),
            session: of("session"),
            keep_alive: of("keep_alive"),
            read: of("read"),
            local: of("local"),
            watch: of("watch"),
            other: of("other"),
            zones: PerZoneMetrics::new(registry),
            refusals: refusals.collect(),
        }
    }

    /// The metric for the time until the first answer to `request`.
    pub(crate) const fn latency_histogram(&self, request: &ClientRequest) -> &Histogram {
        match request {
            ClientRequest::Acquire(_) => &self.acquire,
            ClientRequest::Release { .. }
            | ClientRequest::ReleaseAtLeast { .. }
            | ClientRequest::Complete { .. }
            | ClientRequest::FailAttempt { .. }
            | ClientRequest::ReportFailure { .. } => &self.release,
            ClientRequest::Push { .. } => &self.push,
            ClientRequest::Renew { .. } => &self.renew,
            ClientRequest::Convert(_) | ClientRequest::Adopt { .. } => &self.convert,
            ClientRequest::Cancel { .. } => &self.cancel,
            ClientRequest::OpenSession { .. } | ClientRequest::CloseSession { .. } => &self.session,
            ClientRequest::KeepAlive { .. } => &self.keep_alive,
            ClientRequest::Read(_) | ClientRequest::Explain { .. } => &self.read,
            ClientRequest::Resume { .. }
            | ClientRequest::Stale(_)
            | ClientRequest::Servers
            | ClientRequest::Me
            | ClientRequest::Elsewhere { .. } => &self.local,
            ClientRequest::Watch(_) => &self.watch,
            _ => &self.other,
        }
    }

    /// Counts the refusal, if `reply` is one.
    pub(crate) fn count_refusal(&self, reply: &Reply) {
        let code = refusal_code(reply);
        if let Some(counter) = code.and_then(|code| self.refusals.get(&code.number)) {
            counter.inc();
        }
    }
}

fn refusal_code(reply: &Reply) -> Option<Code> {
    match reply {
        Reply::Decided {
            answer: Answer::Refused(refusal),
            ..
        } => Some(codes::of_refusal(refusal)),
        Reply::Read(_, result) => result.refusal().map(codes::of_refusal),
        Reply::Failed(failure) => Some(codes::of_failure(failure)),
        Reply::Decided { .. } | Reply::Resumed => None,
    }
}

/// Registers a new metric in `registry`, and returns it.
///
/// # Panics
///
/// The name of the metric is invalid, or `registry` has it already.
pub fn register<M: Collector + Clone + 'static>(
    registry: &Registry,
    new: prometheus::Result<M>,
) -> M {
    let metric = new.expect(VALID);
    let registered = registry.register(Box::new(metric.clone()));
    registered.expect(VALID);
    metric
}

/// Registers counters with one label.
fn register_counters(registry: &Registry, name: &str, help: &str, label: &str) -> IntCounterVec {
    register(
        registry,
        IntCounterVec::new(Opts::new(name, help), &[label]),
    )
}

/// Registers a histogram of short durations.
fn register_histogram(registry: &Registry, name: &str, help: &str) -> Histogram {
    let options = HistogramOpts::new(name, help).buckets(SHORT.to_vec());
    register(registry, Histogram::with_opts(options))
}

/// Registers new metrics whose values `measure` sets for each scrape.
///
/// # Panics
///
/// `registry` has one of them already.
pub fn register_on_scrape(
    registry: &Registry,
    metrics: Vec<Box<dyn Collector>>,
    measure: impl Fn() + Send + Sync + 'static,
) {
    let registered = registry.register(Box::new(ScrapeCollector(metrics, measure)));
    registered.expect(VALID);
}

/// Metrics, and the function that sets them before a scrape.
struct ScrapeCollector<F>(Vec<Box<dyn Collector>>, F);

impl<F: Fn() + Send + Sync> Collector for ScrapeCollector<F> {
    fn desc(&self) -> Vec<&Desc> {
        self.0.iter().flat_map(|metric| metric.desc()).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.1();
        self.0.iter().flat_map(|metric| metric.collect()).collect()
    }
}

/// Converts a number for a gauge, and limits it to the largest value.
pub fn to_gauge_value(number: impl TryInto<i64>) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}
