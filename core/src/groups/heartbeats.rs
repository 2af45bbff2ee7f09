//! Each server of another group tells all servers of home that it runs, and where. So home finds a group
//! whose servers were all replaced, and does not give up one that it merely cannot call.

use super::link::PROBE_TIMEOUT;
use super::tasks::TaskSet;
use super::{Network, OwnNode, Superseded};
use crate::base::ids::{ClusterId, ServerGroupId};
use crate::base::time::HostTime;
use crate::config::{Directory, ServerGroup};
use crate::wire::groups::{GroupMessage, GroupRequest};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);
/// A server counts as running for this long after a heartbeat. A silent server of home delays the next ones.
const LIFETIME: Duration = PROBE_TIMEOUT.saturating_add(INTERVAL);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What a server of home has received.
#[derive(Debug, Default)]
pub(super) struct Heartbeats {
    /// The last one from each cluster and HTTP address.
    latest: BTreeMap<(ClusterId, String), HostTime>,
    /// Since when this process knows each cluster. The silence of one that was just restored proves nothing.
    listening_since: BTreeMap<ClusterId, HostTime>,
}

impl Heartbeats {
    /// Listens for the clusters of this directory, and for no others.
    pub(super) fn listen_to_groups(&mut self, directory: &Directory, now: HostTime) {
        let clusters = directory.groups().values().map(ServerGroup::cluster);
        let since = |cluster| *self.listening_since.get(&cluster).unwrap_or(&now);
        self.listening_since = clusters.map(|cluster| (cluster, since(cluster))).collect();
    }

    /// For how long this process has listened for a cluster. If it has not, it begins.
    fn listen(&mut self, cluster: ClusterId, now: HostTime) -> Duration {
        now.since(*self.listening_since.entry(cluster).or_insert(now))
    }

    pub(super) fn record(&mut self, cluster: ClusterId, http: String, now: HostTime) {
        self.latest.retain(|_, at| now.since(*at) < LIFETIME);
        self.latest.insert((cluster, http), now);
    }
}

/// The addresses of the servers of `cluster` that have just sent a heartbeat.
pub(super) fn recent_senders(network: &impl Network, cluster: ClusterId) -> Vec<String> {
    let now = network.now();
    network.with_state(|state| {
        let all = state.heartbeats.latest.iter();
        let recent = all.filter(|((of, _), at)| *of == cluster && now.since(**at) < LIFETIME);
        recent.map(|((_, http), _)| http.clone()).collect()
    })
}

/// Waits until the heartbeats of `cluster` have ceased. The error is the address of a server that goes on.
pub(super) async fn wait_for_silence(
    node: &impl OwnNode,
    cluster: ClusterId,
) -> Result<(), String> {
    // The last heartbeat of a stopped server may still be on its way.
    let until = node.now().plus(INTERVAL + LIFETIME);
    loop {
        let now = node.now();
        let listened = node.with_state(|state| state.heartbeats.listen(cluster, now));
        match recent_senders(node, cluster).pop() {
            None if listened >= LIFETIME => return Ok(()),
            Some(http) if now >= until => return Err(http),
            Some(_) | None => node.sleep(POLL_INTERVAL).await,
        }
    }
}

/// Sends this server's heartbeats. It ignores failures, since `follower` reports a broken link.
pub(super) async fn send(node: &impl OwnNode) -> Superseded {
    loop {
        let next = node.now().plus(INTERVAL);
        let config = node.config();
        let shared = config.shared();
        if let Some(own) = shared.member(config.me()) {
            let message = GroupMessage::Heartbeat(shared.cluster(), own.http.clone());
            let request = GroupRequest::new(shared.home_cluster(), message);
            let mut calls = TaskSet::new();
            for server in shared.directory().servers_of(ServerGroupId::HOME) {
                calls.insert(
                    server.node,
                    node.call(&server.http, &request, PROBE_TIMEOUT),
                );
            }
            calls.join().await;
        }
        node.sleep(next.since(node.now())).await;
    }
}
