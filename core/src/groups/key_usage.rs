//! Asks all servers of all groups when they last saw each API key.

use super::OwnNode;
use super::tasks::{TaskSet, timeout};
use crate::config::{KeyUsage, SharedConfig};
use crate::wire::groups::{GroupMessage, GroupReply, GroupRequest};
use core::time::Duration;

/// How long a silent server delays the list of users.
const TIMEOUT: Duration = Duration::from_secs(1);

/// What the other servers know.
#[derive(Debug)]
pub struct CollectedKeyUsage {
    /// The latest times among their answers.
    pub usage: KeyUsage,
    /// Whether all of them have answered.
    pub is_complete: bool,
}

/// At home: asks the other servers at once.
pub async fn collect_key_usage(node: &impl OwnNode, shared: &SharedConfig) -> CollectedKeyUsage {
    let me = node.config().me();
    let directory = shared.directory();
    let request = GroupRequest::new(shared.home_cluster(), GroupMessage::KeyUsage);
    let mut calls = TaskSet::new();
    let at_home = shared
        .members()
        .iter()
        .filter(|member| member.node != me && member.is_advertised());
    let running = directory
        .groups()
        .keys()
        .filter(|id| directory.is_running(**id));
    for server in at_home.chain(running.flat_map(|id| directory.servers_of(*id))) {
        calls.insert(
            (),
            timeout(node, TIMEOUT, node.call(&server.http, &request, TIMEOUT)),
        );
    }
    let mut collected = CollectedKeyUsage {
        usage: KeyUsage::default(),
        is_complete: true,
    };
    for ((), reply) in calls.join().await {
        if let Some(Ok(GroupReply::KeyUsage(usage))) = reply {
            collected.usage.merge(usage);
        } else {
            collected.is_complete = false;
        }
    }
    collected
}
