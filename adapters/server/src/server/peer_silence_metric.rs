//! How long each member has been silent, for Prometheus and for `tenure member replace`.
//!
//! Servers ping each other many times a second, and the node answers each ping that it receives. So
//! its last answer to a member tells when that member last ran and was connected.

use prometheus::{GaugeVec, Opts, Registry};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tenure_core::base::ids::NodeId;
use tenure_core::base::time::HostTime;
use tenure_core::replica::message::Message;
use tenure_host::metrics::{VALID, register_on_scrape};
use tenure_host::{Peers, PublishedConfig};
use tenure_rt::{clock, lock};
use tenure_tcp::Mesh;

/// The name of the metric. Its label `member` has the number of a member.
pub const SILENCE_METRIC: &str = "tenure_member_silence_seconds";

/// The connections to the peers, with the time of each peer's last ping.
pub(crate) struct TimedMesh {
    mesh: Mesh,
    pinged_at: Arc<Mutex<BTreeMap<NodeId, HostTime>>>,
}

impl TimedMesh {
    /// Registers the metric for the members of `config`.
    pub(crate) fn new(mesh: Mesh, config: PublishedConfig, registry: &Registry) -> Self {
        let help = "Time since this server received a ping from a `member`, or else since its own start; 0 for itself. Above 1 s, that member is down or cut off.";
        let gauges = GaugeVec::new(Opts::new(SILENCE_METRIC, help), &["member"]).expect(VALID);
        let pinged_at = Arc::default();
        let started_at = clock::now();
        let timed = Self {
            mesh,
            pinged_at: Arc::clone(&pinged_at),
        };
        let exported = Mutex::new(Vec::new());
        register_on_scrape(registry, vec![Box::new(gauges.clone())], move || {
            let config = config.current();
            let mut exported = lock(&exported);
            let members: Vec<NodeId> = config.members().iter().map(|member| member.node).collect();
            // A reset at each scrape would hide the series from a concurrent one.
            if *exported != members {
                gauges.reset();
                *exported = members;
            }
            for node in &*exported {
                let last = lock(&pinged_at).get(node).copied().unwrap_or(started_at);
                let silence = match *node == config.me() {
                    true => 0.0,
                    false => clock::now().since(last).as_secs_f64(),
                };
                gauges.with_label_values(&[&node.to_string()]).set(silence);
            }
        });
        timed
    }
}

impl Peers for TimedMesh {
    fn send(&mut self, to: NodeId, message: &Message) {
        if matches!(message, Message::Pong { .. }) {
            lock(&self.pinged_at).insert(to, clock::now());
        }
        self.mesh.send(to, message);
    }

    fn flush(&mut self) {
        self.mesh.flush();
    }
}
