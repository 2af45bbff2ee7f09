//! Detects a node that no longer answers, so that a supervisor can restart the server.

use crate::state::node_gateway::Gateway;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::time::HostTime;
use tenure_core::node::input::ClientRequest;
use tenure_rt::{clock, lock, spawn};

/// How long a node may take to answer before it counts as hanging. Even a slow disk stalls for a
/// shorter time, and a restart would not make it faster.
pub(crate) const HANGS_AFTER: Duration = Duration::from_secs(10);

/// The state of the latest query to the node. There is one at a time.
#[derive(Clone)]
pub(crate) struct LivenessProbe {
    /// When the query without an answer was sent.
    sent_at: Arc<Mutex<Option<HostTime>>>,
    timeout: Duration,
}

impl LivenessProbe {
    pub(crate) fn new(timeout: Duration) -> Self {
        let sent_at = Arc::default();
        Self { sent_at, timeout }
    }

    /// Whether the node has not answered for too long. This returns at once, while the query goes
    /// on in the background.
    pub(crate) fn is_node_unresponsive(&self, gateway: &Arc<Gateway>) -> bool {
        let now = clock::now();
        if let Some(sent_at) = *lock(&self.sent_at) {
            return now.since(sent_at) >= self.timeout;
        }
        *lock(&self.sent_at) = Some(now);
        let pulse = self.clone();
        let gateway = Arc::clone(gateway);
        drop(spawn(async move {
            // This server alone answers that query, without a leader or a disk.
            let answer = gateway
                .call_with_retry(ClientRequest::Servers, ZoneId::new(0))
                .await;
            if answer.is_ok() {
                *lock(&pulse.sent_at) = None;
            }
        }));
        false
    }
}
